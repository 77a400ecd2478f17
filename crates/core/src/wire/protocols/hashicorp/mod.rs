//! hashicorp/raft: a request is a byte for its type, then a msgpack map with named keys. A response
//! is the text of an error, usually empty, then a map.
//!
//! Requests go from the dialler to the acceptor, answers back in order. A response does not name
//! its request, and the response to a heartbeat looks like that to an append. Requests need not be
//! counted, though: any request but an append of a pipeline is sent only when no other is pending
//! on its connection, and a pipeline has only appends of one leader in one term. So a response
//! always belongs to the type and the sender of the last request that was seen.
//!
//! Consul and Nomad have other connections at the same port, and mark those of Raft by a byte
//! before the first request. TLS, which Vault uses, is not read.
//!
//! A member is identified by its address and port. A response names its sender only since 1.3.7;
//! otherwise the decoder uses its address. A response to an append has the last index of the
//! follower's log, whether or not the log matches. `Extensions` and `AppendedAt` are not part of an
//! entry's hash.
//!
//! ```text
//! body.rs       the map of a message, pair by pair
//! others.rs     the other protocols at the same port
//! ```

mod body;
mod others;

#[cfg(test)]
mod tests;

use super::msgpack::{Stop, Values};
use crate::membership::TakesEffect;
use crate::wire::balance::TLS;
use crate::wire::decoder::{Connection, Decoder, Emit, KEPT_MAX, Shared, Step, Unframed, Way};
use crate::wire::guarantees::Guarantees;
use crate::wire::message::{Entry, Kind, Member, Message, Position};
use crate::wire::protocol::{Protocol, Quirks};
use crate::wire::recent::RecentEntries;
pub(super) use body::member_at;
use body::{Body, Fields, Read};
use raftq_common::number::{to_u32, to_usize};

/// hashicorp/raft without TLS: Consul, Nomad and others.
pub const PROTOCOL: Protocol = Protocol {
    name: "hashicorp",
    decoder: &|connection| Box::new(Hashicorp::new(connection)),
    quirks: Quirks {
        guarantees: GUARANTEES,
        response_may_have_term_0: true,
        timeout_now_has_no_term: true,
        shows_member_changes: true,
        configurations: Some(TakesEffect::Appended),
        ..Quirks::NONE
    },
    usual_ports: None,
    description: None,
};

/// Requests keep no order: several threads create them, and race for pooled connections.
const GUARANTEES: Guarantees = Guarantees {
    stores_term_first: true,
    stands_in_new_term: true,
    pre_vote_has_next_term: true,
    vote_has_new_term: true,
    response_has_own_term: true,
    response_has_new_term: true,
    catch_up_is_visible: true,
    other_has_no_entries: true,
    only_leaders_send_snapshots: true,
    all_get_content: true,
    log_begins_at_1: true,
    configurations_differ: true,
    responds_on_connection: true,
    responds_in_order: true,
    index_is_last: true,
    index_limits_commit: true,
    refusal_has_last_index: true,
    compares_empty_appends: true,
    heartbeats_acknowledge_nothing: true,
    responses_keep_order: true,
    ..Guarantees::NONE
};

/// Limit of an error's text in bytes.
const ERROR_MAX: u64 = 1 << 12;
/// Limit of a snapshot in bytes.
const SNAPSHOT_MAX: u64 = 1 << 50;

/// The bytes with which Consul and Nomad begin a connection for Raft.
const OPENINGS: [u8; 2] = [1, 2];
/// The largest type of a request. The first byte of a map is larger.
const REQUEST_MAX: u8 = 4;

/// What comes before a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Head {
    Append,
    Vote,
    Snapshot,
    TimeoutNow,
    PreVote,
    /// `failed` if the text of the error is not empty.
    Answer {
        failed: bool,
    },
}

impl Head {
    /// The type of a request, by its first byte.
    const fn of(byte: u8) -> Option<Self> {
        Some(match byte {
            0 => Self::Append,
            1 => Self::Vote,
            2 => Self::Snapshot,
            3 => Self::TimeoutNow,
            4 => Self::PreVote,
            _ => return None,
        })
    }

    const fn is_answer(self) -> bool {
        matches!(self, Self::Answer { .. })
    }
}

/// A message that is read in part.
#[derive(Debug)]
struct Open {
    head: Head,
    body: Body,
    /// Whether there is nil instead of a map, as in some answers that failed.
    nil: bool,
}

impl Open {
    /// Reads what comes before the map, and returns its length.
    fn begin(bytes: &[u8], place: &mut Vec<Entry>) -> Result<(Self, usize), Stop> {
        let mut values = Values::new(bytes);
        let head = match values.peek()? {
            first if first <= REQUEST_MAX => {
                values.take(1)?;
                Head::of(first).ok_or(Stop::Wrong)?
            }
            _ => {
                let error = values.text().map_err(|stop| match stop {
                    Stop::Short(needed) if needed > ERROR_MAX => Stop::Wrong,
                    other => other,
                })?;
                Head::Answer { failed: !error.is_empty() }
            }
        };
        let nil = head == (Head::Answer { failed: true }) && values.peek()? == 0xc0;
        let pairs = if nil {
            values.skip()?;
            0
        } else {
            values.map()?
        };
        let body = Body::new(pairs, std::mem::take(place)).ok_or(Stop::Wrong)?;
        Ok((Self { head, body, nil }, values.at()))
    }

    /// Whether it has all fields that such a message has in every version.
    fn is_complete(&self) -> bool {
        let f = &self.body.fields;
        match self.head {
            Head::Append => {
                f.term.is_some()
                    && (f.named.is_some() || f.addr.is_some())
                    && f.previous_index.is_some()
                    && f.previous_term.is_some()
                    && f.entries.is_some()
                    && f.commit.is_some()
            }
            Head::Vote => {
                f.term.is_some()
                    && (f.named.is_some() || f.addr.is_some())
                    && f.last_index.is_some()
                    && f.last_term.is_some()
            }
            Head::PreVote => f.term.is_some() && f.last_index.is_some() && f.last_term.is_some(),
            Head::Snapshot => {
                f.term.is_some()
                    && f.last_index.is_some()
                    && f.last_term.is_some()
                    && f.size.is_some_and(|size| size <= SNAPSHOT_MAX)
            }
            Head::TimeoutNow => f.version.is_some(),
            Head::Answer { .. } => {
                self.nil
                    || f.version.is_some() && f.term.is_none()
                    || f.term.is_some() && (f.granted.is_some() || f.success.is_some())
            }
        }
    }

    /// The number of bytes after the map.
    fn behind(&self) -> u64 {
        if self.head == Head::Snapshot { self.body.fields.size.unwrap_or(0) } else { 0 }
    }
}

/// The last request, to which the next answer belongs.
#[derive(Clone, Copy, Debug)]
struct LastRequest {
    kind: Kind,
    from: Option<Member>,
}

/// Reads one connection of hashicorp/raft.
#[derive(Debug)]
pub struct Hashicorp {
    ends: [Member; 2],
    dialler: Option<Way>,
    open: [Option<Open>; 2],
    /// Memory for the entries of each direction, kept so that most messages need no allocation.
    places: [Vec<Entry>; 2],
    asked: Option<LastRequest>,
    /// Whether the first byte is still to come, for each direction.
    opens: [bool; 2],
}

impl Hashicorp {
    /// A decoder for a connection, from its beginning or from its middle.
    #[must_use]
    pub fn new(connection: &Connection) -> Self {
        Self {
            ends: connection.ends.map(member_at),
            dialler: connection.dialler,
            open: [None, None],
            places: [Vec::new(), Vec::new()],
            asked: None,
            opens: [connection.whole; 2],
        }
    }

    /// Whether such a message may come in this direction.
    fn fits(&self, way: Way, head: Head) -> bool {
        let asks = if head.is_answer() { way.other() } else { way };
        self.dialler.is_none_or(|dialler| dialler == asks)
    }

    fn finish(&mut self, way: Way, open: &Open, emit: Emit<'_>) {
        let fields = &open.body.fields;
        let message = match open.head {
            Head::Answer { failed } => {
                self.dialler = Some(way.other());
                self.answer(way, fields, failed)
            }
            head => {
                self.dialler = Some(way);
                let mut message = request(head, fields);
                message.to = Some(self.ends[way.other().index()]);
                message.member_changes = open.body.member_changes;
                self.asked = Some(LastRequest { kind: message.kind, from: message.from });
                message
            }
        };
        emit(&message, &open.body.listed);
    }

    fn answer(&mut self, way: Way, fields: &Fields, failed: bool) -> Message {
        let shape = (fields.granted.is_some(), fields.success.is_some(), fields.last_log.is_some());
        let fits = |kind: Kind| match kind {
            Kind::VoteRequest | Kind::PreVoteRequest => shape == (true, false, false),
            Kind::Append | Kind::Heartbeat => shape == (false, true, true),
            Kind::Snapshot => shape == (false, true, false),
            _ => shape == (false, false, false),
        };
        let nothing = failed && shape == (false, false, false);
        let asked = self.asked.filter(|asked| nothing || fits(asked.kind));
        let kind = match asked.map(|asked| asked.kind) {
            Some(Kind::VoteRequest) => Kind::VoteResponse,
            Some(Kind::PreVoteRequest) => Kind::PreVoteResponse,
            Some(Kind::Append) => Kind::AppendResponse,
            Some(Kind::Heartbeat) => Kind::HeartbeatResponse,
            Some(Kind::Snapshot) => Kind::SnapshotResponse,
            // Answers to votes have always contained the peers, those to pre-votes never.
            None if fields.granted.is_some() && fields.peers.is_some() => Kind::VoteResponse,
            _ => Kind::Other,
        };
        let mut message = Message::new(kind);
        message.term = fields.term;
        // Since 1.3.7 answers name their sender as its requests do, which may be by a host name.
        message.from = fields.sender().or(Some(self.ends[way.index()]));
        message.to = asked.and_then(|asked| asked.from);
        message.index = fields.last_log;
        message.granted = fields.granted.or(fields.success);
        message
    }
}

/// The common form of a request.
fn request(head: Head, fields: &Fields) -> Message {
    let pair =
        |index: Option<u64>, term: Option<u64>| Some(Position { index: index?, term: term? });
    let kind = match head {
        Head::Vote => Kind::VoteRequest,
        Head::PreVote => Kind::PreVoteRequest,
        Head::Snapshot => Kind::Snapshot,
        Head::TimeoutNow => Kind::TimeoutNow,
        // The acceptor recognizes a heartbeat in the same way.
        _ if fields.previous_index == Some(0)
            && fields.previous_term == Some(0)
            && fields.entries == Some(0)
            && fields.commit == Some(0) =>
        {
            Kind::Heartbeat
        }
        _ => Kind::Append,
    };
    let mut message = Message::new(kind);
    message.term = fields.term;
    message.from = fields.sender();
    message.entries = to_u32(fields.entries.unwrap_or(0));
    message.previous = match kind {
        Kind::Heartbeat => None,
        Kind::Append => pair(fields.previous_index, fields.previous_term),
        _ => pair(fields.last_index, fields.last_term),
    };
    message.commit = if kind == Kind::Append { fields.commit } else { None };
    message
}

impl Decoder for Hashicorp {
    fn step(&mut self, way: Way, bytes: &[u8], known: &mut Shared, emit: Emit<'_>) -> Step {
        if self.opens[way.index()] {
            let opening = OPENINGS.contains(&bytes[0]);
            match bytes.get(1) {
                None if opening => return Step::Need(2),
                Some(..=REQUEST_MAX) if opening => {
                    self.opens[way.index()] = false;
                    return Step::Took(1);
                }
                _ => self.opens[way.index()] = false,
            }
        }
        let mut done = 0;
        let mut open = match self.open[way.index()].take() {
            Some(open) => open,
            None => match Open::begin(bytes, &mut self.places[way.index()]) {
                Ok((open, len)) if self.fits(way, open.head) => {
                    done = len;
                    open
                }
                Ok(_) => {
                    return Step::Mismatch("a request where answers go, or an answer among them");
                }
                Err(Stop::Short(needed)) if needed <= KEPT_MAX as u64 => {
                    return Step::Need(to_usize(needed));
                }
                Err(_) if bytes.starts_with(&[0x16, 3]) => return Step::Lost(TLS),
                Err(_) => return Step::Mismatch("neither a request nor a response"),
            },
        };
        let step = match open.body.read(&bytes[done..], &mut known.recent) {
            Read::Whole(_) if !open.is_complete() => {
                return Step::Mismatch("an incomplete message");
            }
            Read::Whole(len) => {
                self.finish(way, &open, emit);
                let behind = open.behind();
                self.places[way.index()] = open.body.listed;
                self.places[way.index()].clear();
                return match behind {
                    0 => Step::Took(done + len),
                    behind => Step::Skip((done + len) as u64 + behind),
                };
            }
            Read::Part(len) => Step::Took(done + len),
            Read::Wrong(step) => return step,
            // The part before the map is processed; the next step continues after it.
            Read::Need(_) if done > 0 => Step::Took(done),
            Read::Need(needed) => Step::Need(to_usize(needed)),
            Read::Skip(len) => Step::Skip(done as u64 + len),
        };
        self.open[way.index()] = Some(open);
        step
    }

    fn lose(&mut self, way: Way) {
        self.open[way.index()] = None;
        self.opens[way.index()] = false;
        if self.dialler.is_none_or(|dialler| dialler == way) {
            self.asked = None;
        }
    }

    fn classify(&mut self, _: Way, bytes: &[u8]) -> Unframed {
        if others::is_other_protocol(bytes) { Unframed::OtherProtocol } else { Unframed::Unknown }
    }

    fn regain(&mut self, way: Way, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        while at < bytes.len() {
            let (mut open, len) = match Open::begin(&bytes[at..], &mut Vec::new()) {
                Ok(begun) => begun,
                Err(Stop::Short(_)) => break,
                Err(Stop::Wrong) => return None,
            };
            if !self.fits(way, open.head) {
                return None;
            }
            match open.body.read(&bytes[at + len..], &mut RecentEntries::default()) {
                Read::Whole(more) if open.is_complete() => at += len + more,
                Read::Whole(_) | Read::Wrong(_) => return None,
                Read::Part(_) | Read::Need(_) | Read::Skip(_) => break,
            }
            if open.behind() > 0 {
                // The snapshot follows.
                break;
            }
        }
        (at > 0).then_some(0)
    }
}
