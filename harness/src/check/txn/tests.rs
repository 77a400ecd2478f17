//! Each anomaly at each level, and random histories against trying every order.

use super::*;
use crate::history::{VERSION, shape};
use Isolation::{
    ReadCommitted, ReadUncommitted, Serializable, SnapshotIsolation, StrictSerializable,
    StrongSessionSerializable,
};
use clap::ValueEnum;
use serde_json::json;
use std::collections::HashMap;
use std::ops::ControlFlow;

fn call(process: u64, (begin, end): (u64, u64), kind: Kind, steps: &[Step]) -> Call {
    Call {
        process,
        f: Function::Txn,
        key: "".into(),
        asked: json!(steps),
        answer: json!(steps),
        kind,
        done: true,
        begin,
        end: (kind == Kind::Ok).then_some(end),
        is_final: false,
        node: None,
        promise: None,
    }
}

fn verdict(calls: &[Call], level: Isolation) -> Verdict {
    let header = Header {
        raftq_history: VERSION,
        workload: Workload::Txn,
        promises: [].into(),
        isolation: Some(level),
        seed: 0,
    };
    let calls = Calls {
        header,
        calls: calls.to_vec(),
        notes: Vec::new(),
        unsure: None,
        initial: Some(Value::Null),
    };
    let judged = judge(&calls, Budget::default(), &mut |_| ControlFlow::Continue(()));
    judged.expect("a valid history").worst().expect("a check").verdict.clone()
}

/// Transactions one after the other. `x+1` appends, `x=1` writes, `x:[1]` reads. One that begins
/// with `!` fails, and one with `&` is of the first process.
fn written(text: &str) -> Vec<Call> {
    let step = |word: &str| {
        let f = match &word[1..2] {
            "+" => Function::Append,
            "=" => Function::Write,
            _ => Function::Read,
        };
        Step(f, word[..1].into(), word[2..].parse().expect("JSON"))
    };
    let txn = |(i, text): (u64, &str)| {
        let steps: Vec<Step> = text.trim_start_matches(['!', '&']).split(' ').map(step).collect();
        let kind = if text.starts_with('!') { Kind::Fail } else { Kind::Ok };
        call(if text.starts_with('&') { 0 } else { i }, (2 * i, 2 * i + 1), kind, &steps)
    };
    (0..).zip(text.split("; ")).map(txn).collect()
}

#[test]
fn each_anomaly_is_found_from_the_level_on_that_forbids_it() {
    for (name, from, text) in [
        ("G0", ReadUncommitted, "x+1 y+1; x+2 y+2; x:[1,2] y:[2,1]"),
        ("internal", ReadUncommitted, "x+1 x:[]"),
        ("garbage read", ReadUncommitted, "x+1 y:[7]"),
        ("impossible list", ReadUncommitted, "x+1 y+1; x:[1,1]"),
        ("incompatible order", ReadUncommitted, "x+1 y+1; x+2; x:[1,2]; x:[2,1]"),
        ("G1a", ReadCommitted, "!x+1; x:[1] y:[]"),
        ("G1b", ReadCommitted, "x+1 x+2; x:[1]"),
        ("G1b", ReadCommitted, "x=1 x=2; x:1"),
        ("G1c", ReadCommitted, "x+1 y:[1]; y+1 x:[1]"),
        ("G-single", SnapshotIsolation, "x+1 y+1; x:[1] y:[]"),
        ("G-single", SnapshotIsolation, "x=1 y=1; x:1 y:null"),
        ("lost update", SnapshotIsolation, "x:null x=1; x:null x=2"),
        ("G-nonadjacent", SnapshotIsolation, "x+1; y+1; x:[1] y:[]; x:[] y:[1]"),
        ("G2", Serializable, "x:[] y+1; y:[] x+1"),
        ("G2", Serializable, "x:null y=1; y:null x=1"),
        ("G-single-process", StrongSessionSerializable, "x+1 y+1; &x:[]"),
        ("G-single-realtime", StrictSerializable, "x+1 y+1; x:[]"),
        ("not serializable", StrictSerializable, "x=1 y=1; x=2; x:1"),
    ] {
        for &level in Isolation::value_variants() {
            let found = match verdict(&written(text), level) {
                Verdict::Violated { evidence } => evidence.object,
                other => other.to_string(),
            };
            let expected = if level >= from { name } else { "holds" };
            assert_eq!(found.split(" in key").next(), Some(expected), "{text} at {level:?}");
        }
    }
}

#[test]
fn repeated_values_are_not_taken_for_proof() {
    for level in [Serializable, StrictSerializable] {
        assert_eq!(verdict(&written("x=1 y=1; x=1; x:1"), level).to_string(), "undecided");
    }
}

type State = HashMap<Value, Value>;

/// Performs steps, and returns them with what they read.
fn perform(state: &mut State, steps: &[Step]) -> Vec<Step> {
    let one = |Step(f, key, value): &Step| {
        let now = state.entry(key.clone()).or_default();
        match f {
            Function::Read => return Step(*f, key.clone(), now.clone()),
            Function::Append => {
                *now = now.as_array().into_iter().flatten().chain([value]).cloned().collect();
            }
            _ => *now = value.clone(),
        }
        Step(*f, key.clone(), value.clone())
    };
    steps.iter().map(one).collect()
}

fn has_order(left: &[&Call], state: &State, is_strict: bool) -> bool {
    left.iter().all(|call| call.kind != Kind::Ok)
        || left.iter().enumerate().any(|(i, call)| {
            let (steps, mut state): (Vec<Step>, _) =
                (shape::of(&call.answer).expect("steps"), state.clone());
            let is_early =
                is_strict && left.iter().any(|other| other.end.is_some_and(|end| end < call.begin));
            let fits = perform(&mut state, &steps) == steps || call.kind == Kind::Info;
            fits && !is_early
                && call.kind != Kind::Fail
                && has_order(&[&left[..i], &left[i + 1..]].concat(), &state, is_strict)
        })
}

#[test]
fn verdicts_are_those_of_trying_every_order() {
    let mut counts = HashMap::<_, u32>::new();
    for seed in 0..3000 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let change = if rng.bool() { Function::Append } else { Function::Write };
        let (mut states, mut calls) = (vec![State::new()], Vec::new());
        for i in 0..5 {
            let steps = (0..rng.u64(1..4)).map(|n| {
                Step(
                    if rng.bool() { change } else { Function::Read },
                    rng.u8(0..2).into(),
                    (10 * i + n).into(),
                )
            });
            let steps: Vec<Step> = steps.collect();
            let mut state = states[0].clone();
            let mut seen =
                states[if rng.u8(0..3) == 0 { rng.usize(0..states.len()) } else { 0 }].clone();
            perform(&mut state, &steps);
            states.insert(0, state);
            let kind = match rng.u8(0..20) {
                0 => Kind::Fail,
                1..4 => Kind::Info,
                _ => Kind::Ok,
            };
            calls.push(call(i, (2 * i, 2 * i + rng.u64(1..6)), kind, &perform(&mut seen, &steps)));
        }
        for level in [Serializable, StrictSerializable] {
            let holds = has_order(
                &calls.iter().collect::<Vec<_>>(),
                &State::new(),
                level == StrictSerializable,
            );
            let found = verdict(&calls, level);
            assert_eq!(
                matches!(found, Verdict::Violated { .. }),
                !holds,
                "{seed} {level:?} {found:?}"
            );
            *counts.entry(found.to_string()).or_default() += 1;
        }
    }
    assert!(
        counts["holds"] > 1000 && counts["violated"] > 1000 && counts["undecided"] < 200,
        "{counts:?}"
    );
}
