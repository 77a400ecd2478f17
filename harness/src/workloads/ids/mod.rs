//! The workload `ids`: a system hands out ids, which are unique, and rise if they are numbers.

use super::generator::{Call, Choices, Generator, Mix};
use super::keys::Keys;
use super::requests::{self, Outcome};
use super::workload::{Description, Durability, Workload};
use crate::Result;
use crate::check::{Budget, Check, Judgement, Verdict, Watch, value_text};
use crate::history::shape::{Format, GENERATE, text};
use crate::history::{self, Calls, Kind};
use crate::system::{Extra, Promise, Request, Response, Session};
use raftq_common::check::CheckName;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Duration;

/// Gets ids from one sequence.
#[derive(Debug)]
pub struct Ids;

const DESCRIPTION: Description = Description {
    name: "ids",
    key_prefix: 'i',
    format: Format {
        functions: &[GENERATE],
        with_result: &[GENERATE],
        expected: |line| (line.kind == Kind::Ok && line.value.is_null()).then_some("an id"),
    },
    mix: &[(GENERATE, 1)],
    is_exclusive: true,
    check: CheckName::of_workload("ids"),
    advice: "See which nodes gave out the two ids below, and whether the leader changed between \
             them.",
    durability: Durability::MainCheck,
    ..Description::USUAL
};

impl Workload for Ids {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn extras(&self, _: &Mix) -> Vec<Extra> {
        vec![Extra::NextId]
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(|choices: &mut Choices<'_>| Call {
            f: GENERATE,
            key: "i".into(),
            value: format!("c{}.{:x}", choices.client, choices.rng.u64(..)).into(),
        })
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        let request = Request::Extra(Extra::NextId, json!({ "value": call.value }));
        requests::exchange(session, &request, call, limit, |response| match response {
            Response::Value(Some(id)) => {
                Ok(Outcome::ok(id.parse::<u64>().map_or(Value::String(id), Value::from)))
            }
            _ => Err("`next_id` needs `value`"),
        })
    }

    /// An id from before the last fault may come again only now.
    fn final_calls(&self, _: &Keys) -> Vec<Call> {
        vec![Call { f: GENERATE, key: "i".into(), value: "last".into() }]
    }

    fn describe(&self, call: &history::Call, answered: bool) -> String {
        describe(call, answered)
    }

    fn check(&self, calls: &Calls, _: Budget, _: Watch<'_>) -> Result<Judgement> {
        let given: Vec<_> = calls.calls.iter().filter(|call| call.kind == Kind::Ok).collect();
        let result = unique(&given).and_then(|()| rising(&given));
        Ok(Judgement::of(calls, vec![Check::of(DESCRIPTION.check, calls, result)]))
    }
}

fn unique(given: &[&history::Call]) -> Result<(), Verdict> {
    if given.len() < 2 {
        return Err(Verdict::undecided("fewer than two ids were given out, so nothing was judged"));
    }
    let mut seen = HashMap::with_capacity(given.len());
    for &call in given {
        if let Some(first) = seen.insert((&call.key, &*call.answer), call) {
            let summary = format!("{} was given out twice.", text(&call.answer));
            return Err(Verdict::violated("the ids", &summary, &[first, call], describe));
        }
    }
    Ok(())
}

/// A number is larger than each that was given out before it was requested.
fn rising(given: &[&history::Call]) -> Result<(), Verdict> {
    let is_ordered = |call: &&history::Call| {
        call.answer.is_u64() && call.promise.is_none_or(|it| it == Promise::Linearizable)
    };
    let mut by_begin: Vec<_> = given.iter().copied().filter(is_ordered).collect();
    let mut by_end = by_begin.clone();
    by_begin.sort_by_key(|call| call.begin);
    by_end.sort_by_key(|call| call.end);
    let (mut by_end, mut largest) = (by_end.into_iter().peekable(), HashMap::new());
    for call in by_begin {
        while let Some(ended) = by_end.next_if(|it| it.end < Some(call.begin)) {
            let known: &mut &history::Call = largest.entry(&ended.key).or_insert(ended);
            if known.answer.as_u64() < ended.answer.as_u64() {
                *known = ended;
            }
        }
        let earlier = largest.get(&call.key).filter(|it| it.answer.as_u64() > call.answer.as_u64());
        if let Some(earlier) = earlier {
            let summary = format!("{} was given out after {}.", call.answer, earlier.answer);
            return Err(Verdict::violated("the ids", &summary, &[earlier, call], describe));
        }
    }
    Ok(())
}

fn describe(call: &history::Call, answered: bool) -> String {
    if answered {
        format!("generate: {}", value_text(&call.answer))
    } else {
        "generate (unknown)".into()
    }
}
