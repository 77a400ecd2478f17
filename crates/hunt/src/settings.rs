//! Draws the settings of a run from those that its adapter lists.
//!
//! As in swarm testing, a run changes a random subset: one extreme value often hides what another
//! would show.

use crate::picker::{Candidate, Efforts};
use fastrand::Rng;
use raftq_harness::adapter::{Adapter, ChosenSettings};
use raftq_harness::workloads::watch::WATCH_PAUSE;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A value is left out if so many clusters have not started with it, and none has.
const FAILED_STARTS_MAX: u8 = 2;

/// What the runs have shown about each value, by its label.
#[derive(Default)]
pub(crate) struct SettingValues {
    started: BTreeSet<String>,
    failed_starts: BTreeMap<String, u8>,
    left_out: BTreeSet<String>,
}

/// A value as a scenario has it.
pub(crate) fn label(name: &str, value: &Value) -> String {
    format!("{name}: {}", value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

/// The values that a scenario has chosen, and the states of its members.
pub(crate) fn labels(scenario: &Value) -> BTreeSet<String> {
    let all = ["settings", "members"].map(|key| scenario["cluster"][key].as_object());
    let all = all.into_iter().flatten().flatten();
    all.map(|(name, value)| label(name, value)).collect()
}

/// The same, with its slow watchers. Those cannot keep a cluster from starting.
pub(crate) fn all_drawn(scenario: &Value) -> BTreeSet<String> {
    let loads = scenario["load"].as_array().into_iter().flatten();
    let pauses = loads.filter_map(|load| load.get(WATCH_PAUSE.key));
    labels(scenario).into_iter().chain(pauses.map(|it| label(WATCH_PAUSE.key, it))).collect()
}

/// The values that an adapter lists.
pub(crate) fn listed(adapter: &Adapter) -> Vec<String> {
    let of_setting = |(name, values): (&str, &[Value])| {
        Vec::from_iter(values.iter().map(|value| label(name, value)))
    };
    adapter.settings().flat_map(of_setting).collect()
}

impl SettingValues {
    /// Changes the setting whose turn it is, and each other one with a chance of one half. Each
    /// gets the value that has had fewest turns.
    pub(crate) fn draw(
        &self,
        adapter: &Adapter,
        efforts: &mut Efforts,
        rng: &mut Rng,
    ) -> ChosenSettings {
        let mut open = Vec::from_iter(adapter.settings());
        let mut drawn = ChosenSettings::new();
        while let Some(picked) = efforts.pick(self.candidates(&open), false, rng) {
            let (name, value) = picked.goal;
            open.retain(|(other, _)| *other != name);
            if drawn.is_empty() || rng.bool() {
                efforts.charge(&picked.key, 1.0);
                drawn.insert(name.into(), value.clone());
            }
        }
        drawn
    }

    fn candidates<'a>(
        &self,
        settings: &[(&'a str, &'a [Value])],
    ) -> Vec<Candidate<(&'a str, &'a Value)>> {
        let all = settings
            .iter()
            .flat_map(|&(name, values)| values.iter().map(move |value| (name, value)));
        let all = all.map(|goal| Candidate { goal, key: label(goal.0, goal.1), weight: 1.0 });
        all.filter(|candidate| !self.left_out.contains(&candidate.key)).collect()
    }

    pub(crate) fn has_started(&mut self, scenario: &Value) {
        self.started.extend(labels(scenario));
    }

    /// The cluster of this scenario has not started. Returns the values that may be the cause.
    pub(crate) fn has_failed(&mut self, scenario: &Value) -> Vec<String> {
        let suspects = Vec::from_iter(&labels(scenario) - &self.started);
        for suspect in &suspects {
            let count = self.failed_starts.entry(suspect.clone()).or_default();
            *count = count.saturating_add(1);
            if *count >= FAILED_STARTS_MAX {
                self.left_out.insert(suspect.clone());
            }
        }
        suspects
    }

    pub(crate) fn is_left_out(&self, label: &str) -> bool {
        self.left_out.contains(label)
    }

    /// No later run has this value. Returns whether that is new.
    pub(crate) fn leave_out(&mut self, label: &str) -> bool {
        self.left_out.insert(label.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn draws(values: &SettingValues, count: usize) -> Vec<Value> {
        let adapter = Adapter::load("etcd").expect("built in");
        let (mut efforts, mut rng) = (Efforts::default(), Rng::with_seed(1));
        let draw = |_| values.draw(&adapter, &mut efforts, &mut rng);
        (0..count).map(draw).map(|it| json!({ "cluster": { "settings": it } })).collect()
    }

    #[test]
    fn each_value_is_drawn_soon_and_each_setting_is_also_left_alone() {
        let all: Vec<_> = draws(&SettingValues::default(), 12).iter().map(labels).collect();
        for (name, values) in Adapter::load("etcd").expect("built in").settings() {
            let has = |run: &BTreeSet<String>, value| run.contains(&label(name, value));
            assert!(values.iter().all(|value| all.iter().any(|run| has(run, value))), "{name}");
            assert!(all.iter().any(|run| !values.iter().any(|value| has(run, value))), "{name}");
        }
    }

    #[test]
    fn only_a_value_that_has_never_started_is_left_out_and_only_at_its_second_failure() {
        let with = |settings: Value| json!({ "cluster": { "settings": settings } });
        let mut values = SettingValues::default();
        values.has_started(&with(json!({ "pre-vote": true })));
        assert_eq!(values.has_failed(&with(json!({ "pre-vote": true }))), [""; 0]);
        let both = with(json!({ "pre-vote": true, "snapshot-count": 10 }));
        for is_left_out in [false, true] {
            assert_eq!(values.has_failed(&both), ["snapshot-count: 10"]);
            assert_eq!(values.is_left_out("snapshot-count: 10"), is_left_out);
        }
        let drawn: BTreeSet<_> = draws(&values, 20).iter().flat_map(labels).collect();
        assert!(drawn.contains("pre-vote: true") && !drawn.contains("snapshot-count: 10"));
    }
}
