//! NATS `JetStream`: Raft's messages among others on the routes between servers, with many groups
//! on one connection.
//!
//! A message has a subject with its type and group, and another one for its responses. A response
//! has only the latter. So questions are remembered for the whole cluster, since they may have used
//! another connection. A response whose question was not seen belongs to [`Group::UNKNOWN`], and
//! has no term: each group counts its own.
//!
//! What terms mean here, by the server's own source:
//!
//! - An append has one position in the log, after the previous one and in the append's term,
//!   however many entries it carries. So it is returned as one entry.
//! - A response to an append has the term of the last entry in its sender's log, or the sender's
//!   own if it refuses the leader. The term is kept only if it is not older than the append's, and
//!   only if this connection had the append. The sender's own term may be higher: servers up to
//!   2.10.22 accept appends of a leader whose term is lower than theirs.
//! - Old servers (2.9) grant a vote with the term that they had before, newer ones with the
//!   requested one. A granted vote's term is kept if both are the same, and if this connection had
//!   the request as well.
//! - A leader brings a follower up to date with appends as they were once stored, with the leaders
//!   and terms of that time, on a subject of their own. Those are [`Kind::Other`]. One with a
//!   snapshot is a [`Kind::Snapshot`] without a term.
//!
//! Messages are text lines with little-endian payloads. A member ID has eight characters.
//!
//! ```text
//! line.rs       lines, and the words in those of messages
//! payload.rs    the payload of Raft's messages
//! ```

mod line;
mod payload;

#[cfg(test)]
mod tests;

use crate::wire::balance::TLS;
use crate::wire::decoder::{
    Connection, Decoder, Emit, KEPT_MAX, PendingRequest, Shared, Step, Unframed, Way,
};
use crate::wire::format::Format;
use crate::wire::guarantees::Guarantees;
use crate::wire::message::{Entry, Group, Kind, Message, Position};
use crate::wire::protocol::{Protocol, Quirks, UsualPorts};
use line::{Head, Line, NoLine};
use payload::{APPEND_LEN, Entries, FRONT_LEN};
use rustc_hash::FxHashMap;
use xxhash_rust::xxh3::xxh3_64;

/// NATS `JetStream`, on the routes between servers.
pub const PROTOCOL: Protocol = Protocol {
    name: "nats",
    decoder: &|connection| Box::new(Nats::new(connection)),
    quirks: Quirks {
        guarantees: GUARANTEES,
        named_groups: true,
        has_memory_groups: true,
        response_may_have_term_0: true,
        ..Quirks::NONE
    },
    usual_ports: Some(UsualPorts { clients: 4222, peers: 6222 }),
    description: None,
};

/// Followers catch up by other messages, and respond with the term of their last entry. In 2.9 a
/// vote has the term that the voter had before.
const GUARANTEES: Guarantees = Guarantees {
    stores_term_first: true,
    stores_own_vote_first: true,
    stands_in_new_term: true,
    pre_vote_has_next_term: true,
    only_leaders_send_snapshots: true,
    all_get_content: true,
    log_begins_at_1: true,
    configurations_differ: true,
    index_is_match: true,
    index_limits_commit: true,
    compares_empty_appends: true,
    heartbeats_acknowledge_nothing: true,
    requests_keep_order: true,
    responses_keep_order: true,
    ..Guarantees::NONE
};

/// Limit of the response subjects that are remembered for one direction of a connection, two for
/// each group. Beyond it all are forgotten, and learned again from the next heartbeats.
const ASKED_MAX: usize = 2_048;

/// The state of one direction.
#[derive(Debug, Default)]
struct Direction {
    /// Whether the CR LF of a skipped message comes next.
    ends: bool,
    /// The subjects for responses to votes and appends, and the term of the latest of these. Only
    /// what was read here without a gap counts: the gap may have contained a later one.
    asked: FxHashMap<u64, u64>,
}

impl Direction {
    fn ask(&mut self, key: u64, term: u64) {
        if self.asked.len() == ASKED_MAX {
            self.asked.clear();
        }
        self.asked.insert(key, term);
    }
}

/// Reads one route.
#[derive(Debug, Default)]
pub struct Nats {
    halves: [Direction; 2],
}

impl Nats {
    /// A decoder for a connection, from its beginning or from its middle. Both ends send the same
    /// types.
    #[must_use]
    pub fn new(_: &Connection) -> Self {
        Self::default()
    }

    /// Reads a message, or only its first part if `whole` is false.
    fn read(&mut self, way: Way, head: &Head, body: &[u8], whole: bool, to: (&mut Shared, Emit)) {
        let Some(subject) = head.subject else { return };
        let (known, emit) = to;
        let dot = subject.iter().position(|&b| b == b'.').unwrap_or(subject.len());
        let group = subject.get(dot + 1..).unwrap_or_default();
        let (message, entry) = match &subject[..dot] {
            b"V" => (self.vote_request(way, group, head, body, known), None),
            b"AE" => {
                let (message, entry) = append(group, head, body, whole, known);
                if let Some((reply, term)) = head.reply.zip(message.term) {
                    self.halves[way.index()].ask(xxh3_64(reply), term);
                }
                (message, entry)
            }
            b"P" | b"RP" => (of(Kind::Other, Group::named(group)), None),
            _ => (self.answer(way, subject, head, body, known), None),
        };
        emit(&message, entry.as_slice());
    }

    fn vote_request(
        &mut self,
        way: Way,
        group: &[u8],
        head: &Head,
        body: &[u8],
        known: &mut Shared,
    ) -> Message {
        let group = Group::named(group);
        let Some(request) = payload::vote_request(body) else {
            return of(Kind::Other, group);
        };
        let mut message = of(Kind::VoteRequest, group);
        message.term = Some(request.term);
        message.from = request.candidate;
        message.previous = Some(request.last);
        if let Some(key) = head.reply.map(xxh3_64) {
            known.asked(key, question(&message));
            self.halves[way.index()].ask(key, request.term);
        }
        message
    }

    /// Reads a message to a response subject; its length shows its type.
    fn answer(
        &mut self,
        way: Way,
        subject: &[u8],
        head: &Head,
        body: &[u8],
        known: &mut Shared,
    ) -> Message {
        let key = answers_key(subject);
        let asked = known.question(key).copied();
        let group = asked.map_or(Group::UNKNOWN, |asked| asked.group);
        let kind = asked.map(|asked| asked.kind);
        let asked_here = self.halves[way.other().index()].asked.get(&key).copied();
        let asked_here = asked_here.filter(|_| asked.is_some());
        let mut message = of(Kind::Other, group);
        message.to = asked.and_then(|asked| asked.from);
        if kind == Some(Kind::Other) && payload::has_snapshot(body) {
            message.kind = Kind::Snapshot;
        }
        if let Some(answer) = payload::vote_answer(body)
            && matches!(kind, None | Some(Kind::VoteRequest))
        {
            message.kind = Kind::VoteResponse;
            message.from = answer.from;
            message.granted = Some(answer.granted);
            let is_own = !answer.granted || asked_here == Some(answer.term);
            message.term = (is_own && asked.is_some()).then_some(answer.term);
        } else if let Some(answer) = payload::append_answer(body)
            && matches!(kind, None | Some(Kind::Append))
        {
            message.kind = Kind::AppendResponse;
            message.from = answer.from;
            message.index = answer.index;
            message.granted = Some(answer.granted);
            let is_own = asked_here.is_some_and(|term| answer.term >= term);
            message.term = is_own.then_some(answer.term);
            if let Some(inbox) = head.reply {
                // The follower asks to be brought up to date on that subject.
                let question =
                    PendingRequest { kind: Kind::Other, group, from: answer.from, term: None };
                known.asked(xxh3_64(inbox), question);
            }
        } else if let Some(inbox) = head.reply
            && inbox.starts_with(b"$NRG.CP.")
        {
            // Its progress is reported on that subject.
            known.asked(
                xxh3_64(inbox),
                PendingRequest { kind: Kind::Other, group, from: None, term: None },
            );
        }
        message
    }
}

/// The key of a whole subject, given without its prefix.
fn answers_key(subject: &[u8]) -> u64 {
    let mut whole = [0; 64];
    let prefix = b"$NRG.";
    let len = prefix.len() + subject.len();
    if len > whole.len() {
        // No server uses such a subject.
        return 0;
    }
    whole[..prefix.len()].copy_from_slice(prefix);
    whole[prefix.len()..len].copy_from_slice(subject);
    xxh3_64(&whole[..len])
}

fn of(kind: Kind, group: Group) -> Message {
    Message { group, ..Message::new(kind) }
}

fn question(message: &Message) -> PendingRequest {
    // Heartbeats and appends have the same response subject, and the same responses.
    let kind = if message.kind == Kind::Heartbeat { Kind::Append } else { message.kind };
    PendingRequest { kind, group: message.group, from: message.from, term: message.term }
}

fn append(
    group: &[u8],
    head: &Head,
    body: &[u8],
    whole: bool,
    known: &mut Shared,
) -> (Message, Option<Entry>) {
    let group = Group::named(group);
    let Some(append) = payload::append(body, whole) else {
        return (of(Kind::Other, group), None);
    };
    let kind = if append.entries == Entries::None { Kind::Heartbeat } else { Kind::Append };
    let mut message = of(kind, group);
    message.term = Some(append.term);
    message.from = append.leader;
    message.previous = Some(append.previous);
    message.commit = Some(append.commit);
    if let Some(key) = head.reply.map(xxh3_64) {
        known.asked(key, question(&message));
    }
    let Entries::Some(hash) = append.entries else { return (message, None) };
    message.entries = 1;
    let index = append.previous.index.checked_add(1);
    let entry = index.zip(hash).map(|(index, hash)| {
        let at = Position { index, term: append.term };
        Entry { at, hash }
    });
    if let Some(entry) = entry {
        known.recent.see(&group, entry, Format::Fixed, &body[APPEND_LEN..]);
    }
    (message, entry)
}

impl Decoder for Nats {
    fn step(&mut self, way: Way, bytes: &[u8], known: &mut Shared, emit: Emit<'_>) -> Step {
        if self.halves[way.index()].ends {
            return match bytes {
                [b'\r'] => Step::Need(2),
                [b'\r', b'\n', ..] => {
                    self.halves[way.index()].ends = false;
                    Step::Took(2)
                }
                _ => Step::Lost("a message that does not end where it should"),
            };
        }
        let (line, len) = match line::read(bytes) {
            Ok(read) => read,
            Err(NoLine::Short) => return Step::Need(bytes.len() + 1),
            Err(NoLine::Wrong) => return no_line(bytes),
        };
        let Line::Message(head) = line else { return Step::Took(len) };
        let end = len + head.size;
        let large = head.subject.is_none() || end + 2 > KEPT_MAX;
        if let Some(behind) = bytes.get(end..end + 2) {
            if behind != b"\r\n" {
                return Step::Lost("a message that does not end where it should");
            }
            if !large {
                self.read(way, &head, &bytes[len + head.header..end], true, (known, emit));
            }
        } else if !large {
            return Step::Need(end + 2);
        }
        if !large {
            return Step::Took(end + 2);
        }
        if head.subject.is_some() {
            // Too large to be kept: only its first part is read, and no entry is hashed.
            let front = len + head.header + FRONT_LEN;
            match bytes.get(len + head.header..front) {
                Some(body) => self.read(way, &head, body, false, (known, emit)),
                None if front > KEPT_MAX => return Step::Lost("a header larger than any"),
                None => return Step::Need(front),
            }
        }
        self.halves[way.index()].ends = true;
        Step::Skip(end as u64)
    }

    fn lose(&mut self, way: Way) {
        self.halves[way.index()] = Direction::default();
    }

    fn classify(&mut self, _: Way, mut bytes: &[u8]) -> Unframed {
        while !bytes.is_empty() {
            let Ok((Line::Other, len)) = line::read(bytes) else { return Unframed::Unknown };
            bytes = &bytes[len..];
        }
        Unframed::NoRaft
    }

    fn regain(&mut self, _: Way, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        // Without this, the framing of routes that are only kept alive would never be found. No
        // server sends six bytes of a message alone: short segments end where it had no more to
        // send.
        let mut certain = matches!(bytes, b"PING\r\n" | b"PONG\r\n");
        while at < bytes.len() {
            let (line, len) = match line::read(&bytes[at..]) {
                Ok(read) => read,
                Err(NoLine::Short) => break,
                Err(NoLine::Wrong) => return None,
            };
            at += len;
            match line {
                Line::Message(head) => match bytes.get(at + head.size..at + head.size + 2) {
                    Some(b"\r\n") => {
                        certain = true;
                        at += head.size + 2;
                    }
                    Some(_) => return None,
                    None => break,
                },
                Line::Interest => certain = true,
                Line::Other => {}
            }
        }
        certain.then_some(0)
    }
}

/// Why these bytes are no line.
fn no_line(bytes: &[u8]) -> Step {
    if bytes.starts_with(&[0xff, 6, 0, 0]) {
        // The first chunk of an S2 or Snappy stream.
        Step::Lost("compressed: set the cluster's compression to off")
    } else if bytes.starts_with(&[0x16, 3]) {
        Step::Lost(TLS)
    } else {
        Step::Mismatch("not a line of a route")
    }
}
