//! A run that has not begun, as `hunt.json` keeps it.

use crate::attempts::Stretches;
use crate::editable_scenario::EditableScenario;
use crate::fault::Fault;
use crate::pairs::attempt::Attempt;
use crate::yaml;
use raftq_common::Error;
use raftq_common::host_fault::FileSystem;
use raftq_core::wire::protocols::MOST_GENERAL;
use raftq_nemesis::cluster_host::check_offered;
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
    /// How often that run has been repeated with this one.
    #[serde(default)]
    pub(crate) repetitions: usize,
}

/// What the options of a hunt allow its plans to do.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scope {
    pub(crate) faults: BTreeSet<Fault>,
    /// The words of `--moves`.
    pub(crate) moves: Vec<String>,
    /// Whether runs have the short timeouts of the variant `quick`.
    pub(crate) is_quick: bool,
    /// Whether only a minority of the nodes may be down at a time.
    pub(crate) spares_majority: bool,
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

    /// Fails unless its adapter has all settings and requests that it needs.
    pub(crate) fn check_adapter(&self) -> Result<(), Error> {
        let scenario = yaml::load(&self.scenario)?;
        let adapter = scenario.load_adapter()?;
        scenario.check_adapter(&adapter)?;
        check_offered(&scenario.rehearse(Some(MOST_GENERAL))?.table, &adapter).map_err(Error::input)
    }

    /// With only its first episodes, which count for no goal. Steps beside rules stay as they are.
    pub(crate) fn first(&self, count: usize) -> Self {
        let mut part = Self { goals: Vec::new(), ..self.clone() };
        if let Ok(whole) = EditableScenario::read(&self.scenario)
            && whole.can_repeat()
            && (1..=self.moves.len()).contains(&count)
        {
            part.scenario = whole.only(0..count).json();
            part.moves.truncate(count);
            part.faults.truncate(count);
            part.pairs.retain(|pair| pair.episode < count);
        }
        part
    }

    /// Its adapter, with the variants.
    pub(crate) fn variant(&self) -> &str {
        self.scenario["cluster"]["adapter"].as_str().unwrap_or_default()
    }

    pub(crate) fn nodes(&self) -> Option<u64> {
        self.scenario["cluster"]["nodes"].as_u64()
    }
}
