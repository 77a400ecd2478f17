//! The workload `watch`: clients change keys and read them at a revision, and observers watch them.

mod checker;
mod revisions;

use super::generator::{Call, Choices, Generator, Mix};
use super::keys::Keys;
use super::requests::{self, Outcome};
use super::workload::{Description, Durability, Setting, Unit, Workload};
use crate::Result;
use crate::check::{self, Budget, Judgement};
use crate::history::Function::{self, Read, Remove, Write};
use crate::history::shape::{self, Entry, Format};
use crate::history::{self, Calls, Kind};
use crate::system::{Extra, Request, Response, Session};
use raftq_common::check::CheckName;
use revisions::{Change, Range, Revisions};
use serde_json::{Value, json};
use std::time::Duration;

/// Receives the changes from a revision on.
const WATCH: Function = Function::of_workload("watch");

/// Discards the revisions before one.
const COMPACT: Function = Function::of_workload("compact");

/// The beginning of the keys that are watched.
const WATCHED: &str = "watch/";

const WATCHERS: Setting = Setting {
    key: "watchers",
    about: "The number of additional clients that watch all keys.",
    unit: Unit::Count(5000),
    default: 3,
};
const WATCH_FOR: Setting = Setting {
    key: "watch_for",
    about: "How long a watcher stays with a node before it moves to the next.",
    unit: Unit::Duration,
    default: 1_000_000_000,
};
/// The setting of slow watchers.
pub const WATCH_PAUSE: Setting = Setting {
    key: "watch_pause",
    about: "Every second watch is not read for this long after it was opened.",
    unit: Unit::Duration,
    default: 0,
};

/// Changes keys, watches their changes, and reads them at a revision.
#[derive(Debug)]
pub struct Watch;

const DESCRIPTION: Description = Description {
    name: "watch",
    key_prefix: 'w',
    format: Format {
        functions: &[Write, Remove, Read, COMPACT, WATCH],
        with_result: &[Write, Remove, Read, COMPACT, WATCH],
        expected,
    },
    mix: &[(Write, 6), (Remove, 2), (Read, 2), (COMPACT, 0)],
    settings: &[WATCHERS, WATCH_FOR, WATCH_PAUSE],
    observers: Some((&WATCHERS, &WATCH_FOR)),
    is_exclusive: true,
    check: CheckName::of_workload("watch"),
    advice: "See which node served the watch, and whether it restarted, compacted or got a \
             snapshot.",
    durability: Durability::MainCheck,
    hunt_mix: &[(Write, 20), (Remove, 10), (Read, 5), (COMPACT, 1)],
    ..Description::USUAL
};

impl Workload for Watch {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn extras(&self, mix: &Mix) -> Vec<Extra> {
        let used = mix.iter().filter(|(_, weight)| *weight > 0).map(|(f, _)| extra(*f));
        let used = used.filter(|extra| *extra != Extra::Change);
        used.chain([Extra::Change, Extra::Watch]).collect()
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(NextRevision(0))
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        let key = format!("{WATCHED}{}", call.key);
        let asked = match call.f {
            WATCH => {
                let mut range = call.value.clone();
                range["prefix"] = WATCHED.into();
                range
            }
            Read => json!({ "key": key, "revision": call.value["at"] }),
            COMPACT => json!({ "key": key, "revision": call.value }),
            Write | Remove => json!({ "key": key, "value": call.value }),
            other => unreachable!("{other:?} is not in the mix"),
        };
        let request = Request::Extra(extra(call.f), asked);
        requests::exchange(session, &request, call, limit, |answer| match (call.f, answer) {
            (Remove, Response::Refused) => Ok(Outcome::refused(Value::Null)),
            (_, Response::Refused) => Ok(Outcome::not_done(&call.value, "refused")),
            (WATCH, answer) => events(call, &answer).map(Outcome::ok),
            (Read, Response::Value(value)) => Ok(Outcome::ok(value.into())),
            (COMPACT, Response::Done) => Ok(Outcome::ok(Value::Null)),
            (Write | Remove, Response::Data(revision)) if revision.is_u64() => {
                Ok(Outcome::ok(revision))
            }
            _ => Err(
                "`change` needs a revision as `data`, `read_at` a `value`, and `compact_at` `is`",
            ),
        })
    }

    fn final_calls(&self, keys: &Keys) -> Vec<Call> {
        keys.shared::<Revisions>().last_watch().map(watch).into_iter().collect()
    }

    fn describe(&self, call: &history::Call, answered: bool) -> String {
        checker::describe(call, answered)
    }

    fn check(&self, calls: &Calls, _: Budget, _: check::Watch<'_>) -> Result<Judgement> {
        Ok(Judgement::of(calls, vec![checker::check(calls)]))
    }
}

fn extra(f: Function) -> Extra {
    let own = [(WATCH, Extra::Watch), (Read, Extra::ReadAt), (COMPACT, Extra::CompactAt)];
    own.into_iter().find(|(of, _)| *of == f).map_or(Extra::Change, |(_, extra)| extra)
}

fn watch(range: Range) -> Call {
    Call { f: WATCH, key: String::new(), value: json!(range) }
}

/// The events in the response to a watch.
fn events(call: &Call, answer: &Response) -> Result<Value, &'static str> {
    const NEEDS: &str = "`data` of `watch` needs a list of [revision, key, value]";
    let Response::Data(data) = answer else { return Err(NEEDS) };
    let events: Vec<Change> = shape::of(data).ok_or(NEEDS)?;
    if events.iter().map(|event| event.0).max() < call.value["until"].as_u64() {
        return Err("the watch did not reach the last acknowledged change");
    }
    let short = |Change(at, key, value): &Change| {
        json!([at, key.strip_prefix(WATCHED).unwrap_or(key), value])
    };
    Ok(events.iter().map(short).collect())
}

fn expected(line: &Entry<'_>) -> Option<&'static str> {
    let value = line.value;
    let (fits, needs) = match (line.kind, line.f) {
        (Kind::Invoke, WATCH) => (shape::of::<Range>(value).is_some(), r#"{"from": REVISION}"#),
        (Kind::Ok, WATCH) => {
            (shape::of::<Vec<Change>>(value).is_some(), "a list of [revision, key, value]")
        }
        (Kind::Invoke, Read) => (value["at"].is_u64(), r#"{"at": REVISION}"#),
        (Kind::Invoke, COMPACT) => (value.is_u64(), "a revision"),
        (Kind::Ok, Write | Remove) => (value.is_u64() || !line.done, "its revision"),
        _ => return line.value_of(Write),
    };
    (!fits).then_some(needs)
}

/// The revision after the last one that a client has watched.
struct NextRevision(u64);

impl Generator for NextRevision {
    fn call(&mut self, choices: &mut Choices<'_>) -> Call {
        let revisions: &Revisions = choices.keys.shared();
        if choices.observes {
            return watch(revisions.watch(self.0, &mut choices.rng));
        }
        let mut call = choices.call_with_value_for(Write);
        if call.f == Read {
            call.value = json!({ "at": revisions.recent(&mut choices.rng) });
        } else if call.f == COMPACT {
            (call.key, call.value) = (String::new(), revisions.compact(&mut choices.rng).into());
        }
        call
    }

    fn answered(&mut self, keys: &Keys, call: &Call, value: &Value, done: bool) {
        if done && call.f == WATCH {
            let last = value.as_array().and_then(|events| events.last()?[0].as_u64());
            self.0 = last.map_or(self.0, |last| last.saturating_add(1));
        } else if done && matches!(call.f, Write | Remove) {
            keys.shared::<Revisions>().saw(value.as_u64().unwrap_or(0));
        }
    }
}
