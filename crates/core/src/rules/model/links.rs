//! Converts pairs of node sets to links.
//!
//! A set of nodes is the bits of one number, because a cluster has at most 128 nodes. A rule covers
//! one rectangle of senders and receivers, or two for `between`. Questions such as "does this rule
//! cover that one" are answered from the rectangles, not from the links in them.

use crate::packet::{LinkId, NodeId};
use raftq_common::number::to_u16;

pub(crate) use super::raft_conditions::NodeBits as Bits;

/// The ordered pairs of a rule: one rectangle of senders and receivers, or two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Reach {
    one: (Bits, Bits),
    other: (Bits, Bits),
}

impl Reach {
    /// From one set to another.
    pub(crate) const fn one_way(from: Bits, to: Bits) -> Self {
        Self { one: (from, to), other: (0, 0) }
    }

    /// Both directions between two sets.
    pub(crate) const fn between(a: Bits, b: Bits) -> Self {
        Self { one: (a, b), other: (b, a) }
    }

    /// The nodes that receive from a sender.
    pub(crate) const fn row(&self, from: u16) -> Bits {
        let sender = 1 << from;
        let one = if self.one.0 & sender != 0 { self.one.1 } else { 0 };
        let other = if self.other.0 & sender != 0 { self.other.1 } else { 0 };
        (one | other) & !sender
    }

    /// Whether there is no link at all.
    pub(crate) const fn is_empty(&self) -> bool {
        let (from, to) = self.one;
        // The links of a node to itself do not count.
        from == 0 || to == 0 || (from == to && from.is_power_of_two())
    }

    /// Whether each link is included in both directions.
    pub(crate) const fn is_symmetric(&self) -> bool {
        self.other.0 != 0 || self.one.0 == self.one.1
    }

    /// Whether it includes all links of `other`.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let mut senders = other.one.0 | other.other.0;
        while senders != 0 {
            let from = to_u16(senders.trailing_zeros());
            if other.row(from) & !self.row(from) != 0 {
                return false;
            }
            senders &= senders - 1;
        }
        true
    }

    /// The links, sorted, in a cluster of `nodes` nodes.
    pub(crate) fn links(&self, nodes: usize) -> Vec<LinkId> {
        let mut links = Vec::with_capacity(self.count(nodes));
        for from in 0..to_u16(nodes) {
            let mut row = self.row(from);
            while row != 0 {
                let to = to_u16(row.trailing_zeros());
                links.push(LinkId::new(NodeId(from), NodeId(to), nodes));
                row &= row - 1;
            }
        }
        links
    }

    /// The number of links.
    pub(crate) fn count(&self, nodes: usize) -> usize {
        (0..to_u16(nodes)).map(|from| self.row(from).count_ones() as usize).sum()
    }
}
