//! The scenarios that are one step smaller than another, those that save most first.

use super::editable_scenario::{Count, EditableScenario, Load, Time, Timed};
use super::episodes::{self, Written, outline};
use super::{survivable, yaml};
use raftq_core::rules::Table;
use serde::Serialize;
use serde_json::{Map, Value, json};

/// Each with a description that stays the same while other parts change. All are valid, and none
/// makes a correct system violate `check`.
pub(super) fn all(scenario: &EditableScenario, check: &str) -> Vec<(String, EditableScenario)> {
    let Some(table) = table_of(scenario) else { return Vec::new() };
    let mut all = Reductions { scenario, table, check, found: Vec::new() };
    all.fewer_episodes();
    all.milder_faults();
    all.default_settings();
    all.without(&scenario.rules, |it| it.name.as_ref(), |it, rest| it.rules = rest);
    all.fewer_steps();
    all.without(&scenario.load, |it| it.workload.as_ref(), |it, rest| it.load = rest);
    // Steps have no times of their own, and those around them cost nothing.
    let has_steps = !scenario.steps.is_empty();
    if !has_steps {
        all.earlier();
    }
    let nodes = scenario.cluster.nodes.as_ref().and_then(Count::get).unwrap_or(0);
    for fewer in [1, 3, 5].into_iter().filter(|it| *it < nodes && !(has_steps && *it == 1)) {
        all.add(format!("with {fewer} of {nodes} nodes"), |it| {
            it.cluster.nodes = Some(Count::of(fewer));
            let gone: Vec<Value> = (fewer + 1..=nodes).map(|i| format!("n{i}").into()).collect();
            let members = it.cluster.members.take().into_iter().flatten();
            let kept: Map<_, _> = members.filter(|it| !gone.contains(&json!(it.0))).collect();
            it.cluster.members = (!kept.is_empty()).then_some(kept);
            it.rules
                .iter_mut()
                .flat_map(|it| it.rest.values_mut())
                .for_each(|it| forget(it, &gone));
        });
    }
    all.fewer_activations();
    if has_steps {
        return all.found;
    }
    all.fewer_of_loads("keys", |it| &mut it.keys);
    all.fewer_of_loads("clients", |it| &mut it.clients);
    all.shorter();
    for unit in [1000, 500, 100] {
        let round = |ms| if ms <= unit / 2 { ms } else { (ms + unit / 2) / unit * unit };
        all.step(format!("with times rounded to {}", Time::of(unit).0), true, |it| {
            for Timed { at, lasts, every, after, .. } in it.rules.iter_mut().chain(&mut it.phases) {
                for time in [at, lasts, every, after] {
                    retime(time, round);
                }
            }
        });
    }
    all.found
}

/// The rules of a scenario, if it is valid and fits its adapter.
fn table_of(scenario: &EditableScenario) -> Option<Table> {
    let scenario = yaml::load(&scenario.json()).ok()?;
    if scenario.loads.is_empty() || scenario.adapter.contains('/') {
        scenario.check_adapter(&scenario.load_adapter().ok()?).ok()?;
    }
    Some(scenario.rehearse(Some(raftq_core::wire::protocols::MOST_GENERAL)).ok()?.table)
}

struct Reductions<'s> {
    scenario: &'s EditableScenario,
    table: Table,
    check: &'s str,
    found: Vec<(String, EditableScenario)>,
}

impl Reductions<'_> {
    fn add(&mut self, what: String, change: impl FnOnce(&mut EditableScenario)) {
        self.step(what, false, change);
    }

    /// With `moves_times`, the change may bring rules closer to each other, or make them longer.
    fn step(
        &mut self,
        what: String,
        moves_times: bool,
        change: impl FnOnce(&mut EditableScenario),
    ) {
        let mut changed = self.scenario.clone();
        change(&mut changed);
        if changed == *self.scenario {
            return;
        }
        // Phases without `at` follow each other, so each of them matters.
        if changed.phases.iter().all(|phase| phase.at.is_some()) {
            changed.phases.retain(|phase| changed.rules.iter().any(|it| it.phase == phase.name));
        }
        let is_fair =
            |after: Table| survivable::is_kept(self.check, &self.table, &after, moves_times);
        if table_of(&changed).is_some_and(is_fair) {
            self.found.push((what, changed));
        }
    }

    /// Leaves out halves, quarters and so on of a list.
    fn without<T: Clone + Serialize>(
        &mut self,
        all: &[T],
        name: fn(&T) -> Option<&String>,
        set: fn(&mut EditableScenario, Vec<T>),
    ) {
        let halve = |size: &usize| (*size > 1).then(|| size.div_ceil(2));
        // Two loads may have the same workload.
        let is_clear = |one: &T| all.iter().filter(|it| name(it) == name(one)).count() == 1;
        let label = |one: &T| label(name(one).filter(|_| is_clear(one)), one);
        for size in std::iter::successors(Some(all.len().max(1)), halve) {
            for (i, part) in all.chunks(size).enumerate() {
                let names: Vec<String> = part.iter().map(label).collect();
                let rest = [&all[..i * size], &all[i * size + part.len()..]].concat();
                self.add(format!("without {}", names.join(", ")), |it| set(it, rest));
            }
        }
    }

    /// A power failure is only to blame if a kill does not do, and so is the first start.
    fn milder_faults(&mut self) {
        if !self.scenario.actions().any(is_power_failure) {
            return;
        }
        self.add("with kills in place of power failures".into(), |scenario| {
            let of_rules = scenario.rules.iter_mut().filter_map(|rule| rule.action.as_mut());
            let all = of_rules.chain(scenario.steps.iter_mut().filter_map(Written::action_mut));
            all.filter(|action| is_power_failure(action))
                .for_each(|action| *action = "kill".into());
        });
        self.add("with the files of the first start synced".into(), |scenario| {
            scenario.cluster.sync_after_start.get_or_insert(true);
        });
    }

    fn default_settings(&mut self) {
        let all = Vec::from_iter(self.scenario.cluster.settings.clone().unwrap_or_default());
        self.without(
            &all,
            |(name, _)| Some(name),
            |it, rest| it.cluster.settings = (!rest.is_empty()).then(|| rest.into_iter().collect()),
        );
    }

    fn fewer_episodes(&mut self) {
        let all = self.scenario.episodes();
        for (i, one) in all.iter().enumerate().filter(|_| all.len() > 1) {
            let rest = [&all[..i], &all[i + 1..]].concat().concat();
            self.add(format!("without the episode {}", outline(one)), |it| it.steps = rest);
        }
    }

    /// Leaves out halves, quarters and so on of the steps.
    fn fewer_steps(&mut self) {
        let all = &self.scenario.steps;
        let halve = |size: &usize| (*size > 1).then(|| size / 2);
        for size in std::iter::successors(Some((all.len() / 2).max(1)), halve) {
            for first in (0..all.len()).step_by(size).rev() {
                let gone = first..all.len().min(first + size);
                let rest = episodes::without(all, &gone);
                // A step can only be expected to commit in the very state that it was written for.
                if rest.len() < all.len() && !rest.iter().any(Written::expects_commit) {
                    self.add(format!("without {}", outline(&all[gone])), |it| it.steps = rest);
                }
            }
        }
    }

    fn fewer_activations(&mut self) {
        for (i, rule) in self.scenario.rules.iter().enumerate() {
            for fewer in fewer(rule.times.as_ref()) {
                let what = format!("with `times: {fewer}` in {}", label(rule.name.as_ref(), rule));
                self.add(what, |it| {
                    it.rules[i].times = (fewer > 1).then(|| Count::of(fewer));
                    it.rules[i].every.take_if(|_| fewer == 1);
                });
            }
        }
    }

    fn fewer_of_loads(&mut self, key: &str, count: fn(&mut Load) -> &mut Option<Count>) {
        for (i, mut load) in self.scenario.load.iter().cloned().enumerate() {
            let name = label(load.workload.as_ref(), &load);
            for fewer in fewer(count(&mut load).as_ref()) {
                self.add(format!("with `{key}: {fewer}` in {name}"), |it| {
                    *count(&mut it.load[i]) = Some(Count::of(fewer));
                });
            }
        }
    }

    /// Removes the time before the first rule, and after the last.
    fn earlier(&mut self) {
        let EditableScenario { rules, phases, .. } = self.scenario;
        let starts = rules.iter().chain(phases).filter_map(|it| it.at.as_ref()?.ms());
        let first = starts.min().unwrap_or(0);
        let some_stay = rules.iter().any(|it| it.at.is_none() && it.phase.is_none());
        for start in [500, first / 2].into_iter().filter(|it| *it >= 500 && it + 500 <= first) {
            self.step(format!("starting at {start}ms"), some_stay, |it| {
                for one in it.rules.iter_mut().chain(&mut it.phases) {
                    retime(&mut one.at, |ms| ms - first + start);
                }
            });
        }
        if rules.iter().any(|rule| rule.on.is_none()) {
            // Without `lasts`, a rule that has no end gets a default time.
            let is_endless = rules.iter().any(|it| it.lasts.is_none() && it.phase.is_none());
            self.step("ending with the last rule".into(), is_endless, |it| it.lasts = None);
        }
        self.shorter_phase("lasts", if rules.is_empty() { 10_000 } else { 0 }, |it| &mut it.lasts);
        self.shorter_phase("settle", 3000, |it| &mut it.settle);
        self.shorter_phase("warm_up", 1000, |it| &mut it.warm_up);
    }

    fn shorter_phase(
        &mut self,
        key: &str,
        default: u64,
        time: fn(&mut EditableScenario) -> &mut Option<Time>,
    ) {
        let now = time(&mut self.scenario.clone()).as_ref().and_then(Time::ms).unwrap_or(default);
        for less in [500, now / 2000 * 1000].into_iter().filter(|less| (500..now).contains(less)) {
            let less = Time::of(less);
            self.add(format!("with `{key}: {}`", less.0), |it| *time(it) = Some(less));
        }
    }

    fn shorter(&mut self) {
        for (i, rule) in self.scenario.rules.iter().enumerate() {
            if let Some(ms) = rule.lasts.as_ref().and_then(Time::ms).filter(|ms| *ms > 1000) {
                let half = Time::of(ms.div_ceil(1000) * 500);
                let what = format!("with `for: {}` in {}", half.0, label(rule.name.as_ref(), rule));
                self.add(what, |it| it.rules[i].lasts = Some(half));
            }
        }
    }
}

fn is_power_failure(action: &Value) -> bool {
    action == "power_failure" || !action["power_failure"].is_null()
}

fn label(name: Option<&String>, one: &impl Serialize) -> String {
    format!("`{}`", name.cloned().unwrap_or_else(|| yaml::flow(&json!(one))))
}

/// The numbers that are tried in place of one.
fn fewer(count: Option<&Count>) -> impl Iterator<Item = u64> + use<> {
    let now = count.and_then(Count::get).unwrap_or(0);
    [1, now.div_ceil(2)].into_iter().filter(move |fewer| *fewer < now)
}

fn retime(time: &mut Option<Time>, change: impl Fn(u64) -> u64) {
    if let Some(ms) = time.as_ref().and_then(Time::ms) {
        *time = Some(Time::of(change(ms)));
    }
}

/// Removes nodes from all lists.
fn forget(value: &mut Value, nodes: &[Value]) {
    match value {
        Value::Array(all) => {
            all.retain(|one| !nodes.contains(one));
            for one in all {
                forget(one, nodes);
            }
        }
        Value::Object(all) => all.values_mut().for_each(|one| forget(one, nodes)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_violation_needs_is_left() {
        let scenario = json!({
            "cluster": { "adapter": "embedded", "nodes": 5 },
            "load": [{ "workload": "set" }, { "workload": "register", "clients": 9, "keys": 4 }],
            "rules": [
                { "node": "n5", "do": "kill", "at": "1s", "for": "1s" },
                { "between": ["n1", ["n3", "n4"]], "do": "drop", "at": "7s..8s", "for": "3120ms",
                  "every": "9s", "times": 3 },
            ],
            "lasts": "60s",
        });
        let mut scenario = EditableScenario::read(&scenario).expect("a scenario");
        let is_long = |it: &Timed| it.lasts.as_ref().and_then(Time::ms) > Some(2500);
        let violates = |it: &EditableScenario| {
            it.rules.iter().any(|rule| rule.action == Some("drop".into()) && is_long(rule))
                && it.load.iter().any(|load| load.clients.as_ref().and_then(Count::get) > Some(1))
        };
        while let Some((_, next)) =
            all(&scenario, "durable").into_iter().find(|(_, it)| violates(it))
        {
            scenario = next;
        }
        let expected = "\
cluster: { adapter: embedded, nodes: 3 }
load:
  - { workload: register, clients: 2, keys: 1 }
warm_up: 500ms
rules:
  - { between: [n1, [n3]], do: drop, at: 500ms, for: 3s }
settle: 500ms
";
        assert_eq!(scenario.file(None), expected);
    }

    #[test]
    fn a_power_failure_and_the_first_start_are_only_kept_if_they_are_needed() {
        let steps = json!([{ "node": "any", "do": "power_failure", "for": "25ms" }, "heal"]);
        let load = json!([{ "workload": "set" }]);
        let tree = json!({ "cluster": { "adapter": "embedded" }, "load": load, "steps": steps });
        let scenario = EditableScenario::read(&tree).expect("a scenario");
        let families = all(&scenario, "durable")
            .into_iter()
            .map(|(_, smaller)| crate::blame::family(&crate::blame::of_scenario(&smaller)));
        assert_eq!(Vec::from_iter(families.take(2)), ["kill", "power_failure"]);
    }

    #[test]
    fn only_the_settings_that_matter_are_left() {
        let settings = json!({ "backend-batch-limit": 1, "pre-vote": true, "snapshot-count": 10 });
        let scenario = json!({
            "cluster": { "adapter": "etcd", "settings": settings },
            "load": [{ "workload": "set" }],
        });
        let mut scenario = EditableScenario::read(&scenario).expect("a scenario");
        let violates = |it: &EditableScenario| it.json()["cluster"]["settings"]["pre-vote"] == true;
        while let Some((_, next)) =
            all(&scenario, "durable").into_iter().find(|(_, it)| violates(it))
        {
            scenario = next;
        }
        assert_eq!(scenario.json()["cluster"]["settings"], json!({ "pre-vote": true }));
    }

    /// The steps that are tried for rules in a cluster of five.
    fn steps(check: &str, rules: &Value) -> Vec<String> {
        let scenario = json!({
            "cluster": { "adapter": "embedded", "nodes": 5 },
            "load": [{ "workload": "set" }],
            "rules": rules,
        });
        let scenario = EditableScenario::read(&scenario).expect("a scenario");
        let steps: Vec<_> = all(&scenario, check).into_iter().map(|(what, _)| what).collect();
        assert!(!steps.is_empty(), "{rules} is valid");
        steps
    }

    #[test]
    fn a_cluster_keeps_the_nodes_that_a_correct_system_needs() {
        let once = |node: Value, action| json!({ "node": node, "do": action, "at": "1s" });
        let kill = |node: Value| json!({ "node": node, "do": "kill", "at": "1s", "for": "2s" });
        let cut = |side: Value| json!({ "between": [side, "rest"], "do": "drop", "for": "2s" });
        let (leader, two) = (|| json!("leader"), || json!(["n1", "n2"]));
        let often = json!({
            "node": "random", "do": "wipe", "at": "1s", "for": "10ms", "every": "1s", "times": 2,
        });
        for (check, rules, expected) in [
            ("durable", json!([]), vec![1, 3]),
            ("durable", json!([once(leader(), "wipe")]), vec![3]),
            ("durable", json!([once(two(), "wipe")]), vec![]),
            ("durable", json!([once(leader(), "wipe"), cut(json!("n2"))]), vec![]),
            ("durable", json!([often]), vec![]),
            ("durable", json!([kill(two())]), vec![3]),
            ("available", json!([kill(json!("n1"))]), vec![3]),
            ("available", json!([kill(two())]), vec![]),
            ("available", json!([kill(json!("random 2 followers"))]), vec![]),
            ("available", json!([kill(json!("n1")), kill(json!("n2"))]), vec![]),
            ("available", json!([cut(json!("n1"))]), vec![3]),
            ("available", json!([cut(leader())]), vec![3]),
            ("available", json!([cut(two())]), vec![]),
            ("available", json!([cut(json!("random 2 followers"))]), vec![]),
            ("available", json!([{ "between": ["n1", ["n2", "n3"]], "do": "drop" }]), vec![]),
        ] {
            let steps = steps(check, &rules);
            let is_tried = |nodes: &u32| steps.contains(&format!("with {nodes} of 5 nodes"));
            let tried: Vec<u32> = [1, 3].into_iter().filter(is_tried).collect();
            assert_eq!(tried, expected, "{check}: {rules}");
        }
    }

    #[test]
    fn rules_that_spare_a_correct_system_stay_as_they_are() {
        let bridge = json!([
            { "name": "a", "between": ["n1", "n2"], "do": "accept", "at": "1s", "for": "2600ms" },
            { "name": "b", "between": ["n1", "rest"], "do": "drop", "at": "1s", "for": "2600ms" },
        ]);
        let restarted = json!([
            { "name": "b", "node": "n1", "do": "kill", "at": "1s" },
            { "name": "a", "node": "n1", "do": "start", "at": "2400ms" },
            { "name": "c", "node": "n2", "do": "kill", "at": "4s", "for": "1s" },
        ]);
        for (rules, step) in [
            (&bridge, "without `a`"),
            (&bridge, "with `for: 1500ms` in `a`"),
            (&bridge, "with times rounded to 1s"),
            (&restarted, "without `a`"),
            (&restarted, "with times rounded to 1s"),
        ] {
            let is_tried = |check| steps(check, rules).iter().any(|it| it == step);
            assert!(is_tried("linearizable") && !is_tried("available"), "{step}: {rules}");
        }
        assert!(steps("available", &bridge).contains(&"without `b`".to_owned()));
    }
}
