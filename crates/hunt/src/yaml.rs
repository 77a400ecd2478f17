//! Writes a scenario as people do: one line for each rule, and keys in the usual order.

use raftq_core::rules::{Report, Source};
use raftq_scenario::{Replacements, Scenario};
use serde_json::{Map, Value};
use std::path::Path;

/// `*` stands for all other keys.
const ORDER: &str = "about find cluster adapter seed load workload name violates end let on in \
                     node between from to via where message do * warm_up phases rules \
                     optional_steps short_waits steps rounds at after until expect within for \
                     every times lasts settle checks optional";

pub(super) fn text(scenario: &Value) -> String {
    let mut scenario = scenario.clone();
    if scenario["load"].as_array().is_some_and(Vec::is_empty) {
        scenario["load"].take();
    }
    // Steps aim at situations that may not come.
    if scenario["steps"].is_array() && scenario["optional_steps"].is_null() {
        scenario["optional_steps"] = true.into();
    }
    let line = |(key, value): (&String, &Value)| match value {
        Value::Array(all) if key == "steps" || all.iter().any(Value::is_object) => {
            format!("{key}:\n  - {}\n", all.iter().map(flow).collect::<Vec<_>>().join("\n  - "))
        }
        _ => format!("{key}: {}\n", flow(value)),
    };
    scenario.as_object().into_iter().flat_map(entries).map(line).collect()
}

/// Reads what [`text`] writes.
pub(super) fn load(scenario: &Value) -> Result<Scenario, Report> {
    let (name, plain) = ("scenario.yaml", Replacements::default());
    Ok(Scenario::from_source(Source::new(name, text(scenario)), Path::new(name), &plain)?.0)
}

/// A duration.
pub(super) fn millis(ms: u64) -> Value {
    if ms.is_multiple_of(1000) { format!("{}s", ms / 1000) } else { format!("{ms}ms") }.into()
}

fn entries(map: &Map<String, Value>) -> Vec<(&String, &Value)> {
    let rank = |key: &str| ORDER.split(' ').position(|word| word == key);
    let mut all: Vec<_> = map.iter().filter(|(_, value)| !value.is_null()).collect();
    all.sort_by_key(|(key, _)| rank(key).or(rank("*")));
    all
}

pub(super) fn flow(value: &Value) -> String {
    match value {
        Value::String(text) => scalar(text),
        Value::Array(all) => format!("[{}]", all.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::Object(map) => {
            let all = entries(map)
                .into_iter()
                .map(|(key, value)| format!("{}: {}", scalar(key), flow(value)));
            format!("{{ {} }}", all.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || " _-.%/".contains(c))
        && !text.ends_with([' ', '-'])
        && text != "null";
    if is_plain { text.to_owned() } else { Value::from(text).to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shipped_scenarios_mean_the_same_when_written_again() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/scenarios");
        let files =
            std::fs::read_dir(directory).expect("scenarios").flatten().map(|file| file.path());
        let files: Vec<_> =
            files.filter(|path| path.extension().is_some_and(|it| it == "yaml")).collect();
        assert!(files.len() > 10);
        for path in files {
            let (first, _) = Scenario::load(&path, &Replacements::default()).expect("it is right");
            let again = load(&first.tree()).expect("it is still right");
            let table = |it: &Scenario| {
                raftq_core::rules::table_json(
                    &it.rehearse(Some(raftq_core::wire::protocols::etcd::PROTOCOL))
                        .expect("rules")
                        .table,
                )
            };
            assert_eq!(table(&first), table(&again), "{}", path.display());
            assert_eq!(text(&first.tree()), text(&again.tree()));
        }
    }
}
