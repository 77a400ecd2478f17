//! The calls of workloads that need the `extras` of an adapter.

use super::{Outcome, simple};
use crate::clock::Deadline;
use crate::history::shape::{self, Change, Step, text};
use crate::history::{Function, Kind};
use crate::system::{Answer, Extra, Request, Session};
use crate::workload::Call;
use serde_json::{Value, json};
use std::time::Duration;

/// The beginning of the keys that are watched.
const WATCHED: &str = "watch/";

/// Makes a request. `result` converts its answer to the value in the history.
fn ask(
    session: &mut dyn Session,
    request: &Request,
    call: &Call,
    limit: Duration,
    result: impl FnOnce(Answer) -> Result<Value, &'static str>,
) -> Outcome {
    let outcome = match session.call(request, limit) {
        Ok(Answer::Refused) if call.f == Function::Remove => Outcome::refused(Value::Null),
        Ok(Answer::Refused) => Outcome::not_done(&call.value, "refused"),
        Ok(answer) => {
            result(answer).map_or_else(|why| Outcome::unknown(&call.value, why), Outcome::ok)
        }
        Err(failure) => Outcome::failed(&call.value, failure),
    };
    match outcome.kind {
        Kind::Info if request.only_reads() => Outcome { kind: Kind::Fail, ..outcome },
        _ => outcome,
    }
}

pub(super) fn txn(session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
    const NEEDS: &str = "`data` of `txn` needs one entry for each step, and a list for each read";
    let steps: Vec<Step> = shape::of(&call.value).expect("the generator has written it");
    let named = |Step(f, key, value): &Step| {
        let key = format!("txn/{}", text(key));
        json!({ "f": f, "key": key, "value": value, "id": value })
    };
    let asked = json!({ "steps": steps.iter().map(named).collect::<Value>() });
    let answered = |(Step(f, key, value), read): (&Step, Value)| match f {
        Function::Read if !read.is_array() => Err(NEEDS),
        Function::Read => Ok(json!([f, key, read])),
        _ => Ok(json!([f, key, value])),
    };
    ask(session, &Request::Extra(Extra::Txn, asked), call, limit, |answer| match answer {
        Answer::Data(Value::Array(all)) if all.len() == steps.len() => {
            steps.iter().zip(all).map(answered).collect()
        }
        _ => Err(NEEDS),
    })
}

pub(super) fn watch(session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
    const NEEDS: &str = "`data` of `watch` needs a list of [revision, key, value]";
    let mut asked = call.value.clone();
    asked["prefix"] = WATCHED.into();
    ask(session, &Request::Extra(Extra::Watch, asked), call, limit, |answer| {
        let Answer::Data(data) = answer else { return Err(NEEDS) };
        let events: Vec<Change> = shape::of(&data).ok_or(NEEDS)?;
        if events.iter().map(|event| event.0).max() < call.value["until"].as_u64() {
            return Err("the watch did not reach the last acknowledged change");
        }
        let short = |Change(at, key, value): &Change| {
            json!([at, key.strip_prefix(WATCHED).unwrap_or(key), value])
        };
        Ok(events.iter().map(short).collect())
    })
}

pub(super) fn versioned(session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
    let (extra, name, value) = match call.f {
        Function::Read => (Extra::ReadAt, "revision", &call.value["at"]),
        Function::Compact => (Extra::CompactAt, "revision", &call.value),
        _ => (Extra::Change, "value", &call.value),
    };
    let asked = json!({ "key": format!("{WATCHED}{}", call.key), name: value });
    ask(session, &Request::Extra(extra, asked), call, limit, |answer| match (extra, answer) {
        (Extra::ReadAt, Answer::Value(value)) => Ok(value.into()),
        (Extra::CompactAt, Answer::Done) => Ok(Value::Null),
        (Extra::Change, Answer::Data(revision)) if revision.is_u64() => Ok(revision),
        _ => Err("`change` needs a revision as `data`, `read_at` a `value`, and `compact_at` `is`"),
    })
}

pub(super) fn lock(session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
    let deadline = Deadline::after(limit);
    let mut asked = call.value.clone();
    asked["key"] = format!("lock/{}", call.key).into();
    let mut make = |extra| {
        let left = deadline.left().max(Duration::from_millis(1));
        simple(session, &Request::Extra(extra, asked.clone()), call, left)
    };
    match call.f {
        Function::Renew => make(Extra::Renew),
        Function::Release => make(Extra::Revoke),
        _ => match make(Extra::Grant) {
            Outcome { kind: Kind::Ok, done: true, .. } => make(Extra::Lock),
            other => Outcome::not_done(&call.value, other.error.unwrap_or("no lease".into())),
        },
    }
}
