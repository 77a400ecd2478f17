//! A scenario as it was written: the types of its grammar.

use super::Load;
use clap::ValueEnum;
use raftq_common::check::CheckName;
use raftq_common::host_fault::FileSystem;
use raftq_common::time::Nanos;
use raftq_core::rules::{At, Probe};
use raftq_core::yaml::word::Word;
use raftq_harness::workloads;
use std::path::PathBuf;

/// A duration and its place.
pub(super) type Duration = At<Nanos>;

/// A whole file.
#[derive(Debug)]
pub(super) struct ScenarioFile {
    pub(super) about: Option<At<String>>,
    pub(super) find: Option<crate::find::Find>,
    pub(super) cluster: ClusterFields,
    pub(super) seed: u64,
    pub(super) loads: Vec<Load>,
    pub(super) warm_up: Option<Duration>,
    pub(super) lasts: Option<Duration>,
    pub(super) settle: Option<Duration>,
    pub(super) rules: RulesAt,
    pub(super) checks: Vec<CheckWord>,
    pub(super) require: Vec<crate::situation::Situation>,
    pub(super) recovers_within: Option<Duration>,
    pub(super) progress_within: Option<Nanos>,
    pub(super) elections: Option<ElectionLimits>,
    pub(super) available_within: Option<Duration>,
    pub(super) probe: Option<Probe>,
}

/// The system under test.
#[derive(Debug)]
pub(super) struct ClusterFields {
    pub(super) adapter: At<String>,
    pub(super) variant: Option<String>,
    pub(super) program: Option<String>,
    pub(super) upgrade_to: Option<String>,
    pub(super) group: Option<String>,
    pub(super) optional: Vec<String>,
    pub(super) protocol: Option<raftq_core::wire::Protocol>,
    pub(super) default_protocol: Option<String>,
    pub(super) nodes: u32,
    pub(super) topology: TopologyWord,
    pub(super) disk: Option<FileSystem>,
    pub(super) sync_after_start: bool,
    pub(super) args: Vec<At<String>>,
    pub(super) settings: raftq_harness::adapter::ChosenSettings,
    pub(super) settings_at: Option<raftq_core::yaml::diagnostic::Span>,
    pub(super) members: Vec<super::members::Member>,
}

/// Where the rules are.
#[derive(Clone, Debug)]
pub(super) enum RulesAt {
    /// In the scenario.
    Here,
    /// In a separate file.
    File(PathBuf),
}

/// Where the nodes run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum TopologyWord {
    /// One network namespace for each node, behind a bridge.
    #[default]
    Namespaces,
    /// All on 127.0.0.1 in one namespace, with different ports.
    Loopback,
    /// All on one loopback interface, with addresses from 127.0.0.1 up.
    #[value(name = "127")]
    Addresses127,
}

/// A word in `checks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckWord {
    /// The checks of a scenario without `checks`.
    Default,
    /// One check.
    Named(CheckName),
}

impl CheckWord {
    pub(super) fn named(self) -> Option<CheckName> {
        match self {
            Self::Default => None,
            Self::Named(check) => Some(check),
        }
    }
}

/// The limits of the check `elections`. At least one is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionLimits {
    /// How many leaders may be elected.
    pub at_most: Option<u64>,
    /// By how much the term may grow.
    pub term_growth: Option<u64>,
    /// From when both are counted.
    pub from: CountedFrom,
}

/// From when elections are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CountedFrom {
    /// From this time of the rules' clock.
    Time(Nanos),
    /// From the end of the last fault.
    Healing,
}

impl Word for TopologyWord {
    const WORDS: &'static [(&'static str, Self)] = &[
        ("namespaces", Self::Namespaces),
        ("loopback", Self::Loopback),
        ("127", Self::Addresses127),
    ];
}

/// The words of `disk`.
pub(super) const DISKS: [(&str, FileSystem); 4] = [
    ("own", FileSystem::Own),
    ("ext4", FileSystem::Ext4),
    ("ext4_defaults", FileSystem::Ext4Defaults),
    ("xfs", FileSystem::Xfs),
];

/// The words of `checks`. The check of a workload is another name for `linearizable`.
pub(super) fn check_words() -> impl Iterator<Item = (&'static str, CheckWord)> + Clone {
    use CheckName::{
        Available, Durable, Elections, Invariants, Linearizable, Progress, Recovers, Rejoins,
        Replicas,
    };
    const GENERAL: &[CheckName] = &[
        Linearizable,
        Durable,
        Recovers,
        Rejoins,
        Available,
        Invariants,
        Progress,
        Elections,
        Replicas,
    ];
    let own = workloads::ALL.iter().map(|workload| &workload.description().check);
    let named = GENERAL.iter().chain(own.filter(|check| !GENERAL.contains(check)));
    let named = named.map(|check| (check.word(), CheckWord::Named(check.asked_as())));
    std::iter::once(("default", CheckWord::Default)).chain(named)
}
