//! Queues of unique elements: none is invented, taken twice, lost or overtaken.
//!
//! A dequeue without a response may have taken any element, so each excuses one that is missing.
//! After a drain without a response, a missing element is undecided.

use super::DESCRIPTION;
use crate::check::{Check, Verdict, call_text, durable, key_text, shortened, value_text};
use crate::history::shape::{DEQUEUE, DRAIN, ENQUEUE, text};
use crate::history::{Call, Calls, Function, Kind};
use crate::system::{Operation, Promise};
use raftq_common::check::CheckName;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap, HashSet};

/// An element that came out, or null if the queue was empty.
#[derive(Clone, Copy)]
struct Dequeued<'c> {
    element: &'c Value,
    call: &'c Call,
    /// Its position in a final read.
    position: usize,
}

impl Dequeued<'_> {
    /// Whether it certainly came out before the other.
    fn precedes(&self, other: &Self) -> bool {
        self.call.end < Some(other.call.begin)
            || (std::ptr::eq(self.call, other.call) && self.position < other.position)
    }
}

/// The checks `queue` and `durable`.
pub(super) fn checks(calls: &Calls) -> Vec<Check> {
    let promise = calls.header.promises.get(&Operation::Read).copied();
    let mut queues: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    for call in calls.calls.iter().filter(|call| call.kind != Kind::Fail && call.done) {
        let is_current = call.promise.or(promise).is_none_or(|it| it == Promise::Linearizable);
        if call.f != Function::Read || is_drain(call) || (is_current && call.kind == Kind::Ok) {
            queues.entry(&call.key).or_default().push(call);
        }
    }
    let mut result = worst(&queues, queue);
    if queues.values().flatten().all(|call| call.f == ENQUEUE || call.kind != Kind::Ok) {
        result = Err(Verdict::undecided("no dequeue succeeded, so nothing was judged"));
    }
    let mut checks = vec![Check::of(DESCRIPTION.check, calls, result)];
    let finals = || calls.calls.iter().filter(|call| call.is_final);
    if queues.values().flatten().any(|call| call.is_final) {
        checks.push(Check::of(CheckName::Durable, calls, worst(&queues, keeps_all)));
    } else if finals().next().is_some() && finals().all(|call| call.kind != Kind::Ok) {
        let why = "no final read succeeded, so nothing was judged";
        checks.push(Check::of(CheckName::Durable, calls, Err(Verdict::undecided(why))));
    } else {
        checks.extend(durable::only_stale_reads(calls));
    }
    checks
}

/// Judges each queue. One that is undecided does not hide a violation in another.
fn worst(
    queues: &BTreeMap<&str, Vec<&Call>>,
    judge: fn(&str, &[&Call]) -> Result<(), Verdict>,
) -> Result<(), Verdict> {
    let found = queues.iter().filter_map(|(key, calls)| judge(key, calls).err());
    found.min_by_key(|verdict| !matches!(verdict, Verdict::Violated { .. })).map_or(Ok(()), Err)
}

fn name(key: &str) -> String {
    if key.is_empty() { "the queue".into() } else { format!("queue {key}") }
}

fn is_drain(call: &Call) -> bool {
    *call.asked == DRAIN
}

/// Checks that each acknowledged element came out, or is in the final read.
fn keeps_all(key: &str, calls: &[&Call]) -> Result<(), Verdict> {
    let of = |f| calls.iter().copied().filter(move |call| call.f == f);
    let acknowledged = || of(ENQUEUE).filter(|call| call.end.is_some());
    let Some(until) = acknowledged().filter_map(|call| call.end).max() else { return Ok(()) };
    let is_last = |call: &&Call| call.is_final && call.kind == Kind::Ok && until < call.begin;
    let read = of(Function::Read).rfind(is_last);
    let read = read.ok_or_else(|| durable::not_read(key, 0))?;
    let drained = of(Function::Read).filter(|call| is_drain(call)).chain([read]);
    let there = drained.filter_map(|call| call.answer.as_array()).flatten();
    let out: HashSet<&Value> = of(DEQUEUE).map(|call| &*call.answer).chain(there).collect();
    let missing: Vec<&Call> = acknowledged().filter(|call| !out.contains(&*call.asked)).collect();
    let unknown: Vec<&Call> = of(DEQUEUE).filter(|call| call.end.is_none()).collect();
    let Some(lost) = missing.get(unknown.len()) else { return Ok(()) };
    if let Some(drain) = of(Function::Read).find(|call| call.end.is_none()) {
        return Err(unless_drained(lost, drain));
    }
    let what = format!("{} was enqueued, never came out, and is gone.", text(&lost.asked));
    let calls = [&missing[..=unknown.len()], &unknown, &[read]].concat();
    Err(violated(&name(key), &what, &calls))
}

/// A final read counts as taking out all elements, until the queue is empty.
fn taken<'c>(calls: &[&'c Call]) -> Result<Vec<Dequeued<'c>>, Verdict> {
    let mut all = Vec::new();
    for (i, &call) in calls.iter().enumerate().filter(|(_, call)| call.kind == Kind::Ok) {
        if call.f == DEQUEUE {
            all.push(Dequeued { element: &call.answer, call, position: 0 });
        } else if call.f == Function::Read {
            let overlaps = || calls[..i].iter().any(|other| other.end > Some(call.begin));
            if !is_drain(call) && (i + 1 < calls.len() || overlaps()) {
                let process = call.process;
                return Err(Verdict::undecided(format!(
                    "process {process} at {}: a queue is read before its last operation",
                    call.begin
                )));
            }
            let elements = call.answer.as_array().into_iter().flatten().chain([&Value::Null]);
            all.extend(elements.enumerate().map(|(position, element)| Dequeued {
                element,
                call,
                position,
            }));
        }
    }
    Ok(all)
}

fn queue(key: &str, calls: &[&Call]) -> Result<(), Verdict> {
    let wrong = |element: &Value, what: &str, calls: &[&Call]| {
        Err(violated(&name(key), &format!("{} {what}.", text(element)), calls))
    };
    let of = |f| calls.iter().copied().filter(move |call| call.f == f);
    let added: HashMap<&Value, &Call> = of(ENQUEUE).map(|call| (&*call.asked, call)).collect();
    if added.len() < of(ENQUEUE).count() {
        return Err(Verdict::undecided("an element is enqueued twice; each has to be unique"));
    }
    let mut all = taken(calls)?;
    let mut out: HashMap<&Value, Dequeued<'_>> = HashMap::new();
    for &one in all.iter().filter(|one| !one.element.is_null()) {
        if added.get(one.element).is_none_or(|add| Some(add.begin) > one.call.end) {
            return wrong(one.element, "came out, but had not been enqueued", &[one.call]);
        }
        if let Some(first) = out.insert(one.element, one) {
            return wrong(one.element, "came out twice", &[first.call, one.call]);
        }
    }
    // What was enqueued before this operation has to come out first.
    let after = |one: &Dequeued<'_>| added.get(one.element).map_or(one.call.begin, |add| add.begin);
    all.sort_by_key(after);
    let mut acknowledged: Vec<&Call> = of(ENQUEUE).filter(|call| call.end.is_some()).collect();
    acknowledged.sort_by_key(|call| call.end);
    let mut acknowledged = acknowledged.into_iter().peekable();
    let unknown: Vec<&Call> = of(DEQUEUE).filter(|call| call.end.is_none()).collect();
    let drain = of(Function::Read).find(|call| call.end.is_none());
    let mut result = Ok(());
    let (mut missing, mut last) = (Vec::new(), None::<Dequeued<'_>>);
    for one in &all {
        while let Some(add) = acknowledged.next_if(|add| add.end < Some(after(one))) {
            match out.get(&*add.asked) {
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
            if let Some(drain) = drain.filter(|drain| Some(drain.begin) <= one.call.end) {
                result = Err(unless_drained(lost, drain));
                continue;
            }
            let calls = [&missing[..=excused], &unknown[..excused], &[own, one.call]].concat();
            return wrong(&lost.asked, "was enqueued, and never came out", &calls);
        }
    }
    result
}

fn unless_drained(lost: &Call, drain: &Call) -> Verdict {
    Verdict::undecided(format!(
        "{} never came out, unless by the drain of process {} at {}, whose result is unknown",
        shortened(text(&lost.asked)),
        drain.process,
        drain.begin
    ))
}

fn violated(object: &str, summary: &str, calls: &[&Call]) -> Verdict {
    Verdict::violated(object, summary, calls, describe)
}

pub(super) fn describe(call: &Call, answered: bool) -> String {
    let unknown = if answered { "" } else { " (unknown)" };
    let key = key_text(call);
    match call.f {
        ENQUEUE => format!("enqueue{key} + {}{unknown}", value_text(&call.asked)),
        DEQUEUE if call.kind != Kind::Ok => format!("dequeue{key}{unknown}"),
        DEQUEUE => format!("dequeue{key}: {}", value_text(&call.answer)),
        _ if *call.asked == DRAIN => format!("drain{key}: {}", value_text(&call.answer)),
        _ => call_text(call, answered),
    }
}
