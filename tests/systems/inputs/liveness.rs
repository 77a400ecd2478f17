//! Checks of availability and recovery: on slow systems, next to busy processes, and when there
//! really is no majority.

use nix::sys::signal::Signal;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::experiment::{Ran, root, run_text};
use serde_json::Value;
use std::fs;

/// The checks of writes over time, with a limit measured in the warm-up.
const CHECKS: &str = "checks: [available, recovers]\n";

const EMBEDDED: &str = "\
cluster: { adapter: embedded }
load: { workload: register, clients: 3, rate: 100, mix: { read: 1, write: 1 } }
settle: 500ms
";

/// No node is in a majority for 6 s.
const CUT: &str = "\
rules:
  - { name: n1 alone, between: [n1, rest], do: drop, at: 500ms, for: 6s }
  - { name: n2 alone, between: [n2, n3], do: drop, at: 500ms, for: 6s }
";

/// A busy process of ordinary priority. The kernel ends it after a minute of CPU time, and
/// `timeout` after two minutes, whatever happens to this test.
const HOG: &str = "ulimit -t 60; exec timeout 120 sh -c 'while :; do :; done'";

/// Starts `count` busy processes, each in its own session; ended on drop.
fn hogs(count: usize) -> Vec<Process> {
    let hog = |_| {
        let launch = Launch {
            name: "a busy process".into(),
            program: "sh".into(),
            args: vec!["-c".into(), HOG.into()],
            env: Vec::new(),
            netns: None,
            stdout: "/dev/null".into(),
            stderr: "/dev/null".into(),
            // `timeout` forwards this signal to its child, which a SIGKILL would leave behind.
            ended_by: Signal::SIGTERM,
        };
        Process::spawn(launch).expect("a busy process")
    };
    (0..count).map(hog).collect()
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn detail(ran: &Ran, check: &str) -> String {
    let summary = ran.summary();
    let findings = summary["findings"].as_array().expect("findings");
    let one = findings.iter().find(|finding| finding["check"] == check).expect("the check");
    one["detail"].as_str().expect("a text").to_owned()
}

/// Checks a cluster that accepted no write for long: violated, or undecided if this machine was too
/// busy.
fn is_not_available(ran: &Ran, beside: &str) {
    let summary = ran.summary();
    let of = |figure: &str| summary["host"][figure].as_u64().expect("a figure");
    let (starved, verdict) = (4 * of("starved_ns") > of("of_ns"), ran.check("available"));
    let expected = verdict == "violated" || starved && verdict == "undecided";
    assert!(expected, "{verdict} beside {beside}: {}", ran.said());
}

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
    let load =
        "{ workload: register, clients: 1, rate: 2, timeout: 5s, mix: { read: 1, write: 1 } }";
    let adapter = adapter.display();
    run_text(
        &format!(
            "cluster: {{ adapter: '{adapter}' }}\nload: {load}\nwarm_up: 2s\nsettle: 500ms\n\
             {CHECKS}{rules}"
        ),
        &[],
    )
}

#[test]
fn a_slow_system_is_held_to_its_own_pace() {
    let ran = slow("lasts: 4s\nrules: []\n");
    assert_ne!(ran.check("available"), "violated", "{}", ran.said());
    assert_ne!(ran.check("recovers"), "violated", "{}", ran.said());
    let limit = &ran.summary()["availability_limit"];
    let figure = |of: &Value| of.as_u64().expect("a figure");
    let usual = figure(&limit["undisturbed"]["p90_ns"]).max(figure(&limit["every_ns"]));
    assert_eq!(figure(&limit["ns"]), 5 * usual.max(50_000_000), "{limit}");
    let most = figure(&ran.summary()["faults_ns"][0]) / 100_000_000;
    assert!((1..=most).contains(&figure(&limit["undisturbed"]["writes"])), "{limit}");
    // Writes wait for each other. The limit leaves out starved time, which may be any part of it.
    assert!(figure(&limit["undisturbed"]["starved_p90_ns"]) >= 90_000_000, "{limit}");
}

#[test]
fn a_slow_system_that_stops_is_not_available() {
    let ran = slow("rules: [{ name: still, node: n1, do: pause, at: 500ms, for: 12s }]\n");
    is_not_available(&ran, "nothing");
    let shown = detail(&ran, "available");
    // The limit leaves out starved time. If little else remains, it is the shortest possible one.
    let summary = ran.summary();
    let limit = &summary["availability_limit"];
    let with_starved = limit["undisturbed"]["starved_p90_ns"].as_u64();
    let was_starved = limit["from"] == "floor" && with_starved >= Some(90_000_000);
    let words =
        if was_starved { "0.25 s are allowed" } else { "since the undisturbed system took up to" };
    assert!(shown.contains(words), "{shown}\n{limit}");
}

#[test]
fn a_cluster_without_a_majority_is_not_available() {
    for count in [0, cores()] {
        let _busy = hogs(count);
        let ran = run_text(&format!("{EMBEDDED}{CHECKS}{CUT}"), &[]);
        is_not_available(&ran, &format!("{count} busy processes"));
    }
}

#[test]
fn a_healthy_cluster_beside_busy_processes_breaks_no_promise() {
    let _busy = hogs(6 * cores());
    let ran = run_text(&format!("{EMBEDDED}{CHECKS}lasts: 5s\nrules: []\n"), &[]);
    assert_ne!(ran.code, Some(1), "{}", ran.said());
    if ran.check("available") == "undecided" {
        let shown = detail(&ran, "available");
        // Either during the interruption, or while its limit was measured.
        assert!(shown.contains("the host was starved"), "{shown}");
    }
    let host = &ran.summary()["host"];
    assert!(host["starved_ns"].as_u64() > Some(0), "busy processes are noticed: {host}");
}

#[test]
fn a_scenario_sets_the_limit_itself() {
    let cut = CUT.replace("6s", "3s");
    let ran = run_text(&format!("{EMBEDDED}{CHECKS}available_within: 1m\n{cut}"), &[]);
    assert_eq!(ran.check("available"), "holds", "{}", ran.said());
    let summary = ran.summary();
    assert_eq!(summary["availability_limit"]["from"], "scenario");
    // The interruption observed by clients is still reported.
    assert_ne!(summary["unavailable"], Value::Array(Vec::new()), "{}", ran.said());
}
