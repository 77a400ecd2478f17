//! The workload `queue`: a list in each key, changed at both ends by compare-and-set.

mod checker;
mod native;

use super::generator::{Call, Choices, Generator, Mix};
use super::requests::{self, Outcome};
use super::workload::{Description, Workload};
use crate::Result;
use crate::check::{Budget, Judgement, Watch};
use crate::history::shape::{DEQUEUE, ENQUEUE, Format};
use crate::history::{self, Calls, Function, Kind};
use crate::system::{Extra, Operation, Session};
use raftq_common::check::CheckName;
use serde_json::Value;
use std::collections::VecDeque;
use std::time::Duration;

/// Adds elements to queues, and takes them out.
#[derive(Debug)]
pub struct Queue;

const DESCRIPTION: Description = Description {
    name: "queue",
    key_prefix: 'q',
    format: Format {
        functions: &[ENQUEUE, DEQUEUE, Function::Read],
        with_result: &[DEQUEUE, Function::Read],
        expected: |line| line.value_of(ENQUEUE).or(line.list_of_read()),
    },
    mix: &[(ENQUEUE, 1), (DEQUEUE, 1)],
    check: CheckName::of_workload("queue"),
    advice: "See the operations on the element below, and whether the leader changed between them.",
    local_reads: &[Extra::LocalRead],
    ..Description::USUAL
};

impl Workload for Queue {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn operations(&self, _: &Mix) -> Vec<Operation> {
        vec![Operation::Read, Operation::Cas, Operation::Create]
    }

    fn native(&self) -> Option<&'static dyn Workload> {
        Some(&native::NativeQueue)
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(|choices: &mut Choices<'_>| choices.call_with_value_for(ENQUEUE))
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        if call.f == Function::Read {
            return requests::read(session, call.key.clone(), limit, requests::json_of);
        }
        let mut value = call.value.clone();
        // An empty queue is written again, too, which proves that the read was not stale.
        let outcome = requests::update(session, call, limit, |queue: &mut VecDeque<Value>| {
            if call.f == ENQUEUE {
                queue.push_back(call.value.clone());
            } else {
                value = queue.pop_front().unwrap_or_default();
            }
        });
        if outcome.kind == Kind::Ok { Outcome::ok(value) } else { outcome }
    }

    fn describe(&self, call: &history::Call, answered: bool) -> String {
        checker::describe(call, answered)
    }

    fn check(&self, calls: &Calls, _: Budget, _: Watch<'_>) -> Result<Judgement> {
        Ok(Judgement::of(calls, checker::checks(calls)))
    }
}
