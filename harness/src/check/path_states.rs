//! All possible states of one path of a tree at one time.
//!
//! A configuration is a state of the path, together with the pending operations that have not taken
//! effect yet. When an operation begins, more configurations become possible. When it ends, only
//! those remain in which it took effect:
//!
//! ```text
//! nothing yet             absent
//! write a begins          absent, a pending        a
//! remove begins           absent, both pending     a, remove pending   absent
//! the write ends                                   a, remove pending   absent
//! a listing contains it                            a, remove pending
//! ```
//!
//! If none is left, no order explains the responses. The set stays small, because a configuration
//! is dropped if another one *covers* it. The other one must have the same state of the path, no
//! additional pending reads, the same pending answered changes, and at least the same pending
//! unknown changes. Whatever can follow the dropped configuration can follow the other one.

use super::budget::{BudgetExhausted, Meter};
use super::state::{Action, Val};
use crate::number::to_u32;
use std::collections::{BTreeMap, HashSet};

/// The state of the path that an operation requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Need {
    Anything,
    Is(Val),
    Something,
}

impl Need {
    fn is_met(self, now: Val) -> bool {
        match self {
            Self::Anything => true,
            Self::Is(value) => value == now,
            Self::Something => now.is_some(),
        }
    }
}

/// An operation on one path: the state it requires, and the new state. `makes` is `None` for a
/// read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Effect {
    needs: Need,
    makes: Option<Val>,
}

impl Effect {
    /// The path of an action and its effect there, or `None` for a listing.
    pub(super) fn of(action: &Action) -> Option<(u32, Self)> {
        let (path, needs, makes) = match *action {
            Action::Make(path) => (path, Need::Is(None), Some(Some(0))),
            Action::IsThere(path) => (path, Need::Something, None),
            Action::WriteFile(path, content) => (path, Need::Anything, Some(Some(content))),
            Action::ReadFile(path, seen) => (path, Need::Is(seen), None),
            Action::RemoveFile(path) => (path, Need::Something, Some(None)),
            Action::RemoveAnyFile(path) => (path, Need::Anything, Some(None)),
            _ => return None,
        };
        Some((path, Self { needs, makes }))
    }

    fn reads(self) -> bool {
        self.makes.is_none()
    }
}

/// The operations on one path. Equal ones are adjacent, in order of their ends.
#[derive(Debug)]
pub(super) struct Path {
    initial: Val,
    operations: Vec<(Effect, u64)>,
}

/// The end of an unknown operation.
const NEVER: u64 = u64::MAX;

/// Represents every content that no read returned. Such contents need not be distinguished.
const UNSEEN: u32 = u32::MAX;

/// The pending operations of a configuration: their numbers, sorted.
type ToCome = Vec<u32>;

/// All possible configurations, by the state of the path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Configurations(BTreeMap<Val, Vec<ToCome>>);

impl Configurations {
    /// Whether the path may exist (`there` is true), or may be absent.
    pub(super) fn may_be(&self, there: bool) -> bool {
        // `None` is the smallest key of the map.
        let (first, last) = (self.0.first_key_value(), self.0.last_key_value());
        let closest = if there { last } else { first };
        closest.is_some_and(|(value, _)| value.is_some() == there)
    }

    /// Whether no order explains the responses so far.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn size(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    fn each(&self) -> impl Iterator<Item = (Val, &ToCome)> {
        self.0.iter().flat_map(|(value, all)| all.iter().map(|to_come| (*value, to_come)))
    }
}

impl Path {
    /// Creates a path from its initial state, and its operations with their ends. Also returns the
    /// number that each operation gets.
    pub(super) fn new(initial: Val, given: &[(Effect, Option<u64>)]) -> (Self, Vec<u32>) {
        let seen: HashSet<Need> = given.iter().map(|(effect, _)| effect.needs).collect();
        let as_seen =
            |value: Val| value.map(|v| if seen.contains(&Need::Is(value)) { v } else { UNSEEN });
        let known = |(effect, end): &(Effect, Option<u64>)| {
            (Effect { makes: effect.makes.map(as_seen), ..*effect }, end.unwrap_or(NEVER))
        };
        let all: Vec<(Effect, u64)> = given.iter().map(known).collect();
        let mut order: Vec<u32> = (0..to_u32(all.len())).collect();
        order.sort_by_key(|i| all[*i as usize]);
        let mut numbers = vec![0; all.len()];
        for (number, i) in order.iter().enumerate() {
            numbers[*i as usize] = to_u32(number);
        }
        let operations = order.iter().map(|i| all[*i as usize]).collect();
        (Self { initial: as_seen(initial), operations }, numbers)
    }

    /// The configuration before any operation.
    pub(super) fn at_first(&self) -> Configurations {
        Configurations(BTreeMap::from([(self.initial, vec![Vec::new()])]))
    }

    /// Processes the beginning of an operation.
    pub(super) fn begin(
        &self,
        now: &Configurations,
        operation: u32,
        meter: &mut Meter<'_>,
    ) -> Result<Configurations, BudgetExhausted> {
        meter.spend(now.size() as u64)?;
        let effect = self.effect(operation);
        let is_placed = |value: Val| effect.reads() && effect.needs.is_met(value);
        let mut next = now.clone();
        for (_, all) in next.0.iter_mut().filter(|(value, _)| !is_placed(**value)) {
            for to_come in all {
                let at = to_come.partition_point(|other| *other < operation);
                to_come.insert(at, operation);
            }
        }
        // Everything that follows without this operation is already included, so only its own
        // effects are new.
        let mut todo = Vec::new();
        for (value, to_come) in next.each() {
            if is_placed(value) {
                todo.extend(self.following(value, to_come));
            } else if !effect.reads() {
                todo.extend(self.after(value, to_come, operation));
            }
        }
        self.close(next, todo, meter)
    }

    /// Processes the end of an operation. Only configurations in which it took effect remain.
    pub(super) fn end(now: &Configurations, operation: u32) -> Configurations {
        let took_effect = |to_come: &&ToCome| to_come.binary_search(&operation).is_err();
        let left = now.0.iter().map(|(value, all)| {
            (*value, all.iter().filter(took_effect).cloned().collect::<Vec<_>>())
        });
        Configurations(left.filter(|(_, all)| !all.is_empty()).collect())
    }

    /// Processes a listing that contains the path, or does not.
    pub(super) fn seen(
        &self,
        now: &Configurations,
        there: bool,
        meter: &mut Meter<'_>,
    ) -> Result<Configurations, BudgetExhausted> {
        let fits = now.each().filter(|(value, _)| value.is_some() == there);
        let todo = fits.map(|(value, to_come)| (value, to_come.clone())).collect();
        self.close(Configurations::default(), todo, meter)
    }

    /// Adds configurations, and everything that can follow from them before another operation
    /// begins.
    fn close(
        &self,
        mut known: Configurations,
        mut todo: Vec<(Val, ToCome)>,
        meter: &mut Meter<'_>,
    ) -> Result<Configurations, BudgetExhausted> {
        let mut size = known.size();
        while let Some((value, to_come)) = todo.pop() {
            let same = known.0.entry(value).or_default();
            meter.spend(same.len() as u64 + to_come.len() as u64 / 8 + 1)?;
            if same.iter().any(|other| self.covers(other, &to_come)) {
                continue;
            }
            size -= same.len();
            same.retain(|other| !self.covers(&to_come, other));
            size += same.len() + 1;
            meter.remember(size, size * to_come.len() * size_of::<u32>())?;
            todo.extend(self.following(value, &to_come));
            same.push(to_come);
        }
        for all in known.0.values_mut() {
            all.sort_unstable();
        }
        Ok(known)
    }

    /// The configurations after each pending change. Of equal changes, only the one that ends first
    /// is tried, because in any other order the two can be exchanged.
    fn following(&self, value: Val, to_come: &[u32]) -> impl Iterator<Item = (Val, ToCome)> {
        let equal = move |a: &u32, b: &u32| self.effect(*a) == self.effect(*b);
        let first = to_come.chunk_by(equal).map(|equal| equal[0]);
        first.filter_map(move |change| self.after(value, to_come, change))
    }

    /// The configuration after a change, or `None` if the change is impossible. Reads that fit the
    /// new state are placed immediately, because they change nothing.
    fn after(&self, value: Val, to_come: &[u32], change: u32) -> Option<(Val, ToCome)> {
        let effect = self.effect(change);
        let next = effect.makes.filter(|_| effect.needs.is_met(value))?;
        let stays = |operation: &u32| {
            let other = self.effect(*operation);
            *operation != change && !(other.reads() && other.needs.is_met(next))
        };
        Some((next, to_come.iter().copied().filter(stays).collect()))
    }

    fn effect(&self, operation: u32) -> Effect {
        self.operations[operation as usize].0
    }

    /// Whether everything that can follow `other` can follow `one`, for the same state of the path.
    fn covers(&self, one: &ToCome, other: &ToCome) -> bool {
        let may_come = |operation: &u32| self.operations[*operation as usize].1 == NEVER;
        one == other
            || one.iter().all(|o| may_come(o) || other.binary_search(o).is_ok())
                && other.iter().all(|o| self.effect(*o).reads() || one.binary_search(o).is_ok())
    }

    /// Whether every configuration of `other` is covered by one of `all`.
    pub(super) fn covers_all(&self, all: &Configurations, other: &Configurations) -> bool {
        other.0.iter().all(|(value, these)| {
            let Some(known) = all.0.get(value) else { return false };
            these.iter().all(|to_come| known.iter().any(|one| self.covers(one, to_come)))
        })
    }
}
