//! The result of an operation for each possible answer, and with systems that lose some requests.

use super::requests::json_of;
use super::*;
use crate::clients::store::{Bug, Store};
use crate::history::shape::text;
use crate::history::{Function, Kind};
use crate::system::{Failure, Request, Response, Session};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::Duration;

pub(crate) const REGISTER: &dyn Workload = &register::Register;
pub(crate) const APPEND: &dyn Workload = &append::Append;
pub(crate) const SET: &dyn Workload = &set::Set;
pub(crate) const COUNTER: &dyn Workload = &counter::Counter;
pub(crate) const FILES: &dyn Workload = &files::Files;

const LIMIT: Duration = Duration::from_secs(1);

type Answered = Result<Response, Failure>;

/// A session that returns the given answers and records the requests.
struct Script {
    answers: VecDeque<Answered>,
    asked: Vec<Request>,
}

impl Session for Script {
    fn call(&mut self, request: &Request, _: Duration) -> Answered {
        self.asked.push(request.clone());
        self.answers.pop_front().expect("an answer; nothing more was to be asked")
    }
}

fn called(workload: &'static dyn Workload, f: Function, value: Value, answers: &[Answered]) -> Ran {
    let mut script = Script { answers: answers.to_vec().into(), asked: Vec::new() };
    let call = Call { f, key: "k".into(), value };
    let outcome = workload.perform(&mut script, &call, LIMIT);
    assert!(script.answers.is_empty(), "not everything was asked: {:?}", script.asked);
    (outcome, script.asked)
}

type Ran = (Outcome, Vec<Request>);

fn unknown() -> Answered {
    Err(Failure::Unknown("lost".into()))
}

fn not_done() -> Answered {
    Err(Failure::NotDone("refused".into()))
}

#[expect(clippy::unnecessary_wraps, reason = "one answer among others")]
fn value(text: &str) -> Answered {
    Ok(Response::Value(Some(text.to_owned())))
}

fn cas(from: &str, to: &str) -> Request {
    Request::Cas { key: "k".into(), from: from.into(), to: to.into() }
}

const ABSENT: Answered = Ok(Response::Value(None));
const DONE: Answered = Ok(Response::Done);
const REFUSED: Answered = Ok(Response::Refused);

#[test]
fn what_changes_something_is_unknown_unless_the_system_decided_it() {
    use Function::{Add, Cas, Make, Remove, Write};
    let cases = [
        (REGISTER, Write, json!("v")),
        (REGISTER, Cas, json!(["a", "b"])),
        (REGISTER, Cas, json!([null, "b"])),
        (REGISTER, Remove, Value::Null),
        (SET, Add, json!("v")),
        (FILES, Make, Value::Null),
        (FILES, Write, json!("v")),
        (FILES, Remove, Value::Null),
    ];
    for (workload, f, argument) in cases {
        for (answer, kind, done) in [
            (DONE, Kind::Ok, true),
            (REFUSED, Kind::Ok, false),
            (not_done(), Kind::Fail, true),
            (unknown(), Kind::Info, true),
            // A response of the wrong kind leaves the result of this operation unknown.
            (ABSENT, Kind::Info, true),
            (Ok(Response::Listing(Vec::new())), Kind::Info, true),
        ] {
            let (outcome, _) = called(workload, f, argument.clone(), std::slice::from_ref(&answer));
            let what = format!("{workload:?} {f:?} {argument}: {answer:?}");
            assert_eq!((outcome.kind, outcome.done), (kind, done), "{what}");
            assert_eq!(outcome.value, argument, "{what}");
            assert_eq!(outcome.error.is_some(), kind != Kind::Ok, "{what}");
        }
    }
}

#[test]
fn a_read_is_answered_or_did_nothing_and_shows_nothing_then() {
    for workload in [REGISTER, APPEND, COUNTER, SET, FILES] {
        for answer in [not_done(), unknown(), DONE, REFUSED] {
            let (outcome, _) =
                called(workload, Function::Read, Value::Null, std::slice::from_ref(&answer));
            let what = format!("{workload:?}: {answer:?}");
            assert_eq!((outcome.kind, outcome.value), (Kind::Fail, Value::Null), "{what}");
        }
    }
    let read = |workload, answer| called(workload, Function::Read, Value::Null, &[answer]).0.value;
    assert_eq!(read(REGISTER, value("v")), json!("v"));
    assert_eq!(read(REGISTER, ABSENT), Value::Null);
    // A register contains text, even if it looks like a number.
    assert_eq!(read(REGISTER, value("7")), json!("7"));
    assert_eq!(read(COUNTER, value("7")), json!(7));
    assert_eq!(read(COUNTER, ABSENT), json!(0));
    assert_eq!(read(APPEND, value("[\"a\",\"b\"]")), json!(["a", "b"]));
    assert_eq!(read(APPEND, ABSENT), Value::Null);
    // A value that is not a list is returned unchanged. No order of appends can explain it.
    assert_eq!(read(APPEND, value("[\"a\"")), json!("[\"a\""));
}

#[test]
fn a_compare_and_set_of_an_absent_key_creates_it() {
    let (_, asked) = called(REGISTER, Function::Cas, json!([null, "b"]), &[DONE]);
    assert_eq!(asked, [Request::Create { key: "k".into(), value: "b".into() }]);
    let (_, asked) = called(REGISTER, Function::Cas, json!(["a", "b"]), &[DONE]);
    assert_eq!(asked, [cas("a", "b")]);
}

#[test]
fn appends_and_additions_are_retried_until_no_other_client_interferes() {
    let append = |answers: &[Answered]| called(APPEND, Function::Append, json!("x"), answers);
    let (outcome, asked) = append(&[ABSENT, REFUSED, value("[\"y\"]"), DONE]);
    assert_eq!(outcome, Outcome::ok(json!("x")));
    assert_eq!(asked[1], Request::Create { key: "k".into(), value: "[\"x\"]".into() });
    assert_eq!(asked[3], cas("[\"y\"]", "[\"y\",\"x\"]"));
    let add = |answers: &[Answered]| called(COUNTER, Function::Add, json!(-2), answers);
    let (outcome, asked) = add(&[value("5"), REFUSED, value("7"), DONE]);
    assert_eq!(outcome, Outcome::ok(json!(-2)));
    assert_eq!((&asked[1], &asked[3]), (&cas("5", "3"), &cas("7", "5")));
}

#[test]
fn an_update_has_surely_not_happened_until_a_compare_and_set_is_unknown_and_then_ends() {
    for (workload, f, argument) in
        [(APPEND, Function::Append, json!("x")), (COUNTER, Function::Add, json!(3))]
    {
        for (answers, kind) in [
            (vec![unknown()], Kind::Fail),
            (vec![not_done()], Kind::Fail),
            (vec![DONE], Kind::Fail),
            (vec![ABSENT, not_done()], Kind::Fail),
            (vec![ABSENT, unknown()], Kind::Info),
            (vec![ABSENT, ABSENT], Kind::Info),
            (vec![ABSENT, REFUSED, unknown()], Kind::Fail),
            (vec![ABSENT, REFUSED, ABSENT, unknown()], Kind::Info),
            // A value that cannot be parsed must not be overwritten.
            (vec![value("no JSON")], Kind::Fail),
        ] {
            let (outcome, _) = called(workload, f, argument.clone(), &answers);
            assert_eq!(outcome.kind, kind, "{workload:?}: {answers:?}");
            assert_eq!(outcome.value, argument);
        }
    }
}

#[test]
fn an_update_that_is_always_too_slow_gives_up_and_did_nothing() {
    struct Busy;
    impl Session for Busy {
        fn call(&mut self, request: &Request, limit: Duration) -> Answered {
            assert!(limit <= Duration::from_millis(30), "{limit:?}");
            match request {
                Request::Read { .. } => ABSENT,
                _ => REFUSED,
            }
        }
    }
    let call = Call { f: Function::Append, key: "k".into(), value: json!("x") };
    let limit = Duration::from_millis(30);
    let outcome = APPEND.perform(&mut Busy, &call, limit);
    assert_eq!(outcome.kind, Kind::Fail);
}

/// Checks that each result is correct, whatever is lost: an answered change was applied once, one
/// that certainly failed was not applied, and one with an unknown result was applied at most once.
#[test]
fn no_loss_makes_an_outcome_wrong() {
    for seed in 0..300 {
        let store = Store::new(Bug::None, 15);
        let mut session = store.session(seed);
        let mut outcomes = Vec::new();
        for i in 0..20 {
            let element = json!(format!("e{i}"));
            let list = Call { f: Function::Append, key: "list".into(), value: element.clone() };
            let list = APPEND.perform(&mut *session, &list, LIMIT).kind;
            let sum = Call { f: Function::Add, key: "sum".into(), value: json!(1 << i) };
            let sum = COUNTER.perform(&mut *session, &sum, LIMIT).kind;
            let set = Call { f: Function::Add, key: "s".into(), value: element.clone() };
            let set = SET.perform(&mut *session, &set, LIMIT).kind;
            outcomes.push((element, list, sum, set));
        }
        let list = store.value("list").map_or(json!([]), |text| json_of(Some(text)));
        let list = list.as_array().expect("a list").clone();
        let sum: u64 = store.value("sum").map_or(0, |text| text.parse().expect("a number"));
        for (i, (element, in_list, in_sum, in_set)) in outcomes.into_iter().enumerate() {
            let there = list.iter().filter(|one| **one == element).count();
            let is_right = |kind, there| match kind {
                Kind::Ok => there == 1,
                Kind::Fail => there == 0,
                Kind::Info | Kind::Invoke => there <= 1,
            };
            assert!(is_right(in_list, there), "seed {seed}: {element} is there {there} times");
            assert!(is_right(in_sum, (sum >> i & 1) as usize), "seed {seed}: {sum} and 2^{i}");
            let key = format!("set/s/{}", text(&element));
            let there = usize::from(store.value(&key).is_some());
            assert!(is_right(in_set, there), "seed {seed}: {element} is in the set {there} times");
        }
    }
}

#[test]
fn a_drain_that_fails_after_it_has_taken_elements_is_unknown() {
    let queue: &dyn Workload = &queue::Queue;
    let native = queue.for_extras(|_| true);
    let drain = |answers: &[Answered]| {
        let (outcome, _) = called(native, Function::Read, json!("drain"), answers);
        (outcome.kind, outcome.value)
    };
    assert_eq!(drain(&[value("a"), value("b"), ABSENT]), (Kind::Ok, json!(["a", "b"])));
    assert_eq!(drain(&[not_done()]).0, Kind::Fail);
    assert_eq!(drain(&[unknown()]).0, Kind::Info);
    assert_eq!(drain(&[value("a"), not_done()]).0, Kind::Info);
    assert_eq!(queue.for_extras(|_| false).extras(&[]), []);
}

/// The verdicts on operations that are written as begin, end, function, argument and result. An
/// operation without a result is unknown. Those that begin at 100 or later are final.
fn verdicts(workload: &str, calls: &[(u64, u64, &str, Value, Option<Value>)]) -> Vec<&'static str> {
    let mut lines = Vec::new();
    for (process, (begin, end, f, asked, result)) in calls.iter().enumerate() {
        let line = |t: u64, kind: &str, value: &Value| {
            let is_final = *begin >= 100;
            let line = json!({
                "t": t, "process": process, "type": kind, "f": f, "key": "k",
                "value": value, "final": is_final
            });
            (t, line.to_string())
        };
        let kind = if result.is_some() { "ok" } else { "info" };
        lines.extend([
            line(*begin, "invoke", asked),
            line(*end, kind, result.as_ref().unwrap_or(asked)),
        ]);
    }
    lines.sort();
    let header = json!({ "raftq_history": 1, "workload": workload, "promises": {}, "seed": 0 });
    let text = lines.iter().fold(header.to_string(), |text, line| text + "\n" + &line.1);
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, text + "\n").expect("a history");
    let judgement = judge(file.path(), Budget::default()).unwrap_or_else(|e| panic!("{e}"));
    let word = |check: &crate::check::Check| match check.verdict {
        Verdict::Holds => "holds",
        Verdict::Violated { .. } => "violated",
        Verdict::Undecided { .. } => "undecided",
    };
    judgement.checks.iter().map(word).collect()
}

#[test]
fn ids_are_unique_and_numbers_rise_in_real_time() {
    let ids = |calls: &[(u64, u64, Value)]| {
        let call = |(begin, end, id): &(u64, u64, Value)| {
            (*begin, *end, "generate", Value::Null, Some(id.clone()))
        };
        verdicts("ids", &calls.iter().map(call).collect::<Vec<_>>())[0]
    };
    assert_eq!(ids(&[(1, 2, json!(5)), (3, 4, json!(9))]), "holds");
    assert_eq!(ids(&[(1, 4, json!(9)), (2, 5, json!(5))]), "holds", "they overlap");
    assert_eq!(ids(&[(1, 2, json!("b")), (3, 4, json!("a"))]), "holds", "text has no order");
    assert_eq!(ids(&[(1, 2, json!(9)), (1, 3, json!(1)), (4, 5, json!(5))]), "violated");
    assert_eq!(ids(&[(1, 4, json!("a")), (2, 5, json!("a"))]), "violated");
    assert_eq!(ids(&[(1, 2, json!(5))]), "undecided");
}

#[test]
fn an_element_that_a_drain_without_a_result_may_have_taken_is_not_lost() {
    let enqueue = (1, 2, "enqueue", json!("a"), Some(json!("a")));
    let drain = |begin, result| (begin, begin + 1, "read", json!("drain"), result);
    let queue = |calls: &[_]| verdicts("queue", &[std::slice::from_ref(&enqueue), calls].concat());
    assert_eq!(queue(&[drain(100, Some(json!(["a"])))]), ["holds"; 2]);
    assert_eq!(queue(&[drain(100, Some(json!([])))]), ["violated"; 2]);
    assert_eq!(queue(&[drain(100, None), drain(110, Some(json!([])))]), ["undecided"; 2]);
}
