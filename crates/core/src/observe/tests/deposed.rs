//! Deposed leaders that still replicate in their old term.

use super::super::{Invariant, InvariantState, Observer};
use super::{events, healthy, names, violates, watch, watch_with};
use crate::wire::protocols;

/// n1 led term 3, and follows n3, the leader of term 5, from 4 s on.
const DEPOSED: &str = "
    n1>n2 append 3 at 0/0 + 1/3 commit 1
    n2>n1 took 3 1
    n3>n1 append 5 at 1/3 + 2/5 commit 2
    n1>n3 took 5 2
";

fn completeness(observer: &Observer) -> Option<InvariantState> {
    observer.finish().state_of(Invariant::LeaderCompleteness)
}

/// Returns the one warning of a script that raises no alarm.
fn warned(script: &str) -> String {
    let observer = watch(script);
    assert_eq!(observer.alarms(), &[], "{script}");
    let warnings = observer.finish().warnings;
    let [warning] = &warnings[..] else { panic!("one warning: {warnings:?}") };
    warning.said.to_string()
}

#[test]
fn an_append_in_the_old_term_that_is_accepted_can_lose_data() {
    violates(
        &format!(
            "{DEPOSED}
            n1>n2 append 3 at 0/0 + 1/3 commit 2 @again
            n2>n1 took 3 9 @again
            "
        ),
        Invariant::LeaderCompleteness,
        &[4, 5, 6],
        "n1, deposed, still sent in its old term 3 at 5.000 s: an append with commit index 2, \
         learnt from its successor; n2 accepted it, and may have committed its own entries from 2 \
         to 2, which no leader has confirmed",
    );
}

#[test]
fn its_entries_are_compared_with_earlier_and_later_appends() {
    let alarms = |late: &str| {
        let script = format!("{DEPOSED}n1>n2 append 3 {late} @again\nn3>n2 append 5 at 2/5 + 3/5");
        watch(&script).alarms().iter().map(|alarm| alarm.invariant).collect::<Vec<_>>()
    };
    for late in ["at 0/0 + 1/3", "at 1/3 + 2/5", "at 2/5 + 3/5"] {
        assert_eq!(alarms(late), [], "{late}");
        assert_eq!(alarms(&format!("{late}x")), [Invariant::LogMatching], "{late}");
    }
}

#[test]
fn its_successors_commit_index_shows_it_on_an_old_connection() {
    let late = format!("{DEPOSED}n1>n2 append 3 at 0/0 + 1/3 commit 2");
    let harmless = warned(&format!("{late}\nn2>n1 took 3 1"));
    assert!(harmless.ends_with("had no further entries that it could commit"), "{harmless}");
    assert_eq!(watch(&format!("{late}\nn2>n1 took 3 9")).alarms().len(), 1);
    // It had an entry of its own there, so it may have committed that as a leader.
    let own = watch(&format!("{}\nn2>n1 took 3 1", late.replacen("+ 1/3", "+ 1/3 2/3", 1)));
    assert!(own.alarms()[0].said.to_string().contains("had declared everything up to 2 committed"));
}

#[test]
fn only_the_last_index_shows_what_a_described_follower_may_commit() {
    let state = |has_last_index, [first, index]: [u64; 2]| {
        let deposed = DEPOSED.replace("took 3 1", &format!("took 3 {first}"));
        let late = format!("{deposed}n1>n2 append 3 at 0/0 + 1/3 commit 2\nn2>n1 took 3 {index}");
        let quirks = super::described_quirks(has_last_index);
        completeness(&watch_with(&late, quirks)).expect("a state")
    };
    assert_eq!(state(true, [1, 9]), InvariantState::Violated(1));
    assert!(matches!(state(true, [9, 1]), InvariantState::Holds(_)));
    // In the last case, no response has shown more than a match index would.
    for (has_last_index, indexes) in [(false, [1, 1]), (false, [1, 9]), (true, [1, 1])] {
        let state = state(has_last_index, indexes);
        assert!(matches!(state, InvariantState::Open(why) if why.contains("last_index")));
    }
}

#[test]
fn its_successors_entry_may_be_seen_later() {
    violates(
        "
        n1>n2 append 3 at 0/0 + 1/3 commit 1
        n1>n3 took 5 2
        n1>n2 append 3 at 0/0 + 1/3 commit 2 @again
        n2>n1 took 3 9 @again
        n3>n4 append 5 at 1/3 + 2/5 commit 2
        ",
        Invariant::LeaderCompleteness,
        &[2, 3, 4],
        "n1, deposed, still sent in its old term 3 at 3.000 s: an append with commit index 2, \
         learnt from its successor; n2 accepted it, and may have committed its own entries from 2 \
         to 2, which no leader has confirmed",
    );
}

#[test]
fn an_append_that_is_rejected_or_covers_everything_is_a_warning() {
    let later = format!("{DEPOSED}n1>n2 append 3 at 0/0 + 1/3 2/5 commit 2");
    let rejected = "n1, deposed, still sent in its old term 3 at 5.000 s: an append with entries \
                    of term 5 and commit index 2, learnt from its successor; n2 rejected it";
    assert_eq!(warned(&format!("{later}\nn2>n1 declined 5 2")), rejected);
    // There is no response, but another message of n2 shows that it had left the term.
    assert_eq!(warned(&later.replace("n2>n1 took 3 1", "n2>n3 refused 5")), rejected);
    let accepted = warned(&format!("{later}\nn2>n1 took 3 1"));
    assert!(accepted.ends_with("n2 accepted it, and had no further entries that it could commit"));
}

#[test]
fn without_an_answer_it_is_undecided() {
    let open = Some(InvariantState::Open(
        "a deposed leader sent an append, and no response to it was seen",
    ));
    let late = format!("{DEPOSED}n1>n2 append 3 at 0/0 + 1/3 commit 2 @again");
    assert!(warned(&late).ends_with("; whether n2 accepted it was not seen"));
    assert_eq!(completeness(&watch(&late)), open);
    // The response may be to the append before it.
    let two =
        late.replace("commit 2 @again", "commit 1 @again\nn1>n2 append 3 at 0/0 commit 2 @again");
    assert_eq!(completeness(&watch(&format!("{two}\nn2>n1 took 3 9 @again"))), open);
}

#[test]
fn what_it_knew_as_a_leader_is_harmless() {
    for late in ["append 3 at 0/0 + 1/3 commit 1", "beat 3", "snap 3 at 2/5"] {
        let script = format!("{DEPOSED}n1>n2 {late} @again\nn2>n1 took 3 9 @again");
        healthy(&script);
        assert_eq!(watch(&script).finish().warnings, [], "{late}");
    }
}

#[test]
fn nats_answers_appends_with_the_term_of_the_last_entry() {
    // n3 stood for term 8, lost, and continues with the leader of term 7. It never forgot term 8.
    let script = "n3>n1 vote 8 last 1/7\nend n3\nstart n3\nn3>n1 took 7 1";
    let alarms = |observer: Observer| {
        let mut observer = observer.named(names());
        for event in &events(script) {
            observer.see(event);
        }
        observer.alarms().len()
    };
    assert_eq!(alarms(Observer::new().with_quirks(protocols::nats::PROTOCOL.quirks)), 0);
    assert_eq!(alarms(Observer::new().with_quirks(protocols::hashicorp::PROTOCOL.quirks)), 1);
}
