//! A scenario as `shrink` and `retest` change it. What they do not change stays as it was written.

use super::episodes::{self, Written};
use super::yaml;
use raftq_common::Error;
use raftq_core::rules::table::steps::STEPS_MAX;
use raftq_harness::history::shape::text;
use raftq_scenario::Find;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::ops::Range;
use std::path::Path;

pub(super) use super::written_time::Time;

/// No load is made busier than so many requests per second.
const RATE_MAX: u64 = 2_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct EditableScenario {
    pub(super) about: Option<String>,
    pub(super) cluster: Cluster,
    pub(super) seed: Option<Count>,
    pub(super) load: Vec<Load>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) phases: Vec<Timed>,
    pub(super) rules: Vec<Timed>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) steps: Vec<Written>,
    pub(super) rounds: Option<Count>,
    pub(super) warm_up: Option<Time>,
    pub(super) lasts: Option<Time>,
    pub(super) settle: Option<Time>,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Cluster {
    pub(super) adapter: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    program: Option<String>,
    pub(super) nodes: Option<Count>,
    pub(super) sync_after_start: Option<bool>,
    pub(super) settings: Option<raftq_harness::adapter::ChosenSettings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) members: Option<Map<String, Value>>,
    protocol: Option<Value>,
    default_protocol: Option<String>,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Load {
    pub(super) workload: Option<String>,
    pub(super) clients: Option<Count>,
    pub(super) keys: Option<Count>,
    pub(super) timeout: Option<Time>,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

/// A rule, or a phase.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Timed {
    pub(super) name: Option<String>,
    #[serde(rename = "in")]
    pub(super) phase: Option<String>,
    pub(super) on: Option<Value>,
    #[serde(rename = "do")]
    pub(super) action: Option<Value>,
    pub(super) at: Option<Time>,
    #[serde(rename = "for")]
    pub(super) lasts: Option<Time>,
    pub(super) every: Option<Time>,
    pub(super) after: Option<Time>,
    pub(super) times: Option<Count>,
    /// Its nodes and conditions.
    #[serde(flatten)]
    pub(super) rest: Map<String, Value>,
}

/// A number, or a word such as `unlimited`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Value")]
pub(super) struct Count(String);

impl From<Value> for Count {
    fn from(written: Value) -> Self {
        Self(text(&written))
    }
}

impl Count {
    pub(super) fn of(number: u64) -> Self {
        Self(number.to_string())
    }

    pub(super) fn get(&self) -> Option<u64> {
        self.0.parse().ok()
    }
}

impl EditableScenario {
    /// Reads the tree of a scenario.
    pub(super) fn read(tree: &Value) -> Result<Self, Error> {
        let mut all = tree.as_object().cloned().unwrap_or_default();
        all.retain(|_, value| !value.is_null());
        for key in ["load", "phases", "rules", "steps"] {
            all.get_mut(key)
                .into_iter()
                .filter(|it| !it.is_array())
                .for_each(|it| *it = json!([it]));
        }
        let read = serde_json::from_value(all.into());
        read.map_err(|e| Error::input(format!("raftq cannot change this scenario: {e}")))
    }

    pub(super) fn json(&self) -> Value {
        let mut tree = json!(self);
        if self.rules.is_empty() && !self.steps.is_empty() {
            tree["rules"].take();
        }
        tree
    }

    /// The text of a file that the user keeps. Its paths start at the working directory.
    pub(super) fn file(&self, find: Option<&Find>) -> String {
        let (mut own, here) = (self.clone(), std::env::current_dir().unwrap_or_default());
        let Cluster { adapter, program, default_protocol, .. } = &mut own.cluster;
        for path in default_protocol.iter_mut().chain(program).chain([adapter]) {
            if let Ok(below) = Path::new(path).strip_prefix(&here) {
                *path = format!("./{}", below.display());
            }
        }
        let mut tree = own.json();
        tree["find"] = find.map(Find::json).into();
        yaml::text(&tree)
    }

    /// Replaces the copy of a hunt's proposal by its file, which the user may correct. That file
    /// would check the invariants that the hunt has left out.
    pub(super) fn refer_to(&mut self, proposal: &Path) {
        if let Ok(path) = proposal.canonicalize()
            && self.cluster.protocol.take_if(|it| it["unchecked"].is_null()).is_some()
        {
            self.cluster.default_protocol = Some(path.display().to_string());
        }
    }

    /// The steps of each episode, with its `heal`.
    pub(super) fn episodes(&self) -> Vec<&[Written]> {
        self.steps.split_inclusive(|step| *step == Written::Heal).collect()
    }

    /// With only these of its episodes.
    pub(super) fn only(&self, episodes: Range<usize>) -> Self {
        Self { steps: self.episodes()[episodes].concat(), ..self.clone() }
    }

    /// Whether its steps can be taken again and again.
    pub(super) fn can_repeat(&self) -> bool {
        self.steps.last() == Some(&Written::Heal) && self.rules.is_empty()
    }

    /// With so many rounds, if its steps can be repeated.
    pub(super) fn with_rounds(mut self, rounds: u64) -> Self {
        if self.can_repeat() {
            let rounds = rounds.min((STEPS_MAX / 2 / self.steps.len()).max(1) as u64);
            self.rounds = (rounds > 1).then(|| Count::of(rounds));
        }
        self
    }

    pub(super) fn with_seed(&self, seed: u64) -> Self {
        Self { seed: Some(Count::of(seed)), ..self.clone() }
    }

    /// What its rules and steps do.
    pub(super) fn actions(&self) -> impl Iterator<Item = &Value> {
        let of_rules = self.rules.iter().filter_map(|it| it.action.as_ref());
        of_rules.chain(self.steps.iter().filter_map(Written::action))
    }

    /// The same cluster and clients without a fault, and with only the usual checks.
    pub(super) fn control(&self, lasts: Time) -> Self {
        let Self { cluster, load, warm_up, settle, .. } = self.clone();
        Self { cluster, load, warm_up, settle, lasts: Some(lasts), ..Self::default() }
    }

    /// With so many times the rate of each load that has one.
    pub(super) fn busier(mut self, times: u64) -> Self {
        for rate in self.load.iter_mut().filter_map(|load| load.rest.get_mut("rate")) {
            if let Ok(own @ 1..RATE_MAX) = text(rate).parse::<u64>() {
                *rate = (own * times).min(RATE_MAX).into();
            }
        }
        self
    }

    /// Without what only a hunt needs.
    pub(super) fn finished(mut self) -> Self {
        if !self.steps.is_empty() {
            episodes::remove_unused_names(&mut self.steps);
            self.seed = None;
        }
        self
    }
}
