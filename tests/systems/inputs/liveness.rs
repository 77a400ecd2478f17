//! Checks of availability and recovery: next to busy processes, and when there is no majority.

use nix::sys::signal::Signal;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::experiment::run_text;
use serde_json::Value;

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

#[test]
fn a_cluster_without_a_majority_is_not_available() {
    for count in [0, cores()] {
        let _busy = hogs(count);
        let ran = run_text(&format!("{EMBEDDED}{CHECKS}{CUT}"), &[]);
        ran.must_violate("available", "no node took a write");
    }
}

#[test]
fn a_healthy_cluster_beside_busy_processes_breaks_no_promise() {
    let _busy = hogs(6 * cores());
    let ran = run_text(&format!("{EMBEDDED}{CHECKS}lasts: 5s\nrules: []\n"), &[]);
    // Whether they cause an outage is chance. `timing/starved.rs` causes one for certain.
    let summary = ran.summary();
    let findings = summary["findings"].as_array().expect("findings");
    assert!(findings.iter().all(|it| it["verdict"] != "violated"), "{}", ran.said());
    assert_eq!(ran.check("recovers"), "holds", "{}", ran.said());
    let measured = &summary["availability_limit"]["undisturbed"];
    assert!(measured["writes"].as_u64() > Some(0), "there was a limit to break: {measured}");
    let host = &summary["host"];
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
