//! Files as users bring them, and histories in which a check must not hold without having looked.

use raftq_harness::check::{Budget, Verdict};
use raftq_harness::workloads::judge;
use serde_json::{Value, json};

/// Each check with its verdict and reason, and the notes; or the error.
fn judged(text: &str) -> String {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, text).expect("a history");
    let judgement = match judge(file.path(), Budget::default()) {
        Ok(judgement) => judgement,
        Err(e) => return e.to_string(),
    };
    let checks = judgement.checks.iter().map(|check| match &check.verdict {
        Verdict::Holds => format!("{} holds", check.name),
        Verdict::Undecided { why } => format!("{} undecided: {why}", check.name),
        Verdict::Violated { evidence } => {
            format!("{} violated: {}: {}", check.name, evidence.object, evidence.summary)
        }
    });
    checks.chain(judgement.notes.iter().cloned()).collect::<Vec<_>>().join("\n")
}

#[track_caller]
fn says(text: &str, expected: &str) {
    let found = judged(text);
    assert!(found.contains(expected), "{text}\n{found}");
}

/// Calls one after the other, each a function, a key and a value. `$` marks a final read; the last
/// word may be `info`, `fail` or `stale`.
fn history(workload: &str, calls: &str) -> String {
    let mut lines = vec![json!({ "raftq_history": 1, "workload": workload })];
    for (process, call) in (1_u64..).zip(calls.split("; ")) {
        let words: Vec<&str> = call.trim_start_matches('$').split(' ').collect();
        let value = words.get(2).and_then(|word| word.parse::<Value>().ok());
        let end = words.last().filter(|word| ["info", "fail"].contains(word)).unwrap_or(&"ok");
        lines.extend([(0, "invoke"), (1, end)].map(|(t, kind)| {
            json!({
                "t": 2 * process + t, "process": process, "type": kind, "f": words[0],
                "key": words[1], "value": value, "final": call.starts_with('$'),
                "promise": call.ends_with("stale").then_some("stale"),
            })
        }));
    }
    lines.iter().map(|line| line.to_string() + "\n").collect()
}

#[test]
fn durable_looks_at_every_workload_that_has_final_reads() {
    for (workload, expected, calls) in [
        ("register", "holds", "write x 1; remove x; write x 2; $read x 2"),
        ("register", "holds", "write x 1; remove x; $read x null"),
        ("register", "holds", "remove x info; write x 1; $read x null"),
        ("register", "violated", "write x 1; remove x; write x 2; $read x null"),
        ("register", "violated", "remove x; write x 1; write x 2; $read x 1"),
        ("register", "violated", "write x 1; remove x; $read x 1"),
        ("register", "violated", "write x 1 info; cas x [1,2]; $read x 1"),
        ("register", "violated", "write x 1 info; read x 1; write x 2; $read x 1"),
        ("register", "undecided: key y", "write x 1; write y 1; $read x 1"),
        ("register", "undecided: key y", "write x 1; write y 1; $read x 1; $read y - fail"),
        ("register", "undecided: key y", "write x 1; write y 1; $read x 1; $read y 1 stale"),
        ("register", "undecided: key x", "write x 1; read x 1; $read x - info"),
        ("register", "undecided: key x", "write x 1; $read x 1; write x 2"),
        ("counter", "holds", "add x 2; add x 3 info; $read x 2"),
        ("counter", "violated", "add x 2; add x 3; $read x 2"),
        ("counter", "violated", "add x 2; add x -1; $read x 2"),
        ("append", "violated", "append x 1; append x 1; $read x [1]"),
        ("set", "undecided: key y", "add x 1; add y 2; $read x [1]"),
        ("files", "holds", r#"make a; write a/f 1; $list a ["f"]; $read a/f 1"#),
        ("files", "holds", "make a; write a/f 1; remove a/f; $list a []"),
        ("files", "violated", "make a; $list a null"),
        ("files", "violated", "make a; write a/f 1; $list a []"),
        ("files", "violated", "write a/f 1; write a/f 2; $read a/f 1"),
        ("files", "undecided: key a/f", r#"make a; write a/f 1; $list a ["f"]"#),
        ("queue", "holds", "enqueue q 1; enqueue q 2; dequeue q 1; $read q [2]"),
        ("queue", "holds", "enqueue q 1; dequeue q - info; $read q []"),
        ("queue", "violated", "enqueue q 1; enqueue q 2; dequeue q 1; $read q []"),
        ("queue", "undecided: key r", "enqueue q 1; enqueue r 2; $read q [1]"),
    ] {
        says(&history(workload, calls), &format!("durable {expected}"));
    }
    assert!(!judged(&history("register", "write x 1; read x 1")).contains("durable"));
    says(&history("register", "write x 1; $read x null stale"), "durable undecided: the final");
}

#[test]
fn nothing_holds_that_was_not_seen() {
    says(&history("register", "write x 1"), "linearizable undecided: there are no reads");
    says(&history("register", "write x 1; write y 1; read x 1"), "the first is key y");
    assert_eq!(judged(&history("set", "add s 1; read s [] stale")), "set holds");
    let twice = "enqueue a 1; enqueue a 1; enqueue b 1; dequeue b 2";
    says(&history("queue", twice), "queue violated");
    let watched = r#"watch k {"from":1} fail"#;
    says(&history("watch", &format!("${watched}")), "watch undecided: the final watch");
    let edn = edn("write 1 1; read nil 1");
    let log = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read 1\n";
    for (whole, cut) in [
        (&*history("register", "write x 1; read x 1"), "{\"t\":9,"),
        (&edn, "{:process 1, :ty"),
        (log, "0 :inv"),
    ] {
        says(whole, "linearizable holds");
        says(&format!("{whole}{cut}"), "linearizable undecided: nothing contradicts so far");
    }
    says(&format!("[{edn}"), "linearizable undecided");
}

/// Operations one after the other, each a function, a value and a result, which may be `info` or
/// `fail`. A comma in a value is a space to EDN.
fn edn(calls: &str) -> String {
    let lines = calls.split("; ").enumerate().flat_map(|(process, call)| {
        let words: Vec<&str> = call.split(' ').collect();
        let end = if ["info", "fail"].contains(&words[2]) { words[2] } else { "ok" };
        [("invoke", words[1]), (end, words[2])].map(|(kind, value)| {
            format!("{{:process {process}, :type :{kind}, :f :{}, :value {value}}}\n", words[0])
        })
    });
    lines.collect()
}

#[test]
fn queues_of_jepsen() {
    for (expected, calls) in [
        ("queue holds", "dequeue nil 1; dequeue nil 2; dequeue nil fail; drain nil []"),
        ("queue holds", "drain nil [1,2]; drain nil []"),
        ("queue holds", "drain nil #{2,1}"),
        ("came out twice", "dequeue nil 1; dequeue nil 1"),
        ("came out twice", "drain nil [1,2]; drain nil [2]"),
        ("skipped", "drain nil [2,1]"),
        ("never came out.", "drain nil [1]"),
        ("never came out.", "drain nil #{1}"),
        ("queue undecided: 1 never came out", "drain nil info; drain nil []"),
        (":6: `:drain` returns the elements", "drain nil :done"),
    ] {
        says(&edn(&format!("enqueue 1 1; enqueue 2 2; {calls}")), expected);
    }
    says(&edn("enqueue [7,1] [7,1]; dequeue [7,nil] [7,2]"), "queue violated: queue 7");
}

#[test]
fn long_forks_and_operations_without_a_process() {
    let read = |x, y| format!("read [[:r,0,nil],[:r,1,nil]] [[:r,0,{x}],[:r,1,{y}]]");
    let writes = "write [[:w,0,1]] info; write [[:w,1,1]] info";
    let fork = |x| edn(&format!("{writes}; {}; {}", read("1", "nil"), read(x, "1")));
    says(&fork("nil"), "isolation violated: G-nonadjacent-item");
    says(&fork("1"), "isolation holds");
    let bare = |text: &str| text.replace(":process 0, ", "").replace(":process 1, ", "");
    let appended =
        |seen| edn(&format!("txn [[:append,1,5]] [[:append,1,5]]; txn [[:r,1,nil]] {seen}"));
    says(&bare(&appended("[[:r,1,[]]]")), "isolation violated");
    says(&bare(&appended("[[:r,1,[5]]]")), "isolation holds");
    says(&"{:type :invoke, :f :read}\n".repeat(2), ":2: this operation has no `:process`");
}

#[test]
fn two_concurrent_reads_of_a_set_cannot_fork() {
    let all = edn("add 1 1; add 2 2; read nil #{1}; read nil #{2}");
    let (begins, ends): (Vec<&str>, Vec<&str>) = all.lines().partition(|it| it.contains(":invoke"));
    says(&[begins, ends].concat().join("\n"), "set violated: the set: each of two reads");
}

#[test]
fn a_read_of_a_failed_write_is_named() {
    says(&edn("txn [[:w,:k,7]] fail; txn [[:r,:k,nil]] [[:r,:k,7]]"), "isolation violated: G1a");
    says(&edn("write 7 fail; read nil 7"), "A failed write had this value (process 0 at 1)");
}

#[test]
fn json_of_jepsen_is_read_in_every_layout() {
    let txn = |kind, step| json!({ "process": 0, "type": kind, "f": "txn", "value": [step] });
    for (seen, expected) in [(json!([5.0]), "isolation holds"), (json!([]), "isolation violated")] {
        let all = [
            json!({ "process": "nemesis", "type": "info", "f": "start", "value": { "n1": 1.5 } }),
            txn("invoke", json!(["append", "k", 5])),
            txn("ok", json!(["append", "k", 5])),
            txn("invoke", json!(["r", "k", null])),
            txn("ok", json!(["r", "k", seen])),
        ];
        let lines = all.each_ref().map(Value::to_string).join("\n");
        let spread = all.each_ref().map(|one| format!("{one:#}")).join("\r\n");
        for text in [&json!(all).to_string(), &format!("{:#}", json!(all)), &lines, &spread] {
            says(text, expected);
        }
        says(&lines[..lines.len() - 3], "the file ends within the operation that begins in line 5");
        says(&lines.replace("null", "nil"), ":4:59: invalid JSON");
        says(&lines.replace("nemesis", "client"), "is not the number of a client");
    }
}
