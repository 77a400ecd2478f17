//! Rules and steps end a node at one file operation.

use crate::hunt::must_say;
use crate::retest::{edit, project};
use std::fs;

const HOLD: &str =
    "node: n1, do: { disk: { hold: { before: rename, files: snapshot, count: 2 } } }";

#[test]
fn a_kill_between_two_file_operations_shows_a_bug_that_needs_it() {
    let head = "cluster: { adapter: ./adapter.yaml, args: [--snapshot-every=10] }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms";
    let kill = "do: kill, for: 50ms";
    for faults in [
        format!("steps: [{{ {HOLD} }}, {{ until: disk_held }}, {{ node: sender, {kill} }}]"),
        format!("rules: [{{ {HOLD}, for: 4s }}, {{ on: disk_held, {kill} }}]"),
    ] {
        let directory = project();
        let at = directory.path();
        fs::write(at.join("s.yaml"), format!("{head}\n{faults}")).expect("a scenario");
        must_say(at, "run s.yaml --out control", 0, "holds");
        let events = fs::read_to_string(at.join("control/events.jsonl")).expect("its events");
        assert!(events.contains("sync snapshot.new, rename snapshot"), "{events}");
        // The node cannot start while a temporary file is left.
        edit(&at.join("server.py"), "\".new\", \"wb\"", "\".new\", \"xb\"");
        must_say(at, "run s.yaml", 1, "FileExistsError");
    }
}

#[test]
fn a_node_is_killed_in_its_recovery() {
    let directory = project();
    let at = directory.path();
    let scenario = "cluster: { adapter: ./adapter.yaml }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - { name: down, node: n2, do: kill }
  - { node: n2, do: { disk: { hold: { after: write } } } }
  - { end: down, until: disk_held }
  - { node: sender, do: kill, for: 50ms }";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml --out r", 0, "holds");
    let events = fs::read_to_string(at.join("r/events.jsonl")).expect("its events");
    assert!(events.contains("create log.new, write log.new"), "{events}");
    edit(&at.join("s.yaml"), " }\n  - { end:", ", end:");
    must_say(at, "lint s.yaml", 4, "this hold would end as soon as it is reached");
}
