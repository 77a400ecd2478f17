//! A run holds only if the situations in its `require` have happened.

use crate::hunt::must_say;

const SCENARIO: &str = "cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 40 }
warm_up: 200ms
settle: 100ms
require: [election, vote_request, snapshot]
steps: [{ node: random follower, do: transfer, until: done }]";

#[test]
fn only_what_has_not_happened_is_missing() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    std::fs::write(at.join("s.yaml"), SCENARIO).expect("a scenario");
    must_say(at, "run s.yaml --out r", 2, "the scenario requires `snapshot`");
    let gaps = raftq_testkit::summary::stored(&at.join("r")).gaps;
    assert_eq!(gaps.len(), 1, "{gaps:?}");
    must_say(at, "check r", 2, "the scenario requires `snapshot`");
}
