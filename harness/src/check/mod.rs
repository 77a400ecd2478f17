//! Checks whether a cluster kept its promises, from the history of its clients' operations. The
//! checks use neither time nor randomness: the same history gets the same verdict everywhere.
//!
//! There are three verdicts. *Violated* comes with evidence that is a violation by itself.
//! *Undecided* means that a limit on work was reached or that information is missing, never that
//! something was guessed.
//!
//! This is what the checkers in `workloads/` share.
//!
//! ```text
//! operation   converts calls to operations on one object, with numbers as values
//! objects     judges a history whose objects are independent of each other
//! state       the states of an object, and the effect of an operation on them
//! budget      limits the work for a verdict, and reports progress
//! zones       registers whose values are unique, in n log n
//! sources     stale reads and lost writes of any register, in n log n
//! chain       sets, and lists of unique elements, in linear time
//! counter     counters, by a search that does not go back far
//! files       trees of files, path by path; path_states: all possible states of one path
//! search      everything else: searches for an order that explains the responses
//! evidence    the smallest set of operations that is still a contradiction, described in words
//! direct      contradictions that need no search
//! durable     whether the final reads have all acknowledged changes
//! bank        the totals in Jepsen's histories of a bank
//! insufficient histories that contain too little to check
//! ```

pub(crate) mod bank;
mod budget;
mod chain;
mod counter;
pub(crate) mod direct;
pub(crate) mod durable;
mod evidence;
mod files;
mod insufficient;
pub(crate) mod objects;
pub(crate) mod operation;
mod path_states;
mod search;
mod sources;
pub(crate) mod state;
mod zones;

use crate::history::{self, Calls};
use raftq_common::check::CheckName;
use raftq_common::ledger::{Ledger, Outcome};
use rustc_hash::FxHashSet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

pub use budget::{Budget, Progress, Watch};
pub(crate) use evidence::{Describe, key_text, value_text};
pub use evidence::{Evidence, Line, shortened, text as call_text};
pub use objects::judge;
pub use operation::{Model, Object, Values};
pub use state::{Action, Listing, State, Val};

/// The outcome of one check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase", tag = "verdict")]
pub enum Verdict {
    /// Nothing contradicts the promise.
    Holds,
    /// There is evidence of a violation.
    Violated {
        /// The evidence.
        evidence: Evidence,
    },
    /// A limit was reached.
    Undecided {
        /// The reason.
        why: String,
    },
}

/// One check of a history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Check {
    /// Its name, such as `linearizable`.
    pub name: CheckName,
    /// The result of the check.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The number of checked operations.
    pub operations: usize,
    /// The number of checked objects (keys, sets, directories).
    pub objects: usize,
}

/// All checks of a history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Judgement {
    /// Each check that applies.
    pub checks: Vec<Check>,
    /// Unusual properties of the file.
    pub notes: Vec<String>,
}

impl Judgement {
    /// These checks, with the notes about the file.
    pub(crate) fn of(calls: &Calls, checks: Vec<Check>) -> Self {
        Self { checks, notes: calls.notes.clone() }
    }

    /// The evidence of all its checks.
    #[must_use]
    pub fn ledger(&self) -> Ledger {
        self.checks.iter().map(Check::ledger).sum()
    }

    /// The check with the worst verdict: violated before undecided before holds.
    #[must_use]
    pub fn worst(&self) -> Option<&Check> {
        self.checks.iter().max_by_key(|check| match check.verdict {
            Verdict::Holds => 0,
            Verdict::Undecided { .. } => 1,
            Verdict::Violated { .. } => 2,
        })
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Holds => "holds",
            Self::Violated { .. } => "violated",
            Self::Undecided { .. } => "undecided",
        })
    }
}

impl Check {
    /// Its evidence. A checker that found no contradiction has passed only what it has checked.
    #[must_use]
    pub fn ledger(&self) -> Ledger {
        match self.verdict {
            Verdict::Holds => Ledger { passed: self.operations as u64, ..Ledger::default() },
            Verdict::Violated { .. } => Outcome::Violated.into(),
            Verdict::Undecided { .. } => Outcome::Missing.into(),
        }
    }

    /// The check of a whole history. `result` is the verdict, unless that is "holds".
    pub(crate) fn of(name: CheckName, calls: &Calls, result: Result<(), Verdict>) -> Self {
        let made = || calls.calls.iter().filter(|call| call.kind != history::Kind::Fail);
        let keys: FxHashSet<&str> =
            made().map(|call| &*call.key).filter(|key| !key.is_empty()).collect();
        let verdict = result.err().unwrap_or(Verdict::Holds);
        Self { name, verdict, operations: made().count(), objects: keys.len().max(1) }
    }
}

impl Verdict {
    pub(crate) fn undecided(why: impl Into<String>) -> Self {
        Self::Undecided { why: why.into() }
    }

    /// A violation that these operations prove. The last of them is marked.
    pub(crate) fn violated(
        object: &str,
        summary: &str,
        calls: &[&history::Call],
        describe: Describe,
    ) -> Self {
        Self::Violated { evidence: Evidence::of_calls(object, summary, calls, describe) }
    }
}

#[cfg(test)]
mod simulated;
#[cfg(test)]
pub(crate) mod tests;
