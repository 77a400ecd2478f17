//! One logical call: the requests that it makes to the system, and the result that follows from
//! their answers.
//!
//! An append or an addition is a read and a compare-and-set, repeated until the compare-and-set
//! succeeds. If the result of a compare-and-set is unknown, so is that of the call. Then it must
//! not be repeated, because a second attempt could apply the change twice. Before that, the call
//! certainly had no effect.

mod extras;

use crate::clock::{now, since};
use crate::history::shape::text;
use crate::history::{Function, Kind, Workload};
use crate::system::{Answer, Failure, Promise, Request, Session};
use crate::workload::Call;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

/// The result of a call.
#[derive(Debug, Clone, PartialEq)]
pub struct Outcome {
    /// Whether the call was answered, certainly had no effect, or has an unknown result.
    pub kind: Kind,
    /// The value that the history records for the end of the call.
    pub value: Value,
    /// Whether the condition of the call held.
    pub done: bool,
    /// The reason why it was not answered.
    pub error: Option<String>,
    /// What the system promises for this answer, if that differs from its promise for the
    /// operation.
    pub promise: Option<Promise>,
}

impl Outcome {
    fn ok(value: Value) -> Self {
        Self { kind: Kind::Ok, value, done: true, error: None, promise: None }
    }

    fn refused(value: Value) -> Self {
        Self { done: false, ..Self::ok(value) }
    }

    fn not_done(value: &Value, why: impl Into<String>) -> Self {
        Self { kind: Kind::Fail, error: Some(why.into()), ..Self::ok(value.clone()) }
    }

    fn unknown(value: &Value, why: impl Into<String>) -> Self {
        Self { kind: Kind::Info, ..Self::not_done(value, why) }
    }

    fn failed(value: &Value, failure: Failure) -> Self {
        match failure {
            Failure::NotDone(why) => Self::not_done(value, why),
            Failure::Unknown(why) => Self::unknown(value, why),
        }
    }
}

/// Makes the call. Returns after about `limit` at the latest.
pub fn perform(
    session: &mut dyn Session,
    workload: Workload,
    call: &Call,
    limit: Duration,
) -> Outcome {
    let outcome = requests(session, workload, call, limit);
    let promise = session.promise().filter(|_| outcome.kind == Kind::Ok);
    Outcome { promise, ..outcome }
}

fn requests(
    session: &mut dyn Session,
    workload: Workload,
    call: &Call,
    limit: Duration,
) -> Outcome {
    let key = || call.key.clone();
    match (workload, call.f) {
        (Workload::Register, Function::Cas) => cas(session, call, limit),
        (Workload::Register, Function::Write) => {
            let value = text(&call.value);
            simple(session, &Request::Write { key: key(), value }, call, limit)
        }
        (Workload::Register, Function::Remove) => {
            simple(session, &Request::Remove { key: key() }, call, limit)
        }
        (Workload::Register, _) => {
            read(session, key(), limit, |value| value.map_or(Value::Null, Value::String))
        }
        (Workload::Txn, _) => extras::txn(session, call, limit),
        (Workload::Watch, Function::Watch) => extras::watch(session, call, limit),
        (Workload::Watch, _) => extras::versioned(session, call, limit),
        (Workload::Lock, _) => extras::lock(session, call, limit),
        (Workload::Queue, Function::Dequeue) => dequeue(session, call, limit),
        (Workload::Append, Function::Append) | (Workload::Queue, Function::Enqueue) => {
            update(session, call, limit, |list| {
                let mut list = list.map_or(Ok(Vec::new()), |text| parse::<Vec<Value>>(&text))?;
                list.push(call.value.clone());
                Ok(json!(list).to_string())
            })
        }
        (Workload::Counter, Function::Add) => update(session, call, limit, |sum| {
            let sum = sum.map_or(Ok(0), |text| parse::<i64>(&text))?;
            Ok((sum + call.value.as_i64().unwrap_or(0)).to_string())
        }),
        (Workload::Append | Workload::Queue, _) => read(session, key(), limit, json_of),
        (Workload::Counter, _) => {
            read(session, key(), limit, |value| value.map_or(json!(0), |text| json_of(Some(text))))
        }
        (Workload::Set, Function::Add) => {
            let value = text(&call.value);
            let key = format!("set/{}/{value}", call.key);
            simple(session, &Request::Write { key, value }, call, limit)
        }
        (Workload::Set, _) => elements(session, &call.key, limit),
        (Workload::Files, _) => files(session, call, limit),
    }
}

fn json_of(value: Option<String>) -> Value {
    value.map_or(Value::Null, |text| serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

fn parse<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|e| format!("the key holds {text:?}: {e}"))
}

fn simple(session: &mut dyn Session, request: &Request, call: &Call, limit: Duration) -> Outcome {
    match session.call(request, limit) {
        Ok(Answer::Done) => Outcome::ok(call.value.clone()),
        Ok(Answer::Refused) => Outcome::refused(call.value.clone()),
        Ok(other) => Outcome::unknown(&call.value, format!("an answer to another call: {other:?}")),
        Err(failure) => Outcome::failed(&call.value, failure),
    }
}

fn read(
    session: &mut dyn Session,
    key: String,
    limit: Duration,
    value: impl FnOnce(Option<String>) -> Value,
) -> Outcome {
    match session.call(&Request::Read { key }, limit) {
        Ok(Answer::Value(found)) => Outcome::ok(value(found)),
        Ok(other) => Outcome::not_done(&Value::Null, format!("no value: {other:?}")),
        // A read has no effect, so even an unknown result counts as "not done".
        Err(Failure::NotDone(why) | Failure::Unknown(why)) => Outcome::not_done(&Value::Null, why),
    }
}

fn cas(session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
    let to = text(&call.value[1]);
    let request = match &call.value[0] {
        Value::Null => Request::Create { key: call.key.clone(), value: to },
        from => Request::Cas { key: call.key.clone(), from: text(from), to },
    };
    simple(session, &request, call, limit)
}

/// Reads a value, changes it, and sets it if it has not changed meanwhile. Repeats this until
/// `limit`.
fn update(
    session: &mut dyn Session,
    call: &Call,
    limit: Duration,
    mut change: impl FnMut(Option<String>) -> Result<String, String>,
) -> Outcome {
    let start = now();
    let key = || call.key.clone();
    loop {
        let left = limit.saturating_sub(since(start));
        if left.is_zero() {
            return Outcome::not_done(
                &call.value,
                "other clients were faster until the time was over",
            );
        }
        let before = match session.call(&Request::Read { key: key() }, left) {
            Ok(Answer::Value(before)) => before,
            Ok(other) => return Outcome::not_done(&call.value, format!("no value: {other:?}")),
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => {
                return Outcome::not_done(&call.value, why);
            }
        };
        let to = match change(before.clone()) {
            Ok(to) => to,
            Err(why) => return Outcome::not_done(&call.value, why),
        };
        let request = match before {
            Some(from) => Request::Cas { key: key(), from, to },
            None => Request::Create { key: key(), value: to },
        };
        let left = limit.saturating_sub(since(start)).max(Duration::from_millis(1));
        match session.call(&request, left) {
            Ok(Answer::Refused) => {}
            Ok(Answer::Done) => return Outcome::ok(call.value.clone()),
            Ok(other) => return Outcome::unknown(&call.value, format!("no answer: {other:?}")),
            Err(failure) => return Outcome::failed(&call.value, failure),
        }
    }
}

/// An empty queue is written again, too, which proves that the read was not stale.
fn dequeue(session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
    let mut value = Value::Null;
    let outcome = update(session, call, limit, |list| {
        let mut list = list.map_or(Ok(Vec::new()), |text| parse::<Vec<Value>>(&text))?.into_iter();
        value = list.next().unwrap_or_default();
        Ok(json!(list.as_slice()).to_string())
    });
    if outcome.kind == Kind::Ok { Outcome::ok(value) } else { outcome }
}

fn elements(session: &mut dyn Session, key: &str, limit: Duration) -> Outcome {
    match session.call(&Request::List { prefix: format!("set/{key}/") }, limit) {
        Ok(Answer::Listing(pairs)) => {
            Outcome::ok(pairs.into_iter().map(|(_, value)| Value::String(value)).collect())
        }
        Ok(other) => Outcome::not_done(&Value::Null, format!("no listing: {other:?}")),
        Err(Failure::NotDone(why) | Failure::Unknown(why)) => Outcome::not_done(&Value::Null, why),
    }
}

/// Directory `d` is the key `tree/d/`, and file `d/f` is the key `tree/d/f`.
fn files(session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
    let file = format!("tree/{}", call.key);
    let directory = format!("{file}/");
    match call.f {
        Function::Make => {
            let request = Request::Create { key: directory, value: String::new() };
            simple(session, &request, call, limit)
        }
        Function::Write => {
            let request = Request::Write { key: file, value: text(&call.value) };
            simple(session, &request, call, limit)
        }
        Function::Remove => simple(session, &Request::Remove { key: file }, call, limit),
        Function::List => list(session, &directory, limit),
        _ => read(session, file, limit, |value| value.map_or(Value::Null, Value::String)),
    }
}

fn list(session: &mut dyn Session, directory: &str, limit: Duration) -> Outcome {
    match session.call(&Request::List { prefix: directory.to_owned() }, limit) {
        Ok(Answer::Listing(pairs)) => {
            let is_there = pairs.iter().any(|(key, _)| key == directory);
            let names = pairs.iter().filter_map(|(key, _)| key.strip_prefix(directory));
            // For a path in a subdirectory, only its first part is in this directory.
            let names = names.filter_map(|rest| rest.split('/').next());
            let names: BTreeSet<&str> = names.filter(|name| !name.is_empty()).collect();
            Outcome::ok(if is_there { json!(names) } else { Value::Null })
        }
        Ok(other) => Outcome::not_done(&Value::Null, format!("no listing: {other:?}")),
        Err(Failure::NotDone(why) | Failure::Unknown(why)) => Outcome::not_done(&Value::Null, why),
    }
}

#[cfg(test)]
mod tests;
