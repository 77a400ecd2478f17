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
steps: [{ node: n1, do: pause, for: 10ms }]";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml", 0, "the members of n1 were not compared");
    edit(&server, "\"role\": raft.role,", "\"role\": raft.role, 'listed': ['n1', 'n2', 'n3'],");
    must_say(at, "run s.yaml", 0, "they list the same members");
    edit(&server, "'n3'],", "'n3'][raft.name == 'n2' :],");
    must_say(at, "run s.yaml", 1, "n1 lists n1, n2, n3; n2 lists n2, n3");
}
