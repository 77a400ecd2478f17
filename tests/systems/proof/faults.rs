//! Faults of nodes act, for as long as was asked.

use raftq_common::clock::wait_for;
use raftq_testkit::experiment::{Ran, run_text};
use raftq_testkit::network::{Family, LIMIT, Net, Raftq, STEP, Shape};
use raftq_testkit::switching::{must_switch, socket};
use serde_json::json;

const ALLOW: &str = "--allow-process-faults";

fn run(faults: &str) -> Ran {
    let head = "cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 20 }
warm_up: 200ms
settle: 200ms";
    run_text(&format!("{head}\n{faults}"), &[])
}

/// The time of the first line with these words, in seconds.
fn time_of(said: &str, words: &str) -> f64 {
    let line = said.lines().find(|line| line.starts_with("raftq:") && line.contains(words));
    let time = line.and_then(|it| it.split_whitespace().nth(1)?.strip_suffix('s')?.parse().ok());
    time.unwrap_or_else(|| panic!("{words}: {said}"))
}

#[test]
fn a_slow_fault_keeps_its_length_and_its_order_and_delays_no_other_node() {
    let directory = raftq_harness::owner::Scratch::new("rqlanes").expect("a directory");
    let file = directory.path().join("undone").display().to_string();
    // The fault of n1 is in force only when that of n2 is over.
    let ran = run(&format!(
        "rules:
  - name: slow
    node: n1
    do: {{ command: 'until [ -e {file} ]; do sleep 0.1; done', undo: 'true' }}
    for: 1s
  - {{ node: n2, do: {{ command: 'true', undo: 'touch {file}' }}, for: 2s }}
  - {{ name: later, node: n3, do: pause, at: 1500ms, for: 1s }}"
    ));
    let said = ran.said();
    assert_eq!(ran.code, Some(0), "{said}");
    let [done, over, later] =
        ["n1 command done", "\"slow\" over", "\"later\" pause n3"].map(|it| time_of(&said, it));
    assert!(done >= 2.0 && over - done > 0.99 && later >= over, "{said}");
}

#[test]
fn a_fault_that_comes_after_its_own_end_is_a_gap() {
    let net = Net::new(Shape::Namespaces, 2);
    let _nodes = [0, 1].map(|i| net.serve(i, "tcp", Family::V4));
    // The helper of a node does one thing at a time.
    let rules = "rules:
  - { node: n1, do: { command: sleep 5, undo: 'true' }, for: 2s }
  - { name: late, node: n1, do: { files: 99 }, at: 1s, for: 200ms }";
    let ending = Raftq::attach(&net, rules, &[ALLOW]).end();
    assert!(ending.code == 2 && ending.stderr.contains("`late` missed its window"), "{ending}");
}

#[test]
fn after_a_failed_undo_no_fault_begins() {
    let ran = run("rules:
  - { node: n1, do: { command: 'true', undo: 'false' }, for: 100ms }
  - { name: next, node: n2, do: kill, at: 20s, for: 1s }
  - { name: cut, between: [n3, rest], do: drop, at: 20s, for: 1s }");
    let said = ran.said();
    assert!(ran.code == Some(2) && said.contains("no further fault begins"), "{said}");
    assert!(!said.contains("kill n2") && !said.contains("\"cut\" active"), "{said}");
}

#[test]
fn a_pause_that_has_ended_with_a_restart_is_a_gap() {
    let net = Net::new(Shape::Namespaces, 2);
    let [first, _second] = [0, 1].map(|i| net.serve(i, "tcp", Family::V4));
    let rules = "rules: [{ name: it, node: n1, do: pause, for: 1h }]";
    let mut raftq = Raftq::attach(&net, rules, &[ALLOW]);
    raftq.await_line(" done");
    drop(first);
    let _successor = net.serve(0, "tcp", Family::V4);
    must_switch(&socket(&raftq), "it", &json!({ "switch": "off" }));
    raftq.await_line("ended early");
    let ending = raftq.interrupt();
    assert!(ending.code == 2 && ending.stderr.contains("`it` missed n1"), "{ending}");
}

#[test]
fn a_node_that_another_program_restarts_gets_the_fault_of_its_host_again() {
    let net = Net::new(Shape::Namespaces, 2);
    let [first, _second] = [0, 1].map(|i| net.serve(i, "tcp", Family::V4));
    let rules = "rules: [{ name: it, node: n1, do: { files: 99 }, for: 1h }]";
    let mut raftq = Raftq::attach(&net, rules, &[ALLOW]);
    raftq.await_line(" done");
    drop(first);
    let mut successor = net.serve(0, "tcp", Family::V4);
    let limits = format!("/proc/{}/limits", successor.process().pid());
    let is_limited = || {
        let text = std::fs::read_to_string(&limits).expect("it runs");
        text.lines().any(|line| line.starts_with("Max open files") && line.contains(" 99 "))
    };
    wait_for("its limit", LIMIT, STEP, || is_limited().then_some(())).expect("it is followed");
    must_switch(&socket(&raftq), "it", &json!({ "switch": "off" }));
    raftq.await_line("applied again after a restart");
    assert!(!is_limited());
    let ending = raftq.interrupt();
    assert!(!ending.stderr.contains("missed n1"), "{ending}");
}

#[test]
fn a_unit_that_raftq_could_not_start_again_is_not_killed() {
    let net = Net::new(Shape::Namespaces, 2);
    let _nodes = [0, 1].map(|i| net.serve(i, "tcp", Family::V4));
    let [a, b] = [0, 1].map(|i| net.peer(i, Family::V4));
    let cluster = format!(
        "cluster: {{ nodes: {{ a: {{ unit: a, at: '{a}' }}, b: {{ unit: b, at: '{b}' }} }} }}\n"
    );
    let rules = "rules: [{ node: a, do: kill, for: 1s }]";
    // The sandbox has its own /run.
    let ending = Raftq::start_with(&cluster, Vec::new(), None, rules, &[ALLOW]).end();
    assert!(ending.code == 5 && ending.stderr.contains("systemd does not run here"), "{ending}");
}

#[test]
fn a_request_that_was_not_done_is_a_gap_unless_it_is_optional() {
    for (optional, code) in [(false, 2), (true, 0)] {
        let ran = run(&format!(
            "steps:
  - {{ node: n1, do: kill }}
  - {{ expect: commit, within: 30s }}
  - {{ name: ask, node: n2, do: remove, via: n1, optional: {optional} }}
  - {{ for: 500ms }}"
        ));
        assert_eq!(ran.code, Some(code), "{}", ran.said());
        assert_eq!(ran.said().contains("`ask` missed n2"), !optional, "{}", ran.said());
    }
}
