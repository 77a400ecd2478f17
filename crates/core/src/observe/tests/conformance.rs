//! The smallest message that is not justified, for each rule, and what makes it legal.

use super::super::{Event, Invariant, InvariantState};
use super::{STRICT, described_quirks, healthy, violates, watch, watch_with};
use crate::wire::Invariants;
use crate::wire::fit::{Fit, State};
use crate::wire::protocols::hashicorp;

/// Seconds 1 to 7: n1 is elected by n2, which acknowledges entry 2. n3 has nothing.
const ELECTED: &str = "members
    n1>n2 vote 2 last 1/1
    n1>n3 vote 2 last 1/1
    n2>n1 granted 2
    n1>n2 append 2 at 1/1 + 2/2a commit 1
    n2>n1 took 2 2
    n1>n2 append 2 at 2/2 + 3/2b commit 2
";

fn after(rest: &str) -> String {
    format!("{ELECTED}{}\nread", rest.replace("; ", "\n"))
}

#[test]
fn a_leader_needs_votes_of_its_term_that_were_delivered() {
    let election = |vote: &str| after(&format!("n2>n3 vote 4 last 3/2; {vote}; n2>n3 beat 4"));
    let said = "n2 led in term 4 at 10.000 s with only its own vote, of at least 3 voters";
    for vote in ["n3>n2 refused 4", "n3>n2 granted 3", "n3>n2 granted 4 !"] {
        violates(&election(vote), Invariant::MajorityElects, &[8, 10], said);
    }
    healthy(&election("n3>n2 granted 4"));
    healthy(&election("n3>n2 granted 4 !; n3>n2 arrives"));
    healthy(&after("members change; n2>n3 vote 4 last 3/2; n2>n3 beat 4"));
}

#[test]
fn a_leader_may_have_won_before_a_gap_however_late_it_shows() {
    let elected = "n2>n1 vote 5 last 3/2; n2>n3 vote 5 last 3/2; n3>n2 granted 5; \
                   n2>n3 append 5 at 3/2 + 4/5c commit 2; n3>n2 took 5 4; n2>n3 beat 5 commit 4";
    let after_gap = |rest| after(&format!("miss 1; n2>n3 prevote 5 last 3/2; {elected}; {rest}"));
    healthy(&after_gap("n1>n3 beat 3"));
    healthy(&after_gap("n1>n3 beat 6"));
    let said = "n3 led in term 6 at 16.000 s with only its own vote, of at least 3 voters";
    violates(&after_gap("n3>n1 beat 6"), Invariant::MajorityElects, &[16], said);
}

#[test]
fn each_of_many_groups_is_checked() {
    let others: Vec<_> = (0..100).map(|group| format!("n1>n2 beat 1 in g{group}")).collect();
    let unelected = "n2>n1 vote 4 last 3/2 in last; n2>n3 vote 4 last 3/2 in last; \
                     n3>n2 refused 4 in last; n2>n3 beat 4 in last";
    let observer = watch(&after(&format!("{}; {unelected}", others.join("; "))));
    let violated: Vec<_> = observer.alarms().iter().map(|alarm| alarm.invariant).collect();
    assert_eq!(violated, [Invariant::MajorityElects]);
}

#[test]
fn a_commit_needs_acknowledgements_that_were_delivered() {
    let said = "n1, leader of term 2, declared index 3 committed at 9.000 s, although no majority \
                had acknowledged it in that term; of those that were asked for votes, n2 up to 2, \
                n3 nothing";
    let script = after("n2>n1 took 2 3 !; n1>n2 beat 2 commit 3");
    violates(&script, Invariant::MajorityCommits, &[6, 9], said);
    healthy(&after("n2>n1 took 2 3; n1>n2 beat 2 commit 3"));
}

#[test]
fn a_vote_goes_only_to_a_log_that_is_up_to_date() {
    let said = "n2 acknowledged index 2 (term 2) at 6.000 s, and voted in term 3 at 9.000 s for \
                n3, whose log ends at 1 (term 1)";
    let script = after("n3>n2 vote 3 last 1/1; n2>n3 granted 3");
    violates(&script, Invariant::VotesUpToDate, &[6, 8, 9], said);
    healthy(&after("wipe n2; start n2; n3>n2 vote 3 last 1/1; n2>n3 granted 3"));
    // The candidate is replaced, catches up, and reaches the same term again.
    let again = "n3>n2 vote 3 last 1/1; wipe n3; start n3; n3>n2 vote 3 last 3/2; n2>n3 granted 3";
    healthy(&after(again));
}

#[test]
fn a_follower_accepts_nothing_from_a_term_that_it_has_left() {
    let script = |response| {
        after(&format!("n2>n3 vote 3 last 3/2; n1>n2 append 2 at 3/2 + 4/2c commit 2; {response}"))
    };
    let said = "n2 was in term 3 at 8.000 s, and accepted at 10.000 s what n1 sent as the \
                leader of term 2";
    violates(&script("n2>n1 took 3 4"), Invariant::AcceptsLeader, &[8, 9, 10], said);
    // etcd announces its term like this.
    healthy(&script("n2>n1 took 3 0"));
}

#[test]
fn a_follower_accepts_nothing_behind_an_entry_that_it_never_got() {
    let script = |first| {
        after(&format!(
            "{first}; n2>n1 vote 3 last 3/2; n1>n2 granted 3; \
             n2>n3 append 3 at 3/2 + 4/3c commit 2; n3>n2 took 3 4"
        ))
    };
    let said = "n3 accepted at 12.000 s what n2 sent behind index 3 (term 2), although no leader \
                had sent it that entry";
    let append = "n1>n3 append 2 at 1/1 + 2/2a 3/2b commit 2";
    violates(&script(format!("{append} !")), Invariant::AcceptsMatch, &[11, 12], said);
    healthy(&script(append.into()));
    healthy(&script("n1>n3 snap 2 at 3/2".into()));
}

#[test]
fn a_deposed_leader_may_have_sent_the_entries_of_its_successor() {
    let violated = |entries: &str| -> Vec<_> {
        let observer = watch(&after(&format!(
            "n2>n1 vote 3 last 3/2; n1>n2 granted 3; n2>n1 append 3 at 3/2 + 4/3c commit 2; \
             n1>n3 append 2 at 1/1 + {entries} commit 2; n3>n1 took 2 3; \
             n2>n1 vote 4 last 4/3; n1>n2 granted 4; \
             n2>n3 append 4 at 4/3 + 5/4d commit 2; n3>n2 took 4 5"
        )));
        observer.alarms().iter().map(|alarm| alarm.invariant).collect()
    };
    assert_eq!(violated("2/2a 3/2b"), [Invariant::AcceptsMatch]);
    assert!(!violated("2/2a 3/2b 4/3c").contains(&Invariant::AcceptsMatch));
}

#[test]
fn a_log_keeps_what_was_acknowledged() {
    let said = "n2 acknowledged index 2 (term 2) at 6.000 s, and at 9.000 s, after a restart, \
                stood for election with a log that ends at 1 (term 1)";
    let script = after("start n2; n2>n3 prevote 3 last 1/1");
    violates(&script, Invariant::KeepsEntries, &[6, 9], said);
    // It may have waited in its sender since before the acknowledgement.
    healthy(&after("n2>n3 prevote 3 last 1/1"));
    // But not for ever, while others get through.
    let rounds = |count| after(&"n2>n3 prevote 3 last 1/1; n3>n2 pregranted 3; ".repeat(count));
    assert_eq!([8, 9].map(|count| watch(&rounds(count)).alarms().len()), [0, 1]);
    for excuse in ["damage n2", "replace n2", "miss 1", "read 7"] {
        healthy(&after(&format!("{excuse}; n2>n3 vote 3 last 1/1")));
    }
    // A leader that has counted itself has promised the same.
    let said = "n1 had index 2 (term 2) at 7.000 s, and at 9.000 s, after a restart, stood for \
                election with a log that ends at 1 (term 1)";
    violates(&after("start n1; n1>n3 vote 3 last 1/1"), Invariant::KeepsEntries, &[7, 9], said);
}

#[test]
fn only_a_stream_shows_the_order_in_which_messages_were_made() {
    let said = "n2 acknowledged index 3 (term 2) at 8.000 s, and at 9.000 s refused an append of \
                the same leader behind index 3";
    violates(&after("n2>n1 took 2 3; n2>n1 declined 2 3"), Invariant::KeepsEntries, &[8, 9], said);
    healthy(&after("n2>n1 took 2 3 posted; n2>n1 declined 2 3 posted"));
    let restarted = after("n2>n1 took 2 3 posted; start n2; n2>n1 declined 2 3 posted");
    assert_eq!(watch(&restarted).alarms().len(), 1);
    // In hashicorp/raft, each request for a vote has its own thread.
    let late = after("n1>n3 append 2 at 3/2 + 4/2c; n1>n3 vote 2 last 1/1");
    let alarms = |quirks| watch_with(&late, quirks).alarms().len();
    assert_eq!([STRICT, hashicorp::PROTOCOL.quirks].map(alarms), [1, 0]);
}

#[test]
fn a_node_does_not_stand_in_a_term_in_which_it_has_followed() {
    let said = "n3 followed the leader of term 2 at 9.000 s, and after its restart stood for \
                election in that term at 11.000 s";
    let followed = "n1>n3 append 2 at 1/1 + 2/2a commit 1; n3>n1 took 2 2";
    let script = after(&format!("{followed}; start n3; n3>n2 vote 2 last 2/2"));
    violates(&script, Invariant::TermsHold, &[9, 11], said);
    let said = "n2 was in term 2 at 4.000 s, and after its restart in term 1 at 9.000 s, although \
                raftq did not wipe it";
    violates(&after("start n2; n2>n3 prevote 2 last 3/2"), Invariant::TermsHold, &[4, 9], said);
    healthy(&after("n2>n3 prevote 2 last 3/2"));
}

#[test]
fn a_snapshot_has_the_term_of_its_last_entry() {
    let said = "n3 stood for election with a log that ends at 1 (term 2) at 8.000 s, although the \
                entries of that term begin after index 1";
    violates(&after("n3>n2 vote 3 last 1/2"), Invariant::KeepsEntries, &[2, 8], said);
    let round = "n1>n3 snap 2 at 2/2; n3>n1 took 2 2; n1>n3 append 2 at 2/2; n3>n1 declined 2 2; ";
    let alarms = [2, 3].map(|rounds| {
        watch_with(&after(&round.repeat(rounds)), hashicorp::PROTOCOL.quirks).alarms().len()
    });
    assert_eq!(alarms, [0, 1]);
}

#[test]
fn a_leader_reacts_to_refusals_that_were_delivered() {
    let rounds = |refusal: &str| after(&format!("n1>n3 append 2 at 3/2; {refusal}; ").repeat(301));
    let said = "n1, leader of term 2, sent from 10.000 s to 608.000 s 300 appends behind index 3, \
                which n3 refused";
    violates(&rounds("n3>n1 declined 2 3"), Invariant::LeaderReacts, &[10, 607, 608], said);
    let said = "n1, leader of term 2, sent from 10.000 s to 608.000 s 300 appends, although n3 \
                refused each in term 5";
    violates(&rounds("n3>n1 declined 5 3"), Invariant::LeaderReacts, &[10, 607, 608], said);
    healthy(&rounds("n3>n1 declined 2 3 !"));
}

#[test]
fn members_change_one_at_a_time() {
    let script = |commit| {
        after(&format!(
            "n1>n2 append 2 at 3/2 + 4/2c changes 4 commit 2; \
             n1>n2 append 2 at 4/2 + 5/2d changes 5 commit {commit}"
        ))
    };
    let said = "n1, leader of term 2, changed the members at index 5 at 9.000 s, while its change \
                at index 4 was not committed";
    violates(&script(3), Invariant::OneChange, &[8, 9], said);
    healthy(&script(4));
}

#[test]
fn a_description_that_takes_refusals_for_the_opposite_accuses_no_node() {
    let script = ELECTED.replace("granted", "refused").replace("took", "declined")
        + "n2>n3 vote 3 last 3/2\n n3>n2 granted 3\n n1>n3 append 2 at 3/2\n n3>n1 took 2 3\n read";
    let described = described_quirks(false);
    let alarms = [STRICT, described].map(|it| watch_with(&script, it).alarms().len());
    assert_eq!(alarms, [3, 0]);
}

#[test]
fn an_accusation_waits_until_no_message_can_be_missing() {
    let script = format!("{ELECTED}n2>n3 vote 3 last 1/1\n");
    healthy(&script);
    healthy(&format!("{script}read 5"));
    let state = watch(&format!("{script}read")).finish().state_of(Invariant::KeepsEntries);
    assert_eq!(state, Some(InvariantState::Violated(1)));
}

#[test]
fn with_a_description_a_missing_majority_is_violated_or_undecided() {
    let state = |first: &str, response: &str| {
        let script = format!(
            "{first}; n1>n2 vote 2 last 1/1; n1>n3 vote 2 last 1/1; {response}; n1>n2 beat 2; \
             n3>n1 granted 2; read"
        );
        let watched = watch_with(&script.replace("; ", "\n"), described_quirks(false)).finish();
        (watched.invariants[Invariant::MajorityElects as usize].1, watched.warnings.len())
    };
    assert_eq!(state("members", ""), (InvariantState::Violated(1), 0));
    assert_eq!(state("members", "n2>n1 granted 2"), (InvariantState::Holds(1), 0));
    let is_open = |result, word: &str| match result {
        (InvariantState::Open(why), 1) => why.contains(word),
        _ => false,
    };
    assert!(is_open(state("members", "n2>n1 refused 2"), "`granted`"));
    assert!(is_open(state("read; n1>n2 beat 1", ""), "members were removed"));
}

#[test]
fn a_later_gap_does_not_excuse_a_violation_that_is_in_doubt() {
    let script = "read; n1>n2 beat 1; n1>n2 vote 2 last 1/1; n1>n3 vote 2 last 1/1; n1>n2 beat 2; \
                  n3>n1 granted 2; read; replace n3; read";
    let watched = watch_with(&script.replace("; ", "\n"), described_quirks(false)).finish();
    let (_, state) = watched.invariants[Invariant::MajorityElects as usize];
    assert!(matches!(state, InvariantState::Open(why) if why.contains("members")), "{state:?}");
}

#[test]
fn responses_without_an_index_are_undecided_while_an_earlier_append_has_none() {
    let is_open = |appends: u64, response: &str, last: &str| {
        let both = |i| format!("n1>n2 append 2 at {i}/2 + {}/2c; {response}; ", i + 1);
        let script = after(&((3..3 + appends).map(both).collect::<String>() + last));
        let state =
            watch_with(&script, described_quirks(false)).finish().state_of(Invariant::KeepsEntries);
        matches!(state, Some(InvariantState::Open(why)) if why.contains("`id`"))
    };
    for appends in [40, 300] {
        assert!(is_open(appends, "n2>n1 took 2", ""));
        assert!(is_open(appends, "n2>n1 took 2", "replace n3"));
        assert!(!is_open(appends, "n2>n1 took 2", "n2>n1 took 2"));
        assert!(!is_open(appends, "n2>n1 took 2 3", ""));
    }
}

#[test]
fn an_index_that_may_be_another_number_accuses_no_node() {
    let script = after("n2>n1 took 2 2; n1>n2 beat 2 commit 3");
    assert_eq!(watch(&script).alarms().len(), 1);
    assert_eq!(watch_with(&script, described_quirks(false)).alarms(), []);
}

#[test]
fn a_call_that_was_not_read_may_explain_a_message() {
    let mut observer =
        watch_with(&after("n1>n2 append 2 at 3/2 + 4/2c commit 4"), described_quirks(false));
    assert_eq!(observer.alarms().len(), 1);
    observer.see(&Event::Fit(Fit {
        subject: "`calls` does not have `/snapshot`".into(),
        state: State::Wrong,
        kind: None,
        affects: Invariants::NONE,
        instead: String::new(),
        unlisted: "/snapshot".into(),
    }));
    assert_eq!((observer.alarms().len(), observer.finish().warnings.len()), (0, 1));
}

#[test]
fn the_commit_of_a_rival_does_not_protect_the_log_of_a_candidate() {
    healthy(&after(
        "miss 1; n2>n3 vote 4 last 9/2; n3>n2 append 4 at 3/2 + 4/4c commit 9; \
         n2>n3 vote 5 last 4/4",
    ));
}
