//! The text of a description, from the shapes of the messages in a capture.

use super::roles::{Fields, Guesses, Roles};
use super::samples::{Leaf, Sample};
use super::shapes::{Selector, Shape};
use raftq_core::wire::Kind;
use std::cmp::Reverse;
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
optional: [1, 10]
";

/// The most shapes that are shown.
const LISTED_MAX: usize = 16;

/// The longest example of a message, in characters.
const EXAMPLE_MAX: usize = 300;

/// The fields of each kind.
pub(super) type Sections = BTreeMap<Kind, Fields>;

/// A text as a key of YAML.
pub(super) fn key(name: &str) -> String {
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
    let letters = sample.bytes.iter().filter(|byte| byte.is_ascii_alphabetic()).count();
    if text.is_empty() && letters * 3 > sample.bytes.len() {
        text = sample.bytes.escape_ascii().to_string();
    } else if text.is_empty() {
        for (at, byte) in sample.bytes.iter().enumerate() {
            let _ = write!(text, "{}{byte:02x}", if at > 0 && at % 8 == 0 { " " } else { "" });
        }
    }
    text.truncate(EXAMPLE_MAX);
    text
}

/// Where the frames have a message of these libraries: the keys of a scope, and its call.
pub(super) fn raftpb(samples: &[Sample]) -> Option<String> {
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
    // A call that only delivers a message has an empty response.
    let filled = samples.iter().filter(|it| !it.bytes.is_empty()).count();
    let is_most = |start: &&str| samples.iter().filter(|it| is_at(start, it)).count() * 2 > filled;
    let start = starts.into_iter().find(is_most)?;
    let sample = samples.iter().find(|it| is_at(start, it))?;
    let mut text = sample.call.as_ref().map_or(String::new(), |call| {
        let others = samples.iter().filter_map(|it| it.call.as_deref()).filter(|it| it != call);
        format!("calls:\n  {}: {{}}\n{}", key(call), other_calls(others))
    });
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

/// The lines of `calls` for paths that are not Raft. Many in one directory have keys or ids.
fn other_calls<'a>(paths: impl Iterator<Item = &'a str>) -> String {
    let mut directories = BTreeMap::<&str, BTreeSet<String>>::new();
    for path in paths {
        let directory = path.match_indices('/').nth(1).map_or("", |it| &path[..it.0]);
        directories.entry(directory).or_default().insert(path.to_owned());
    }
    let listed = |(directory, all): (&str, BTreeSet<String>)| {
        if all.len() > 3 && !directory.is_empty() && !directory.contains('.') {
            [format!("{directory}/*")].into()
        } else {
            all
        }
    };
    directories
        .into_iter()
        .flat_map(listed)
        .fold(String::new(), |text, path| text + "  " + &key(&path) + ": other\n")
}

/// How a response that does not say what it is finds its request: by a field that both have, or
/// else by their order.
fn id(shapes: &[Shape]) -> &str {
    let of_raft = || shapes.iter().filter(|it| it.kind != Kind::Other).flat_map(|it| &it.samples);
    let names = ["id", "seq", "request_id", "requestId", "msg_id"];
    let is_common = |name: &&str| {
        let values: Option<BTreeSet<_>> = of_raft().map(|it| it.fields.get(*name)).collect();
        // The id of a node has few values.
        values.is_some_and(|all| all.len() > 9)
    };
    names.into_iter().find(is_common).unwrap_or("$order")
}

/// The keys that find the kinds. `calls` are all paths that are known.
pub(super) fn kinds(selector: &Selector, shapes: &[Shape], calls: &BTreeSet<&str>) -> String {
    let named = shapes
        .iter()
        .filter(|it| !it.is_response && (it.kind != Kind::Other || *selector != Selector::Call));
    let values: Vec<String> =
        named.map(|shape| format!("{}: {}", key(&shape.name), shape.kind.word())).collect();
    let text = match selector {
        Selector::Call => {
            let is_raft = |name| {
                shapes.iter().any(|it| it.name == name && !it.is_response && it.kind != Kind::Other)
            };
            let others = calls.iter().copied().filter(|name| !is_raft(*name));
            return format!("calls:\n  {}\n{}", values.join("\n  "), other_calls(others));
        }
        Selector::Field(path) => {
            format!("kind:\n  field: {path}\n  values:\n    {}\n", values.join("\n    "))
        }
        Selector::Present => format!("kind:\n  present:\n    {}\n", values.join("\n    ")),
    };
    if shapes.iter().any(|it| it.is_response && it.kind != Kind::Other) {
        format!("{text}id: {}\nresponse: response\n", id(shapes))
    } else if shapes.iter().any(|it| it.is_response) {
        text + "  otherwise: other\n"
    } else {
        text
    }
}

/// Finds the fields of each kind. A shape without a term is not taken for Raft.
pub(super) fn sections(shapes: &mut [Shape]) -> (Sections, Guesses) {
    let order =
        |it: &Shape| (it.kind != Kind::Append, it.kind.is_response(), Reverse(it.samples.len()));
    shapes.sort_by_key(order);
    let of = |kind| shapes.iter().find(|it| it.kind == kind).map_or_default(|it| &*it.samples);
    let mut roles = Roles::new(of);
    let mut found = Vec::new();
    for Shape { kind, samples, .. } in &*shapes {
        found.push((*kind != Kind::Other).then(|| roles.find(*kind, samples)));
    }
    let guesses = roles.guesses;
    let mut sections = Sections::new();
    for (shape, fields) in shapes.iter_mut().zip(found) {
        let has_term = |all: &Fields| all.iter().any(|it| it.0 == "term");
        match fields.filter(|all| has_term(all) || shape.kind.is_response()) {
            Some(fields) => _ = sections.entry(shape.kind).or_insert(fields),
            None => shape.kind = Kind::Other,
        }
    }
    shapes.sort_by(|a, b| (a.kind, &a.name).cmp(&(b.kind, &b.name)));
    (sections, guesses)
}

pub(super) fn text(sections: &Sections) -> String {
    let mut common = sections.values().next().cloned().unwrap_or_default();
    common.retain(|field| sections.values().all(|own| own.contains(field)));
    let mut text =
        if common.is_empty() { String::new() } else { format!("all:{}\n", map(&common)) };
    for (kind, mut fields) in sections.clone() {
        fields.retain(|field| !common.contains(field));
        // The response of a call is read only if it has a section.
        if !fields.is_empty() || kind.is_response() {
            let _ = writeln!(text, "{}:{}", kind.word(), map(&fields));
        }
    }
    text
}

/// The key `guessed`, with the reason for each of its words.
pub(super) fn guessed(guesses: &Guesses) -> String {
    let reasons = guesses.iter().map(|(word, why)| format!("# `{word}` is a guess: {why}\n"));
    let words = Vec::from_iter(guesses.keys().copied()).join(", ");
    let key = (!guesses.is_empty()).then(|| format!("guessed: [{words}]\n"));
    reasons.chain(key).collect()
}

/// The shapes, each with an example.
pub(super) fn listed(shapes: &[Shape]) -> String {
    let mut text = "The shapes of messages:\n".to_owned();
    for Shape { name, is_response, kind, samples } in shapes.iter().take(LISTED_MAX) {
        let fullest = samples.iter().max_by_key(|sample| sample.fields.len());
        let response = if *is_response { ", response" } else { "" };
        let kind = if *kind == Kind::Other { String::new() } else { format!(": {}", kind.word()) };
        let _ = writeln!(
            text,
            "{:>6} x {name}{response}{kind}\n         {}",
            samples.len(),
            fullest.map_or_default(example)
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_messages_of_etcds_library_are_found_among_as_many_empty_responses() {
        let append = Sample::of(&[("2.1", 3), ("2.2", 1), ("2.3", 2), ("2.4", 7)]);
        let text = raftpb(&[append.clone(), Sample::of(&[]), append, Sample::of(&[])]);
        assert!(text.is_some_and(|text| text.starts_with("each: 2\n")));
    }
}
