//! Small histories of Jepsen, and the operations that they are converted to.

use super::super::{Calls, Function, Kind};
use super::{Read, read_edn, read_lines, value};
use crate::check::{Budget, Verdict};
use crate::workloads::judge_calls;
use proptest::prelude::*;
use raftq_common::keyword::Keyword;
use serde_json::{Value, json};
use std::ops::ControlFlow;

fn edn(text: &str) -> Calls {
    read_edn(text).unwrap_or_else(|wrong| panic!("{text}: {wrong:?}"))
}

/// Operations of process 0, each with its invocation and completion. The arguments are function,
/// value, and value at `:ok`.
fn done(operations: &[(&str, &str, &str)]) -> String {
    let line = |kind: &str, f: &str, value: &str| {
        format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    operations
        .iter()
        .flat_map(|(f, asked, ok)| [line("invoke", f, asked), line("ok", f, ok)])
        .collect()
}

fn shape(calls: &Calls) -> Vec<(Function, &str, &Value, &Value)> {
    calls.calls.iter().map(|call| (call.f, &*call.key, &*call.asked, &*call.answer)).collect()
}

#[test]
fn the_same_operations_are_the_same_calls_in_every_form() {
    let maps = done(&[("write", "1", "1"), ("cas", "[1 2]", "[1 2]"), ("read", "nil", "2")]);
    let nemesis = "{:process :nemesis, :type :info, :f :start, :value nil}\n";
    let whole = edn(&maps);
    assert_eq!(whole.header.workload, Keyword::new("register"));
    assert_eq!(whole.calls.len(), 3);
    assert_eq!(whole.calls[1].asked, json!([1, 2]));
    assert_eq!(whole.calls[2].answer, json!(2));
    let records = maps.replace("{:process", "#jepsen.history.Op{:index -1, :time 5, :process");
    for text in [format!("[{maps}]"), format!("({maps})"), nemesis.to_owned() + &maps, records] {
        assert_eq!(shape(&edn(&text)), shape(&whole), "{text}");
    }
    let bare = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n0\t:invoke\t:cas\t[1 2]\n\
                :nemesis\t:info\t:start\tnil\n0\t:ok\t:cas\t[1 2]\n\
                0\t:invoke\t:read\tnil\n0\t:ok\t:read\t2\n";
    let before = [
        "",
        " INFO  jepsen.util - ",
        "INFO [2019-04-01 11:25:23,791] jepsen worker 1 - jepsen.util ",
        "2026-03-01 10:00:00,000{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
        "INFO\t[jepsen worker 0] jepsen.print: ",
        "INFO [2016-04-01 11:25:23,791] jepsen worker 1 - jepsen.util\n",
    ];
    for before in before {
        let log = bare.lines().map(|line| format!("{before}{line}\n")).collect::<Vec<_>>().concat();
        let others = if before.is_empty() { "" } else { "INFO jepsen.core - 3 nodes are :ok\n\n" };
        let calls = read_lines(&(others.to_owned() + &log)).expect(&log);
        assert_eq!(shape(&calls), shape(&whole), "{log}");
    }
    let logged = |line: &str| json!({ "@timestamp": "2026", "message": line, "level": "INFO" });
    let log = bare.lines().map(|line| format!("{}\n", logged(line))).collect::<Vec<_>>().concat();
    assert_eq!(shape(&read_lines(&log).expect(&log)), shape(&whole));
}

#[test]
fn functions_and_reads_decide_about_the_workload() {
    let workload = |operations: &[(&str, &str, &str)]| edn(&done(operations)).header.workload;
    assert_eq!(workload(&[("add", "1", "1"), ("read", "nil", "#{1}")]), Keyword::new("set"));
    assert_eq!(workload(&[("add", "1", "1"), ("read", "nil", "[1]")]), Keyword::new("set"));
    assert_eq!(workload(&[("add", "1", "1"), ("read", "nil", "1")]), Keyword::new("counter"));
    assert_eq!(workload(&[("append", "1", "1"), ("read", "nil", "[1]")]), Keyword::new("append"));
    let lists =
        [("txn", "[[:append 3 1]]", "[[:append 3 1]]"), ("txn", "[[:r 3 nil]]", "[[:r 3 [1]]]")];
    assert_eq!(workload(&lists), Keyword::new("txn"));
    assert_eq!(
        workload(&[("txn", "[[:w 3 1] [:r 4 nil]]", "[[:w 3 1] [:r 4 5]]")]),
        Keyword::new("txn")
    );
}

#[test]
fn reads_show_whether_values_have_keys_and_versions() {
    let first = |operations: &[(&str, &str, &str)]| {
        let calls = edn(&done(operations));
        let call = &calls.calls[0];
        (call.key.to_string(), Value::clone(&call.asked), Value::clone(&calls.calls[1].answer))
    };
    let plain = first(&[("write", "[7 1]", "[7 1]"), ("read", "nil", "[7 1]")]);
    assert_eq!(plain, (String::new(), json!([7, 1]), json!([7, 1])));
    let keyed = first(&[("write", "[7 1]", "[7 1]"), ("read", "[7 nil]", "[7 1]")]);
    assert_eq!(keyed, ("7".into(), json!(1), json!(1)));
    let versions =
        first(&[("write", "[7 [nil 1]]", "[7 [3 1]]"), ("read", "[7 [nil nil]]", "[7 [3 1]]")]);
    assert_eq!(versions, ("7".into(), json!(1), json!(1)));
    let tagged = first(&[
        ("write", "#jepsen.history.Tuple [7 1]", "#jepsen.history.Tuple [7 1]"),
        ("read", "#jepsen.history.Tuple [7 nil]", "#jepsen.history.Tuple [7 1]"),
    ]);
    assert_eq!(tagged, keyed);
}

#[test]
fn a_failure_did_not_happen_and_an_unknown_outcome_has_no_end() {
    let text = "{:process 0, :type :invoke, :f :cas, :value [1 2]}\n\
                {:process 0, :type :fail, :f :cas, :value [1 2], :error :timeout}\n\
                {:process 1, :type :invoke, :f :write, :value 1}\n\
                {:process 1, :type :info, :f :write, :value :timed-out}\n\
                {:process 2, :type :invoke, :f :read, :value nil}\n";
    let calls = edn(text).calls;
    let ends: Vec<_> = calls.iter().map(|call| (call.kind, call.end)).collect();
    assert_eq!(ends, [(Kind::Fail, None), (Kind::Info, None), (Kind::Info, None)]);
}

#[test]
fn what_is_not_understood_is_refused_with_its_line() {
    let write = "{:process 0, :type :invoke, :f :write, :value 1}\n";
    let wrong: [(&str, usize, &str); 13] = [
        ("{:process :nemesis, :index 4}{:process :nemesis, :index 4}", 2, "sort operations"),
        ("{:process 1, :type :invoke, :f :poll}", 2, "`:f :poll` cannot be judged"),
        ("{:process 1, :type :done, :f :read}", 2, "`:type :done`"),
        ("{:type :invoke, :f :read}", 2, "no `:process`"),
        ("{:process \"1\", :type :invoke, :f :read}", 2, "not the number of a client"),
        ("{:process 0, :type :invoke, :f :read}", 2, "operation of line 1 is not complete"),
        ("{:process 1, :type :ok, :f :read}", 2, "did not invoke"),
        ("{:process 0, :type :ok, :f :read}", 2, "invoked `:write` in line 1"),
        ("{:process 1, :type :invoke, :f :add, :value 1}", 2, "`:write` (line 1)"),
        ("{:process 0, :type :ok, :f :write, :value 2}", 2, "completed with `2`"),
        ("{:process 1, :process 1, :type :invoke, :f :read}", 2, "`:process` twice"),
        ("{:valid? true}", 2, "no `:type`"),
        ("{:process 1, :type :invoke, :f :read, :value 3}", 2, "invoked with nil"),
    ];
    let fails = |read: Read, text: &str| read.err().unwrap_or_else(|| panic!("{text} is read"));
    for (line, place, what) in wrong {
        let text = format!("{write}{line}\n");
        let error = fails(read_edn(&text), &text);
        assert!(error.line == place && error.what.contains(what), "{text}: {error:?}");
    }
    let only = "{:process 1, :type :invoke, :f :read}\n";
    assert!(fails(read_edn(only), only).what.contains("only reads"));
    let open = format!("{{:process 0, :type :invoke, :f :write, :value [1\n{write}{write}");
    let error = fails(read_edn(&open), &open);
    assert!(error.line == 1 && error.what.contains("missing"), "{error:?}");
    let lines = "0\t:invoke\t:write\t1\n0\t:okay\t:write\t1\n";
    assert!(fails(read_lines(lines), lines).what.contains("`:okay`"));
    let lines = "0\t:invoke\t:write\t1\nhello\n";
    assert_eq!(fails(read_lines(lines), lines).line, 2);
}

#[test]
fn errors_in_history_txt_may_go_on_in_the_next_line() {
    let text = "0\t:invoke\t:write\t1\n0\t:info\t:write\t1\tfirst\n\tsecond: 3\n\n\
                1\t:invoke\t:read\tnil\n";
    assert_eq!(read_lines(text).expect("a history").calls.len(), 2);
}

#[test]
fn a_file_that_is_cut_is_read_as_far_as_it_goes() {
    let text = done(&[("write", "1", "1"), ("read", "nil", "2")]);
    let cut = edn(&text[..text.len() - 9]);
    assert_eq!((cut.calls.len(), cut.calls[1].end, cut.notes.len()), (2, None, 1));
    let open = edn(&format!("[{text}"));
    assert!(open.notes[0].contains("without the `]`"), "{:?}", open.notes);
    let lines = "0\t:invoke\t:write\t1\n0\t:ok\t:wri";
    let calls = read_lines(lines).expect("a history");
    assert_eq!((calls.calls[0].end, calls.notes.len()), (None, 1));
}

#[test]
fn texts_by_key_are_appended_to_and_other_values_are_registers() {
    let line = |kind: &str, f: &str, value: &str| {
        format!("{{:process 0, :type :{kind}, :f :{f}, :key \"k\", :value {value}}}\n")
    };
    let put = [line("invoke", "put", "1"), line("ok", "put", "1")].concat();
    assert!(!read_edn(&put).expect("a history").are_texts);
    let append = [line("invoke", "append", "\"a\""), line("ok", "append", "\"a\"")].concat();
    assert!(read_edn(&append).expect("a history").are_texts);
    assert!(read_edn(&(put + &append)).expect_err("1 is no text").what.contains("texts in quotes"));
}

proptest! {
    /// Checks that no other value is converted to the same value as a text.
    #[test]
    fn different_values_stay_different(text in "[:'\\\\#{]?[a-z0-9/M\"]{0,25}") {
        let quoted = format!("{text:?}");
        let as_text = value::json(&super::Reader::new(&quoted).value().expect("a text"));
        if let Ok(other) = super::Reader::new(&text).value() {
            let is_text = matches!(other, super::Edn::Text(_));
            prop_assert!(is_text || value::json(&other) != as_text, "{}", text);
        }
    }
}

fn verdict(operations: &[(&str, &str, &str)]) -> Verdict {
    let calls = edn(&done(operations));
    let judgement = judge_calls(&calls, Budget::default(), &mut |_| ControlFlow::Continue(()));
    judgement.expect("a history").checks.remove(0).verdict
}

#[test]
fn a_read_of_the_initial_value_is_not_blamed() {
    for initial in ["nil", "0", "2"] {
        let (first, wrong) = (("read", "nil", initial), ("read", "nil", "7"));
        let found = verdict(&[first, ("write", "1", "1"), wrong, ("write", "2", "2")]);
        let Verdict::Violated { evidence } = found else { panic!("{found}") };
        let blamed = evidence.lines.iter().find(|line| line.blamed);
        assert_eq!(blamed.map(|line| line.begin), Some(5), "{evidence}");
    }
}

#[test]
fn generated_ids_are_unique_and_need_not_rise() {
    let ids = |all: [&str; 3]| verdict(&all.map(|id| ("generate", "nil", id))).to_string();
    assert_eq!(ids(["9", "2", "[1 2]"]), "holds");
    assert_eq!(ids(["\"n1-1\"", "\"n2-1\"", "\"n1-1\""]), "violated");
}

#[test]
fn a_bank_keeps_its_total() {
    let transfer = "{:from 0, :to 1, :amount 5}";
    let (first, transfer) = (("read", "nil", "{0 60, 1 40}"), ("transfer", transfer, transfer));
    for (last, expected) in [
        ("{0 55, 1 45}", "holds"),
        ("[55 45]", "holds"),
        ("{0 55, 1 40}", "violated"),
        ("{0 100, 1 nil}", "violated"),
        ("{0 -5, 1 105}", "undecided"),
        ("nil", "undecided"),
    ] {
        let found = verdict(&[first, transfer, ("read", "nil", last)]);
        assert_eq!(found.to_string(), expected, "{last}");
    }
    assert_eq!(verdict(&[first, transfer]).to_string(), "undecided");
}
