//! The wire is read from before the nodes start until the final reads are over.

use super::EMBEDDED;
use raftq_testkit::experiment::{RAFTQ, Ran, run_text};
use serde_json::Value;
use std::process::Command;

/// The times of the terms that had a leader, in seconds on the rules' clock.
fn leaders(wire: &Value) -> Vec<f64> {
    let elections = wire["elections"].as_array().expect("a list").iter();
    let whole = elections.filter(|one| one["candidate"].is_string() && one["leader"].is_string());
    whole.filter_map(|election| election["at_s"].as_f64()).collect()
}

fn invariant(ran: &Ran, name: &str) -> Value {
    let summary = ran.summary();
    let mut all = summary["network"]["wire"]["invariants"].as_array().expect("a list").iter();
    all.find(|one| one["invariant"] == name).expect("an invariant")["verdict"].clone()
}

#[test]
fn the_first_election_and_the_one_after_the_last_rule_are_seen() {
    let rules = "rules: [{ node: any, do: kill, at: 200ms, for: 100ms }]\n";
    for topology in ["namespaces", "loopback"] {
        let ran = run_text(&format!("{EMBEDDED}{rules}"), &["--topology", topology]);
        let summary = ran.summary();
        let (wire, end) = (&summary["network"]["wire"], &summary["network"]["seconds"]);
        let times = leaders(wire);
        assert!(times[0] < 0.0 && times.last().copied() > Some(0.3), "{end}: {}", ran.said());
        assert_eq!(wire["coverage"]["whole_connections"], wire["coverage"]["connections"]);
        assert_eq!(invariant(&ran, "terms_hold"), "holds", "{}", ran.said());
        // The file has the same clock as the summary.
        let again = Command::new(RAFTQ).args(["report", "--json"]).arg(&ran.out).output();
        let story: Value =
            serde_json::from_slice(&again.expect("raftq runs").stdout).expect("JSON");
        let start_us = summary["timeline"]["rules_start_ns"].as_f64().expect("a time") / 1e3;
        let first_s = wire["elections"][0]["at_s"].as_f64().expect("a time");
        let shown_us = story["elections"][0]["at"].as_f64().expect("a time");
        assert!((shown_us - start_us - first_s * 1e6).abs() < 2.0, "{shown_us} {first_s}");
    }
}

#[test]
fn entries_that_are_lost_in_the_last_restart_are_found_and_no_violation_is_left_out() {
    let scenario = "
cluster: { adapter: embedded, args: [--bug=lose-tail] }
load: { workload: set, clients: 2, keys: 1, rate: 60, per_key: 10000 }
rules: [{ node: any, do: kill, at: 500ms, for: 100ms }]
settle: 200ms
checks: [recovers]
";
    let ran = run_text(scenario, &[]);
    assert_eq!([ran.check("invariants"), ran.check("durable")], ["violated"; 2], "{}", ran.said());
    let again = Command::new(RAFTQ).arg("check").arg(ran.out.join("wire.jsonl")).output();
    let again = String::from_utf8(again.expect("raftq runs").stdout).expect("text");
    let first = ran.detail("invariants");
    assert!(again.contains(first.split("; and ").next().expect("a sentence")), "{again}");
}

#[test]
fn the_entries_of_etcd_have_their_sender() {
    let ran = run_text(&format!("{EMBEDDED}lasts: 500ms\n"), &["--adapter", "etcd"]);
    for name in ["log_matching", "leader_append_only"] {
        assert_eq!(invariant(&ran, name), "holds", "{}", ran.said());
    }
}
