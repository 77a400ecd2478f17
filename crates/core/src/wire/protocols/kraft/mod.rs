//! Kafka's KRaft (KIP-595, KIP-853, KIP-996). A frame is a length of 32 bits, and a request or a
//! response. A response has only the correlation id of its request.
//!
//! Followers pull. A fetch acknowledges the follower's log, and its response is the next append:
//!
//! | API | request | response |
//! | --- | --- | --- |
//! | `Vote` | `vote_request`, `pre_vote_request` | `vote_answer`, `pre_vote_answer` |
//! | `BeginQuorumEpoch` | `heartbeat` | `heartbeat_answer` |
//! | `EndQuorumEpoch` | `timeout_now` | `other` |
//! | `Fetch` | `append_answer` | `append_entries`; `snapshot`; `heartbeat` if the logs diverge |
//! | `FetchSnapshot` | `snapshot_answer` | `snapshot` |
//!
//! A term is an epoch, and a member is a node id. The entry at offset 0 has index 1, so each end
//! offset, such as the high watermark, is the index of the entry before it.
//!
//! Brokers fetch like followers. Unless they are nodes or voters, their messages are `other`.
//!
//! ```text
//! fields.rs                   the primitive types
//! requests.rs, responses.rs   the layouts
//! batches.rs                  the entries of an append
//! ```

mod batches;
mod fields;
mod requests;
mod responses;

#[cfg(test)]
mod tests;

use crate::membership::TakesEffect;
use crate::wire::change::Tag;
use crate::wire::decoder::{Connection, Decoder, Emit, KEPT_MAX, Shared, Step, Unframed, Way};
use crate::wire::guarantees::Guarantees;
use crate::wire::message::{Entry, Kind, Message};
use crate::wire::protocol::{Protocol, Quirks, UsualPorts};
use batches::Batch;
use fields::Fields;
use requests::{Api, Header, MALFORMED, Request};
use responses::Front;
use std::collections::VecDeque;

/// The controller listener of Kafka, without TLS.
pub const PROTOCOL: Protocol = Protocol {
    name: "kraft",
    decoder: &|connection| Box::new(Kraft::new(connection)),
    quirks: Quirks {
        guarantees: GUARANTEES,
        followers_pull: true,
        response_may_have_term_0: true,
        shows_member_changes: true,
        configurations: Some(TakesEffect::Appended),
        ..Quirks::NONE
    },
    usual_ports: Some(UsualPorts { clients: 9092, peers: 9093 }),
    description: None,
};

/// One thread sends all messages. A candidate is a candidate again after a restart, and a leader
/// repeats the voters to update their endpoints.
const GUARANTEES: Guarantees = Guarantees {
    stores_term_first: true,
    stores_own_vote_first: true,
    vote_has_new_term: true,
    response_has_own_term: true,
    response_has_new_term: true,
    catch_up_is_visible: true,
    other_has_no_entries: true,
    only_leaders_send_snapshots: true,
    all_get_content: true,
    log_begins_at_1: true,
    index_is_match: true,
    index_limits_commit: true,
    compares_empty_appends: true,
    heartbeats_acknowledge_nothing: true,
    requests_keep_order: true,
    responses_keep_order: true,
    calls_keep_order: true,
    ..Guarantees::NONE
};

/// The bytes of a frame's length.
const PREFIX: usize = 4;
/// Limit of a frame; `socket.request.max.bytes` is 100 MiB by default. TLS looks like more.
const FRAME_MAX: usize = 256 << 20;
/// All fields that are read are within so many bytes from the start of a frame, or from the end of
/// its records.
const FRONT_MAX: usize = 1_024;
/// Limit of the requests without a response. Nodes send one at a time.
const OPEN_MAX: usize = 16;
/// Limit of the entries that are returned for one append. The others are counted.
const LISTED_MAX: usize = 16_384;

const NO_FRAME: &str = "not a frame of Kafka";
const NO_REQUEST: &str = "a response whose request was not seen";
const NO_BATCH: &str = "records are damaged, or do not continue the follower's log";

/// A response that is read up to a place in its records.
#[derive(Debug)]
struct Partial {
    message: Message,
    /// The bytes that are left of its records, and those after them.
    records: usize,
    tail: usize,
}

/// Reads one connection to a controller.
#[derive(Debug)]
pub struct Kraft {
    dialler: Option<Way>,
    open: VecDeque<Request>,
    partial: Option<Partial>,
    entries: Vec<Entry>,
    /// The bytes that are left of the response to a request from before reading began. `None` until
    /// that response begins.
    earlier: Option<usize>,
}

impl Kraft {
    /// A decoder for a connection, from its beginning or from its middle.
    #[must_use]
    pub fn new(connection: &Connection) -> Self {
        let (dialler, earlier) = (connection.dialler, connection.whole.then_some(0));
        Self { dialler, open: VecDeque::new(), partial: None, entries: Vec::new(), earlier }
    }

    /// Reads the `front` of a frame with `len` bytes.
    fn request(&mut self, front: &[u8], len: usize, known: &mut Shared, emit: Emit<'_>) -> Step {
        let Some(header) = Header::read(&front[PREFIX..]) else { return Step::Mismatch(NO_FRAME) };
        let mut request = header.request();
        if is_of_broker(&request, known) {
            (request.api, request.message) = (Api::Other, Message::new(Kind::Other));
        }
        match request.api {
            Api::Unread(why) => known.unread(why),
            _ => emit(&request.message, &[]),
        }
        if self.open.len() == OPEN_MAX {
            self.open.pop_front();
        }
        self.open.push_back(request);
        self.earlier = Some(0);
        rest_of_frame(front, len)
    }

    /// The place in `open` of the request that a frame responds to.
    fn request_of(&self, frame: &[u8]) -> Option<usize> {
        let id = Fields::new(frame.get(PREFIX..)?).i32()?;
        self.open.iter().position(|request| request.correlation_id == id)
    }

    fn response(&mut self, front: &[u8], len: usize, emit: Emit<'_>) -> Result<Step, &'static str> {
        let request = self.request_of(front).and_then(|at| self.open.drain(..=at).next_back());
        let request = request.ok_or(NO_REQUEST)?;
        let message = match request.api {
            Api::Unread(why) => return Err(why),
            Api::Other => request.message,
            _ => {
                let mut fields = request.body(&front[PREFIX + 4..]).ok_or(MALFORMED)?;
                let Front { message, records } =
                    responses::front(&request, &mut fields).ok_or(MALFORMED)?;
                if let Some(records) = records {
                    let read = front.len() - fields.rest.len();
                    let tail = (len - read).checked_sub(records).filter(|tail| *tail > 0);
                    self.partial = Some(Partial { message, records, tail: tail.ok_or(MALFORMED)? });
                    self.entries.clear();
                    return Ok(Step::Took(read));
                }
                message
            }
        };
        emit(&message, &[]);
        Ok(rest_of_frame(front, len))
    }
}

impl Partial {
    /// Reads the next batch. A response may end within one, which the follower then ignores.
    fn batch(&mut self, bytes: &[u8], listed: &mut Vec<Entry>, known: &mut Shared) -> Option<Step> {
        if self.message.kind != Kind::Append || self.records < batches::HEADER {
            return Some(self.skip(self.records));
        }
        if bytes.len() < batches::HEADER {
            return Some(Step::Need(batches::HEADER));
        }
        let end = self.message.previous?.index + u64::from(self.message.entries);
        let batch = Batch::read(bytes).filter(|batch| batch.base == end)?;
        if batch.len > self.records {
            return Some(self.skip(self.records));
        }
        if batch.is_control() {
            let Some(records) = bytes.get(batches::HEADER..batch.len) else {
                return (batch.len <= KEPT_MAX).then_some(Step::Need(batch.len));
            };
            batch.read_control(records, &mut self.message.member_changes, &mut known.voters)?;
        }
        self.message.entries = self.message.entries.checked_add(batch.count)?;
        listed.extend(batch.entries().take(LISTED_MAX - listed.len()));
        Some(self.skip(batch.len))
    }

    fn skip(&mut self, len: usize) -> Step {
        self.records -= len;
        Step::Skip(len as u64)
    }
}

impl Decoder for Kraft {
    fn step(&mut self, way: Way, bytes: &[u8], known: &mut Shared, emit: Emit<'_>) -> Step {
        let is_request = *self.dialler.get_or_insert(way) == way;
        let len = match self.partial.as_mut().filter(|_| !is_request) {
            Some(partial) if partial.records > 0 => {
                return partial.batch(bytes, &mut self.entries, known).unwrap_or_else(|| {
                    known.unread(NO_BATCH);
                    partial.skip(partial.records)
                });
            }
            Some(partial) => Some(partial.tail),
            None if bytes.len() < PREFIX => return Step::Need(PREFIX),
            None => frame_len(bytes),
        };
        let Some(len) = len else { return Step::Mismatch(NO_FRAME) };
        let needed = len.min(FRONT_MAX);
        let Some(front) = bytes.get(..needed) else { return Step::Need(needed) };
        if is_request {
            return self.request(front, len, known, emit);
        }
        if let Some(partial) = self.partial.take() {
            match responses::finish(&partial.message, Fields::new(front)) {
                Some(message) => emit(&message, &self.entries),
                None => known.unread(MALFORMED),
            }
            return rest_of_frame(front, len);
        }
        self.response(front, len, emit).unwrap_or_else(|why| {
            known.unread(why);
            rest_of_frame(front, len)
        })
    }

    fn lose(&mut self, way: Way) {
        // A correlation id still identifies its request.
        if self.dialler != Some(way) {
            self.partial = None;
        }
    }

    /// A fetch is nearly always open when reading begins, and a cut may leave its response as the
    /// last one of the connection. That call belongs to the time before.
    fn classify(&mut self, way: Way, bytes: &[u8]) -> Unframed {
        if self.dialler != Some(way.other()) {
            return Unframed::Unknown;
        }
        let left = self.earlier.or_else(|| frame_len(bytes));
        let left = left.and_then(|left| left.checked_sub(bytes.len()));
        self.earlier = left.or(Some(0));
        if left.is_some() { Unframed::EarlierCall } else { Unframed::Unknown }
    }

    fn regain(&mut self, way: Way, bytes: &[u8]) -> Option<usize> {
        let len = frame_len(bytes).filter(|len| *len >= bytes.len())?;
        if self.dialler == Some(way.other()) {
            return self.request_of(bytes).map(|_| 0);
        }
        let client = Header::read(&bytes[PREFIX..])?.client;
        let is_named = !client.is_empty() && client.iter().all(u8::is_ascii_graphic);
        // The front of a longer frame could also be that of a response.
        (is_named && (len == bytes.len() || self.dialler.is_some())).then_some(0)
    }
}

/// The bytes of the frame that begins here, with its prefix.
fn frame_len(bytes: &[u8]) -> Option<usize> {
    let len = usize::try_from(Fields::new(bytes).i32()?).ok()?;
    (4..=FRAME_MAX).contains(&len).then_some(PREFIX + len)
}

/// Ends a frame of which `len` bytes are left, and of these the `front` was read.
const fn rest_of_frame(front: &[u8], len: usize) -> Step {
    if front.len() == len { Step::Took(len) } else { Step::Skip(len as u64) }
}

/// Whether it is the fetch of a process that is no node, and is not known to vote.
fn is_of_broker(request: &Request, known: &Shared) -> bool {
    let sender = request.message.from.map(|it| Tag::of(it.0));
    known.is_of_stranger
        && matches!(request.api, Api::Fetch | Api::FetchSnapshot)
        && !known.voters.is_some_and(|all| all.members().any(|(tag, _)| Some(tag) == sender))
}
