//! Queues of unique elements: none is invented, taken twice, lost or overtaken.
//!
//! A dequeue without an answer may have taken any element, so each excuses one that is missing.

use super::{Check, Verdict};
use crate::history::shape::text;
use crate::history::{Call, Calls, Function, Kind};
use crate::system::{Operation, Promise};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

/// An element that came out, or null if the queue was empty.
#[derive(Clone, Copy)]
struct Taken<'c> {
    element: &'c Value,
    call: &'c Call,
    /// Its position in a final read.
    position: usize,
}

impl Taken<'_> {
    /// Whether it certainly came out before the other.
    fn precedes(&self, other: &Self) -> bool {
        self.call.end < Some(other.call.begin)
            || (std::ptr::eq(self.call, other.call) && self.position < other.position)
    }
}

pub(super) fn check(calls: &Calls) -> Check {
    let promise = calls.header.promises.get(&Operation::Read).copied();
    let mut queues: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    for call in calls.calls.iter().filter(|call| call.kind != Kind::Fail && call.done) {
        let is_current = call.promise.or(promise).is_none_or(|it| it == Promise::Linearizable);
        if call.f != Function::Read || (is_current && call.kind == Kind::Ok) {
            queues.entry(&call.key).or_default().push(call);
        }
    }
    let mut result =
        queues.iter().try_for_each(|(key, calls)| queue(&format!("queue {key}"), calls));
    if queues.values().flatten().all(|call| call.f == Function::Enqueue || call.kind != Kind::Ok) {
        result = Err(Verdict::undecided("no dequeue succeeded, so nothing was judged"));
    }
    Check::of("queue", calls, result)
}

/// A final read counts as taking out all elements, until the queue is empty.
fn taken<'c>(calls: &[&'c Call]) -> Result<Vec<Taken<'c>>, Verdict> {
    let mut all = Vec::new();
    for (i, &call) in calls.iter().enumerate().filter(|(_, call)| call.kind == Kind::Ok) {
        if call.f == Function::Dequeue {
            all.push(Taken { element: &call.answer, call, position: 0 });
        } else if call.f == Function::Read {
            if i + 1 < calls.len() || calls[..i].iter().any(|other| other.end > Some(call.begin)) {
                let process = call.process;
                return Err(Verdict::undecided(format!(
                    "process {process} at {}: a queue is read before its last call",
                    call.begin
                )));
            }
            let elements = call.answer.as_array().into_iter().flatten().chain([&Value::Null]);
            all.extend(elements.enumerate().map(|(position, element)| Taken {
                element,
                call,
                position,
            }));
        }
    }
    Ok(all)
}

fn queue(name: &str, calls: &[&Call]) -> Result<(), Verdict> {
    let wrong = |element: &Value, what: &str, calls: &[&Call]| {
        Err(Verdict::violated(name, &format!("{} {what}.", text(element)), calls))
    };
    let of = |f| calls.iter().copied().filter(move |call| call.f == f);
    let added: HashMap<&Value, &Call> =
        of(Function::Enqueue).map(|call| (&call.asked, call)).collect();
    if added.len() < of(Function::Enqueue).count() {
        return Err(Verdict::undecided("an element is enqueued twice; each has to be unique"));
    }
    let mut all = taken(calls)?;
    let mut out: HashMap<&Value, Taken<'_>> = HashMap::new();
    for &one in all.iter().filter(|one| !one.element.is_null()) {
        if added.get(one.element).is_none_or(|add| Some(add.begin) > one.call.end) {
            return wrong(one.element, "came out, but had not been enqueued", &[one.call]);
        }
        if let Some(first) = out.insert(one.element, one) {
            return wrong(one.element, "came out twice", &[first.call, one.call]);
        }
    }
    // What was enqueued before this call has to come out first.
    let after = |one: &Taken<'_>| added.get(one.element).map_or(one.call.begin, |add| add.begin);
    all.sort_by_key(after);
    let mut acknowledged: Vec<&Call> =
        of(Function::Enqueue).filter(|call| call.end.is_some()).collect();
    acknowledged.sort_by_key(|call| call.end);
    let mut acknowledged = acknowledged.into_iter().peekable();
    let unknown: Vec<&Call> = of(Function::Dequeue).filter(|call| call.end.is_none()).collect();
    let (mut missing, mut last) = (Vec::new(), None::<Taken<'_>>);
    for one in &all {
        while let Some(add) = acknowledged.next_if(|add| add.end < Some(after(one))) {
            match out.get(&add.asked) {
                Some(&it) => {
                    last =
                        last.into_iter().chain([it]).max_by_key(|it| (it.call.begin, it.position));
                }
                None => missing.push(add),
            }
        }
        let own = added.get(one.element).copied().unwrap_or(one.call);
        if let Some(last) = last.filter(|last| one.precedes(last)) {
            return wrong(
                last.element,
                "was skipped, and came out later",
                &[added[last.element], own, last.call, one.call],
            );
        }
        let excused = unknown.partition_point(|call| Some(call.begin) <= one.call.end);
        if let Some(lost) = missing.get(excused) {
            let calls = [&missing[..=excused], &unknown[..excused], &[own, one.call]].concat();
            return wrong(&lost.asked, "was enqueued, and never came out", &calls);
        }
    }
    Ok(())
}
