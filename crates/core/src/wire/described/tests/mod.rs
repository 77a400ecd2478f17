//! Bodies are read by a description and judged, without a framing in between.
//!
//! ```text
//! calls.rs   calls that fail, and streams
//! data.rs    content that is apart from its entries
//! fit.rs     paths, values and calls that are not found
//! resp.rs    pushes of RESP 3 between responses, with their framing
//! values.rs  the types of values, and the identities of nodes
//! ```

mod calls;
mod data;
mod fit;
mod resp;
mod values;

use super::frames::{Frame, Interpreter};
use super::mapper::Mapper;
use super::{parse, read};
use crate::observe::{Event, Invariant, InvariantState, Observer, Seen, file};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Shared, Way};
use serde_json::{Value, json};

const JSON: &str = "framing: json-lines
kind: { field: type, values: { ask: vote_request, voted: vote_answer, add: append_entries } }
all: { term: term }
vote_request: { from: id, last: { index: at.0, term: at.1 } }
vote_answer: { granted: { not: reject } }
append_entries:
  from: id
  previous: { index: at.0, term: at.1 }
  commit: commit
  entries: { each: log, term: term, hash: command }
";

const GRPC: &str = "framing: grpc
calls: { /Raft/Append: append_entries }
append_entries:
  term: 1
  previous: { index: 2, term: 3 }
  entries: { each: 4, term: 1, hash: 2 }
";

/// The sender, the receiver and the body of a message.
type Sent = (u16, u16, Vec<u8>);

fn sent(from: u16, to: u16, body: &Value) -> Sent {
    (from, to, body.to_string().into())
}

fn ask(from: u16, to: u16, term: u64, at: [i64; 2]) -> Sent {
    sent(from, to, &json!({ "type": "ask", "id": format!("s{from}"), "term": term, "at": at }))
}

fn grant(from: u16, to: u16, term: u64) -> Sent {
    sent(from, to, &json!({ "type": "voted", "term": term }))
}

fn append(from: u16, term: u64, at: [i64; 2], commit: i64, commands: &[Value]) -> Sent {
    let mut body = json!({ "type": "add", "term": term, "at": at, "commit": commit });
    body["id"] = format!("s{from}").into();
    body["log"] = commands.iter().map(|it| json!({ "term": term, "command": it })).collect();
    sent(from, 0, &body)
}

/// Two appends with entry 1 of term 1.
fn twice(commands: [Value; 2]) -> Vec<Sent> {
    commands.map(|it| append(1, 1, [0, 0], 0, &[it])).into()
}

/// A field of protobuf with a length.
fn nested(number: u8, bytes: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, u8::try_from(bytes.len()).expect("short")], bytes].concat()
}

/// An append of term 1 in protobuf, with further fields, and those of its one entry.
fn binary(fields: &[u8], entry: &[u8]) -> Sent {
    (1, 0, [&[8, 1], fields, &nested(4, &[&[8, 1], entry].concat())].concat())
}

/// The observer of a record of these messages.
fn observe(description: &str, messages: &[Sent]) -> Observer {
    let description = parse::description(&read(description).expect("YAML")).expect("no mistake");
    let description = &*Box::leak(Box::new(description));
    let (mut mapper, mut shared) = (Mapper::new(description), Shared::default());
    let mut lines = vec![file::Header::new("", vec![String::new(); 4]).line()];
    for (flow, (from, to, bytes)) in (0..).zip(messages) {
        let (way, mut seen) = (Way::There, Vec::new());
        if let Some(call) = mapper.call(b"/Raft/Append", &mut shared) {
            let frame = Frame { call, ..Frame::plain(way, false, bytes) };
            mapper.read(&frame, &mut shared, &mut |&message, entries| {
                let (from, to, entries) = (Some(NodeId(*from)), Some(NodeId(*to)), entries.into());
                seen.push(Seen {
                    is_withheld: false,
                    at: Nanos(flow),
                    flow,
                    way,
                    opened: None,
                    from,
                    to,
                    message,
                    entries,
                });
            });
        }
        let fits =
            std::iter::from_fn(|| shared.fit.next_note(true)).map(|it| Event::Fit(it.to_fit()));
        lines.extend(fits.chain(seen.into_iter().map(Event::Seen)).map(|it| file::line(&it)));
    }
    let mut observer = Observer::new().with_quirks(description.quirks);
    for event in file::read(&lines.join("\n")).expect("a record").1 {
        observer.see(&event);
    }
    observer
}

/// The first violated invariant, or why the result is undecided, or `holds`.
fn verdict(description: &str, messages: &[Sent]) -> String {
    let observer = observe(description, messages);
    let watched = observer.finish();
    let open = |(_, state): &(Invariant, InvariantState)| match state {
        InvariantState::Open(why) => {
            Some(format!("undecided: {why}; {}", watched.doubts.join("; ")))
        }
        _ => None,
    };
    let violated = observer.alarms().first().map(|alarm| alarm.invariant.word().to_owned());
    violated.or_else(|| watched.invariants.iter().find_map(open)).unwrap_or_else(|| "holds".into())
}

#[track_caller]
fn undecided(description: &str, messages: &[Sent], cause: &str) {
    let said = verdict(description, messages);
    assert!(said.starts_with("undecided") && said.contains(cause), "{said}");
}
