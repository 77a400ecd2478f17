//! This version repeats a run, and resumes a hunt, that earlier releases have recorded.

use raftq_testkit::experiment::{root, run_text};
use serde_json::{Map, Value};
use std::process::Command;
use tempfile::TempDir;

#[test]
fn a_released_run_is_repeated() {
    let scratch = unpacked("run-embedded.tar.gz");
    // This rule meets a packet only if the elections make n1 send to n2.
    let path = scratch.path().join("run-embedded/scenario.yaml");
    let scenario = std::fs::read_to_string(&path).expect("a scenario");
    std::fs::write(path, scenario.replace("name: late,", "name: late, optional: true,"))
        .expect("it is a copy");
    let raftq = Command::new(env!("CARGO_BIN_EXE_raftq"))
        .arg("replay")
        .arg(scratch.path().join("run-embedded"))
        .arg("--out")
        .arg(scratch.path().join("again"))
        .output()
        .expect("raftq runs");
    let text = String::from_utf8_lossy(&raftq.stdout);
    assert_eq!(raftq.status.code(), Some(0), "{raftq:?}");
    assert!(text.contains("verdict: holds, as before"), "{text}");
    assert!(
        text.contains("Repeated from") && text.contains("clients made in both are the same"),
        "{text}"
    );
}

fn unpacked(archive: &str) -> TempDir {
    let scratch = tempfile::tempdir().expect("a directory");
    let archive = root().join("tests/data/released").join(archive);
    let done = Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(scratch.path()).status();
    assert!(done.expect("tar runs").success());
    scratch
}

#[test]
fn a_released_hunt_goes_on() {
    // The next run of the later ones has many episodes, so they are only opened.
    for (archive, time) in [
        ("hunt.tar.gz", "--for=1s"),
        ("ae41ff31/hunt.tar.xz", "--for=0s"),
        ("f521d40a/hunt.tar.xz", "--for=0s"),
        ("c93dde14/hunt.tar.xz", "--for=0s"),
    ] {
        let scratch = unpacked(archive);
        // A hunt that knows its binary would first retest its find, which shows only by chance.
        let path = scratch.path().join("hunt/hunt.json");
        let mut state: Map<String, Value> =
            serde_json::from_slice(&std::fs::read(&path).expect("its state")).expect("JSON");
        if state.remove("sources").is_some() {
            std::fs::write(path, Value::from(state).to_string()).expect("it is a copy");
        }
        let raftq = Command::new(env!("CARGO_BIN_EXE_raftq"))
            .args(["hunt", "embedded", "--node-arg=--bug=stale-reads", time, "-j1"])
            .arg("--out")
            .arg(scratch.path().join("hunt"))
            .output()
            .expect("raftq runs");
        assert_eq!(raftq.status.code(), Some(1), "{raftq:?}");
        assert!(String::from_utf8_lossy(&raftq.stdout).contains("1-linearizable"), "{raftq:?}");
    }
}

#[test]
fn the_scenario_of_a_released_hunt_keeps_its_exit_code() {
    for archive in ["ae41ff31/hunt.tar.xz", "f521d40a/hunt.tar.xz"] {
        let scratch = unpacked(archive);
        let scenario = std::fs::read_to_string(scratch.path().join("hunt/1-linearizable.yaml"));
        let ran = run_text(&scenario.expect("a scenario"), &[]);
        assert_eq!(ran.code, Some(1), "{archive}: {}", ran.said());
    }
}
