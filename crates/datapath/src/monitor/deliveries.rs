//! Follows the connections on which raftq has held or dropped a message, until a packet passes.
//!
//! It errs towards an early delivery: any data that passes counts for all messages before it, and a
//! packet that is released counts for its whole link.

use raftq_core::packet::LinkId;
use raftq_core::wire::Way;
use std::collections::VecDeque;

/// Limit of the directions that are followed. The oldest then counts as delivered.
const WAITING_MAX: usize = 256;

/// A connection, and a direction on it.
pub(super) type Direction = (u64, Way);

#[derive(Debug)]
pub(super) struct Deliveries {
    waiting: VecDeque<(Direction, LinkId)>,
}

impl Deliveries {
    pub(super) fn new() -> Self {
        Self { waiting: VecDeque::with_capacity(WAITING_MAX) }
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// A message does not pass. Returns a direction that is no longer followed.
    pub(super) fn withhold(&mut self, direction: Direction, link: LinkId) -> Option<Direction> {
        if self.waiting.iter().any(|(known, _)| *known == direction) {
            return None;
        }
        let is_full = self.waiting.len() == WAITING_MAX;
        let oldest = is_full.then(|| self.waiting.pop_front()).flatten();
        self.waiting.push_back((direction, link));
        oldest.map(|(direction, _)| direction)
    }

    /// Ends the wait of the directions that are chosen, and passes each to `delivered`.
    pub(super) fn deliver(
        &mut self,
        is_chosen: impl Fn(Direction, LinkId) -> bool,
        mut delivered: impl FnMut(Direction),
    ) {
        self.waiting.retain(|&(direction, link)| {
            let is_delivered = is_chosen(direction, link);
            if is_delivered {
                delivered(direction);
            }
            !is_delivered
        });
    }
}
