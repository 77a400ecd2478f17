//! The faults of rules and steps in plain words, such as `a kill of the leader`.

use super::editable_scenario::EditableScenario;
use super::episodes::Written;
use serde_json::{Map, Value, json};

/// The nodes that steps have named.
type Names = Map<String, Value>;

/// What is added to a power failure in a run whose first start is not synced.
pub(super) const FIRST_START: &str = "the files of the first start not yet synced";

/// All faults of a scenario, each once.
pub(super) fn of_scenario(scenario: &EditableScenario) -> Vec<String> {
    let rules = scenario.rules.iter().map(|rule| json!(rule));
    of(rules.chain(scenario.steps.iter().cloned().map(Value::from)))
}

/// The faults of some steps, each once.
pub(super) fn of_steps<'s>(steps: impl Iterator<Item = &'s Written>) -> Vec<String> {
    of(steps.cloned().map(Value::from))
}

fn of(steps: impl Iterator<Item = Value>) -> Vec<String> {
    let (mut names, mut all) = (Names::new(), Vec::new());
    for step in steps {
        names.extend(step["let"].as_object().cloned().unwrap_or_default());
        let actions =
            step["do"].as_array().map_or(std::slice::from_ref(&step["do"]), Vec::as_slice);
        for words in actions.iter().filter_map(|action| fault(action, &step, &names)) {
            if !all.contains(&words) {
                all.push(words);
            }
        }
    }
    all
}

fn fault(action: &Value, step: &Value, names: &Names) -> Option<String> {
    let (word, settings) = match action {
        Value::String(word) => (word.as_str(), &Value::Null),
        Value::Object(keys) => keys.iter().map(|(word, it)| (word.as_str(), it)).next()?,
        _ => return None,
    };
    if step["node"].is_null() {
        return of_packets(word, step, names);
    }
    let what = match word {
        "kill" | "crash" | "pause" | "restart" | "wipe" => &format!("a {word} of"),
        "stop" => "a shutdown of",
        "power_failure" if settings["torn"] == true => "a power failure with torn writes at",
        "power_failure" => "a power failure at",
        "disk" => of_disk(settings)?,
        "clock" => "a wrong clock at",
        "cpu" => "a slow CPU at",
        "transfer" => "a transfer of the leadership to",
        "compact" => "a compaction at",
        "defragment" => "a defragmentation at",
        "remove" => "the removal of",
        "replace" => "the replacement of",
        "add learner" => "the return as a learner of",
        "promote" => "the promotion of",
        "upgrade" => "an upgrade of",
        "call" => &format!("the call `{}` at", settings.as_str().unwrap_or_default()),
        _ => &format!("`{word}` at"),
    };
    Some(format!("{what} {}", nodes(&step["node"], names)))
}

fn of_disk(settings: &Value) -> Option<&'static str> {
    let has = |key: &str| settings == key || !settings[key].is_null();
    let failing = settings["error"]["of"].as_str().or(settings["error"].as_str());
    Some(match failing {
        _ if has("trace") => return None,
        Some("sync" | "syncs") => "failing syncs at",
        Some("write" | "writes") => "failing writes at",
        _ if has("error") => "failing file operations at",
        _ if has("full") => "a full disk at",
        _ if has("hang") => "a hanging disk at",
        _ if has("hold") => "a file operation that hangs at",
        _ if has("slow") => "a slow disk at",
        _ => "damaged files at",
    })
}

fn of_packets(word: &str, step: &Value, names: &Names) -> Option<String> {
    let kinds = &step["where"]["message"];
    let kinds = kinds.as_array().map_or(std::slice::from_ref(kinds), Vec::as_slice);
    let kinds = Vec::from_iter(kinds.iter().filter_map(Value::as_str)).join(" and ");
    let packets = if kinds.is_empty() { "packets".into() } else { format!("{kinds} messages") };
    let what = match word {
        "accept" => return None,
        "cut" | "drop" if step["where"].is_null() => "a partition".into(),
        "cut" | "drop" | "loss" => format!("lost {packets}"),
        "hold" | "late" | "delay" => format!("delayed {packets}"),
        "reject" | "reset" => "reset connections".into(),
        "rate" => "a slow link".into(),
        _ => format!("`{word}` of {packets}"),
    };
    let end = |key: &str| step.get(key).filter(|it| !it.is_null()).map(|it| nodes(it, names));
    let links = match step["between"].as_array().map(Vec::as_slice) {
        Some([one, other]) => format!(" between {} and {}", nodes(one, names), nodes(other, names)),
        _ => {
            ["from", "to"].map(|key| end(key).map_or_default(|it| format!(" {key} {it}"))).concat()
        }
    };
    Some(what + &links)
}

fn nodes(written: &Value, names: &Names) -> String {
    if let Value::Array(all) = written {
        return match &all[..] {
            [only] => nodes(only, names),
            _ => format!("{} nodes", all.len()),
        };
    }
    let word = written.as_str().unwrap_or("leader");
    match (names.get(word), word) {
        // It may have lost its role since it got its name.
        (Some(role), _) if role == "leader" => "the node that led".into(),
        (Some(role), _) => nodes(role, &Names::new()),
        (None, "leader" | "followers") => format!("the {word}"),
        (None, "minority" | "majority") => format!("a {word}"),
        (None, "any") => "all nodes".into(),
        (None, "rest") => "the others".into(),
        (None, "random follower") => "a follower".into(),
        (None, _) => match word.strip_prefix("random ") {
            Some(some) if some.ends_with("followers") => some.into(),
            Some(count) => format!("{count} nodes"),
            None if word.starts_with('n') && word[1..].parse::<u8>().is_ok() => word.into(),
            None => "a node".into(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_is_named_once_with_its_nodes() {
        let steps = json!([
            { "let": { "a": "leader", "b": "random follower" },
              "node": "b", "do": { "disk": "trace" } },
            { "between": ["a", "rest"], "do": "cut" },
            { "from": "b", "where": { "message": "vote_answer" }, "do": "late" },
            { "node": "b", "do": { "disk": { "error": "sync" } } },
            { "node": "any", "do": { "power_failure": { "torn": true } } },
            { "node": ["a", "b"], "do": "kill" },
            { "until": "commit" },
            { "node": ["a", "b"], "do": "kill" },
            "heal",
        ]);
        let rules = json!([{ "node": "n2", "do": { "clock": { "jump": "+1h" } } }]);
        let tree = json!({ "cluster": { "adapter": "etcd" }, "rules": rules, "steps": steps });
        let expected = [
            "a wrong clock at n2",
            "a partition between the node that led and the others",
            "delayed vote_answer messages from a follower",
            "failing syncs at a follower",
            "a power failure with torn writes at all nodes",
            "a kill of 2 nodes",
        ];
        assert_eq!(of_scenario(&EditableScenario::read(&tree).expect("a scenario")), expected);
    }
}
