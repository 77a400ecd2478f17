//! The server on `SOFAJRaft`, whose leader adds only a node that runs already (`start_first`).

use raftq_testkit::experiment::run_text;
use std::fs;

/// The library keeps the log since the snapshot before the last one.
const SCENARIO: &str = "\
cluster: { adapter: sofajraft }
load: { workload: set, clients: 2, rate: 20, timeout: 2s }
warm_up: 200ms
settle: 200ms
steps:
  - { node: any, do: compact, until: done }
  - { until: commit }
  - { node: any, do: compact, until: done }
  - { node: n1, do: replace, until: done }
  - { until: commit }
checks: [durable, replicas, invariants]
";

#[test]
fn a_new_member_of_sofajraft_catches_up_from_a_snapshot() {
    let ran = run_text(SCENARIO, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert_eq!([ran.check("replicas"), ran.check("invariants")], ["holds"; 2], "{}", ran.said());
    let log = fs::read_to_string(ran.out.join("nodes/n1.log")).expect("a log");
    let replaced = log.split_once("raftq: start 2").expect("a second start").1;
    assert!(replaced.contains("received InstallSnapshotRequest"), "{log}");
}
