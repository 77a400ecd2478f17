//! The common message type of all protocols.
//!
//! A message contains only what its bytes contain, or the connection before it (an etcd append that
//! inherits its term). Unknown values are `None`, never a zero that looks like a number.

use super::change::{Change, Tag};
use raftq_common::number::{to_u8, to_usize};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{Cursor, Write};
use xxhash_rust::xxh3::xxh3_64;

/// A member of a group, as its protocol names it. Never a packet's address, since members move.
///
/// etcd and the embedded node have numbers. NATS has eight characters, stored as their bytes, the
/// first one highest. hashicorp/raft has an `ip:port`, stored as `ip << 16 | port` for IPv4, and as
/// a hash with the highest bit set for everything else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member(pub u64);

/// Limit of the bytes that are kept of a group's name.
pub const NAME_MAX: usize = 47;

/// Of a longer name this many bytes are kept. A `~` and a hash of the whole name follow them.
pub const PREFIX_MAX: usize = NAME_MAX - 9;

/// A Raft group by name; empty if a connection has only one group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "Vec<u8>", into = "Vec<u8>")]
pub struct Group {
    len: u8,
    text: [u8; NAME_MAX],
}

impl From<Vec<u8>> for Group {
    fn from(name: Vec<u8>) -> Self {
        Self::named(&name)
    }
}

impl From<Group> for Vec<u8> {
    fn from(group: Group) -> Self {
        group.bytes().to_vec()
    }
}

impl Group {
    /// The only group of its cluster.
    pub const ONLY: Self = Self { len: 0, text: [0; NAME_MAX] };

    /// The group of a response whose question was not seen. No real group has this name.
    pub const UNKNOWN: Self = {
        let mut text = [0; NAME_MAX];
        text[0] = b'?';
        Self { len: 1, text }
    };

    /// A group by name.
    #[must_use]
    pub fn named(name: &[u8]) -> Self {
        let mut text = [0; NAME_MAX];
        let len = name.len().min(NAME_MAX);
        text[..len].copy_from_slice(&name[..len]);
        if name.len() > NAME_MAX {
            let _ = write!(&mut text[PREFIX_MAX..], "~{:08x}", xxh3_64(name) >> 32);
        }
        Self { len: to_u8(len), text }
    }

    /// A group by its number.
    #[must_use]
    pub fn numbered(number: u64) -> Self {
        let mut digits = Cursor::new([0; 20]);
        let _ = write!(digits, "{number}");
        Self::named(&digits.get_ref()[..to_usize(digits.position())])
    }

    /// A group whose id is binary. Its name is the id in hexadecimal digits, or its hash.
    #[must_use]
    pub fn of_id(id: &[u8]) -> Self {
        let (mut digits, hash) = (Cursor::new([0; NAME_MAX]), xxh3_64(id).to_be_bytes());
        for byte in if id.len() * 2 <= NAME_MAX { id } else { &hash } {
            let _ = write!(digits, "{byte:02x}");
        }
        Self::named(&digits.get_ref()[..to_usize(digits.position())])
    }

    /// The bytes of its name, as far as they are kept.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.text[..usize::from(self.len)]
    }

    /// Whether it is one of the system's own, which is so if its name begins with `_`.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.bytes().first() == Some(&b'_')
    }

    /// Its name; bytes that are not ASCII are shown as `?`.
    #[must_use]
    pub fn name(&self) -> String {
        let shown = |&b: &u8| if b.is_ascii_graphic() { char::from(b) } else { '?' };
        self.text[..usize::from(self.len)].iter().map(shown).collect()
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Group({})", self.name())
    }
}

/// A selection of groups: one by its name, or all whose names begin with a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Groups {
    name: Group,
    /// Whether the name is only the beginning.
    is_start: bool,
}

impl Groups {
    /// Parses a name, or the beginning of one followed by `*`.
    #[must_use]
    pub fn of(text: &str) -> Self {
        let start = text.strip_suffix('*');
        Self { name: Group::named(start.unwrap_or(text).as_bytes()), is_start: start.is_some() }
    }

    /// Whether a group is selected.
    #[must_use]
    pub fn has(&self, group: &Group) -> bool {
        if self.is_start {
            group.bytes().starts_with(self.name.bytes())
        } else {
            *group == self.name
        }
    }

    /// As it was written.
    #[must_use]
    pub fn text(&self) -> String {
        self.name.name() + if self.is_start { "*" } else { "" }
    }
}

/// What kind of message it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Kind {
    /// A candidate asks for a vote.
    VoteRequest,
    /// The response to that.
    VoteResponse,
    /// A member asks whether it would get a vote in the next term, which it has not adopted.
    PreVoteRequest,
    /// The response to that.
    PreVoteResponse,
    /// A leader replicates: previous position, entries (maybe none), commit index.
    Append,
    /// The response to that.
    AppendResponse,
    /// A leader announces that it leads, and nothing else.
    Heartbeat,
    /// The response to that.
    HeartbeatResponse,
    /// A leader sends its state instead of entries.
    Snapshot,
    /// The response to that, where it has a message of its own.
    SnapshotResponse,
    /// A leader asks a follower to start an election at once.
    TimeoutNow,
    /// Any other: forwarded proposals, read indexes, keep-alives, catch-up.
    Other,
}

impl Kind {
    /// All of them.
    pub const ALL: [Self; 12] = [
        Self::VoteRequest,
        Self::VoteResponse,
        Self::PreVoteRequest,
        Self::PreVoteResponse,
        Self::Append,
        Self::AppendResponse,
        Self::Heartbeat,
        Self::HeartbeatResponse,
        Self::Snapshot,
        Self::SnapshotResponse,
        Self::TimeoutNow,
        Self::Other,
    ];

    /// Its word in rules and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::VoteRequest => "vote_request",
            Self::VoteResponse => "vote_answer",
            Self::PreVoteRequest => "pre_vote_request",
            Self::PreVoteResponse => "pre_vote_answer",
            Self::Append => "append_entries",
            Self::AppendResponse => "append_answer",
            Self::Heartbeat => "heartbeat",
            Self::HeartbeatResponse => "heartbeat_answer",
            Self::Snapshot => "snapshot",
            Self::SnapshotResponse => "snapshot_answer",
            Self::TimeoutNow => "timeout_now",
            Self::Other => "other",
        }
    }

    /// The kind of its response, if it is a request.
    #[must_use]
    pub const fn response(self) -> Option<Self> {
        match self {
            Self::VoteRequest => Some(Self::VoteResponse),
            Self::PreVoteRequest => Some(Self::PreVoteResponse),
            Self::Append => Some(Self::AppendResponse),
            Self::Heartbeat => Some(Self::HeartbeatResponse),
            Self::Snapshot => Some(Self::SnapshotResponse),
            _ => None,
        }
    }

    /// Whether it is the response to a request.
    #[must_use]
    pub const fn is_response(self) -> bool {
        matches!(
            self,
            Self::VoteResponse
                | Self::PreVoteResponse
                | Self::AppendResponse
                | Self::HeartbeatResponse
                | Self::SnapshotResponse
        )
    }

    /// Whether only the leader of a term sends such messages in it.
    #[must_use]
    pub const fn is_leaders(self) -> bool {
        matches!(self, Self::Append | Self::Heartbeat | Self::Snapshot | Self::TimeoutNow)
    }
}

/// A position in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Which entry.
    pub index: u64,
    /// Its term.
    pub term: u64,
}

/// One entry of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// Its position.
    pub at: Position,
    /// XXH3 of its type and data, as encoded on the wire.
    pub hash: u64,
}

/// The last two entries of an append that change the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberChanges {
    indexes: [u64; 2],
    last: Option<Change>,
}

impl MemberChanges {
    /// Adds the next such entry, with its content if that is known.
    pub const fn push(&mut self, index: u64, change: Option<Change>) {
        *self = Self { indexes: [self.indexes[1], index], last: change };
    }

    /// Notes an entry that lists the members, and does not change them.
    pub const fn list(&mut self, members: Option<Change>) {
        if self.indexes[1] == 0 {
            self.last = members;
        }
    }

    /// The members that the last such entry lists, if no entry changes them.
    #[must_use]
    pub const fn unchanged(self) -> Option<Change> {
        if self.indexes[1] == 0 { self.last } else { None }
    }

    /// The content of the last change.
    #[must_use]
    pub const fn last(self) -> Option<Change> {
        if self.indexes[1] == 0 { None } else { self.last }
    }

    /// The indexes, in order.
    pub fn indexes(self) -> impl Iterator<Item = u64> {
        self.indexes.into_iter().filter(|index| *index > 0)
    }
}

/// What pairs a response with its request on one connection: a call, a stream or an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// A request and its response have the same number.
    pub number: u64,
    /// Whether several requests may have had this number so far, as in a stream.
    pub is_shared: bool,
}

/// One message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message {
    /// Its kind.
    pub kind: Kind,
    /// Its group.
    pub group: Group,
    /// The term that its sender is in. For a pre-vote request and its response it is the term in
    /// the message, which its sender may not have adopted ([`crate::observe::adopted_term`]).
    /// `None` if the message has none, if it may be another one, or if an inherited one is not
    /// known yet.
    pub term: Option<u64>,
    /// Its sender.
    pub from: Option<Member>,
    /// Its receiver.
    pub to: Option<Member>,
    /// Append: the position before its first entry. Vote and pre-vote requests: the last one in the
    /// candidate's log. Snapshot: the last one that it covers. A fetch: the last one in the
    /// follower's log.
    pub previous: Option<Position>,
    /// Responses to appends, heartbeats and snapshots: their index, as the protocol defines it
    /// (etcd: the last that matches, or the one that was rejected).
    pub index: Option<u64>,
    /// Number of its entries; those with a known hash are returned next to the message. A lower
    /// bound if the message is too large to be kept whole ([`super::decoder::KEPT_MAX`]).
    pub entries: u32,
    /// The commit index in the message: a lower bound of the sender's, and in a heartbeat of etcd
    /// not more than the receiver is known to have.
    pub commit: Option<u64>,
    /// Responses: granted, or accepted.
    pub granted: Option<bool>,
    /// Whether it asks for a read index, returns one, or is a heartbeat or answer that confirms
    /// one.
    pub for_read: bool,
    /// Its entries that change the members, if the protocol shows them.
    pub member_changes: MemberChanges,
    /// The id of a voter's data directory: in a fetch the sender's, in a request the receiver's.
    pub directory: Option<Tag>,
    /// Its exchange, if the framing or the description pairs requests and responses.
    pub exchange: Option<Exchange>,
}

impl Message {
    /// A message with nothing but its kind.
    #[must_use]
    pub const fn new(kind: Kind) -> Self {
        Self {
            kind,
            group: Group::ONLY,
            term: None,
            from: None,
            to: None,
            previous: None,
            index: None,
            entries: 0,
            commit: None,
            granted: None,
            for_read: false,
            member_changes: MemberChanges { indexes: [0; 2], last: None },
            directory: None,
            exchange: None,
        }
    }
}
