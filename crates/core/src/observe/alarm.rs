//! Alarms: violations of Raft's invariants, and a bounded list that has each violation once.

use super::Seen;
use super::alarm_text::Names;
use super::incarnations::Incarnations;
use super::losses::Losses;
use crate::time::Nanos;
pub use crate::wire::Invariant;
use crate::wire::{Group, Invariants, Quirks};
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
    /// The violation in one sentence. [`super::on_rules_clock`] prepares it for output.
    pub said: String,
    pub(super) key: Key,
}

impl Alarm {
    /// Creates an alarm with this evidence, in any order. Two facts may come from one message.
    pub(super) fn new(invariant: Invariant, mut evidence: Vec<Seen>, said: String) -> Self {
        let group = evidence.last().map_or(Group::ONLY, |seen| seen.message.group);
        evidence.sort_by_key(|seen| seen.at);
        evidence.dedup();
        let at = evidence.last().map_or(Nanos::ZERO, |seen| seen.at);
        Self { invariant, at, group, evidence, said, key: (0, 0) }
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
    /// For each invariant: how often it was tested.
    made: [u64; Invariant::ALL.len()],
    /// The invariants that do not apply to the protocol.
    pub(super) unchecked: Invariants,
    /// The restarts that excuse a group in memory.
    pub(super) losses: Losses,
    /// For each invariant: why a test of it had no result.
    pub(super) open: [Option<&'static str>; Invariant::ALL.len()],
}

impl Alarms {
    /// Counts a test of an invariant.
    #[inline]
    pub(super) fn made(&mut self, invariant: Invariant) {
        self.made[invariant as usize] += 1;
    }

    /// Notes that a test of an invariant had no result.
    pub(super) fn leave_open(&mut self, invariant: Invariant, why: &'static str) {
        self.open[invariant as usize] = Some(why);
    }

    /// How often an invariant was tested.
    pub(super) fn tests(&self, invariant: Invariant) -> u64 {
        self.made[invariant as usize]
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
        said: impl FnOnce() -> String,
    ) -> bool {
        let group = evidence.last().map_or(Group::ONLY, |seen| seen.message.group);
        let (kept, beyond) = &mut self.counts[invariant as usize];
        if self.unchecked.covers(invariant)
            || self.known.contains(&(invariant, group, key))
            || self.losses.explain(invariant, evidence)
        {
            return false;
        }
        if *kept >= ALARMS_MAX {
            *beyond += 1;
            return false;
        }
        *kept += 1;
        self.known.insert((invariant, group, key));
        let evidence = evidence.iter().map(|&seen| seen.clone()).collect();
        self.list.push(Alarm { key, ..Alarm::new(invariant, evidence, said()) });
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
