//! The workload `set`: each element is a key of its own, and a read lists them.

use super::generator::{Call, Choices, Generator, Mix};
use super::requests::{self, Outcome};
use super::workload::{Description, Workload};
use crate::Result;
use crate::check::direct::{self, Contradiction};
use crate::check::operation::{Model, Object, Values};
use crate::check::state::{Action, State, Val};
use crate::check::{Budget, Check, Judgement, Watch, objects};
use crate::history::shape::{Format, text};
use crate::history::{self, Calls, Function};
use crate::system::{Extra, Operation, Request, Session};
use raftq_common::check::CheckName;
use std::time::Duration;

/// Adds elements to a set, and reads all of them.
#[derive(Debug)]
pub struct Set;

const DESCRIPTION: Description = Description {
    name: "set",
    key_prefix: 's',
    format: Format {
        functions: &[Function::Add, Function::Read],
        with_result: &[Function::Read],
        expected: |line| line.value_of(Function::Add).or(line.list_of_read()),
    },
    mix: &[(Function::Read, 1), (Function::Add, 9)],
    check: CheckName::of_workload("set"),
    advice: "See which node acknowledged the element below, and what happened to that node next.",
    local_reads: &[Extra::LocalRead, Extra::LocalList],
    ..Description::USUAL
};

impl Workload for Set {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn operations(&self, _: &Mix) -> Vec<Operation> {
        vec![Operation::Write, Operation::List]
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(|choices: &mut Choices<'_>| choices.call_with_value_for(Function::Add))
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        let prefix = format!("set/{}/", call.key);
        if call.f == Function::Read {
            return requests::list(session, prefix, limit, |pairs| {
                pairs.into_iter().map(|(_, value)| value).collect()
            });
        }
        let value = text(&call.value);
        requests::change(session, &Request::Write { key: prefix + &value, value }, call, limit)
    }

    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
        objects::judge(calls, &mut Self, budget, watch)
    }
}

impl Model<'_> for Set {
    fn initial(&self, _: Val) -> State {
        State::Set(Vec::new())
    }

    fn nouns(&self) -> (&'static str, &'static str) {
        ("set", "the set")
    }

    fn read_by(&self, _: Function) -> Operation {
        Operation::List
    }

    fn action(&mut self, call: &history::Call, values: &mut Values) -> Result<Action, String> {
        match call.f {
            Function::Add => Ok(Action::Put(values.number(&call.asked))),
            Function::Read => values.elements(call).map(|mut set| {
                set.sort_unstable();
                set.dedup();
                Action::ReadSet(set)
            }),
            other => Err(format!("a set has no `{}`", other.word())),
        }
    }

    fn direct_check(&self, objects: &[Object<'_>]) -> Option<Check> {
        Some(check(objects))
    }
}

/// Checks sets. It is a violation if an acknowledged element is missing, if an element was never
/// added, if an element was read and is missing later, or if two reads fork.
pub(crate) fn check(objects: &[Object<'_>]) -> Check {
    direct::check(DESCRIPTION.check, objects, |object| {
        direct::contents(object, |action| match action {
            Action::ReadSet(elements) => Some(elements),
            _ => None,
        })
        .or_else(|| fork(object))
    })
}

/// Finds two reads of a set of which neither contains the other.
fn fork<'o>(object: &'o Object<'o>) -> Contradiction<'o> {
    let reads = object.operations.iter().filter_map(|read| match &read.action {
        Action::ReadSet(elements) if read.judged => Some((elements, read)),
        _ => None,
    });
    let mut reads: Vec<_> = reads.collect();
    reads.sort_by_key(|(elements, _)| elements.len());
    let pair = reads.windows(2).find(|pair| {
        let mut larger = pair[1].0.iter();
        !pair[0].0.iter().all(|element| larger.any(|other| other == element))
    })?;
    let what = "each of two reads has an element that the other does not have";
    Some((what.into(), vec![pair[0].1, pair[1].1]))
}
