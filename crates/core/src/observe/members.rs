//! Gives each node of a described protocol one identity, whether its messages name it or not.

use super::Seen;
use crate::packet::NodeId;
use crate::wire::{Group, Kind, Member, Quirks};
use rustc_hash::{FxHashMap, FxHashSet};

/// Limit of the members that are remembered.
const MEMBERS_MAX: usize = 16_384;

/// The members and their nodes, in each group.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// The member that last sent from each node.
    at: FxHashMap<(Group, NodeId), Member>,
    /// The node from which each member last sent.
    homes: FxHashMap<(Group, Member), NodeId>,
    /// Pairs of nodes that have sent as the same member.
    namesakes: FxHashSet<[NodeId; 2]>,
    /// Whether a node has sent a snapshot in the name of another one.
    pub(super) has_delegate: bool,
    /// Nodes whose process has ended, so that their member may have moved.
    ended: FxHashSet<NodeId>,
}

/// Stands for a node that has only responded so far, so that its votes count.
pub(super) fn unnamed(node: NodeId) -> Member {
    Member(u64::MAX - u64::from(node.0))
}

impl Members {
    /// The message with its sender and its receiver, if that is another one.
    pub(super) fn complete(&mut self, seen: &Seen, quirks: Quirks) -> Option<Seen> {
        let mut message = quirks.is_described.then_some(seen.message)?;
        let group = message.group;
        if quirks.members_are_nodes {
            [message.from, message.to] =
                [seen.from, seen.to].map(|node| Some(Member(u64::from(node?.0) + 1)));
        } else {
            // Other messages may be forwarded, with the name of their first sender.
            if let Some((node, member)) = seen.from.zip(message.from)
                && message.kind != Kind::Other
                && group != Group::UNKNOWN
                && self.at.len().max(self.homes.len()) < MEMBERS_MAX
            {
                self.at.insert((group, node), member);
                let before = self.homes.insert((group, member), node).filter(|it| *it != node);
                self.has_delegate |= before.is_some() && message.kind == Kind::Snapshot;
                self.namesakes.extend(before.map(|before| [before, node]));
            }
            let at = |node: Option<NodeId>| self.at.get(&(group, node?)).copied();
            let responder = seen.from.map(unnamed).filter(|_| message.kind.is_response());
            message.from = message.from.or_else(|| at(seen.from)).or(responder);
            // `to` may be another sort of name than `from`, such as an address.
            let is_there = |to: &Member| self.homes.get(&(group, *to)).copied() == seen.to;
            message.to = message.to.filter(is_there).or_else(|| at(seen.to)).or(message.to);
        }
        (message != seen.message).then(|| Seen { message, ..seen.clone() })
    }

    /// Notes that a node's process has ended. The next one may be another member.
    pub(super) fn end(&mut self, node: NodeId, has_data: bool) {
        self.ended.insert(node);
        self.at.retain(|(_, own), _| has_data || *own != node);
    }

    /// Two nodes that have sent as the same member, although it cannot have moved.
    pub(super) fn namesakes(&self) -> Option<[NodeId; 2]> {
        self.namesakes
            .iter()
            .copied()
            .filter(|both| !both.iter().any(|it| self.ended.contains(it)))
            .min()
    }
}
