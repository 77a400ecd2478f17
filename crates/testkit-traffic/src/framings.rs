//! The bytes of a connection in each framing, and the description that reads them.

use crate::{Write, bodies};
use flate2::write::GzEncoder;
use raftq_core::wire::{Kind, Message, Protocol, described};
use std::io::Write as _;

const KINDS: &str = "kind: { field: type, values: { 1: vote_request, 2: vote_answer, 3: \
                     append_entries, 4: append_answer } }";

/// A framing, with a body format that is usual for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// One JSON value on each line.
    JsonLines,
    /// JSON values with nothing between them.
    JsonStream,
    /// The same in msgpack.
    MsgpackStream,
    /// HTTP/1.1 with JSON. Responses are chunked.
    Http,
    /// gRPC. Requests with two entries are compressed.
    Grpc,
    /// A length, and protobuf.
    Length,
    /// A header, and fields at fixed offsets.
    Fixed,
    /// Go's net/rpc.
    GoRpc,
    /// Arrays of RESP.
    Resp,
}

impl Framing {
    /// All of them, with their names.
    pub const ALL: [(&'static str, Self); 9] = [
        ("json-lines", Self::JsonLines),
        ("json-stream", Self::JsonStream),
        ("msgpack-stream", Self::MsgpackStream),
        ("http", Self::Http),
        ("grpc", Self::Grpc),
        ("length", Self::Length),
        ("fixed", Self::Fixed),
        ("gob", Self::GoRpc),
        ("resp", Self::Resp),
    ];

    /// The protocol that its description compiles to.
    #[must_use]
    pub fn protocol(self) -> Protocol {
        let proto = include_str!("descriptions/raft.proto");
        let proto =
            format!("proto: {}", serde_json::json!({ "name": "raft.proto", "text": proto }));
        let head = match self {
            Self::JsonLines => format!("framing: json-lines\n{KINDS}"),
            Self::JsonStream => format!("framing: json-stream\n{KINDS}"),
            Self::MsgpackStream => format!("framing: msgpack-stream\n{KINDS}"),
            Self::Http => "framing: http\nbody: json\ncalls: { /test.Raft/Vote: vote_request, \
                           /test.Raft/Append: append_entries }"
                .into(),
            Self::Grpc => format!(
                "framing: grpc\n{proto}\ncalls: {{ /test.Raft/Vote: vote_request, \
                 /test.Raft/Append: append_entries }}"
            ),
            Self::Length => format!(
                "framing: {{ length: u32be@0 }}\nbody: protobuf\n{proto}\ntype: \
                 test.Message\n{KINDS}"
            ),
            Self::Fixed => include_str!("descriptions/fixed.yaml").into(),
            Self::GoRpc => "framing: go-rpc\ncalls: { Raft.Vote: vote_request, Raft.Append: \
                            append_entries }"
                .into(),
            Self::Resp => include_str!("descriptions/resp.yaml").into(),
        };
        let has_fields = matches!(self, Self::Fixed | Self::Resp);
        let fields = if has_fields { "" } else { include_str!("descriptions/fields.yaml") };
        described::from_yaml(&format!("{head}\n{fields}")).unwrap_or_else(|why| panic!("{why}"))
    }

    /// The writes that send these messages. Requests and responses take turns.
    #[must_use]
    pub fn encode(self, messages: &[Message]) -> Vec<Write> {
        let preface = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(4, 0, 0, &[])].concat();
        let opening = [(true, preface), (false, frame(4, 0, 0, &[]))];
        let all = messages.iter().zip(0..).map(|(it, i)| (i % 2 == 0, self.bytes(it, i / 2)));
        opening.into_iter().filter(|_| self == Self::Grpc).chain(all).collect()
    }

    fn bytes(self, message: &Message, exchange: u32) -> Vec<u8> {
        let json = || bodies::json(message).to_string();
        match self {
            Self::JsonLines => (json() + "\n").into(),
            Self::JsonStream => json().into(),
            Self::MsgpackStream => bodies::msgpack(&bodies::json(message)),
            Self::Http if message.kind.is_response() => {
                let (head, body) = ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked", json());
                let (one, other) = body.split_at(16);
                let len = other.len();
                format!("{head}\r\n\r\n10\r\n{one}\r\n{len:x}\r\n{other}\r\n0\r\n\r\n").into()
            }
            Self::Http => {
                let (path, body) = (path(message), json());
                let len = body.len();
                format!("POST {path} HTTP/1.1\r\nHost: n2\r\nContent-Length: {len}\r\n\r\n{body}")
                    .into()
            }
            Self::GoRpc => crate::gob::call(message, exchange),
            Self::Resp => bodies::resp(message),
            Self::Grpc => grpc(message, exchange),
            Self::Length => {
                let body = bodies::protobuf(message);
                [&(body.len() as u32).to_be_bytes()[..], &body].concat()
            }
            Self::Fixed => {
                let body = bodies::fixed(message);
                [b"RAFT", &(body.len() as u32).to_le_bytes()[..], &body].concat()
            }
        }
    }
}

/// The protocol of the messages of [`Framing::JsonStream`] in datagrams.
#[must_use]
pub fn in_datagrams() -> Protocol {
    let text = format!("framing: udp\n{KINDS}\n{}", include_str!("descriptions/fields.yaml"));
    described::from_yaml(&text).unwrap_or_else(|why| panic!("{why}"))
}

fn path(request: &Message) -> &'static str {
    if request.kind == Kind::VoteRequest { "/test.Raft/Vote" } else { "/test.Raft/Append" }
}

/// A frame of HTTP/2.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let len = (payload.len() as u32).to_be_bytes();
    [&len[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn grpc(message: &Message, exchange: u32) -> Vec<u8> {
    const END_STREAM: u8 = 1;
    const END_HEADERS: u8 = 4;
    let (stream, mut body) = (2 * exchange + 1, bodies::protobuf(message));
    let is_compressed = message.entries == 2;
    if is_compressed {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        body = encoder.write_all(&body).and_then(|()| encoder.finish()).expect("it is in memory");
    }
    let data = [&[u8::from(is_compressed)][..], &(body.len() as u32).to_be_bytes(), &body].concat();
    if message.kind.is_response() {
        let status = frame(1, END_HEADERS | END_STREAM, stream, b"\0\x0bgrpc-status\x010");
        return [frame(1, END_HEADERS, stream, &[0x88]), frame(0, 0, stream, &data), status]
            .concat();
    }
    // The first two requests add their path to the dynamic table, and the others refer to it.
    let literal = [&[0x44, path(message).len() as u8], path(message).as_bytes()].concat();
    let headers = [vec![0x83, 0x86], if exchange < 2 { literal } else { vec![0x80 + 62] }].concat();
    [frame(1, END_HEADERS, stream, &headers), frame(0, END_STREAM, stream, &data)].concat()
}
