//! A drawn protocol: its framing, the order and the names of its fields, and its greetings.

use crate::cluster::Sent;
use fastrand::Rng;
use raftq_core::wire::Kind;
use serde_json::{Map, Value, json};

const KINDS: [Kind; 4] =
    [Kind::VoteRequest, Kind::VoteResponse, Kind::Append, Kind::AppendResponse];

/// For each field: its names in the paper, in two other styles, and one that says nothing.
const NAMES: [[&str; 4]; 16] = [
    ["term", "term", "Epoch", "t"],
    ["leaderId", "from", "Node", "n"],
    ["prevLogIndex", "prev_log_idx", "PrefixLen", "p"],
    ["prevLogTerm", "prev_log_term", "PrefixTerm", "q"],
    ["entries", "log_entries", "Suffix", "e"],
    ["leaderCommit", "commit_index", "CommitLength", "c"],
    ["lastLogIndex", "last_log_idx", "LogLength", "l"],
    ["lastLogTerm", "last_log_term", "LogTerm", "m"],
    ["success", "ok", "Result", "s"],
    ["rejected", "reject", "Failed", "r"],
    ["matchIndex", "match_index", "Ack", "a"],
    ["id", "seq", "Serial", "k"],
    ["version", "version", "Format", "v"],
    ["index", "index", "Slot", "i"],
    ["command", "data", "Payload", "d"],
    ["timestamp", "sent_at", "Clock", "z"],
];

/// A row of [`NAMES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    Term,
    Sender,
    PreviousIndex,
    PreviousTerm,
    Entries,
    Commit,
    LastIndex,
    LastTerm,
    Success,
    Reject,
    Match,
    Call,
    Version,
    Index,
    Command,
    Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    Grpc,
    /// A type of so many bytes, a length, and protobuf.
    TypeAndLength(usize),
    /// A length, and protobuf with the type in its first field.
    TypeInBody,
    /// A varint, and protobuf with a `oneof`.
    OneOf,
    JsonLines,
    LengthAndJson,
}

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are drawn independently")]
pub(crate) struct Wire {
    pub(crate) framing: Framing,
    /// The fields of each kind, and those of an entry, in their order.
    fields: [Vec<Field>; 5],
    /// The number of each kind.
    types: [u64; 4],
    style: usize,
    names_types: bool,
    names_nodes: bool,
    is_little: bool,
    /// Whether the dialler greets, and whether the other end does.
    greets: [bool; 2],
    /// Whether responses take the connection of their requests.
    pub(crate) responds_on_connection: bool,
}

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number > 127 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

fn with_length(field: u64, bytes: &[u8]) -> Vec<u8> {
    [varint(field << 3 | 2), varint(bytes.len() as u64), bytes.into()].concat()
}

/// A list of values is a message, whose fields are numbered from `first` on.
fn protobuf(values: &[Value], first: u64) -> Vec<u8> {
    let one = |(number, value): (u64, &Value)| match value {
        Value::String(text) => with_length(number, text.as_bytes()),
        Value::Array(all) => {
            let inner = all.iter().filter_map(Value::as_array);
            inner.flat_map(|entry| with_length(number, &protobuf(entry, 1))).collect()
        }
        _ => match value.as_u64().unwrap_or_else(|| (value == true).into()) {
            0 => Vec::new(),
            value => [varint(number << 3), varint(value)].concat(),
        },
    };
    (first..).zip(values).flat_map(one).collect()
}

fn http2(kind: u8, flags: u8, stream: u32, data: &[u8]) -> Vec<u8> {
    [&(data.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), data].concat()
}

fn headers(flags: u8, stream: u32, fields: &[(&str, &str)]) -> Vec<u8> {
    let field = |(key, value): &(&str, &str)| {
        [&[0, key.len() as u8], key.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
    };
    http2(1, flags, stream, &Vec::from_iter(fields.iter().flat_map(field)))
}

impl Wire {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        use Field::{Call, Command, Commit, Entries, Index, LastIndex, LastTerm, Match};
        use Field::{PreviousIndex, PreviousTerm, Reject, Sender, Success, Term, Time, Version};
        use Framing::{Grpc, JsonLines, LengthAndJson, OneOf, TypeAndLength, TypeInBody};
        let all = [Grpc, Grpc, TypeAndLength(1), TypeAndLength(4), TypeInBody, OneOf];
        let framing = rng.choice([&all[..], &[JsonLines, LengthAndJson]].concat()).expect("one");
        let flag = if rng.u8(..5) == 0 { Reject } else { Success };
        let mut some = |all: &[(Field, u8)]| {
            Vec::from_iter(all.iter().filter(|it| rng.u8(..100) < it.1).map(|it| it.0))
        };
        let common = some(&[(Term, 100), (Call, 20), (Version, 10), (Time, 10)]);
        let of_responses = [common.clone(), some(&[(flag, 100), (Sender, 30)])].concat();
        let mut fields = [
            [&common[..], &[Sender, LastIndex, LastTerm]].concat(),
            of_responses.clone(),
            [&common[..], &[Sender, PreviousIndex, PreviousTerm, Entries, Commit]].concat(),
            [of_responses, some(&[(Match, 50)])].concat(),
            some(&[(Term, 100), (Index, 50), (Command, 100)]),
        ];
        if rng.u8(..4) > 0 {
            for all in &mut fields {
                rng.shuffle(all);
            }
        }
        let first = if framing == OneOf { 1 } else { rng.u64(..2) };
        let mut types = [0, 1, 2, 3].map(|it| it + first);
        rng.shuffle(&mut types);
        let greets = !matches!(framing, Grpc | JsonLines) && rng.u8(..3) == 0;
        Self {
            framing,
            fields,
            types,
            style: rng.usize(..4),
            names_types: rng.u8(..4) > 0,
            names_nodes: rng.bool(),
            is_little: rng.u8(..4) == 0,
            greets: [greets, greets && rng.u8(..3) == 0],
            responds_on_connection: framing == Grpc || rng.u8(..3) > 0,
        }
    }

    const fn is_json(&self) -> bool {
        matches!(self.framing, Framing::JsonLines | Framing::LengthAndJson)
    }

    /// The values of these fields: as a map for JSON, or else as a list.
    fn message(&self, fields: &[Field], value: impl Fn(Field) -> Value) -> Value {
        let named = |field: &Field| (NAMES[*field as usize][self.style].to_owned(), value(*field));
        if self.is_json() {
            Map::from_iter(fields.iter().map(named)).into()
        } else {
            fields.iter().map(|field| value(*field)).collect()
        }
    }

    fn body(&self, sent: &Sent, kind: usize) -> Value {
        let entry = |(index, (term, command)): (u64, &(u64, String))| {
            self.message(&self.fields[4], |field| match field {
                Field::Term => json!(term),
                Field::Index => json!(index),
                _ => json!(command),
            })
        };
        self.message(&self.fields[kind], |field| match field {
            Field::Term => json!(sent.term),
            Field::Sender if self.names_nodes => json!(format!("n{}", sent.from + 1)),
            Field::Sender => json!(sent.from + 1),
            Field::PreviousIndex | Field::LastIndex => json!(sent.previous.0),
            Field::PreviousTerm | Field::LastTerm => json!(sent.previous.1),
            Field::Entries => (sent.previous.0 + 1..).zip(&sent.entries).map(entry).collect(),
            Field::Commit => json!(sent.commit),
            Field::Success => json!(sent.granted),
            Field::Reject => json!(!sent.granted),
            Field::Match => json!(if sent.granted { sent.index } else { 0 }),
            Field::Call => json!(sent.call),
            Field::Time => json!(1_700_000_000 + sent.call / 9),
            Field::Version | Field::Index | Field::Command => json!(1),
        })
    }

    fn frame(&self, kind: u64, body: &[u8]) -> Vec<u8> {
        let number = |value: u64, len: usize| {
            if self.is_little {
                value.to_le_bytes()[..len].to_vec()
            } else {
                value.to_be_bytes()[8 - len..].to_vec()
            }
        };
        let header = match self.framing {
            Framing::TypeAndLength(len) => {
                [number(kind, len), number(body.len() as u64, 4)].concat()
            }
            Framing::OneOf => varint(body.len() as u64),
            _ => number(body.len() as u64, 4),
        };
        [&header, body].concat()
    }

    /// What an end of a connection sends first.
    pub(crate) fn greeting(&self, node: usize, dials: bool) -> Vec<u8> {
        match self.framing {
            Framing::Grpc if dials => {
                [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &*http2(4, 0, 0, &[])].concat()
            }
            Framing::Grpc => http2(4, 0, 0, &[]),
            _ if self.greets[usize::from(!dials)] => {
                self.frame(9, format!("node-{node}").as_bytes())
            }
            _ => Vec::new(),
        }
    }

    /// The bytes of a message. With gRPC, its call has this stream.
    pub(crate) fn bytes(&self, sent: &Sent, stream: u32) -> Vec<u8> {
        let kind = KINDS.iter().position(|kind| *kind == sent.kind).expect("one of four");
        let (mut body, number) = (self.body(sent, kind), self.types[kind]);
        let values = body.as_array().cloned().unwrap_or_default();
        let name = ["RequestVote", "RequestVoteReply", "AppendEntries", "AppendEntriesReply"][kind];
        if self.is_json() {
            body["type"] = if self.names_types { json!(name) } else { json!(number) };
        }
        match self.framing {
            Framing::JsonLines => format!("{body}\n").into(),
            Framing::LengthAndJson => self.frame(0, body.to_string().as_bytes()),
            Framing::TypeAndLength(_) => self.frame(number, &protobuf(&values, 1)),
            Framing::TypeInBody => {
                self.frame(0, &[protobuf(&[json!(number)], 1), protobuf(&values, 2)].concat())
            }
            Framing::OneOf => self.frame(0, &with_length(number, &protobuf(&values, 1))),
            Framing::Grpc => {
                let body = protobuf(&values, 1);
                let data = [&[0][..], &(body.len() as u32).to_be_bytes(), &body].concat();
                if sent.kind.is_response() {
                    let end = headers(5, stream, &[("grpc-status", "0")]);
                    [headers(4, stream, &[(":status", "200")]), http2(0, 0, stream, &data), end]
                        .concat()
                } else {
                    let call = [(":method", "POST"), (":path", &*format!("/Raft/{name}"))];
                    [headers(4, stream, &call), http2(0, 1, stream, &data)].concat()
                }
            }
        }
    }
}
