//! The words for results, the same in `summary.json` and in the output.

use raftq_common::exit_codes::{ENVIRONMENT, HOLDS, NEVER_MATCHED, UNDECIDED, VIOLATED};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

pub use raftq_common::ledger::CheckVerdict;

/// The result of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RunVerdict {
    /// Nothing contradicts what the system promises.
    Holds,
    /// A check was violated.
    Violated,
    /// There is no definite result.
    #[default]
    Undecided,
    /// A rule never matched a packet, so its effect was not tested.
    #[serde(rename = "a rule never matched")]
    NeverMatched,
    /// A problem of the host.
    Failed,
}

impl RunVerdict {
    /// The verdict for an exit code. None for the code of invalid input, and for unknown codes.
    #[must_use]
    pub const fn of(exit_code: u8) -> Option<Self> {
        Some(match exit_code {
            HOLDS => Self::Holds,
            VIOLATED => Self::Violated,
            UNDECIDED => Self::Undecided,
            NEVER_MATCHED => Self::NeverMatched,
            ENVIRONMENT => Self::Failed,
            _ => return None,
        })
    }

    /// The worse of two verdicts. What becomes known after a run can never improve its verdict.
    #[must_use]
    pub fn or_worse(self, other: Self) -> Self {
        std::cmp::max_by_key(self, other, |verdict| match verdict {
            Self::Holds => 0,
            Self::Undecided => 1,
            Self::NeverMatched => 2,
            Self::Failed => 3,
            Self::Violated => 4,
        })
    }

    /// The exit code of a run with this verdict.
    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Holds => HOLDS,
            Self::Violated => VIOLATED,
            Self::Undecided => UNDECIDED,
            Self::NeverMatched => NEVER_MATCHED,
            Self::Failed => ENVIRONMENT,
        }
    }

    /// Its word in files and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Violated => "violated",
            Self::Undecided => "undecided",
            Self::NeverMatched => "a rule never matched",
            Self::Failed => "failed",
        }
    }
}

impl fmt::Display for RunVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_have_the_words_that_output_has() {
        use {CheckVerdict as C, RunVerdict as R};
        for word in [C::Holds, C::Violated, C::Undecided, C::NotMade] {
            assert_eq!(serde_json::json!(word), word.word());
            assert_eq!(format!("{word:10}|").len(), 11, "padded as words are");
        }
        for word in [R::Holds, R::Violated, R::Undecided, R::NeverMatched, R::Failed] {
            assert_eq!(serde_json::json!(word), word.word());
        }
        for invariant in raftq_core::observe::Invariant::ALL {
            assert_eq!(serde_json::json!(invariant), invariant.word());
        }
    }
}
