//! The messages of gRPC in the streams of HTTP/2 (RFC 9113).
//!
//! ```text
//! frame     length u24 | type u8 | flags u8 | stream u32 | payload
//! message   compressed u8 | length u32 | body          in the DATA frames of one stream
//! ```
//!
//! The path of a stream is compressed with the state of all earlier ones. So a connection is read
//! only from its first byte, and only until bytes are missing.

use super::buffer::Buffer;
use super::compression::Decompressor;
use super::hpack::Table;
use super::{Frame, Interpreter, TLS, is_tls};
use crate::wire::decoder::{Connection, Decoder, Emit, Shared, Step, Way};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER: usize = 9;
const MESSAGE_HEADER: usize = 5;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;

/// Limits: the open streams of a connection that are read, and the bytes of a frame of headers.
const STREAMS_MAX: usize = 256;
const HEADERS_MAX: usize = 64 << 10;

/// One direction of a stream.
#[derive(Debug, Default)]
struct Messages {
    header: [u8; MESSAGE_HEADER],
    /// How many bytes of the header have arrived.
    filled: usize,
    /// How many bytes of the body are still to come.
    left: usize,
    body: Buffer,
}

/// A stream that is read. Its place is free if its id is 0.
#[derive(Debug, Default)]
struct Stream {
    id: u32,
    call: usize,
    directions: [Messages; 2],
}

/// The rest of a DATA frame.
#[derive(Clone, Copy, Debug, Default)]
struct Data {
    stream: u32,
    left: usize,
    padding: usize,
}

#[derive(Debug)]
pub(super) struct Grpc<I> {
    client: Option<Way>,
    has_begun: [bool; 2],
    data: [Data; 2],
    /// The client's headers that wait for their CONTINUATION.
    headers: Buffer,
    table: Table,
    last_stream: u32,
    streams: Vec<Stream>,
    decompressor: Decompressor,
    interpreter: I,
}

impl<I: Interpreter> Grpc<I> {
    pub(super) fn new(connection: &Connection, interpreter: I) -> Self {
        Self {
            client: connection.dialler,
            has_begun: [false; 2],
            data: Default::default(),
            headers: Buffer::default(),
            table: Table::new(),
            last_stream: 0,
            streams: Vec::new(),
            decompressor: Decompressor::default(),
            interpreter,
        }
    }

    fn frame(&mut self, way: Way, bytes: &[u8], shared: &mut Shared) -> Step {
        let Some((&[a, b, c, kind, flags, id @ ..], rest)) =
            bytes.split_first_chunk::<FRAME_HEADER>()
        else {
            return Step::Need(FRAME_HEADER);
        };
        let (len, stream) =
            (u32::from_be_bytes([0, a, b, c]) as usize, u32::from_be_bytes(id) << 1 >> 1);
        if !std::mem::replace(&mut self.has_begun[way.index()], true)
            && (kind, stream) != (SETTINGS, 0)
        {
            return if is_tls(bytes) { Step::Lost(TLS) } else { Step::Mismatch("no HTTP/2") };
        }
        let is_client = self.client == Some(way);
        let is_padded = usize::from(flags & PADDED != 0 && kind != CONTINUATION);
        match kind {
            DATA => {
                let Some(padding) = rest.get(..is_padded) else {
                    return Step::Need(FRAME_HEADER + 1);
                };
                let padding = padding.first().map_or(0, |it| usize::from(*it));
                let Some(left) = len.checked_sub(is_padded + padding) else {
                    return Step::Lost("a frame of HTTP/2 has more padding than bytes");
                };
                self.data[way.index()] = Data { stream, left, padding };
                return Step::Took(FRAME_HEADER + is_padded);
            }
            HEADERS | CONTINUATION if is_client && len <= HEADERS_MAX => {
                let Some(payload) = rest.get(..len) else { return Step::Need(FRAME_HEADER + len) };
                let start =
                    is_padded + if kind == HEADERS && flags & PRIORITY != 0 { 5 } else { 0 };
                let padding = payload.first().map_or(0, |it| usize::from(*it) * is_padded);
                self.headers
                    .push(payload.get(start..len.saturating_sub(padding)).unwrap_or_default());
                if flags & END_HEADERS != 0 && self.open(stream, shared).is_err() {
                    return Step::Lost("headers of HTTP/2 that cannot be decoded");
                }
                return Step::Took(FRAME_HEADER + len);
            }
            HEADERS | CONTINUATION if is_client => return Step::Lost("too many headers of HTTP/2"),
            HEADERS if flags & END_STREAM != 0 => self.close(stream),
            // What the server has sent before a client's reset may still arrive, but is not read.
            RST_STREAM => self.close(stream),
            _ => {}
        }
        Step::Skip((FRAME_HEADER + len) as u64)
    }

    /// Reads the client's headers, and opens their stream if its path is read.
    fn open(&mut self, id: u32, shared: &mut Shared) -> Result<(), ()> {
        let call =
            self.table.read(self.headers.bytes(), |path| self.interpreter.call(path, shared));
        let call = call.and_then(|call| if self.headers.is_cut() { Err(()) } else { Ok(call) });
        self.headers.clear();
        let Some(call) = call?.filter(|_| id > self.last_stream) else { return Ok(()) };
        self.last_stream = id;
        if self.streams.len() < STREAMS_MAX && self.streams.iter().all(|stream| stream.id != 0) {
            self.streams.push(Stream::default());
        }
        if let Some(place) = self.streams.iter_mut().min_by_key(|stream| stream.id) {
            if place.id != 0 {
                shared.misread("a connection has more than 256 open streams of Raft");
            }
            (place.id, place.call) = (id, call);
            for direction in &mut place.directions {
                direction.filled = 0;
                direction.body.clear();
            }
        }
        Ok(())
    }

    fn close(&mut self, id: u32) {
        self.streams.iter_mut().filter(|stream| stream.id == id).for_each(|stream| stream.id = 0);
    }

    /// Reads bytes of a DATA frame. Returns whether its stream is read.
    fn messages(
        &mut self,
        way: Way,
        id: u32,
        mut bytes: &[u8],
        shared: &mut Shared,
        emit: Emit<'_>,
    ) -> bool {
        let Some(stream) = self.streams.iter_mut().find(|it| it.id == id && id != 0) else {
            return false;
        };
        let Messages { header, filled, left, body } = &mut stream.directions[way.index()];
        while !bytes.is_empty() {
            if *filled < MESSAGE_HEADER {
                let (front, rest) = bytes.split_at(bytes.len().min(MESSAGE_HEADER - *filled));
                header[*filled..][..front.len()].copy_from_slice(front);
                (*filled, bytes) = (*filled + front.len(), rest);
                let [_, length @ ..] = *header;
                *left = u32::from_be_bytes(length) as usize;
                if *filled < MESSAGE_HEADER {
                    break;
                }
            }
            let (front, rest) = bytes.split_at(bytes.len().min(*left));
            (*left, bytes) = (*left - front.len(), rest);
            let is_in_place = *left == 0 && body.bytes().is_empty() && !body.is_cut();
            if !is_in_place {
                body.push(front);
            }
            if *left == 0 {
                let whole = Frame::plain(
                    way,
                    self.client != Some(way),
                    if is_in_place { front } else { body.bytes() },
                );
                let frame = Frame {
                    call: stream.call,
                    exchange: Some(id.into()),
                    is_cut: body.is_cut(),
                    ..whole
                };
                if header[0] == 0 {
                    self.interpreter.read(&frame, shared, emit);
                } else {
                    self.decompressor.read(&frame, &mut self.interpreter, shared, emit);
                }
                *filled = 0;
                body.clear();
            }
        }
        true
    }
}

impl<I: Interpreter> Decoder for Grpc<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        let Data { stream, left, padding } = std::mem::take(&mut self.data[way.index()]);
        if left > 0 {
            let len = left.min(bytes.len());
            if !self.messages(way, stream, &bytes[..len], shared, emit) {
                return Step::Skip((left + padding) as u64);
            }
            self.data[way.index()] = Data { stream, left: left - len, padding };
            return Step::Took(len);
        }
        if padding > 0 {
            return Step::Skip(padding as u64);
        }
        if !self.has_begun[way.index()] && PREFACE.iter().zip(bytes).all(|(a, b)| a == b) {
            self.client = Some(way);
            return if bytes.len() < PREFACE.len() {
                Step::Need(PREFACE.len())
            } else {
                Step::Took(PREFACE.len())
            };
        }
        self.frame(way, bytes, shared)
    }

    fn lose(&mut self, way: Way) {
        self.data[way.index()] = Data::default();
    }

    fn regain(&mut self, _: Way, _: &[u8]) -> Option<usize> {
        None
    }
}
