//! The workload `counter`: a sum in each key, changed by compare-and-set.

use super::generator::{Call, Choices, Generator, Mix};
use super::requests::{self, Outcome};
use super::workload::{Description, Workload};
use crate::Result;
use crate::check::operation::{Model, Object, Values};
use crate::check::state::{Action, State, Val};
use crate::check::{Budget, Check, Judgement, Watch, direct, objects};
use crate::history::shape::Format;
use crate::history::{self, Calls, Function, Kind};
use crate::system::{Extra, Operation, Session};
use raftq_common::check::CheckName;
use serde_json::{Value, json};
use std::time::Duration;

/// Adds to and reads a counter per key.
#[derive(Debug)]
pub struct Counter;

const DESCRIPTION: Description = Description {
    name: "counter",
    key_prefix: 'c',
    format: Format {
        functions: &[Function::Add, Function::Read],
        with_result: &[Function::Read],
        expected: |line| {
            let has_sum = matches!(
                (line.kind, line.f),
                (Kind::Invoke, Function::Add) | (Kind::Ok, Function::Read)
            );
            (has_sum && !line.value.is_i64()).then_some("an integer")
        },
    },
    mix: &[(Function::Read, 1), (Function::Add, 1)],
    check: CheckName::of_workload("counter"),
    advice: "An addition was lost or applied twice: see the elections and restarts before the \
             read.",
    local_reads: &[Extra::LocalRead],
    is_hunted: false,
    ..Description::USUAL
};

impl Workload for Counter {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn operations(&self, _: &Mix) -> Vec<Operation> {
        vec![Operation::Read, Operation::Cas, Operation::Create]
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(|choices: &mut Choices<'_>| {
            let (f, key) = choices.operation();
            let value =
                if f == Function::Add { json!(choices.rng.i64(-2..=5)) } else { Value::Null };
            Call { f, key, value }
        })
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        if let Some(more) = call.value.as_i64() {
            return requests::update(session, call, limit, |sum: &mut i64| *sum += more);
        }
        requests::read(session, call.key.clone(), limit, |sum| {
            requests::json_of(sum.or(Some("0".into())))
        })
    }

    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
        objects::judge(calls, &mut Self, budget, watch)
    }
}

impl Model<'_> for Counter {
    fn initial(&self, _: Val) -> State {
        State::Sum(0)
    }

    fn nouns(&self) -> (&'static str, &'static str) {
        ("key", "the counter")
    }

    fn action(&mut self, call: &history::Call, _: &mut Values) -> Result<Action, String> {
        let adds = call.f == Function::Add;
        let value = if adds { &call.asked } else { &call.answer };
        let value = value.as_i64().ok_or("a sum that is no number")?;
        Ok(if adds { Action::Add(value) } else { Action::ReadSum(value) })
    }

    fn direct_check(&self, objects: &[Object<'_>]) -> Option<Check> {
        // The sum is at least what was certainly added by then, and at most what may have been.
        Some(direct::check(DESCRIPTION.check, objects, |it| direct::impossible_sum(it, |_| true)))
    }
}
