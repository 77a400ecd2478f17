//! The members of a group, and the node of each.
//!
//! A node that is removed and added again is often another member, so configurations are sets of
//! members. A member that no message has named may run where raftq does not see it, or under
//! another name, or its addition may have been rejected. A quorum that needs it is undecided.

use super::voters::Nodes;
use crate::membership::NodeBits;
use crate::packet::NodeId;
use crate::wire::Member;
use crate::wire::change::Tag;

/// A set of members: bit `i` is the member at index `i` of the roster.
pub(super) type Members = NodeBits;

#[derive(Debug, Default)]
pub(super) struct Roster {
    /// Each member, and the nodes at which it has sent or received messages.
    members: Vec<(Tag, Nodes)>,
    /// The members that any entry has removed.
    pub(super) removed: Members,
    /// Whether a member had no room.
    is_full: bool,
}

impl Roster {
    /// The set with only this member.
    pub(super) fn only(&mut self, tag: Tag) -> Members {
        self.index(tag).map_or(0, |index| 1 << index)
    }

    /// The same for a member that a message shows at a node.
    pub(super) fn locate(&mut self, member: Option<Member>, node: NodeId) -> Members {
        let Some(index) = member.and_then(|it| self.index(Tag::of(it.0))) else { return 0 };
        self.members[index].1.add(node);
        1 << index
    }

    /// The members that only entries have named.
    pub(super) fn unseen(&self) -> Members {
        self.select(|nodes| nodes.count() == 0)
    }

    /// The members that may have agreed if these nodes have. `None` if a node has no known member.
    pub(super) fn behind(&self, nodes: Nodes) -> Option<Members> {
        let known = self.members.iter().fold(Nodes::default(), |all, it| all.and(it.1));
        (!self.is_full && known.and(nodes) == known)
            .then(|| self.unseen() | self.select(|own| own.overlaps(nodes)))
    }

    /// The node of each of these members, if it is known.
    pub(super) fn nodes(&self, members: Members) -> impl Iterator<Item = Option<NodeId>> {
        let chosen = self.members.iter().enumerate().filter(move |(i, _)| members >> i & 1 == 1);
        chosen.map(|(_, (_, nodes))| nodes.iter().next())
    }

    fn select(&self, is_chosen: impl Fn(Nodes) -> bool) -> Members {
        self.members.iter().rfold(0, |all, (_, nodes)| all << 1 | Members::from(is_chosen(*nodes)))
    }

    fn index(&mut self, tag: Tag) -> Option<usize> {
        self.members.iter().position(|(own, _)| *own == tag).or_else(|| {
            self.is_full = self.members.len() == Nodes::MAX;
            (!self.is_full).then(|| {
                self.members.push((tag, Nodes::default()));
                self.members.len() - 1
            })
        })
    }
}
