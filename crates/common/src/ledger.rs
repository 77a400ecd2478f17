//! The evidence for a claim, and the verdict that follows from it.
//!
//! A check judges subjects, such as messages, keys or nodes, and records one [`Outcome`] for each.
//! [`Ledger::verdict`] is the only source of "holds". So a check that records nothing is not made.
//!
//! ```
//! use raftq_common::ledger::{CheckVerdict, Ledger, Outcome};
//!
//! let mut nodes = Ledger::default();
//! assert_eq!(nodes.verdict(), CheckVerdict::NotMade);
//! nodes.record(Outcome::Passed);
//! assert_eq!(nodes.verdict(), CheckVerdict::Holds);
//! assert_eq!(nodes.requiring(3).verdict(), CheckVerdict::Undecided);
//! ```

use crate::exit_codes::{HOLDS, UNDECIDED, VIOLATED};
use crate::number::is_zero;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::iter::Sum;
use std::ops::AddAssign;

/// What a check found out about one subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Outcome {
    /// The evidence shows that the subject is right.
    Passed,
    /// The evidence shows that it is wrong.
    Violated,
    /// It looks wrong, but something that was not seen could explain that.
    Suspect,
    /// The check needs this subject, and could not judge it.
    Missing,
    /// It could not be judged, and other subjects can stand in for it.
    Unknown,
    /// It would be wrong, but the system or the user has declared it legal.
    Excused,
}

/// How many subjects of a check had each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Ledger {
    /// Those that were shown to be right.
    #[serde(skip_serializing_if = "is_zero")]
    pub passed: u64,
    /// Those that were shown to be wrong.
    #[serde(skip_serializing_if = "is_zero")]
    pub violated: u64,
    /// Those that look wrong, without proof.
    #[serde(skip_serializing_if = "is_zero")]
    pub suspect: u64,
    /// Those that the check needs, and could not judge.
    #[serde(skip_serializing_if = "is_zero")]
    pub missing: u64,
    /// Others that could not be judged.
    #[serde(skip_serializing_if = "is_zero")]
    pub unknown: u64,
    /// Those that were declared legal.
    #[serde(skip_serializing_if = "is_zero")]
    pub excused: u64,
}

impl Ledger {
    /// Counts one subject.
    pub fn record(&mut self, outcome: Outcome) {
        self.record_many(outcome, 1);
    }

    /// Counts several subjects with one outcome.
    pub fn record_many(&mut self, outcome: Outcome, subjects: u64) {
        let count = match outcome {
            Outcome::Passed => &mut self.passed,
            Outcome::Violated => &mut self.violated,
            Outcome::Suspect => &mut self.suspect,
            Outcome::Missing => &mut self.missing,
            Outcome::Unknown => &mut self.unknown,
            Outcome::Excused => &mut self.excused,
        };
        *count = count.saturating_add(subjects);
    }

    /// Requires that many subjects to be judged. Those that were not are missing.
    #[must_use]
    pub fn requiring(mut self, subjects: u64) -> Self {
        let judged = [self.passed, self.violated, self.suspect];
        self.missing = self.missing.max(judged.into_iter().fold(subjects, u64::saturating_sub));
        self
    }

    /// Turns violations into suspects, because something else than a bug could explain them.
    #[must_use]
    pub const fn doubted(self) -> Self {
        Self { violated: 0, suspect: self.suspect.saturating_add(self.violated), ..self }
    }

    /// The number of subjects that could not be judged.
    #[must_use]
    pub const fn unjudged(&self) -> u64 {
        self.suspect.saturating_add(self.missing).saturating_add(self.unknown)
    }

    /// Whether nothing was recorded.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The verdict. No number of passes outweighs a violation, a suspect or a missing subject.
    #[must_use]
    pub const fn verdict(&self) -> CheckVerdict {
        match self {
            Self { violated: 1.., .. } => CheckVerdict::Violated,
            Self { suspect: 1.., .. } | Self { missing: 1.., .. } => CheckVerdict::Undecided,
            Self { passed: 1.., .. } => CheckVerdict::Holds,
            Self { .. } => CheckVerdict::NotMade,
        }
    }
}

impl AddAssign for Ledger {
    fn add_assign(&mut self, other: Self) {
        let Self { passed, violated, suspect, missing, unknown, excused } = other;
        self.record_many(Outcome::Passed, passed);
        self.record_many(Outcome::Violated, violated);
        self.record_many(Outcome::Suspect, suspect);
        self.record_many(Outcome::Missing, missing);
        self.record_many(Outcome::Unknown, unknown);
        self.record_many(Outcome::Excused, excused);
    }
}

impl Sum for Ledger {
    fn sum<I: Iterator<Item = Self>>(ledgers: I) -> Self {
        let mut all = Self::default();
        ledgers.for_each(|ledger| all += ledger);
        all
    }
}

impl From<Outcome> for Ledger {
    fn from(outcome: Outcome) -> Self {
        Self::from_iter([outcome])
    }
}

impl FromIterator<Outcome> for Ledger {
    fn from_iter<I: IntoIterator<Item = Outcome>>(outcomes: I) -> Self {
        let mut ledger = Self::default();
        outcomes.into_iter().for_each(|outcome| ledger.record(outcome));
        ledger
    }
}

/// As in "412 passed, 9 could not be judged".
impl fmt::Display for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed", self.passed)?;
        let others = [
            (self.violated, "violated"),
            (self.unjudged(), "could not be judged"),
            (self.excused, "excused"),
        ];
        let mut others = others.into_iter().filter(|(count, _)| *count > 0);
        others.try_for_each(|(count, what)| write!(f, ", {count} {what}"))
    }
}

/// Where the evidence of a check comes from, if a run can make that check without it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// The Raft messages between the nodes.
    Messages,
    /// What each node reports of its role and term.
    Status,
    /// Ordinary reads through each node.
    Read,
    /// The keys that each node returns from its own state.
    LocalRead,
    /// The digest of each node's state.
    Digest,
    /// The members that each node lists.
    Members,
    /// Comparisons of the nodes while no client writes.
    Compared,
}

impl Source {
    /// All sources.
    pub const ALL: [Self; 7] = [
        Self::Messages,
        Self::Status,
        Self::Read,
        Self::LocalRead,
        Self::Digest,
        Self::Members,
        Self::Compared,
    ];

    /// Its word in files and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Messages => "messages",
            Self::Status => "status",
            Self::Read => "read",
            Self::LocalRead => "local_read",
            Self::Digest => "digest",
            Self::Members => "members",
            Self::Compared => "compared",
        }
    }
}

/// The result of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CheckVerdict {
    /// There is evidence for it, none against it, and none that it needs is missing.
    Holds,
    /// There is evidence of a violation.
    Violated,
    /// A limit was reached, or information is missing.
    Undecided,
    /// There was nothing to check.
    #[serde(rename = "not made")]
    NotMade,
}

impl CheckVerdict {
    /// The exit code of a command whose whole evidence has this verdict.
    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Holds => HOLDS,
            Self::Violated => VIOLATED,
            Self::Undecided | Self::NotMade => UNDECIDED,
        }
    }

    /// Its word in files and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Violated => "violated",
            Self::Undecided => "undecided",
            Self::NotMade => "not made",
        }
    }
}

impl fmt::Display for CheckVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Excused, Missing, Passed, Suspect, Unknown, Violated};
    use super::*;

    #[test]
    fn only_a_pass_without_a_doubt_holds() {
        let all = [Passed, Violated, Suspect, Missing, Unknown, Excused];
        for subset in 0..1 << all.len() {
            let outcomes: Vec<_> =
                (0..all.len()).filter(|bit| subset >> bit & 1 == 1).map(|bit| all[bit]).collect();
            let ledger: Ledger = outcomes.iter().copied().collect();
            let has_doubt = [Violated, Suspect, Missing].iter().any(|bad| outcomes.contains(bad));
            let holds = outcomes.contains(&Passed) && !has_doubt;
            assert_eq!(ledger.verdict() == CheckVerdict::Holds, holds, "{outcomes:?}");
            assert_eq!(ledger.doubted().verdict() == CheckVerdict::Holds, holds, "{outcomes:?}");
            assert_eq!(ledger.verdict() == CheckVerdict::Violated, outcomes.contains(&Violated));
        }
    }

    #[test]
    fn subjects_that_were_not_judged_meet_no_requirement() {
        let ledger = Ledger::from_iter([Passed, Passed, Unknown, Excused]);
        assert_eq!(ledger.to_string(), "2 passed, 1 could not be judged, 1 excused");
        assert_eq!(ledger.requiring(2).verdict(), CheckVerdict::Holds);
        assert_eq!(ledger.requiring(3).verdict(), CheckVerdict::Undecided);
    }
}
