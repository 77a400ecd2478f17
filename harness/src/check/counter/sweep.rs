//! Searches for an order of a counter's operations, event by event.
//!
//! An operation is placed only when it ends, or when a read needs it. So at the end of an operation
//! that is not placed, the choices are to place it, if it is an addition, or to place a pending
//! read after the additions that give its sum. Of equal additions, those that end first are taken.
//!
//! The configuration that has come furthest is continued first. Using unknown additions counts as
//! a step back, so that they are not wasted where another order of the last operations would do.

use super::sums::selections;
use super::{Counter, Item, Totals};
use crate::check::budget::{BudgetExhausted, Meter};
use crate::check::state::name;
use crate::number::to_usize;
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The most configurations that are made without reaching a later event.
const TIMEOUT: u64 = 200_000;

/// How far a search for an order goes back, in penalties.
const HORIZON: usize = 16;

/// The most selections of additions for one read, in a search that has to try them all.
const CHOICES_MAX: usize = 4096;

/// How carefully a search chooses. This changes which orders it finds, and how fast.
#[derive(Clone, Copy)]
pub(super) struct Strategy {
    /// The penalty for using unknown additions, in events for each concurrent operation.
    penalty: usize,
    /// How many events a placed read counts for.
    read: usize,
    /// The most selections of additions that are tried for one read.
    choices: usize,
}

impl Strategy {
    /// Found by trial with simulated clients. The first is faster if many results are unknown; the
    /// second wastes fewer unknown additions if amounts have both signs.
    pub(super) const ALL: [Self; 2] =
        [Self { penalty: 4, read: 4, choices: 16 }, Self { penalty: 16, read: 10, choices: 64 }];
}

/// What a search can prove.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Every order that it finds is one. It may miss some.
    Find,
    /// It misses no order, unless it reports so. Unknown additions may take effect in parts.
    Refute,
}

pub(super) enum Outcome {
    Found,
    /// No order got beyond the event `at`.
    Stuck {
        at: usize,
        is_complete: bool,
    },
}

/// The operations that are placed.
#[derive(Clone, Default)]
struct Configuration {
    /// The next event.
    at: usize,
    /// The items that have begun and are not placed, in order of their ends.
    open: Vec<u32>,
    reads: usize,
    answered: Totals,
    unknown: Totals,
    /// How often each amount of [`Counter::unknown`] is placed.
    used: Rc<[i64]>,
    /// The steps back for using unknown additions.
    cost: usize,
    /// Whether the choices without unknown additions were tried.
    is_tried: bool,
}

impl Configuration {
    fn sum(&self) -> i64 {
        self.answered.sum() + self.unknown.sum()
    }
}

struct Sweep<'c> {
    counter: &'c Counter,
    mode: Mode,
    care: Strategy,
    /// The cost of using unknown additions, in events.
    penalty: usize,
    /// By rank, and then by age.
    todo: BTreeMap<(i128, u64), Configuration>,
    made: u64,
    /// The lowest cost of each configuration, and its event.
    known: FxHashMap<u128, (usize, usize)>,
    furthest: usize,
    is_complete: bool,
    work: u64,
}

pub(super) fn search(
    counter: &Counter,
    mode: Mode,
    care: Strategy,
    meter: &mut Meter<'_>,
) -> Result<Outcome, BudgetExhausted> {
    let mut sweep = Sweep {
        counter,
        mode,
        care: if mode == Mode::Find { care } else { Strategy { choices: CHOICES_MAX, ..care } },
        penalty: care.penalty * counter.concurrency,
        todo: BTreeMap::new(),
        made: 0,
        known: FxHashMap::default(),
        furthest: 0,
        is_complete: true,
        work: 0,
    };
    let horizon = HORIZON * sweep.penalty;
    let used = vec![0; counter.unknown.len()].into();
    sweep.push(Configuration { used, ..Configuration::default() });
    let (mut best, mut crowded) = ((0, 0), 4096);
    while sweep.furthest < counter.events.len() {
        if sweep.furthest > best.0 {
            best = (sweep.furthest, sweep.made);
        }
        let is_patient = sweep.made - best.1 < TIMEOUT;
        let Some((_, next)) = sweep.todo.pop_last().filter(|_| is_patient) else {
            let is_complete = sweep.is_complete && is_patient;
            return Ok(Outcome::Stuck { at: sweep.furthest, is_complete });
        };
        let since = if mode == Mode::Find { sweep.furthest.saturating_sub(horizon) } else { 0 };
        if next.at >= since {
            sweep.expand(next);
        }
        if sweep.known.len() > crowded {
            sweep.known.retain(|_, (_, at)| *at >= since);
            sweep.todo.retain(|_, configuration| configuration.at >= since);
            crowded = 4096 + 2 * sweep.known.len();
        }
        meter.spend(std::mem::take(&mut sweep.work))?;
        let each = size_of::<Configuration>() + 8 * (counter.concurrency + counter.unknown.len());
        meter.remember(sweep.known.len(), sweep.todo.len() * each)?;
    }
    Ok(Outcome::Found)
}

impl<'c> Sweep<'c> {
    fn item(&self, item: u32) -> &'c Item {
        &self.counter.items[item as usize]
    }

    /// Makes each choice at the end of the first open item.
    fn expand(&mut self, now: Configuration) {
        let ending = self.item(now.open[0]);
        // The choices with this addition, or an equal one, remain after it is placed.
        let mut adds = now.open.clone();
        adds.retain(|&i| {
            !self.item(i).is_read && (ending.is_read || self.item(i).value != ending.value)
        });
        adds.sort_by_key(|&i| (Reverse(self.item(i).value.abs()), self.item(i).value));
        let equal: Vec<&[u32]> =
            adds.chunk_by(|a, b| self.item(*a).value == self.item(*b).value).collect();
        let stock: Vec<(i64, i64)> =
            equal.iter().map(|all| (self.item(all[0]).value, count(all.len()))).collect();
        // What the unknown additions that have begun can still add.
        let left = Totals {
            less: ending.unknown.less - now.unknown.less,
            more: ending.unknown.more - now.unknown.more,
        };
        let slack = if now.is_tried { left } else { Totals::default() };
        let mut sums: Vec<i64> = now
            .open
            .iter()
            .map(|&i| self.item(i))
            .filter(|it| it.is_read)
            .map(|it| it.value)
            .collect();
        sums.sort_unstable_by_key(|sum| (Reverse((sum - now.sum()).abs()), *sum));
        sums.dedup();
        for sum in sums {
            let need = sum - now.sum();
            let all = selections(&stock, need - slack.more..=need - slack.less, self.care.choices);
            self.work += all.steps;
            self.is_complete &= !all.is_cut;
            for counts in all.found.iter().rev() {
                let mut next = Configuration { is_tried: false, ..now.clone() };
                for (items, n) in equal.iter().zip(counts) {
                    for (&add, _) in items.iter().zip(0..*n) {
                        self.place(&mut next, add);
                    }
                }
                if !now.is_tried || self.use_unknown(&mut next, sum) {
                    self.push(next);
                }
            }
        }
        if now.is_tried {
            return;
        }
        if !ending.is_read {
            let mut next = now.clone();
            self.place(&mut next, now.open[0]);
            self.push(next);
        }
        if left != Totals::default() && now.open.iter().any(|&i| self.item(i).is_read) {
            self.queue(Configuration { is_tried: true, ..now }, true);
        }
    }

    fn place(&self, now: &mut Configuration, add: u32) {
        now.open.retain(|other| *other != add);
        now.answered.add(self.item(add).value);
    }

    /// Places unknown additions so that the counter has this sum, if that needs some and can be
    /// done.
    fn use_unknown(&mut self, now: &mut Configuration, sum: i64) -> bool {
        let need = sum - now.sum();
        now.cost += self.penalty;
        if self.mode == Mode::Refute || need == 0 {
            now.unknown.add(need);
            return need != 0;
        }
        let (time, ..) = self.counter.events[now.at];
        let left = |(i, (amount, begins)): (usize, &(i64, Vec<u64>))| {
            (i, (*amount, count(begins.partition_point(|begin| *begin <= time)) - now.used[i]))
        };
        let mut stock: Vec<_> = self.counter.unknown.iter().enumerate().map(left).collect();
        stock.retain(|(_, (_, left))| *left > 0);
        stock.sort_by_key(|(_, (amount, _))| Reverse(amount * need.signum()));
        let (places, stock): (Vec<usize>, Vec<_>) = stock.into_iter().unzip();
        let mut all = selections(&stock, need..=need, 1);
        self.work += all.steps + self.counter.unknown.len() as u64;
        let Some(counts) = all.found.pop() else { return false };
        let used = Rc::make_mut(&mut now.used);
        for ((place, (amount, _)), n) in places.into_iter().zip(stock).zip(&counts) {
            used[place] += n;
            now.unknown.add(amount * n);
        }
        now.cost += to_usize(counts.iter().sum::<i64>().unsigned_abs() - 1).min(self.penalty);
        true
    }

    /// Goes on to the next choice, and queues the configuration unless it is hopeless or known.
    fn push(&mut self, mut now: Configuration) {
        self.advance(&mut now);
        self.furthest = self.furthest.max(now.at);
        self.work += 1 + now.open.len() as u64 / 4;
        let mut needs_unknown = false;
        for read in now.open.iter().map(|&i| self.item(i)).filter(|item| item.is_read) {
            let low = now.answered.more + read.answered.less;
            let high = now.answered.less + read.answered.more;
            let least = low + now.unknown.more + read.unknown.less;
            let most = high + now.unknown.less + read.unknown.more;
            if !(least..=most).contains(&read.value) {
                return;
            }
            needs_unknown |= !(low..=high).contains(&(read.value - now.unknown.sum()));
        }
        let Totals { less, more } = now.unknown;
        let (less, more) = if self.mode == Mode::Find { (0, less + more) } else { (less, more) };
        let numbers = [now.at as u64, less.unsigned_abs(), more.cast_unsigned()];
        let named = (1..).zip(numbers).map(|(i, number)| name(number).rotate_left(29 * i));
        let key = now.open.iter().map(|&i| name(i.into())).chain(named).fold(0, u128::wrapping_add);
        let known = self.known.entry(key).or_insert((usize::MAX, now.at));
        if now.cost < known.0 {
            known.0 = if self.mode == Mode::Find { now.cost } else { 0 };
            self.queue(now, needs_unknown);
        }
    }

    fn queue(&mut self, now: Configuration, needs_unknown: bool) {
        let cost = now.cost + if needs_unknown { self.penalty } else { 0 };
        let rank = (now.at + self.care.read * now.reads) as i128 - cost as i128;
        self.made += 1;
        self.todo.insert((rank, self.made), now);
    }

    /// Places the reads that fit, and passes events until an item ends that is not placed.
    fn advance(&mut self, now: &mut Configuration) {
        let fits = |item: &Item, sum| item.is_read && item.value == sum;
        let (sum, open) = (now.sum(), now.open.len());
        now.open.retain(|&i| !fits(self.item(i), sum));
        now.reads += open - now.open.len();
        while let Some(&(_, is_end, i)) = self.counter.events.get(now.at) {
            let item = self.item(i);
            if is_end && now.open.first() == Some(&i) {
                // Without a pending read there is no choice. Stop at times all the same, so that
                // equal configurations meet.
                if now.at.is_multiple_of(16) || now.open.iter().any(|&i| self.item(i).is_read) {
                    return;
                }
                self.place(now, i);
            } else if !is_end && fits(item, now.sum()) {
                now.reads += 1;
            } else if !is_end {
                let at = now.open.partition_point(|&other| self.item(other).end < item.end);
                now.open.insert(at, i);
            }
            now.at += 1;
            self.work += 1;
        }
    }
}

fn count(n: usize) -> i64 {
    i64::try_from(n).expect("a number of operations")
}
