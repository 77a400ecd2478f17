//! Detects histories that contain too little to check. If no response could have contradicted a
//! promise, nothing was checked, and the verdict must not be "holds".

use super::budget::{BudgetExhausted, Meter};
use super::operation::{Object, Operation};
use super::search::decide;
use super::state::{Action, State};
use crate::history::{Call, Calls, Function, Kind};
use crate::text::shown;
use serde_json::Value;
use std::collections::HashMap;

/// Returns why nothing can be checked, or `None` if something can.
pub(super) fn why(calls: &Calls, objects: &[Object<'_>]) -> Option<String> {
    if objects.iter().flat_map(|object| &object.operations).any(says_something) {
        return None;
    }
    let reads = |call: &&Call| matches!(call.f, Function::Read | Function::List);
    let why = match (calls.calls.len(), calls.calls.iter().filter(reads).count()) {
        (0, _) => "there are no operations".into(),
        (n, _) if calls.calls.iter().all(|call| call.kind != Kind::Ok) => {
            format!("none of {n} operations succeeded")
        }
        (_, 0) => "there are no reads".into(),
        (_, n) if calls.calls.iter().filter(reads).all(|call| call.kind != Kind::Ok) => {
            format!("none of {n} reads succeeded")
        }
        _ => "the system promises nothing about reads".into(),
    };
    Some(why + ", so nothing was judged")
}

/// A note about the objects that were changed and never read, if there are any.
pub(super) fn unread(objects: &[Object<'_>]) -> Option<String> {
    let mut unread = objects.iter().filter(|object| {
        let all = || object.operations.iter();
        all().any(|operation| operation.end.is_some()) && !all().any(says_something)
    });
    let first = &unread.next()?.name;
    Some(format!(
        "{} of {} objects were changed and never read, so they were not judged; the first is \
         {first}",
        1 + unread.count(),
        objects.len()
    ))
}

/// Whether this operation has a response that can contradict other operations.
pub(super) fn says_something(operation: &Operation<'_>) -> bool {
    let action = &operation.action;
    let has_condition = matches!(
        action,
        Action::Cas(..) | Action::Write(None) | Action::Make(_) | Action::RemoveFile(_)
    );
    operation.end.is_some() && (action.only_reads() || has_condition)
}

/// Finds an initial value that would make a register correct. Returns the reason why the history is
/// undecided, or `None` if no initial value explains it. Only a value that was observed before the
/// first change was acknowledged can be the initial value.
pub(super) fn beginning(
    calls: &Calls,
    object: &Object<'_>,
    meter: &mut Meter<'_>,
) -> Option<String> {
    let State::Value(assumed) = object.initial else { return None };
    let judged = object.judged();
    let changes = judged.iter().filter(|operation| !operation.action.only_reads());
    let until = changes.filter_map(|operation| operation.end).min().unwrap_or(u64::MAX);
    let early = judged.iter().filter(|o| o.end.is_some() && o.begin <= until);
    let mut tried = vec![assumed];
    for (value, seen) in early.filter_map(|operation| seen(operation)) {
        if tried.contains(&value) {
            continue;
        }
        tried.push(value);
        match decide(&judged, &State::Value(value), meter) {
            Ok(false) => {}
            Ok(true) => {
                let failed = failed_write(calls, &judged[0].call.key, seen);
                let value = seen.as_str().map_or_else(|| seen.to_string(), str::to_owned);
                let (name, value) = (&object.name, shown(&value));
                return Some(format!(
                    "{name}: this holds only if the initial value was {value}, which the history \
                     does not say; add `--initial {value}`, or `--initial nil` if it was \
                     absent{failed}"
                ));
            }
            Err(BudgetExhausted) => {
                return Some(format!("{}: its initial value is unknown", object.name));
            }
        }
    }
    None
}

/// Points out a failed change that had this value, which is the likelier source of it.
fn failed_write(calls: &Calls, key: &str, value: &Value) -> String {
    let mut failed = calls.calls.iter().filter(|call| call.kind == Kind::Fail && *call.key == *key);
    let found = failed.find(|call| match call.f {
        Function::Write => call.asked == *value,
        Function::Cas => call.asked[1] == *value,
        _ => false,
    });
    found.map_or(String::new(), |Call { process, begin, .. }| {
        format!(
            ". A failed write had this value (process {process} at {begin}): if that is its \
             source, the history is violated"
        )
    })
}

/// Prepares a register that no initial value explains for its evidence. The first value that was
/// seen before it was written becomes the initial value, so that this read alone is not shown as a
/// contradiction.
pub(super) fn with_any_beginning<'c>(object: &Object<'c>) -> Object<'c> {
    let judged = object.judged();
    let mut written = HashMap::new();
    for operation in &judged {
        if let Action::Write(to) | Action::Cas(_, to) = operation.action {
            written.entry(to).or_insert(operation.begin);
        }
    }
    let read = judged.iter().find_map(|operation| {
        let (value, end) = (seen(operation)?.0, operation.end?);
        written.get(&value).is_none_or(|begin| end < *begin).then_some(value)
    });
    let mut object = object.clone();
    if let (State::Value(_), Some(value)) = (&object.initial, read) {
        object.initial = State::Value(value);
    }
    object
}

/// The value that an operation observed, as a number and as written in the history.
fn seen<'c>(operation: &Operation<'c>) -> Option<(Option<u32>, &'c Value)> {
    match operation.action {
        Action::Read(value) => Some((value, &operation.call.answer)),
        Action::Cas(value, _) => Some((value, &operation.call.asked[0])),
        _ => None,
    }
}
