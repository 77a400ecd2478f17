//! The scenarios that are one step smaller than another, those that save most first.

use super::episodes::{self, Written, outline};
use super::survivable;
use super::yaml::{self, millis};
use raftq_core::rules::{Table, duration};
use raftq_harness::history::shape::text;
use serde_json::{Value, json};

/// Each with a description that stays the same while other parts change. All are valid, and none
/// makes a correct system violate `check`.
pub(super) fn all(scenario: &Value, check: &str) -> Vec<(String, Value)> {
    let Some(table) = table_of(scenario) else { return Vec::new() };
    let mut all = Reductions { scenario, table, check, found: Vec::new() };
    all.fewer_episodes();
    all.without("rules", "name");
    all.fewer_steps();
    all.without("load", "workload");
    // Steps have no times of their own, and those around them cost nothing.
    let has_steps = !all.table.steps.is_empty();
    if !has_steps {
        all.earlier();
    }
    let nodes = number(&scenario["cluster"]["nodes"]).unwrap_or(0);
    for fewer in [1, 3, 5].into_iter().filter(|it| *it < nodes && !(has_steps && *it == 1)) {
        all.add(format!("with {fewer} of {nodes} nodes"), |it| {
            it["cluster"]["nodes"] = fewer.into();
            let gone: Vec<Value> = (fewer + 1..=nodes).map(|i| format!("n{i}").into()).collect();
            forget(&mut it["rules"], &gone);
        });
    }
    all.fewer("rules", "name", "times");
    if has_steps {
        return all.found;
    }
    all.fewer("load", "workload", "keys");
    all.fewer("load", "workload", "clients");
    all.shorter();
    for unit in [1000, 500, 100] {
        all.step(format!("with times rounded to {}", text(&millis(unit))), true, |it| {
            for key in ["at", "for", "every", "after"] {
                retime(
                    it,
                    key,
                    |ms| if ms <= unit / 2 { ms } else { (ms + unit / 2) / unit * unit },
                );
            }
        });
    }
    all.found
}

/// The rules of a scenario, if it is valid and fits its adapter.
fn table_of(scenario: &Value) -> Option<Table> {
    let scenario = yaml::load(scenario).ok()?;
    if scenario.loads.is_empty() || scenario.adapter.contains('/') {
        scenario.check_adapter(&scenario.load_adapter().ok()?).ok()?;
    }
    Some(scenario.rehearse(Some(raftq_core::wire::protocols::MOST_GENERAL)).ok()?.table)
}

struct Reductions<'s> {
    scenario: &'s Value,
    table: Table,
    check: &'s str,
    found: Vec<(String, Value)>,
}

impl Reductions<'_> {
    fn add(&mut self, what: String, change: impl FnOnce(&mut Value)) {
        self.step(what, false, change);
    }

    /// With `moves_times`, the change may bring rules closer to each other, or make them longer.
    fn step(&mut self, what: String, moves_times: bool, change: impl FnOnce(&mut Value)) {
        let mut changed = self.scenario.clone();
        change(&mut changed);
        if changed == *self.scenario {
            return;
        }
        // Phases without `at` follow each other, so each of them matters.
        let phases = list(&changed["phases"]);
        if phases.iter().all(|phase| phase.get("at").is_some()) {
            let is_used = |phase: &&Value| {
                list(&changed["rules"]).iter().any(|rule| rule["in"] == phase["name"])
            };
            let used: Vec<&Value> = phases.iter().filter(is_used).collect();
            changed["phases"] = json!((!used.is_empty()).then_some(used));
        }
        let is_fair =
            |after: Table| survivable::is_kept(self.check, &self.table, &after, moves_times);
        if table_of(&changed).is_some_and(is_fair) {
            self.found.push((what, changed));
        }
    }

    /// Leaves out halves, quarters and so on of a list.
    fn without(&mut self, key: &str, name: &str) {
        let all = list(&self.scenario[key]);
        let halve = |size: &usize| (*size > 1).then(|| size.div_ceil(2));
        // Two loads may have the same workload.
        let is_clear = |one: &Value| all.iter().filter(|it| it[name] == one[name]).count() == 1;
        let label = |one: &Value| {
            if is_clear(one) { label(one, name) } else { format!("`{}`", yaml::flow(one)) }
        };
        for size in std::iter::successors(Some(all.len().max(1)), halve) {
            for (i, part) in all.chunks(size).enumerate() {
                let names: Vec<String> = part.iter().map(label).collect();
                let rest = [&all[..i * size], &all[i * size + part.len()..]].concat();
                self.add(format!("without {}", names.join(", ")), |it| it[key] = rest.into());
            }
        }
    }

    fn fewer_episodes(&mut self) {
        let all = episodes::split(self.scenario);
        for (i, one) in all.iter().enumerate().filter(|_| all.len() > 1) {
            let rest = [&all[..i], &all[i + 1..]].concat().concat();
            self.add(format!("without the episode {}", outline(one)), |it| {
                it["steps"] = episodes::json(&rest);
            });
        }
    }

    /// Leaves out halves, quarters and so on of the steps.
    fn fewer_steps(&mut self) {
        let all = episodes::read(self.scenario);
        let halve = |size: &usize| (*size > 1).then(|| size / 2);
        for size in std::iter::successors(Some((all.len() / 2).max(1)), halve) {
            for first in (0..all.len()).step_by(size).rev() {
                let gone = first..all.len().min(first + size);
                let rest = episodes::without(&all, &gone);
                // A step can only be expected to commit in the very state that it was written for.
                if rest.len() < all.len() && !rest.iter().any(Written::expects_commit) {
                    self.add(format!("without {}", outline(&all[gone])), |it| {
                        it["steps"] = episodes::json(&rest);
                    });
                }
            }
        }
    }

    fn fewer(&mut self, part: &str, name: &str, key: &str) {
        for (i, one) in list(&self.scenario[part]).iter().enumerate() {
            let Some(now) = number(&one[key]) else { continue };
            for fewer in [1, now.div_ceil(2)].into_iter().filter(|fewer| *fewer < now) {
                self.add(format!("with `{key}: {fewer}` in {}", label(one, name)), |it| {
                    it[part][i][key] = fewer.into();
                    if let ("times", 1, Some(rule)) = (key, fewer, it[part][i].as_object_mut()) {
                        rule.retain(|key, _| !["times", "every"].contains(&key.as_str()));
                    }
                });
            }
        }
    }

    /// Removes the time before the first rule, and after the last.
    fn earlier(&mut self) {
        let (rules, phases) = (list(&self.scenario["rules"]), list(&self.scenario["phases"]));
        let first =
            rules.iter().chain(phases).filter_map(|one| time(&one["at"])).min().unwrap_or(0);
        let has = |rule: &Value, keys: &[&str]| keys.iter().any(|key| !rule[*key].is_null());
        let some_stay = !rules.iter().all(|rule| has(rule, &["at", "in"]));
        for start in
            [500, first / 2].into_iter().filter(|start| *start >= 500 && start + 500 <= first)
        {
            self.step(format!("starting at {start}ms"), some_stay, |it| {
                retime(it, "at", |ms| ms - first + start);
            });
        }
        if rules.iter().any(|rule| rule.get("on").is_none()) {
            // Without `lasts`, a rule that has no end gets a default time.
            let is_endless = !rules.iter().all(|rule| has(rule, &["for", "in"]));
            self.step("ending with the last rule".into(), is_endless, |it| {
                it.get_mut("lasts").map(Value::take);
            });
        }
        for (key, default) in [
            ("lasts", if rules.is_empty() { 10_000 } else { 0 }),
            ("settle", 3000),
            ("warm_up", 1000),
        ] {
            let now = time(&self.scenario[key]).unwrap_or(default);
            for less in
                [500, now / 2000 * 1000].into_iter().filter(|less| (500..now).contains(less))
            {
                self.add(format!("with `{key}: {}`", text(&millis(less))), |it| {
                    it[key] = millis(less);
                });
            }
        }
    }

    fn shorter(&mut self) {
        for (i, rule) in list(&self.scenario["rules"]).iter().enumerate() {
            if let Some(ms) = time(&rule["for"]).filter(|ms| *ms > 1000) {
                let half = millis(ms.div_ceil(1000) * 500);
                self.add(format!("with `for: {}` in {}", text(&half), label(rule, "name")), |it| {
                    it["rules"][i]["for"] = half;
                });
            }
        }
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn label(one: &Value, name: &str) -> String {
    format!("`{}`", text(one.get(name).unwrap_or(one)))
}

fn number(value: &Value) -> Option<u64> {
    text(value).parse().ok()
}

/// In milliseconds; of a range, its middle.
fn time(value: &Value) -> Option<u64> {
    let written = value.as_str()?;
    let (low, high) = written.split_once("..").unwrap_or((written, written));
    Some(duration(low).ok()?.0.midpoint(duration(high).ok()?.0) / 1_000_000)
}

/// Changes one time of all rules and phases.
fn retime(scenario: &mut Value, key: &str, change: impl Fn(u64) -> u64) {
    for part in ["rules", "phases"] {
        for one in scenario.get_mut(part).and_then(Value::as_array_mut).into_iter().flatten() {
            if let Some(ms) = time(&one[key]) {
                one[key] = millis(change(ms));
            }
        }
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
        let mut scenario = json!({
            "cluster": { "adapter": "embedded", "nodes": 5 },
            "load": [{ "workload": "set" }, { "workload": "register", "clients": 9, "keys": 4 }],
            "rules": [
                { "node": "n5", "do": "kill", "at": "1s", "for": "1s" },
                { "between": ["n1", ["n3", "n4"]], "do": "drop", "at": "7s..8s", "for": "3120ms",
                  "every": "9s", "times": 3 },
            ],
            "lasts": "60s",
        });
        let violates = |it: &Value| {
            list(&it["rules"])
                .iter()
                .any(|rule| rule["do"] == "drop" && time(&rule["for"]) > Some(2500))
                && list(&it["load"]).iter().any(|load| number(&load["clients"]) > Some(1))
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
        assert_eq!(yaml::text(&scenario), expected);
    }

    /// The steps that are tried for rules in a cluster of five.
    fn steps(check: &str, rules: &Value) -> Vec<String> {
        let scenario = json!({
            "cluster": { "adapter": "embedded", "nodes": 5 },
            "load": [{ "workload": "set" }],
            "rules": rules,
        });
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
