//! The workload `register`: reads, writes and compare-and-sets on single keys.

mod once;

use super::generator::{Call, Choices, Generator, Mix};
use super::keys::Keys;
use super::requests::{self, Outcome};
use super::workload::{Description, Workload};
use crate::Result;
use crate::check::operation::{Model, Object, Values, is_refused};
use crate::check::state::{Action, State, Val};
use crate::check::{Budget, Check, Judgement, Watch, direct, objects};
use crate::history::Function::{self, Cas, Read, Remove, Write};
use crate::history::shape::{Format, text};
use crate::history::{self, Calls, Kind};
use crate::system::{Extra, Operation, Request, Session};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Duration;

pub use once::WrittenOnce;

/// Reads, writes and compare-and-sets per key.
#[derive(Debug)]
pub struct Register;

const DESCRIPTION: Description = Description {
    name: "register",
    key_prefix: 'r',
    format: Format {
        functions: &[Read, Write, Cas, Remove],
        with_result: &[Read],
        expected: |line| {
            let is_pair = line.value.as_array().is_some_and(|pair| pair.len() == 2);
            let is_cas = (line.kind, line.f) == (Kind::Invoke, Cas);
            (is_cas && !is_pair).then_some("[from, to]").or(line.value_of(Write))
        },
    },
    mix: &[(Read, 4), (Write, 4), (Cas, 2), (Remove, 0)],
    local_reads: &[Extra::LocalRead],
    ..Description::USUAL
};

impl Workload for Register {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn operations(&self, mix: &Mix) -> Vec<Operation> {
        let has = |f: Function| mix.iter().any(|(other, weight)| *other == f && *weight > 0);
        let mut all = vec![Operation::Read, Operation::Write];
        all.extend([Operation::Cas, Operation::Create].into_iter().filter(|_| has(Cas)));
        all.extend(has(Remove).then_some(Operation::Remove));
        all
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(LastSeen::default())
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        let key = call.key.clone();
        let request = match (call.f, &call.value[0]) {
            (Read, _) => return requests::read(session, key, limit, Value::from),
            (Write, _) => Request::Write { key, value: text(&call.value) },
            (Remove, _) => Request::Remove { key },
            (Cas, Value::Null) => Request::Create { key, value: text(&call.value[1]) },
            (Cas, from) => Request::Cas { key, from: text(from), to: text(&call.value[1]) },
            (other, _) => unreachable!("{other:?} is not in the mix"),
        };
        requests::change(session, &request, call, limit)
    }

    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
        let model: &mut dyn Model<'_> = if calls.are_texts { &mut Texts } else { &mut Self };
        objects::judge(calls, model, budget, watch)
    }
}

/// The value that a client last saw in each key, for a compare-and-set that can succeed.
#[derive(Default)]
struct LastSeen(HashMap<String, Value>);

impl Generator for LastSeen {
    fn call(&mut self, choices: &mut Choices<'_>) -> Call {
        let mut call = choices.call_with_value_for(Write);
        if call.f == Cas {
            call.value = json!([self.0.get(&call.key), choices.unique()]);
        }
        call
    }

    fn answered(&mut self, _: &Keys, call: &Call, value: &Value, done: bool) {
        // A long run has a few thousand keys at most, and old keys are not used again.
        if self.0.len() > 10_000 {
            self.0.clear();
        }
        if done {
            self.0.insert(call.key.clone(), if call.f == Cas { &value[1] } else { value }.clone());
        }
    }
}

impl Model<'_> for Register {
    fn initial(&self, value: Val) -> State {
        State::Value(value)
    }

    fn nouns(&self) -> (&'static str, &'static str) {
        ("key", "the register")
    }

    fn action(&mut self, call: &history::Call, values: &mut Values) -> Result<Action, String> {
        Ok(match call.f {
            Read => Action::Read(values.val(&call.answer)),
            Cas => {
                let (from, to) = (values.val(&call.asked[0]), values.val(&call.asked[1]));
                if is_refused(call) { Action::IsNot(from) } else { Action::Cas(from, to) }
            }
            Remove if is_refused(call) => Action::Read(None),
            Remove if values.may_be_absent(call) => Action::Remove,
            Remove => Action::Write(None),
            // Writing null removes the value, and works even if there is none.
            Write => values.val(&call.asked).map_or(Action::Remove, |it| Action::Write(Some(it))),
            other => return Err(format!("a register has no `{}`", other.word())),
        })
    }

    fn direct_check(&self, objects: &[Object<'_>]) -> Option<Check> {
        direct::stale_reads(objects)
    }
}

/// Registers of texts that can be appended to, as in Jepsen's key-value tests.
struct Texts;

impl Model<'_> for Texts {
    fn initial(&self, _: Val) -> State {
        State::Text(String::new())
    }

    fn nouns(&self) -> (&'static str, &'static str) {
        Register.nouns()
    }

    fn action(&mut self, call: &history::Call, _: &mut Values) -> Result<Action, String> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        Ok(match call.f {
            Read => Action::ReadText(text(&call.answer)),
            Function::Append => Action::AddText(text(&call.asked)),
            Write => Action::PutText(text(&call.asked)),
            other => return Err(format!("a text has no `{}`", other.word())),
        })
    }

    fn direct_check(&self, objects: &[Object<'_>]) -> Option<Check> {
        direct::stale_reads(objects)
    }
}
