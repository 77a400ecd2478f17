//! How much of the traffic was read.

use super::balance::Cause;
use super::message::Kind;
use raftq_common::number::is_zero;

/// What was read, and what was not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Coverage {
    /// Connections.
    pub flows: u64,
    /// Those of them that were seen from their first byte.
    pub whole_flows: u64,
    /// Messages, by [`Kind`].
    pub messages: [u64; Kind::ALL.len()],
    /// Bytes that decoders processed.
    pub read: u64,
    /// Bytes that decoders skipped on purpose: the rest of large messages, other traffic.
    pub skipped: u64,
    /// Bytes that were not read: in gaps, and while the framing was lost.
    pub unread: u64,
    /// How often the framing of a direction was lost; joining in the middle does not count.
    pub lost: u64,
    /// The reason of the last loss; not in a record.
    #[serde(skip)]
    pub last_lost: Option<Cause>,
    /// How often the framing was found again, or for the first time after joining in the middle.
    pub regained: u64,
    /// Directions whose framing is lost now.
    pub lost_now: u64,
    /// Nanoseconds in which directions were read, added up over all directions.
    pub read_ns: u64,
    /// Nanoseconds in which directions existed: from their SYN or first byte to their end.
    pub there_ns: u64,
    /// Connections that were seen from their first byte, and carry something other than Raft. They
    /// are not part of `lost`, `lost_now`, `read_ns` and `there_ns`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub other_flows: u64,
    /// Messages that do not fit the description of the protocol.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub misread: u64,
}

impl Coverage {
    /// Adds what was read of one connection. It carries something other than Raft if it has no
    /// message although its first byte was seen, unless it became unreadable for a reason that may
    /// hide Raft.
    pub(super) fn add_connection(&mut self, one: &Self) {
        if one.whole_flows == 0
            || one.all_messages() > 0
            || one.last_lost.is_some_and(Cause::may_hide_raft)
        {
            self.last_lost = one.last_lost.or(self.last_lost);
            return self.add(one);
        }
        let other_flows = u64::from(one.read + one.skipped + one.unread > 0);
        self.add(&Self { lost: 0, lost_now: 0, read_ns: 0, there_ns: 0, other_flows, ..*one });
    }

    /// Adds what was read on another host.
    pub fn add(&mut self, other: &Self) {
        let Self { messages, last_lost, .. } = self;
        messages.iter_mut().zip(other.messages).for_each(|(count, more)| *count += more);
        *last_lost = last_lost.or(other.last_lost);
        self.flows += other.flows;
        self.whole_flows += other.whole_flows;
        self.read += other.read;
        self.skipped += other.skipped;
        self.unread += other.unread;
        self.lost += other.lost;
        self.regained += other.regained;
        self.lost_now += other.lost_now;
        self.read_ns = self.read_ns.saturating_add(other.read_ns);
        self.there_ns = self.there_ns.saturating_add(other.there_ns);
        self.other_flows += other.other_flows;
        self.misread += other.misread;
    }

    /// Messages of every kind.
    #[must_use]
    pub fn all_messages(&self) -> u64 {
        self.messages.iter().sum()
    }

    /// The share of the time of all directions in which they were read. Without any it is 1, or 0
    /// if there were bytes that could not be read.
    #[must_use]
    pub fn share(&self) -> f64 {
        match self.there_ns {
            0 => f64::from(self.unread == 0 || self.all_messages() > 0),
            there_ns => self.read_ns as f64 / there_ns as f64,
        }
    }
}
