//! The outcomes of the tests of one invariant, and the state that follows from them.

use super::InvariantState;
use raftq_common::ledger::{CheckVerdict, Ledger, Outcome};

/// A ledger, with the latest reason why it may not hold.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Account {
    pub(super) ledger: Ledger,
    why: Option<&'static str>,
}

impl Account {
    /// That of an invariant that cannot be checked.
    pub(super) fn not_made(why: &'static str) -> Self {
        Self { ledger: Ledger::default(), why: Some(why) }
    }

    /// Records an outcome that leaves the invariant undecided.
    pub(super) fn doubt(&mut self, outcome: Outcome, why: &'static str) {
        self.ledger.record(outcome);
        self.why = Some(why);
    }

    /// Takes back its passes, because they cannot stand in for the tests that were not judged.
    pub(super) fn void_passes(&mut self, why: &'static str) {
        let passed = std::mem::take(&mut self.ledger.passed);
        self.ledger.record_many(Outcome::Unknown, passed);
        self.why.get_or_insert(why);
    }

    /// `unmet` is the reason if nothing was tested.
    pub(super) fn state(&self, unmet: &'static str) -> InvariantState {
        let unmet = if self.ledger.unknown > 0 { "no test could be judged" } else { unmet };
        let why = self.why.unwrap_or(unmet);
        match self.ledger.verdict() {
            CheckVerdict::Holds => InvariantState::Holds(self.ledger.passed),
            CheckVerdict::Violated => InvariantState::Violated(self.ledger.violated),
            CheckVerdict::Undecided => InvariantState::Open(why),
            CheckVerdict::NotMade => InvariantState::NotMade(why),
        }
    }
}
