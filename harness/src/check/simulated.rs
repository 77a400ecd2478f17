//! Histories of simulated clients on sets, lists and counters: short ones against the general
//! search, and long ones within a budget that does not grow with them.

use super::operation::Operation;
use super::search::{decide, search};
use super::state::{Action, State};
use super::tests::{cases, operation, within};
use super::{chain, counter};
use fastrand::Rng;
use std::ops::RangeInclusive;

#[derive(Debug, Clone)]
struct Load {
    initial: State,
    calls: usize,
    clients: usize,
    amounts: RangeInclusive<i64>,
    /// Of 1000 calls, how many are reads.
    reads: u32,
    /// Of 1000 changes, how many are unknown. Half of them take effect, some much later.
    unknown: u32,
    /// Of 1000 reads, how many return an older state.
    stale: u32,
}

impl Load {
    fn new(initial: State, calls: usize) -> Self {
        Self { initial, calls, clients: 10, amounts: -2..=5, reads: 500, unknown: 40, stale: 0 }
    }

    /// The last operation is a read after all others.
    fn run(&self, rng: &mut Rng) -> Vec<Operation<'static>> {
        let (mut free, mut calls) = (vec![0; self.clients], Vec::new());
        for i in 0..self.calls {
            let client = free.iter_mut().min().expect("a client");
            let begin = *client + rng.u64(0..5);
            *client = begin + rng.u64(1..100);
            let (effect, is_read) = (rng.u64(begin..=*client), rng.u32(0..1000) < self.reads);
            if is_read || rng.u32(0..1000) >= self.unknown {
                calls.push((Some(effect), is_read, begin, Some(*client)));
            } else {
                let late = if i % 4 == 0 { rng.u64(0..3000) } else { 0 };
                calls.push((rng.bool().then_some(effect + late), false, begin, None));
            }
        }
        let last = free.into_iter().max().expect("a client") + 1;
        calls.push((Some(last), true, last, Some(last)));
        calls.sort_unstable();
        let (mut elements, mut sums, mut operations) = (Vec::new(), vec![0], Vec::new());
        for (i, (effect, is_read, begin, end)) in (0..).zip(calls) {
            let old = if rng.u32(0..1000) < self.stale { rng.usize(1..4) } else { 0 };
            let (seen, amount) =
                (elements.len().saturating_sub(old), rng.i64(self.amounts.clone()));
            let action = match (&self.initial, is_read) {
                (State::Sum(_), true) => Action::ReadSum(sums[seen]),
                (State::Sum(_), false) => Action::Add(amount),
                (State::Set(_), true) => Action::ReadSet(elements[..seen].to_vec()),
                (State::Set(_), false) => Action::Put(i),
                (_, true) => Action::ReadList(elements[..seen].to_vec()),
                (_, false) => Action::Append(i),
            };
            if effect.is_some() && !is_read {
                sums.push(sums[elements.len()] + amount);
                elements.push(i);
            }
            operations.push(operation(i.into(), action, begin, end));
        }
        operations.sort_by_key(|operation| operation.begin);
        operations
    }
}

fn kinds() -> [State; 3] {
    [State::Set(Vec::new()), State::List(Vec::new()), State::Sum(0)]
}

#[test]
fn the_fast_methods_give_the_verdict_of_the_search() {
    for initial in kinds() {
        // How often the fast method said "violated", said "holds", or gave up.
        let mut counts = [0; 3];
        for seed in 0..cases() / 3 {
            let mut rng = Rng::with_seed(seed.into());
            let load = Load {
                clients: rng.usize(1..6),
                amounts: [1..=1, 1..=3, -2..=5][rng.usize(0..3)].clone(),
                unknown: rng.u32(0..300),
                stale: 200,
                ..Load::new(initial.clone(), rng.usize(5..30))
            };
            let operations = load.run(&mut rng);
            let all: Vec<&Operation<'_>> = operations.iter().collect();
            let expected = within(1_000_000, |meter| search(&all, &initial, meter));
            let found = chain::decide(&all, &initial).or_else(|| {
                within(1_000_000, |meter| counter::decide(&all, 0, meter)).expect("enough budget")
            });
            assert!(found.is_none_or(|found| Ok(found) == expected), "{seed}: {load:?}");
            counts[found.map_or(2, usize::from)] += 1;
        }
        assert!(counts[0].min(counts[1]) > 5 * counts[2], "{initial:?}: {counts:?}");
    }
}

#[test]
fn long_correct_histories_hold_within_a_small_budget() {
    let counter = Load::new(State::Sum(0), 10_000);
    let mut loads = vec![
        Load { amounts: 1..=1, ..counter.clone() },
        Load { amounts: 1..=5, ..counter.clone() },
        counter,
    ];
    loads.extend(kinds().map(|initial| Load { reads: 2, ..Load::new(initial, 20_000) }));
    for load in loads {
        let operations = load.run(&mut Rng::with_seed(1));
        let all: Vec<&Operation<'_>> = operations.iter().collect();
        let found = within(50_000, |meter| decide(&all, &load.initial, meter));
        assert_eq!(found, Ok(true), "{load:?}");
    }
}

#[test]
fn a_long_counter_that_goes_back_is_violated_although_each_sum_is_possible() {
    let load = Load { amounts: 1..=3, ..Load::new(State::Sum(0), 5000) };
    let mut operations = load.run(&mut Rng::with_seed(1));
    let last = operations.last().expect("the last read").clone();
    let Action::ReadSum(sum) = last.action else { panic!("{last:?}") };
    operations.push(operation(0, Action::ReadSum(sum - 1), last.begin + 1, Some(last.begin + 2)));
    let all: Vec<&Operation<'_>> = operations.iter().collect();
    assert_eq!(within(50_000, |meter| decide(&all, &load.initial, meter)), Ok(false));
}
