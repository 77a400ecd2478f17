//! Two copies of an entry that differ, as short texts for the evidence of `log_matching`.

use crate::wire::Position;
use crate::wire::described::value::Value;
use crate::wire::recent::KeptEntry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Limit of the characters of an excerpt.
const SHOWN_MAX: usize = 160;

/// Replaces the secrets in a text, including the beginning of one at its end.
pub type Hide = dyn Fn(&str) -> String + Send + Sync;

/// How two copies of an entry differ. No verdict depends on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Excerpts {
    pub(super) index: u64,
    pub(super) term: u64,
    pub(super) hashes: [String; 2],
    /// The names of the fields that differ, unless an entry was too large to be kept.
    pub(super) fields: String,
    /// The content of each copy, or only its size.
    pub(super) copies: [String; 2],
}

impl Excerpts {
    /// Values are shown only with `hide`, because they may be a user's data.
    #[must_use]
    pub fn new(pair: &[KeptEntry; 2], hide: Option<&Hide>) -> Self {
        let filter = hide.unwrap_or(&str::to_owned);
        let (texts, names) = match pair.each_ref().map(|it| fields(it, filter)) {
            [Some(one), Some(other)] => {
                let differs = |it: &&Field| !(one.contains(it) && other.contains(it));
                let names: BTreeSet<_> =
                    one.iter().chain(&other).filter(differs).map(|it| it.0.as_str()).collect();
                ([&one, &other].map(|it| listed(it)), Vec::from_iter(names).join(", "))
            }
            _ => (pair.each_ref().map(|it| escaped(it.bytes(), filter)), String::new()),
        };
        let same = texts[0].bytes().zip(texts[1].bytes()).take_while(|(a, b)| a == b).count();
        let is_short = texts.iter().all(|it| it.len() <= SHOWN_MAX);
        let start = if is_short { 0 } else { same.saturating_sub(SHOWN_MAX / 2) };
        let copy = |i: usize| match hide {
            Some(_) => format!("{} ({} bytes)", window(&texts[i], start), pair[i].len),
            None => format!("{} bytes", pair[i].len),
        };
        let Position { index, term } = pair[0].entry.at;
        let hashes = pair.each_ref().map(|it| format!("{:x}", it.entry.hash));
        Self { index, term, hashes, fields: window(&names, 0), copies: [0, 1].map(copy) }
    }
}

/// A name and a value.
type Field = (String, String);

/// The fields of an entry that was kept whole, sorted by name.
fn fields(kept: &KeptEntry, hide: &Hide) -> Option<Vec<Field>> {
    let entry = kept.format.body(kept.bytes()).filter(|_| kept.bytes().len() == kept.len)?;
    let text = |value: Value<'_>| match value {
        Value::Absent | Value::Default | Value::Null => "null".into(),
        Value::Bool(is) => is.to_string(),
        Value::Number(number) => hide(&number.to_string()),
        Value::Negative(number) => number.to_string(),
        Value::Text(bytes) | Value::Nested(_, bytes) | Value::Cut(_, bytes) => escaped(bytes, hide),
    };
    let quoted = |value| match value {
        Value::Text(_) => format!("\"{}\"", text(value)),
        _ => text(value),
    };
    let mut all: Vec<Field> = entry.children().map(|it| (text(it.0), quoted(it.1))).collect();
    all.sort_by(|one, other| one.0.cmp(&other.0));
    (!all.is_empty()).then_some(all)
}

fn listed(fields: &[Field]) -> String {
    fields.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

/// Bytes as printable ASCII. Secrets are hidden first, because escaping would change them.
fn escaped(bytes: &[u8], hide: &Hide) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for byte in hide(chunk.valid()).as_bytes().iter().chain(chunk.invalid()) {
            match byte {
                b' '..=b'~' => text.push(char::from(*byte)),
                _ => text.extend(byte.escape_ascii().map(char::from)),
            }
        }
    }
    text
}

/// A part of a text, with dots where it is cut.
fn window(text: &str, start: usize) -> String {
    let part: String = text.chars().skip(start).take(SHOWN_MAX).collect();
    let dots = |is_cut| if is_cut { "..." } else { "" };
    format!("{}{part}{}", dots(start > 0), dots(text.len() > start + SHOWN_MAX))
}
