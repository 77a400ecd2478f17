//! The events that the observer receives: messages, and what happened to nodes.

use super::excerpts::Excerpts;
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::fit::Fit;
use crate::wire::{Balance, Coverage, Entry, Message, Way};

/// One message as it was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// When it was seen, since raftq began to read.
    pub at: Nanos,
    /// The number of its connection; a number is never used again.
    pub flow: u64,
    /// Its direction on the connection.
    pub way: Way,
    /// When the connection was opened: its last SYN. `None` if its beginning was not seen.
    pub opened: Option<Nanos>,
    /// The node that sent it, where known.
    pub from: Option<NodeId>,
    /// The node that receives it, where known.
    pub to: Option<NodeId>,
    /// The decoded message.
    pub message: Message,
    /// The entries whose hash is known.
    pub entries: Vec<Entry>,
    /// Whether raftq has held or dropped it. It arrives with [`Event::Delivered`] at the earliest.
    pub is_withheld: bool,
}

impl Seen {
    /// The same message without its entries, which take most of its memory.
    pub(super) fn without_entries(&self) -> Self {
        let Self { at, flow, way, opened, from, to, message, is_withheld, .. } = *self;
        Self { at, flow, way, opened, from, to, message, entries: Vec::new(), is_withheld }
    }
}

impl Event {
    /// When it happened; `None` if it is about the whole run.
    #[must_use]
    pub fn at(&self) -> Option<Nanos> {
        match self {
            Self::Seen(seen) => Some(seen.at),
            Self::Started { at, .. }
            | Self::Ended { at, .. }
            | Self::Wiped { at, .. }
            | Self::Replaced { at, .. }
            | Self::Delivered { at, .. }
            | Self::ReadAll { at, .. }
            | Self::Members { at, .. }
            | Self::Damaged { at, .. }
            | Self::Missed { at, .. } => Some(*at),
            Self::ClockError(_)
            | Self::Fit(_)
            | Self::Excerpts(_)
            | Self::Balance(_)
            | Self::Coverage(_) => None,
        }
    }
}

/// An event for the observer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A message. Those of one direction of a connection come in order.
    Seen(Seen),
    /// A new process of a node started, with the data that the node kept.
    Started {
        /// At the latest when the process could first connect or answer: take it before the start.
        at: Nanos,
        /// The node.
        node: NodeId,
    },
    /// A node's process is gone. Messages of the node that are seen from then on prove nothing
    /// until it is reported how the node came back.
    Ended {
        /// At the earliest when the process was known to be gone: take the time after it is reaped.
        at: Nanos,
        /// The node.
        node: NodeId,
    },
    /// A node is started without its data, so its earlier votes and terms no longer bind it. Send
    /// this before its [`Event::Started`], or instead of it, and before any message of the new
    /// process.
    Wiped {
        /// At the latest when the new process could first connect or answer.
        at: Nanos,
        /// The node.
        node: NodeId,
    },
    /// A node's process is gone, and raftq does not start the next one: its messages are judged,
    /// but it may have lost its data.
    Replaced {
        /// At the earliest when the process was known to be gone.
        at: Nanos,
        /// The node.
        node: NodeId,
    },
    /// The messages of one direction that were withheld may have arrived from now on.
    Delivered {
        /// When a packet was let through.
        at: Nanos,
        /// The connection.
        flow: u64,
        /// The direction.
        way: Way,
    },
    /// All messages between two times were read, and passed on in the order of their arrival.
    ReadAll {
        /// The last time at which that was not so; 0 if there was none.
        since: Nanos,
        /// The present time.
        at: Nanos,
    },
    /// raftq controls the members. It begins to change them, or no change of its own is under way.
    Members {
        /// Before a change begins, or after it has reached all nodes.
        at: Nanos,
        /// Which of the two.
        are_changing: bool,
    },
    /// A fault may change the stored data of a node.
    Damaged {
        /// Before it does.
        at: Nanos,
        /// The node.
        node: NodeId,
    },
    /// Messages were lost on the way to the observer, because a ring was full.
    Missed {
        /// When that was noticed.
        at: Nanos,
        /// How many messages.
        messages: u64,
    },
    /// Events come from several hosts, and from here on the time between two of them may be wrong
    /// by this much. No order is concluded from times that are closer.
    ClockError(Nanos),
    /// What the following messages show about the description of the protocol.
    Fit(Fit),
    /// Two copies of an entry that differ. It may come before or after their messages.
    Excerpts(Excerpts),
    /// The bytes that are not accounted for at the end.
    Balance(Balance),
    /// The final numbers of the wire reader. They are the end mark of a record.
    Coverage(Coverage),
}
