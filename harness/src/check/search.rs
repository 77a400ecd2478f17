//! Searches for an order of the operations that explains all answers, with the algorithm of Wing
//! and Gong and Lowe's memoization.
//!
//! Operations are tried in every order that respects time: if one ended before another began, it
//! comes first. A configuration (the set of operations done, and the resulting state) is tried only
//! once. It is remembered as the 128-bit XOR of a number for each operation and one for the state.
//! The probability that two configurations of one history get the same result by chance is below
//! 2^-70, even for the most configurations that a budget allows.
//!
//! An unknown operation may be left out, so the search ends when every answered operation is
//! placed. Three kinds of orders are skipped, because another order is as good:
//!
//! - A read that fits now is placed now. It could come first in any order that continues from here,
//!   because it changes nothing, and everything that must come before it is already placed.
//! - Of two operations that do the same, the one that began and ended first is placed first. In an
//!   order with the other one first, the two can be exchanged.
//! - An unknown operation is never followed directly by one that overwrites the whole value. No
//!   read observed the unknown one, so it can be left out.

use super::budget::{BudgetExhausted, Meter};
use super::operation::Operation;
use super::state::{Action, State, Val, name, step};
use super::{chain, counter, files, sources, zones};
use crate::number::to_u32;
use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};
use std::borrow::Cow;
use std::collections::HashSet;

/// Whether an order exists.
pub(super) fn decide(
    operations: &[&Operation<'_>],
    initial: &State,
    meter: &mut Meter<'_>,
) -> Result<bool, BudgetExhausted> {
    // Preparing an operation takes as long as a few steps.
    meter.spend(4 * operations.len() as u64)?;
    if let Some(has_order) =
        zones::decide(operations, initial).or_else(|| chain::decide(operations, initial))
    {
        return Ok(has_order);
    }
    if sources::find(operations, initial).is_some() {
        return Ok(false);
    }
    if let State::Sum(sum) = initial
        && let Some(has_order) = counter::decide(operations, *sum, meter)?
    {
        return Ok(has_order);
    }
    if let State::Tree(paths) = initial {
        return files::decide(operations, paths, meter);
    }
    search(&without_unseen(operations), initial, meter)
}

/// Like [`decide`], but always by search.
pub(super) fn search(
    operations: &[&Operation<'_>],
    initial: &State,
    meter: &mut Meter<'_>,
) -> Result<bool, BudgetExhausted> {
    Search::new(operations, initial).run(meter)
}

/// An event in the list of the search: the beginning or end of an operation.
#[derive(Debug, Clone, Copy)]
struct Node {
    operation: u32,
    is_end: bool,
    before: u32,
    after: u32,
}

/// The index after the last event.
const NOWHERE: u32 = u32::MAX;

/// A placed operation.
#[derive(Debug, Clone, Copy)]
struct Placed {
    operation: u32,
    /// The state before the operation.
    state: u32,
    /// Whether there was no alternative to try instead.
    forced: bool,
}

struct Search<'o> {
    operations: &'o [&'o Operation<'o>],
    /// A linked list of the events that are not placed yet, in order of time. Index 0 is its head.
    nodes: Vec<Node>,
    begin_of: Vec<u32>,
    end_of: Vec<u32>,
    /// An operation that does the same as this one and must come first if both are placed.
    twin_of: Vec<Option<u32>>,
    is_placed: Vec<bool>,
    placed: Vec<Placed>,
    set: u128,
    state: u32,
    /// The number of answered operations that are not placed yet.
    left: usize,
    states: IndexSet<State, FxBuildHasher>,
    tried: FxHashSet<u128>,
    /// The size of all states in bytes.
    state_bytes: usize,
    /// Steps that were not reported to the meter yet.
    work: u64,
    /// The contents that reads returned, for a list or set that only grows. Shortest first.
    seen: Vec<&'o [u32]>,
}

impl<'o> Search<'o> {
    fn new(operations: &'o [&'o Operation<'o>], initial: &State) -> Self {
        let mut events: Vec<(u64, bool, u32)> = Vec::with_capacity(operations.len() * 2);
        for (i, operation) in operations.iter().enumerate() {
            events.push((operation.begin, false, to_u32(i)));
            events.extend(operation.end.map(|end| (end, true, to_u32(i))));
        }
        // At the same time, beginnings come before ends, because both orders are possible then.
        events.sort_unstable();
        let last = events.len();
        let head = Node { operation: NOWHERE, is_end: false, before: 0, after: 1 };
        let mut nodes = Vec::with_capacity(last + 1);
        nodes.push(head);
        let mut begin_of = vec![0; operations.len()];
        let mut end_of = vec![NOWHERE; operations.len()];
        for (i, (_, is_end, operation)) in events.into_iter().enumerate() {
            let at = to_u32(i) + 1;
            nodes.push(Node { operation, is_end, before: to_u32(i), after: at + 1 });
            if is_end {
                end_of[operation as usize] = at;
            } else {
                begin_of[operation as usize] = at;
            }
        }
        nodes[last].after = NOWHERE;
        Self {
            operations,
            nodes,
            begin_of,
            end_of,
            twin_of: twins(operations),
            is_placed: vec![false; operations.len()],
            placed: Vec::with_capacity(operations.len()),
            set: 0,
            state: 0,
            left: operations.iter().filter(|operation| operation.end.is_some()).count(),
            states: IndexSet::from_iter([initial.clone()]),
            tried: FxHashSet::default(),
            state_bytes: 0,
            work: 0,
            seen: seen(operations),
        }
    }

    fn run(mut self, meter: &mut Meter<'_>) -> Result<bool, BudgetExhausted> {
        self.place_reads();
        let mut at = self.first();
        while self.left > 0 {
            meter.spend(self.work + 1)?;
            self.work = 0;
            let node = self.nodes.get(at as usize).copied().filter(|node| !node.is_end);
            let Some(node) = node else {
                // The next event is an end whose operation is not placed, or there are no events
                // left. This order fails.
                let Some(next) = self.undo() else { return Ok(false) };
                at = next;
                continue;
            };
            let Some(next) = self.step(node.operation) else {
                at = node.after;
                continue;
            };
            self.place(node.operation, next, false);
            self.place_reads();
            let configuration = self.set ^ name(u64::from(self.state) | 1 << 63);
            if self.tried.insert(configuration) {
                meter.remember(self.tried.len(), self.state_bytes)?;
                at = self.first();
            } else {
                at = self.undo().expect("something was placed just now");
            }
        }
        Ok(true)
    }

    fn first(&self) -> u32 {
        self.nodes[0].after
    }

    /// Places every read that fits the current state and may come now.
    fn place_reads(&mut self) {
        let mut at = self.first();
        while let Some(node) = self.nodes.get(at as usize).copied()
            && !node.is_end
        {
            self.work += 1;
            let action = &self.operations[node.operation as usize].action;
            let fits =
                action.only_reads() && step(&self.states[self.state as usize], action).is_some();
            if fits {
                self.place(node.operation, self.state, true);
                // The read's own end was removed too, and may have been the next event.
                at = self.nodes[node.before as usize].after;
            } else {
                at = node.after;
            }
        }
    }

    fn place(&mut self, operation: u32, next: u32, forced: bool) {
        self.placed.push(Placed { operation, state: self.state, forced });
        self.is_placed[operation as usize] = true;
        self.set ^= name(u64::from(operation));
        self.state = next;
        self.left -= usize::from(self.operations[operation as usize].end.is_some());
        self.take_out(operation);
    }

    /// Undoes the last choice and everything that followed from it. Returns the event at which to
    /// continue.
    fn undo(&mut self) -> Option<u32> {
        loop {
            let Placed { operation, state, forced } = self.placed.pop()?;
            self.is_placed[operation as usize] = false;
            self.set ^= name(u64::from(operation));
            self.state = state;
            self.left += usize::from(self.operations[operation as usize].end.is_some());
            self.put_back(operation);
            if !forced {
                return Some(self.nodes[self.begin_of[operation as usize] as usize].after);
            }
        }
    }

    /// Whether any order with this operation at this position can be skipped, because another order
    /// is as good.
    fn is_needless(&self, operation: u32) -> bool {
        let twin = self.twin_of[operation as usize];
        if twin.is_some_and(|twin| !self.is_placed[twin as usize]) {
            return true;
        }
        let action = &self.operations[operation as usize].action;
        let sets_again =
            matches!(action, Action::Write(Some(_)) | Action::Remove | Action::PutText(_));
        sets_again
            && self
                .placed
                .last()
                .is_some_and(|last| self.operations[last.operation as usize].end.is_none())
    }

    /// Whether an answered read excludes this addition. Lists and sets only grow, so a read with
    /// more elements than there are now is still to come, and must contain the element added now.
    /// For a list, it must be at this position. Without this rule, appends between two reads are
    /// tried in every order.
    fn is_forbidden(&self, action: &Action) -> bool {
        match (&self.states[self.state as usize], action) {
            (State::List(now), Action::Append(element)) => {
                let longest = self.seen.last().and_then(|elements| elements.get(now.len()));
                longest.is_some_and(|next| next != element)
            }
            (State::Set(now), Action::Put(element)) if now.binary_search(element).is_err() => {
                let at = self.seen.partition_point(|elements| elements.len() <= now.len());
                let larger = self.seen.get(at);
                larger.is_some_and(|elements| elements.binary_search(element).is_err())
            }
            _ => false,
        }
    }

    /// The state after this operation, or `None` if the operation cannot come now or can be
    /// skipped.
    fn step(&mut self, operation: u32) -> Option<u32> {
        let action = &self.operations[operation as usize].action;
        if self.is_needless(operation) || self.is_forbidden(action) {
            return None;
        }
        match step(&self.states[self.state as usize], action)? {
            Cow::Borrowed(_) => Some(self.state),
            Cow::Owned(next) => {
                let bytes = next.bytes();
                self.work += bytes as u64 / 128;
                let (number, is_new) = self.states.insert_full(next);
                self.state_bytes += if is_new { bytes } else { 0 };
                Some(to_u32(number))
            }
        }
    }

    fn take_out(&mut self, operation: u32) {
        let operation = operation as usize;
        for at in [self.begin_of[operation], self.end_of[operation]] {
            let Some(Node { before, after, .. }) = self.nodes.get(at as usize).copied() else {
                continue;
            };
            self.nodes[before as usize].after = after;
            if let Some(node) = self.nodes.get_mut(after as usize) {
                node.before = before;
            }
        }
    }

    /// Reverses [`Search::take_out`]. Operations must be put back in the reverse order.
    fn put_back(&mut self, operation: u32) {
        let operation = operation as usize;
        for at in [self.end_of[operation], self.begin_of[operation]] {
            let Some(Node { before, after, .. }) = self.nodes.get(at as usize).copied() else {
                continue;
            };
            self.nodes[before as usize].after = at;
            if let Some(node) = self.nodes.get_mut(after as usize) {
                node.before = at;
            }
        }
    }
}

/// The contents that reads returned for a list or set, shortest first.
fn seen<'o>(operations: &'o [&'o Operation<'o>]) -> Vec<&'o [u32]> {
    let answered = operations.iter().filter(|operation| operation.end.is_some());
    let mut seen: Vec<&[u32]> = answered
        .filter_map(|operation| match &operation.action {
            Action::ReadList(elements) | Action::ReadSet(elements) => Some(&elements[..]),
            _ => None,
        })
        .collect();
    seen.sort_by_key(|elements| elements.len());
    seen
}

/// For each change, the last earlier one that does the same and did not end later.
fn twins(operations: &[&Operation<'_>]) -> Vec<Option<u32>> {
    let mut order: Vec<u32> = (0..to_u32(operations.len())).collect();
    order.sort_by_key(|i| operations[*i as usize].begin);
    let mut twins = vec![None; operations.len()];
    let mut last: FxHashMap<&Action, u32> = FxHashMap::default();
    for i in order {
        let operation = operations[i as usize];
        if operation.action.only_reads() {
            continue;
        }
        let former = last.insert(&operation.action, i);
        let until = |i: u32| operations[i as usize].end.unwrap_or(u64::MAX);
        twins[i as usize] = former.filter(|former| until(*former) <= until(i));
    }
    twins
}

/// Removes unknown changes that no read can have observed.
///
/// For a register, such a change is followed by another change or by the end, in any order. So the
/// order explains the same responses without it. This requires that no operation observed that the
/// register does *not* have some value. For a set or list, any later read would contain the
/// element, so all reads come before the change.
pub(super) fn without_unseen<'o, 'c>(operations: &[&'o Operation<'c>]) -> Vec<&'o Operation<'c>> {
    let plain = |o: &&Operation<'_>| {
        matches!(o.action, Action::Read(_) | Action::Write(Some(_)) | Action::Cas(..))
    };
    let mut kept = operations.to_vec();
    if let Some(seen) = elements_seen(operations) {
        kept.retain(|o| match o.action {
            Action::Put(element) | Action::Append(element) => {
                o.end.is_some() || seen.contains(&element)
            }
            _ => true,
        });
        return kept;
    }
    if !kept.iter().all(plain) {
        return kept;
    }
    loop {
        let seen: HashSet<Val> = kept
            .iter()
            .filter_map(|o| match o.action {
                Action::Read(value) | Action::Cas(value, _) => Some(value),
                _ => None,
            })
            .collect();
        let before = kept.len();
        kept.retain(|o| match o.action {
            Action::Write(value) | Action::Cas(_, value) => {
                o.end.is_some() || seen.contains(&value)
            }
            _ => true,
        });
        if kept.len() == before {
            return kept;
        }
    }
}

/// The elements in all reads, or `None` if some operation is not on a set or list.
fn elements_seen(operations: &[&Operation<'_>]) -> Option<HashSet<u32>> {
    let mut seen = HashSet::new();
    for operation in operations {
        match &operation.action {
            Action::ReadSet(elements) | Action::ReadList(elements) => {
                seen.extend(elements.iter().copied());
            }
            Action::Put(_) | Action::Append(_) => {}
            _ => return None,
        }
    }
    Some(seen)
}
