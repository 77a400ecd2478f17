//! An attach that is interrupted at any moment, or by another one, leaves nothing behind.
//!
//! A gate before `iptables-restore` stops raftq at the most critical moment: the record is written,
//! and the programs that install the rules have been started but have not done it yet.

use nix::sys::signal::Signal;
use raftq_common::clock::{pause, wait_for};
use raftq_testkit::shutdown;
use raftq_testkit::shutdown::{DELAY, Gate, Lab, Raftq, SOON, STEP};
use std::path::Path;
use std::time::Duration;

fn start(lab: &Lab, name: &str, gate: Option<&Gate>, rules: &Path) -> Raftq {
    let rules = rules.to_str().expect("a plain path");
    // The time limit is only for a test that is itself killed.
    let args = ["--iptables", "nft", "--rules", rules, "--for", "60s"];
    Raftq::start(lab, name, gate, &args)
}

/// Starts raftq, and waits until it has started the programs that install its rules.
fn start_at_gate(lab: &Lab) -> (Gate, Raftq) {
    let gate = Gate::closed(lab, 0..3);
    let raftq = start(lab, "raftq", Some(&gate), &lab.rules_file(DELAY));
    gate.await_waiting(3);
    (gate, raftq)
}

#[test]
fn killed_while_the_rules_go_in() {
    let lab = Lab::new(3);
    let (gate, mut raftq) = start_at_gate(&lab);
    raftq.signal(Signal::SIGKILL);
    raftq.exit_code();
    // The programs that raftq started continue and install the rules after its death. The pause
    // gives the guardian time to look too early.
    pause(Duration::from_millis(200));
    gate.open();
    lab.await_nothing_left();
}

#[test]
fn killed_with_its_guardian_while_the_rules_go_in_and_cleaned() {
    let lab = Lab::new(3);
    let (gate, mut raftq) = start_at_gate(&lab);
    raftq.signal(Signal::SIGSTOP);
    raftq.await_stop();
    for pid in raftq_harness::process::running(&shutdown::exe()) {
        if pid != raftq.process.pid() {
            shutdown::end(i32::try_from(pid).expect("a pid"));
        }
    }
    raftq.signal(Signal::SIGKILL);
    raftq.exit_code();
    let clean = std::thread::scope(|scope| {
        let clean = scope.spawn(|| lab.clean());
        pause(Duration::from_millis(200));
        gate.open();
        clean.join().expect("it runs")
    });
    assert!(clean.status.success(), "{clean:?}");
    lab.await_nothing_left();
}

#[test]
fn asked_to_end_while_the_rules_go_in() {
    let (lab, rules) = Lab::with_rules(3);
    for signal in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        let gate = Gate::closed(&lab, 0..3);
        let mut raftq = start(&lab, "raftq", Some(&gate), &rules);
        gate.await_waiting(3);
        raftq.signal(signal);
        gate.open();
        raftq.await_line("attached to", 1);
        if signal == Signal::SIGHUP {
            raftq.await_line("loaded ", 1);
            raftq.signal(Signal::SIGINT);
        }
        assert_eq!(raftq.exit_code(), Some(0), "{}", raftq.process.log_tail());
        lab.await_nothing_left();
    }
}

#[test]
fn ctrl_z_while_the_rules_go_in() {
    let lab = Lab::new(3);
    let (gate, mut raftq) = start_at_gate(&lab);
    raftq.signal(Signal::SIGTSTP);
    gate.open();
    raftq.await_stop();
    assert_eq!(lab.changes(), Vec::<String>::new());
    raftq.signal(Signal::SIGCONT);
    raftq.await_line("active again", 1);
    raftq.signal(Signal::SIGINT);
    // A rule should have been active while it was stopped.
    assert_eq!(raftq.exit_code(), Some(2));
    lab.await_nothing_left();
}

#[test]
fn stopped_while_the_rules_go_in() {
    let lab = Lab::new(3);
    let (gate, mut raftq) = start_at_gate(&lab);
    raftq.signal(Signal::SIGSTOP);
    raftq.await_stop();
    // The guardian acts before the rules are installed, and has to act again.
    raftq.await_line("does not respond", 1);
    gate.open();
    raftq.await_line("rules were added although", 1);
    lab.await_firewall_as_before();
    raftq.end_by(Signal::SIGCONT, Some(2), &lab);
}

#[test]
fn killed_at_any_moment_of_its_attach() {
    let (lab, rules) = Lab::with_rules(3);
    // An attach takes about a tenth of a second.
    for step in 0..30 {
        let mut raftq = start(&lab, "raftq", None, &rules);
        pause(Duration::from_millis(step * 8));
        raftq.signal(Signal::SIGKILL);
        raftq.exit_code();
        lab.await_firewall_as_before();
        let gone = || raftq_harness::process::running(&shutdown::exe()).is_empty().then_some(());
        wait_for("the guardian's end", SOON, STEP, gone).expect("it ends");
        assert_eq!(lab.changes(), Vec::<String>::new(), "after {step}");
        // A raftq that was killed before it had a guardian may leave a record, but never a rule.
        assert!(lab.clean().status.success());
        lab.await_nothing_left();
    }
}

#[test]
fn two_at_the_same_time() {
    let (lab, rules) = Lab::with_rules(3);
    for _ in 0..3 {
        let mut both = ["one", "two"].map(|name| start(&lab, name, None, &rules));
        let refused = wait_for("one to be refused", SOON, STEP, || {
            both.iter_mut().position(|raftq| raftq.process.ended().is_some())
        });
        let refused = refused.expect("one is");
        let [loser, winner] = if refused == 0 {
            let [one, two] = &mut both;
            [one, two]
        } else {
            let [one, two] = &mut both;
            [two, one]
        };
        assert_eq!(loser.exit_code(), Some(5));
        let said = loser.process.stderr();
        let owner = format!("another raftq (pid {}) already controls", winner.process.pid());
        assert!(said.contains(&owner), "{said}");
        winner.await_line("attached to", 1);
        winner.signal(Signal::SIGINT);
        assert_eq!(winner.exit_code(), Some(0));
        lab.await_nothing_left();
    }
}
