//! Fills in the members that the messages of a described protocol do not name.

use super::Seen;
use crate::packet::NodeId;
use crate::wire::{Group, Member, Quirks};
use rustc_hash::FxHashMap;

/// Limit of the members that are remembered.
const MEMBERS_MAX: usize = 16_384;

/// The member that last sent from each node, in each group.
#[derive(Debug, Default)]
pub(super) struct Members(FxHashMap<(Group, NodeId), Member>);

impl Members {
    /// The message with its sender and its receiver, if that is another one.
    pub(super) fn complete(&mut self, seen: &Seen, quirks: Quirks) -> Option<Seen> {
        let mut message = Some(seen.message).filter(|_| quirks.is_described)?;
        if quirks.members_are_nodes {
            [message.from, message.to] =
                [seen.from, seen.to].map(|node| Some(Member(u64::from(node?.0) + 1)));
        } else {
            if let (Some(node), Some(member), true) =
                (seen.from, message.from, self.0.len() < MEMBERS_MAX)
            {
                self.0.insert((message.group, node), member);
            }
            let at = |node: Option<NodeId>| self.0.get(&(seen.message.group, node?)).copied();
            // A node that has only responded so far stands for itself, so that its votes count.
            let unnamed = seen.from.map(|node| Member(u64::MAX - u64::from(node.0)));
            let from = at(seen.from).or(unnamed.filter(|_| message.kind.is_response()));
            (message.from, message.to) =
                (message.from.or(from), message.to.or_else(|| at(seen.to)));
        }
        (message != seen.message).then(|| Seen { message, ..seen.clone() })
    }
}
