//! The engine's counters: one writer (the loop), any number of readers, relaxed atomics.
//!
//! Wire segments are counted: a GSO packet counts as all of its segments. Each number is exact; two
//! of them read together may differ by one packet.

pub use super::count::Count;
use super::lateness::Late;
use super::port_use::PortUse;
use crate::packet::LinkId;
use crate::time::Nanos;
use serde::{Deserialize, Serialize};

/// What one rule did.
#[derive(Debug, Default)]
pub struct RuleCounts {
    /// Segments that matched its links and `where` (except for its chance) while it was active;
    /// messages if it matches messages.
    pub matched: Count,
    /// Those of them that it dropped, trimmed, reset, stalled, delayed, or accepted before later
    /// rules. What a stall drops later is counted in [`Totals::stalled`] instead.
    pub acted: Count,
    /// Time of the first match, ns since the start plus one; 0: never.
    pub first: Count,
    /// Time of the last match, ns since the start plus one; 0: never.
    pub last: Count,
    /// Times it became active.
    pub activations: Count,
    /// Segments of unknown senders that passed while this rule was cutting off their receiver.
    pub leaked: Count,
    /// Segments that it would have dropped, but that an earlier rule held, and released while this
    /// one was still active.
    pub crossed: Count,
}

/// The values of [`RuleCounts`] at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleTally {
    /// [`RuleCounts::matched`].
    pub matched: u64,
    /// [`RuleCounts::acted`].
    pub acted: u64,
    /// [`RuleCounts::leaked`].
    pub leaked: u64,
    /// [`RuleCounts::crossed`].
    #[serde(default)]
    pub crossed: u64,
}

impl RuleTally {
    /// What was counted after an earlier moment.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        Self {
            matched: self.matched.saturating_sub(earlier.matched),
            acted: self.acted.saturating_sub(earlier.acted),
            leaked: self.leaked.saturating_sub(earlier.leaked),
            crossed: self.crossed.saturating_sub(earlier.crossed),
        }
    }
}

/// The traffic of one link.
#[derive(Debug, Default)]
pub struct LinkCounts {
    /// Segments that arrived.
    pub packets: Count,
    /// Their bytes, from the IP header on.
    pub bytes: Count,
    /// Segments dropped, by a rule or a limit.
    pub dropped: Count,
    /// Segments trimmed to their acknowledgement.
    pub trimmed: Count,
    /// Segments held for a time.
    pub delayed: Count,
    /// The peer ports that were used.
    pub ports: PortUse,
}

/// The traffic of the whole cluster, and limits that were reached.
#[derive(Debug, Default)]
pub struct Totals {
    /// Packets read from the queues.
    pub packets: Count,
    /// Packets held now.
    pub held: Count,
    /// The most packets held at once.
    pub held_most: Count,
    /// Packets dropped at the limit of held packets.
    pub overflow: Count,
    /// Packets between a node and a process that is no node: accepted.
    pub foreign: Count,
    /// Packets that could not be parsed: accepted.
    pub unreadable: Count,
    /// Packets whose sender stayed unknown: treated as the user chose.
    pub unattributed: Count,
    /// Those of them whose socket no process owned any more: late packets of a closed connection.
    /// They do not mean that a lookup failed.
    pub closed: Count,
    /// Lookups of the owner of a socket.
    pub asked: Count,
    /// Segments dropped because a node at one of their ends was silent: a fault was being applied
    /// to its process.
    pub silenced: Count,
    /// Segments of unknown senders that passed while some node was silent, and may be from it.
    pub silence_leaked: Count,
    /// Connections into which a RST was sent.
    pub resets: Count,
    /// Segments dropped or trimmed because their direction of a connection was stalled.
    pub stalled: Count,
    /// Ends of starved connections that could not be reset at the end of a cut.
    pub unhealed: Count,
    /// Copies of packets that could not be kept or sent.
    pub copies_lost: Count,
    /// Packets that should have been damaged but were not: some of their bytes were not available,
    /// or there was no room to keep the changed packet.
    pub undamaged: Count,
    /// Flows that had to be forgotten early because the table was full.
    pub flows_evicted: Count,
    /// Reports of the loop that the main thread was too slow to receive, such as started or ended
    /// rules.
    pub unreported: Count,
    /// How late held packets left.
    pub late: Late,
}

/// All counters of one table.
#[derive(Debug)]
pub struct Counters {
    /// One for each rule, in file order.
    pub rules: Box<[RuleCounts]>,
    /// One for each link id.
    pub links: Box<[LinkCounts]>,
    /// Those of the whole cluster.
    pub totals: Totals,
}

impl Counters {
    /// Zeroes for a table of that size.
    #[must_use]
    pub fn new(rules: usize, links: usize) -> Self {
        Self {
            rules: (0..rules).map(|_| RuleCounts::default()).collect(),
            links: (0..links).map(|_| LinkCounts::default()).collect(),
            totals: Totals::default(),
        }
    }

    /// The counters of a link.
    #[must_use]
    pub fn link(&self, link: LinkId) -> &LinkCounts {
        &self.links[usize::from(link.0)]
    }

    /// Takes over the counts of the former table; `former[i]` is the index that rule `i` of this
    /// table had there.
    pub(super) fn inherit(&self, old: &Self, former: &[Option<usize>]) {
        for (new, former) in self.rules.iter().zip(former) {
            if let Some(old) = former.and_then(|i| old.rules.get(i)) {
                copy(old.each(), new.each());
            }
        }
        for (old, new) in old.links.iter().zip(&self.links) {
            copy(old.each(), new.each());
            new.ports.merge(old.ports.read());
        }
        copy(old.totals.each(), self.totals.each());
        self.totals.late.inherit(&old.totals.late);
    }
}

fn copy<const N: usize>(from: [&Count; N], to: [&Count; N]) {
    from.into_iter().zip(to).for_each(|(from, to)| to.set(from.get()));
}

impl LinkCounts {
    /// All but `ports`.
    #[must_use]
    pub fn each(&self) -> [&Count; 5] {
        let Self { packets, bytes, dropped, trimmed, delayed, ports: _ } = self;
        [packets, bytes, dropped, trimmed, delayed]
    }
}

impl Totals {
    /// All of them, except the lateness.
    #[must_use]
    pub fn each(&self) -> [&Count; 18] {
        [
            &self.packets,
            &self.held,
            &self.held_most,
            &self.overflow,
            &self.foreign,
            &self.unreadable,
            &self.unattributed,
            &self.closed,
            &self.asked,
            &self.silenced,
            &self.silence_leaked,
            &self.resets,
            &self.stalled,
            &self.unhealed,
            &self.copies_lost,
            &self.undamaged,
            &self.flows_evicted,
            &self.unreported,
        ]
    }
}

impl RuleCounts {
    /// All of them.
    #[must_use]
    pub fn each(&self) -> [&Count; 7] {
        let Self { matched, acted, first, last, activations, leaked, crossed } = self;
        [matched, acted, first, last, activations, leaked, crossed]
    }

    /// Its values now.
    #[must_use]
    pub fn tally(&self) -> RuleTally {
        RuleTally {
            matched: self.matched.get(),
            acted: self.acted.get(),
            leaked: self.leaked.get(),
            crossed: self.crossed.get(),
        }
    }

    /// Counts a match at `since_start`.
    #[inline]
    pub(super) fn note_match(&self, since_start: Nanos, segments: u64) {
        self.matched.add(segments);
        if self.first.get() == 0 {
            self.first.set(since_start.0 + 1);
        }
        self.last.set(since_start.0 + 1);
    }

    /// First and last match, since the start; `None` if there was none.
    #[must_use]
    pub fn span(&self) -> Option<(Nanos, Nanos)> {
        match (self.first.get(), self.last.get()) {
            (0, _) => None,
            (first, last) => Some((Nanos(first - 1), Nanos(last - 1))),
        }
    }
}
