//! The check `durable`: every acknowledged change is still there in the final reads, unless a later
//! change replaced it.
//!
//! It holds only if everything that was changed has a final read that began after the last
//! acknowledgement, and that may not be stale.

use super::direct::{self, Contradiction};
use super::operation::{Object, Operation};
use super::state::{Action, State, Val};
use super::{Check, Verdict, shortened};
use crate::history::{Calls, Kind};
use crate::system::Promise;
use raftq_common::check::CheckName;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;

const LOST: &str =
    "a change was acknowledged; at the end neither its value nor a later one is there";

/// `None` if the check cannot be made: the history has no final reads, or the system promises too
/// little.
pub(crate) fn check(calls: &Calls, objects: &[Object<'_>]) -> Option<Check> {
    let is_ordered = Promise::orders_changes(&calls.header.promises);
    if let Some(lost) = is_ordered.then(|| lost_despite_stale_reads(objects)).flatten() {
        return Some(lost);
    }
    let finals = || calls.calls.iter().filter(|call| call.is_final);
    let has_current = objects.iter().flat_map(|o| &o.operations).any(is_final);
    if !has_current && (finals().next().is_none() || finals().any(|call| call.kind == Kind::Ok)) {
        return only_stale_reads(calls);
    }
    let mut check = direct::check(CheckName::Durable, objects, lost);
    if check.verdict == Verdict::Holds {
        let mut unread = objects.iter().flat_map(unread);
        if let Some(first) = unread.next() {
            check.verdict = not_read(&first.call.key, unread.count());
        } else if !has_current {
            check.verdict = Verdict::undecided("no final read succeeded, so nothing was judged");
        }
    }
    Some(check)
}

/// The check of a history without a final read that is current, if it has others.
pub(crate) fn only_stale_reads(calls: &Calls) -> Option<Check> {
    let why = "the final reads may be stale, so a lost write would not be seen: no node returned a \
               later write, and then steady values";
    let is_due = Promise::orders_changes(&calls.header.promises)
        && calls.calls.iter().any(|call| call.is_final);
    is_due.then(|| Check::of(CheckName::Durable, calls, Err(Verdict::undecided(why))))
}

/// The verdict if a key and some more were changed, and not read at the end.
pub(crate) fn not_read(key: &str, more: usize) -> Verdict {
    let key = if key.is_empty() { "the object".into() } else { shortened(format!("key {key}")) };
    let more = if more == 0 { String::new() } else { format!(" (and {more} more)") };
    Verdict::undecided(format!(
        "{key}{more} has no successful, current final read after its last acknowledged change, so \
         a loss would not be seen"
    ))
}

fn is_final(operation: &Operation<'_>) -> bool {
    operation.call.is_final && operation.judged && operation.action.only_reads()
}

fn is_before(change: &Operation<'_>, read: &Operation<'_>) -> bool {
    change.end.is_some_and(|end| end < read.begin)
}

/// A register, file or directory. A set, list or counter is one, too, whose values are ignored.
#[derive(Default)]
struct Cell<'o> {
    /// Each change with the value that it makes.
    changes: Vec<(Val, &'o Operation<'o>)>,
    /// Each final read with the value that it found.
    finals: Vec<(Val, &'o Operation<'o>)>,
}

fn cells<'o>(object: &'o Object<'o>) -> impl Iterator<Item = Cell<'o>> {
    let mut cells: BTreeMap<u32, Cell<'o>> = BTreeMap::new();
    for operation in object.operations.iter().filter(|o| is_final(o) || !o.action.only_reads()) {
        let values = match operation.action {
            Action::Read(value) | Action::Write(value) | Action::Cas(_, value) => vec![(0, value)],
            Action::IsNot(_) => Vec::new(),
            Action::Make(path) | Action::IsThere(path) => vec![(path, Some(0))],
            Action::WriteFile(path, content) => vec![(path, Some(content))],
            Action::ReadFile(path, content) => vec![(path, content)],
            Action::RemoveFile(path) | Action::RemoveAnyFile(path) => vec![(path, None)],
            // A listing shows whether its directory exists, and which paths in it do not.
            Action::List(ref listing) => {
                let names = listing.names.as_ref();
                let is_absent = |name| names.is_some_and(|all| all.binary_search(name).is_err());
                let absent = listing.below.iter().filter(|(_, name)| is_absent(*name));
                let own = listing.directory.map(|path| (path, names.map(|_| 0)));
                absent.map(|(path, _)| (*path, None)).chain(own).collect()
            }
            _ => vec![(0, None)],
        };
        for (path, value) in values {
            let cell = cells.entry(path).or_default();
            let all = if is_final(operation) { &mut cell.finals } else { &mut cell.changes };
            all.push((value, operation));
        }
    }
    cells.into_values()
}

/// The last acknowledged change of each cell, if no final read follows it.
fn unread<'o>(object: &'o Object<'o>) -> impl Iterator<Item = &'o Operation<'o>> {
    cells(object).filter_map(|cell| {
        let (_, last) = cell.changes.iter().max_by_key(|(_, change)| change.end)?;
        let is_read = cell.finals.iter().any(|(_, read)| is_before(last, read));
        (last.end.is_some() && !is_read).then_some(*last)
    })
}

/// Finds an acknowledged change that a final read contradicts.
pub(crate) fn lost<'o>(object: &'o Object<'o>) -> Contradiction<'o> {
    match object.initial {
        State::Sum(_) => direct::impossible_sum(object, is_final),
        State::Set(_) | State::List(_) => {
            object.operations.iter().filter(|o| is_final(o)).find_map(|read| missing(object, read))
        }
        _ => cells(object).find_map(|cell| {
            cell.finals.iter().find_map(|(value, read)| replaced(object, &cell, *value, read))
        }),
    }
}

/// Finds an acknowledged element that a read does not have. A list has one for each append.
fn missing<'o>(object: &'o Object<'o>, read: &'o Operation<'o>) -> Contradiction<'o> {
    let (Action::ReadSet(there) | Action::ReadList(there)) = &read.action else { return None };
    let mut left: FxHashMap<u32, i64> = FxHashMap::default();
    for element in there {
        *left.entry(*element).or_default() += 1;
    }
    let lost =
        object.operations.iter().filter(|o| is_before(o, read)).find(|o| match o.action {
            Action::Put(element) => !left.contains_key(&element),
            Action::Append(element) => {
                let left = left.entry(element).or_default();
                *left -= 1;
                *left < 0
            }
            _ => false,
        })?;
    Some((LOST.into(), vec![lost, read]))
}

/// Finds an acknowledged change that came after every change that explains the value of a read.
fn replaced<'o>(
    object: &'o Object<'o>,
    cell: &Cell<'o>,
    value: Val,
    read: &'o Operation<'o>,
) -> Contradiction<'o> {
    let sources = || cell.changes.iter().filter(|(made, o)| *made == value && !is_before(read, o));
    // The time by which the value was made for the last time. An unknown change may take effect at
    // any time. `None` is before all times.
    let mut until = sources().map(|(_, source)| source.end.unwrap_or(u64::MAX)).max();
    // A value that was made once has been made by the time at which it is seen.
    let is_once =
        matches!(object.initial, State::Value(first) if first != value) && sources().count() == 1;
    let sees = |o: &Operation<'_>| {
        is_once && matches!(o.action, Action::Read(seen) | Action::Cas(seen, _) if seen == value)
    };
    for seen in object.operations.iter().take_while(|_| is_once).filter(|o| sees(o)) {
        until = until.min(seen.end.or(until));
    }
    let mut others = cell.changes.iter().filter(|(made, o)| *made != value && is_before(o, read));
    let (_, lost) = others.find(|(_, change)| until < Some(change.begin) || sees(change))?;
    Some((LOST.into(), vec![lost, read]))
}

/// A final read that may be stale still shows a former state. If it has an element, it must have
/// all that were acknowledged before that one was sent. `None` unless this is violated, since such
/// a read cannot prove that nothing is lost.
pub(crate) fn lost_despite_stale_reads(objects: &[Object<'_>]) -> Option<Check> {
    let found = direct::check(CheckName::Durable, objects, |object| {
        let mut finals = object.operations.iter().filter(|o| o.call.is_final && !o.judged);
        finals.find_map(|read| gap(object, read))
    });
    (found.verdict != Verdict::Holds).then_some(found)
}

fn gap<'o>(object: &'o Object<'o>, read: &'o Operation<'o>) -> Contradiction<'o> {
    let (Action::ReadSet(there) | Action::ReadList(there)) = &read.action else { return None };
    let there: FxHashSet<u32> = there.iter().copied().collect();
    let added = object.operations.iter().filter_map(|o| match o.action {
        Action::Put(element) | Action::Append(element) => Some((element, o)),
        _ => None,
    });
    let missing = added.clone().filter(|(element, _)| !there.contains(element));
    let (end, lost) = missing.filter_map(|(_, o)| Some((o.end?, o))).min_by_key(|it| it.0)?;
    // An element may be there because of the first operation that added it.
    let mut seen = FxHashSet::default();
    let mut firsts = added.filter(|(element, _)| there.contains(element) && seen.insert(*element));
    let (_, later) = firsts.find(|(_, o)| end < o.begin)?;
    let what = "an acknowledged element is missing at the end; a later one is there, so a stale \
                read does not explain it";
    Some((what.into(), vec![lost, later, read]))
}
