//! Makes the steps of a scenario fewer: whole episodes, and single steps.

use super::step::one_or_list;
use super::yaml;
use serde_json::{Map, Value, json};
use std::ops::Range;

/// A step of any scenario, also one that a user has written.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Written {
    Heal,
    Step(Parts),
}

/// What ties a step to the others, and the rest of it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Parts {
    name: Option<Value>,
    /// The names of the steps that it ends.
    ends: Vec<Value>,
    /// The names that it gives to nodes.
    names: Map<String, Value>,
    /// The commit that has to come.
    expects: Option<Value>,
    /// What it does and waits for.
    rest: Map<String, Value>,
}

impl Written {
    fn read(step: &Value) -> Self {
        let Some(mut rest) = step.as_object().cloned() else { return Self::Heal };
        rest.retain(|_, value| !value.is_null());
        let [name, ends, names, expects] =
            ["name", "end", "let", "expect"].map(|it| rest.remove(it));
        let ends = ends.map(|it| it.as_array().cloned().unwrap_or_else(|| vec![it]));
        let names = names.and_then(|it| it.as_object().cloned());
        let (ends, names) = (ends.unwrap_or_default(), names.unwrap_or_default());
        Self::Step(Parts { name, ends, names, expects, rest })
    }

    fn json(&self) -> Value {
        let Self::Step(Parts { name, ends, names, expects, rest }) = self else {
            return "heal".into();
        };
        let names = (!names.is_empty()).then(|| json!(names));
        let ends = (!ends.is_empty()).then(|| one_or_list(ends.iter().cloned()));
        let own =
            [("name", name.clone()), ("end", ends), ("let", names), ("expect", expects.clone())];
        let own = own.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
        Value::Object(rest.clone().into_iter().chain(own).collect())
    }

    fn parts(&self) -> Option<&Parts> {
        if let Self::Step(parts) = self { Some(parts) } else { None }
    }

    pub(super) fn expects_commit(&self) -> bool {
        self.parts().is_some_and(|parts| parts.expects.is_some())
    }
}

/// The steps of a scenario.
pub(super) fn read(scenario: &Value) -> Vec<Written> {
    scenario["steps"].as_array().into_iter().flatten().map(Written::read).collect()
}

/// Steps as a scenario has them.
pub(super) fn json(steps: &[Written]) -> Value {
    steps.iter().map(Written::json).collect()
}

/// Changes each step of a scenario, except `heal`.
fn change(scenario: &mut Value, change: impl Fn(&mut Parts)) {
    for written in scenario.get_mut("steps").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Written::Step(mut parts) = Written::read(written) {
            change(&mut parts);
            *written = Written::Step(parts).json();
        }
    }
}

/// The steps of each episode, with its `heal`.
pub(super) fn split(scenario: &Value) -> Vec<Vec<Written>> {
    read(scenario).split_inclusive(|step| *step == Written::Heal).map(Vec::from).collect()
}

/// The scenario with these of its episodes.
pub(super) fn only(scenario: &Value, episodes: Range<usize>) -> Value {
    let mut part = scenario.clone();
    part["steps"] = json(&split(scenario)[episodes].concat());
    part
}

/// Whether its steps can be taken again and again.
pub(super) fn can_repeat(scenario: &Value) -> bool {
    read(scenario).last() == Some(&Written::Heal)
        && scenario["rules"].as_array().is_none_or(Vec::is_empty)
}

/// Lets steps only wait for the commits that they expect, so that any of them can be left out.
pub(super) fn expect_nothing(scenario: &mut Value) {
    change(scenario, |it| it.rest.extend(it.expects.take().map(|event| ("until".into(), event))));
}

/// The steps without what some of them do and wait for. What these end and name goes to the next
/// step, and `heal` stays.
pub(super) fn without(steps: &[Written], gone: &Range<usize>) -> Vec<Written> {
    let names: Vec<_> =
        steps[gone.clone()].iter().filter_map(|it| it.parts()?.name.as_ref()).collect();
    let (mut kept, mut ends, mut nodes) = (Vec::new(), Vec::new(), Map::new());
    for (i, step) in steps.iter().enumerate() {
        let Written::Step(parts) = step else {
            kept.push(Written::Heal);
            ends.clear();
            nodes.clear();
            continue;
        };
        ends.extend(parts.ends.iter().filter(|name| !names.contains(name)).cloned());
        nodes.extend(parts.names.clone());
        if !gone.contains(&i) {
            let (ends, names) = (std::mem::take(&mut ends), std::mem::take(&mut nodes));
            kept.push(Written::Step(Parts { ends, names, ..parts.clone() }));
        }
    }
    kept
}

/// Removes what changes nothing: names that no step uses, of steps and of nodes.
pub(super) fn remove_unused_names(scenario: &mut Value) {
    let steps = read(scenario);
    let all = || steps.iter().filter_map(Written::parts);
    let keys = ["from", "to", "between", "node", "via", "until"];
    let is_used = |name: &String| {
        let uses = all().flat_map(|it| keys.iter().filter_map(|key| it.rest.get(*key)));
        uses.chain(all().flat_map(|it| it.names.values())).any(|it| mentions(it, name))
    };
    change(scenario, |step| {
        step.name.take_if(|name| !all().any(|it| it.ends.contains(name)));
        // A name that is not used may still keep a node from being drawn.
        if !step.names.keys().any(is_used) {
            step.names.clear();
        }
    });
}

fn mentions(value: &Value, name: &str) -> bool {
    match value {
        Value::Array(all) => all.iter().any(|one| mentions(one, name)),
        Value::Object(all) => all.values().any(|one| mentions(one, name)),
        other => other == name,
    }
}

/// Some steps in a few words.
pub(super) fn outline(steps: &[Written]) -> String {
    let word = |step: &Written| {
        let step = step.json();
        let key = ["name", "do", "until", "for"].into_iter().find_map(|key| step.get(key));
        format!("`{}`", yaml::flow(key.unwrap_or(&step)))
    };
    steps.iter().map(word).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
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
        let steps = steps.each_ref().map(Written::read);
        let mut rest = json!({ "steps": json(&without(&steps, &(1..3))) });
        remove_unused_names(&mut rest);
        let expected = "optional_steps: true\nsteps:\n  \
                        - { name: a, between: [leader, rest], do: cut }\n  \
                        - { end: a, let: { x: leader, y: random }, node: x, do: kill }\n  - heal\n";
        assert_eq!(yaml::text(&rest), expected);
        assert_eq!(without(&steps, &(0..5)), [Written::Heal]);
    }
}
