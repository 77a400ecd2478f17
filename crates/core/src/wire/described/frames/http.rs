//! The bodies of requests and responses of HTTP/1.1. A response belongs to the oldest open request.

use super::buffer::Buffer;
use super::compression::Decompressor;
use super::{FRONT, Frame, Interpreter, TLS, is_tls};
use crate::wire::decoder::{Decoder, Emit, KEPT_MAX, Shared, Step, Way};
use crate::wire::described::value::decimal;
use httparse::{EMPTY_HEADER, Header, Status};
use raftq_common::number::to_usize;
use std::collections::VecDeque;

/// Limits of a head: its bytes, and its headers.
const HEAD_MAX: usize = 16 << 10;
const HEADERS_MAX: usize = 64;

/// Limit of the requests that wait for their responses.
const OPEN_MAX: usize = 256;

/// What comes next in a direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Next {
    #[default]
    Head,
    Body(u64),
    ChunkSize,
    /// This many bytes of a chunk.
    Chunk(u64),
    /// The line break after a chunk.
    ChunkEnd,
    Trailer,
    Lost,
}

/// What a head says about its body.
#[derive(Clone, Copy, Debug, Default)]
struct Body {
    /// The call and the number of the request. `None` for a body that is skipped.
    exchange: Option<(usize, u64)>,
    is_response: bool,
    is_compressed: bool,
}

/// A request line or a status line, with what the headers say.
struct Head<'a> {
    len: usize,
    /// The method and the path of a request, or the status of a response.
    line: Result<(&'a str, &'a str), u16>,
    /// `None` if there is neither a length nor chunks.
    next: Option<Next>,
    is_compressed: bool,
}

impl<'a> Head<'a> {
    fn parse(bytes: &'a [u8]) -> Result<Self, Step> {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let (status, line) = if b"HTTP/".iter().zip(bytes).all(|(a, b)| a == b) {
            let mut response = httparse::Response::new(&mut headers);
            (response.parse(bytes), Err(response.code.unwrap_or(0)))
        } else {
            let mut request = httparse::Request::new(&mut headers);
            (request.parse(bytes), Ok(request.method.zip(request.path).unwrap_or_default()))
        };
        let len = match status {
            Ok(Status::Complete(len)) => len,
            Ok(Status::Partial) if bytes.len() < HEAD_MAX => {
                return Err(Step::Need(bytes.len() + 1));
            }
            _ => {
                return Err(if is_tls(bytes) {
                    Step::Lost(TLS)
                } else {
                    Step::Mismatch("no head of HTTP/1.1")
                });
            }
        };
        let value = |name: &str| {
            let is_it = |header: &&Header<'_>| header.name.eq_ignore_ascii_case(name);
            headers.iter().find(is_it).map(|header| header.value.trim_ascii())
        };
        let next = match (value("transfer-encoding"), value("content-length")) {
            (Some(_), _) => Some(Next::ChunkSize),
            (_, Some(digits)) => Some(Next::Body(decimal(digits).ok_or(Step::Lost("no length"))?)),
            (None, None) => None,
        };
        let is_compressed = value("content-encoding").is_some_and(|it| it != b"identity");
        Ok(Self { len, line, next, is_compressed })
    }
}

#[derive(Debug)]
pub(super) struct Http<I> {
    next: [Next; 2],
    bodies: [Body; 2],
    chunks: [Buffer; 2],
    /// The requests without a response, each with whether it is a HEAD.
    open: VecDeque<(Option<(usize, u64)>, bool)>,
    requests: u64,
    /// Whether two requests were ever open at once, and whether bytes were ever missing. With both,
    /// the request of a response is not certain.
    is_pipelined: bool,
    had_gap: bool,
    decompressor: Decompressor,
    interpreter: I,
}

impl<I: Interpreter> Http<I> {
    pub(super) fn new(interpreter: I) -> Self {
        Self {
            next: Default::default(),
            bodies: Default::default(),
            chunks: Default::default(),
            open: VecDeque::new(),
            requests: 0,
            is_pipelined: false,
            had_gap: false,
            decompressor: Decompressor::default(),
            interpreter,
        }
    }

    fn head(&mut self, way: Way, head: &Head<'_>, shared: &mut Shared) -> Step {
        let (exchange, next) = match head.line {
            Ok((method, path)) => {
                if self.next[way.other().index()] == Next::Lost || self.open.len() == OPEN_MAX {
                    self.open.clear();
                    self.had_gap = true;
                }
                self.is_pipelined |= !self.open.is_empty();
                self.requests += 1;
                let call = self
                    .interpreter
                    .call(path.split('?').next().unwrap_or(path).as_bytes(), shared);
                let exchange = call.map(|call| (call, self.requests));
                self.open.push_back((exchange, method == "HEAD"));
                (exchange, head.next)
            }
            Err(101) => return Step::Mismatch("HTTP/1.1 was left for another protocol"),
            Err(100..200) => (None, None),
            Err(status) => {
                let (exchange, is_head) = self.open.pop_front().unwrap_or_default();
                let is_empty = is_head || matches!(status, 204 | 304);
                let is_certain = !(self.is_pipelined && self.had_gap);
                if !is_certain && !is_empty {
                    shared.unread("the request of a pipelined response is not known");
                }
                // Without a length, a body ends with the connection.
                let next = head.next.unwrap_or(Next::Body(u64::MAX));
                let is_wanted = is_certain && (200..300).contains(&status);
                (exchange.filter(|_| is_wanted), (!is_empty).then_some(next))
            }
        };
        let (is_response, is_compressed) = (head.line.is_err(), head.is_compressed);
        self.bodies[way.index()] = Body { exchange, is_response, is_compressed };
        self.next[way.index()] = next.filter(|next| *next != Next::Body(0)).unwrap_or_default();
        Step::Took(head.len)
    }

    fn deliver(
        &mut self,
        way: Way,
        bytes: &[u8],
        is_cut: bool,
        shared: &mut Shared,
        emit: Emit<'_>,
    ) {
        let Body { exchange, is_response, is_compressed } = self.bodies[way.index()];
        let Some((call, number)) = exchange.filter(|_| !bytes.is_empty()) else { return };
        let frame =
            Frame { call, exchange: Some(number), is_cut, ..Frame::plain(way, is_response, bytes) };
        if is_compressed {
            self.decompressor.read(&frame, &mut self.interpreter, shared, emit);
        } else {
            self.interpreter.read(&frame, shared, emit);
        }
    }

    /// A body that ends with the connection is read as soon as it is one whole JSON value.
    fn unbounded(bytes: &[u8]) -> Option<usize> {
        let space = bytes.len() - bytes.trim_ascii_start().len();
        let value = bytes[space..].first().filter(|first| matches!(first, b'{' | b'['));
        value
            .and_then(|_| crate::wire::described::json::split(&bytes[space..]))
            .map(|it| space + it.0.len())
    }

    fn body(
        &mut self,
        way: Way,
        len: u64,
        bytes: &[u8],
        shared: &mut Shared,
        emit: Emit<'_>,
    ) -> Step {
        let is_wanted = self.bodies[way.index()].exchange.is_some();
        let kept = match len {
            _ if !is_wanted => 0,
            u64::MAX if !matches!(bytes.trim_ascii_start(), [] | [b'{' | b'[', ..]) => {
                return Step::Lost("a body without a length that is not JSON");
            }
            u64::MAX => Self::unbounded(bytes).unwrap_or((bytes.len() + 1).min(FRONT)),
            _ if to_usize(len) > KEPT_MAX => FRONT,
            _ => to_usize(len),
        };
        let Some(body) = bytes.get(..kept) else { return Step::Need(kept) };
        self.deliver(way, body, kept == FRONT && len > FRONT as u64, shared, emit);
        self.next[way.index()] = Next::Head;
        if kept as u64 == len { Step::Took(kept) } else { Step::Skip(len) }
    }
}

impl<I: Interpreter> Decoder for Http<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        let own = way.index();
        let more = || {
            if bytes.len() < HEAD_MAX {
                Step::Need(bytes.len() + 1)
            } else {
                Step::Lost("a line without an end")
            }
        };
        let (next, taken) = match self.next[own] {
            Next::Head | Next::Lost => {
                return Head::parse(bytes)
                    .map_or_else(|step| step, |head| self.head(way, &head, shared));
            }
            Next::Body(len) => return self.body(way, len, bytes, shared, emit),
            Next::ChunkSize => match httparse::parse_chunk_size(bytes) {
                Ok(Status::Complete((len, 0))) => {
                    let mut chunks = std::mem::take(&mut self.chunks[own]);
                    self.deliver(way, chunks.bytes(), chunks.is_cut(), shared, emit);
                    chunks.clear();
                    self.chunks[own] = chunks;
                    (Next::Trailer, len)
                }
                Ok(Status::Complete((len, size))) => (Next::Chunk(size), len),
                Ok(Status::Partial) => return more(),
                Err(_) => return Step::Lost("a chunk without a size"),
            },
            Next::Chunk(left) => {
                let len = to_usize(left).min(bytes.len());
                if self.bodies[own].exchange.is_some() {
                    self.chunks[own].push(&bytes[..len]);
                }
                (
                    if len as u64 == left {
                        Next::ChunkEnd
                    } else {
                        Next::Chunk(left - len as u64)
                    },
                    len,
                )
            }
            next @ (Next::ChunkEnd | Next::Trailer) => {
                match (next, bytes.iter().position(|b| *b == b'\n')) {
                    (_, None) => return more(),
                    (Next::ChunkEnd, Some(1)) => (Next::ChunkSize, 2),
                    (Next::ChunkEnd, _) => return Step::Lost("a chunk is longer than its size"),
                    (_, Some(end)) => (if end <= 1 { Next::Head } else { Next::Trailer }, end + 1),
                }
            }
        };
        self.next[own] = next;
        Step::Took(taken)
    }

    fn lose(&mut self, way: Way) {
        self.next[way.index()] = Next::Lost;
        self.chunks[way.index()].clear();
        self.open.clear();
        self.had_gap = true;
    }

    fn regain(&mut self, _: Way, bytes: &[u8]) -> Option<usize> {
        let head = Head::parse(bytes).ok()?;
        // The end of a method is a method, too.
        let is_known = |(method, _)| matches!(method, "GET" | "POST" | "PUT" | "PATCH" | "DELETE");
        head.line.map_or(true, is_known).then_some(0)
    }
}
