//! Which process of a node sent a message, and whether it had the data of the process before.
//!
//! A node's time is divided by *borders*: the times at which one of its processes was gone and the
//! next one could not send yet. A message is attributed to a process only if that is certain:
//!
//! - A message that is seen before the first border was sent before it.
//! - A connection that was opened after a border belongs to a process after it.
//! - A message that is seen after a border, on a connection from before it, may come from the
//!   buffers of the old process, or be the new process's response to a SYN that was delayed. It is
//!   attributed to no process.
//! - A message that is seen after an end, and before it is reported how the node came back, proves
//!   nothing: the data may be gone.

use super::Seen;
use crate::packet::NodeId;
use crate::time::Nanos;
use raftq_common::number::to_u32;
use rustc_hash::{FxHashMap, FxHashSet};

/// Limit of borders that are kept for a node. Messages after the next one prove nothing.
const BORDERS_MAX: usize = 4_096;

#[derive(Clone, Copy, Debug)]
struct Border {
    at: Nanos,
    /// Whether the process after it has started.
    is_started: bool,
    /// Whether that process started without data.
    is_wiped: bool,
}

/// The borders of a node, in order.
#[derive(Debug, Default)]
struct Borders {
    list: Vec<Border>,
    /// The time of the first border beyond the limit.
    full_at: Option<Nanos>,
}

/// The sender of a message, as far as it is certain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Place {
    /// How often the sender had lost its data. `None` if unknown: then its message proves nothing.
    pub(super) life: Option<u32>,
    /// How many borders of its node were before the message. `None` if unknown.
    pub(super) incarnation: Option<u32>,
}

/// The borders of all nodes.
#[derive(Debug, Default)]
pub(super) struct Incarnations {
    nodes: FxHashMap<NodeId, Borders>,
    senders: FxHashSet<NodeId>,
    wiped: FxHashSet<NodeId>,
    any_wiped: bool,
    /// Messages seen before this time prove nothing: all nodes have lost their data since.
    void_before: Nanos,
    /// The largest error of times, if they come from several hosts. Two events that are closer may
    /// have happened in either order.
    pub(super) error: Nanos,
}

impl Incarnations {
    /// Notes a new process that has the data of the one before.
    pub(super) fn started(&mut self, at: Nanos, node: NodeId) {
        let borders = self.nodes.entry(node).or_default();
        match borders.list.last_mut() {
            // The end is the border already: there was no process between the two events.
            Some(last) if last.awaits_start(at) => last.is_started = true,
            _ => borders.push(Border { at, is_started: true, is_wiped: false }),
        }
    }

    /// Notes that a process is gone.
    pub(super) fn ended(&mut self, at: Nanos, node: NodeId) {
        let borders = self.nodes.entry(node).or_default();
        if borders.list.last().is_none_or(|last| last.is_started || last.is_wiped) {
            borders.push(Border { at, is_started: false, is_wiped: false });
        }
    }

    /// Notes that a node's data is gone. Returns true if now all nodes that were seen have lost
    /// their data, so that no earlier vote or term binds any of them.
    pub(super) fn wiped(&mut self, at: Nanos, node: NodeId) -> bool {
        self.any_wiped = true;
        let borders = self.nodes.entry(node).or_default();
        match borders.list.last_mut() {
            Some(last) if last.awaits_start(at) => last.is_wiped = true,
            last => {
                // Reported after the start, against the rule: the last process had no data either.
                if let Some(last) = last {
                    last.is_wiped = true;
                }
                borders.push(Border { at, is_started: false, is_wiped: true });
            }
        }
        self.wiped.insert(node);
        let is_all = self.senders.iter().all(|node| self.wiped.contains(node));
        if is_all {
            self.void_before = self.void_before.max(at);
            self.wiped.clear();
            self.senders.clear();
        }
        is_all
    }

    /// Whether any node was started without its data.
    pub(super) fn any_wiped(&self) -> bool {
        self.any_wiped
    }

    /// Notes that a message of a node was seen.
    #[inline]
    pub(super) fn receive(&mut self, node: Option<NodeId>) {
        if let Some(node) = node {
            self.senders.insert(node);
        }
    }

    /// The nodes of which a message was seen.
    pub(super) fn senders(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.senders.iter().copied()
    }

    /// Whether a message was seen after its node had restarted more often than is kept.
    pub(super) fn is_beyond(&self, seen: &Seen) -> bool {
        let borders = seen.from.and_then(|node| self.nodes.get(&node));
        borders.is_some_and(|borders| borders.is_full_at(seen.at))
    }

    /// Whether two messages certainly come from the same process.
    pub(super) fn is_same_process(&self, one: &Seen, other: &Seen) -> bool {
        let (one_place, other_place) = (self.place(one), self.place(other));
        one.from == other.from && one_place.incarnation.is_some() && one_place == other_place
    }

    /// The sender of a message.
    pub(super) fn place(&self, seen: &Seen) -> Place {
        self.place_at(seen.from, seen)
    }

    /// The process at one end of a message.
    pub(super) fn place_at(&self, node: Option<NodeId>, seen: &Seen) -> Place {
        let (earliest, latest) = (seen.at.saturating_sub(self.error), seen.at + self.error);
        if earliest < self.void_before {
            return Place { life: None, incarnation: None };
        }
        let Some(node) = node else {
            let life = (!self.any_wiped).then_some(0);
            return Place { life, incarnation: None };
        };
        let borders = self.nodes.get(&node);
        if borders.is_some_and(|borders| borders.is_full_at(latest)) {
            return Place { life: None, incarnation: None };
        }
        let borders = borders.map_or(&[][..], |borders| &borders.list);
        // Of two events at the same time, either may have been first.
        let until = borders.partition_point(|border| border.at <= latest);
        let surely = borders.partition_point(|border| border.at <= earliest);
        let dialled =
            |at: Nanos| borders.partition_point(|border| border.at < at.saturating_sub(self.error));
        let opened = seen.opened.map_or(0, dialled).min(until);
        // The old process is gone, and it is not reported that the node came back with its data:
        // the new process may have none.
        let mut last = borders[surely.min(until.saturating_sub(1))..until].iter();
        let is_unknown = last.any(|border| !border.is_started && !border.is_wiped);
        // With borders between the opening of the connection and the message, it is open which
        // process sent it. For the votes and terms of a member, that matters only if data was lost.
        let is_open = borders[opened..until].iter().any(|border| border.is_wiped);
        let lives = borders[..until].iter().filter(|border| border.is_wiped).count();
        Place {
            life: (!is_open && !is_unknown).then_some(to_u32(lives)),
            incarnation: (opened == until).then_some(to_u32(until)),
        }
    }
}

impl Border {
    /// Whether no process can have started between it and this time. A wipe may be all that is
    /// reported of a start.
    fn awaits_start(&self, at: Nanos) -> bool {
        !(self.is_started || (self.is_wiped && self.at < at))
    }
}

impl Borders {
    /// Whether the limit had been exceeded at this time.
    fn is_full_at(&self, at: Nanos) -> bool {
        self.full_at.is_some_and(|full_at| at >= full_at)
    }

    fn push(&mut self, border: Border) {
        if self.list.len() == BORDERS_MAX {
            self.full_at = Some(self.full_at.map_or(border.at, |first| first.min(border.at)));
            return;
        }
        // Events come from several threads, so borders are sorted by their times here.
        let at = self.list.partition_point(|other| other.at <= border.at);
        self.list.insert(at, border);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{Kind, Message, Way};

    const NODE: NodeId = NodeId(1);

    fn seen(at: u64, opened: Option<u64>) -> Seen {
        Seen {
            at: Nanos(at),
            flow: 1,
            way: Way::There,
            opened: opened.map(Nanos),
            from: Some(NODE),
            to: None,
            message: Message::new(Kind::Heartbeat),
            entries: Vec::new(),
            is_withheld: false,
        }
    }

    #[test]
    fn only_what_is_certain_is_ascribed() {
        let mut lives = Incarnations::default();
        lives.ended(Nanos(10), NODE);
        lives.started(Nanos(20), NODE);
        let inc = |at, opened| lives.place(&seen(at, opened)).incarnation;
        assert_eq!(inc(5, Some(1)), Some(0));
        assert_eq!(inc(5, None), Some(0), "joined in mid-stream, before any border");
        assert_eq!(inc(25, Some(21)), Some(1));
        assert_eq!(inc(25, Some(12)), Some(1), "dialled while it was gone");
        assert_eq!(inc(25, Some(5)), None, "of the old process, or a SYN that took long");
        assert_eq!(inc(25, None), None);
        assert_eq!(lives.place(&seen(25, Some(5))).life, Some(0), "with the same data in any case");
        lives.ended(Nanos(30), NODE);
        assert_eq!(lives.place(&seen(35, Some(31))).life, None, "its data is unknown");
        lives.started(Nanos(32), NODE);
        assert_eq!(lives.place(&seen(35, Some(31))), Place { life: Some(0), incarnation: Some(2) });
    }

    #[test]
    fn after_too_many_restarts_messages_prove_nothing() {
        let mut lives = Incarnations::default();
        let restarts = u64::try_from(BORDERS_MAX).unwrap();
        for at in 1..=restarts {
            lives.started(Nanos(at * 10), NODE);
        }
        let last = seen(restarts * 10 + 5, Some(restarts * 10 + 1));
        assert_eq!(lives.place(&last).incarnation, Some(to_u32(BORDERS_MAX)));
        assert!(!lives.is_beyond(&last));
        lives.started(Nanos(restarts * 10 + 10), NODE);
        let next = seen(restarts * 10 + 15, Some(restarts * 10 + 11));
        assert_eq!(lives.place(&next), Place { life: None, incarnation: None });
        assert!(lives.is_beyond(&next) && !lives.is_same_process(&last, &next));
        assert_eq!(lives.place(&last).incarnation, Some(to_u32(BORDERS_MAX)), "as before");
    }

    #[test]
    fn what_is_close_to_a_border_is_ascribed_to_no_process() {
        let mut lives = Incarnations { error: Nanos(3), ..Incarnations::default() };
        lives.ended(Nanos(10), NODE);
        lives.started(Nanos(20), NODE);
        let place = |at, opened| lives.place(&seen(at, opened));
        assert_eq!(place(6, Some(1)), Place { life: Some(0), incarnation: Some(0) });
        for at in [8, 10, 12] {
            assert_eq!(place(at, Some(1)), Place { life: Some(0), incarnation: None }, "{at}");
        }
        assert_eq!(place(30, Some(12)).incarnation, None, "dialled before or after the border");
        assert_eq!(place(30, Some(14)).incarnation, Some(1));
        lives.receive(Some(NodeId(2)));
        lives.wiped(Nanos(40), NODE);
        assert_eq!(lives.place(&seen(41, Some(30))).life, None, "it may have had its data");
    }

    #[test]
    fn a_wipe_makes_another_life() {
        let mut lives = Incarnations::default();
        lives.receive(Some(NODE));
        lives.receive(Some(NodeId(2)));
        lives.ended(Nanos(10), NODE);
        assert!(!lives.wiped(Nanos(15), NODE));
        lives.started(Nanos(20), NODE);
        let life = |at, opened| lives.place(&seen(at, opened)).life;
        assert_eq!((life(5, Some(1)), life(25, Some(21))), (Some(0), Some(1)));
        assert_eq!(life(25, Some(1)), None);
        assert!(lives.wiped(Nanos(30), NodeId(2)), "nobody is left");
        assert_eq!(lives.place(&seen(25, Some(21))).life, None);
        assert_eq!(lives.place(&seen(35, Some(31))).life, Some(1));
    }

    #[test]
    fn a_start_that_is_reported_only_as_a_wipe_is_distinct_from_the_next() {
        let mut lives = Incarnations::default();
        lives.receive(Some(NodeId(2)));
        lives.wiped(Nanos(10), NODE);
        lives.started(Nanos(20), NODE);
        lives.ended(Nanos(28), NODE);
        lives.wiped(Nanos(28), NODE);
        lives.wiped(Nanos(40), NODE);
        let places = [15, 25, 35, 45].map(|at| lives.place(&seen(at, Some(at))));
        let wanted = [(1, 1), (1, 2), (2, 3), (3, 4)];
        assert_eq!(places.map(|it| it.life.zip(it.incarnation)), wanted.map(Some));
    }

    #[test]
    fn a_wipe_reported_after_the_start_separates_both_sides() {
        let mut lives = Incarnations::default();
        lives.receive(Some(NodeId(2)));
        lives.ended(Nanos(10), NODE);
        lives.started(Nanos(20), NODE);
        assert!(!lives.wiped(Nanos(30), NODE));
        let life = |at, opened| lives.place(&seen(at, opened)).life;
        assert_eq!([life(5, Some(1)), life(25, Some(21))], [Some(0), Some(1)]);
        assert_eq!(life(35, Some(31)), Some(2));
    }
}
