//! Converts EDN to the values of operations, which are JSON. Equal values stay equal, and different
//! values stay different: a value that JSON cannot represent becomes a text that no other value is
//! converted to.

use super::super::edn::{Edn, Reader};
use serde_json::{Value, json};

/// Converts a value.
pub(super) fn json(value: &Edn) -> Value {
    match value {
        Edn::Nil => Value::Null,
        Edn::Bool(value) => json!(value),
        Edn::Integer(value) => json!(value),
        Edn::Float(value) if value.is_finite() => json!(value),
        Edn::Text(text) if is_plain(text) => json!(text),
        Edn::List(values) => values.iter().map(json).collect(),
        other => json!(written(other)),
    }
}

/// Whether a text differs from every text that [`written`] can return.
fn is_plain(text: &str) -> bool {
    match text.as_bytes().first() {
        Some(b'"' | b':' | b'\\' | b'#' | b'{' | b'\'') => false,
        Some(b'+' | b'-' | b'0'..=b'9') => {
            let mut reader = Reader::new(text);
            !matches!(reader.value(), Ok(Edn::Number(_))) || !reader.rest().is_empty()
        }
        _ => true,
    }
}

/// Formats a value as EDN. The elements of sets and maps are sorted by their texts, because they
/// have no order.
fn written(value: &Edn) -> String {
    let join = |values: &[Edn]| values.iter().map(written).collect::<Vec<_>>().join(" ");
    match value {
        // The quote distinguishes a symbol from an equal text.
        Edn::Symbol(name) => format!("'{name}"),
        Edn::List(values) => format!("[{}]", join(values)),
        Edn::Set(values) => {
            let mut texts: Vec<String> = values.iter().map(written).collect();
            texts.sort_unstable();
            format!("#{{{}}}", texts.join(" "))
        }
        Edn::Map(entries) => {
            let entry = |(key, value): &(Edn, Edn)| format!("{} {}", written(key), written(value));
            let mut texts: Vec<String> = entries.iter().map(entry).collect();
            texts.sort_unstable();
            format!("{{{}}}", texts.join(", "))
        }
        Edn::Tagged(tagged) => format!("#{} {}", tagged.0, written(&tagged.1)),
        other => other.to_string(),
    }
}
