//! The workload `txn`: transactions that read several lists and append to them.

mod checker;

use super::generator::{Call, Choices, Generator, Mix};
use super::keys::Keys;
use super::requests::{self, Outcome};
use super::workload::{Description, Setting, Unit, Workload};
use crate::Result;
use crate::check::{Budget, Judgement, Watch};
use crate::history::Function::{self, Append, Read, Write};
use crate::history::shape::{self, Format, Step, TXN, text};
use crate::history::{self, Calls, Kind};
use crate::number::to_u32;
use crate::system::{Extra, Request, Response, Session};
use raftq_common::check::CheckName;
use serde_json::{Value, json};
use std::time::Duration;

/// The most steps of a transaction.
const SIZE: Setting = Setting {
    key: "txn_size",
    about: "The largest number of steps in a transaction.",
    unit: Unit::Count(100),
    default: 4,
};

/// Appends to and reads several lists in one transaction.
#[derive(Debug)]
pub struct Txn;

const DESCRIPTION: Description = Description {
    name: "txn",
    key_prefix: 't',
    format: Format {
        functions: &[TXN],
        with_result: &[TXN],
        expected: |line| {
            let is_step = |Step(f, _, value): &Step| {
                *f == Read || (matches!(f, Append | Write) && !value.is_null())
            };
            let fits =
                || shape::of::<Vec<Step>>(line.value).is_some_and(|it| it.iter().all(is_step));
            (matches!(line.kind, Kind::Invoke | Kind::Ok) && !fits())
                .then_some(r#"steps such as [["append", "k", 1], ["read", "l", null]]"#)
        },
    },
    mix: &[(Read, 1), (Append, 1)],
    settings: &[SIZE],
    check: CheckName::of_workload("isolation"),
    advice: "See the transactions below, and check the `isolation` that the adapter promises.",
    has_transactions: true,
    ..Description::USUAL
};

impl Workload for Txn {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn extras(&self, _: &Mix) -> Vec<Extra> {
        vec![Extra::Txn]
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(generate)
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        const NEEDS: &str =
            "`data` of `txn` needs one entry for each step, and a list for each read";
        let steps: Vec<Step> = shape::of(&call.value).expect("the generator has written it");
        let named = |Step(f, key, value): &Step| {
            let key = format!("txn/{}", text(key));
            json!({ "f": f, "key": key, "value": value, "id": value })
        };
        let asked = json!({ "steps": steps.iter().map(named).collect::<Value>() });
        let answered = |(Step(f, key, value), read): (&Step, Value)| match f {
            Read if !read.is_array() => Err(NEEDS),
            _ => Ok(json!([f, key, if *f == Read { &read } else { value }])),
        };
        let request = Request::Extra(Extra::Txn, asked);
        requests::exchange(session, &request, call, limit, |answer| match answer {
            Response::Refused => Ok(Outcome::not_done(&call.value, "refused")),
            Response::Data(Value::Array(all)) if all.len() == steps.len() => {
                steps.iter().zip(all).map(answered).collect::<Result<_, _>>().map(Outcome::ok)
            }
            _ => Err(NEEDS),
        })
    }

    fn final_calls(&self, keys: &Keys) -> Vec<Call> {
        let read = |key: String| txn(json!([Step(Read, key.into(), Value::Null)]));
        keys.used().into_iter().map(read).collect()
    }

    fn describe(&self, call: &history::Call, answered: bool) -> String {
        checker::describe(call, answered)
    }

    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
        Ok(Judgement::of(calls, checker::checks(calls, budget, watch)?))
    }
}

fn txn(steps: Value) -> Call {
    Call { f: TXN, key: String::new(), value: steps }
}

/// A transaction appends to a key at most once: some systems order changes only by their
/// transactions.
fn generate(choices: &mut Choices<'_>) -> Call {
    let mut chosen = vec![choices.operation()];
    for _ in 0..choices.rng.u32(0..to_u32(choices.settings[SIZE.key])) {
        let step = choices.operation();
        chosen.push(if chosen.contains(&step) { (Read, step.1) } else { step });
    }
    let step = |(f, key): (Function, String)| {
        json!(Step(f, key.into(), if f == Read { Value::Null } else { choices.unique() }))
    };
    txn(chosen.into_iter().map(step).collect())
}
