//! Each anomaly at each level.

use super::*;
use crate::check::Judgement;
use crate::history::VERSION;
use crate::history::shape::Step;
use crate::workloads::judge_calls;
use Isolation::{
    ReadCommitted, ReadUncommitted, RepeatableRead, Serializable, SnapshotIsolation,
    StrictSerializable, StrongSessionSerializable,
};
use serde_json::json;
use std::ops::ControlFlow;

pub(super) fn call(process: u64, (begin, end): (u64, u64), kind: Kind, steps: &[Step]) -> Call {
    Call {
        process,
        f: shape::TXN,
        key: "".into(),
        asked: json!(steps).into(),
        answer: json!(steps).into(),
        kind,
        done: true,
        begin,
        end: (kind == Kind::Ok).then_some(end),
        is_final: false,
        node: None,
        promise: None,
    }
}

pub(super) fn judged(calls: &[Call], level: Isolation) -> Judgement {
    let header = Header {
        raftq_history: VERSION,
        doubts: [].into(),
        workload: raftq_common::keyword::Keyword::new("txn"),
        promises: [].into(),
        isolation: Some(level),
        seed: 0,
    };
    let calls = Calls {
        header,
        calls: calls.to_vec(),
        notes: Vec::new(),
        unsure: None,
        are_texts: false,
        initial: Some(Value::Null),
    };
    let watch = &mut |_: &_| ControlFlow::Continue(());
    judge_calls(&calls, Budget::default(), watch).expect("a valid history")
}

fn verdict(calls: &[Call], level: Isolation) -> Verdict {
    judged(calls, level).worst().expect("a check").verdict.clone()
}

/// Transactions one after the other. `x+1` appends, `x=1` writes, `x:[1]` reads. One that begins
/// with `!` fails, one with `&` is of the first process, and one with `$` is a final read.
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
        let steps: Vec<Step> =
            text.trim_start_matches(['!', '&', '$']).split(' ').map(step).collect();
        let kind = if text.starts_with('!') { Kind::Fail } else { Kind::Ok };
        let process = if text.starts_with('&') { 0 } else { i };
        Call { is_final: text.contains('$'), ..call(process, (2 * i, 2 * i + 1), kind, &steps) }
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
        ("incompatible order", ReadCommitted, "x+1; x+2; x:[1]; x:[2]"),
        ("G1a", ReadCommitted, "!x=7; x:7"),
        ("G1c", ReadCommitted, "x+1 x:[1,2]; x+2"),
        ("internal", SnapshotIsolation, "x=1; x=2; x:1 x:2"),
        ("internal", SnapshotIsolation, "x=1; x=2; x:1 x:2 x=3"),
        ("internal", SnapshotIsolation, "x+1; x:[] x+2 x:[1,2]"),
        ("G1a", ReadCommitted, "!x+1; x:[1] y:[]"),
        ("G1b", ReadCommitted, "x+1 x+2; x:[1]"),
        ("G1b", ReadCommitted, "x=1 x=2; x:1"),
        ("G1c", ReadCommitted, "x+1 y:[1]; y+1 x:[1]"),
        ("G-single-item", SnapshotIsolation, "x+1 y+1; x:[1] y:[]"),
        ("G-single-item", SnapshotIsolation, "x=1 y=1; x:1 y:null"),
        ("lost update", SnapshotIsolation, "x:null x=1; x:null x=2"),
        ("G-nonadjacent-item", SnapshotIsolation, "x+1; y+1; x:[1] y:[]; x:[] y:[1]"),
        ("G2-item", RepeatableRead, "x:[] y+1; y:[] x+1"),
        ("G2-item", RepeatableRead, "x:null y=1; y:null x=1"),
        ("G-single-item-process", StrongSessionSerializable, "x+1 y+1; &x:[]"),
        ("G-single-item-realtime", StrictSerializable, "x+1 y+1; x:[]"),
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

#[test]
fn a_write_cycle_is_found_behind_a_failed_append_and_between_two_reads() {
    for text in ["x+1 y+1; !x+2; x+3 y+3; x:[1,2,3]; y:[3,1]", "x+1; x+2; x:[1,2]; x:[2,1]"] {
        let found = verdict(&written(text), ReadUncommitted);
        assert!(matches!(&found, Verdict::Violated { evidence } if evidence.object == "G0"));
    }
}

#[test]
fn snapshot_isolation_orders_writes_that_were_not_read() {
    for (expected, text) in [
        ("violated", "y:[] x+1 z+1; z:[] x+2 y+2"),
        ("violated", "y:null x=1 z=1; z:null x=2 y=2"),
        ("holds", "y:[] x+1 z+1; z:[] y+2; x+3"),
        ("holds", "y:null x=1 z=1; z:null y=2; x=3"),
    ] {
        assert_eq!(verdict(&written(text), SnapshotIsolation).to_string(), expected, "{text}");
    }
}

#[test]
fn final_reads_show_lost_writes_at_every_level() {
    for (weak, strict, text) in [
        ("holds", "holds", "x+1 y+1; x+2; $x:[1,2]; $y:[1]"),
        ("violated", "violated", "x+1 y+1; x+2; $x:[1]; $y:[1]"),
        ("undecided", "undecided", "x+1 y+1; $x:[1]"),
        ("undecided", "undecided", "x+1; x:[1]; !$x:[1]"),
        ("holds", "holds", "x=1; x=2; $x:2"),
        ("violated", "violated", "x=1; $x:null"),
        ("violated", "violated", "x=1; x:1 x=2; $x:1"),
        ("undecided", "violated", "x=1; x=2; $x:1"),
    ] {
        for &level in Isolation::value_variants() {
            let check = judged(&written(text), level).checks.remove(1);
            let expected = if level == StrictSerializable { strict } else { weak };
            assert_eq!(check.name.word(), "durable");
            assert_eq!(check.verdict.to_string(), expected, "{text} at {level:?}");
        }
    }
}
