//! A run that has not begun, as `hunt.json` keeps it.

use crate::attempts::Stretches;
use crate::fault::Fault;
use crate::pairs::attempt::Attempt;
use raftq_common::host_fault::FileSystem;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) scenario: Value,
    /// The moves or pairs of each episode.
    pub(crate) moves: Vec<Vec<String>>,
    /// The goals of each episode.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) goals: Vec<Vec<String>>,
    /// The faults of each episode.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) faults: Vec<BTreeSet<Fault>>,
    #[serde(default, skip_serializing_if = "Stretches::is_empty")]
    pub(crate) stretches: Stretches,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) pairs: Vec<Attempt>,
    /// The name of the violating run that it repeats on a default ext4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) repeats: Option<String>,
}

impl Plan {
    /// Whether its power failures meet raftq's strict disk.
    pub(crate) fn has_strict_disk(&self) -> bool {
        let disk = &self.scenario["cluster"]["disk"];
        disk.is_null() || *disk == json!(FileSystem::Own)
    }

    pub(crate) fn has_default_disk(&self) -> bool {
        self.scenario["cluster"]["disk"] == json!(FileSystem::Ext4Defaults)
    }

    /// Its adapter, with the variants.
    pub(crate) fn variant(&self) -> &str {
        self.scenario["cluster"]["adapter"].as_str().unwrap_or_default()
    }

    pub(crate) fn nodes(&self) -> Option<u64> {
        self.scenario["cluster"]["nodes"].as_u64()
    }
}
