//! Makes the steps of a scenario fewer: whole episodes, and single steps.

use serde_json::{Value, json};
use std::ops::Range;

fn is_heal(step: &Value) -> bool {
    !step.is_object()
}

/// The steps of each episode, with its `heal`.
pub(super) fn split(scenario: &Value) -> Vec<&[Value]> {
    scenario["steps"].as_array().map_or(Vec::new(), |all| all.split_inclusive(is_heal).collect())
}

/// The scenario with these of its episodes.
pub(super) fn only(scenario: &Value, episodes: Range<usize>) -> Value {
    let mut part = scenario.clone();
    part["steps"] = split(scenario)[episodes].concat().into();
    part
}

/// Whether its steps can be taken again and again.
pub(super) fn can_repeat(scenario: &Value) -> bool {
    scenario["steps"].as_array().and_then(|all| all.last()).is_some_and(is_heal)
        && scenario["rules"].as_array().is_none_or(Vec::is_empty)
}

/// Lets steps only wait for the commits that they expect, so that any of them can be left out.
pub(super) fn expect_nothing(scenario: &mut Value) {
    let steps = scenario.get_mut("steps").and_then(Value::as_array_mut).into_iter().flatten();
    for step in steps.filter_map(Value::as_object_mut) {
        if let Some(commit) = step.remove("expect") {
            step.insert("until".into(), commit);
        }
    }
}

/// The steps without what some of them do and wait for. What these end and name goes to the next
/// step, and `heal` stays.
pub(super) fn without(steps: &[Value], gone: &Range<usize>) -> Vec<Value> {
    let names: Vec<&Value> = steps[gone.clone()].iter().filter_map(|it| it.get("name")).collect();
    let (mut kept, mut ends, mut nodes) = (Vec::new(), Vec::new(), serde_json::Map::new());
    for (i, step) in steps.iter().enumerate() {
        if is_heal(step) {
            kept.push(step.clone());
            ends.clear();
            nodes.clear();
            continue;
        }
        let own = step
            .get("end")
            .map_or(&[][..], |it| it.as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
        ends.extend(own.iter().filter(|name| !names.contains(name)).cloned());
        nodes.extend(step["let"].as_object().cloned().unwrap_or_default());
        if gone.contains(&i) {
            continue;
        }
        let mut step = step.clone();
        step["end"] = match std::mem::take(&mut ends).as_slice() {
            [] => Value::Null,
            [one] => one.clone(),
            all => json!(all),
        };
        step["let"] = json!((!nodes.is_empty()).then(|| std::mem::take(&mut nodes)));
        kept.push(step);
    }
    kept
}

/// Removes what changes nothing: names that no step uses, of steps and of nodes.
pub(super) fn tidy(steps: &mut [Value]) {
    let all = steps.to_vec();
    let is_used = |name: &Value, keys: &[&str]| {
        all.iter().any(|step| keys.iter().any(|key| mentions(&step[*key], name)))
    };
    for step in steps.iter_mut().filter(|step| !is_heal(step)) {
        if !is_used(&step["name"], &["end"]) {
            step["name"] = Value::Null;
        }
        // A name that is not used may still keep a node from being drawn.
        let keys = ["from", "to", "between", "node", "via", "until", "let"];
        let mut names = step["let"].as_object().into_iter().flatten();
        if !names.any(|(name, _)| is_used(&name.as_str().into(), &keys)) {
            step["let"] = Value::Null;
        }
    }
}

fn mentions(value: &Value, name: &Value) -> bool {
    match value {
        Value::Array(all) => all.iter().any(|one| mentions(one, name)),
        Value::Object(all) => all.values().any(|one| mentions(one, name)),
        Value::Null => false,
        other => other == name,
    }
}

#[cfg(test)]
mod tests {
    use super::super::yaml;
    use super::*;

    #[test]
    fn what_a_removed_step_ends_and_names_is_kept() {
        let steps = [
            json!({ "name": "a", "between": ["leader", "rest"], "do": "cut" }),
            json!({ "name": "b", "let": { "x": "leader" }, "do": { "delay": "1ms" } }),
            json!({ "end": ["a", "b"], "let": { "y": "random" }, "for": "1s" }),
            json!({ "node": "x", "do": "kill" }),
            json!("heal"),
        ];
        let mut rest = without(&steps, &(1..3));
        tidy(&mut rest);
        let expected = "optional_steps: true\nsteps:\n  \
                        - { name: a, between: [leader, rest], do: cut }\n  \
                        - { end: a, let: { x: leader, y: random }, node: x, do: kill }\n  - heal\n";
        assert_eq!(yaml::text(&json!({ "steps": rest })), expected);
        assert_eq!(without(&steps, &(0..5)), [json!("heal")]);
    }
}
