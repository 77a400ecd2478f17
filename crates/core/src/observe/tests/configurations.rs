//! Majorities while the members change: any configuration that a leader may be using will do.

use super::watch_with;
use crate::membership::TakesEffect::{self, Appended, Applied};
use crate::observe::{Invariant, InvariantState, Observer};
use crate::wire::Quirks;

/// n1 leads three voters in term 2, and raftq changes the members. Each round appends one entry
/// with a change or none, which some followers acknowledge, and commits it.
fn script(rounds: &[(&str, &[u8])]) -> String {
    let elected = "members; n1>n2 vote 2 last 1/1; n1>n3 vote 2 last 1/1; n2>n1 granted 2; \
                   n1>n2 beat 2; members change";
    let mut lines = vec![elected.to_owned()];
    for (index, (change, followers)) in (2..).zip(rounds) {
        let change =
            if change.is_empty() { String::new() } else { format!("changes {index} {change}") };
        let (before, term) = (index - 1, 2.min(index - 1));
        let append = format!("append 2 at {before}/{term} + {index}/2 commit {before} {change}");
        lines.push(format!("n1>n2 {append}"));
        lines.extend(followers.iter().map(|n| format!("n1>n{n} {append}; n{n}>n1 took 2 {index}")));
        lines.push(format!("n1>n2 beat 2 commit {index}"));
    }
    lines.join("; ")
}

fn watch(effect: TakesEffect, script: &str) -> Observer {
    let quirks =
        Quirks { shows_member_changes: true, configurations: Some(effect), ..super::STRICT };
    watch_with(&format!("{script}; read").replace("; ", "\n"), quirks)
}

/// The alarms about majorities, each from the nodes that were counted.
fn alarms(effect: TakesEffect, script: &str) -> Vec<String> {
    let observer = watch(effect, script);
    let all = observer.alarms().iter().filter(|it| it.invariant.word().starts_with("majority"));
    all.filter_map(|it| it.said.to_string().rsplit(" only ").next().map(String::from)).collect()
}

const NONE: [&str; 0] = [];

#[test]
fn the_copy_of_a_learner_does_not_count() {
    for (effect, change) in [(Applied, "single ?n4"), (Appended, "whole +n1 +n2 +n3 ?n4")] {
        let with = |last: &[u8]| {
            let mut rounds = vec![("", &[2, 4][..]); 20];
            (rounds[0], rounds[19]) = ((change, &[2][..]), ("", last));
            alarms(effect, &script(&rounds))
        };
        assert_eq!(with(&[3]), NONE);
        assert_eq!(with(&[4]), ["n1, n4, but needed a majority of the voters n1, n2, n3"]);
    }
}

#[test]
fn a_new_voter_counts_once_the_leader_has_applied_it() {
    let with = |second| alarms(Applied, &script(&[("single +n4", &[2]), ("", second), ("", &[2])]));
    assert_eq!(with(&[2]), NONE);
    assert_eq!(with(&[2, 4]), ["n1, n2, but needed a majority of the voters n1, n2, n3, n4"]);
}

#[test]
fn a_removed_member_that_is_added_again_is_in_doubt_until_the_leader_sends_to_it() {
    let with = |last| {
        let removal =
            [("single +n4", &[2][..]), ("", &[2, 4]), ("single -n4", &[2, 4]), ("", &[2])];
        let again = [("single ?n4", &[2][..]), ("single +n4", &[2]), ("single +n4", &[2])];
        script(&[&removal[..], &again, &[("", last), ("", &[2])]].concat())
    };
    assert_eq!(alarms(Applied, &with(&[2])), NONE);
    let state = watch(Applied, &with(&[2])).finish().state_of(Invariant::MajorityCommits);
    assert!(matches!(state, Some(InvariantState::Open(_))), "{state:?}");
    let said = "n1, n2, but needed a majority of the voters n1, n2, n3, n4";
    assert_eq!(alarms(Applied, &with(&[2, 4])), [said]);
}

#[test]
fn a_majority_that_needs_members_that_were_never_seen_is_undecided() {
    let rounds =
        [("whole +n1 +n2 +n3 +n4", &[2][..]), ("whole +n1 +n2 +n3 +n4 +n5", &[]), ("", &[])];
    assert_eq!(alarms(Appended, &script(&rounds)), NONE);
    let state = watch(Appended, &script(&rounds)).finish().state_of(Invariant::MajorityCommits);
    assert!(matches!(state, Some(InvariantState::Open(why)) if why.contains("does not see")));
}

#[test]
fn a_joint_consensus_needs_both_majorities() {
    let joint = |last| script(&[("enter -n2 -n3 +n4 +n5", &[2]), ("", &[2, 4, 5]), ("", last)]);
    let said = "n1, n4, n5, but needed a majority of the voters n1, n4, n5, and one of the \
                outgoing voters n1, n2, n3";
    assert_eq!(alarms(Applied, &joint(&[4, 5])).len(), 1);
    assert_eq!(alarms(Applied, &joint(&[2, 3])).len(), 1);
    let elected = |voter| {
        let asks = [2, 3, 4, 5].map(|n| format!("n1>n{n} vote 3 last 4/2")).join("; ");
        let votes = format!("n4>n1 granted 3; {voter}>n1 granted 3; n1>n2 beat 3");
        alarms(Applied, &format!("{}; {asks}; {votes}", joint(&[2, 4])))
    };
    assert_eq!(elected("n2"), NONE);
    assert_eq!(elected("n5"), [said]);
}

#[test]
fn a_leader_may_use_a_removal_shortly_before_it_sends_it() {
    let with = |count| {
        let mut rounds = vec![("whole +n1 +n2 +n3 +n4", &[2, 4][..])];
        rounds.resize(count, ("", &[2]));
        alarms(Appended, &script(&rounds)).len()
    };
    assert_eq!([200, 300].map(with), [0, 1]);
}

#[test]
fn a_commit_that_needs_a_removal_is_a_suspect_until_the_leader_sends_that() {
    let is_suspect = |script: String| {
        let state = watch(Appended, &script).finish().state_of(Invariant::MajorityCommits);
        match state.expect("a state") {
            InvariantState::Holds(_) => false,
            InvariantState::Open(why) if why.contains("one copy too few") => true,
            other => panic!("{other:?}"),
        }
    };
    // An entry shows the fourth voter, or else a request for its vote.
    for (first, asked) in [("whole +n1 +n2 +n3 +n4", ""), ("", "n1>n4 vote 2 last 1/1; ")] {
        let with = |last, members| {
            let elected = format!("{asked}n3>n1 granted 2; n2>n1 granted");
            script(&[(first, &[2, 4]), ("", &[2]), (last, &[2, 3])])
                .replace("n2>n1 granted", &elected)
                .replace("members change", members)
        };
        assert!(is_suspect(with("", "members")), "{first}");
        assert!(!is_suspect(with("whole +n1 +n2 +n3", "members")), "{first}");
    }
    assert!(!is_suspect(script(&[("whole +n1 +n2 +n3 +n4", &[2, 4]), ("", &[2])])));
}

#[test]
fn no_majority_is_demanded_after_a_change_that_was_not_read() {
    assert_eq!(alarms(Applied, &script(&[("unread", &[2]), ("", &[])])), NONE);
}
