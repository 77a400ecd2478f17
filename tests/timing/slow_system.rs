//! The limit of `available` follows from the pace of the undisturbed system.

use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{Ran, root, run_text};
use serde_json::Value;
use std::fs;

/// A run with the server `kvd`, which processes one write at a time and takes 100 ms for each.
fn slow(rules: &str) -> Ran {
    let directory = Scratch::new("rqunit").expect("a directory");
    let source = fs::read_to_string(root().join("tests/systems/adapters/kvd.py")).expect("kvd");
    let write = "            data[self.path] = body";
    let slow = format!("            __import__('time').sleep(0.1)\n{write}");
    assert!(source.contains(write), "kvd has changed");
    let program = directory.path().join("kvd.py");
    fs::write(&program, source.replace(write, &slow)).expect("a program");
    let adapter = directory.path().join("kvd.yaml");
    let text = "\
about: a server that takes 100 ms for each write
node:
  program: python3
  args:
    - PROGRAM
    - --id={{ node.name }}
    - --dir={{ node.data }}
    - --raft={{ node.address }}:{{ node.ports.peer }}
    - --http={{ node.address }}:{{ node.ports.client }}
    - --join={% for n in nodes %}{{ n.name }}@{{ n.address }}:{{ n.ports.peer }}\
      {{ '' if loop.last else ',' }}{% endfor %}
  ports: { peer: 7000, client: 8000 }
  start_within: 30s
base: 'http://{{ node.address }}:{{ node.ports.client }}'
status:
  get: /state
  leads: 'body.state == \"Leader\"'
  leader: body.leader
  member: none
  term: body.term
operations:
  read:
    promise: linearizable
    get: '/k/{{ key | percent }}'
    answers: [{ when: status == 200, value: text }, { when: status == 404, value: none }]
  write:
    promise: linearizable
    post: '/k/{{ key | percent }}'
    body: '{{ value }}'
    answers: [{ when: status == 204, is: done }]
";
    fs::write(&adapter, text.replace("PROGRAM", &program.display().to_string())).expect("it");
    let load = "{ workload: register, clients: 1, keys: 1, rate: 2, timeout: 5s, \
                mix: { read: 1, write: 1 } }";
    let adapter = adapter.display();
    run_text(
        &format!(
            "cluster: {{ adapter: '{adapter}' }}\nload: {load}\nwarm_up: 2s\nsettle: 500ms\n\
             checks: [available, recovers]\n{rules}"
        ),
        &[],
    )
}

#[test]
fn a_slow_system_is_held_to_its_own_pace() {
    let ran = slow("lasts: 4s\nrules: []\n");
    assert_eq!([ran.check("available"), ran.check("recovers")], ["holds"; 2], "{}", ran.said());
    let summary = ran.summary();
    let (limit, figure) = (&summary["availability_limit"], |of: &Value| of.as_u64().expect("ns"));
    assert_eq!(limit["from"], "baseline", "{limit}");
    assert!((450_000_000..3_000_000_000).contains(&figure(&limit["ns"])), "{limit}");
    let most = figure(&summary["faults_ns"][0]) / 100_000_000;
    assert!((1..=most).contains(&figure(&limit["undisturbed"]["writes"])), "{limit}");
    assert!(figure(&limit["undisturbed"]["p90_ns"]) >= 90_000_000, "{limit}");
}

#[test]
fn a_slow_system_that_stops_is_not_available() {
    let ran = slow("rules: [{ name: still, node: n1, do: pause, at: 500ms, for: 4s }]\n");
    ran.must_violate("available", "since the undisturbed system took up to");
}
