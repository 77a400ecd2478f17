//! Whole experiments with the real program: runs that pass, violations that are detected, and that
//! nothing is left behind after errors.

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{
    LIMIT, RAFTQ, Run, SHORT, STEP, clean, root, run_lightly, run_text,
};
use raftq_testkit::summary::stored;
use std::fs;
use std::process::Command;

#[test]
fn a_healthy_cluster_holds_and_its_directory_has_everything() {
    // The measured limit of 250 ms needs an idle machine: see `timing/liveness.rs`.
    let sanity = fs::read_to_string(root().join("tests/scenarios/sanity.yaml")).expect("a file");
    let ran = run_text(&format!("{sanity}available_within: 20s\n"), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    for file in ["history.jsonl", "events.jsonl", "scenario.yaml", "seed", "nodes/n1.log"] {
        assert!(ran.out.join(file).is_file(), "{file} is missing");
    }
    for check in ["linearizable", "durable", "recovers", "available"] {
        assert_eq!(ran.check(check), "holds", "{check}");
    }
    let summary = stored(&ran.out);
    assert_eq!(summary.verdict.word(), "holds");
    let junit = fs::read_to_string(ran.out.join("junit.xml")).expect("a suite");
    let junit = quick_junit::Report::deserialize_from_str(&junit).expect("JUnit's XML");
    assert_eq!((junit.failures, junit.errors, junit.tests), (0, 0, summary.findings.len() + 2));
    // `raftq check` gives the same verdict from the file alone.
    let again = Command::new(RAFTQ).arg("check").arg(ran.out.join("history.jsonl")).output();
    let again = again.expect("raftq runs");
    assert_eq!(again.status.code(), Some(0), "{}", String::from_utf8_lossy(&again.stdout));
}

#[test]
fn the_demo_needs_no_files() {
    let directory = tempfile::tempdir().expect("an empty directory");
    let ran = Command::new(RAFTQ).args(["demo", "--out", "it"]).current_dir(&directory).output();
    let ran = ran.expect("raftq runs");
    assert_eq!(ran.status.code(), Some(0), "{}", String::from_utf8_lossy(&ran.stderr));
    let summary = stored(&directory.path().join("it"));
    assert!(summary.network.rules[0].acted > 0, "the leader was cut off");
}

#[test]
fn etcd_holds_and_runs_on_one_loopback_too() {
    // That loopback is not the host's, on which another program has the client port of n1.
    let other = std::net::TcpListener::bind("127.0.0.1:2479").expect("the sandbox has it free");
    other.set_nonblocking(true).expect("a socket");
    let ran = run_text(SHORT, &["--adapter", "etcd", "--topology", "loopback"]);
    assert!(other.accept().is_err(), "raftq has connected: {}", ran.said());
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert_eq!(ran.check("linearizable"), "holds");
}

#[test]
fn a_leader_that_is_cut_off_and_answers_from_memory_is_caught() {
    let args = ["--node-arg=--bug=stale-without-prevote", "--seed", "1"];
    let ran = run_lightly("bugs/lonely.yaml", &args);
    assert_eq!(ran.code, Some(1), "{}{}", ran.stdout, ran.stderr);
    // Evidence is wrapped at the line width.
    let words = ran.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("is impossible. Some order of the operations"), "{}", ran.stdout);
    let summary = stored(&ran.out);
    let cut = &summary.network.rules[0];
    assert_eq!(cut.activations, 2, "the cut came and went: {cut:?}");
    assert!(cut.acted > 0, "the cut acted: {cut:?}");
}

#[test]
fn kills_pauses_and_crashes_are_done_to_the_nodes_that_are_meant() {
    let text = "\
cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 100, timeout: 300ms }
warm_up: 200ms
settle: 200ms
rules:
  - { name: gone, node: n1, do: kill, at: 100ms, for: 500ms }
  - { name: silent, node: n2, do: crash, at: 1500ms, for: 500ms }
  - { name: still, node: leader, do: pause, at: 3500ms, for: 500ms }
  - { name: fresh, node: n3, do: restart, at: 5500ms }
";
    let ran = run_text(text, &["--seed", "3"]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let events = ran.events();
    for part in [
        "n1 kill done",
        "n1 started again",
        "n2 crash done",
        "n2 started again",
        "pause done",
        "resumed",
        "n3 restart done",
    ] {
        assert!(events.contains(part), "{part} is missing:\n{events}");
    }
    let log = |node: &str| fs::read_to_string(ran.out.join("nodes").join(node)).expect("a log");
    assert_eq!(log("n1.log").matches("--- raftq: start").count(), 2);
    assert_eq!(log("n3.log").matches("--- raftq: start").count(), 2);
}

fn start() -> Run {
    let directory = Scratch::new("rqunit").expect("a directory");
    Run::start(directory, &root().join("tests/scenarios/restart.yaml"), &[])
}

#[test]
fn an_interrupt_at_any_phase_leaves_nothing_behind() {
    for word in ["starting 3 nodes", "clients run", "attached", "kill the leader\" kill"] {
        let mut run = start();
        run.await_word(word);
        run.process.signal(Signal::SIGINT).expect("a signal");
        let ran = run.ends();
        assert!(ran.code.is_some_and(|code| code != 0), "{word}: {:?}", ran.code);
    }
}

#[test]
fn after_a_sigkill_no_node_runs_on_and_clean_removes_the_rest() {
    let mut run = start();
    run.await_word("attached");
    let history = run.out.join("history-1.jsonl");
    run.process.kill().expect("SIGKILL");
    // The death signal reaches every node, and the guardian removes the rules.
    wait_for("the nodes to die", LIMIT, STEP, || run.processes().is_empty().then_some(()))
        .expect("no orphan");
    let _ = clean();
    run.nothing_is_left();
    // The operations made until then can still be judged.
    let check = Command::new(RAFTQ).arg("check").arg(&history).output().expect("raftq runs");
    assert_eq!(check.status.code(), Some(0), "{}", String::from_utf8_lossy(&check.stdout));
}
