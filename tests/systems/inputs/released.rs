//! This version repeats a run, and resumes a hunt, that earlier releases have recorded.

use raftq_testkit::experiment::root;
use std::process::Command;

#[test]
fn a_released_run_is_repeated() {
    let scratch = tempfile::tempdir().expect("a directory");
    let archive = root().join("tests/released/run-embedded.tar.gz");
    let done = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(scratch.path()).status();
    assert!(done.expect("tar runs").success());
    let raftq = Command::new(env!("CARGO_BIN_EXE_raftq"))
        .arg("replay")
        .arg(scratch.path().join("run-embedded"))
        .arg("--out")
        .arg(scratch.path().join("again"))
        .output()
        .expect("raftq runs");
    let text = String::from_utf8_lossy(&raftq.stdout);
    // One rule matches packets only if n1 is not cut off, and a run on a busy host is undecided.
    assert!(matches!(raftq.status.code(), Some(0 | 2 | 3)), "{raftq:?}");
    assert!(
        text.contains("Repeated from") && text.contains("clients made in both are the same"),
        "{text}"
    );
}

#[test]
fn a_released_hunt_goes_on() {
    let scratch = tempfile::tempdir().expect("a directory");
    let archive = root().join("tests/released/hunt.tar.gz");
    let done = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(scratch.path()).status();
    assert!(done.expect("tar runs").success());
    let raftq = Command::new(env!("CARGO_BIN_EXE_raftq"))
        .args(["hunt", "embedded", "--node-arg=--bug=stale-reads", "--for=1s", "-j1"])
        .arg("--out")
        .arg(scratch.path().join("hunt"))
        .output()
        .expect("raftq runs");
    assert_eq!(raftq.status.code(), Some(1), "{raftq:?}");
    assert!(String::from_utf8_lossy(&raftq.stdout).contains("1-linearizable"), "{raftq:?}");
}
