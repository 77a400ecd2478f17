//! A limit that is written is applied, and liveness is judged from the writes that were sent.

use raftq_testkit::experiment::{Ran, root, run_text};
use std::fs;

const LOAD: &str = "
load: { workload: register, clients: 2, rate: 20, timeout: 500ms, mix: { write: 1 } }
warm_up: 500ms
settle: 100ms
";

fn run(cluster: &str, rest: &str) -> Ran {
    run_text(&format!("cluster: {{ {cluster} }}{LOAD}{rest}\n"), &[])
}

/// Runs the example server, with one text replaced in one of its files.
fn run_example((from, to): (&str, &str), rest: &str) -> Ran {
    let (directory, mut replaced) = (tempfile::tempdir().expect("a directory"), 0);
    for name in ["server.py", "adapter.yaml"] {
        let text = fs::read_to_string(root().join("examples/own-raft").join(name)).expect("a file");
        replaced += text.matches(from).count();
        let text = text.replace("\n  ports:", "\n  start_within: 10s\n  ports:");
        fs::write(directory.path().join(name), text.replace(from, to)).expect("a copy");
    }
    assert_eq!(replaced, 1, "the example has changed");
    run(&format!("adapter: '{}/adapter.yaml:described'", directory.path().display()), rest)
}

#[test]
fn elections_of_an_internal_group_count_if_it_is_named() {
    let rest = "steps: [{ node: leader, do: stop, until: leader_elected }]\nelections: {}";
    let ran = run("adapter: nats, nodes: 5, group: _meta_", rest);
    // Only an exceeded limit is named. `timing/liveness.rs` tests the verdict that follows.
    assert!(ran.detail("elections").contains("`at_most` is 0"), "{}", ran.said());
}

#[test]
fn the_limit_of_a_scenario_counts_although_its_adapter_has_a_longer_one() {
    let slow = ("  join_args:", "  recovers_within: 30s\n  join_args:");
    let kill = "rules: [{ node: any, do: kill, for: 200ms }]\n";
    let ran = run_example(slow, &format!("{kill}recovers_within: 100ms"));
    assert_eq!(ran.summary()["recovery"]["limit_ns"], 100_000_000);
    // Only an exceeded limit is named. `timing/liveness.rs` tests the verdict that follows.
    assert!(ran.detail("recovers").contains("0.1 s are allowed"), "{}", ran.said());
}

#[test]
fn a_limit_turns_its_check_on() {
    let rest = "rules: [{ between: [any, any], do: cut, for: 2s }]\n\
                checks: [linearizable]\navailable_within: 200ms\nrecovers_within: 30s";
    let ran = run("adapter: embedded", rest);
    ran.must_violate("available", "0.20 s are allowed by the scenario");
    assert_eq!(ran.check("recovers"), "holds", "{}", ran.said());
}

#[test]
fn two_limits_for_one_check_are_rejected() {
    for both in [
        "progress: { within: 1s }\nchecks: [{ progress: { within: 9s } }]",
        "elections: { at_most: 0 }\nchecks: [{ elections: { term_growth: 9 } }]",
    ] {
        let ran = run("adapter: embedded", &format!("rules: []\n{both}"));
        assert!(ran.code == Some(4) && ran.said().contains("in one place"), "{}", ran.said());
    }
}

#[test]
fn a_pause_of_the_load_is_no_outage_and_no_latency() {
    let rest = "recovers_within: 5s\nsteps:
  - { load: pause }
  - { node: random follower, do: kill, for: 200ms }
  - { for: 7s }";
    let ran = run("adapter: embedded", rest);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let (summary, ns) = (ran.summary(), |value: &serde_json::Value| value.as_u64().expect("ns"));
    let limit = ns(&summary["recovery"]["limit_ns"]);
    assert!(ns(&summary["recovery"]["paused_ns"]) > limit, "{}", summary["recovery"]);
    for window in summary["unavailable"].as_array().expect("a list") {
        assert!(ns(&window["to"]) - ns(&window["from"]) < limit, "{window}");
    }
    let history = raftq_harness::workloads::read_history(&ran.out.join("history.jsonl"));
    let calls = history.expect("a history").calls;
    let slowest = calls.iter().filter_map(|call| Some(call.end? - call.begin)).max();
    assert!(slowest.is_some_and(|took| took < limit), "{slowest:?}");
}

#[test]
fn a_slow_commit_is_seen_although_the_clients_give_up() {
    let rest = "steps: [{ do: { delay: 600ms }, expect: commit, within: 15s }]";
    let ran = run("adapter: embedded, args: [--election-ms=3000]", rest);
    assert_eq!(ran.check("progress"), "holds", "{}", ran.said());
    assert!(!ran.detail("progress").contains("after 0."), "{}", ran.said());
}

/// The leader steps back one entry with each heartbeat, as the Raft paper describes.
const STEPPING_BACK: (&str, &str) = (
    "peer.next = max(following, peer.floor + 1)",
    "peer.next = peer.back = max(following, getattr(peer, 'back', self.disk.last) - 1); \
     peer.wait = peer.next > following",
);

#[test]
fn a_node_that_is_catching_up_is_waited_for_at_the_end() {
    let rest = "rules: [{ node: random follower, do: kill, for: 5s }]";
    let ran = run_example(STEPPING_BACK, rest);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert!(ran.said().contains("waiting for all nodes to come back"), "{}", ran.said());
}

#[test]
fn a_node_that_is_catching_up_does_not_end_the_steps() {
    let rest = "steps: [{ node: random follower, do: kill, for: 5s }, heal]";
    let ran = run_example(STEPPING_BACK, rest);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
}
