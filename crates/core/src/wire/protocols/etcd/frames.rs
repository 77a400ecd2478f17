//! The contents of HTTP bodies: frames of two streams, one posted message, or a snapshot.
//!
//! ```text
//! message stream   repeated: length u64 BE | Message
//! msgapp stream    repeated: 0 = alive
//!                            1 = count u64 BE | count x (length u64 BE | Entry) | commit u64 BE
//!                            2 = length u64 BE | Message
//! POST /raft            Message
//! POST /raft/snapshot   length u64 BE | Message | database
//! ```
//!
//! A msgapp frame 1 (`AppEntries`) has neither term nor position. etcd sends it only for an append
//! that continues the previous one on this stream, in the same term, after an entry of that very
//! term (`msgappv2_codec.go`). So term and position come from there. In a stream that was joined in
//! the middle, the entries themselves show both: after an entry of the message's term there is none
//! of a lower one, and in a leader's log none of a higher one.

use super::super::raftpb::{self, ENTRIES_MAX};
use crate::wire::decoder::{Emit, KEPT_MAX, Shared, Step};
use crate::wire::message::{Entry, Exchange, Kind, Member, MemberChanges, Message, Position};
use raftq_common::number::to_usize;

const LENGTH: usize = 8;
/// Limit of a frame, as in etcd (`readBytesLimit`).
const FRAME_MAX: u64 = 512 << 20;
/// How much of a frame that is too long to be kept is read: its numbers, but no data.
const FRONT: usize = 512;

const ALIVE: u8 = 0;
const APP_ENTRIES: u8 = 1;
const MESSAGE: u8 = 2;

/// The type of a body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Body {
    /// The response to `GET /raft/stream/message/<id>`.
    Messages,
    /// The response to `GET /raft/stream/msgapp/<id>`.
    Appends,
    /// A response in chunks whose request was not seen. Its first chunk shows what it is.
    Stream,
    /// The body of `POST /raft`.
    Post,
    /// The body of `POST /raft/snapshot`.
    Snapshot,
    /// Any other, which is not read.
    #[default]
    Other,
}

/// Sender and receiver of a stream, from its request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) from: Option<Member>,
    pub(super) to: Option<Member>,
}

/// An `AppEntries` frame that is not complete yet.
#[derive(Clone, Copy, Debug)]
struct Open {
    message: Message,
    left: u64,
    /// The position of the last entry so far.
    last: Option<Position>,
}

/// Reads one body.
#[derive(Debug, Default)]
pub(super) struct Frames {
    body: Body,
    route: Route,
    /// The term of the last full message of this msgapp stream.
    term: Option<u64>,
    /// The position at which the last append ended.
    position: Option<Position>,
    open: Option<Open>,
    entries: Vec<Entry>,
}

impl Frames {
    /// Begins another body.
    pub(super) fn begin(&mut self, body: Body, route: Route) {
        (self.body, self.route) = (body, route);
        (self.term, self.position, self.open) = (None, None, None);
    }

    /// Decides which stream a [`Body::Stream`] is, by the first byte and the length of its first
    /// chunk: etcd sends a keep-alive alone, and never splits the length of a first frame.
    pub(super) fn recognize(&mut self, bytes: &[u8], chunk: u64) {
        if self.body == Body::Stream {
            self.body = match (bytes, to_usize(chunk)) {
                ([ALIVE], 1) | ([MESSAGE, ..], _) => Body::Appends,
                ([0, ..], LENGTH..) => Body::Messages,
                _ => Body::Stream,
            };
        }
    }

    /// One step through the bytes of a body; `left` is how many it still has, if known.
    pub(super) fn step(
        &mut self,
        bytes: &[u8],
        left: Option<u64>,
        known: &mut Shared,
        emit: Emit<'_>,
    ) -> Step {
        match self.body {
            Body::Other => Step::Skip(left.unwrap_or(u64::MAX)),
            Body::Stream => Step::Lost("a response without a known request"),
            Body::Messages => self.message(bytes, 0, known, emit),
            Body::Appends => self.append_frame(bytes, known, emit),
            Body::Snapshot => {
                let step = self.message(bytes, 0, known, emit);
                if matches!(step, Step::Took(_) | Step::Skip(_)) {
                    self.body = Body::Other;
                }
                step
            }
            Body::Post => match left {
                Some(left) if left > KEPT_MAX as u64 => self.front(bytes, 0, left, emit),
                Some(left) => self.whole(bytes, 0, to_usize(left), known, emit),
                // etcd always sends its length.
                None => Step::Lost("a posted message of unknown length"),
            },
        }
    }

    /// Reads a length and a message, which come after `head` bytes.
    fn message(&mut self, bytes: &[u8], head: usize, known: &mut Shared, emit: Emit<'_>) -> Step {
        let Some(length) = number(&bytes[head..]) else { return Step::Need(head + LENGTH) };
        if length == 0 || length > FRAME_MAX {
            return Step::Lost("a frame of no possible length");
        }
        let start = head + LENGTH;
        if length + start as u64 > KEPT_MAX as u64 {
            return self.front(bytes, start, length, emit);
        }
        self.whole(bytes, start, to_usize(length), known, emit)
    }

    fn whole(
        &mut self,
        bytes: &[u8],
        start: usize,
        length: usize,
        known: &mut Shared,
        emit: Emit<'_>,
    ) -> Step {
        let end = start + length;
        let Some(frame) = bytes.get(start..end) else { return Step::Need(end) };
        match raftpb::read(frame, &mut self.entries) {
            Ok(read) => {
                raftpb::keep_entries(frame, &self.entries, &mut known.recent);
                self.inherit(&read.message);
                emit(&Message { exchange: self.exchange(), ..read.message }, &self.entries);
                Step::Took(end)
            }
            Err(_) => Step::Lost("a frame that is no message"),
        }
    }

    fn front(&mut self, bytes: &[u8], start: usize, length: u64, emit: Emit<'_>) -> Step {
        let Some(front) = bytes.get(start..start + FRONT) else {
            return Step::Need(start + FRONT);
        };
        let Some(read) = raftpb::read_front(front, &mut self.entries) else {
            return Step::Lost("a frame that is no message");
        };
        // The position of its last entry is not known.
        (self.term, self.position) = (read.message.term, None);
        emit(&Message { exchange: self.exchange(), ..read.message }, &self.entries);
        Step::Skip(start as u64 + length)
    }

    /// Marks a posted message as a call of its own, so that no check relies on its order. All have
    /// the same number, because a connection has only one request at a time.
    fn exchange(&self) -> Option<Exchange> {
        let is_posted = matches!(self.body, Body::Post | Body::Snapshot);
        is_posted.then_some(Exchange { number: 0, is_shared: false })
    }

    fn inherit(&mut self, message: &Message) {
        if self.body != Body::Appends {
            return;
        }
        self.term = message.term;
        // In a stream joined in the middle, this is the first message with both members.
        self.route.from = self.route.from.or(message.from);
        self.route.to = self.route.to.or(message.to);
        let last = self.entries.last().map(|entry| entry.at);
        let counted = self.entries.len() == message.entries as usize;
        let before = message.previous.zip(message.term);
        let before = before.map(|(p, term)| Position { term, ..p });
        self.position = last.or(before).filter(|_| counted);
    }

    fn append_frame(&mut self, bytes: &[u8], known: &mut Shared, emit: Emit<'_>) -> Step {
        match (self.open, bytes[0]) {
            (Some(open), _) if open.left > 0 => self.entry(bytes, open, known),
            (Some(open), _) => self.commit(bytes, &open, emit),
            (None, ALIVE) => {
                let Route { from, to } = self.route;
                emit(&Message { from, to, ..Message::new(Kind::Other) }, &[]);
                Step::Took(1)
            }
            (None, APP_ENTRIES) => {
                let Some(count) = number(&bytes[1..]) else { return Step::Need(1 + LENGTH) };
                let Ok(entries) = u32::try_from(count) else {
                    return Step::Lost("more entries than can be");
                };
                let Route { from, to } = self.route;
                let (term, previous) = (self.term, self.position);
                let message =
                    Message { term, from, to, previous, entries, ..Message::new(Kind::Append) };
                self.open = Some(Open { message, left: count, last: None });
                self.entries.clear();
                Step::Took(1 + LENGTH)
            }
            (None, MESSAGE) => self.message(bytes, 1, known, emit),
            _ => Step::Lost("no tag of a msgapp stream"),
        }
    }

    fn entry(&mut self, bytes: &[u8], mut open: Open, known: &mut Shared) -> Step {
        let Some(length) = number(bytes) else { return Step::Need(LENGTH) };
        if length > FRAME_MAX {
            return Step::Lost("an entry of no possible length");
        }
        open.left -= 1;
        if length + LENGTH as u64 > KEPT_MAX as u64 {
            open.last = None;
            self.open = Some(open);
            return Step::Skip(length + LENGTH as u64);
        }
        let end = LENGTH + to_usize(length);
        let Some(frame) = bytes.get(LENGTH..end) else { return Step::Need(end) };
        let Ok((entry, _)) = raftpb::read_entry(frame, &mut open.message.member_changes) else {
            return Step::Lost("an entry that is none");
        };
        if self.entries.len() < ENTRIES_MAX {
            self.entries.push(entry);
        }
        raftpb::keep_entry(entry, frame, &mut known.recent);
        open.last = Some(entry.at);
        self.open = Some(open);
        Step::Took(end)
    }

    fn commit(&mut self, bytes: &[u8], open: &Open, emit: Emit<'_>) -> Step {
        let Some(commit) = number(bytes) else { return Step::Need(LENGTH) };
        self.open = None;
        let open = self.complete_by_entries(*open);
        if open.message.entries > 0 {
            // As etcd counts: an entry that was too long to be read counts, too.
            let counted = open.message.previous.zip(open.message.term).map(|(before, term)| {
                let index = before.index.saturating_add(open.message.entries.into());
                Position { index, term }
            });
            self.position = counted.or(open.last);
        }
        emit(&Message { commit: Some(commit), ..open.message }, &self.entries);
        Step::Took(LENGTH)
    }
}

impl Frames {
    /// If no earlier message had them, takes term and position from the entries, if all are known.
    fn complete_by_entries(&mut self, mut open: Open) -> Open {
        let all = self.entries.len() == open.message.entries as usize;
        let Some(first) = self.entries.first().filter(|_| all && open.message.term.is_none())
        else {
            return open;
        };
        let term = first.at.term;
        if self.entries.iter().all(|entry| entry.at.term == term) {
            let index = first.at.index.saturating_sub(1);
            (self.term, open.message.term) = (Some(term), Some(term));
            open.message.previous = Some(Position { index, term });
        }
        open
    }
}

fn number(bytes: &[u8]) -> Option<u64> {
    bytes.first_chunk().map(|bytes| u64::from_be_bytes(*bytes))
}

/// Whether the data of a chunk, or its available part, can only be frames of this stream, the first
/// of which begins where the data does. `to_end`: the data ends where the chunk does.
pub(super) fn are_certain(body: Body, data: &[u8], to_end: bool, entries: &mut Vec<Entry>) -> bool {
    let mut certain = false;
    let mut rest = data;
    while !rest.is_empty() {
        let frame = match body {
            Body::Messages => certain_message(rest, None, entries),
            Body::Appends => certain_append(rest, entries),
            _ => return false,
        };
        match frame {
            Frame::Certain(len) => {
                certain = true;
                rest = &rest[len..];
            }
            // It fills the whole chunk, so that the chunk's length confirms it.
            Frame::Alive(len) => {
                certain |= body == Body::Messages && to_end && len == data.len();
                rest = &rest[len..];
            }
            Frame::Begun => return true,
            Frame::Open => break,
            Frame::No => return false,
        }
    }
    certain
}

/// Whether the data of a chunk has only keep-alives, and appends without a term or an entry.
pub(super) fn are_idle(mut data: &[u8], entries: &mut Vec<Entry>) -> bool {
    while !data.is_empty() {
        let Frame::Alive(len) = certain_append(data, entries) else { return false };
        data = &data[len..];
    }
    true
}

enum Frame {
    Certain(usize),
    Alive(usize),
    /// It is not complete, but its first part is certain.
    Begun,
    /// It is not complete.
    Open,
    No,
}

fn certain_message(bytes: &[u8], only: Option<Kind>, entries: &mut Vec<Entry>) -> Frame {
    let Some(length) = number(bytes) else { return Frame::Open };
    if length == 0 || length > FRAME_MAX {
        return Frame::No;
    }
    let end = LENGTH + to_usize(length);
    let Some(frame) = bytes.get(LENGTH..end) else {
        let front = raftpb::read_front(&bytes[LENGTH..], entries).map(|read| read.message);
        let fits = |it: Message| it.entries > 0 && only.is_none_or(|kind| kind == it.kind);
        return if front.is_some_and(fits) { Frame::Begun } else { Frame::Open };
    };
    match raftpb::read(frame, entries) {
        Ok(read) if only.is_some_and(|kind| kind != read.message.kind) => Frame::No,
        Ok(read) if read.is_certain() => Frame::Certain(end),
        Ok(read) if read.is_keep_alive(frame) => Frame::Alive(end),
        _ => Frame::No,
    }
}

fn certain_append(bytes: &[u8], entries: &mut Vec<Entry>) -> Frame {
    match bytes[0] {
        ALIVE => Frame::Alive(1),
        APP_ENTRIES => {
            let Some(count) = number(&bytes[1..]) else { return Frame::Open };
            let mut at = 1 + LENGTH;
            let mut index = None;
            let open = |is_certain: bool| {
                if is_certain && u32::try_from(count).is_ok() { Frame::Begun } else { Frame::Open }
            };
            for _ in 0..count {
                let Some(length) = bytes.get(at..).and_then(number) else {
                    return open(index.is_some());
                };
                if length > FRAME_MAX {
                    return Frame::No;
                }
                let end = at + LENGTH + to_usize(length);
                let Some(entry) = bytes.get(at + LENGTH..end) else {
                    return open(
                        index.is_some() || raftpb::begins_entry(&bytes[at + LENGTH..], length),
                    );
                };
                match raftpb::read_entry(entry, &mut MemberChanges::default()) {
                    Ok((entry, false)) if entry.at.term > 0 && entry.at.index > 0 => {
                        if index.is_some_and(|index| entry.at.index != index + 1) {
                            return Frame::No;
                        }
                        index = Some(entry.at.index);
                    }
                    _ => return Frame::No,
                }
                at = end;
            }
            if bytes.len() < at + LENGTH {
                return open(index.is_some());
            }
            // A frame without entries has nothing to check.
            if count > 0 { Frame::Certain(at + LENGTH) } else { Frame::Alive(at + LENGTH) }
        }
        MESSAGE => match certain_message(&bytes[1..], Some(Kind::Append), entries) {
            Frame::Certain(len) => Frame::Certain(1 + len),
            Frame::Alive(_) => Frame::No,
            other => other,
        },
        _ => Frame::No,
    }
}
