//! Short histories of watches, locks and queues, each with one thing right or wrong.

use raftq_harness::check::{Budget, Verdict};
use raftq_harness::workloads::judge;
use serde_json::{Value, json};

/// Operations are separated by `; `, and follow each other a second apart. Each has a function, a
/// value and a result, which may be `info`, `fail` or `refused`. One that begins with `&` overlaps
/// the one before. The verdict, with its reason, has to contain `expected`.
fn check(workload: &str, expected: &str, calls: &str) {
    let mut lines = vec![json!({ "raftq_history": 1, "workload": workload })];
    for (process, call) in (1_u64..).zip(calls.split("; ")) {
        let words: Vec<&str> = call.trim_start_matches('&').split(' ').collect();
        let value = |i: usize| words.get(i).and_then(|word| word.parse::<Value>().ok());
        let asked = match (workload, words[0]) {
            ("lock", _) => json!({ "lease": value(1), "ttl_ms": 2500 }),
            ("watch", "read") => json!({ "at": value(1) }),
            (_, "watch") => json!({ "from": value(1) }),
            _ => json!(value(1)),
        };
        let answer = match value(2) {
            Some(Value::Array(all)) if words[0] == "watch" => {
                all.chunks(2).map(|it| json!([it[0], "k", it[1]])).collect()
            }
            other => json!(other),
        };
        let kind = words.last().filter(|word| ["info", "fail"].contains(word)).unwrap_or(&"ok");
        let begin = (process - u64::from(call.starts_with('&'))) * 1_000_000_000;
        for (t, kind, value) in
            [(begin, "invoke", asked), (process * 1_000_000_000 + 9, kind, answer)]
        {
            lines.push(json!({
                "t": t, "process": process, "type": kind, "f": words[0], "key": "k", "value": value,
                "done": !call.ends_with("refused"),
            }));
        }
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    let lines: Vec<String> = lines.iter().map(Value::to_string).collect();
    std::fs::write(&file, lines.join("\n")).expect("a history");
    let found =
        match judge(file.path(), Budget::default()).map(|mut it| it.checks.remove(0).verdict) {
            Ok(Verdict::Violated { evidence }) => evidence.summary,
            Ok(other) => other.to_string(),
            Err(e) => e.to_string(),
        };
    assert!(found.contains(expected), "{calls}: {found}");
}

#[test]
fn watches() {
    for (expected, calls) in [
        ("holds", "watch 1 [2,10,4,11,5,null]; watch 3 [4,11]; read 3 10; read 5 null"),
        ("holds", "write 12 info; watch 5 [5,null,7,12]"),
        ("holds", "write 12 info; watch 5 [5,null]; read 9 12"),
        ("left out", "watch 1 [2,10,5,null]"),
        ("left out", "watch 4 [5,null]"),
        ("left out", "write 12 info; write 13 8; watch 6 [7,12]; watch 6 [8,13]"),
        ("twice", "watch 1 [2,10,4,11,2,10]"),
        ("after 4", "watch 1 [4,11,2,10]"),
        ("before its start", "watch 3 [2,10,4,11]"),
        ("no client made", "write 12 fail; watch 6 [7,12]"),
        ("also has revision 4", "watch 6 [7,11]"),
        ("two changes", "write 12 4"),
        ("after revision 4 had been seen", "write 12 3"),
        ("another value", "read 4 10"),
        ("another value", "read 3 null"),
        ("undecided", "watch 1 []"),
        ("needs", "write 12 null"),
    ] {
        check("watch", expected, &format!("write 10 2; write 11 4; remove - 5; {calls}"));
    }
}

#[test]
fn locks() {
    for (expected, calls) in [
        ("holds", "acquire 1; release 1; acquire 2"),
        ("holds", "acquire 1; release 1 info; acquire 2"),
        ("holds", "acquire 1; renew 1 info; acquire 2 refused; acquire 3; renew 1 refused"),
        ("at once", "acquire 1; acquire 2"),
        ("at once", "acquire 1; release 1 fail; acquire 2"),
        ("at once", "acquire 1; renew 1; acquire 2 refused; acquire 3"),
        ("before its time", "acquire 1; renew 1 refused"),
        ("undecided", "acquire 1 refused"),
    ] {
        check("lock", expected, calls);
    }
}

#[test]
fn queues() {
    for (expected, calls) in [
        ("holds", "enqueue 2; enqueue 3; dequeue - 1; read - [2,3]"),
        ("holds", "&enqueue 2; dequeue - 2; dequeue - 1; dequeue - null"),
        ("holds", "enqueue 2; dequeue - 2; &dequeue - 1"),
        ("holds", "enqueue 2 info; dequeue - info; read - []"),
        ("twice", "dequeue - 1; read - [1]"),
        ("not been enqueued", "enqueue 2 fail; dequeue - 2"),
        ("skipped", "enqueue 2; dequeue - 2; dequeue - 1"),
        ("skipped", "enqueue 2; read - [2,1]"),
        ("skipped", "dequeue - null; dequeue - 1"),
        ("never came out", "read - []"),
        ("never came out", "enqueue 2; dequeue - info; read - []"),
        ("never came out", "dequeue - null; dequeue - info"),
        ("undecided", "enqueue 2"),
        ("undecided", "enqueue 1; dequeue - 1"),
    ] {
        check("queue", expected, &format!("enqueue 1; {calls}"));
    }
}
