//! A scenario as it was written: the types of its grammar.

use super::Load;
use crate::rules::file::At;
use crate::rules::word::{Word, all_words};
use crate::time::Nanos;
use clap::ValueEnum;
use raftq_common::host_fault::FileSystem;
use raftq_common::workload::Workload;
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

/// What is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CheckWord {
    /// Each client call took effect at one moment between the call and its response.
    Linearizable,
    /// Everything that was acknowledged is still there at the end.
    Durable,
    /// Writes succeed again soon after all faults have ended.
    Recovers,
    /// Writes succeeded all the time, without a longer gap than in the undisturbed system.
    Available,
    /// Raft's invariants, as far as they can be checked on the wire.
    Invariants,
    /// During a partition, nodes that reach a majority accept writes.
    Progress,
    /// All nodes have the same data at the end.
    Replicas,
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
        ("linearizable", Self::Linearizable),
        ("durable", Self::Durable),
        ("recovers", Self::Recovers),
        ("available", Self::Available),
        ("invariants", Self::Invariants),
        ("progress", Self::Progress),
        ("replicas", Self::Replicas),
        // What `linearizable` is called for these workloads.
        ("isolation", Self::Linearizable),
        ("watch", Self::Linearizable),
        ("lock", Self::Linearizable),
        ("queue", Self::Linearizable),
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
    let check =
        json!({ "oneOf": [{ "enum": all_words::<CheckWord>() }, only("progress", &progress)] });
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
            "recovers_within": duration, "available_within": duration,
        },
    });
    serde_json::to_string_pretty(&schema).unwrap_or_default() + "\n"
}
