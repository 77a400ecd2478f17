//! Legal variations of Raft: an alarm names the key, and that key excuses nothing else.

use super::super::{Invariant, InvariantState, Observer};
use super::{watch, watch_with};
use crate::wire::{Quirks, described, protocols};

const DESCRIPTION: &str = "framing: json-lines
kind: { field: type, values: { voted: vote_answer, add: append_entries, added: append_answer } }
all: { term: term, from: from }
vote_answer: { granted: ok }
append_answer: { granted: ok, last_index: last }
append_entries:
  previous: { index: at.0, term: at.1 }
  commit: commit
  entries: { each: log, term: term, hash: command }
";

/// n1 is elected by n2, which acknowledges entry 2.
const ELECTED: &str = "members; n1>n2 vote 2 last 1/1; n1>n3 vote 2 last 1/1; n2>n1 granted 2; \
                       n1>n2 append 2 at 1/1 + 2/2a commit 1; n2>n1 took 2 2";

#[test]
fn a_last_index_accuses_once_it_has_followed_the_log_and_was_no_match_index() {
    let grown =
        (3..=6).map(|i| format!("n1>n2 append 2 at {}/2 + {i}/2a; n2>n1 took 2 {i}", i - 1));
    let grown = grown.collect::<Vec<_>>().join("; ");
    let kept = |longer: u64| {
        let first = ELECTED.replace("took 2 2", &format!("took 2 {longer}"));
        let script = format!("{first}; {grown}; n1>n2 append 2 at 2/2 + 3/2a; n2>n1 took 2 3");
        observe(&script, "").finish().state_of(Invariant::KeepsEntries).expect("a state")
    };
    assert!(matches!(kept(2), InvariantState::Open(why) if why.contains("`match_index`")));
    assert_eq!(kept(9), InvariantState::Violated(1));
}

fn observe(script: &str, declared: &str) -> Observer {
    let protocol = described::from_yaml(&format!("{DESCRIPTION}{declared}")).expect("it is valid");
    let quirks = Quirks { hashes_show_order: false, ..protocol.quirks };
    watch_with(&format!("{script}; read").replace("; ", "\n"), quirks)
}

fn violated(observer: &Observer) -> Vec<Invariant> {
    observer.alarms().iter().map(|alarm| alarm.invariant).collect()
}

/// Checks that a script has these alarms, which name the declaration, and holds with that.
#[track_caller]
fn is_legal(script: &str, declared: &str, alarms: &[Invariant]) {
    let undeclared = observe(script, "");
    assert_eq!(violated(&undeclared), alarms);
    for alarm in undeclared.alarms() {
        assert!(
            alarm.said.to_string().contains(&declared.replace(char::is_numeric, "N")),
            "{}",
            alarm.said
        );
    }
    for (invariant, state) in observe(script, declared).finish().invariants {
        let is_fine = matches!(state, InvariantState::Holds(_) | InvariantState::NotMade(_));
        assert!(is_fine, "{invariant:?}: {state:?}");
    }
}

/// Checks that a script violates an invariant with or without a declaration, and suggests none.
#[track_caller]
fn is_illegal(script: &str, declared: &str, invariant: Invariant) {
    for observer in [observe(script, ""), observe(script, declared)] {
        assert_eq!(violated(&observer), [invariant]);
        assert!(
            !observer.alarms()[0].said.to_string().contains("assumes"),
            "{:?}",
            observer.alarms()
        );
    }
}

#[test]
fn a_witness_gets_other_content_and_never_stands() {
    let (key, thin) = ("quirks: [witnesses]", "n1>n3 append 2 at 1/1 + 2/2 commit 1");
    let stand = "n2>n1 vote 3 last 2/2; n3>n1 vote 3 last 1/1";
    is_legal(&format!("{ELECTED}; {thin}"), key, &[Invariant::LogMatching]);
    is_illegal(&format!("{ELECTED}; n1>n2 append 2 at 1/1 + 2/2b"), key, Invariant::LogMatching);
    is_illegal(&format!("{ELECTED}; {stand}; {thin}"), key, Invariant::LogMatching);
    let later = observe(&format!("{ELECTED}; {thin}; {stand}"), key);
    assert_eq!(violated(&later), [Invariant::LogMatching]);
}

#[test]
fn a_built_in_protocol_has_nothing_to_declare() {
    let observer = watch("n1>n2 append 2 at 1/1 + 2/2a\n n1>n3 append 2 at 1/1 + 2/2");
    assert!(!observer.alarms()[0].said.to_string().contains("assumes"));
}

#[test]
fn a_candidate_may_lose_a_term_that_it_has_only_asked_for() {
    let key = "quirks: [async_storage]";
    let asked = |rest| format!("{ELECTED}; n2>n3 vote 3 last 2/2; {rest}");
    let follows = asked("start n2; n1>n2 append 2 at 2/2 + 3/2b; n2>n1 took 2 3");
    is_legal(&follows, key, &[Invariant::TermsHold, Invariant::AcceptsLeader]);
    is_legal(&asked("start n2; n2>n1 granted 3"), key, &[Invariant::OneVote]);
    for (rest, invariant) in [
        ("n1>n2 append 2 at 2/2 + 3/2b; n2>n1 took 2 3", Invariant::AcceptsLeader),
        ("n2>n1 granted 3", Invariant::OneVote),
        ("n3>n2 granted 3; n2>n3 beat 3; start n2; n2>n1 granted 3", Invariant::OneVote),
        ("n2>n1 refused 3; start n2; n2>n1 refused 2", Invariant::TermsHold),
        ("n2>n1 granted 4; start n2; n2>n3 vote 4 last 2/2", Invariant::OneVote),
    ] {
        is_illegal(&asked(rest), key, invariant);
    }
    let twice = observe(&asked("start n2; n2>n1 granted 3; n2>n3 granted 3"), key);
    assert_eq!(violated(&twice), [Invariant::OneVote]);
}

#[test]
fn a_candidate_of_hashicorp_may_lose_its_own_vote_until_it_has_used_it() {
    for (rest, alarms) in [
        ("start n2; n2>n1 granted 3", &[][..]),
        ("n2>n1 granted 3", &[Invariant::OneVote]),
        ("n3>n2 granted 3; n2>n3 beat 3; start n2; n2>n1 granted 3", &[Invariant::OneVote]),
        ("start n2; n2>n1 granted 3; start n2; n2>n3 granted 3", &[Invariant::OneVote]),
        ("start n2; n2>n1 refused 2", &[Invariant::TermsHold]),
    ] {
        let script = format!("{ELECTED}; n2>n3 vote 3 last 2/2; {rest}; read").replace("; ", "\n");
        let observer = watch_with(&script, protocols::hashicorp::PROTOCOL.quirks);
        assert_eq!(violated(&observer), alarms, "{rest}");
    }
}

#[test]
fn a_pre_vote_shows_a_lost_term() {
    let described = |key| described::from_yaml(&format!("{DESCRIPTION}{key}")).expect("valid");
    for (protocol, lowest) in [
        (described(""), 3),
        (described("pre_vote_term: current"), 3),
        (described("pre_vote_term: next"), 4),
        (protocols::kraft::PROTOCOL, 3),
        (protocols::hashicorp::PROTOCOL, 4),
        (protocols::embedded::PROTOCOL, 4),
    ] {
        for (asked, between) in (1..6).flat_map(|it| [(it, "start n2\n"), (it, "")]) {
            let script = format!("n2>n1 refused 3\n{between}n2>n3 prevote {asked} last 2/2");
            let is_lost = asked < lowest && !between.is_empty();
            let wanted = Vec::from_iter(is_lost.then_some(Invariant::TermsHold));
            assert_eq!(violated(&watch_with(&script, protocol.quirks)), wanted, "{script}");
        }
    }
}

#[test]
fn an_alarm_about_a_pre_vote_names_what_it_assumes() {
    for (declared, asked, term, names_key) in [
        ("next", 3, "in term 2 at", true),
        ("next", 2, "in term 1 at", false),
        ("current", 2, "in term 2 or lower at", false),
    ] {
        let description = format!("{DESCRIPTION}pre_vote_term: {declared}");
        let script = format!("n2>n1 refused 3\nstart n2\nn2>n3 prevote {asked} last 2/2");
        let quirks = described::from_yaml(&description).expect("valid").quirks;
        let observer = watch_with(&script, quirks);
        let text = observer.alarms()[0].said.to_string();
        assert!(text.contains(term), "{text}");
        assert_eq!(text.contains("pre_vote_term"), names_key, "{text}");
    }
}

#[test]
fn a_follower_may_send_a_snapshot() {
    let key = "quirks: [follower_snapshots]";
    let script = |first| format!("{ELECTED}; {first}; n1>n3 append 2 at 2/2 + 3/2b");
    let accepted = |first| script(first) + "; n3>n1 took 2 3";
    let for_leader = "n2>n3 snap 2 at 2/2 as n1";
    is_legal(&accepted(for_leader), key, &[Invariant::AcceptsMatch]);
    assert!(observe(&script(for_leader), "").finish().doubts[0].contains(key));
    is_legal(&script("n2>n3 snap 2 at 2/2"), key, &[Invariant::ElectionSafety]);
    is_illegal(&accepted(""), key, Invariant::AcceptsMatch);
    is_illegal(&script("n2>n3 beat 2"), key, Invariant::ElectionSafety);
}

/// n1 asks three nodes for votes, and declares a commit. n2 votes, and acknowledges entry 2.
fn of_four(vote: &str, commit: u64) -> String {
    format!(
        "members; n1>n2 vote 2 last 1/1; n1>n3 vote 2 last 1/1; n1>n4 vote 2 last 1/1; \
         n2>n1 granted 2; {vote}; n1>n2 append 2 at 1/1 + 2/2a; n2>n1 took 2 2; \
         n1>n2 append 2 at 2/2 + 3/2b commit {commit}"
    )
}

#[test]
fn declared_quorums_replace_majorities() {
    let (key, vote) = ("quorums: { elect: 3, commit: 2 }", "n3>n1 granted 2");
    is_legal(&of_four(vote, 2), key, &[Invariant::MajorityCommits]);
    is_illegal(&of_four(vote, 3), key, Invariant::MajorityCommits);
    is_illegal(&of_four("", 1), key, Invariant::MajorityElects);
    let all = observe(&of_four(vote, 3), "quorums: { elect: 4, commit: 1 }");
    assert_eq!(violated(&all), [Invariant::MajorityElects]);
}

#[test]
fn quorums_of_more_than_all_nodes_accuse_none() {
    let observer = observe(&of_four("n3>n1 granted 2", 2), "quorums: { elect: 20, commit: 20 }");
    assert_eq!(violated(&observer), []);
    let state = observer.finish().state_of(Invariant::MajorityElects);
    assert!(matches!(state, Some(InvariantState::Open(why)) if why.contains("more nodes")));
}

#[test]
fn quorums_that_do_not_intersect_never_hold() {
    for script in [&of_four("n3>n1 granted 2", 1), "n1>n2 beat 2; n1>n3 beat 2; n1>n4 beat 2"] {
        for sizes in ["elect: 3, commit: 1", "elect: 2, commit: 3"] {
            let watched = observe(script, &format!("quorums: {{ {sizes} }}")).finish();
            let state = watched.state_of(Invariant::MajorityCommits);
            assert!(matches!(state, Some(InvariantState::Open(why)) if why.contains("intersect")));
        }
    }
}

#[test]
fn quorums_need_both_sizes() {
    for (sizes, why) in [("elect: 3", "needs `commit`"), ("elect: 3, commit: 0", "at least 1")] {
        let wrong = described::from_yaml(&format!("{DESCRIPTION}quorums: {{ {sizes} }}"));
        assert!(wrong.expect_err("it is invalid").contains(why), "{sizes}");
    }
}
