//! What leaders reported about their logs, with a memory limit: the oldest message is forgotten
//! first, with all its statements.
//!
//! A leader's append contains the term of the entry before its entries, and the terms of these, in
//! the leader's *own* log. A [`Fact`] is one such statement, kept with the message that made it.

use super::Seen;
use crate::wire::Entry;
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::sync::Arc;

/// Memory limit for all statements of all groups, and for the messages that made them. Each is
/// counted with the most that it can take, such as in a hash table that has just doubled. Filled
/// with appends of one entry, of 16, or of 1000, the store was measured to take 75, 57 and 74 MB.
pub(super) const BYTES_MAX: usize = 96 << 20;

/// Bytes for an index: its slot in the table.
const INDEX_BYTES: usize = 4 * size_of::<(Place, Vec<Fact>)>();

/// Bytes for a statement, with the allocator's overhead.
const FACT_BYTES: usize = size_of::<Fact>() + 16;

/// Limit of statements about one index. In a healthy cluster each leader that mentions it adds one.
const FACTS_MAX: usize = 8;

/// The `leader_term` of a statement that is about an entry's content only. Terms begin at 1.
pub(super) const NO_LEADER: u64 = 0;

/// The log of the leader of `leader_term` has an entry of `term` at an index.
#[derive(Clone, Debug)]
pub(super) struct Fact {
    /// The entry's term.
    pub(super) term: u64,
    /// Its hash, if the message contained it.
    pub(super) hash: Option<u64>,
    /// The term of the leader that made the statement.
    pub(super) leader_term: u64,
    /// The message that contains the statement.
    pub(super) seen: Arc<Seen>,
}

type Place = (u32, u64);

/// All statements of all groups.
#[derive(Debug, Default)]
pub(super) struct Store {
    facts: FxHashMap<Place, Vec<Fact>>,
    /// Messages with facts, each with its group, the oldest first.
    kept: VecDeque<(u32, Arc<Seen>)>,
    /// The memory that all of it takes.
    bytes: usize,
    /// A lower limit than [`BYTES_MAX`].
    pub(super) bytes_max: Option<usize>,
    /// For each group, the highest index of a statement that was forgotten.
    forgotten: FxHashMap<u32, u64>,
}

/// The memory that a message takes while it is kept.
fn message_bytes(seen: &Seen) -> usize {
    size_of::<Seen>() + seen.entries.len() * size_of::<Entry>() + 96
}

impl Store {
    /// The statements about an index.
    #[inline]
    pub(super) fn at(&self, group: u32, index: u64) -> &[Fact] {
        self.facts.get(&(group, index)).map_or(&[], Vec::as_slice)
    }

    /// The statement of a term's leader about an index.
    pub(super) fn of_leader(&self, group: u32, index: u64, leader_term: u64) -> Option<&Fact> {
        self.at(group, index).iter().find(|fact| fact.leader_term == leader_term)
    }

    /// Whether an entry of a term after this one is known at an index.
    pub(super) fn has_later_term(&self, group: u32, index: u64, term: u64) -> bool {
        self.at(group, index).iter().any(|fact| fact.term > term)
    }

    /// Whether a limit may have removed a statement about an index.
    pub(super) fn may_have_forgotten(&self, group: u32, index: u64) -> bool {
        self.forgotten.get(&group).is_some_and(|highest| index <= *highest)
            || self.at(group, index).len() == FACTS_MAX
    }

    /// Adds a statement.
    pub(super) fn add(&mut self, group: u32, index: u64, fact: Fact) {
        let is_last = |(_, last): &(u32, Arc<Seen>)| Arc::ptr_eq(last, &fact.seen);
        if !self.kept.back().is_some_and(is_last) {
            self.kept.push_back((group, Arc::clone(&fact.seen)));
            self.bytes += message_bytes(&fact.seen);
        }
        let facts = self.facts.entry((group, index)).or_insert_with(|| {
            self.bytes += INDEX_BYTES;
            Vec::new()
        });
        if facts.len() == FACTS_MAX {
            facts.remove(0);
        } else {
            self.bytes += FACT_BYTES;
        }
        // Most indexes have one statement, and few have many.
        facts.reserve_exact(1);
        facts.push(fact);
        while self.bytes > self.bytes_max.unwrap_or(BYTES_MAX) {
            self.forget_oldest();
        }
    }

    /// The numbers of messages and indexes that are kept.
    #[cfg(test)]
    pub(super) fn sizes(&self) -> (usize, usize) {
        (self.kept.len(), self.facts.len())
    }

    /// The memory that all of it takes, counted again and compared with `bytes`.
    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        let messages: usize = self.kept.iter().map(|(_, seen)| message_bytes(seen)).sum();
        let facts: usize = self.facts.values().map(|facts| facts.len() * FACT_BYTES).sum();
        assert_eq!(self.bytes, messages + facts + self.facts.len() * INDEX_BYTES);
        self.bytes
    }

    /// Forgets everything.
    pub(super) fn clear(&mut self) {
        *self = Self { bytes_max: self.bytes_max, ..Self::default() };
    }

    fn forget_oldest(&mut self) {
        let Some((group, seen)) = self.kept.pop_front() else {
            self.clear();
            return;
        };
        self.bytes -= message_bytes(&seen);
        let before = seen.message.previous.map(|previous| previous.index);
        for index in before.into_iter().chain(seen.entries.iter().map(|entry| entry.at.index)) {
            let std::collections::hash_map::Entry::Occupied(mut at) =
                self.facts.entry((group, index))
            else {
                continue;
            };
            let highest = self.forgotten.entry(group).or_default();
            *highest = index.max(*highest);
            let facts = at.get_mut();
            let before = facts.len();
            facts.retain(|fact| !Arc::ptr_eq(&fact.seen, &seen));
            facts.shrink_to_fit();
            self.bytes -= (before - facts.len()) * FACT_BYTES;
            if facts.is_empty() {
                at.remove();
                self.bytes -= INDEX_BYTES;
            }
        }
    }
}
