//! `--program` and `extends`: each command tests the binary that its user means, and names it.

use crate::hunt::must_say;
use raftq_testkit::experiment::{RAFTQ, root};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const SCENARIO: &str = "
cluster: { adapter: embedded, nodes: 1 }
load: { workload: register, clients: 1, keys: 1, rate: 200, mix: { write: 1, read: 2 } }
rules: [{ name: needless, node: n1, do: pause, at: 100ms, for: 10ms }]
warm_up: 100ms
lasts: 4s
settle: 100ms
";

/// Writes a build of the embedded node, and returns the line by which results name it.
fn build(directory: &Path, name: &str, args: &str) -> String {
    let path = directory.canonicalize().expect("a path").join(name);
    fs::write(&path, format!("#!/bin/sh\nexec '{RAFTQ}' \"$@\" {args}\n")).expect("a script");
    fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("its mode is set");
    format!("  program   {}\n", path.display())
}

#[test]
fn a_bug_of_the_users_binary_is_found_reduced_and_retested_with_that_binary() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    fs::write(at.join("s.yaml"), SCENARIO).expect("a scenario");
    let (wrong, right) = (build(at, "wrong", "--bug=apply-twice"), build(at, "right", ""));
    must_say(at, "hunt s.yaml --program ./wrong --first -j1 --out h", 1, &wrong);
    must_say(at, "hunt s.yaml --program ./right --out h", 4, "the hunt of another cluster");
    must_say(at, "shrink h/1-linearizable --runs 1 -j2 --out s", 0, &wrong);
    let find = fs::read_to_string(at.join("s/scenario.yaml")).expect("a find");
    assert!(find.contains("./wrong"), "{find}");
    must_say(at, "retest s/scenario.yaml --adapter embedded", 1, &wrong);
    must_say(at, "retest s/scenario.yaml --program right --runs 1", 2, &right);
}

#[test]
fn a_replay_has_the_binary_of_its_run_and_a_hunt_notices_a_new_build() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    fs::write(at.join("s.yaml"), SCENARIO.replace("4s", "500ms")).expect("a scenario");
    let own = build(at, "own", "");
    must_say(at, "run s.yaml --program ./own --out r", 0, &own);
    must_say(at, "replay r", 0, &own);
    must_say(at, "run s.yaml --program ./missing", 4, "there is no such file");
    fs::write(at.join("a.yaml"), "extends: embedded\nnode:\n  program: ./own\n").expect("a file");
    fs::write(at.join("e.yaml"), SCENARIO.replace("embedded", "./a.yaml")).expect("a scenario");
    build(at, "own", "--bug=apply-twice");
    must_say(at, "hunt e.yaml --first -j1 --out h", 1, &own);
    build(at, "own", "--bug=apply-twice # rebuilt");
    must_say(at, "hunt e.yaml --for 0s -j1 --out h", 1, "the program has changed");
}

#[test]
fn an_etcd_of_another_release_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    fs::write(at.join("s.yaml"), SCENARIO).expect("a scenario");
    std::os::unix::fs::symlink(root().join(".tools/etcd-3.5/etcd-3.5"), at.join("own"))
        .expect("a link");
    let words = "it is `etcd Version: 3.5.1`, but the adapter etcd:v3.5.16 needs release 3.5.16";
    must_say(at, "run s.yaml --adapter etcd:v3.5.16 --program ./own", 4, words);
    must_say(at, "hunt etcd:v3.5.16 --program ./own", 4, "needs release 3.5.16");
}
