//! Alarms: violations of Raft's invariants, and a bounded list that has each violation once.

use super::account::Account;
use super::alarm_text::{Names, Sentence};
use super::incarnations::Incarnations;
use super::last_indexes::LastIndexes;
use super::losses::Losses;
use super::variations::may_precede_storage;
use super::{Seen, premises};
use crate::time::Nanos;
pub use crate::wire::Invariant;
use crate::wire::{Group, Guarantees, Kind, Quirks};
use raftq_common::ledger::Outcome;
use rustc_hash::FxHashSet;

/// The most alarms that are kept for each invariant. More are only counted.
pub const ALARMS_MAX: u64 = 100;

/// A violation, with its evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The violated invariant.
    pub invariant: Invariant,
    /// When the last message of the evidence was seen.
    pub at: Nanos,
    /// The Raft group.
    pub group: Group,
    /// The few messages that prove the violation, in the order in which they were seen.
    pub evidence: Vec<Seen>,
    /// The violation in one sentence.
    pub said: Sentence,
    /// The guarantees of the protocol without which the evidence may prove nothing.
    pub rests_on: Guarantees,
    pub(super) key: Key,
}

impl Alarm {
    /// Creates an alarm with this evidence, in any order. Two facts may come from one message.
    pub(super) fn new(invariant: Invariant, mut evidence: Vec<Seen>, said: Sentence) -> Self {
        let group = evidence.last().map_or(Group::ONLY, |seen| seen.message.group);
        evidence.sort_by_key(|seen| seen.at);
        evidence.dedup();
        let at = evidence.last().map_or(Nanos::ZERO, |seen| seen.at);
        Self { invariant, at, group, evidence, said, rests_on: Guarantees::NONE, key: (0, 0) }
    }
}

/// Identifies a violation of an invariant. Alarms with the same key are the same violation.
pub(super) type Key = (u64, u64);

/// All alarms.
#[derive(Debug, Default)]
pub(super) struct Alarms {
    pub(super) list: Vec<Alarm>,
    /// The first difference between entries that may have the same content.
    pub(super) unproven: Option<Alarm>,
    known: FxHashSet<(Invariant, Group, Key)>,
    /// For each invariant: the number of alarms in the list, and of those beyond the limit.
    counts: [(u64, u64); Invariant::ALL.len()],
    /// For each invariant: the outcomes of its tests, other than violations.
    pub(super) accounts: [Account; Invariant::ALL.len()],
    pub(super) quirks: Quirks,
    /// The restarts that excuse a group in memory.
    pub(super) losses: Losses,
    /// For each kind of response, because a description has a path for each.
    pub(super) last_indexes: [LastIndexes; Kind::ALL.len()],
}

impl Alarms {
    /// Counts a test that found no contradiction, or an excused one.
    #[inline]
    pub(super) fn record(&mut self, invariant: Invariant, outcome: Outcome) {
        self.accounts[invariant as usize].ledger.record(outcome);
    }

    /// Counts a test that leaves its invariant undecided.
    pub(super) fn doubt(&mut self, invariant: Invariant, outcome: Outcome, why: &'static str) {
        self.accounts[invariant as usize].doubt(outcome, why);
    }

    /// Takes back second votes that a restart at this time explains, if it is reported after them.
    pub(super) fn excuse_unstored_votes(&mut self, restart: Nanos, lives: &Incarnations) {
        let guarantees = self.quirks.guarantees;
        let is_explained = |alarm: &mut Alarm| {
            let [one, other] = &alarm.evidence[..] else { return false };
            alarm.invariant == Invariant::OneVote
                && !(guarantees.stores_term_first && guarantees.stores_own_vote_first)
                && alarm.at >= restart
                && [one, other].iter().any(|vote| may_precede_storage(vote.message.kind))
                && !lives.is_same_process(one, other)
        };
        for _ in 0..self.list.extract_if(.., is_explained).count() {
            self.record(Invariant::OneVote, Outcome::Excused);
        }
    }

    /// The number of violations found. Those beyond the limit may be counted more than once.
    pub(super) fn count(&self, invariant: Invariant) -> u64 {
        let (_, beyond) = self.counts[invariant as usize];
        // Alarms may have been taken off the list (`replaced.rs`). If all were, those beyond the
        // limit prove nothing either.
        let listed = self.list.iter().filter(|alarm| alarm.invariant == invariant).count();
        if listed == 0 { 0 } else { listed as u64 + beyond }
    }

    /// Raises an alarm, unless it was raised before. Returns whether it was added to the list.
    pub(super) fn raise(
        &mut self,
        invariant: Invariant,
        key: Key,
        evidence: &[&Seen],
        said: impl FnOnce() -> Sentence,
    ) -> bool {
        let group = evidence.last().map_or(Group::ONLY, |seen| seen.message.group);
        if !self.quirks.checks(invariant) || self.known.contains(&(invariant, group, key)) {
            return false;
        }
        if self.losses.explain(invariant, evidence) {
            self.record(invariant, Outcome::Excused);
            return false;
        }
        let (kept, beyond) = &mut self.counts[invariant as usize];
        if *kept >= ALARMS_MAX {
            *beyond += 1;
            return false;
        }
        *kept += 1;
        self.known.insert((invariant, group, key));
        let evidence = evidence.iter().map(|&seen| seen.clone()).collect();
        let alarm = Alarm::new(invariant, evidence, said());
        let rests_on = premises::of(invariant, &alarm.evidence, self.quirks.guarantees);
        self.list.push(Alarm { rests_on, key, ..alarm });
        true
    }
}

/// What checks need in addition to the group they look at.
pub(super) struct Context<'a> {
    pub(super) names: &'a Names,
    pub(super) lives: &'a Incarnations,
    pub(super) alarms: &'a mut Alarms,
    pub(super) quirks: Quirks,
}
