//! Generated clusters, from their messages through the record to the exit code.
//!
//! The seed draws a protocol's guarantees, and the nodes do all that these do not rule out.
//! `RAFTQ_EVIDENCE_SEED` is the first seed. With `RAFTQ_EVIDENCE_SECONDS`, each test goes on for
//! that long.

use crate::run_record::RunRecord;
use crate::watcher_results::WatcherResults;
use crate::wire_outcome::WireOutcome;
use raftq_common::clock::Deadline;
use raftq_common::exit_codes::{HOLDS, VIOLATED};
use raftq_common::ledger::CheckVerdict;
use raftq_core::observe::file::{self, Header, Writer};
use raftq_core::observe::{Coverage, Event, Observer, Seen};
use raftq_core::packet::NodeId;
use raftq_core::wire::{Guarantees, Kind, Quirks};
use raftq_testkit_core::raft::{Bug, Dice, Truth, World};
use std::collections::HashMap;
use std::time::Duration;

const STEPS: u32 = 1_200;

const BUGS: [Bug; 10] = [
    Bug::AcceptOldLeader,
    Bug::VoteForBehind,
    Bug::ForgetVote,
    Bug::LoseTail,
    Bug::SmallQuorum,
    Bug::ForgetTerm,
    Bug::AlterEntries,
    Bug::CountOldTerms,
    Bug::SkipMatch,
    Bug::AlwaysTruncate,
];

/// Seeds that have shown defects, and that the sample does not reach.
const KEPT: &[u64] = &[
    226, 366, 1_068, 1_234, 1_658, 2_594, 2_924, 5_290, 5_368, 5_746, 5_751, 8_730, 10_250, 12_979,
    13_479, 19_989, 20_196, 25_713, 27_770, 30_298, 30_990, 31_167, 32_955, 38_351, 38_529, 40_840,
    50_529, 54_475, 54_527, 56_374, 57_839, 58_397, 75_521, 112_088, 125_663, 147_767,
];

/// At least so many seeds.
fn seeds(count: u64) -> impl Iterator<Item = u64> {
    let number = |name| std::env::var(name).map_or(0, |text| text.parse().expect("a number"));
    let (first, seconds) = (number("RAFTQ_EVIDENCE_SEED"), number("RAFTQ_EVIDENCE_SECONDS"));
    let end = Deadline::after(Duration::from_secs(seconds));
    (first..)
        .take_while(move |seed| seed - first < count || !end.passed())
        .chain(KEPT.iter().copied())
}

/// One of these bugs.
fn bug(seed: u64, bugs: &[Bug]) -> Option<Bug> {
    bugs.get(raftq_common::number::to_usize(seed) % bugs.len()).copied()
}

/// What the observer gets of a run.
#[derive(Clone)]
struct Run {
    quirks: Quirks,
    events: Vec<Event>,
    memory: usize,
}

/// Evidence that is taken away.
#[derive(Clone, Copy, Debug)]
enum Removal {
    /// One message of so many.
    Messages(u64),
    ResponsesOf(NodeId),
    /// The end of the record.
    End,
    /// The index in responses.
    Index,
    /// Whether an append was accepted.
    Granted,
    /// The last entry of candidates.
    Last,
    Commit,
    Memory,
}

impl Removal {
    fn draw(dice: &mut Dice) -> Self {
        match dice.below(10) {
            0 => Self::End,
            1 => Self::Index,
            2 => Self::Granted,
            3 => Self::Last,
            4 => Self::Commit,
            5 => Self::Memory,
            6 => Self::ResponsesOf(NodeId(dice.percent(50).into())),
            _ => Self::Messages(2 + dice.below(200)),
        }
    }
}

/// What a description takes for the index of an acknowledgement, instead of the match index.
#[derive(Clone, Copy, Debug)]
enum Misreading {
    Nothing,
    Term,
    Constant,
    /// The number of the message.
    Counter,
    /// The commit index of the follower.
    Commit,
    Before,
}

impl Misreading {
    const ALL: [Self; 6] =
        [Self::Nothing, Self::Term, Self::Constant, Self::Counter, Self::Commit, Self::Before];
}

impl Run {
    fn generate(seed: u64, bug: Option<Bug>) -> (Self, Truth) {
        let (world, quirks) = World::generated(seed, bug);
        let (world, mut events) = world.play(STEPS);
        events.push(Event::Coverage(Coverage::default()));
        (Self { quirks, events, memory: usize::MAX }, world.truth)
    }

    fn without(&self, removal: Removal, dice: &mut Dice) -> Self {
        let mut run = self.clone();
        for event in &mut run.events {
            let Event::Seen(Seen { at, from, message, .. }) = event else { continue };
            let missed = Event::Missed { at: *at, messages: 1 };
            match (removal, message.kind) {
                (Removal::Messages(of), _) if dice.below(of) == 0 => *event = missed,
                (Removal::ResponsesOf(node), kind) if kind.is_response() && *from == Some(node) => {
                    *event = missed;
                }
                (Removal::Index, _) => message.index = None,
                (Removal::Granted, Kind::AppendResponse) => message.granted = None,
                (Removal::Last, Kind::VoteRequest | Kind::PreVoteRequest) => {
                    message.previous = None;
                }
                (Removal::Commit, _) => message.commit = None,
                _ => {}
            }
        }
        match removal {
            Removal::End => run.events.truncate(run.events.len() / 2),
            Removal::Memory => run.memory = 2_000,
            _ => {}
        }
        run
    }

    /// `is_last`: the description calls it `last_index`.
    fn misread(&self, (misreading, is_last): (Misreading, bool)) -> Self {
        let (mut run, mut commits) = (self.clone(), HashMap::new());
        for (number, event) in (1..).zip(&mut run.events) {
            let Event::Seen(Seen { from, to, message, .. }) = event else { continue };
            if let Some(commit) = message.commit.filter(|_| message.kind.is_leaders()) {
                commits.insert(*to, commit);
            }
            if message.kind == Kind::AppendResponse && message.granted == Some(true) {
                message.index = message.index.and_then(|index| match misreading {
                    Misreading::Nothing => Some(index),
                    Misreading::Term => message.term,
                    Misreading::Constant => Some(1),
                    Misreading::Counter => Some(number),
                    Misreading::Commit => Some(commits.get(from).map_or(0, |it| index.min(*it))),
                    Misreading::Before => Some(index.saturating_sub(1)),
                });
            }
        }
        if is_last {
            let guarantees = &mut run.quirks.guarantees;
            (guarantees.index_is_match, guarantees.index_is_last) = (false, true);
            guarantees.index_limits_commit = true;
        }
        run
    }

    /// Whether it is no pass, or names what it could not judge of the first alarm of the `whole`.
    fn admits_loss_of(&self, whole: &Self) -> bool {
        let ((all, _), (rest, code)) = (whole.judge(), self.judge());
        let invariant = all.alarms[0].invariant as usize;
        let [before, after] = [&all, &rest].map(|wire| wire.invariants[invariant].counts);
        code != HOLDS
            || after.verdict() == CheckVerdict::NotMade
            || after.unjudged() > before.unjudged()
            || self.doubts_evidence_of(whole)
    }

    fn with_only(&self, mut is_kept: impl FnMut(&str) -> bool) -> Self {
        let guarantees = Guarantees::of(|word| self.quirks.guarantees.has(word) && is_kept(word));
        Self { quirks: Quirks { guarantees, ..self.quirks }, ..self.clone() }
    }

    /// Writes its record, and reads it again.
    fn recorded(&self) -> Self {
        let header =
            Header { quirks: Some(self.quirks), ..Header::new("", vec![String::new(); 5]) };
        let mut writer = Writer::new(&header);
        let text =
            self.events.iter().fold(header.line(), |text, event| text + "\n" + &writer.line(event));
        let (header, events) = file::read(&text).expect("a record");
        Self { quirks: header.quirks.expect("quirks"), events, ..*self }
    }

    /// Whether it counts a message as not judged that proves the first alarm of the `whole` run.
    fn doubts_evidence_of(&self, whole: &Self) -> bool {
        let [mut other, mut own] = [whole, self].map(|run| Observer::new().with_quirks(run.quirks));
        whole.events.iter().for_each(|event| other.see(event));
        let alarm = other.alarms().iter().min_by_key(|alarm| alarm.at).expect("an alarm");
        let is_evidence = |seen: &Seen| alarm.evidence.iter().any(|proof| proof.at == seen.at);
        self.events.iter().any(|event| {
            let before = own.outcomes(alarm.invariant).unjudged();
            own.see(event);
            matches!(event, Event::Seen(seen) if is_evidence(seen))
                && own.outcomes(alarm.invariant).unjudged() > before
        })
    }

    /// Its part of the summary, as a later command reads it, and its exit code.
    fn judge(&self) -> (WireOutcome, u8) {
        let mut observer = Observer::new().with_quirks(self.quirks).with_memory(self.memory);
        self.events.iter().for_each(|event| observer.see(event));
        let outcome = WatcherResults::of(&observer, "generated", None).outcome(&[]);
        let outcome: WireOutcome =
            serde_json::from_value(serde_json::json!(outcome)).expect("JSON");
        let record = RunRecord { checked: vec![outcome.checked()], ..RunRecord::default() };
        (outcome, record.decide().verdict.exit_code())
    }
}

#[test]
fn generated_evidence_of_a_correct_cluster_never_alarms_and_nearly_always_holds() {
    // Where acknowledgements do not show their request, a crash can look like a loss.
    let [mut paired, mut unpaired] = [Vec::new(), Vec::new()];
    for seed in seeds(200) {
        let run = Run::generate(seed, None).0.recorded();
        let (outcome, code) = run.judge();
        assert_ne!(code, VIOLATED, "seed {seed}: {}", outcome.text());
        let Guarantees { index_is_match, responds_in_order, .. } = run.quirks.guarantees;
        let runs = if index_is_match || responds_in_order { &mut paired } else { &mut unpaired };
        runs.extend(outcome.says_something().then_some((seed, code)));
    }
    for (runs, percent) in [(paired, 2), (unpaired, 15)] {
        let undecided: Vec<_> = runs.iter().filter(|(_, code)| *code != HOLDS).collect();
        println!("{} of {} runs are undecided", undecided.len(), runs.len());
        assert!(undecided.len() * 100 < percent * runs.len(), "{undecided:?}");
    }
}

/// raftq misses the beginning of a connection to a container that has just started.
#[test]
fn generated_evidence_of_a_log_that_its_leader_truncates_is_no_suspect() {
    let shows_end = |seed: &u64| {
        let Guarantees { index_is_last, responds_in_order, .. } =
            World::generated(*seed, None).1.guarantees;
        index_is_last && responds_in_order
    };
    let mut runs = 0;
    for seed in seeds(4_000).filter(shows_end) {
        let (run, _) = Run::generate(seed, None);
        let mut observer = Observer::new().with_quirks(run.quirks);
        for mut event in run.events {
            if let Event::Seen(seen) = &mut event {
                seen.opened = None;
            }
            observer.see(&event);
        }
        for warning in observer.finish().warnings {
            let is_of_one_process = warning.evidence.windows(2).all(|it| it[0].flow == it[1].flow);
            assert!(!is_of_one_process, "seed {seed}: {warning:?}");
        }
        runs += 1;
    }
    assert!(runs > 100, "{runs}");
}

#[test]
fn generated_evidence_of_an_illegal_act_is_never_a_pass() {
    let mut acts = 0;
    for seed in seeds(200) {
        let (run, truth) = Run::generate(
            seed,
            bug(seed, &[Bug::AcceptOldLeader, Bug::VoteForBehind, Bug::LoseTail]),
        );
        let mut observer = Observer::new().with_quirks(run.quirks);
        // Later ones may follow from the first, in a cluster that no model describes.
        let Some(&(at, invariant)) = truth.illegal.first() else { continue };
        for event in &run.events {
            let before = observer.outcomes(invariant).passed;
            observer.see(event);
            if matches!(event, Event::Seen(seen) if seen.at == at) {
                assert_eq!(
                    observer.outcomes(invariant).passed,
                    before,
                    "seed {seed}: {invariant:?}: {event:?}"
                );
                acts += 1;
            }
        }
    }
    assert!(acts > 50, "{acts}");
}

#[test]
fn generated_evidence_that_is_removed_from_a_violation_is_missed() {
    let mut hidden = 0;
    for seed in seeds(150) {
        let ((run, _), dice) = (Run::generate(seed, bug(seed, &BUGS)), &mut Dice(seed));
        let ((whole, _), removal) = (run.judge(), Removal::draw(dice));
        let Some(alarm) = whole.alarms.first() else { continue };
        let reduced = run.without(removal, dice).recorded();
        assert!(reduced.admits_loss_of(&run), "seed {seed}: {removal:?} hides {alarm:?}");
        let (rest, _) = reduced.judge();
        hidden += u32::from(rest.invariants[alarm.invariant as usize].counts.violated == 0);
    }
    assert!(hidden > 5, "{hidden}");
}

#[test]
fn generated_evidence_or_a_guarantee_that_is_removed_creates_no_alarm() {
    for seed in seeds(150) {
        let ((run, _), dice) = (Run::generate(seed, None), &mut Dice(seed));
        let (removal, kept) =
            (Removal::draw(dice), [0, 80, 90, 90][raftq_common::number::to_usize(seed % 4)]);
        let (outcome, code) = run.without(removal, dice).judge();
        assert_ne!(code, VIOLATED, "seed {seed}: {removal:?}: {}", outcome.text());
        let run = run.with_only(|_| dice.percent(kept));
        let (outcome, code) = run.judge();
        assert_ne!(code, VIOLATED, "seed {seed}: {:?}: {}", run.quirks, outcome.text());
    }
}

#[test]
fn generated_evidence_with_a_misread_index_creates_no_alarm_and_hides_none() {
    let has_match_index = |seed: &u64| {
        let quirks = World::generated(*seed, None).1;
        quirks.is_described && quirks.guarantees.index_is_match
    };
    let mut violated = 0;
    for seed in seeds(200).filter(has_match_index) {
        let [correct, wrong] = [None, bug(seed, &BUGS)].map(|bug| Run::generate(seed, bug).0);
        let alarm = wrong.judge().0.alarms.into_iter().next();
        for misreading in Misreading::ALL.into_iter().flat_map(|it| [(it, false), (it, true)]) {
            let (outcome, code) = correct.misread(misreading).judge();
            assert_ne!(code, VIOLATED, "seed {seed}: {misreading:?}: {}", outcome.text());
            let is_hidden = alarm.is_some() && !wrong.misread(misreading).admits_loss_of(&wrong);
            assert!(!is_hidden, "seed {seed}: {misreading:?} hides {alarm:?}");
        }
        violated += u32::from(alarm.is_some());
    }
    assert!(violated > 5, "{violated}");
}

#[test]
fn generated_evidence_needs_only_the_guarantees_that_its_alarm_names() {
    let mut alarms = 0;
    for seed in seeds(100) {
        let (run, _) = Run::generate(seed, bug(seed, &BUGS));
        let Some(alarm) = run.judge().0.alarms.into_iter().next() else { continue };
        let (_, code) = run.with_only(|word| alarm.rests_on.iter().any(|own| own == word)).judge();
        assert_eq!(code, VIOLATED, "seed {seed}: {alarm:?}");
        alarms += 1;
    }
    assert!(alarms > 20, "{alarms}");
}

/// Each of these was once assumed of a real system that does not give it.
#[test]
fn generated_evidence_exposes_a_guarantee_that_is_wrongly_declared() {
    for wrong in ["calls_keep_order", "stands_in_new_term", "configurations_differ"] {
        let free = (0..2_000).filter(|seed| !World::generated(*seed, None).1.guarantees.has(wrong));
        let alarms = free.map(|seed| Run::generate(seed, None).0).flat_map(|mut run| {
            run.quirks.guarantees =
                Guarantees::of(|word| word == wrong || run.quirks.guarantees.has(word));
            run.judge().0.alarms
        });
        assert!(alarms.flat_map(|alarm| alarm.rests_on).any(|word| word == wrong), "{wrong}");
    }
}
