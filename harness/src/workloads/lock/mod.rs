//! The workload `lock`: locks that are held under a lease.

mod checker;

use super::generator::{Call, Choices, Generator, Mix};
use super::keys::Keys;
use super::requests::{self, Outcome};
use super::workload::{Description, Durability, Workload};
use crate::Result;
use crate::check::{Budget, Judgement, Watch};
use crate::clock::Deadline;
use crate::history::shape::{self, Format};
use crate::history::{self, Calls, Function, Kind};
use crate::system::{Extra, Request, Session};
use raftq_common::check::CheckName;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// Takes a lock, with a new lease.
const ACQUIRE: Function = Function::of_workload("acquire");

/// Extends a lease.
const RENEW: Function = Function::of_workload("renew");

/// Ends a lease, and so frees its lock.
const RELEASE: Function = Function::of_workload("release");

/// The value of each operation.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Lease {
    /// Its number, which no other lease has.
    lease: u64,
    /// How long it lasts without a renewal.
    ttl_ms: u64,
}

/// Acquires, renews and releases locks that have a lease.
#[derive(Debug)]
pub struct Lock;

const DESCRIPTION: Description = Description {
    name: "lock",
    key_prefix: 'l',
    format: Format {
        functions: &[ACQUIRE, RENEW, RELEASE],
        with_result: &[],
        expected: |line| {
            let is_wrong = line.kind == Kind::Invoke && shape::of::<Lease>(line.value).is_none();
            is_wrong.then_some(r#"{"lease": NUMBER, "ttl_ms": NUMBER}"#)
        },
    },
    mix: &[(RENEW, 3), (RELEASE, 1)],
    is_exclusive: true,
    check: CheckName::of_workload("lock"),
    advice: "See which node led when the lease ended; a former leader may have revoked it.",
    durability: Durability::NoData,
    needs_true_clocks: true,
    ..Description::USUAL
};

impl Workload for Lock {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn extras(&self, _: &Mix) -> Vec<Extra> {
        vec![Extra::Grant, Extra::Lock, Extra::Renew, Extra::Revoke]
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(Holder(None))
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        let deadline = Deadline::after(limit);
        let mut asked = call.value.clone();
        asked["key"] = format!("lock/{}", call.key).into();
        let mut send = |extra| {
            let left = deadline.left().max(Duration::from_millis(1));
            requests::change(session, &Request::Extra(extra, asked.clone()), call, left)
        };
        match call.f {
            RENEW => send(Extra::Renew),
            RELEASE => send(Extra::Revoke),
            ACQUIRE => match send(Extra::Grant) {
                Outcome { kind: Kind::Ok, done: true, .. } => send(Extra::Lock),
                other => Outcome::not_done(&call.value, other.error.unwrap_or("no lease".into())),
            },
            other => unreachable!("{other:?} is not in the mix"),
        }
    }

    fn final_calls(&self, _: &Keys) -> Vec<Call> {
        Vec::new()
    }

    fn describe(&self, call: &history::Call, answered: bool) -> String {
        checker::describe(call, answered)
    }

    fn check(&self, calls: &Calls, _: Budget, _: Watch<'_>) -> Result<Judgement> {
        Ok(Judgement::of(calls, vec![checker::check(calls)]))
    }
}

/// The operation by which a client has acquired its lock. A lease whose release fails is left to
/// expire.
struct Holder(Option<Call>);

impl Generator for Holder {
    fn call(&mut self, choices: &mut Choices<'_>) -> Call {
        let (f, key) = choices.operation();
        if let Some(held) = if f == RELEASE { self.0.take() } else { self.0.clone() } {
            return Call { f, ..held };
        }
        let lease = (choices.client + 1) * 1_000_000_000 + choices.serial();
        Call { f: ACQUIRE, key, value: json!(Lease { lease, ttl_ms: 3000 }) }
    }

    fn answered(&mut self, _: &Keys, call: &Call, _: &Value, done: bool) {
        if (call.f, done) == (ACQUIRE, true) {
            self.0 = Some(call.clone());
        } else if (call.f, done) == (RENEW, false) {
            self.0 = None;
        }
    }
}
