//! Makes the steps of a scenario fewer: whole episodes, and single steps.

use super::step::one_or_list;
use super::written_time::Time;
use super::yaml;
use raftq_results::facts::Fact;
use raftq_results::stored_run::StoredRun;
use serde_json::{Map, Value, json};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

/// A step of any scenario, also one that a user has written.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(from = "Value", into = "Value")]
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

    /// What the events of a run call it, if it has this number.
    pub(super) fn name(&self, number: usize) -> String {
        let own = self.parts().and_then(|it| it.name.as_ref()?.as_str());
        own.map_or_else(|| format!("step {number}"), Into::into)
    }

    pub(super) fn action(&self) -> Option<&Value> {
        self.parts()?.rest.get("do")
    }

    pub(super) fn action_mut(&mut self) -> Option<&mut Value> {
        if let Self::Step(parts) = self { parts.rest.get_mut("do") } else { None }
    }

    pub(super) fn expects_commit(&self) -> bool {
        self.parts().is_some_and(|parts| parts.expects.is_some())
    }
}

impl Parts {
    /// The key and the length of its wait, unless that is the limit of a check.
    fn wait(&self) -> Option<(&'static str, Time)> {
        let time = |key| Some((key, Time(self.rest.get(key)?.as_str()?.into())));
        time("for").or_else(|| time("within")).filter(|_| self.expects.is_none())
    }
}

impl From<Value> for Written {
    fn from(step: Value) -> Self {
        Self::read(&step)
    }
}

impl From<Written> for Value {
    fn from(step: Written) -> Self {
        step.json()
    }
}

/// Changes each step, except `heal`.
fn change(steps: &mut [Written], change: impl Fn(&mut Parts)) {
    for step in steps {
        if let Written::Step(parts) = step {
            change(parts);
        }
    }
}

/// How long each step waits at most, if it has a time that is no limit of a check.
pub(super) fn waits(steps: &[Written]) -> impl Iterator<Item = Time> {
    steps.iter().filter_map(|step| Some(step.parts()?.wait()?.1))
}

/// Changes each of the [`waits`].
pub(super) fn change_waits(steps: &mut [Written], changed: impl Fn(Duration) -> Duration) {
    change(steps, |step| {
        if let Some((key, mut time)) = step.wait() {
            time.change(&changed);
            step.rest.insert(key.into(), time.0.into());
        }
    });
}

/// Lets steps only wait for the commits that they expect, so that any of them can be left out.
pub(super) fn expect_nothing(steps: &mut [Written]) {
    change(steps, |it| it.rest.extend(it.expects.take().map(|event| ("until".into(), event))));
}

/// How many episodes a run has begun until this time of its clock. Steps go on for a while after a
/// violation, since histories are not judged all the time.
pub(super) fn begun(run: &Path, until_ns: Option<u64>) -> usize {
    let waits = StoredRun::at(run).facts().filter_map(|it| match it.fact {
        Fact::Waited { what, took_ns, .. } => until_ns
            .is_none_or(|until| it.run_ns.saturating_sub(took_ns) <= until)
            .then_some(what == "heal"),
        _ => None,
    });
    let count = |(begun, is_healed): (usize, bool), heals| (begun + usize::from(is_healed), heals);
    waits.fold((0, true), count).0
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
pub(super) fn remove_unused_names(steps: &mut [Written]) {
    let before = steps.to_vec();
    let all = || before.iter().filter_map(Written::parts);
    let keys = ["from", "to", "between", "node", "via", "until"];
    let is_used = |name: &String| {
        let uses = all().flat_map(|it| keys.iter().filter_map(|key| it.rest.get(*key)));
        uses.chain(all().flat_map(|it| it.names.values())).any(|it| mentions(it, name))
    };
    change(steps, |step| {
        step.name.take_if(|name| !all().any(|it| it.ends.contains(name)));
        // A name that is not used may still keep a node from being drawn.
        if !step.names.keys().any(is_used) {
            step.names.clear();
        }
    });
}

/// Whether this word is anywhere in a value.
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
        let mut rest = without(&steps, &(1..3));
        remove_unused_names(&mut rest);
        let expected = "optional_steps: true\nsteps:\n  \
                        - { name: a, between: [leader, rest], do: cut }\n  \
                        - { end: a, let: { x: leader, y: random }, node: x, do: kill }\n  - heal\n";
        assert_eq!(yaml::text(&json!({ "steps": rest })), expected);
        assert_eq!(without(&steps, &(0..5)), [Written::Heal]);
    }
}
