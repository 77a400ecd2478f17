//! `raftq hunt` and `raftq shrink` on real clusters.

use crate::run_lab::{LIMIT, RAFTQ, STEP, marked};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_harness::clock::wait_for;
use std::fs;
use std::path::Path;
use std::process::Command;

const MARK: &str = "RAFTQ_TEST_SEARCH";

/// The bug needs no fault, so the rule can go.
const SCENARIO: &str = "
cluster: { adapter: embedded, nodes: 1, args: [--bug=apply-twice] }
load: { workload: register, clients: 1, keys: 1, rate: 200, mix: { write: 1, read: 2 } }
rules: [{ name: needless, node: n1, do: pause, at: 100ms, for: 10ms }]
warm_up: 100ms
lasts: 4s
settle: 100ms
";

fn raftq(folder: &Path, args: &str) -> Command {
    let mut command = Command::new(RAFTQ);
    command.args(args.split(' ')).current_dir(folder).env(MARK, folder);
    command
}

fn must_say(folder: &Path, args: &str, code: i32, words: &str) {
    let ran = raftq(folder, args).output().expect("raftq runs");
    let said = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
    assert!(ran.status.code() == Some(code) && said.contains(words), "{}: {said}", ran.status);
}

#[test]
fn a_violation_is_found_kept_and_reduced() {
    let folder = tempfile::tempdir().expect("a folder");
    let at = folder.path();
    fs::write(at.join("s.yaml"), SCENARIO).expect("a scenario");
    must_say(at, "hunt s.yaml --first -j1 --out h", 1, "raftq shrink h/1-linearizable");
    must_say(at, "lint h/1-linearizable.yaml", 0, "needless");
    must_say(at, "hunt s.yaml --for 0s --out h", 1, "going on after run 1");
    must_say(at, "hunt embedded --out h", 4, "the hunt of another cluster");
    fs::write(at.join("r.yaml"), "rules: []\n").expect("a rule file");
    must_say(at, "hunt r.yaml", 4, "a scenario needs `load`");
    must_say(at, "shrink h/1-linearizable --check lock", 4, "has violated only linearizable");
    must_say(at, "shrink h/1-linearizable --runs 1 --for 2s --out s", 0, "<== the violation");
    let small = fs::read_to_string(at.join("s/scenario.yaml")).expect("a scenario");
    assert!(small.contains("rules: []") && small.contains("# after:  1 of 1"), "{small}");
}

#[test]
fn a_hunt_has_its_folder_alone_and_leaves_nothing_after_an_interrupt() {
    let folder = tempfile::tempdir().expect("a folder");
    let at = folder.path();
    let mut hunt = raftq(at, "hunt embedded -q -j1 --out h").spawn().expect("raftq runs");
    let started = || at.join("h/running/1/run/nodes/n3.log").exists().then_some(());
    wait_for("a cluster", LIMIT, STEP, started).expect("it starts");
    must_say(at, "hunt embedded --out h", 4, "another raftq works in h");
    kill(Pid::from_raw(hunt.id().cast_signed()), Signal::SIGINT).expect("it runs");
    assert_eq!(hunt.wait().expect("it ends").code(), Some(2));
    assert_eq!(marked(MARK, |mark| Path::new(mark) == at), [0; 0]);
    assert_eq!(fs::read_dir(at.join("h")).expect("its folder").count(), 1);
}
