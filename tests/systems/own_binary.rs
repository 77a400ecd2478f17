//! `--program` and `extends`: each command tests the binary that its user means, and names it.

use crate::hunt::must_say;
use crate::retest::project;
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
    must_say(at, "hunt s.yaml --program ./right --out h", 4, "another cluster, with `program: ");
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

/// A wrapper of the example server. If `replace` exists, it changes that before a restart.
const WRAPPER: &str = r#"#!/bin/sh
[ -e "${0%/*}/replace" ] && [ -e "${4#--data=}/state" ] && echo >>"$2"
python3 "$@"
"#;

#[test]
fn a_build_behind_a_wrapper_is_named_and_nothing_holds_if_it_is_replaced() {
    let directory = project();
    let at = directory.path();
    fs::write(at.join("start"), WRAPPER).expect("a script");
    fs::set_permissions(at.join("start"), Permissions::from_mode(0o755)).expect("its mode is set");
    let scenario = "cluster: { adapter: ./adapter.yaml, nodes: 1, program: ./start }
load: { workload: set, clients: 1, rate: 20 }
warm_up: 300ms
settle: 100ms
steps: [{ node: n1, do: kill, for: 50ms }, heal]
";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    let server = at.canonicalize().expect("a path").join("server.py");
    must_say(at, "run s.yaml", 0, &format!("/start, which runs {}\n", server.display()));
    fs::write(at.join("replace"), "").expect("a file");
    must_say(at, "run s.yaml", 2, "server.py was replaced during the run");
    must_say(at, "hunt s.yaml -j1 --out h", 2, "undecided: the program has changed during the");
}

#[test]
fn the_copy_of_a_project_proves_no_fix_with_the_adapter_of_the_original() {
    let (original, copy) = (project(), project());
    let find = format!(
        "cluster: {{ adapter: '{}/adapter.yaml', nodes: 1 }}
load: {{ workload: set, clients: 1, rate: 20 }}
warm_up: 300ms
settle: 100ms
find: {{ violates: processes, failed: 5 of 5 }}
rules: [{{ node: n1, do: kill, for: 50ms }}]",
        original.path().display()
    );
    fs::write(copy.path().join("f.yaml"), find).expect("a find");
    must_say(copy.path(), "retest f.yaml --runs 1", 2, "adapter.yaml, and not ./adapter.yaml");
    let chosen = "retest f.yaml --runs 1 --adapter ./adapter.yaml";
    must_say(copy.path(), chosen, 2, "but ruling out luck takes");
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
