//! Frames that a decoder program finds, and converts to JSON. raftq keeps the bytes, so it knows
//! which of them were understood, and which packet has completed a message.

use super::buffer::Buffer;
use super::{Frame, Interpreter};
use crate::wire::balance::{PROGRAM_WAITS, TOO_LARGE};
use crate::wire::decoder::{Connection, Decoder, Emit, Shared, Step, Way};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// So many bytes are offered first, so that a segment of many messages is not sent for each.
const FIRST_OFFER: usize = 4 << 10;

/// A segment below this size ends a write of its sender. After several of them, a message that is
/// still incomplete was not understood.
const SHORT: usize = 1_200;
const SHORT_MAX: u32 = 3;

/// The bytes of one direction, from the start of a message on.
#[derive(Clone, Copy, Debug)]
pub struct Offer<'a> {
    /// A number for the direction. That of the other one differs only in the lowest bit.
    pub stream: u64,
    /// Whether the sender has opened the connection.
    pub is_dialler: bool,
    /// The number of bytes before these, if raftq has seen them.
    pub offset: Option<u64>,
    /// The bytes.
    pub bytes: &'a [u8],
}

/// What a program makes of an offer.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Decoded {
    /// The length of the first message; 0 if it is incomplete.
    used: usize,
    /// The message, unless the bytes are not Raft.
    message: Option<serde_json::Value>,
    /// The length of an incomplete message, if that is known.
    needs: usize,
    /// Why the bytes are invalid.
    pub error: Option<String>,
}

/// A running decoder program. Only threads that no packet waits for have one.
pub trait Program: Send + Sync + std::fmt::Debug {
    /// The error is a sentence about the program.
    fn decode(&self, offer: Offer<'_>) -> Result<Decoded, &'static str>;
}

#[derive(Debug, Default)]
struct Direction {
    kept: Buffer,
    offset: Option<u64>,
    needs: usize,
    /// The short segments since the last message.
    short: u32,
}

#[derive(Debug)]
pub(in crate::wire::described) struct ByProgram<I> {
    program: Option<Arc<dyn Program>>,
    stream: u64,
    connection: Connection,
    directions: [Direction; 2],
    interpreter: I,
}

impl<I: Interpreter> ByProgram<I> {
    pub(in crate::wire::described) fn new(
        program: Option<Arc<dyn Program>>,
        connection: &Connection,
        interpreter: I,
    ) -> Self {
        static STREAMS: AtomicU64 = AtomicU64::new(0);
        let stream = STREAMS.fetch_add(2, Ordering::Relaxed);
        let directions = [0; 2].map(|at| Direction { offset: Some(at), ..Direction::default() });
        Self { program, stream, connection: *connection, directions, interpreter }
    }

    /// Passes on the messages at the start of these bytes, and returns their length.
    fn decode(
        &mut self,
        way: Way,
        bytes: &[u8],
        take: &mut dyn FnMut(&mut I, &Frame<'_>),
    ) -> Result<usize, &'static str> {
        let program = self.program.as_ref().ok_or("the decoder program cannot be used here")?;
        let (own, dialler) = (&mut self.directions[way.index()], self.connection.dialler);
        let (stream, is_dialler) = (self.stream + way.index() as u64, dialler == Some(way));
        let (mut rest, mut offered) = (bytes, FIRST_OFFER.max(own.needs));
        while !rest.is_empty() && rest.len() >= own.needs {
            let part =
                if self.connection.is_udp() { rest } else { &rest[..rest.len().min(offered)] };
            let offer = Offer { stream, is_dialler, offset: own.offset, bytes: part };
            let Decoded { used, message, needs, .. } = program.decode(offer)?;
            if used > part.len() || (used == 0 && message.is_some()) {
                return Err("the decoder program has no possible length in `used`");
            }
            if used == 0 {
                own.needs = needs.max(part.len() + 1);
                offered = own.needs.max(2 * part.len());
                continue;
            }
            if let Some(text) = message.map(|it| it.to_string()) {
                let frame = Frame::plain(way, dialler == Some(way.other()), text.as_bytes());
                take(&mut self.interpreter, &frame);
            }
            own.offset = own.offset.map(|offset| offset + used as u64);
            (rest, offered, own.needs, own.short) = (&rest[used..], FIRST_OFFER, 0, 0);
        }
        Ok(bytes.len() - rest.len())
    }
}

impl<I: Interpreter> Decoder for ByProgram<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        let own = &mut self.directions[way.index()];
        own.short += u32::from(bytes.len() < SHORT);
        let mut kept = std::mem::take(&mut own.kept);
        kept.push(bytes);
        if kept.is_cut() {
            return Step::Lost(TOO_LARGE);
        }
        let used = self.decode(way, kept.bytes(), &mut |interpreter, frame| {
            if interpreter.read(frame, shared, emit).is_none() {
                shared.unread("the decoder program prints a message that is no map or list");
            }
        });
        match used {
            Ok(used) if self.connection.is_udp() && used < bytes.len() => Step::Lost(PROGRAM_WAITS),
            Ok(used) => {
                kept.remove_front(used);
                self.directions[way.index()].kept = kept;
                Step::Took(bytes.len())
            }
            Err(why) => Step::Lost(why),
        }
    }

    fn lose(&mut self, way: Way) {
        self.directions[way.index()] = Direction::default();
    }

    /// The segment has to consist of messages.
    fn regain(&mut self, way: Way, bytes: &[u8]) -> Option<usize> {
        let mut has_message = false;
        let used = self.decode(way, bytes, &mut |interpreter, frame| {
            // It learns from this that frames were missed.
            interpreter.recognize(frame);
            has_message = true;
        });
        self.lose(way);
        (used == Ok(bytes.len()) && has_message).then_some(0)
    }

    fn stuck(&self, way: Way) -> u64 {
        let own = &self.directions[way.index()];
        if own.short < SHORT_MAX { 0 } else { own.kept.bytes().len() as u64 }
    }
}
