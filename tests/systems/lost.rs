//! The message at which a node is killed never arrives: in an experiment, and on a fleet.

use nix::sys::signal::{Signal, kill};
use raftq_testkit::experiment::{root, run_text, wire_lines};
use raftq_testkit::fleet::{Fleet, child};
use raftq_testkit::lost::Nodes;
use serde_json::Value;

/// The example's server responds to each request that it reads, on the same connection.
fn the_first_vote_request_gets_no_response(fault: &str) {
    let adapter = root().join("examples/own-raft/adapter.yaml");
    let disk = if fault.contains("power") { ", disk: ext4" } else { "" };
    let scenario = format!(
        "cluster: {{ adapter: '{}:described'{disk} }}
load: {{ workload: register, clients: 1, rate: 10 }}
warm_up: 200ms
settle: 200ms
checks: [recovers]
lasts: 4s
rules:
  - {{ node: leader, do: kill, at: 100ms, for: 2s }}
  - {{ {fault} }}
",
        adapter.display()
    );
    let ran = run_text(&scenario, &[]);
    assert!(ran.events().contains("triggered"), "{}", ran.said());
    let lines = wire_lines(&ran.out);
    let all = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let mut seen = all.filter(|it| it["event"] == "seen");
    let request = seen.find(|it| it["kind"] == "vote_request" && it["withheld"] == true);
    let request = request.expect("a request was dropped");
    let response = seen.find(|it| it["flow"] == request["flow"] && it["kind"] == "vote_answer");
    assert_eq!(response, None, "{fault}: {request}");
}

#[test]
fn at_a_restart_a_wipe_and_a_power_failure() {
    for action in ["restart", "wipe", "power_failure, for: 50ms"] {
        the_first_vote_request_gets_no_response(&format!(
            "where: {{ message: vote_request }}, do: {action}"
        ));
    }
}

#[test]
fn at_a_kill_on_an_event() {
    the_first_vote_request_gets_no_response("on: election_started, node: candidate, do: kill");
}

#[test]
fn on_a_fleet() {
    for rules in [
        "rules: [{ where: { contains: fatal }, do: kill }]",
        "rules: [{ where: { contains: fatal }, do: crash }]",
        "steps: [{ until: { contains: fatal } }, { node: sender, do: kill }]",
    ] {
        let fleet = Fleet::new(3);
        let mut nodes = Nodes::start(&fleet.net, |i, words| fleet.hosts[i].start("node", words));
        let mut raftq =
            fleet.control(&fleet.idle_cluster(7000), rules, &["--allow-process-faults"]);
        raftq.await_line(if rules.starts_with("steps") { "s  step 1 waits" } else { "\" active" });
        kill(child(&nodes.0[0]), Signal::SIGUSR1).expect("it runs");
        raftq.await_line(" done");
        let ending = raftq.interrupt();
        assert_eq!(nodes.read_by(1), "first", "{rules}: {ending}");
    }
}
