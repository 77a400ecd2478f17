//! Rules that are switched by name in a run: rules that depend on roles, and actions on nodes.

use raftq_common::clock::wait_for;
use raftq_harness::owner::Scratch;
use raftq_kernel::control_socket::listener;
use raftq_testkit::api::call;
use raftq_testkit::experiment::{LIMIT, Run, STEP};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};

const SCENARIO: &str = "\
cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 50, timeout: 300ms }
warm_up: 200ms
lasts: 60s
settle: 200ms
rules:
  - { name: alone, at: switch, between: [leader, rest], do: drop }
  - { name: follows, on: term_change, times: 1, for: 1h, from: leader, do: { delay: 1ms } }
  - { name: gone, at: switch, node: leader, do: kill }
  - { name: not yet, at: 50s, node: n1, do: kill, optional: true }
";

/// The control socket of this run.
fn socket(run: &Run, pid: u32) -> PathBuf {
    let found = wait_for("its control socket", LIMIT, STEP, || {
        listener::sockets().ok()?.into_iter().map(|(_, path)| path).find(|path| {
            let record = path.with_extension("json");
            let record: Option<Value> =
                fs::read(record).ok().and_then(|text| serde_json::from_slice(&text).ok());
            record.is_some_and(|record| record["pid"] == pid)
        })
    });
    found.unwrap_or_else(|e| panic!("{e}: {}", run.process.stderr()))
}

fn switch(socket: &Path, rule: &str, to: &str) -> Value {
    let target = format!("/v1/rules/{}", rule.replace(' ', "%20"));
    let body = json!({ "switch": to }).to_string();
    let (status, answer) = call(socket, "POST", &target, Some(&body));
    assert_eq!(status, 200, "{answer}");
    answer
}

fn rule(socket: &Path, name: &str) -> Value {
    call(socket, "GET", &format!("/v1/rules/{}", name.replace(' ', "%20")), None).1
}

fn status(socket: &Path) -> Value {
    call(socket, "GET", "/v1/status", None).1
}

/// Waits until a condition holds.
fn until(what: &str, is_so: impl Fn() -> bool) {
    wait_for(what, LIMIT, STEP, || is_so().then_some(())).unwrap_or_else(|e| panic!("{e}"));
}

/// Waits until the wire shows a leader of a later term. Returns its name and its term. A leader
/// without a term is only a node's own report, which may be that of a deposed one.
fn leader_after(socket: &Path, term: u64) -> (String, u64) {
    let later = || {
        let leader = status(socket)["leader"].take();
        let own = leader["term"].as_u64().filter(|own| *own > term)?;
        Some((leader["node"].as_str()?.to_owned(), own))
    };
    wait_for("a leader of a later term", LIMIT, STEP, later).unwrap_or_else(|e| panic!("{e}"))
}

/// The same for a leader that is another node than this one.
fn successor(socket: &Path, (former, mut term): (String, u64)) -> (String, u64) {
    loop {
        let leader = leader_after(socket, term);
        if leader.0 != former {
            return leader;
        }
        term = leader.1;
    }
}

/// The times of a run's events for a rule.
fn times(events: &str, name: &str, words: &str) -> Vec<u64> {
    let lines = events.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let of = lines.filter(|line| {
        line["rule"] == name && line["what"].as_str().is_some_and(|what| what.contains(words))
    });
    of.filter_map(|line| line["t_ns"].as_u64()).collect()
}

#[test]
fn the_leader_is_cut_off_and_killed_on_request_and_the_run_records_it() {
    let directory = Scratch::new("rqtest").expect("a directory");
    let file = directory.path().join("switch.yaml");
    fs::write(&file, SCENARIO).expect("a file");
    let mut run = Run::start(directory, &file, &["--seed", "1"]);
    run.await_word("attached to");
    let socket = socket(&run, run.process.pid());
    let leader = leader_after(&socket, 0);
    let on = switch(&socket, "alone", "on");
    let cut = rule(&socket, "alone");
    let links: Vec<&str> =
        cut["links"].as_array().expect("links").iter().filter_map(Value::as_str).collect();
    assert_eq!(links.len(), 4, "{cut}");
    assert!(links.iter().all(|link| link.split(" -> ").any(|end| end == leader.0)), "{cut}");
    successor(&socket, leader);
    assert!(rule(&socket, "alone")["acted"].as_u64() > Some(0));
    let off = switch(&socket, "alone", "off");
    // A rule that follows an event and is switched off and on by a user applies to the current
    // leader.
    switch(&socket, "follows", "off");
    switch(&socket, "follows", "on");
    until("it to act", || rule(&socket, "follows")["acted"].as_u64() > Some(0));
    let victim = leader_after(&socket, 0);
    let killed = switch(&socket, "gone", "on");
    successor(&socket, victim);
    assert_eq!(rule(&socket, "gone")["state"], "active");
    // A load without the rule undoes its fault.
    let other = "rules: [{ name: moved, at: switch, node: random 1 followers, do: transfer }]\n";
    let (status, answer) = call(&socket, "PUT", "/v1/rules", Some(other));
    assert_eq!(status, 200, "{answer}");
    let events = || fs::read_to_string(run.out.join("events.jsonl")).expect("events");
    until("it to run again", || !times(&events(), "gone", "started again").is_empty());
    let leads = leader_after(&socket, 0);
    switch(&socket, "moved", "on");
    successor(&socket, leads);
    let events = events();
    for (name, words, answer) in [
        ("alone", "switched on by uid 0", &on),
        ("alone", "switched off by uid 0", &off),
        ("gone", "switched on by uid 0", &killed),
    ] {
        let at = answer["in_force_ns"].as_u64().expect("a time");
        assert_eq!(times(&events, name, words), [at], "{name} {words}");
    }
    // The node was silent from exactly the reported time on.
    let silent = times(&events, "gone", "kill n");
    assert_eq!(silent.first(), killed["in_force_ns"].as_u64().as_ref(), "{silent:?}");
    assert_eq!(times(&events, "rules", "replaced by").len(), 1);
    run.process.signal(nix::sys::signal::Signal::SIGINT).expect("SIGINT");
    let ran = run.ends();
    assert_eq!(ran.code, Some(2), "the user ended it: {}", ran.said());
    assert!(!socket.exists());
}

#[test]
fn a_wipe_that_is_loaded_later_is_checked_for_data_elsewhere() {
    let directory = Scratch::new("rqtest").expect("a directory");
    let (file, adapter) = (directory.path().join("s.yaml"), directory.path().join("a.yaml"));
    let vote = directory.path().join("vote-{{ node.name }}");
    let before = format!("before: [{{ command: [touch, '{}'] }}]\n  join_args:", vote.display());
    let own = include_str!("../../adapters/embedded/adapter.yaml").replace("join_args:", &before);
    fs::write(&adapter, own).expect("a file");
    fs::write(&file, SCENARIO.replace("embedded", &adapter.display().to_string())).expect("a file");
    let mut run = Run::start(directory, &file, &[]);
    run.await_word("attached to");
    let socket = socket(&run, run.process.pid());
    let wipe = "rules: [{ name: late, node: n1, do: wipe }]\n";
    let (status, answer) = call(&socket, "PUT", "/v1/rules", Some(wipe));
    assert_eq!(status, 200, "{answer}");
    run.await_word("n1 wipe done");
    run.process.signal(nix::sys::signal::Signal::SIGINT).expect("SIGINT");
    let ran = run.ends();
    assert_eq!(ran.code, Some(2), "{}", ran.said());
    assert!(ran.said().contains("n1 had a wipe that did not reach"), "{}", ran.said());
}
