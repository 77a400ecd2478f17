//! What raftq did not see or did not do in a run, and which results depend on it.

use raftq_common::check::CheckName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Something that raftq did not see or did not do.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Gap {
    /// What is missing.
    pub missing: Missing,
    /// Why, as a sentence.
    pub cause: String,
    /// The earliest time of the gap, in seconds on the rules' clock.
    pub from_s: f64,
    /// The latest time of the gap, in seconds on the rules' clock.
    pub to_s: f64,
}

/// The evidence or action that is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Missing {
    /// raftq or its host failed.
    Control,
    /// A host of the fleet was lost.
    Host,
    /// The user ended the run early.
    RestOfRun,
    /// A rule or a step never acted.
    Match,
    /// Packets of a node or of a peer port were not seen.
    Node,
    /// Packets passed the rules unseen, or were lost.
    Packets,
    /// Raft messages were not read or not judged.
    Messages,
    /// Starts and ends of rules were not reported.
    Events,
    /// A fault was not applied, or did not reach the program.
    Fault,
    /// A situation that the scenario requires was not seen.
    Situation,
    /// The remaining steps were left out.
    Steps,
    /// A fault was not undone, or did more than its rule says.
    Healing,
    /// A member of a running cluster is not back, or has lost its vote.
    Members,
    /// The stop condition has ended the faults in a running cluster.
    Commits,
    /// A fault has destroyed the data of a node, or that is not in its data directory.
    Data,
    /// It is unknown whether a fault caused the exit of a node.
    ExitCause,
    /// Operations are missing in a history, or no client got a response.
    History,
    /// Keys were not read at the end.
    FinalReads,
    /// No check was made.
    Checks,
    /// The program was replaced during the run, so it is unknown which build was tested.
    Program,
}

impl Gap {
    /// A gap between two times on the rules' clock, in seconds.
    #[must_use]
    pub fn new(missing: Missing, cause: impl Into<String>, (from_s, to_s): (f64, f64)) -> Self {
        Self { missing, cause: cause.into(), from_s, to_s }
    }
}

/// The lines with which a result begins if a running cluster was harmed. Otherwise empty.
#[must_use]
pub fn for_operator(gaps: &[Gap]) -> String {
    let first = |missing| gaps.iter().find(|gap| gap.missing == missing);
    let all = [Missing::Commits, Missing::Members].into_iter().filter_map(first);
    all.fold(String::new(), |text, gap| text + "raftq: " + &gap.cause + "\n")
}

impl Missing {
    /// Whether no run holds with such a gap. Other gaps matter through the checks that they hide.
    pub(super) fn prevents_holds(self) -> bool {
        !matches!(self, Self::Messages | Self::Data)
    }

    /// Whether the gap may hide a violation of this check.
    pub(super) fn hides(self, check: CheckName) -> bool {
        match self {
            Self::Messages => matches!(check, CheckName::Invariants | CheckName::Elections),
            Self::Host => check.is_about_time() || check == CheckName::Invariants,
            Self::Node => check == CheckName::Invariants,
            Self::FinalReads => check == CheckName::Durable,
            Self::Control
            | Self::RestOfRun
            | Self::Match
            | Self::Packets
            | Self::Events
            | Self::Fault
            | Self::Situation
            | Self::Steps
            | Self::Healing
            | Self::Members
            | Self::Commits
            | Self::Data
            | Self::ExitCause
            | Self::History
            | Self::Program
            | Self::Checks => false,
        }
    }

    /// Whether the gap may make a correct system violate this check.
    pub(super) fn explains(self, check: CheckName) -> bool {
        self == Self::Data || (matches!(self, Self::Host | Self::Healing) && check.is_about_time())
    }
}
