//! Sends the requests of an operation, and derives its result from their responses.
//!
//! An update is a read and a compare-and-set, repeated until the compare-and-set succeeds. If the
//! result of a compare-and-set is unknown, so is that of the operation. Then it must not be
//! repeated, because a second attempt could apply the change twice. Before that, the operation
//! certainly had no effect.

use super::generator::Call;
use crate::clock::Deadline;
use crate::history::Kind;
use crate::system::{Failure, Promise, Request, Response, Session};
use serde_json::Value;
use std::time::Duration;

/// The result of an operation.
#[derive(Debug, Clone, PartialEq)]
pub struct Outcome {
    /// Whether the operation was answered, certainly had no effect, or has an unknown result.
    pub kind: Kind,
    /// The value that the history records for the end of the operation.
    pub value: Value,
    /// Whether the condition of the operation held.
    pub done: bool,
    /// The reason why it was not answered.
    pub error: Option<String>,
    /// What the system promises for this response, if that differs from its promise for the
    /// operation.
    pub promise: Option<Promise>,
}

impl Outcome {
    pub(super) fn ok(value: Value) -> Self {
        Self { kind: Kind::Ok, value, done: true, error: None, promise: None }
    }

    pub(super) fn refused(value: Value) -> Self {
        Self { done: false, ..Self::ok(value) }
    }

    pub(super) fn not_done(value: &Value, why: impl Into<String>) -> Self {
        Self { kind: Kind::Fail, error: Some(why.into()), ..Self::ok(value.clone()) }
    }

    pub(super) fn unknown(value: &Value, why: impl Into<String>) -> Self {
        Self { kind: Kind::Info, ..Self::not_done(value, why) }
    }

    fn failed(value: &Value, failure: Failure) -> Self {
        match failure {
            Failure::NotDone(why) => Self::not_done(value, why),
            Failure::Unknown(why) => Self::unknown(value, why),
        }
    }
}

/// Sends a request that is done or refused.
pub(super) fn change(
    session: &mut dyn Session,
    request: &Request,
    call: &Call,
    limit: Duration,
) -> Outcome {
    match session.call(request, limit) {
        Ok(Response::Done) => Outcome::ok(call.value.clone()),
        Ok(Response::Refused) => Outcome::refused(call.value.clone()),
        Ok(other) => {
            Outcome::unknown(&call.value, format!("a response to another call: {other:?}"))
        }
        Err(failure) => Outcome::failed(&call.value, failure),
    }
}

/// Reads a key. `value` converts its text, if it has one, for the history.
pub(super) fn read(
    session: &mut dyn Session,
    key: String,
    limit: Duration,
    value: impl FnOnce(Option<String>) -> Value,
) -> Outcome {
    match session.call(&Request::Read { key }, limit) {
        Ok(Response::Value(found)) => Outcome::ok(value(found)),
        Ok(other) => Outcome::not_done(&Value::Null, format!("no value: {other:?}")),
        // A read has no effect, so even an unknown result counts as "not done".
        Err(Failure::NotDone(why) | Failure::Unknown(why)) => Outcome::not_done(&Value::Null, why),
    }
}

/// Lists the keys with a prefix. `value` converts them and their values for the history.
pub(super) fn list(
    session: &mut dyn Session,
    prefix: String,
    limit: Duration,
    value: impl FnOnce(Vec<(String, String)>) -> Value,
) -> Outcome {
    match session.call(&Request::List { prefix }, limit) {
        Ok(Response::Listing(pairs)) => Outcome::ok(value(pairs)),
        Ok(other) => Outcome::not_done(&Value::Null, format!("no listing: {other:?}")),
        Err(Failure::NotDone(why) | Failure::Unknown(why)) => Outcome::not_done(&Value::Null, why),
    }
}

/// The JSON in a key, or its text if that is not JSON.
pub(super) fn json_of(value: Option<String>) -> Value {
    value.map_or(Value::Null, |text| serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

/// Reads the JSON in a key, edits it, and sets it if it has not changed meanwhile. Repeats this
/// until `limit`.
pub(super) fn update<T: Default + serde::Serialize + serde::de::DeserializeOwned>(
    session: &mut dyn Session,
    call: &Call,
    limit: Duration,
    mut edit: impl FnMut(&mut T),
) -> Outcome {
    let (deadline, key) = (Deadline::after(limit), || call.key.clone());
    let not_done = |why: String| Outcome::not_done(&call.value, why);
    while !deadline.passed() {
        let before = match session.call(&Request::Read { key: key() }, deadline.left()) {
            Ok(Response::Value(before)) => before,
            Ok(other) => return not_done(format!("no value: {other:?}")),
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => return not_done(why),
        };
        let mut value = match before.as_deref().map(|text| (text, serde_json::from_str(text))) {
            None => T::default(),
            Some((_, Ok(value))) => value,
            Some((text, Err(e))) => return not_done(format!("the key holds {text:?}: {e}")),
        };
        edit(&mut value);
        let to = serde_json::json!(value).to_string();
        let request = match before {
            Some(from) => Request::Cas { key: key(), from, to },
            None => Request::Create { key: key(), value: to },
        };
        match session.call(&request, deadline.left().max(Duration::from_millis(1))) {
            Ok(Response::Refused) => {}
            Ok(Response::Done) => return Outcome::ok(call.value.clone()),
            Ok(other) => return Outcome::unknown(&call.value, format!("no response: {other:?}")),
            Err(failure) => return Outcome::failed(&call.value, failure),
        }
    }
    not_done("other clients were faster until the time was over".into())
}

/// Sends a request whose response has data. `result` converts the response for the history.
pub(super) fn exchange(
    session: &mut dyn Session,
    request: &Request,
    call: &Call,
    limit: Duration,
    result: impl FnOnce(Response) -> Result<Outcome, &'static str>,
) -> Outcome {
    let outcome = match session.call(request, limit) {
        Ok(answer) => result(answer).unwrap_or_else(|why| Outcome::unknown(&call.value, why)),
        Err(failure) => Outcome::failed(&call.value, failure),
    };
    match outcome.kind {
        Kind::Info if request.only_reads() => Outcome { kind: Kind::Fail, ..outcome },
        _ => outcome,
    }
}
