//! Packets that wait in the kernel until they are due: bounded, and ordered by due time.
//!
//! Only a few words are kept here for each packet; the packet itself stays in its queue. The binary
//! heap has all its memory from the start: a push never allocates, and is refused at the limit of a
//! queue.

use super::{Facts, Full, Outlet, Token};
use crate::rules::table::Mark;
use crate::time::Nanos;
use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

/// Limit of held packets for each queue; delays are checked against the same number.
pub const HELD_MAX: usize = crate::rules::table::HELD_MAX as usize;

/// The queue number in the tokens of copies, whose ids are the loop's slots with their bytes.
pub const COPIES: u16 = u16::MAX;

/// Limit of held copies.
pub const COPIES_HELD_MAX: usize = 4_096;

/// Packets checked between two calls of [`Outlet::go_on`]: each may be compared with thousands of
/// rules.
const OFTEN: usize = 64;

/// One held packet.
#[derive(Clone, Copy, Debug)]
pub struct Held {
    /// When it leaves.
    pub due: Nanos,
    /// When the rules judged it.
    pub arrived: Nanos,
    /// Order of arrival; packets with equal due times leave in this order.
    pub seq: u64,
    /// Which packet it is.
    pub token: Token,
    /// What rules match on, since a new drop also applies to held packets.
    pub facts: Facts,
    /// When it would leave if no earlier packet of its flow were held.
    pub own: Nanos,
    /// The rule that holds it until a condition is met; `due` is [`Nanos::MAX`] until then.
    pub by: Option<u16>,
    /// The rule that holds the packet, and the generation of its table.
    pub rule: (Option<u16>, u32),
    /// Where the loop keeps the bytes that are sent instead of this packet, if any.
    pub slot: Option<u16>,
    /// The mark to set.
    pub mark: Option<Mark>,
    /// Whether it counts towards its flow's order.
    pub ordered: bool,
}

impl PartialEq for Held {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}
impl Eq for Held {}
impl PartialOrd for Held {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Held {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.due, self.seq).cmp(&(other.due, other.seq))
    }
}

/// The held packets of all queues of a cluster.
#[derive(Debug)]
pub struct Holder {
    heap: BinaryHeap<Reverse<Held>>,
    /// Held packets of each queue; the last count is that of copies.
    per_queue: Box<[u32]>,
    limit: usize,
    /// How many of them rules hold until a condition is met.
    by_rules: usize,
}

impl Holder {
    /// Room for `limit` packets in each of `queues` queues.
    #[must_use]
    pub fn new(queues: usize, limit: usize) -> Self {
        Self {
            heap: BinaryHeap::with_capacity(queues * limit + COPIES_HELD_MAX),
            per_queue: vec![0; queues + 1].into(),
            limit,
            by_rules: 0,
        }
    }

    /// Adds a packet, or refuses it at the limit of its queue.
    pub fn push(&mut self, held: Held) -> Result<(), Full> {
        let copies = held.token.queue == COPIES;
        let limit = if copies { COPIES_HELD_MAX } else { self.limit };
        let place = self.place(held.token);
        let count = &mut self.per_queue[place];
        if *count as usize >= limit {
            return Err(Full);
        }
        *count += 1;
        self.by_rules += usize::from(held.by.is_some());
        self.heap.push(Reverse(held));
        Ok(())
    }

    /// The next packet that is due at `now`, earliest first.
    pub fn pop_due(&mut self, now: Nanos) -> Option<Held> {
        if self.heap.peek()?.0.due > now {
            return None;
        }
        let Reverse(held) = self.heap.pop()?;
        let place = self.place(held.token);
        self.per_queue[place] -= 1;
        self.by_rules -= usize::from(held.by.is_some());
        Some(held)
    }

    /// The index of a packet's queue in `per_queue`.
    fn place(&self, token: Token) -> usize {
        if token.queue == COPIES { self.per_queue.len() - 1 } else { usize::from(token.queue) }
    }

    /// Due time of the earliest packet, unless all wait for rules.
    #[must_use]
    pub fn next_due(&self) -> Option<Nanos> {
        let first = self.heap.peek().map(|Reverse(held)| held.due);
        first.filter(|due| *due < Nanos::MAX)
    }

    /// Whether rules hold packets.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        self.by_rules > 0
    }

    /// Passes all packets to `change`, in order of arrival, and rebuilds the heap.
    pub fn rearrange(&mut self, change: impl FnOnce(&mut [Reverse<Held>])) {
        let mut all = std::mem::take(&mut self.heap).into_vec();
        all.sort_unstable_by_key(|Reverse(held)| held.seq);
        change(&mut all);
        self.by_rules = all.iter().filter(|Reverse(held)| held.by.is_some()).count();
        self.heap = BinaryHeap::from(all);
    }

    /// Removes every packet for which `leaves` returns true. They are checked in the order in which
    /// they would leave, so that random draws for them do not depend on the heap.
    pub fn remove<O: Outlet>(
        &mut self,
        out: &mut O,
        mut leaves: impl FnMut(&Held, &mut O) -> bool,
    ) {
        let (per_queue, by_rules) = (&mut self.per_queue, &mut self.by_rules);
        let mut all = std::mem::take(&mut self.heap).into_vec();
        all.sort_unstable_by_key(|Reverse(held)| (held.due, held.seq));
        let mut asked = 0_usize;
        all.retain(|Reverse(held)| {
            asked += 1;
            if asked.is_multiple_of(OFTEN) {
                out.go_on();
            }
            let leaves = leaves(held, out);
            if leaves {
                let copies = held.token.queue == COPIES;
                let last = per_queue.len() - 1;
                per_queue[if copies { last } else { usize::from(held.token.queue) }] -= 1;
                *by_rules -= usize::from(held.by.is_some());
            }
            !leaves
        });
        self.heap = BinaryHeap::from(all);
    }

    /// All held packets, in no order.
    pub fn iter(&self) -> impl Iterator<Item = &Held> {
        self.heap.iter().map(|Reverse(held)| held)
    }

    /// How many are held in all.
    #[must_use]
    pub fn len(&self) -> usize {
        self.heap.len()
    }

    /// Whether none is held.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }
}
