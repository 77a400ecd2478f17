//! `clients` as a side of a link.

use super::EMBEDDED;
use raftq_testkit::experiment::run_text;
use serde_json::Value;
use std::fs;

#[test]
fn the_response_to_a_write_that_took_effect_is_lost() {
    let scenario = "
cluster: { adapter: embedded }
load: { workload: set, clients: 6, keys: 1, rate: 30, per_key: 10000, timeout: 1s }
rules: [{ from: any, to: clients, do: { drop: { what: data } }, at: 0s, for: 2s }]
settle: 200ms
";
    let ran = run_text(scenario, &[]);
    assert_eq!(ran.check("durable"), "holds", "{}", ran.said());
    assert_eq!(ran.check("invariants"), "holds", "clients send no Raft messages: {}", ran.said());
    let history = fs::read_to_string(ran.out.join("history.jsonl")).expect("a history");
    let lines: Vec<Value> = history.lines().flat_map(serde_json::from_str).collect();
    let last = lines.iter().rfind(|line| line["type"] == "ok").expect("a final read");
    let elements = last["value"].as_array().expect("a set");
    let is_there = |line: &Value| line["f"] == "add" && elements.contains(&line["value"]);
    assert!(lines.iter().any(|line| line["type"] == "info" && is_there(line)), "{}", ran.said());
    // Neither the nodes' links nor raftq's own writes were touched.
    let summary = ran.summary();
    for link in summary["network"]["links"].as_array().expect("links") {
        assert!(
            link["to"] == "clients" || (link["dropped"] == 0 && link["trimmed"] == 0),
            "{link}"
        );
    }
    assert!(ran.out.join("report.html").exists());
}

#[test]
fn rules_that_cannot_reach_clients_are_refused_before_the_start() {
    let refused = |rule: &str, args: &[&str]| {
        let ran = run_text(&format!("{EMBEDDED}rules: [{rule}]\n"), args);
        assert_eq!(ran.code, Some(4), "{}", ran.said());
        ran.stderr
    };
    let by_port = refused("{ where: { port: 2379 }, do: drop }", &["--adapter", "etcd"]);
    assert!(by_port.contains("2379 is the port for clients"), "{by_port}");
    let shared = refused("{ between: [clients, n1], do: drop }", &["--topology", "loopback"]);
    assert!(shared.contains("only if each node has a namespace"), "{shared}");
}
