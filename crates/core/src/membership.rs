//! Who votes in a Raft group, which nodes form a quorum, and what a restart leaves.

use crate::packet::NodeId;
use serde::{Deserialize, Serialize};

/// A set of nodes: bit `i` is the node with index `i`.
pub type NodeBits = u128;

/// The configuration of a group. A node that is in neither set only learns, or is no member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The nodes that vote.
    pub voters: NodeBits,
    /// During a joint consensus, the voters of the old configuration. Otherwise empty.
    pub outgoing: NodeBits,
    /// The number of further voters that are down, and for which raftq has no node.
    pub absent: u32,
    /// The sizes of quorums, if they are not majorities.
    pub quorums: Option<Quorums>,
}

/// Flexible quorums, as numbers of voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorums {
    /// The votes that elect a leader.
    pub elect: u32,
    /// The copies that commit an entry.
    pub commit: u32,
}

/// What the members of a group keep across a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keeps {
    /// Their term, vote and log, as Raft requires.
    Everything,
    /// The group is in memory, so a restart wipes its member.
    Nothing,
}

/// When a node begins to use the configuration in an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TakesEffect {
    /// As soon as the entry is in its log, as in the paper and in hashicorp/raft.
    Appended,
    /// When it applies the committed entry, as in the libraries of etcd and tikv.
    Applied,
}

impl Quorums {
    /// Whether each quorum that elects shares a voter with every other quorum of either kind.
    #[must_use]
    pub const fn intersect(self, voters: u32) -> bool {
        let others = voters.saturating_sub(self.elect);
        self.elect > others && self.commit > others
    }
}

impl Membership {
    /// These nodes vote, and a quorum is a majority of them.
    #[must_use]
    pub fn of(voters: NodeBits) -> Self {
        Self { voters, ..Self::default() }
    }

    /// Whether the vote of a node counts.
    #[must_use]
    pub const fn votes(&self, node: NodeId) -> bool {
        (self.voters | self.outgoing) >> node.0 & 1 == 1
    }

    /// The number of voters, without the outgoing ones.
    #[must_use]
    pub const fn size(&self) -> u32 {
        self.voters.count_ones() + self.absent
    }

    /// The sizes of its quorums, without the outgoing voters.
    #[must_use]
    pub fn needed(&self) -> Quorums {
        let majority = self.size() / 2 + 1;
        self.quorums.unwrap_or(Quorums { elect: majority, commit: majority })
    }

    /// Whether the votes of these nodes elect a leader.
    #[must_use]
    pub fn elects(&self, nodes: NodeBits) -> bool {
        self.has_enough(nodes, self.quorums.map(|it| it.elect))
    }

    /// Whether copies on these nodes commit an entry.
    #[must_use]
    pub fn commits(&self, nodes: NodeBits) -> bool {
        self.has_enough(nodes, self.quorums.map(|it| it.commit))
    }

    /// Whether these nodes can do both without the others.
    #[must_use]
    pub fn is_quorum(&self, nodes: NodeBits) -> bool {
        self.elects(nodes) && self.commits(nodes)
    }

    fn has_enough(&self, nodes: NodeBits, needed: Option<u32>) -> bool {
        let is_enough = |voters: NodeBits, size: u32| {
            (nodes & voters).count_ones() >= needed.unwrap_or(size / 2 + 1)
        };
        is_enough(self.voters, self.size())
            && (self.outgoing == 0 || is_enough(self.outgoing, self.outgoing.count_ones()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learners_do_not_help_and_absent_voters_count() {
        let four = Membership::of(0b0_1111);
        assert!(four.is_quorum(0b0_0111) && !four.is_quorum(0b1_0011));
        let five = Membership { absent: 2, ..Membership::of(0b111) };
        assert!(five.is_quorum(0b111) && !five.is_quorum(0b011));
    }

    #[test]
    fn a_joint_consensus_needs_both_majorities() {
        let joint = Membership { outgoing: 0b0_0111, ..Membership::of(0b1_1100) };
        assert!(joint.is_quorum(0b0_1110));
        assert!(!joint.is_quorum(0b1_1100) && !joint.is_quorum(0b0_0111));
    }

    #[test]
    fn flexible_quorums_may_commit_with_nodes_that_cannot_elect() {
        let quorums = Some(Quorums { elect: 3, commit: 2 });
        let flexible = Membership { quorums, ..Membership::of(0b1111) };
        assert!(flexible.commits(0b0011) && !flexible.is_quorum(0b0011));
        assert!(flexible.is_quorum(0b0111));
    }
}
