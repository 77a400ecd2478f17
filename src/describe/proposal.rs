//! Proposes the description of the protocol in a capture.

use super::framing;
use super::recording::Recording;
use super::roles::{self, Fields};
use super::samples::{self, Leaf, Sample};
use super::shapes::{self, Selector, Shape};
use crate::wire::Kind;
use crate::wire::described::value::Format;
use raftq_common::Error;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// The messages of etcd's and tikv's Raft libraries, which many systems embed.
const RAFTPB: &str = "\
kind:
  field: 1
  values: { 3: append_entries, 4: append_answer, 5: vote_request, 6: vote_answer, 7: snapshot,
            8: heartbeat, 9: heartbeat_answer, 14: timeout_now, 17: pre_vote_request,
            18: pre_vote_answer, 2: other, 13: other, 15: other, 16: other }
all: { to: 2, from: 3, term: 4 }
vote_request: { previous: { index: 6, term: 5 } }
vote_answer: { granted: { not: 10 } }
append_entries:
  previous: { index: 6, term: 5 }
  commit: 8
  entries: { each: 7, term: 2, index: 3, hash: [1, 4] }
append_answer: { granted: { not: 10 }, index: 6 }
heartbeat: { commit: 8 }
";

/// The longest example of a message, in characters.
const EXAMPLE_MAX: usize = 300;

/// What was found in a capture.
#[derive(Debug)]
pub struct Proposal {
    /// The description, as YAML of its own.
    pub description: String,
    /// The shapes of messages, each with an example.
    pub shapes: String,
}

/// A text as a key of YAML.
fn key(name: &str) -> String {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte));
    if is_plain && !name.is_empty() {
        name.to_owned()
    } else {
        serde_json::Value::from(name).to_string()
    }
}

fn map(fields: &Fields) -> String {
    let all: Vec<String> = fields.iter().map(|(key, value)| format!("{key}: {value}")).collect();
    let line = format!(" {{ {} }}", all.join(", "));
    if line.len() < 76 { line } else { format!("\n  {}", all.join("\n  ")) }
}

fn example(sample: &Sample) -> String {
    let shown =
        sample.fields.iter().filter(|(path, _)| !path.contains('@')).map(
            |(path, leaf)| match leaf {
                Leaf::Null => format!("{path}=null"),
                Leaf::Bool(is) => format!("{path}={is}"),
                Leaf::Number(number) => format!("{path}={number}"),
                Leaf::Text(text) => format!("{path}=\"{}\"", &text[..text.len().min(40)]),
                Leaf::List(count) => format!("{path}=({count})"),
            },
        );
    let mut text = shown.collect::<Vec<_>>().join(" ");
    if text.is_empty() {
        for (at, byte) in sample.bytes.iter().enumerate() {
            let _ = write!(text, "{}{byte:02x}", if at > 0 && at % 8 == 0 { " " } else { "" });
        }
    }
    text.truncate(EXAMPLE_MAX);
    text
}

/// Where the frames have a message of these libraries: the keys of a scope, and its call.
fn raftpb(samples: &[Sample]) -> Option<String> {
    let starts: BTreeSet<&str> = samples
        .iter()
        .flat_map(|it| it.fields.keys())
        .filter_map(|path| path.strip_suffix('4'))
        .collect();
    let is_at = |start: &str, sample: &Sample| {
        let [kind, to, from, term] =
            [1, 2, 3, 4].map(|field| sample.number(&format!("{start}{field}")));
        matches!(kind, 3 | 4 | 8 | 9) && to != from && to.min(from).min(term) > 0
    };
    let is_most =
        |start: &&str| samples.iter().filter(|it| is_at(start, it)).count() * 2 > samples.len();
    let start = starts.into_iter().find(is_most)?;
    let sample = samples.iter().find(|it| is_at(start, it))?;
    let mut text = sample
        .call
        .as_ref()
        .map_or(String::new(), |call| format!("calls: {{ {}: {{}} }}\n", key(call)));
    match start.strip_suffix('.').map(|path| path.split_once('.').unwrap_or((path, ""))) {
        None => {}
        Some((each, "")) => text.extend(["each: ", each, "\n"]),
        Some((each, message)) => {
            let hint = "# With several groups, add their field to `all`, such as `group: $item.1`.";
            text.extend(["each: ", each, "\nmessage: ", message, "\n", hint, "\n"]);
        }
    }
    Some(text + RAFTPB)
}

fn kinds(selector: &Selector, shapes: &[Shape]) -> String {
    let named = shapes
        .iter()
        .filter(|it| !it.is_response && (it.kind != Kind::Other || *selector != Selector::Call));
    let values: Vec<String> =
        named.map(|shape| format!("{}: {}", key(&shape.name), shape.kind.word())).collect();
    match selector {
        Selector::Call => format!("calls:\n  {}\n", values.join("\n  ")),
        Selector::Field(path) => {
            format!("kind:\n  field: {path}\n  values:\n    {}\n", values.join("\n    "))
        }
        Selector::Present => format!("kind:\n  present:\n    {}\n", values.join("\n    ")),
    }
}

fn sections(shapes: &[Shape], format: Format) -> String {
    // Appends are the most, so they show best which numbers are terms.
    let mut ordered: Vec<&Shape> =
        shapes.iter().filter(|shape| shape.kind != Kind::Other).collect();
    ordered.sort_by_key(|shape| shape.kind != Kind::Append);
    let (mut sections, mut terms) = (BTreeMap::<Kind, Fields>::new(), BTreeSet::new());
    for shape in ordered {
        sections.entry(shape.kind).or_insert_with(|| roles::find(shape, format, &mut terms));
    }
    let mut common = sections.values().next().cloned().unwrap_or_default();
    common.retain(|field| sections.values().all(|own| own.contains(field)));
    let mut text =
        if common.is_empty() { String::new() } else { format!("all:{}\n", map(&common)) };
    for (kind, mut fields) in sections {
        fields.retain(|field| !common.contains(field));
        if !fields.is_empty() {
            let _ = writeln!(text, "{}:{}", kind.word(), map(&fields));
        }
    }
    text
}

/// Recognizes the framing, the kinds of messages, and their fields.
pub fn propose(recording: &Recording) -> Result<Proposal, Error> {
    let framing = framing::recognize(recording)?;
    let (format, samples) = samples::collect(recording, &framing)?;
    let hint =
        "capture the peers' ports from before the nodes start, with some writes and an election";
    let nothing = || {
        Error::input_with_hint(
            format!("the framing is `{framing}`, but no kinds of messages were found"),
            hint,
        )
    };
    let (selector, mut shapes) = shapes::sort(&samples).ok_or_else(nothing)?;
    let mut description = format!("framing: {framing}\n");
    if !framing.contains('-') || framing.starts_with('{') {
        let word = Format::WORDS.iter().find(|(_, own)| *own == format).map_or("fixed", |it| it.0);
        let _ = writeln!(description, "body: {word}");
    }
    match raftpb(&samples).filter(|_| format == Format::Protobuf) {
        Some(known) => {
            description += &known;
            for shape in &mut shapes {
                shape.kind = Kind::Other;
            }
        }
        None => description += &(kinds(&selector, &shapes) + &sections(&shapes, format)),
    }
    let mut listed = String::new();
    for Shape { name, is_response, kind, samples } in &shapes {
        let fullest = samples.iter().max_by_key(|sample| sample.fields.len());
        let response = if *is_response { ", response" } else { "" };
        let kind = if *kind == Kind::Other { String::new() } else { format!(": {}", kind.word()) };
        let _ = writeln!(
            listed,
            "{:>6} x {name}{response}{kind}\n         {}",
            samples.len(),
            fullest.map(example).unwrap_or_default()
        );
    }
    Ok(Proposal { description, shapes: listed })
}
