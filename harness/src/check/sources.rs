//! Finds a value of a register that no change can have supplied, in n log n: a stale read, a lost
//! write, or a value that was never written. If it finds nothing, the search has to decide.
//!
//! A read and a successful compare-and-set *observe* a value. Its *sources* are the changes to that
//! value that began before the observer ended, and the initial state. No order exists if:
//!
//! - the value has no source;
//! - after all sources and before the observer, an operation shows that the value is gone;
//! - the value has one source, and two compare-and-sets have replaced it.
//!
//! ```text
//! |- write a -|  |- write b -|  |- read: a -|
//! ```
//!
//! An unknown change may take effect at any later time. But if it is the only source, it has done
//! so when the first observer of its value ends.

use super::operation::Operation;
use super::state::{Action, State, Val};
use rustc_hash::FxHashMap;

type Ref<'o, 'c> = &'o Operation<'c>;

/// An operation that cannot have observed its value.
pub(super) struct Impossible<'o, 'c> {
    pub(super) blamed: Ref<'o, 'c>,
    /// The reason, as a sentence.
    pub(super) why: &'static str,
    /// At most four operations that show it, with the blamed one. Of several sources, only the one
    /// that ended last is included.
    pub(super) shown: Vec<Ref<'o, 'c>>,
}

const UNWRITTEN: &str = "Its value was not written by then, unless by a rejected operation.";
const GONE: &str = "Its value was gone before it began, and nothing can have written it again.";
const REPLACED: &str = "Its old value was there only once, and another operation replaced it.";

/// The first such operation, by its end.
pub(super) fn find<'o, 'c>(
    operations: &[Ref<'o, 'c>],
    initial: &State,
) -> Option<Impossible<'o, 'c>> {
    let State::Value(initial) = *initial else { return None };
    let mut answered: Vec<_> = operations.iter().copied().filter(|it| it.end.is_some()).collect();
    answered.sort_by_key(|it| (it.end, it.action.only_reads()));
    let (mut values, mut states) = (with_sources(operations), States::default());
    for &blamed in &answered {
        states.add(blamed);
        let (Action::Read(value) | Action::Cas(value, _)) = blamed.action else { continue };
        let found = |why, others: &[Option<Ref<'o, 'c>>]| {
            let mut shown: Vec<_> = others.iter().flatten().copied().chain([blamed]).collect();
            shown.sort_by_key(|it| (it.begin, it.call.process));
            Some(Impossible { blamed, why, shown })
        };
        let uses = values.entry(value).or_default();
        let begun = &uses.sources[..uses.sources.partition_point(|it| it.0 <= end(blamed))];
        let (source, count) =
            (begun.last().map(|it| it.1), begun.len() + usize::from(value == initial));
        if count == 0 {
            return found(UNWRITTEN, &[]);
        }
        let first = *uses.first_observer.get_or_insert(blamed);
        let observer = (count == 1 && source.map(end) > first.end).then_some(first);
        // For the initial state this is `None`, which is before all times.
        let written_by = observer.or(source).map(end);
        if states.last_without(value, blamed.begin) > written_by {
            let is_between = |it: &Ref<'_, '_>| {
                Some(it.begin) > written_by && end(it) < blamed.begin && excludes(&it.action, value)
            };
            let between = answered.iter().copied().filter(is_between);
            let other = between.min_by_key(|it| it.action.only_reads());
            let is_needed = source.map(end) >= other.map(|it| it.begin);
            return found(GONE, &[source, observer.filter(|_| is_needed), other]);
        }
        if excludes(&blamed.action, value) {
            let earlier = uses.replaced_by.replace(blamed);
            if count == 1 && earlier.is_some() {
                return found(REPLACED, &[source, earlier]);
            }
        }
    }
    None
}

/// The operations on one value.
#[derive(Default)]
struct Uses<'o, 'c> {
    /// When each change to it began, in order, and which of the changes until then ends last.
    sources: Vec<(u64, Ref<'o, 'c>)>,
    first_observer: Option<Ref<'o, 'c>>,
    /// A successful compare-and-set from it to another value.
    replaced_by: Option<Ref<'o, 'c>>,
}

fn with_sources<'o, 'c>(operations: &[Ref<'o, 'c>]) -> FxHashMap<Val, Uses<'o, 'c>> {
    let mut changes: Vec<_> = operations.iter().filter(|it| !it.action.only_reads()).collect();
    changes.sort_by_key(|it| it.begin);
    let mut values: FxHashMap<Val, Uses<'_, '_>> = FxHashMap::default();
    for &change in changes {
        if let Some(State::Value(value)) = state_after(&change.action)
            && change.action != Action::Cas(value, value)
        {
            let sources = &mut values.entry(value).or_default().sources;
            let later = sources.last().map(|it| it.1).filter(|it| end(it) > end(change));
            sources.push((change.begin, later.unwrap_or(change)));
        }
    }
    values
}

/// What the answered operations show about the state, in order of their ends.
#[derive(Default)]
struct States {
    latest: Vec<Latest>,
    /// For each value, the ends of refused compare-and-sets, with the last beginning until then.
    refusals: FxHashMap<Val, Vec<(u64, u64)>>,
}

/// Of the operations that have ended by `end`, the one that began last.
#[derive(Clone, Copy, Default)]
struct Latest {
    end: u64,
    begin: Option<u64>,
    /// The value that it left.
    value: Val,
    /// The last beginning of an operation that left another value.
    other_begin: Option<u64>,
}

impl States {
    fn add(&mut self, operation: &Operation<'_>) {
        if let Action::IsNot(value) = operation.action {
            let all = self.refusals.entry(value).or_default();
            all.push((end(operation), all.last().map_or(0, |it| it.1).max(operation.begin)));
        } else if let Some(State::Value(value)) = state_after(&operation.action) {
            let mut latest = self.latest.last().copied().unwrap_or_default();
            let begin = Some(operation.begin);
            if value != latest.value {
                latest.other_begin = latest.other_begin.max(begin.min(latest.begin));
            }
            if begin > latest.begin {
                (latest.begin, latest.value) = (begin, value);
            }
            self.latest.push(Latest { end: end(operation), ..latest });
        }
    }

    /// The last beginning of an operation that excludes this value, and ended before a time.
    fn last_without(&self, value: Val, before: u64) -> Option<u64> {
        let latest = self.latest[..self.latest.partition_point(|it| it.end < before)].last();
        let other = latest.and_then(|it| if it.value == value { it.other_begin } else { it.begin });
        let refusals = self.refusals.get(&value).map_or(&[][..], Vec::as_slice);
        other.max(refusals[..refusals.partition_point(|it| it.0 < before)].last().map(|it| it.1))
    }
}

/// An unknown operation ends after all others.
fn end(operation: &Operation<'_>) -> u64 {
    operation.end.unwrap_or(u64::MAX)
}

fn state_after(action: &Action) -> Option<State> {
    match *action {
        Action::Read(it) | Action::Write(it) | Action::Cas(_, it) => Some(State::Value(it)),
        Action::Remove => Some(State::Value(None)),
        _ => None,
    }
}

/// Whether the register cannot have this value directly after the action.
fn excludes(action: &Action, value: Val) -> bool {
    *action == Action::IsNot(value)
        || state_after(action).is_some_and(|it| it != State::Value(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::operation::Object;
    use crate::check::tests::{brute_force, cases, operation, within};
    use crate::check::{evidence, search};
    use Action::{Cas, IsNot, Read, Remove, Write};
    use proptest::prelude::*;

    /// Operations on a register that is correct, except that some of them meet an earlier state.
    fn histories() -> impl Strategy<Value = Vec<Operation<'static>>> {
        let age = prop_oneof![3 => Just(0_usize), 1 => 1..4_usize];
        let step = (0..9, 0..5_u32, 0..4_u64, prop::option::weighted(0.75, 0..4_u64), age);
        prop::collection::vec(step, 2..10).prop_map(|steps| {
            let (mut states, mut all) = (vec![None], Vec::new());
            for ((kind, value, before, after, age), i) in steps.into_iter().zip(0..) {
                let (seen, value) = (states[states.len().saturating_sub(1 + age)], Some(value));
                let action = match kind {
                    0 | 1 => Write(value),
                    2 | 3 => Cas(seen, value),
                    4 if seen.is_some() && before > 1 => Write(None),
                    4 => Remove,
                    5 if seen != value => IsNot(value),
                    _ => Read(seen),
                };
                if let (Some(State::Value(it)), false) = (state_after(&action), action.only_reads())
                {
                    states.push(it);
                }
                let (at, after) = (3 + 2 * i, after.or(action.only_reads().then_some(0)));
                all.push(operation(i, action, at - before, after.map(|it| at + it)));
            }
            all
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(cases()))]

        #[test]
        fn brute_force_confirms_the_evidence_alone_and_with_all_changes(
            mut all in histories(), initial in prop::option::weighted(0.2, 0..2_u32),
        ) {
            let initial = State::Value(initial);
            if let Some(found) = find(&all.iter().collect::<Vec<_>>(), &initial) {
                let shown: Vec<_> = found.shown.into_iter().cloned().collect();
                prop_assert!(shown.len() <= 4 && !brute_force(&shown, &initial, 0));
                all.retain(|it| {
                    !it.action.only_reads() || shown.iter().any(|s| std::ptr::eq(s.call, it.call))
                });
                prop_assert!(!brute_force(&all, &initial, 0));
            }
        }

        #[test]
        fn the_last_operation_without_a_value_is_that_of_a_scan(
            mut all in histories(), value in prop::option::of(0..5_u32), before in 0..25_u64,
        ) {
            all.sort_by_key(end);
            let mut states = States::default();
            for operation in &all {
                states.add(operation);
            }
            let scan = all.iter().filter(|it| end(it) < before && excludes(&it.action, value));
            prop_assert_eq!(states.last_without(value, before), scan.map(|it| it.begin).max());
        }
    }

    #[test]
    fn each_kind_is_found_among_too_many_unknown_writes_for_the_search() {
        let (a, b) = (Some(1), Some(2));
        let once = |action, at| (action, at, Some(at + 1));
        for wrong in [
            vec![once(Read(a), 100)],
            vec![once(Write(a), 100), once(Read(None), 110)],
            vec![once(Write(a), 100), once(Write(b), 110), once(Read(a), 120)],
            vec![once(Write(a), 100), once(Remove, 110), once(Cas(a, b), 120)],
            vec![once(Write(a), 100), once(IsNot(a), 110), once(Read(a), 120)],
            vec![once(Write(a), 100), once(Read(Some(10)), 110), once(Read(a), 120)],
            vec![once(Write(a), 100), once(Cas(a, b), 110), once(Cas(a, Some(3)), 111)],
            vec![(Write(a), 90, None), once(Read(a), 100), once(Remove, 110), once(Read(a), 120)],
        ] {
            let unknown = (10..50).map(|value| (Write(Some(value)), 0, None));
            let refused = (1..12)
                .flat_map(|i| [once(Write(Some(0)), 6 * i), once(IsNot(Some(0)), 6 * i + 3)]);
            let all = unknown.chain(refused).chain(wrong.clone()).zip(0..);
            let operations = all.map(|(it, i)| operation(i, it.0, it.1, it.2)).collect();
            let object = Object { name: "key k".into(), initial: State::Value(None), operations };
            let (all, initial) = (object.judged(), &object.initial);
            assert!(within(100, |meter| search::search(&all, initial, meter)).is_err());
            assert_eq!(within(100, |meter| search::decide(&all, initial, meter)), Ok(false));
            let lines = within(100, |meter| evidence::of(&object, meter)).lines;
            assert_eq!(lines.len(), wrong.len(), "{wrong:?}");
            assert!(lines[lines.len() - 1].blamed, "{wrong:?}");
        }
    }
}
