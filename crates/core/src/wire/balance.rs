//! The bytes between peers that are not accounted for.
//!
//! Each direction counts the bytes that it has seen. Its layers count only what they can justify:
//!
//! - messages, and what a decoder has skipped within a known framing;
//! - the handshake and the record headers of TLS;
//! - an incomplete last message, and bytes after a hole that their receiver has not acknowledged:
//!   it cannot have used them either;
//! - in a connection that is older than raftq: keep-alives, and the first moments.
//!
//! The difference is [`Unread`], whether or not a layer has named a cause. Connections that carry
//! something other than Raft are left out (`flow.rs`).

use crate::time::Nanos;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// Limit of the entries of a balance. The last one takes all that have no room.
const ENTRIES_MAX: usize = 64;

pub(super) const MISSING: &str = "bytes are missing";
pub(super) const TOO_MUCH: &str = "too much is waiting";
pub(super) const TOO_LARGE: &str = "a message is larger than 2 MiB, or its entries exceed a limit";
pub(super) const STOPPED: &str = "raftq was stopped";
pub(super) const BEHIND: &str = "raftq could not keep up with the packets";
pub(super) const OLDER: &str = "the connection is older than raftq";
pub(super) const EVICTED: &str = "more than 1,024 connections were open";
pub(super) const AFTER_RESET: &str = "the connection went on after a reset";
pub(super) const UNDESCRIBED: &str = "the connection does not begin as described";
/// The cause that stands for encrypted connections, also in records.
pub const TLS: &str = "TLS";
pub(super) const NO_SECRET: &str = "TLS, and no node has given away its secrets";
pub(super) const UNLISTED: &str = "a process that is no node exchanges Raft messages with one";
pub(super) const PROGRAM_WAITS: &str = "the decoder program finds no end of a message";
pub(super) const UNKNOWN_VERSION: &str = "a request has a version that raftq does not know";
pub(super) const UNKNOWN_API: &str = "a request has an API key that raftq does not know";
const FURTHER: &str = "further links and causes";

/// Whether bytes begin like a record of TLS.
pub(super) fn is_tls(bytes: &[u8]) -> bool {
    matches!(bytes, [0x16 | 0x17, 3, 1..=3, ..])
}

/// Why bytes of a connection were not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Some were not seen.
    Missing,
    /// The connection is older than raftq.
    Older,
    /// They are plain, and not of the protocol. No other cause shows that a connection is not Raft.
    Mismatch(&'static str),
    /// Any other reason, such as encryption or a limit.
    Unreadable(&'static str),
}

impl Cause {
    /// The reason, for people.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Missing => MISSING,
            Self::Older => OLDER,
            Self::Mismatch(why) | Self::Unreadable(why) => why,
        }
    }

    /// Whether it says nothing about what a connection carries.
    pub(super) const fn may_hide_raft(self) -> bool {
        !matches!(self, Self::Mismatch(_))
    }
}

/// Bytes of one link that may have had Raft messages, and were not read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unread {
    /// The indexes of the sender and the receiver, if they are known.
    pub link: Option<[u16; 2]>,
    /// Why.
    pub cause: Cow<'static, str>,
    /// How many; 0 if that is unknown.
    pub bytes: u64,
    /// When the first of them was seen, since reading began.
    pub first: Nanos,
    /// The same for the last.
    pub last: Nanos,
}

impl Unread {
    /// What the user can do about it.
    #[must_use]
    pub fn next_step(&self) -> &'static str {
        match &*self.cause {
            OLDER => "attach before the nodes connect, or with --reset-connections",
            UNLISTED => "add each member to `cluster.nodes`",
            TOO_LARGE => "write smaller values, or let the nodes send smaller batches",
            EVICTED => "let the nodes close connections that they do not use",
            UNDESCRIBED => "if it is not Raft, add `other_connections: true` to the description",
            TLS => "it needs --read-tls, or `peer_tls` in the adapter",
            NO_SECRET => "name their key log with --key-log, and turn off resumption in TLS 1.2",
            MISSING => "run again; on loopback, first run `ip link set lo mtu 65520`",
            TOO_MUCH | STOPPED | BEHIND | AFTER_RESET => "run again, with less load",
            UNKNOWN_VERSION | UNKNOWN_API => "use a later raftq, or leave `protocol` out",
            _ => "`raftq decode` shows how a capture is read",
        }
    }
}

/// All that was not read, by link and cause. It is empty if each byte is accounted for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Balance {
    /// The entries.
    pub unread: Vec<Unread>,
}

impl Default for Balance {
    fn default() -> Self {
        Self { unread: Vec::with_capacity(ENTRIES_MAX) }
    }
}

impl Balance {
    /// Adds bytes to the entry of their link and cause.
    pub fn add(&mut self, mut new: Unread) {
        let is_same = |a: &Unread, b: &Unread| a.link == b.link && a.cause == b.cause;
        if self.unread.len() >= ENTRIES_MAX - 1 && !self.unread.iter().any(|it| is_same(it, &new)) {
            (new.link, new.cause) = (None, FURTHER.into());
        }
        match self.unread.iter_mut().find(|it| is_same(it, &new)) {
            Some(known) => {
                known.bytes = known.bytes.saturating_add(new.bytes);
                (known.first, known.last) = (known.first.min(new.first), known.last.max(new.last));
            }
            None => self.unread.push(new),
        }
    }
}
