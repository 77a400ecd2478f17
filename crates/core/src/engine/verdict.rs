//! The results of the engine: for a packet that arrives, and for one that leaves.

use super::held::Held;
use super::{Copies, Damage, Facts};
use crate::packet::{LinkId, NodeId};
use crate::rules::table::{Mark, Reject};
use crate::time::Nanos;

/// Identifies a packet that waits in a kernel queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    /// Index of the queue.
    pub queue: u16,
    /// The kernel's id of the packet in that queue.
    pub id: u32,
}

/// The verdict on one packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Accept it.
    Accept,
    /// Drop it.
    Drop,
    /// Send only its bare acknowledgement.
    Trim,
    /// Send a RST with this sequence number instead ([`mangle::reset`]).
    Reset {
        /// That of the earliest byte of its direction that has not been delivered.
        seq: u32,
    },
    /// Drop it, and send an error to its sender.
    Reject(Reject),
    /// Hold it ([`Engine::hold`]).
    Hold(Keep),
    /// Keep it until its sender is known ([`Engine::wait`]).
    Ask(HalfKnown),
}

/// A packet of which one end is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HalfKnown {
    /// The known end.
    pub peer: NodeId,
    /// Whether it is the receiver.
    pub to_peer: bool,
    /// What rules match on; the link is filled in when the other end is known.
    pub facts: Facts,
}

/// How a packet is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// What rules matched on.
    pub facts: Facts,
    /// When the rules judged it.
    pub arrived: Nanos,
    /// When it is due; [`Nanos::MAX`]: when a rule releases it, or an earlier packet of its flow.
    pub due: Nanos,
    /// When it would be due if no earlier packet of its flow were held.
    pub own: Nanos,
    /// The rule that holds it.
    pub by: Option<u16>,
    /// The rule that decided, or the first that delayed.
    pub rule: Option<u16>,
    /// Whether only its acknowledgement is sent.
    pub trim: bool,
    /// Whether later packets of its flow may not overtake it.
    pub ordered: bool,
}

/// How a held packet is changed when it leaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Where the loop keeps the bytes that are sent instead of it, if any.
    pub slot: Option<u16>,
    /// The mark to set.
    pub mark: Option<Mark>,
}

/// What else happens to a packet that is not dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extras {
    /// The mark to set.
    pub mark: Option<Mark>,
    /// How its payload is changed.
    pub damage: Option<Damage>,
    /// Copies to send after it.
    pub copies: Option<Copies>,
}

/// A verdict and what it was based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// What to do.
    pub verdict: Verdict,
    /// What rules matched on; `None` for traffic that is not between nodes, or not yet known to be.
    pub facts: Option<Facts>,
    /// The rule that decided, or the first that delayed.
    pub rule: Option<u16>,
    /// What else happens to it, unless it is dropped.
    pub extras: Extras,
}

/// A packet that leaves the engine after it was held or had to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    /// Which packet.
    pub token: Token,
    /// Whether it is dropped.
    pub drop: bool,
    /// Whether it comes again as segments, from the second queue of the same lane, to be judged
    /// there.
    pub segment: bool,
    /// Where the loop keeps the bytes that are sent instead of it.
    pub slot: Option<u16>,
    /// Whether these bytes are only its acknowledgement.
    pub trimmed: bool,
    /// The mark to set.
    pub mark: Option<Mark>,
    /// Its link, if known.
    pub link: Option<LinkId>,
    /// When it was due, if it was held for a delay.
    pub due: Option<Nanos>,
    /// The rule that drops it, or the first rule that held it; `None` if that is not in the table
    /// in force.
    pub rule: Option<u16>,
}

/// Receives the packets that the engine releases; closures implement it.
pub trait Outlet {
    /// A packet that was held or had to wait leaves.
    fn leave(&mut self, release: Release);

    /// Called repeatedly during work that may take long, so that the caller can show that it is
    /// alive.
    fn go_on(&mut self) {}
}

impl<F: FnMut(Release)> Outlet for F {
    fn leave(&mut self, release: Release) {
        self(release);
    }
}

/// The limit of held packets is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

impl Decision {
    pub(super) fn foreign() -> Self {
        Self { verdict: Verdict::Accept, facts: None, rule: None, extras: Extras::default() }
    }
}

impl Release {
    /// Releases a held packet, as it is or trimmed.
    pub(super) fn of(held: &Held) -> Self {
        let link = Some(held.facts.link);
        let Held { slot, mark, .. } = *held;
        // A trimmed packet has no data; a damaged one has.
        let trimmed = slot.is_some() && !held.facts.data;
        Self { slot, trimmed, mark, link, ..Self::pass(held.token) }
    }

    /// Releases a packet as it is.
    pub(super) fn pass(token: Token) -> Self {
        Self {
            token,
            drop: false,
            segment: false,
            slot: None,
            trimmed: false,
            mark: None,
            link: None,
            due: None,
            rule: None,
        }
    }
}
