//! YAML on one line, as scripts have it: `{ from: n1, do: [drop] }`. No text needs quotes.

use serde_json::{Map, Value};

/// Keys in the order in which people write them. Others come first.
const ORDER: &str =
    "name end let on node from to between where do via in at after for every times until optional";

pub(crate) fn show(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(all) => format!("[{}]", all.iter().map(show).collect::<Vec<_>>().join(", ")),
        Value::Object(map) => {
            let mut keys: Vec<&String> = map.keys().collect();
            keys.sort_by_key(|key| ORDER.split(' ').position(|it| it == *key));
            let all: Vec<_> = keys.iter().map(|it| format!("{it}: {}", show(&map[*it]))).collect();
            format!("{{ {} }}", all.join(", "))
        }
        other => other.to_string(),
    }
}

/// A rule file for raftq. Maps are sorted here, so a script lists the `order` of its groups.
pub(crate) fn rule_file(file: &Value) -> String {
    let mut others = file.clone();
    others.as_object_mut().expect("a map").remove("order");
    let Some(groups) = file["groups"].as_object() else { return show(&others) };
    let mut names: Vec<&String> = groups.keys().collect();
    names.sort_by_key(|name| items(&file["order"]).iter().position(|listed| listed == *name));
    let all: Vec<_> =
        names.iter().map(|name| format!("{name}: {}", show(&groups[*name]))).collect();
    others["groups"] = format!("{{ {} }}", all.join(", ")).into();
    show(&others)
}

pub(crate) fn parse(mut text: &str) -> Value {
    value(&mut text)
}

fn value(text: &mut &str) -> Value {
    if skip(text, '[') {
        return std::iter::from_fn(|| (!skip(text, ']')).then(|| value(text))).collect();
    }
    if skip(text, '{') {
        let entry = || (!skip(text, '}')).then(|| (word(text), value(text)));
        return std::iter::from_fn(entry).collect::<Map<_, _>>().into();
    }
    let word = word(text);
    serde_json::from_str(&word).unwrap_or(Value::String(word))
}

fn skip(text: &mut &str, bracket: char) -> bool {
    *text = text.trim_start_matches([' ', ',', ':']);
    text.strip_prefix(bracket).map(|rest| *text = rest).is_some()
}

fn word(text: &mut &str) -> String {
    let (word, rest) = text.split_at(text.find([',', ':', ']', '}']).unwrap_or(text.len()));
    assert!(!word.is_empty(), "a value is missing before `{rest}`");
    *text = rest;
    word.trim().to_owned()
}

/// The items of a list; none if the key is missing.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
