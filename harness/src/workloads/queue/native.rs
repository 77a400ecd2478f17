//! The workload `queue` for a system that has queues: one queue, by `enqueue` and `dequeue`.

use super::{DESCRIPTION, Queue};
use crate::Result;
use crate::check::{Budget, Judgement, Watch};
use crate::history::shape::{DEQUEUE, DRAIN, ENQUEUE};
use crate::history::{self, Calls, Function, Kind};
use crate::system::{Extra, Request, Response, Session};
use crate::workloads::requests::{self, Outcome};
use crate::workloads::{Call, Choices, Description, Generator, Keys, Mix, Workload};
use serde_json::{Value, json};
use std::time::Duration;

/// The key in the history.
const KEY: &str = "q";

/// Limit of the elements that a drain takes, in case the queue never becomes empty.
const DRAINED_MAX: usize = 100_000;

#[derive(Debug)]
pub(super) struct NativeQueue;

/// More dequeues keep the queue short, so that the drain at the end is quick.
const NATIVE: Description = Description {
    mix: &[(ENQUEUE, 4), (DEQUEUE, 5)],
    is_exclusive: true,
    local_reads: &[],
    ..DESCRIPTION
};

impl Workload for NativeQueue {
    fn description(&self) -> &'static Description {
        &NATIVE
    }

    fn extras(&self, _: &Mix) -> Vec<Extra> {
        vec![Extra::Enqueue, Extra::Dequeue]
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(|choices: &mut Choices<'_>| Call {
            key: KEY.into(),
            ..choices.call_with_value_for(ENQUEUE)
        })
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        if call.f == ENQUEUE {
            let request = Request::Extra(Extra::Enqueue, json!({ "value": call.value }));
            return requests::change(session, &request, call, limit);
        }
        let request = Request::Extra(Extra::Dequeue, json!({}));
        let mut dequeue = || {
            requests::exchange(session, &request, call, limit, |response| match response {
                Response::Value(element) => Ok(Outcome::ok(element.into())),
                _ => Err("`dequeue` needs `value`"),
            })
        };
        if call.f == DEQUEUE {
            return dequeue();
        }
        // Each dequeue of a drain has the whole limit. One that fails loses what was taken so far.
        let mut taken = Vec::new();
        while taken.len() < DRAINED_MAX {
            match dequeue() {
                Outcome { kind: Kind::Ok, value: Value::Null, .. } => {
                    return Outcome::ok(taken.into());
                }
                Outcome { kind: Kind::Ok, value, .. } => taken.push(value),
                failed if taken.is_empty() => return failed,
                failed => return Outcome { kind: Kind::Info, ..failed },
            }
        }
        Outcome::unknown(&call.value, "the queue did not become empty")
    }

    fn final_calls(&self, _: &Keys) -> Vec<Call> {
        vec![Call { f: Function::Read, key: KEY.into(), value: DRAIN.into() }]
    }

    fn describe(&self, call: &history::Call, answered: bool) -> String {
        Queue.describe(call, answered)
    }

    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
        Queue.check(calls, budget, watch)
    }
}
