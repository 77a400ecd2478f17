//! Restarts that raftq did not make.

use super::super::{Invariant, InvariantState};
use super::watch;

fn state(script: &str, invariant: Invariant) -> InvariantState {
    watch(script).finish().state_of(invariant).expect("each has one")
}

fn is_open(script: &str, invariant: Invariant) -> bool {
    watch(script).alarms().is_empty() && matches!(state(script, invariant), InvariantState::Open(_))
}

#[test]
fn the_next_process_is_judged() {
    let led = "n1>n2 beat 2\n n2>n1 alive 2\n replace n2\n";
    let twice = format!("{led} n2>n1 beat 2");
    assert_eq!(state(&twice, Invariant::ElectionSafety), InvariantState::Violated(1));
    let next = format!("{led} n2>n1 beat 3");
    assert_eq!(state(&next, Invariant::ElectionSafety), InvariantState::Holds(2));
    assert_eq!(state(&next, Invariant::TermsHold), InvariantState::Holds(1));
}

#[test]
fn what_a_loss_of_data_explains_is_undecided() {
    let asked = "n1>n3 vote 7 last 0/0\n n2>n3 vote 7 last 0/0\n";
    let across = format!("{asked} n3>n1 granted 7\n replace n3\n n3>n2 granted 7");
    assert!(is_open(&across, Invariant::OneVote));
    assert!(watch(&across).finish().warnings[0].said.to_string().contains("voted twice in term 7"));
    let within = format!("{asked} replace n3\n n3>n1 granted 7\n n3>n2 granted 7");
    assert_eq!(state(&within, Invariant::OneVote), InvariantState::Violated(1));
    assert!(is_open("n3>n1 alive 7\n replace n3\n n3>n1 alive 2", Invariant::TermsHold));
    let new_cluster = "n1>n2 beat 2\n n2>n1 alive 2\n replace n1\n replace n2\n n2>n1 beat 2";
    assert!(is_open(new_cluster, Invariant::ElectionSafety));
}

#[test]
fn a_restart_that_raftq_announces_excuses_nothing() {
    for restart in ["replace n3\n start n3", "start n3\n replace n3"] {
        let script = format!("n3>n1 alive 7\n {restart}\n n3>n1 alive 2");
        assert_eq!(state(&script, Invariant::TermsHold), InvariantState::Violated(1), "{restart}");
    }
}

#[test]
fn invariants_do_not_hold_if_messages_of_a_node_were_not_judged() {
    let ended = "n1>n2 beat 2\n end n2\n";
    assert_eq!(state(ended, Invariant::ElectionSafety), InvariantState::Holds(1));
    assert!(is_open(&format!("{ended} n2>n3 beat 2"), Invariant::ElectionSafety));
    assert!(is_open(&format!("{ended} n2>n3 beat 2\n replace n2"), Invariant::ElectionSafety));
}
