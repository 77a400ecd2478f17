//! The checks that a run can ask for and report.

use crate::keyword::Keyword;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A check, as `docs/checks.md` describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CheckName {
    /// Each operation took effect at one moment between its request and its response.
    Linearizable,
    /// Everything that was acknowledged is still there at the end.
    Durable,
    /// Reads that may be stale return only values that were written.
    #[serde(rename = "stale reads")]
    StaleReads,
    /// The first write of the run still exists.
    Data,
    /// All nodes have the same data at the end.
    Replicas,
    /// Writes succeed again after healing, and go on succeeding.
    Recovers,
    /// Every member runs, follows the leader and has caught up at the end.
    Rejoins,
    /// Writes succeeded during the whole fault phase.
    Available,
    /// Nodes that reach a majority took writes during each partition or outage.
    Progress,
    /// There were no more elections and terms than the scenario allows.
    Elections,
    /// The user's application was never down for longer than its limit.
    Downtime,
    /// No node exited without a fault that can end a process.
    Processes,
    /// No message contradicts Raft.
    Invariants,
    /// The check that a workload brings with it, such as `isolation`.
    #[serde(untagged)]
    OfWorkload(Keyword),
}

impl CheckName {
    /// The check of a workload.
    #[must_use]
    pub const fn of_workload(name: &str) -> Self {
        Self::OfWorkload(Keyword::new(name))
    }

    /// Its name in files and in output.
    #[must_use]
    pub fn word(&self) -> &str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Durable => "durable",
            Self::StaleReads => "stale reads",
            Self::Data => "data",
            Self::Replicas => "replicas",
            Self::Recovers => "recovers",
            Self::Rejoins => "rejoins",
            Self::Available => "available",
            Self::Progress => "progress",
            Self::Elections => "elections",
            Self::Downtime => "downtime",
            Self::Processes => "processes",
            Self::Invariants => "invariants",
            Self::OfWorkload(name) => name.as_str(),
        }
    }

    /// The check in a scenario's `checks` that asks for this one.
    #[must_use]
    pub const fn asked_as(self) -> Self {
        match self {
            Self::StaleReads | Self::OfWorkload(_) => Self::Linearizable,
            other => other,
        }
    }

    /// Whether it is about how soon the system does something. A fault that raftq left in place can
    /// violate such a check in a correct system.
    #[must_use]
    pub const fn is_about_time(self) -> bool {
        matches!(
            self,
            Self::Recovers
                | Self::Rejoins
                | Self::Available
                | Self::Progress
                | Self::Elections
                | Self::Downtime
        )
    }
}

impl fmt::Display for CheckName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}
