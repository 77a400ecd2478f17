//! Converts `history.jsonl` to calls. Unknown keys are errors, because ignoring them could change
//! the meaning of the history.

use super::call::{Calls, Line, Pairing};
use super::shape::{Entry, Format};
use super::{CUT_OFF, Formats, Header, Place, VERSION};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// An example of a valid line, for errors.
const EXAMPLE: &str = r#"{"t":1,"process":1,"type":"invoke","f":"read","key":"k"}"#;

/// Where the format is described, for errors.
const HELP: &str = "docs/histories.md has the format";

const HEADER_KEYS: [&str; 5] = ["raftq_history", "workload", "promises", "isolation", "seed"];

const KEYS: [&str; 12] = [
    "t", "process", "client", "type", "f", "key", "value", "done", "final", "node", "error",
    "promise",
];

/// Reads the lines of a file, which must begin with a header.
pub(super) fn read(text: &str, formats: Formats) -> Result<Calls, Place> {
    let mut lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let Some((i, first)) = lines.next() else { return Err(Place::line(1, "empty".into())) };
    let header = header(i + 1, first)?;
    let format = formats(header.workload).map_err(|why| Place::line(i + 1, why))?;
    let whole = text.ends_with('\n');
    let (mut notes, mut unsure) = (Vec::new(), None);
    let mut pairing = Pairing::default();
    let mut lines = lines.peekable();
    while let Some((i, line)) = lines.next() {
        let wrong = |what| Place::line(i + 1, what);
        match serde_json::from_str::<Line<'_>>(line) {
            Ok(line) => {
                fits(&format, &line).map_err(wrong)?;
                pairing.take(&format, line).map_err(wrong)?;
            }
            // Only a missing closing bracket or quote proves that the line was cut off.
            Err(e) if e.is_eof() && lines.peek().is_none() && !whole => {
                notes.push(format!(
                    "line {}, the last, is cut off, as a killed raftq leaves it; it was left out",
                    i + 1
                ));
                unsure = Some(CUT_OFF.into());
            }
            Err(e) => {
                let what = format!("not a line of a history, such as {EXAMPLE}");
                return Err(unreadable(i + 1, line, &e, &KEYS, &what));
            }
        }
    }
    let (calls, initial) = (pairing.finish(), Some(Value::Null));
    Ok(Calls { header, calls, notes, unsure, initial, are_texts: false })
}

fn header(number: usize, line: &str) -> Result<Header, Place> {
    let wrong = |what| Place::line(number, what);
    let keys: BTreeMap<Cow<'_, str>, Value> = serde_json::from_str(line)
        .map_err(|e| unreadable(number, line, &e, &HEADER_KEYS, "invalid header"))?;
    if !keys.contains_key("raftq_history") {
        let what = format!(
            "a history begins with its header, such as {{\"raftq_history\":{VERSION},\
             \"workload\":\"register\"}}; {HELP}"
        );
        return Err(wrong(what));
    }
    let header: Header = serde_json::from_str(line)
        .map_err(|e| unreadable(number, line, &e, &HEADER_KEYS, "invalid header"))?;
    if header.raftq_history != VERSION {
        let version = header.raftq_history;
        return Err(wrong(format!("version {version} of the format; this raftq reads {VERSION}")));
    }
    match unknown(line, &HEADER_KEYS) {
        Some(what) => Err(wrong(what)),
        None => Ok(header),
    }
}

/// Creates an error for a line that cannot be parsed. It lists unknown keys, if there are any, or
/// else contains the parser's message and column.
fn unreadable(
    number: usize,
    line: &str,
    e: &serde_json::Error,
    keys: &[&str],
    what: &str,
) -> Place {
    if let Some(what) = unknown(line, keys) {
        return Place::line(number, what);
    }
    // The parser gets only this line, so its line number is always 1 and is removed.
    let why = e.to_string();
    let why = why.split(" at line 1 column").next().unwrap_or_default();
    let column = (e.column() > 0).then(|| e.column());
    Place { line: number, column, what: format!("{what}: {why}") }
}

/// Describes the unknown keys of a line, if there are any.
fn unknown(line: &str, known: &[&str]) -> Option<String> {
    let found: BTreeMap<Cow<'_, str>, Value> = serde_json::from_str(line).ok()?;
    let unknown: Vec<&str> =
        found.keys().map(AsRef::as_ref).filter(|key| !known.contains(key)).collect();
    let first = unknown.first()?;
    let list: Vec<String> = unknown.iter().map(|key| format!("`{key}`")).collect();
    let s = if unknown.len() > 1 { "s" } else { "" };
    let near = known.iter().find(|key| strsim::damerau_levenshtein(key, first) <= 2);
    let help = match near {
        _ if found.get("f").is_some_and(|f| f == "cas") => {
            "a cas needs \"value\": [from, to]".to_owned()
        }
        Some(near) if first.len() > 2 => format!("did you mean `{near}`?"),
        _ => format!("known are {}", known.join(", ")),
    };
    Some(format!("unknown key{s} {}; {help}; {HELP}", list.join(", ")))
}

/// Checks that the function and value of a line belong to the workload.
fn fits(format: &Format, line: &Line<'_>) -> Result<(), String> {
    let (f, value) = (line.f.word(), &line.value);
    if !format.functions.contains(&line.f) {
        let known: Vec<&str> = format.functions.iter().map(super::Function::word).collect();
        let known = known.join(", ");
        return Err(format!("`{f}` does not belong to this workload, which has {known}; {HELP}"));
    }
    match (format.expected)(&Entry { kind: line.kind, f: line.f, value, done: line.done }) {
        Some(needs) => Err(format!("a {f} needs \"value\": {needs}, not {value}; {HELP}")),
        None => Ok(()),
    }
}
