//! The faults of a hunt, as `--without` names them, and what is known of each.

use clap::ValueEnum;
use clap::builder::PossibleValue;
use raftq_harness::adapter::Admin;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[value(rename_all = "snake_case")]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    Cut,
    Reject,
    OneWay,
    Bridge,
    Delay,
    Loss,
    Hold,
    Late,
    NewLeader,
    SplitVote,
    Progress,
    Idle,
    Audit,
    Kill,
    Crash,
    Stop,
    Pause,
    KillAfterWrite,
    KillOften,
    PowerFailure,
    // A power failure in a run whose first start is not synced.
    FirstStart,
    // Power failures on raftq's strict disk.
    StrictDisk,
    FailedSync,
    SlowDisk,
    HangingDisk,
    Clock,
    Cpu,
    Transfer,
    Compact,
    Defragment,
    Replace,
    Learner,
    Upgrade,
    Reset,
    LongCut,
    TornWrite,
    FailedWrite,
    FullDisk,
    FilePoint,
    LargeValues,
    Bandwidth,
    Burst,
    Call,
    // A node that is no voter for a whole run.
    Members,
}

/// What a fault needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Needs {
    Nothing,
    Root,
    Calls(&'static [Admin]),
    OwnCalls,
    SecondRelease,
}

/// The names of all faults.
#[must_use]
pub fn names() -> Vec<PossibleValue> {
    Fault::all().filter_map(|fault| fault.to_possible_value()).collect()
}

/// Faults in a line, in alphabetical order.
pub(super) fn list(faults: impl IntoIterator<Item = Fault>) -> String {
    let mut all: Vec<String> = faults.into_iter().map(|fault| fault.to_string()).collect();
    all.sort();
    all.join(", ")
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

impl Fault {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        Self::value_variants().iter().copied()
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::from_str(name, true).ok()
    }

    pub(super) const fn needs(self) -> Needs {
        use Admin::{Add, AddLearner, Compact, Defragment, Promote, Remove, Transfer};
        match self {
            Self::PowerFailure
            | Self::FirstStart
            | Self::StrictDisk
            | Self::FailedSync
            | Self::TornWrite
            | Self::FailedWrite
            | Self::FullDisk
            | Self::FilePoint
            | Self::SlowDisk
            | Self::HangingDisk
            | Self::Clock
            | Self::Cpu => Needs::Root,
            Self::Transfer => Needs::Calls(&[Transfer]),
            Self::Compact => Needs::Calls(&[Compact]),
            Self::Defragment => Needs::Calls(&[Defragment]),
            Self::Replace => Needs::Calls(&[Remove, Add]),
            Self::Learner => Needs::Calls(&[Remove, Add, AddLearner, Promote]),
            Self::Members => Needs::Calls(&[Remove]),
            Self::Call => Needs::OwnCalls,
            Self::Upgrade => Needs::SecondRelease,
            _ => Needs::Nothing,
        }
    }

    /// The fault of which it is a form, so that `--without` leaves out both.
    pub(super) const fn base(self) -> Option<Self> {
        match self {
            Self::FirstStart | Self::StrictDisk | Self::TornWrite => Some(Self::PowerFailure),
            Self::FilePoint => Some(Self::HangingDisk),
            Self::FailedWrite | Self::FullDisk => Some(Self::FailedSync),
            Self::Members => Some(Self::Replace),
            Self::LongCut => Some(Self::Cut),
            Self::Bandwidth => Some(Self::Delay),
            _ => None,
        }
    }

    /// Whether it leaves nothing behind when it ends, so that a majority can go on at once.
    pub(super) fn is_transient(self) -> bool {
        match self {
            Self::PowerFailure | Self::Transfer | Self::Compact => true,
            Self::Loss | Self::LongCut | Self::Stop => false,
            _ => self.needs() == Needs::Nothing,
        }
    }

    /// Whether it starts a node without its data.
    pub(super) const fn wipes(self) -> bool {
        matches!(self, Self::Replace | Self::Learner)
    }

    /// Whether it ends a process, also in a cluster that raftq did not start.
    pub(super) const fn ends_process(self) -> bool {
        matches!(
            self,
            Self::Kill | Self::Crash | Self::Stop | Self::KillAfterWrite | Self::KillOften
        )
    }

    /// Whether it makes no sense for a system that stores nothing.
    pub(super) fn needs_storage(self) -> bool {
        let is_of_host = self.needs() == Needs::Root;
        self.ends_process() || (is_of_host && !matches!(self, Self::Clock | Self::Cpu))
    }
}
