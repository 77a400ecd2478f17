//! Groups in memory, whose members lose their data in each restart.
//!
//! One restart can lose a committed entry or a vote, so the terms up to then no longer bind other
//! processes. Later terms do, and a process must never contradict itself within a term.

use super::Seen;
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Group, Invariant};
use rustc_hash::FxHashMap;

/// The restarts in such groups.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// The highest term of each group at the last restart of a member.
    terms: FxHashMap<Group, u64>,
    /// The last restart of each node.
    restarts: FxHashMap<NodeId, Nanos>,
}

impl Losses {
    /// Notes that a node has lost its data of a group that has reached a term.
    pub(super) fn add(&mut self, group: Group, term: u64, node: NodeId, at: Nanos) {
        self.terms.insert(group, term);
        self.restarts.insert(node, at);
    }

    /// Whether a member may have lost what it had promised in a term.
    pub(super) fn has_term(&self, group: Group, term: u64) -> bool {
        self.terms.get(&group).is_some_and(|lost| term <= *lost)
    }

    /// Whether a restart explains the contradiction between these messages.
    pub(super) fn explain(&self, invariant: Invariant, evidence: &[&Seen]) -> bool {
        let is_lost = |seen: &&Seen| {
            // A later leader may pass on the entries of a term that was used twice.
            let entry = seen.entries.first().filter(|_| invariant == Invariant::LogMatching);
            let term = entry.map(|entry| entry.at.term).or(seen.message.term);
            term.is_some_and(|term| self.has_term(seen.message.group, term))
        };
        let is_of_one_process = |seen: &&Seen| {
            let node = seen.from.filter(|_| seen.from == evidence[0].from);
            node.is_some_and(|it| self.restarts.get(&it).is_none_or(|at| Some(*at) < seen.opened))
                && seen.message.term == evidence[0].message.term
        };
        evidence.iter().any(is_lost) && !evidence.iter().all(is_of_one_process)
    }
}
