//! The trait that a protocol implements, with one value of it for each connection.
//!
//! The caller of a decoder puts the bytes of each direction in order, keeps incomplete messages,
//! and bounds all memory ([`super::reader`]). A decoder gets the bytes at its present position, and
//! returns how far it has processed them.
//!
//! # Requirements
//!
//! 1. **Do not guess.** A field that the bytes do not contain is `None`. A wrong `regain` invents
//!    messages that accuse a healthy cluster, while a missed start only leaves a gap. So validate
//!    whole messages from the start of a segment. `classify` identifies keep-alives and other
//!    protocols, which are no gap.
//! 2. **Do not panic, or allocate by a size from the wire.** Limit every list, and check numbers
//!    before arithmetic.
//! 3. **`term` is the sender's term.** A term with another meaning, such as that of an entry, is
//!    `None`. Pre-votes and their responses report the term in the message, and raftq concludes
//!    nothing from it.
//! 4. **A vote response needs `to`.** Otherwise raftq cannot notice a node that votes twice.
//! 5. **`commit` is a lower bound.** A 0 that only fills the field is `None`.
//! 6. **Only leaders send kinds with `Kind::is_leaders`.** A message sent on behalf of another node
//!    is `Kind::Other`.
//! 7. **Hash the type and data of an entry.** Omit whatever may differ when the same entry is sent
//!    again.
//! 8. **Match responses on another connection through `Shared`.** Call `asked` with a key that the
//!    response will contain. State of one connection belongs in the decoder, and `lose` clears it.
//! 9. **Do not allocate in steady state.** Keep buffers in the decoder, and reuse them.

use super::change::Change;
use super::fit::{Excerpt, Note, Tracker};
use super::message::{Entry, Group, Kind, Member, Message};
use super::recent::RecentEntries;
use crate::packet::Endpoint;
use crate::time::Nanos;
use rustc_hash::FxBuildHasher;
use std::collections::HashMap;

/// Limit of the bytes that are kept for an incomplete message. Of a larger one a decoder reads the
/// first part, and skips the rest ([`Step::Skip`]). By default etcd sends up to 1.5 MiB.
pub const KEPT_MAX: usize = 2 << 20;

/// A direction of a connection: the index of the end that sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Way {
    /// From `ends[0]` to `ends[1]`.
    There,
    /// From `ends[1]` to `ends[0]`.
    Back,
}

impl Way {
    /// 0 or 1.
    #[must_use]
    pub const fn index(self) -> usize {
        self as usize
    }

    /// The other one.
    #[must_use]
    pub const fn other(self) -> Self {
        match self {
            Self::There => Self::Back,
            Self::Back => Self::There,
        }
    }
}

/// What is known of a connection before any byte of it is read.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    /// Both ends.
    pub ends: [Endpoint; 2],
    /// The direction in which the dialler sends, which is the end that opened the connection. Known
    /// by its SYN, or by which end is a node's peer endpoint; `None` if both or neither are and no
    /// SYN was seen.
    pub dialler: Option<Way>,
    /// Whether it was seen from its first byte.
    pub whole: bool,
}

impl Connection {
    /// Whether it stands for the datagrams between two endpoints: nothing is missing before one of
    /// them, and neither end has dialled.
    #[must_use]
    pub const fn is_udp(&self) -> bool {
        self.whole && self.dialler.is_none()
    }
}

/// The result of one step of a decoder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// This many bytes, at least one, are processed; the next step gets the rest, if any is left.
    Took(usize),
    /// The decoder needs this many bytes, counted from the same position; more than it got, and at
    /// most [`KEPT_MAX`].
    Need(usize),
    /// This many bytes from the same position are to be skipped; most may not have arrived yet.
    Skip(u64),
    /// These bytes cannot be read, for this reason: the framing of this direction is lost, and what
    /// follows is a gap.
    Lost(&'static str),
    /// These bytes are not of the protocol. If they are the first ones of their connection, that
    /// carries no Raft. Anywhere else the framing is lost.
    Mismatch(&'static str),
}

/// Receives every message, with those of its entries whose hash is known.
pub type Emit<'a> = &'a mut dyn FnMut(&Message, &[Entry]);

/// Reads one connection of a protocol.
///
/// This protocol has only heartbeats: an `H`, and the term in eight bytes.
/// `docs/adding-a-protocol.md` has a longer example, which also regains its framing.
///
/// ```
/// use raftq_core::wire::{Decoder, Emit, Kind, Message, Shared, Step, Way};
///
/// #[derive(Debug)]
/// struct Heartbeats;
///
/// impl Decoder for Heartbeats {
///     fn step(&mut self, _: Way, bytes: &[u8], _: &mut Shared, emit: Emit<'_>) -> Step {
///         let [b'H', rest @ ..] = bytes else { return Step::Lost("not a heartbeat") };
///         let Some(term) = rest.first_chunk() else { return Step::Need(9) };
///         let term = Some(u64::from_be_bytes(*term));
///         emit(&Message { term, ..Message::new(Kind::Heartbeat) }, &[]);
///         Step::Took(9)
///     }
///
///     fn lose(&mut self, _: Way) {}
///
///     fn regain(&mut self, _: Way, _: &[u8]) -> Option<usize> {
///         // A term may contain an `H`, so no boundary is certain.
///         None
///     }
/// }
///
/// let (bytes, shared, mut terms) = (b"H\0\0\0\0\0\0\0\x07", &mut Shared::default(), Vec::new());
/// let mut emit = |message: &Message, _: &[_]| terms.push(message.term);
/// assert_eq!(Heartbeats.step(Way::There, &bytes[..4], shared, &mut emit), Step::Need(9));
/// assert_eq!(Heartbeats.step(Way::There, bytes, shared, &mut emit), Step::Took(9));
/// assert_eq!(terms, [Some(7)]);
/// ```
pub trait Decoder: Send + std::fmt::Debug {
    /// Reads the next bytes of a direction; `bytes` is not empty. Passes each message to `emit`
    /// once, in the step that processes its last byte, or skips it.
    ///
    /// It must not panic, whatever the bytes, nor allocate by a size that they contain.
    fn step(&mut self, way: Way, bytes: &[u8], known: &mut Shared, emit: Emit<'_>) -> Step;

    /// The framing of a direction is lost: bytes are missing or invalid, or the connection was
    /// joined in the middle. The decoder forgets the framing, and the values that messages inherit.
    fn lose(&mut self, way: Way);

    /// Looks for a point where the framing is certain, in bytes that begin where a segment does.
    /// Returns how many to skip before [`Decoder::step`] continues; `None` if there is no such
    /// point. It never guesses: a false point would give false messages.
    fn regain(&mut self, way: Way, bytes: &[u8]) -> Option<usize>;

    /// What a segment is in which [`Decoder::regain`] has found no such point.
    fn classify(&mut self, _way: Way, _bytes: &[u8]) -> Unframed {
        Unframed::Unknown
    }

    /// The bytes that it has taken, and that should have been a message by now.
    fn stuck(&self, _way: Way) -> u64 {
        0
    }
}

/// What a segment is while the framing of its direction is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unframed {
    /// It may have Raft messages, or parts of them.
    Unknown,
    /// It has none: keep-alives, for example.
    NoRaft,
    /// It responds to a request from before reading began. That is no gap if it comes at once.
    EarlierCall,
    /// Its connection speaks another protocol.
    OtherProtocol,
}

/// A request whose response is another message, maybe on another connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingRequest {
    /// The kind of the request.
    pub kind: Kind,
    /// Its group.
    pub group: Group,
    /// Its sender.
    pub from: Option<Member>,
    /// Its term.
    pub term: Option<u64>,
}

/// Limit of remembered questions.
const QUESTIONS_MAX: usize = 4_096;

/// What all connections of a cluster share: bounded, the oldest is forgotten.
#[derive(Debug)]
pub struct Shared {
    questions: HashMap<u64, PendingRequest, FxBuildHasher>,
    order: Vec<u64>,
    hand: usize,
    /// How many messages did not fit the description.
    pub(super) misread: u64,
    /// Whether a process that is no node has opened the present connection.
    pub(super) is_of_stranger: bool,
    /// The voters that the log has listed last, if others replicate it, too.
    pub(super) voters: Option<Change>,
    /// Which of its paths and values were found.
    pub(super) fit: Tracker,
    /// The content of the latest entries.
    pub(super) recent: RecentEntries,
    /// Why the bytes of the present step are not accounted for.
    pub(super) unread: Option<&'static str>,
    /// Whether the decoder returns each entry of an append, unless there is no room for it.
    pub(super) lists_entries: bool,
    /// When the first segment of any connection was seen.
    pub(super) first_seen: Option<Nanos>,
    /// What was not understood, if a user wants to know each case.
    pub(super) explanations: Option<Vec<String>>,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            recent: RecentEntries::default(),
            // Below half of its capacity the map cleans up after removals in place.
            questions: HashMap::with_capacity_and_hasher(QUESTIONS_MAX * 2, FxBuildHasher),
            order: Vec::with_capacity(QUESTIONS_MAX),
            hand: 0,
            misread: 0,
            is_of_stranger: false,
            voters: None,
            fit: Tracker::reserved(),
            unread: None,
            lists_entries: false,
            first_seen: None,
            explanations: None,
        }
    }
}

impl Shared {
    /// Counts a message that does not fit the description of its protocol.
    pub(super) fn misread(&mut self, why: &'static str) {
        self.misread += 1;
        self.fit.note(&Note::mismatch(why, Excerpt::Nothing));
        self.explain(|| why.to_owned());
    }

    /// The present step keeps the framing, but passes over bytes that may matter to Raft.
    pub(super) fn unread(&mut self, why: &'static str) {
        self.unread = Some(why);
        self.explain(|| why.to_owned());
    }

    /// Notes what was not understood, if that is wanted.
    pub(super) fn explain(&mut self, why: impl FnOnce() -> String) {
        if let Some(all) = &mut self.explanations {
            all.push(why());
        }
    }

    /// Remembers a question by a key that its response will have.
    pub fn asked(&mut self, key: u64, question: PendingRequest) {
        if self.questions.insert(key, question).is_some() {
            return;
        }
        if self.order.len() < QUESTIONS_MAX {
            self.order.push(key);
            return;
        }
        let oldest = std::mem::replace(&mut self.order[self.hand], key);
        self.questions.remove(&oldest);
        self.hand = (self.hand + 1) % QUESTIONS_MAX;
    }

    /// The question of a response. One question may have several responses.
    #[must_use]
    pub fn question(&self, key: u64) -> Option<&PendingRequest> {
        self.questions.get(&key)
    }
}
