//! Every node has to come back, and only a fault that can end a process excuses an exit.

use super::{EMBEDDED, gaps, run_flawed};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_testkit::experiment::{Ran, run_text, start_text};
use std::time::Duration;

#[test]
fn a_node_that_stays_behind_is_named() {
    run_flawed("no-replica", "n2", "").must_violate("rejoins", "n2 has not caught up");
}

#[test]
fn a_node_that_takes_writes_is_not_accused_for_an_outdated_claim_to_lead() {
    let ran = run_flawed("names-n3", "[n2, n3]", "");
    assert_eq!((ran.code, ran.check("rejoins").as_str()), (Some(2), "undecided"), "{}", ran.said());
    let said = ran.detail("rejoins");
    assert!(said.contains("n1 does not follow n3") && said.contains("it takes writes"), "{said}");
}

#[test]
fn one_write_after_healing_is_no_recovery() {
    let rule = "  - { node: n1, do: restart, at: 500ms }\nchecks: [recovers]\n";
    run_flawed("one-write", "n1", rule).must_violate("recovers", "did not go on succeeding");
}

#[test]
fn a_node_that_exits_again_after_two_faults_is_not_excused_by_the_second() {
    // With a directory in place of each of its files, the node cannot start.
    let rules = "\
rules:
  - { name: nothing, node: n3, do: { command: 'true', undo: 'true' }, at: 0s, for: 2s }
  - { name: nothing again, node: n3, do: { command: 'true', undo: 'true' }, at: 0s, for: 2s }
  - node: n3
    do:
      command: 'cd \"$NODE_DATA\" && for f in *; do rm -r $f; mkdir $f; done; kill -9 $NODE_PID'
    at: 1s
    for: 1s
";
    let ran = run_text(&format!("{EMBEDDED}{rules}"), &[]);
    assert_eq!([ran.check("processes"), ran.check("rejoins")], ["violated"; 2], "{}", ran.said());
    assert!(ran.detail("rejoins").contains("n3 has exited"), "{}", ran.said());
}

/// A run with this fault on n3, which crashes so long after the words `when` were printed.
fn crashes(fault: &str, when: &str, after: Duration) -> Ran {
    let rules = format!("rules: [{{ name: it, node: n3, do: {fault}, at: 0s, for: 6s }}]\n");
    let mut run = start_text(&format!("{EMBEDDED}{rules}"), &[]);
    run.await_word(when);
    raftq_common::clock::pause(after);
    let is_node = |pid: &u32| {
        let command = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        command.split('\0').nth(1) == Some("node") && command.contains("/n3\0")
    };
    let node = run.processes().into_iter().find(is_node).expect("n3 runs");
    kill(Pid::from_raw(node.cast_signed()), Signal::SIGKILL).expect("it runs");
    run.ends()
}

#[test]
fn a_slow_disk_excuses_no_exit() {
    let ran = crashes("{ disk: { slow: 1ms } }", "n3 disk (slow", Duration::ZERO);
    assert_eq!(
        (ran.code, ran.check("processes").as_str()),
        (Some(1), "violated"),
        "{}",
        ran.said()
    );
}

#[test]
fn an_exit_long_after_a_command_is_undecided() {
    // A command certainly excuses an exit for one second.
    let ran = crashes("{ command: 'true' }", "n3 command done", Duration::from_millis(1_100));
    assert_eq!(ran.code, Some(2), "{}", ran.said());
    assert_eq!(gaps(&ran.summary()), ["exit_cause"], "{}", ran.said());
}
