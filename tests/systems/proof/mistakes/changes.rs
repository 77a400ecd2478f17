//! All ways to get one name, path, field number or port of a file wrong.

use serde_json::Value;

/// Added to a number, it gives a field or a port that does not exist.
const UNUSED: u64 = 20;

/// Each changed tree, with the place and the text of its change.
pub(super) fn of(tree: &Value) -> Vec<(String, Value)> {
    let mut all = Vec::new();
    match tree {
        Value::String(text) => {
            all.extend(of_text(text).map(|wrong| (format!(": {wrong}"), wrong.into())));
        }
        Value::Number(number) => {
            let wrong = number.as_u64().expect("a whole number") + UNUSED;
            all.push((format!(": {wrong}"), wrong.into()));
        }
        Value::Array(items) => {
            for (i, item) in items.iter().enumerate() {
                all.extend(of(item).into_iter().map(|change| within(tree, i, change)));
            }
        }
        Value::Object(map) => {
            for (key, value) in map {
                for wrong in of_text(key) {
                    let mut map = map.clone();
                    map.remove(key);
                    map.insert(wrong.clone(), value.clone());
                    all.push((format!(".{wrong}"), map.into()));
                }
                all.extend(of(value).into_iter().map(|change| within(tree, key, change)));
            }
        }
        Value::Null | Value::Bool(_) => {}
    }
    all
}

fn within<I>(tree: &Value, index: I, (place, value): (String, Value)) -> (String, Value)
where
    I: serde_json::value::Index + std::fmt::Display,
{
    let mut tree = tree.clone();
    tree[&index] = value;
    (format!(".{index}{place}"), tree)
}

/// The text with each of its words and ports changed in turn.
fn of_text(text: &str) -> impl Iterator<Item = String> {
    let mut next = 0;
    text.as_bytes().split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_').filter_map(
        move |word| {
            let (start, end) = (next, next + word.len());
            next = end + 1;
            let (before, word, after) = (&text[..start], &text[start..end], &text[end..]);
            let wrong = match word.parse::<u64>() {
                Ok(port) if before.ends_with(':') => (port + UNUSED).to_string(),
                _ if word.starts_with(char::is_alphabetic) => format!("{word}q"),
                _ => return None,
            };
            Some(format!("{before}{wrong}{after}"))
        },
    )
}

#[test]
fn each_key_word_number_and_port_is_changed_once() {
    let tree = serde_json::json!({ "at": ["a.b 1s", "10.0.0.1:80", 3] });
    let (places, trees): (Vec<_>, Vec<_>) = of(&tree).into_iter().unzip();
    let values = [".at.0: aq.b 1s", ".at.0: a.bq 1s", ".at.1: 10.0.0.1:100", ".at.2: 23"];
    assert_eq!((&*places[0], &places[1..]), (".atq", &values.map(String::from)[..]));
    assert_eq!(trees[4], serde_json::json!({ "at": ["a.b 1s", "10.0.0.1:80", 23] }));
}
