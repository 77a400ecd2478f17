//! The messages of etcd's `raftpb` and of tikv's `eraftpb`, which has the same field numbers.
//!
//! ```text
//! Message   1 type, 2 to, 3 from, 4 term, 5 logTerm, 6 index, 7 entries, 8 commit, 9 snapshot,
//!           10 reject, 11 rejectHint, 12 context; 13 to 16 are newer, and differ
//! Entry     1 type, 2 term, 3 index, 4 data; tikv: 5 sync_log, 6 context
//! Snapshot  1 data, 2 metadata (1 conf_state, 2 index, 3 term)
//! ```
//!
//! tikv omits zeros, and etcd some since 3.7: zero and absent mean the same.

use super::conf_change;
use super::protobuf::{Broken, Fields, Value, varint};
use crate::wire::format::Format;
use crate::wire::guarantees::Guarantees;
use crate::wire::message::{Entry, Group, Kind, Member, MemberChanges, Message, Position};
use crate::wire::recent::RecentEntries;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Those of the libraries of etcd and tikv. What etcd posts while a stream is down keeps no order:
/// several threads race for pooled connections.
pub(super) const GUARANTEES: Guarantees = Guarantees {
    stores_term_first: true,
    stores_own_vote_first: true,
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
    index_is_match: true,
    index_limits_commit: true,
    refusal_names_previous: true,
    compares_empty_appends: true,
    heartbeats_acknowledge_nothing: true,
    requests_keep_order: true,
    responses_keep_order: true,
    ..Guarantees::NONE
};

/// Limit of entries whose hash is returned for one message; further ones are only counted.
pub(crate) const ENTRIES_MAX: usize = 16_384;

/// The byte before an entry: field 7, with a length.
const ENTRY_TAG: u8 = 0x3a;

const PROPOSE: u64 = 2;
const APPEND: u64 = 3;
const APPEND_ANSWER: u64 = 4;
const VOTE: u64 = 5;
const VOTE_ANSWER: u64 = 6;
const SNAPSHOT: u64 = 7;
const HEARTBEAT: u64 = 8;
const HEARTBEAT_ANSWER: u64 = 9;
const TRANSFER_LEADER: u64 = 13;
const TIMEOUT_NOW: u64 = 14;
const READ_INDEX: u64 = 15;
const READ_INDEX_ANSWER: u64 = 16;
const PRE_VOTE: u64 = 17;
const PRE_VOTE_ANSWER: u64 = 18;

/// A message as it was read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    /// Its common form.
    pub(crate) message: Message,
    /// Whether it has unknown fields or types. Such messages are read, but do not prove the
    /// framing.
    pub(crate) is_strange: bool,
}

impl Read {
    /// Whether it only keeps a connection alive: a heartbeat without sender and receiver.
    pub(crate) fn is_keep_alive(&self, bytes: &[u8]) -> bool {
        let Message { from, to, .. } = self.message;
        !self.is_strange && from.is_none() && to.is_none() && bytes.starts_with(&[0x08, 0x08])
    }

    /// Whether its bytes can hardly be anything but a message between two members.
    pub(crate) fn is_certain(&self) -> bool {
        !self.is_strange && self.message.from.is_some() && self.message.to.is_some()
    }
}

/// The raw numbers of a message.
#[derive(Default)]
struct Raw {
    kind: u64,
    to: u64,
    from: u64,
    term: u64,
    log_term: u64,
    index: u64,
    entries: u32,
    commit: u64,
    snapshot: Option<Position>,
    reject: bool,
    strange: bool,
    has_context: bool,
    member_changes: MemberChanges,
}

/// Reads a whole message; its entries are put into `entries`, which is cleared first.
pub(crate) fn read(bytes: &[u8], entries: &mut Vec<Entry>) -> Result<Read, Broken> {
    let mut raw = Raw::default();
    entries.clear();
    for field in Fields::new(bytes) {
        let (number, value) = field?;
        raw.take(number, value, entries)?;
    }
    Ok(raw.read(entries))
}

/// Keeps the content of the entries that [`read`] has found in these bytes.
pub(crate) fn keep_entries(bytes: &[u8], entries: &[Entry], recent: &mut RecentEntries) {
    let contents = Fields::new(bytes).map_while(Result::ok).filter_map(|field| match field {
        (7, Value::Bytes(content)) => Some(content),
        _ => None,
    });
    entries.iter().zip(contents).for_each(|(entry, content)| keep_entry(*entry, content, recent));
}

pub(crate) fn keep_entry(entry: Entry, content: &[u8], recent: &mut RecentEntries) {
    recent.see(&Group::ONLY, entry, Format::Protobuf, content);
}

/// Reads the first part of a message whose rest is not available. `None` unless that has its type,
/// sender and receiver, which come before its term and position. A truncated entry is counted,
/// later ones are not, so the number of entries is a lower bound.
pub(crate) fn read_front(bytes: &[u8], entries: &mut Vec<Entry>) -> Option<Read> {
    let mut raw = Raw::default();
    entries.clear();
    let mut fields = Fields::new(bytes);
    loop {
        let rest = fields.rest();
        match fields.next() {
            Some(Ok((number, value))) => raw.take(number, value, entries).ok()?,
            Some(Err(Broken::Short)) => {
                raw.entries += u32::from(rest.first() == Some(&ENTRY_TAG));
                break;
            }
            Some(Err(Broken::Wrong)) => return None,
            None => break,
        }
    }
    let read = raw.read(entries);
    read.is_certain().then_some(Read {
        // They come after the first part: not known, and not zero.
        message: Message { commit: None, granted: None, ..read.message },
        ..read
    })
}

/// Whether these bytes can hardly be anything but the first part of an entry of this length: its
/// type if it has one, its term and index, and the size of the data that fills the rest.
pub(crate) fn begins_entry(bytes: &[u8], length: u64) -> bool {
    let mut rest = bytes;
    let mut field = |tag: u8| {
        let (value, behind) = varint(rest.strip_prefix(&[tag])?).ok()?;
        rest = behind;
        Some(value)
    };
    let [None | Some(0..=2), Some(1..), Some(1..), Some(size)] =
        [0x08, 0x10, 0x18, 0x22].map(&mut field)
    else {
        return false;
    };
    size.checked_add((bytes.len() - rest.len()) as u64) == Some(length)
}

/// Reads an entry, and notes if it changes the members. Also returns whether it has unknown fields.
pub(crate) fn read_entry(
    bytes: &[u8],
    member_changes: &mut MemberChanges,
) -> Result<(Entry, bool), Broken> {
    let (mut kind, mut term, mut index, mut strange) = (0, 0, 0, false);
    let (mut data, mut context): (&[u8], &[u8]) = (&[], &[]);
    for field in Fields::new(bytes) {
        match field? {
            (1, Value::Varint(v)) => kind = v,
            (2, Value::Varint(v)) => term = v,
            (3, Value::Varint(v)) => index = v,
            (4, Value::Bytes(v)) => data = v,
            (5, Value::Varint(0 | 1)) => {}
            (6, Value::Bytes(v)) => context = v,
            (1..=6, _) => return Err(Broken::Wrong),
            _ => strange = true,
        }
    }
    if kind != 0 {
        member_changes.push(index, conf_change::read(kind, data));
    }
    let mut hash = xxh3_64_with_seed(data, kind);
    if !context.is_empty() {
        hash = xxh3_64_with_seed(context, hash);
    }
    Ok((Entry { at: Position { index, term }, hash }, strange || kind > 2))
}

impl Raw {
    fn take(
        &mut self,
        number: u64,
        value: Value<'_>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), Broken> {
        match (number, value) {
            (1, Value::Varint(v)) => self.kind = v,
            (2, Value::Varint(v)) => self.to = v,
            (3, Value::Varint(v)) => self.from = v,
            (4, Value::Varint(v)) => self.term = v,
            (5, Value::Varint(v)) => self.log_term = v,
            (6, Value::Varint(v)) => self.index = v,
            (7, Value::Bytes(v)) => {
                let (entry, strange) = read_entry(v, &mut self.member_changes)?;
                self.entries = self.entries.saturating_add(1);
                self.strange |= strange;
                if entries.len() < ENTRIES_MAX {
                    entries.push(entry);
                }
            }
            (8, Value::Varint(v)) => self.commit = v,
            (9, Value::Bytes(v)) => self.snapshot = snapshot(v)?,
            (10, Value::Varint(v @ (0 | 1))) => self.reject = v == 1,
            (12, Value::Bytes(context)) => self.has_context = !context.is_empty(),
            (11 | 13..=16, Value::Varint(_)) => {}
            (1..=12, _) => return Err(Broken::Wrong),
            _ => self.strange = true,
        }
        Ok(())
    }

    fn read(&self, entries: &mut Vec<Entry>) -> Read {
        let some = |v: u64| (v != 0).then_some(v);
        let (from, to) = (some(self.from).map(Member), some(self.to).map(Member));
        let kind = match self.kind {
            HEARTBEAT if from.is_none() && to.is_none() => Kind::Other,
            APPEND => Kind::Append,
            APPEND_ANSWER => Kind::AppendResponse,
            VOTE => Kind::VoteRequest,
            VOTE_ANSWER => Kind::VoteResponse,
            SNAPSHOT => Kind::Snapshot,
            HEARTBEAT => Kind::Heartbeat,
            HEARTBEAT_ANSWER => Kind::HeartbeatResponse,
            TIMEOUT_NOW => Kind::TimeoutNow,
            PRE_VOTE => Kind::PreVoteRequest,
            PRE_VOTE_ANSWER => Kind::PreVoteResponse,
            _ => Kind::Other,
        };
        let mut message = Message { term: some(self.term), from, to, ..Message::new(kind) };
        message.for_read = matches!(self.kind, READ_INDEX | READ_INDEX_ANSWER)
            || (self.has_context && matches!(self.kind, HEARTBEAT | HEARTBEAT_ANSWER));
        let position = Position { index: self.index, term: self.log_term };
        match kind {
            Kind::Append => {
                message.previous = Some(position);
                message.commit = Some(self.commit);
                message.entries = self.entries;
                message.member_changes = self.member_changes;
            }
            Kind::Heartbeat => message.commit = Some(self.commit),
            Kind::VoteRequest | Kind::PreVoteRequest => {
                message.previous = Some(position);
                message.commit = some(self.commit);
            }
            Kind::VoteResponse | Kind::PreVoteResponse => message.granted = Some(!self.reject),
            Kind::AppendResponse => {
                message.index = Some(self.index);
                message.granted = Some(!self.reject);
                message.commit = some(self.commit);
            }
            Kind::HeartbeatResponse => message.commit = some(self.commit),
            Kind::Snapshot => message.previous = self.snapshot,
            _ => {}
        }
        if kind != Kind::Append {
            // The entries of a forwarded proposal have no position yet.
            entries.clear();
        }
        let known = is_sent(self.kind) && (self.entries == 0 || takes_entries(self.kind));
        Read { message, is_strange: self.strange || !known }
    }
}

/// Whether such messages are sent between members; the others are for the sender itself.
const fn is_sent(kind: u64) -> bool {
    matches!(kind, PROPOSE..=HEARTBEAT_ANSWER | TRANSFER_LEADER..=PRE_VOTE_ANSWER)
}

const fn takes_entries(kind: u64) -> bool {
    // A read index has its context as an entry.
    matches!(kind, APPEND | PROPOSE | READ_INDEX | READ_INDEX_ANSWER)
}

/// The position that a snapshot covers; `None` for the empty one that etcd puts into every message.
fn snapshot(bytes: &[u8]) -> Result<Option<Position>, Broken> {
    let mut position = Position { index: 0, term: 0 };
    for field in Fields::new(bytes) {
        if let (2, Value::Bytes(metadata)) = field? {
            for field in Fields::new(metadata) {
                match field? {
                    (2, Value::Varint(v)) => position.index = v,
                    (3, Value::Varint(v)) => position.term = v,
                    _ => {}
                }
            }
        }
    }
    Ok((position.index != 0).then_some(position))
}
