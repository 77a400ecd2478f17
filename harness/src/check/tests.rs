//! Compares the optimized searches with brute force, and checks small histories with known
//! verdicts.

use super::budget::{BudgetExhausted, Meter};
use super::operation::{Object, Operation};
use super::search::{decide, search};
use super::state::{Action, Listing, State, step};
use super::*;
use crate::history::{Call, Function, Kind};
use crate::workloads::{append, set};
use proptest::prelude::*;
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

pub(super) fn operation(
    process: u64,
    action: Action,
    begin: u64,
    end: Option<u64>,
) -> Operation<'static> {
    // Leaked on purpose: each test case has only a few small calls.
    let call = Box::leak(Box::new(Call {
        process,
        f: if action.only_reads() { Function::Read } else { Function::Write },
        key: "k".into(),
        asked: Value::Null.into(),
        answer: Value::Null.into(),
        kind: if end.is_some() { Kind::Ok } else { Kind::Info },
        done: true,
        begin,
        end,
        is_final: false,
        node: None,
        promise: None,
    }));
    Operation { action, begin, end, judged: true, call }
}

/// Tries every order of every subset of unknown operations.
pub(super) fn brute_force(operations: &[Operation<'_>], state: &State, done: u32) -> bool {
    let left = |i: &usize| done & (1 << i) == 0;
    let answered = |i: &usize| operations[*i].end.is_some();
    if !(0..operations.len()).filter(left).any(|i| answered(&i)) {
        return true;
    }
    (0..operations.len()).filter(left).any(|i| {
        let first = (0..operations.len())
            .filter(left)
            .all(|j| operations[j].end.is_none_or(|end| end >= operations[i].begin));
        first
            && step(state, &operations[i].action)
                .is_some_and(|next| brute_force(operations, &next, done | (1 << i)))
    })
}

/// The beginning and duration of up to seven operations. Some of them are unknown.
fn times() -> impl Strategy<Value = Vec<(u64, Option<u64>)>> {
    let one = (0_u64..12, prop_oneof![4 => (0_u64..6).prop_map(Some), 1 => Just(None)]);
    prop::collection::vec(one, 1..8)
        .prop_map(|all| all.into_iter().map(|(b, l)| (b, l.map(|l| b + l))).collect())
}

fn with(actions: Vec<Action>, times: Vec<(u64, Option<u64>)>) -> Vec<Operation<'static>> {
    actions
        .into_iter()
        .zip(times)
        .zip(0..)
        .map(|((action, (begin, end)), process)| {
            // A read without a response contains no information.
            let end = if action.only_reads() { Some(end.unwrap_or(begin + 3)) } else { end };
            operation(process, action, begin, end)
        })
        .collect()
}

/// Runs some work with a budget.
pub(super) fn within<T>(configurations: usize, work: impl FnOnce(&mut Meter<'_>) -> T) -> T {
    let mut watch = |_: &Progress| ControlFlow::Continue(());
    let mut meter = Meter::new(Budget { configurations }, 1, 0, &mut watch);
    meter.object(0, "key k", work)
}

fn agree(operations: &[Operation<'_>], initial: &State) {
    let all: Vec<&Operation<'_>> = operations.iter().collect();
    let expected = brute_force(operations, initial, 0);
    let decided = within(1_000_000, |meter| decide(&all, initial, meter));
    assert_eq!(decided, Ok(expected), "{operations:#?}");
    let found = within(1_000_000, |meter| search(&all, initial, meter));
    assert_eq!(found, Ok(expected), "search: {operations:#?}");
    if expected {
        is_durable(operations, initial);
    } else {
        let object = operation::Object {
            name: "key k".into(),
            initial: initial.clone(),
            operations: operations.to_vec(),
        };
        let evidence = within(1_000_000, |meter| evidence::of(&object, meter));
        // The evidence must be a contradiction by itself, and must contain only real operations.
        let mut left: Vec<&Operation<'_>> = operations.iter().collect();
        let shown: Vec<Operation<'_>> = evidence
            .lines
            .iter()
            .map(|line| {
                let is_it = |o: &&Operation<'_>| {
                    o.call.process == line.process
                        && o.begin == line.begin
                        && (line.end.is_none() || line.end == o.end)
                };
                let at = left.iter().position(is_it).expect("an operation of the history");
                Operation { end: line.end, ..left.remove(at).clone() }
            })
            .collect();
        assert!(!brute_force(&shown, initial, 0), "{evidence}\n{operations:#?}");
        assert!(shown.len() <= operations.len());
    }
}

/// Checks that `durable` does not accuse a history that has an order, even if all reads are final.
fn is_durable(operations: &[Operation<'_>], initial: &State) {
    let is_final = |o: &Operation<'_>| Call { is_final: o.action.only_reads(), ..o.call.clone() };
    let calls: Vec<Call> = operations.iter().map(is_final).collect();
    let operations =
        operations.iter().zip(&calls).map(|(o, call)| Operation { call, ..o.clone() }).collect();
    let object = Object { name: "it".into(), initial: initial.clone(), operations };
    assert!(durable::lost(&object).is_none(), "{object:#?}");
}

fn register() -> impl Strategy<Value = Action> {
    let value = || prop_oneof![1 => Just(None), 4 => (0_u32..3).prop_map(Some)];
    prop_oneof![
        3 => value().prop_map(Action::Read),
        3 => value().prop_map(Action::Write),
        1 => (value(), value()).prop_map(|(from, to)| Action::Cas(from, to)),
        1 => value().prop_map(Action::IsNot),
        1 => Just(Action::Remove),
    ]
}

/// A listing of directory 0, which contains files 1 and 4 and directory 2 with file 3, or a listing
/// of directory 2. Listings show the files as 0 and 2, and the inner directory as 1.
fn listing(inner: bool, names: Option<Vec<u32>>) -> Action {
    let below = if inner { vec![(3, 0)] } else { vec![(1, 0), (2, 1), (3, 1), (4, 2)] };
    let below = Arc::new(below.into_iter().collect());
    Action::List(Listing { directory: Some(if inner { 2 } else { 0 }), names, below })
}

fn tree() -> impl Strategy<Value = Action> {
    let directory = || prop_oneof![Just(0_u32), Just(2)];
    let file = || prop_oneof![Just(1_u32), Just(3)];
    prop_oneof![
        2 => directory().prop_map(Action::Make),
        1 => directory().prop_map(Action::IsThere),
        2 => (file(), 0_u32..3).prop_map(|(n, c)| Action::WriteFile(n, c)),
        2 => (file(), prop::option::of(0_u32..3)).prop_map(|(n, c)| Action::ReadFile(n, c)),
        1 => file().prop_map(Action::RemoveFile),
        1 => file().prop_map(Action::RemoveAnyFile),
        2 => (any::<bool>(), prop::option::of(prop::collection::btree_set(0_u32..2, 0..3)))
            .prop_map(|(inner, names)| listing(inner, names.map(|n| n.into_iter().collect()))),
    ]
}

/// One step of a client on a real tree: the function, how long the operation begins before and ends
/// after it takes effect, whether its response is lost, and how many steps old the response is.
type Step = (usize, u64, u64, bool, usize);

fn steps(n: std::ops::Range<usize>) -> impl Strategy<Value = Vec<Step>> {
    let lost = prop::bool::weighted(0.25);
    let stale = prop_oneof![12 => Just(0_usize), 1 => 1..4_usize];
    prop::collection::vec((0..14_usize, 0..40_u64, 0..40_u64, lost, stale), n)
}

/// The operations that clients of a real tree observe: directories 0 and 2, and files 1, 3 and 4 as
/// in [`listing`].
fn played(steps: &[Step]) -> Vec<Operation<'static>> {
    let mut states = vec![BTreeMap::new()];
    let mut operations = Vec::new();
    for (i, &(what, before, after, lost, stale)) in steps.iter().enumerate() {
        let now = states[states.len() - 1].clone();
        let seen = &states[states.len().saturating_sub(1 + stale)];
        let (directory, file) = (what % 2 * 2, [1, 3, 4][(what + i) % 3]);
        let (directory, has) = (directory as u32, |path| seen.contains_key(&path));
        let action = match what {
            0..2 if has(directory) => Action::IsThere(directory),
            0..2 => Action::Make(directory),
            2..5 => Action::WriteFile(file, i as u32),
            5..8 => Action::ReadFile(file, seen.get(&file).copied()),
            8 if has(file) => Action::RemoveFile(file),
            8 => Action::ReadFile(file, None),
            9 => Action::RemoveAnyFile(file),
            _ => {
                let inner = directory == 2;
                let Action::List(listing) = listing(inner, None) else { unreachable!() };
                let mut names: Vec<u32> =
                    listing.below.iter().filter(|(p, _)| has(**p)).map(|(_, n)| *n).collect();
                names.sort_unstable();
                names.dedup();
                let names = has(directory).then_some(names);
                Action::List(Listing { names, ..listing })
            }
        };
        // A change without a response may or may not have happened.
        let happens = !lost || before % 2 == 0;
        let now = State::Tree(now);
        let next = step(&now, &action).filter(|_| happens);
        let next = next.map_or(now.clone(), std::borrow::Cow::into_owned);
        let State::Tree(next) = next else { unreachable!("a tree stays one") };
        states.push(next);
        let at = 100 + 10 * i as u64;
        let end = (!lost || action.only_reads()).then_some(at + after);
        operations.push(operation(i as u64, action, at - before, end));
    }
    operations
}

fn list() -> impl Strategy<Value = Action> {
    prop_oneof![
        1 => (0_u32..3).prop_map(Action::Append),
        1 => prop::collection::vec(0_u32..3, 0..3).prop_map(Action::ReadList),
    ]
}

fn set() -> impl Strategy<Value = Action> {
    prop_oneof![
        1 => (0_u32..3).prop_map(Action::Put),
        1 => prop::collection::btree_set(0_u32..3, 0..3)
            .prop_map(|set| Action::ReadSet(set.into_iter().collect())),
    ]
}

fn text() -> impl Strategy<Value = Action> {
    let word = || prop::sample::select(vec!["a", "b"]).prop_map(str::to_owned);
    prop_oneof![
        2 => word().prop_map(Action::AddText),
        1 => word().prop_map(Action::PutText),
        2 => prop::collection::vec(word(), 0..3).prop_map(|w| Action::ReadText(w.concat())),
    ]
}

/// The number of cases of each property. `RAFTQ_CASES` sets another number, for longer runs.
pub(crate) fn cases() -> u32 {
    std::env::var("RAFTQ_CASES").ok().and_then(|n| n.parse().ok()).unwrap_or(1500)
}

/// A register with unique values, as clients write them, some of them unknown. Every value but 0 is
/// written at most once. There are few different times, so that many operations begin and end
/// together.
fn unique() -> impl Strategy<Value = Vec<Action>> {
    let one = prop_oneof![
        4 => prop::option::weighted(0.9, 1_u32..5).prop_map(Action::Read),
        4 => Just(Action::Write(Some(0))),
    ];
    prop::collection::vec(one, 8).prop_map(|mut all| {
        let mut fresh = 1..;
        for action in &mut all {
            if let Action::Write(value) = action {
                *value = fresh.next();
            }
        }
        all
    })
}

/// The beginning and duration of up to eight operations that overlap heavily.
fn crowded() -> impl Strategy<Value = Vec<(u64, Option<u64>)>> {
    let one = (0_u64..5, prop_oneof![3 => (0_u64..3).prop_map(Some), 1 => Just(None)]);
    prop::collection::vec(one, 1..9)
        .prop_map(|all| all.into_iter().map(|(b, l)| (b, l.map(|l| b + l))).collect())
}

/// Like [`crowded`], but more than half of the changes are unknown.
fn mostly_unknown() -> impl Strategy<Value = Vec<(u64, Option<u64>)>> {
    let one = (0_u64..6, prop_oneof![2 => (0_u64..3).prop_map(Some), 3 => Just(None)]);
    prop::collection::vec(one, 4..9)
        .prop_map(|all| all.into_iter().map(|(b, l)| (b, l.map(|l| b + l))).collect())
}

/// A register with two values, so that many changes do the same.
fn few_values() -> impl Strategy<Value = Action> {
    let value = || prop_oneof![1 => Just(None), 4 => (0_u32..2).prop_map(Some)];
    prop_oneof![
        4 => value().prop_map(Action::Read),
        4 => value().prop_map(Action::Write),
        3 => (value(), value()).prop_map(|(from, to)| Action::Cas(from, to)),
        1 => value().prop_map(Action::IsNot),
        1 => Just(Action::Remove),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases()))]

    #[test]
    fn a_register_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(register(), 7), times in times(),
    ) {
        agree(&with(actions, times), &State::Value(None));
    }

    #[test]
    fn a_register_with_unique_values_gets_the_verdict_of_brute_force(
        reads in prop::collection::vec(prop::option::of(0_u32..7), 7), times in times(),
    ) {
        // Every second operation writes a unique value.
        let action = |(i, read): (usize, Option<u32>)| match i % 2 {
            0 => Action::Write(Some(i as u32)),
            _ => Action::Read(read),
        };
        let actions = reads.into_iter().enumerate().map(action).collect();
        agree(&with(actions, times), &State::Value(None));
    }

    #[test]
    fn zones_decide_crowded_histories_as_brute_force_does(
        actions in unique(), times in crowded(), first in prop::option::of(Just(1_u32)),
    ) {
        // The initial value is either absent or one that no operation writes.
        let initial = State::Value(first.map(|_| 9));
        let operations = with(actions, times);
        let all: Vec<&Operation<'_>> = operations.iter().collect();
        let expected = brute_force(&operations, &initial, 0);
        prop_assert_eq!(zones::decide(&all, &initial), Some(expected), "{:#?}", operations);
        agree(&operations, &initial);
    }

    #[test]
    fn a_crowded_register_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(register(), 8), times in crowded(),
    ) {
        agree(&with(actions, times), &State::Value(None));
    }

    /// Few values and mostly unknown changes: orders that the search skips must have an equivalent
    /// that it tries.
    #[test]
    fn a_register_of_mostly_unknown_changes_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(few_values(), 8), times in mostly_unknown(),
    ) {
        agree(&with(actions, times), &State::Value(None));
    }

    #[test]
    fn a_text_of_mostly_unknown_changes_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(text(), 8), times in mostly_unknown(),
    ) {
        agree(&with(actions, times), &State::Text(String::new()));
    }

    #[test]
    fn a_tree_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(tree(), 7), times in times(),
    ) {
        agree(&with(actions, times), &State::Tree(BTreeMap::new()));
    }

    #[test]
    fn a_tree_that_was_used_gets_the_verdict_of_brute_force(steps in steps(4..10)) {
        agree(&played(&steps), &State::Tree(BTreeMap::new()));
    }

    /// Compares the check by path with the search over the whole tree.
    #[test]
    fn a_larger_tree_gets_the_verdict_of_the_search(steps in steps(15..40)) {
        let (operations, initial) = (played(&steps), State::Tree(BTreeMap::new()));
        let all: Vec<&Operation<'_>> = operations.iter().collect();
        let decided = within(1_000_000, |meter| decide(&all, &initial, meter));
        let found = within(2_000, |meter| search(&all, &initial, meter));
        // The search may exceed its budget, but the check by path never does.
        prop_assert!(decided.is_ok(), "{:#?}", operations);
        prop_assert!(found.is_err() || found == decided, "{found:?} {decided:?} {operations:#?}");
    }

    #[test]
    fn a_list_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(list(), 7), times in times(),
    ) {
        agree(&with(actions, times), &State::List(Vec::new()));
    }

    #[test]
    fn a_set_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(set(), 7), times in times(),
    ) {
        agree(&with(actions, times), &State::Set(Vec::new()));
    }

    #[test]
    fn a_text_gets_the_verdict_of_brute_force(
        actions in prop::collection::vec(text(), 7), times in times(),
    ) {
        agree(&with(actions, times), &State::Text(String::new()));
    }

    #[test]
    fn a_sum_gets_the_verdict_of_brute_force(
        numbers in prop::collection::vec((any::<bool>(), -2_i64..4), 7), times in times(),
    ) {
        let action = |(add, n)| if add { Action::Add(n) } else { Action::ReadSum(n) };
        agree(&with(numbers.into_iter().map(action).collect(), times), &State::Sum(0));
    }

    /// Checks that a history with a violation in the direct checks never has a valid order.
    #[test]
    fn direct_questions_never_accuse_a_history_that_has_an_order(
        actions in prop::collection::vec(prop_oneof![set(), list()], 7), times in times(),
        is_set in any::<bool>(),
    ) {
        let (keep, initial): (fn(&Action) -> bool, _) = if is_set {
            (|a| matches!(a, Action::Put(_) | Action::ReadSet(_)), State::Set(Vec::new()))
        } else {
            (|a| matches!(a, Action::Append(_) | Action::ReadList(_)), State::List(Vec::new()))
        };
        let mut elements = std::collections::HashSet::new();
        // Elements are added only once, as clients do.
        let once = |a: &Action| match a {
            Action::Put(e) | Action::Append(e) => elements.insert(*e),
            _ => true,
        };
        let actions: Vec<Action> = actions.into_iter().filter(keep).filter(once).collect();
        let operations = with(actions, times);
        let object =
            operation::Object { name: "it".into(), initial: initial.clone(), operations };
        let objects = [object];
        let check = if is_set { set::check(&objects) } else { append::check(&objects) };
        if matches!(check.verdict, Verdict::Violated { .. }) {
            prop_assert!(!brute_force(&objects[0].operations, &initial, 0), "{check:#?}");
        }
    }
}

#[test]
fn a_budget_that_ends_leaves_it_undecided() {
    // Twenty concurrent additions, and a sum that no subset of them produces.
    let mut operations: Vec<Operation<'_>> =
        (0..20).map(|i| operation(i, Action::Add(2 << i), 0, Some(100))).collect();
    operations.push(operation(20, Action::ReadSum(1), 200, Some(201)));
    let all: Vec<&Operation<'_>> = operations.iter().collect();
    assert_eq!(within(1000, |meter| search(&all, &State::Sum(0), meter)), Err(BudgetExhausted));
}

#[test]
fn a_stale_final_read_may_be_old_but_may_have_no_gap() {
    let is_lost = |there: &[u32]| {
        let added = [(1, 0, Some(5)), (2, 4, None), (3, 6, Some(7)), (2, 8, None)];
        let mut operations =
            added.map(|(e, from, to)| operation(0, Action::Put(e), from, to)).to_vec();
        let read = operation(1, Action::ReadSet(there.into()), 10, Some(11));
        let call = Call { is_final: true, ..read.call.clone() };
        operations.push(Operation { judged: false, call: &call, ..read });
        let object = Object { name: "it".into(), initial: State::Set(Vec::new()), operations };
        durable::lost_despite_stale_reads(&[object]).is_some()
    };
    assert!(![&[][..], &[1], &[2], &[1, 3], &[1, 2, 3]].into_iter().any(is_lost));
    assert!(is_lost(&[3]) && is_lost(&[2, 3]));
}
