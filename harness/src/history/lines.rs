//! Converts `history.jsonl` to calls. Unknown keys are errors, because ignoring them could change
//! the meaning of the history.

use super::call::{Calls, Line, Pairing};
use super::shape::{Entry, Format};
use super::stored::Store;
use super::{CUT_OFF, Formats, Function, Header, Kind, Place, VERSION, abridged};
use crate::parallel;
use crate::system::Promise;
use rustc_hash::FxHashSet;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// An example of a valid line, for errors.
const EXAMPLE: &str = r#"{"t":1,"process":1,"type":"invoke","f":"read","key":"k"}"#;

/// Where the format is described, for errors.
const HELP: &str = "docs/histories.md has the format";

const HEADER_KEYS: [&str; 6] =
    ["raftq_history", "workload", "promises", "isolation", "seed", "doubts"];

const KEYS: [&str; 12] = [
    "t", "process", "client", "type", "f", "key", "value", "done", "final", "node", "error",
    "promise",
];

/// A line as it is written, with a value of this type.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written<'l, V> {
    t: u64,
    process: u64,
    #[serde(rename = "type")]
    kind: Kind,
    f: Function,
    #[serde(default, borrow)]
    key: Option<Text<'l>>,
    value: Option<V>,
    #[serde(default = "super::event::yes")]
    done: bool,
    #[serde(default, rename = "final")]
    is_final: bool,
    #[serde(default, borrow)]
    node: Option<Text<'l>>,
    #[serde(default)]
    promise: Option<Promise>,
    #[serde(default, rename = "client")]
    _client: IgnoredAny,
    #[serde(default, rename = "error")]
    _error: IgnoredAny,
}

/// Within an option, serde borrows only through a type of its own.
#[derive(Deserialize)]
struct Text<'l>(#[serde(borrow)] Cow<'l, str>);

/// A value, or its place in the text of a part.
enum Kept {
    Parsed(Value),
    At(Range<usize>),
}

/// Some whole lines of a file, parsed. Their numbers count from the part's first line.
struct Part {
    text: String,
    lines: Vec<(usize, Line, Kept)>,
    /// The number of lines, or what is wrong with the next one.
    end: Result<usize, Place>,
    /// Whether that is only the missing end of the last one.
    is_cut_off: bool,
}

/// Reads a file, which must begin with a header. Each part but the last ends with a line, and the
/// first is not blank.
pub(super) fn read(
    mut parts: impl Iterator<Item = String>,
    formats: Formats,
) -> Result<Calls, Place> {
    let mut first = parts.next().unwrap_or_default();
    let begin = first.len() - first.trim_start().len();
    let mut number = first[..begin].matches('\n').count() + 1;
    let end = first[begin..].find('\n').map_or(first.len(), |end| begin + end + 1);
    let header = header(number, first[..end].lines().last().unwrap_or_default())?;
    let format = formats(header.workload).map_err(|why| Place::line(number, why))?;
    first.drain(..end);
    let (mut notes, mut pairing, mut store) = (Vec::new(), Pairing::default(), Store::new());
    let mut take = |part: Part| {
        for (i, line, value) in part.lines {
            let value = match value {
                Kept::Parsed(value) => value.into(),
                Kept::At(bytes) => store.add(&part.text[bytes]),
            };
            pairing.take(line, value).map_err(|what| Place::line(number + i, what))?;
        }
        match part.end.map_err(|place| Place { line: number + place.line, ..place }) {
            Ok(lines) => number += lines,
            Err(Place { line, .. }) if part.is_cut_off => notes.push(format!(
                "line {line}, the last, is cut off, as a killed raftq leaves it; it was left out"
            )),
            Err(place) => return Err(place),
        }
        Ok(())
    };
    match parts.next() {
        None => take(parse(first, &format))?,
        Some(second) => parallel::in_order(
            [first, second].into_iter().chain(parts),
            |text, _| parse(text, &format),
            |parts| parts.try_for_each(&mut take),
        )?,
    }
    let unsure = (!notes.is_empty()).then(|| CUT_OFF.into());
    let (calls, initial) = (pairing.finish(), Some(Value::Null));
    Ok(Calls { header, calls, notes, unsure, initial, are_texts: false })
}

fn parse(text: String, format: &Format) -> Part {
    let (mut lines, mut end, mut is_cut_off) = (Vec::new(), Ok(0), false);
    // There are few different names of keys and nodes.
    let mut names: FxHashSet<Arc<str>> = FxHashSet::default();
    let mut shared = |name: &str| {
        let name = names.get(name).cloned().unwrap_or_else(|| name.into());
        if Arc::strong_count(&name) == 1 {
            names.insert(Arc::clone(&name));
        }
        name
    };
    for (whole, number) in text.split_inclusive('\n').zip(1..) {
        end = Ok(number);
        let line = whole.lines().next().unwrap_or_default();
        if line.trim().is_empty() {
            continue;
        }
        let written = serde_json::from_str::<Written<'_, &RawValue>>(line).and_then(|written| {
            let raw = written.value.map_or("null", RawValue::get);
            Ok((abridged::parse(raw)?, raw, written))
        });
        let ((value, is_whole), raw, written) = match written {
            Ok(written) => written,
            Err(e) => {
                // The error of a value has its column only if the line is parsed at once.
                let e = serde_json::from_str::<Written<'_, Value>>(line).err().unwrap_or(e);
                // Only a missing closing bracket or quote proves that the line was cut off.
                is_cut_off = e.is_eof()
                    && !text.ends_with('\n')
                    && text.trim_end().lines().count() == number;
                let what = format!("not a line of a history, such as {EXAMPLE}");
                end = Err(unreadable(number, line, &e, &KEYS, &what));
                break;
            }
        };
        let Written { t, process, kind, f, key, done, is_final, node, promise, .. } = written;
        if let Err(what) = fits(format, &Entry { kind, f, value: &value, done }, raw) {
            end = Err(Place::line(number, what));
            break;
        }
        let is_needed = kind == Kind::Invoke || kind == Kind::Ok && format.with_result.contains(&f);
        let is_small = is_whole && !value.is_object() && !value[0].is_array();
        let value = match () {
            () if !is_needed => Kept::Parsed(Value::Null),
            () if is_small => Kept::Parsed(value),
            () => {
                let from = raw.as_ptr().addr() - text.as_ptr().addr();
                Kept::At(from..from + raw.len())
            }
        };
        let (key, node) =
            (shared(key.as_ref().map_or("", |it| &it.0)), node.map(|it| shared(&it.0)));
        lines.push((
            number,
            Line { t, process, kind, f, key, done, is_final, node, promise },
            value,
        ));
    }
    Part { text, lines, end, is_cut_off }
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
fn fits(format: &Format, line: &Entry<'_>, raw: &str) -> Result<(), String> {
    let f = line.f.word();
    if !format.functions.contains(&line.f) {
        let known: Vec<&str> = format.functions.iter().map(super::Function::word).collect();
        let known = known.join(", ");
        return Err(format!("`{f}` does not belong to this workload, which has {known}; {HELP}"));
    }
    let Some(needs) = (format.expected)(line) else { return Ok(()) };
    let value: Value = serde_json::from_str(raw).unwrap_or_default();
    Err(format!("a {f} needs \"value\": {needs}, not {value}; {HELP}"))
}
