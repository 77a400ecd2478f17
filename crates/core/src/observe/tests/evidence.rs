//! What cannot be proven is a suspect or is counted, and what is switched off is not made.

use super::super::{Invariant, InvariantState, Observer, file};
use super::{STRICT, described_quirks, events, watch_with};
use crate::wire::{Guarantees, Quirks, described, protocols};
use raftq_common::ledger::{CheckVerdict, Ledger};

const ELECTED: &str = "members; n1>n2 vote 2 last 1/1; n1>n3 vote 2 last 1/1; n2>n1 granted 2; \
                       n1>n2 append 2 at 1/1 + 2/2a; n2>n1 took 2";

fn observe(script: &str, quirks: Quirks) -> Observer {
    watch_with(&format!("{ELECTED}; {script}; read").replace("; ", "\n"), quirks)
}

fn kept(script: &str, quirks: Quirks) -> Ledger {
    observe(script, quirks).finish().counts[Invariant::KeepsEntries as usize]
}

/// n1 sends n2 the entry after this index.
fn behind(index: u64) -> String {
    format!("n1>n2 append 2 at {index}/2 + {}/2a", index + 1)
}

/// n2 acknowledges the entries up to 9, except for one.
fn acknowledged(unanswered: u64) -> String {
    let response = |index| if index == unanswered { "; " } else { "; n2>n1 took 2; " };
    (2..9).map(|index| behind(index) + response(index)).collect()
}

#[test]
fn a_loss_after_an_append_without_a_response_is_a_suspect() {
    for between in ["", "start n2; "] {
        let stands = |unanswered, last| {
            let script = format!("{}{between}n2>n3 vote 3 last {last}/2", acknowledged(unanswered));
            let Ledger { violated, suspect, unknown, .. } = kept(&script, described_quirks(false));
            // The log of n1 was unknown when it asked for its first vote.
            (violated, suspect, unknown - 1)
        };
        assert_eq!([stands(0, 8), stands(4, 8), stands(7, 8)], [(1, 0, 0), (0, 1, 4), (0, 1, 1)]);
        assert_eq!(stands(4, 9), (0, 0, 4));
    }
    let votes = acknowledged(4) + "n3>n2 vote 3 last 8/2; n2>n3 granted 3";
    assert_eq!(
        observe(&votes, described_quirks(false)).finish().counts[Invariant::VotesUpToDate as usize]
            .suspect,
        1
    );
}

#[test]
fn a_restarted_follower_that_needs_acknowledged_entries_again_is_a_suspect() {
    let suspects = |restart: &str, tried: &[u64]| {
        let appends: Vec<_> = tried.iter().copied().map(behind).collect();
        let repair = appends.join("; n2>n1 declined 2; ");
        kept(&format!("{}{restart}; {repair}", acknowledged(0)), described_quirks(false)).suspect
    };
    for tried in [&[20, 2][..], &[20, 8], &[9, 8], &[11, 10, 9, 8]] {
        assert_eq!(suspects("start n2", tried), 1, "{tried:?}");
        for excuse in ["", "wipe n2; start n2", "damage n2; start n2"] {
            assert_eq!(suspects(excuse, tried), 0, "{excuse}: {tried:?}");
        }
    }
    // It was behind; its disk was full; or its leader begins again without a refusal.
    for tried in [&[20, 9][..], &[9, 9, 9], &[2]] {
        assert_eq!(suspects("start n2", tried), 0, "{tried:?}");
    }
    // Each refusal of a pipeline takes the leader one step back.
    assert_eq!(suspects(&format!("start n2; {}", behind(19)), &[20, 9, 8]), 0);
}

#[test]
fn a_new_leader_shows_such_a_loss_too() {
    let suspects = |last: u64| {
        let script = format!(
            "{}start n2; n1>n3 vote 3 last {last}/2; n3>n1 granted 3; \
             n1>n2 append 3 at {last}/2; n2>n1 declined 3; n1>n2 append 3 at 1/1 + 2/2a",
            acknowledged(0)
        );
        kept(&script, described_quirks(false)).suspect
    };
    assert_eq!([9, 12].map(suspects), [1, 0]);
}

#[test]
fn a_new_leader_that_sends_its_whole_log_without_a_conflict_shows_a_loss() {
    let suspects = |unanswered: &str| {
        let script = format!(
            "{}{unanswered}; start n2; n3>n1 vote 3 last 12/2; n1>n3 granted 3; \
             n3>n2 append 3 at 12/2; n2>n3 declined 3; n3>n2 append 3 at 0/0 + 1/1a",
            acknowledged(0)
        );
        kept(&script, described_quirks(false)).suspect
    };
    assert_eq!(["", &behind(12)].map(suspects), [1, 0]);
}

#[test]
fn responses_that_name_no_entry_can_show_a_loss_but_prove_nothing() {
    let mut quirks = described_quirks(false);
    quirks.guarantees.responds_on_connection = false;
    let after = |rest: &str| kept(&(acknowledged(0) + rest), quirks);
    let repair = |to| after(&format!("start n2; {}; n2>n1 declined 2; {}", behind(9), behind(to)));
    assert_eq!([4, 8].map(|to| repair(to).suspect), [1, 0]);
    assert_eq!(after("start n2; n2>n3 vote 3 last 9/2").passed, 0);
}

/// hashicorp/raft responds with the end that its log had before the append.
#[test]
fn the_end_of_a_log_is_no_promise_until_the_leader_has_moved_it() {
    let suspects = |ends: &[u64]| {
        let mut script = "members; n1>n3 vote 3 last 4/1; n3>n1 granted 3; \
                          n1>n2 append 3 at 4/1 + 5/3a ~; n1>n2 append 3 at 5/3 + 6/3a 7/3a ~; \
                          n1>n2 append 3 at 7/3 + 8/3a ~"
            .replace("; ", "\n");
        script.extend(ends.iter().map(|end| format!("\nn2>n1 took 3 {end} ~")));
        let observer = watch_with(&(script + "\nread"), protocols::hashicorp::PROTOCOL.quirks);
        observer.finish().counts[Invariant::KeepsEntries as usize].suspect
    };
    assert_eq!(suspects(&[7, 5, 7]), 0, "n2 had led term 2, and the first append truncated that");
    assert_eq!(suspects(&[4, 7, 5]), 1);
}

#[test]
fn a_posted_refusal_of_a_later_append_is_a_suspect() {
    let (took, declined) = ("n2>n1 took 2 2 posted", "n2>n1 declined 2 2 posted");
    assert_eq!(kept(&format!("{took}; {}; {declined}", behind(2)), STRICT).suspect, 1);
    let overtaken = kept(&format!("{}; {took}; {declined}", behind(2)), STRICT);
    assert_eq!((overtaken.suspect, overtaken.violated), (0, 0));
}

#[test]
fn an_acceptance_after_a_later_term_is_no_pass() {
    let accepted = |response: &str| {
        let script = format!("n2>n3 vote 3 last 2/2; {}; {response}", behind(2));
        observe(&script, STRICT).finish().counts[Invariant::AcceptsLeader as usize]
    };
    assert_eq!(accepted("n2>n1 took 2 2"), Ledger { unknown: 1, ..accepted("") });
    assert_eq!(accepted("n2>n1 took 2 3"), Ledger { suspect: 1, ..accepted("") });
}

/// In KRaft, an error in response to a fetch is such a message.
#[test]
fn a_message_without_a_term_neither_passes_a_restarted_node_nor_excuses_it() {
    let terms = |rest: &str| {
        let script = format!("start n2; n2>n3 other 1{rest}");
        let counts = observe(&script, protocols::kraft::PROTOCOL.quirks).finish().counts;
        counts[Invariant::TermsHold as usize].verdict()
    };
    let verdicts = ["", "; n2>n1 took 1", "; n2>n1 took 2"].map(terms);
    assert_eq!(verdicts, [CheckVerdict::NotMade, CheckVerdict::Violated, CheckVerdict::Holds]);
}

#[test]
fn a_comparison_with_a_forgotten_entry_is_counted() {
    let script = acknowledged(0) + "n1>n3 append 2 at 2/2 + 3/2b";
    let [all, little] = [1 << 20, 2_000].map(|bytes| {
        let mut observer = Observer::new().with_quirks(STRICT).with_memory(bytes);
        for event in events(&script.replace("; ", "\n")) {
            observer.see(&event);
        }
        observer.finish().counts[Invariant::LogMatching as usize]
    });
    assert_eq!([all.violated, all.unknown, little.violated, little.unknown], [1, 0, 0, 2]);
}

#[test]
fn one_invariant_or_guarantee_of_a_built_in_protocol_can_be_switched_off() {
    let script = "n3>n2 beat 2; start n2; n2>n3 prevote 2 last 2/2";
    let with = |keys: &str| {
        let protocol = described::from_yaml(&format!("extends: etcd\n{keys}"))?;
        assert_eq!(described::from_yaml(protocol.yaml()), Ok(protocol));
        Ok::<_, String>(observe(script, protocol.quirks))
    };
    let observer = with("unchecked: [election_safety]").expect("valid");
    let [alarm] = observer.alarms() else { panic!("{:?}", observer.alarms()) };
    assert_eq!(Vec::from(alarm.rests_on), ["pre_vote_has_next_term"]);
    let state = |invariant| observer.finish().state_of(invariant);
    assert_eq!(
        state(Invariant::ElectionSafety),
        Some(InvariantState::NotMade("switched off by `unchecked`"))
    );
    assert_eq!(state(Invariant::MajorityElects), Some(InvariantState::Holds(1)));
    for keys in [
        "guarantees: { pre_vote_has_next_term: false }",
        "guarantees: []",
        "guarantees: [catch_up_is_visible, response_has_own_term]",
    ] {
        assert_eq!(with(keys).expect("valid").alarms().len(), 1);
    }
    for keys in [
        "unchecked: [one_vot]",
        "guarantees: [x]",
        "guarantees: [stores_term_first]",
        "guarantees: { x: true }",
        "guarantees: { index_is_last: true }",
        "framing: http",
    ] {
        assert!(with(keys).is_err(), "{keys}");
    }
}

#[test]
fn a_released_header_has_the_guarantees_of_its_protocol() {
    for (name, quirks) in [
        ("etcd", ""),
        ("embedded", r#""append_response_has_entry_term":false"#),
        ("hashicorp", r#""timeout_now_has_no_term":true,"stores_own_vote_late":true"#),
        ("nats", r#""append_response_has_entry_term":true"#),
        ("kraft", r#""followers_pull":true"#),
    ] {
        let line = format!(r#"{{"raftq_wire":4,"protocol":"","quirks":{{{quirks}}},"nodes":[]}}"#);
        let read = file::read(&line).expect("a header").0.quirks.expect("quirks");
        assert_eq!(read.guarantees, protocols::named(name).expect("known").quirks.guarantees);
    }
    assert_eq!(Quirks::default().guarantees, Guarantees::NONE);
}
