//! `replicas` compares the members that the nodes list.

use crate::hunt::must_say;
use crate::retest::{edit, project};
use std::fs;

const MEMBERS: &str = r#"
members:
  get: /status
  list: body.listed
  name: member
  peer: '"127.0.0.1:1"'
  client: '"http://127.0.0.1:1"'
status:"#;

#[test]
fn a_node_with_other_members_violates_replicas() {
    let directory = project();
    let (at, server) = (directory.path(), directory.path().join("server.py"));
    edit(&at.join("adapter.yaml"), "\nstatus:", MEMBERS);
    let scenario = "cluster: { adapter: ./adapter.yaml }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms
recovers_within: 3s\nsteps: [{ node: n1, do: pause, for: 10ms }]";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml", 2, "the members of n1 were not compared");
    edit(&server, "\"role\": raft.role,", "\"role\": raft.role, 'listed': ['n1', 'n2', 'n3'],");
    must_say(at, "run s.yaml", 0, "they list the same members");
    edit(&server, "'n3'],", "'n3'][raft.name == 'n2' :],");
    must_say(at, "run s.yaml", 1, "n1 lists n1, n2, n3; n2 lists n2, n3");
}

/// A new member of etcd asks its first peer for the members, and exits if it is none of them.
#[test]
fn a_new_member_starts_when_a_slow_one_knows_of_it() {
    let directory = project();
    let at = directory.path();
    let scenario = "cluster: { adapter: etcd }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - { node: n2, do: transfer, until: done }
  - { from: n2, to: n1, do: { delay: 400ms } }
  - { node: n3, do: replace, until: done, within: 60s }";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml --out r", 0, "they list the same members");
    let events = fs::read_to_string(at.join("r/events.jsonl")).expect("its events");
    assert!(events.contains("n3 replace done"), "{events}");
}
