//! Who is known to have a vote: a lower bound of the members, so that a majority is at least as
//! large as it says.
//!
//! A candidate shows its members by whom it asks. Those of a leader that has committed an entry are
//! also those of all later ones, until the members change. While they do, a majority may be joint,
//! or of a configuration that a node has not applied yet, and only `quorums.rs` demands one.

use crate::membership::{Membership, NodeBits};
use crate::packet::NodeId;
use crate::wire::{Position, Quirks};

/// A set of nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Nodes(NodeBits);

impl Nodes {
    /// Limit of the nodes in a set.
    pub(super) const MAX: usize = NodeBits::BITS as usize;

    pub(super) fn only(node: NodeId) -> Self {
        Self(1 << node.0)
    }

    pub(super) fn add(&mut self, node: NodeId) {
        self.0 |= Self::only(node).0;
    }

    pub(super) fn and(self, others: Self) -> Self {
        Self(self.0 | others.0)
    }

    pub(super) fn overlaps(self, others: Self) -> bool {
        self.0 & others.0 != 0
    }

    pub(super) fn count(self) -> usize {
        self.0.count_ones() as usize
    }

    fn membership(self, quirks: Quirks) -> Membership {
        Membership { quorums: quirks.quorums, ..Membership::of(self.0) }
    }

    /// The votes that elect a leader of these voters.
    pub(super) fn votes_needed(self, quirks: Quirks) -> usize {
        self.membership(quirks).needed().elect as usize
    }

    /// The copies that commit an entry, with that of the leader.
    pub(super) fn copies_needed(self, quirks: Quirks) -> usize {
        self.membership(quirks).needed().commit.max(1) as usize
    }

    /// The same after one of them is removed, which may count before any message shows it.
    pub(super) fn fewest_copies(self, quirks: Quirks) -> usize {
        Self(self.0 & self.0.wrapping_sub(1)).copies_needed(quirks)
    }

    pub(super) fn iter(self) -> impl Iterator<Item = NodeId> {
        (0..Self::MAX).filter(move |i| self.0 >> i & 1 == 1).map(NodeId::at)
    }
}

/// The voters of a group.
#[derive(Debug, Default)]
pub(super) struct Voters {
    pub(super) known: Nodes,
    /// The last entry that changes the members.
    change: Option<Position>,
    /// Whether it begins a joint consensus.
    is_joint: bool,
    /// The end of a leader's log when it first declared that entry committed. A node that has a
    /// later entry has heard of that.
    committed_by: Option<Position>,
}

/// The order in which Raft compares logs.
pub(super) fn rank(last: Position) -> (u64, u64) {
    (last.term, last.index)
}

impl Voters {
    /// Whether a node whose log ends here has left all changes behind.
    pub(super) fn are_settled_for(&self, last: Option<Position>) -> bool {
        self.change.is_none()
            || self.committed_by.zip(last).is_some_and(|(by, last)| rank(last) > rank(by))
    }

    /// Notes an entry that changes the members. Returns whether it is a new one.
    pub(super) fn change(&mut self, entry: Position, is_joint: bool) -> bool {
        let is_new = self.change.is_none_or(|last| rank(entry) > rank(last));
        if is_new {
            (self.change, self.is_joint, self.committed_by) = (Some(entry), is_joint, None);
        }
        is_new
    }

    /// A leader whose log has this end declares an index committed.
    pub(super) fn commit(&mut self, end: Position, commit: u64) {
        if !self.is_joint
            && self.change.is_some_and(|change| change.index <= commit && change.term <= end.term)
        {
            self.committed_by.get_or_insert(end);
        }
    }
}
