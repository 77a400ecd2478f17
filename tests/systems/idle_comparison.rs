//! `until: compared` shows a difference that the next write would repair.

use crate::hunt::must_say;
use crate::retest::{edit, project};
use std::fs;

const SCENARIO: &str = "cluster: { adapter: ./adapter.yaml }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - { load: pause }
  - { for: 1s }
  - { until: compared }
  - { node: random follower, do: kill, for: 50ms }
  - { until: compared }";

#[test]
fn a_restarted_follower_that_needs_a_write_to_catch_up_violates_replicas() {
    let directory = project();
    let (at, server) = (directory.path(), directory.path().join("server.py"));
    // The leader has to stay, also on a busy host.
    edit(&server, "ELECTION = (0.3, 0.6)", "ELECTION = (3, 4)");
    fs::write(at.join("s.yaml"), SCENARIO).expect("a scenario");
    must_say(at, "run s.yaml", 0, "2 of 2 comparisons");
    edit(
        &server,
        "limit = index\n",
        "limit = index if entries or self.commit > disk.base else 0\n",
    );
    must_say(at, "run s.yaml", 1, "differs in probe/");
    edit(&at.join("s.yaml"), "  - { until: compared }\n", "");
    must_say(at, "run s.yaml", 2, "a comparison without a write");
    edit(&at.join("s.yaml"), "  - { load: pause }\n", "");
    must_say(at, "lint s.yaml", 4, "while the clients write");
}
