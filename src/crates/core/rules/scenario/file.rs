//! A scenario as it was written: the types of its grammar.

use super::Load;
use crate::rules::file::At;
use crate::rules::word::{Word, all_words};
use crate::time::Nanos;
use clap::ValueEnum;
use raftq_common::check::CheckName;
use raftq_common::host_fault::FileSystem;
use raftq_harness::history::function::Workload;
use serde_json::json;
use std::path::PathBuf;

/// A duration and its place.
pub(super) type Duration = At<Nanos>;

/// A whole file.
#[derive(Debug)]
pub(super) struct ScenarioFile {
    pub(super) about: Option<At<String>>,
    pub(super) cluster: ClusterFields,
    pub(super) seed: u64,
    pub(super) loads: Vec<Load>,
    pub(super) warm_up: Option<Duration>,
    pub(super) lasts: Option<Duration>,
    pub(super) settle: Option<Duration>,
    pub(super) rules: RulesAt,
    pub(super) checks: Vec<CheckWord>,
    pub(super) recovers_within: Option<Duration>,
    pub(super) progress_within: Option<Nanos>,
    pub(super) elections: Option<ElectionLimits>,
    pub(super) available_within: Option<Duration>,
}

/// The system under test.
#[derive(Debug)]
pub(super) struct ClusterFields {
    pub(super) adapter: At<String>,
    pub(super) variant: Option<String>,
    pub(super) upgrade_to: Option<String>,
    pub(super) nodes: u32,
    pub(super) topology: TopologyWord,
    pub(super) disk: Option<FileSystem>,
    pub(super) args: Vec<At<String>>,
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

impl Word for FileSystem {
    const WORDS: &'static [(&'static str, Self)] =
        &[("own", Self::Own), ("ext4", Self::Ext4), ("xfs", Self::Xfs)];
}

impl Word for TopologyWord {
    const WORDS: &'static [(&'static str, Self)] = &[
        ("namespaces", Self::Namespaces),
        ("loopback", Self::Loopback),
        ("127", Self::Addresses127),
    ];
}

impl Word for CheckWord {
    const WORDS: &'static [(&'static str, Self)] = &[
        ("default", Self::Default),
        ("linearizable", Self::Named(CheckName::Linearizable)),
        ("durable", Self::Named(CheckName::Durable)),
        ("recovers", Self::Named(CheckName::Recovers)),
        ("rejoins", Self::Named(CheckName::Rejoins)),
        ("available", Self::Named(CheckName::Available)),
        ("invariants", Self::Named(CheckName::Invariants)),
        ("progress", Self::Named(CheckName::Progress)),
        ("elections", Self::Named(CheckName::Elections)),
        ("replicas", Self::Named(CheckName::Replicas)),
        // What `linearizable` is called for these workloads.
        ("isolation", Self::Named(CheckName::Linearizable)),
        ("watch", Self::Named(CheckName::Linearizable)),
        ("lock", Self::Named(CheckName::Linearizable)),
        ("queue", Self::Named(CheckName::Linearizable)),
    ];
}

/// A type of another package as a word of this grammar.
#[derive(Clone, Copy, Debug)]
pub(super) struct WorkloadWord(pub(super) Workload);

impl Word for WorkloadWord {
    const WORDS: &'static [(&'static str, Self)] = &[
        ("register", Self(Workload::Register)),
        ("append", Self(Workload::Append)),
        ("set", Self(Workload::Set)),
        ("counter", Self(Workload::Counter)),
        ("files", Self(Workload::Files)),
        ("txn", Self(Workload::Txn)),
        ("watch", Self(Workload::Watch)),
        ("lock", Self(Workload::Lock)),
        ("queue", Self(Workload::Queue)),
    ];
}

/// The JSON schema of scenario files, for editors. `rules` refers to the schema of rule files.
#[must_use]
pub fn schema() -> String {
    let duration = json!({ "type": "string", "pattern": "^[0-9]", "examples": ["10s", "500ms"] });
    let rules = json!({ "$ref": "../../rules/schema.json#/properties/rules" });
    let whole = |least: u32| json!({ "type": "integer", "minimum": least });
    let load = json!({
        "type": "object", "additionalProperties": false, "required": ["workload"],
        "properties": {
            "workload": { "enum": all_words::<WorkloadWord>() },
            "clients": whole(1), "rate": whole(1), "keys": whole(1), "per_key": whole(1),
            "skew": { "type": "number", "minimum": 0 },
            "mix": { "type": "object", "additionalProperties": whole(0) },
            "txn_size": whole(1), "watchers": whole(1), "watch_for": duration,
            "value_size": { "type": ["string", "integer"], "examples": ["64KiB"] },
            "think": duration, "timeout": duration, "sticky": { "type": "boolean" },
        },
    });
    let cluster = json!({
        "type": "object", "additionalProperties": false, "required": ["adapter"],
        "properties": {
            "adapter": { "type": "string" }, "variant": { "type": "string" }, "nodes": whole(1),
            "upgrade_to": { "type": "string" },
            "topology": { "enum": all_words::<TopologyWord>() },
            "disk": { "enum": all_words::<FileSystem>() },
            "args": { "type": "array", "items": { "type": "string" } },
        },
    });
    let only = |key: &str, value| {
        let properties = json!({ key: value });
        json!({ "type": "object", "additionalProperties": false, "properties": properties })
    };
    let progress = only("within", &duration);
    let elections = json!({
        "type": "object", "additionalProperties": false,
        "properties": {
            "at_most": whole(0), "term_growth": whole(0),
            "from": { "oneOf": [duration, { "const": "healing" }] },
        },
    });
    let words = json!({ "enum": all_words::<CheckWord>() });
    let check =
        json!({ "anyOf": [words, only("progress", &progress), only("elections", &elections)] });
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "raftq scenario",
        "type": "object", "additionalProperties": false, "required": ["cluster", "load"],
        "properties": {
            "about": { "type": "string" }, "cluster": cluster, "seed": whole(0),
            "load": { "oneOf": [load, { "type": "array", "items": load, "minItems": 1 }] },
            "warm_up": duration, "lasts": duration, "settle": duration,
            "groups": { "$ref": "../../rules/schema.json#/properties/groups" },
            "nodes": { "$ref": "../../rules/schema.json#/properties/nodes" },
            "phases": { "$ref": "../../rules/schema.json#/properties/phases" },
            "rules": { "oneOf": [{ "type": "string" }, rules] },
            "checks": { "type": "array", "items": check }, "progress": progress,
            "elections": elections,
            "recovers_within": duration, "available_within": duration,
        },
    });
    serde_json::to_string_pretty(&schema).unwrap_or_default() + "\n"
}
