//! Thousands of simulated runs: a healthy cluster raises no alarm, a buggy one does, and each alarm
//! is true by what the simulator knows.
//!
//! The clusters have crashes, losses, reordering, pre-votes, snapshots and membership changes, and
//! up to 40 % of the messages are hidden from the observer. `make test-bugs-wire` does the same for
//! real nodes: it finds five deliberate bugs of the embedded node from its messages alone.

use raftq_core::membership::TakesEffect;
use raftq_core::observe::{Alarm, Event, Invariant, InvariantState, Observer, file};
use raftq_core::wire::{Kind, Quirks, protocols};
use raftq_testkit_core::raft::{Bug, Look, Truth, World};
use std::collections::HashMap;

const STEPS: u32 = 1_200;

/// The header of a description that lists no guarantees.
const DESCRIBED: &str = concat!(
    r#"{"raftq_wire":4,"protocol":"","nodes":["","","","",""],"#,
    r#""quirks":{"is_described":true,"members_are_nodes":true}}"#
);

/// The number of runs of each kind; `RAFTQ_SIMULATED_RUNS` replaces it.
fn runs(usual: u64) -> u64 {
    let asked = std::env::var("RAFTQ_SIMULATED_RUNS");
    asked.ok().and_then(|runs| runs.parse().ok()).unwrap_or(usual)
}

fn watch(world: &World, events: &[Event]) -> Observer {
    let is_nats = world.looks.contains(&Look::OldVoteTerm);
    let quirks = match () {
        () if is_nats => Quirks { shows_member_changes: true, ..protocols::nats::PROTOCOL.quirks },
        () if world.looks.contains(&Look::Described) => {
            file::read(DESCRIBED).expect("a header").0.quirks.expect("quirks")
        }
        () if world.looks.contains(&Look::Calls) => protocols::hashicorp::PROTOCOL.quirks,
        () => protocols::etcd::PROTOCOL.quirks,
    };
    let quirks = Quirks { configurations: world.effect, ..quirks };
    let mut observer = Observer::new().with_quirks(quirks);
    for event in events {
        observer.see(event);
    }
    observer
}

/// Whether an alarm is true by what the simulator knows.
fn is_true(alarm: &Alarm, truth: &Truth) -> bool {
    let last = alarm.evidence.last().expect("evidence");
    let node = usize::from(last.from.expect("known here").0);
    let term = last.message.term.unwrap_or_default();
    let has_broken = |invariant| truth.broken.contains(&(node, invariant));
    match alarm.invariant {
        Invariant::ElectionSafety => truth.leaders[&term].len() > 1,
        Invariant::OneVote => {
            let mut votes = truth.votes.iter();
            votes.any(|(&(who, _, when), whom)| (who, when) == (node, term) && whom.len() > 1)
        }
        Invariant::TermsHold => truth.came_back_lower.contains(&node),
        Invariant::LogMatching => last.entries.iter().any(|entry| truth.sent[&entry.at].len() > 1),
        Invariant::LeaderAppendOnly => {
            let mut own = truth.own.iter();
            own.any(|(&(who, when, _), terms)| (who, when) == (node, term) && terms.len() > 1)
        }
        Invariant::LeaderCompleteness => {
            let terms = |append: bool| {
                let all = alarm.evidence.iter().map(|seen| seen.message);
                all.filter(move |m| !append || m.kind == Kind::Append).filter_map(|m| m.term)
            };
            let (low, high) = (terms(true).min(), terms(false).max());
            let committed = low.and_then(|term| truth.committed.get(&term));
            let elected = high.and_then(|term| truth.elected.get(&term));
            committed.into_iter().flatten().any(|log| {
                // The simulator alters data only in transit.
                let differs =
                    |other: &Vec<_>| log.len() > other.len() || log != &other[..log.len()];
                elected.into_iter().flatten().any(differs)
            })
        }
        Invariant::CommitsOwnTerm => {
            truth.counted_old.contains(&term) || has_broken(Invariant::MajorityCommits)
        }
        // It may be wrong only in what it has learnt from another leader.
        Invariant::MajorityCommits => {
            truth.broken.iter().any(|it| it.1 == alarm.invariant) || !truth.counted_old.is_empty()
        }
        // The order of its messages is concluded from their terms.
        _ if truth.came_back_lower.contains(&node) => true,
        // The same messages are sent by a node that has lost entries.
        Invariant::VotesUpToDate | Invariant::KeepsEntries => {
            let causes =
                [Invariant::KeepsEntries, Invariant::AcceptsLeader, Invariant::AcceptsMatch];
            has_broken(alarm.invariant) || causes.into_iter().any(has_broken)
        }
        Invariant::AcceptsMatch if truth.leaders.values().any(|all| all.len() > 1) => true,
        other => has_broken(other),
    }
}

#[test]
fn a_healthy_cluster_never_alarms() {
    let mut invariants: HashMap<Invariant, u64> = HashMap::new();
    for seed in 0..runs(1_500) {
        let (world, events) = World::run(seed, None, STEPS);
        let observer = watch(&world, &events);
        assert_eq!(observer.alarms(), &[], "seed {seed}");
        for (invariant, state) in observer.finish().invariants {
            if let InvariantState::Holds(_) = state {
                *invariants.entry(invariant).or_default() += 1;
            }
        }
    }
    // Each invariant was tested in more than a quarter of the runs. Few change the members twice.
    for invariant in Invariant::ALL {
        let made = invariants.get(&invariant).copied().unwrap_or(0);
        let share = if invariant == Invariant::OneChange { 100 } else { 4 };
        assert!(made * share > runs(1_500), "{invariant:?} in {made} runs: {invariants:?}");
    }
}

#[test]
fn calls_that_overtake_each_other_in_their_sender_never_alarm() {
    for effect in [None, Some(TakesEffect::Appended), Some(TakesEffect::Applied)] {
        for seed in 0..runs(150) {
            let mut world = World::new(seed, None, effect);
            world.looks.push(Look::Pooled);
            let (world, events) = world.play(STEPS);
            assert_eq!(watch(&world, &events).alarms(), &[], "{effect:?}, seed {seed}");
        }
    }
}

#[test]
fn healthy_changes_of_members_never_alarm() {
    for effect in [TakesEffect::Appended, TakesEffect::Applied] {
        for seed in 0..runs(400) {
            let (world, events) = World::run_with(seed, None, 2 * STEPS, Some(effect));
            assert_eq!(watch(&world, &events).alarms(), &[], "{effect:?}, seed {seed}");
        }
    }
}

#[test]
fn a_leader_that_first_shows_long_after_a_gap_may_have_sent_entries_before_it() {
    let (world, events) = World::run_with(2_352, None, 2 * STEPS, Some(TakesEffect::Appended));
    assert_eq!(watch(&world, &events).alarms(), &[]);
}

#[test]
fn wrong_quorums_are_caught_by_the_content_of_changes() {
    use Invariant::{MajorityCommits, MajorityElects};
    use TakesEffect::{Appended, Applied};
    for (bug, effect, invariant) in [
        (Bug::CountLearners, Appended, MajorityCommits),
        (Bug::CountLearners, Applied, MajorityCommits),
        (Bug::IgnoreOutgoing, Applied, MajorityCommits),
        (Bug::SmallQuorumAfterChange, Appended, MajorityElects),
        (Bug::SmallQuorumAfterChange, Applied, MajorityElects),
    ] {
        let is_caught = |seed| {
            let (mut world, events) = World::run_with(seed, Some(bug), 2 * STEPS, Some(effect));
            let with = watch(&world, &events);
            let Some(first) = with.alarms().iter().min_by_key(|it| it.at) else { return false };
            world.effect = None;
            let is_new = watch(&world, &events).alarms().iter().all(|it| it.at > first.at);
            assert!(!is_new || is_true(first, &world.truth), "{bug:?}, {seed}: {first:?}");
            is_new && first.invariant == invariant
        };
        let caught = (0..runs(400)).filter(|seed| is_caught(*seed)).take(3).count();
        assert_eq!(caught, 3, "{bug:?}, {effect:?}");
    }
}

/// Runs clusters with a bug, and checks that each alarm is true. Returns the number of runs with an
/// alarm, and the number of alarms of each invariant.
fn buggy(bug: Bug) -> (u64, HashMap<Invariant, u64>) {
    let mut alarmed = 0;
    let mut of_each = HashMap::new();
    for seed in 0..runs(300) {
        let (world, events) = World::run(seed, Some(bug), STEPS);
        let observer = watch(&world, &events);
        // What a node sends after another one has broken a rule may look like its own mistake.
        let first = observer.alarms().iter().map(|alarm| alarm.at).min();
        for alarm in observer.alarms() {
            let is_of_model = alarm.invariant.needs_all_messages()
                || alarm.invariant == Invariant::CommitsOwnTerm;
            let is_consequence = (is_of_model && Some(alarm.at) > first)
                || (bug == Bug::SkipMatch && alarm.invariant == Invariant::LeaderCompleteness);
            assert!(is_consequence || is_true(alarm, &world.truth), "{bug:?}, {seed}: {alarm:?}");
            *of_each.entry(alarm.invariant).or_default() += 1;
        }
        alarmed += u64::from(!observer.alarms().is_empty());
    }
    (alarmed, of_each)
}

/// Checks that at least this percentage of runs raises an alarm, and that some raise each of these.
fn caught(bug: Bug, percent: u64, by: &[Invariant]) {
    let (alarmed, of_each) = buggy(bug);
    println!("{bug:?}: {alarmed} of {} runs, {of_each:?}", runs(300));
    assert!(alarmed * 100 >= percent * runs(300), "{bug:?}: {alarmed} runs, {of_each:?}");
    for invariant in by {
        assert!(of_each.contains_key(invariant), "{bug:?}: {of_each:?}");
    }
}

#[test]
fn a_forgotten_vote_is_caught() {
    // Double votes happen in a third of the runs; an observer that receives everything sees half of
    // them.
    caught(Bug::ForgetVote, 10, &[Invariant::OneVote]);
}

#[test]
fn a_forgotten_term_is_caught() {
    caught(Bug::ForgetTerm, 45, &[Invariant::TermsHold]);
}

#[test]
fn votes_for_a_log_that_is_behind_are_caught() {
    caught(Bug::VoteForBehind, 30, &[Invariant::VotesUpToDate, Invariant::LeaderCompleteness]);
}

#[test]
fn a_small_quorum_is_caught() {
    use Invariant::{LeaderCompleteness, MajorityCommits, MajorityElects};
    caught(Bug::SmallQuorum, 55, &[MajorityElects, MajorityCommits, LeaderCompleteness]);
}

#[test]
fn a_lost_tail_is_caught() {
    caught(Bug::LoseTail, 25, &[Invariant::KeepsEntries, Invariant::LeaderCompleteness]);
}

#[test]
fn appends_of_an_earlier_term_that_are_accepted_are_caught() {
    caught(Bug::AcceptOldLeader, 20, &[Invariant::AcceptsLeader]);
}

#[test]
fn appends_that_are_accepted_without_a_match_are_caught() {
    caught(Bug::SkipMatch, 3, &[Invariant::AcceptsMatch]);
}

#[test]
fn a_log_that_is_cut_without_a_conflict_is_caught() {
    caught(Bug::AlwaysTruncate, 10, &[Invariant::KeepsEntries]);
}

#[test]
fn changes_of_members_that_overlap_are_caught() {
    caught(Bug::OverlapChanges, 3, &[Invariant::OneChange]);
}

#[test]
fn a_leader_that_ignores_refusals_is_caught() {
    let alarms = (0..runs(150)).flat_map(|seed| {
        let (world, events) = World::run(seed, Some(Bug::IgnoreRefusals), 20 * STEPS);
        let alarms = watch(&world, &events).alarms().to_vec();
        assert!(alarms.iter().all(|alarm| is_true(alarm, &world.truth)), "{seed}: {alarms:?}");
        alarms
    });
    assert!(alarms.filter(|alarm| alarm.invariant == Invariant::LeaderReacts).count() > 0);
}

#[test]
fn counting_earlier_terms_is_caught() {
    caught(Bug::CountOldTerms, 20, &[Invariant::CommitsOwnTerm]);
}

#[test]
fn altered_entries_are_caught() {
    caught(Bug::AlterEntries, 30, &[Invariant::LogMatching]);
}

#[test]
fn two_contents_of_one_entry_never_hold_whoever_sends_them_first() {
    for bug in [Bug::AppendWhenDeposed, Bug::AlterEntries] {
        let mut differing = 0;
        for seed in 0..runs(150) {
            let (world, events) = World::run(seed, Some(bug), STEPS);
            let mut first = HashMap::new();
            let mut entries = events.iter().flat_map(|event| match event {
                Event::Seen(seen) => &seen.entries[..],
                _ => &[],
            });
            let differs = entries.any(|it| *first.entry(it.at).or_insert(it.hash) != it.hash);
            let state = watch(&world, &events).finish().state_of(Invariant::LogMatching);
            match state {
                Some(InvariantState::Holds(_)) => assert!(!differs, "{bug:?}, seed {seed}"),
                Some(InvariantState::Violated(_)) => assert!(differs, "{bug:?}, seed {seed}"),
                _ => {}
            }
            differing += u64::from(differs);
        }
        assert!(differing * 10 > runs(150), "{bug:?}: {differing}");
    }
}

#[test]
fn what_nodes_without_data_do_is_never_taken_for_a_broken_word() {
    let (_, of_each) = buggy(Bug::Wipe);
    assert!(!of_each.contains_key(&Invariant::TermsHold), "{of_each:?}");
    assert!(!of_each.contains_key(&Invariant::OneVote), "{of_each:?}");
}

#[test]
fn recorded_events_say_the_same() {
    for seed in 0..runs(30) {
        let (world, events) = World::run(seed, Some(Bug::VoteForBehind), STEPS);
        let text = events
            .iter()
            .fold(DESCRIBED.to_owned(), |text, event| text + "\n" + &file::line(event));
        let (_, again) = file::read(&text).expect("what was written can be read");
        assert_eq!(events, again);
        let (live, offline) = (watch(&world, &events), watch(&world, &again));
        assert_eq!(live.alarms(), offline.alarms());
        assert_eq!(live.timeline(), offline.timeline());
        assert_eq!(live.finish(), offline.finish());
    }
}
