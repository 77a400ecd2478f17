//! Checks counters in time and memory proportional to their history.
//!
//! With arbitrary amounts the problem contains subset sum, so no method is both fast and complete.
//! This one has two halves, and each answers only what it has proved:
//!
//! - To show that an order exists, it finds one. It never goes back far, and treats all choices of
//!   unknown additions that give one sum as the same.
//! - If that gets stuck, it tries every order of an easier history: one with only the reads around
//!   that place, in which any part of an unknown addition may take effect. If that has no order,
//!   the real history has none.
//!
//! What neither decides is left to the general search.
//!
//! ```text
//! sweep   the search through the events
//! sums    selections of additions with a given sum
//! ```

mod sums;
mod sweep;

use super::budget::{BudgetExhausted, Meter};
use super::operation::Operation;
use super::state::Action;
use crate::number::to_u32;
use std::collections::BTreeMap;
use sweep::{Mode, Outcome, Strategy};

/// The numbers of earlier reads in the easier histories.
const WINDOWS: [usize; 3] = [2, 16, 128];

/// The most concurrent operations, and different amounts of unknown additions. They limit the depth
/// of recursion.
const WIDTH_MAX: usize = 2000;

/// Whether an order exists. `None` if this method cannot decide it.
pub(super) fn decide(
    operations: &[&Operation<'_>],
    initial: i64,
    meter: &mut Meter<'_>,
) -> Result<Option<bool>, BudgetExhausted> {
    let Some(counter) = Counter::new(operations, initial) else { return Ok(None) };
    for care in Strategy::ALL {
        let Outcome::Stuck { at, .. } = sweep::search(&counter, Mode::Find, care, meter)? else {
            return Ok(Some(true));
        };
        if is_refuted(operations, initial, counter.events[at].0, meter)? {
            return Ok(Some(false));
        }
    }
    Ok(None)
}

/// Whether the reads around this time prove that there is no order.
fn is_refuted(
    operations: &[&Operation<'_>],
    initial: i64,
    time: u64,
    meter: &mut Meter<'_>,
) -> Result<bool, BudgetExhausted> {
    let reads = operations.iter().filter(|operation| operation.action.only_reads());
    let mut ends: Vec<u64> = reads.filter_map(|read| read.end).filter(|end| *end < time).collect();
    ends.sort_unstable();
    // A read that was pending there may contradict one that begins before it ends.
    let pending = operations.iter().filter(|o| o.action.only_reads() && o.begin <= time);
    let until = pending.filter_map(|read| read.end).max().unwrap_or(time);
    for (window, until) in WINDOWS.into_iter().zip([time, until, until]) {
        let since = ends.len().checked_sub(window).map_or(0, |first| ends[first]);
        let is_kept = |o: &&Operation<'_>| {
            !o.action.only_reads() || (o.begin <= until && o.end >= Some(since))
        };
        let easier: Vec<_> = operations.iter().copied().filter(is_kept).collect();
        let Some(easier) = Counter::new(&easier, initial) else { break };
        let outcome = sweep::search(&easier, Mode::Refute, Strategy::ALL[0], meter)?;
        if let Outcome::Stuck { is_complete, .. } = outcome {
            return Ok(is_complete);
        }
    }
    Ok(false)
}

/// The sum of some negative amounts, and of some positive ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Totals {
    less: i64,
    more: i64,
}

impl Totals {
    fn add(&mut self, amount: i64) {
        self.less += amount.min(0);
        self.more += amount.max(0);
    }

    fn sum(self) -> i64 {
        self.less + self.more
    }
}

/// An answered operation.
#[derive(Debug, Clone, Copy)]
struct Item {
    is_read: bool,
    /// The amount of an addition, or the sum of a read minus the initial one.
    value: i64,
    /// The index of its end among the events.
    end: usize,
    /// The answered additions that have begun by its end.
    answered: Totals,
    /// The unknown additions that have begun by its end.
    unknown: Totals,
}

/// The history of a counter.
struct Counter {
    items: Vec<Item>,
    /// The time of each event, whether it is an end, and its item.
    events: Vec<(u64, bool, u32)>,
    /// Each amount of unknown additions, with the times at which they begin.
    unknown: Vec<(i64, Vec<u64>)>,
    /// The mean number of pending operations, rounded up.
    concurrency: usize,
}

impl Counter {
    /// `None` if sums could overflow, or the history is too wide.
    fn new(operations: &[&Operation<'_>], initial: i64) -> Option<Self> {
        const LIMIT: u64 = 1 << 59;
        let (mut items, mut events, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
        let mut total = initial.unsigned_abs();
        for operation in operations {
            let (is_read, value) = match operation.action {
                Action::Add(0) => continue,
                Action::Add(amount) => (false, amount),
                Action::ReadSum(sum) => (true, sum.checked_sub(initial)?),
                _ => return None,
            };
            total = total.saturating_add(if is_read { 0 } else { value.unsigned_abs() });
            if total.max(value.unsigned_abs()) > LIMIT {
                return None;
            }
            if let Some(end) = operation.end {
                let (item, none) = (to_u32(items.len()), Totals::default());
                events.extend([(operation.begin, false, item), (end, true, item)]);
                items.push(Item { is_read, value, end: 0, answered: none, unknown: none });
            } else if !is_read {
                unknown.push((operation.begin, value));
            }
        }
        // At the same time, beginnings come before ends, because both orders are possible then.
        events.sort_unstable();
        unknown.sort_unstable();
        let (mut answered, mut begun) = (Totals::default(), Totals::default());
        let (mut later, mut pending, mut widest, mut all) = (unknown.iter().peekable(), 0, 0, 0);
        for (at, &(time, is_end, item)) in events.iter().enumerate() {
            let item = &mut items[item as usize];
            while let Some((_, amount)) = later.next_if(|(begin, _)| *begin <= time) {
                begun.add(*amount);
            }
            if is_end {
                (item.end, item.answered, item.unknown) = (at, answered, begun);
                (widest, all, pending) = (widest.max(pending), all + pending, pending - 1);
            } else {
                answered.add(if item.is_read { 0 } else { item.value });
                pending += 1;
            }
        }
        let mut amounts: BTreeMap<i64, Vec<u64>> = BTreeMap::new();
        for &(begin, amount) in &unknown {
            amounts.entry(amount).or_default().push(begin);
        }
        let concurrency = usize::div_ceil(all, items.len().max(1));
        (amounts.len().max(widest) <= WIDTH_MAX).then(|| Self {
            items,
            events,
            unknown: amounts.into_iter().collect(),
            concurrency,
        })
    }
}
