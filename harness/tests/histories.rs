//! Histories with known verdicts, one claim per file. `make test-histories` checks those of other
//! projects.

use raftq_harness::check::{Budget, Verdict};
use raftq_harness::workloads::judge;
use std::fs;
use std::path::{Path, PathBuf};

fn verdict(path: &Path) -> &'static str {
    let judgement = judge(path, Budget::default()).expect("a history");
    match judgement.worst().expect("a check").verdict {
        Verdict::Holds => "linearizable",
        Verdict::Violated { .. } => "violation",
        Verdict::Undecided { .. } => "undecided",
    }
}

fn own() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories")
}

/// The name of a file is its claim. `-violates-CHECK` at the end means that this check finds a
/// violation. All other histories hold.
#[test]
fn our_own_histories_get_the_verdict_of_their_name() {
    let mut seen = 0;
    for entry in fs::read_dir(own()).expect("the fixtures").flatten() {
        let path = entry.path();
        let name = path.file_name().and_then(|n| n.to_str()).expect("a name").to_owned();
        let judgement = judge(&path, Budget::default()).unwrap_or_else(|e| panic!("{e}"));
        let violated: Vec<&str> = judgement
            .checks
            .iter()
            .filter(|check| matches!(check.verdict, Verdict::Violated { .. }))
            .map(|check| check.name.word())
            .collect();
        match name.split_once("-violates-") {
            None => assert!(violated.is_empty(), "{name}: {judgement:#?}"),
            Some((_, rest)) => {
                let check = rest.split('.').next().expect("a check's name");
                assert!(violated.contains(&check), "{name}: only {violated:?} found it");
            }
        }
        seen += 1;
    }
    assert!(seen >= 40, "the fixtures are found ({seen})");
}

#[test]
fn a_file_that_is_no_history_is_refused_with_its_line() {
    let directory = tempfile::tempdir().expect("a directory");
    let message = |text: &str| {
        let path = directory.path().join("h.jsonl");
        fs::write(&path, text).expect("a file");
        judge(&path, Budget::default()).expect_err("not a history").to_string()
    };
    let header = "{\"raftq_history\":1,\"workload\":\"register\"}\n";
    let call = |kind: &str, t: u64| {
        format!("{{\"t\":{t},\"process\":1,\"type\":\"{kind}\",\"f\":\"read\",\"key\":\"k\"}}\n")
    };
    assert!(message("hello\n").contains("is not a history"));
    assert!(message("{\"raftq_history\":9,\"workload\":\"register\"}\n").contains(":1: version 9"));
    assert!(message(&format!("{header}nonsense\n{}", call("invoke", 1))).contains("h.jsonl:2:"));
    let twice = [call("invoke", 1), call("invoke", 2)].concat();
    assert!(message(&format!("{header}{twice}")).contains("starts an operation before"));
    assert!(message(&format!("{header}{}", call("ok", 1))).contains("has no operation"));
}

#[test]
fn a_truncated_last_line_is_left_out_and_reported() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("h.jsonl");
    let text = "{\"raftq_history\":1,\"workload\":\"register\"}\n\
        {\"t\":1,\"process\":1,\"type\":\"invoke\",\"f\":\"write\",\"key\":\"k\",\"value\":1}\n\
        {\"t\":2,\"process\":1,\"ty";
    fs::write(&path, text).expect("a file");
    let judgement = judge(&path, Budget::default()).expect("a history");
    assert_eq!(judgement.notes.len(), 1);
    assert_eq!(verdict(&path), "undecided", "nothing was answered");
    // The pending write may have happened, so its value may or may not be read. The rest of the
    // file was not seen, so neither holds.
    let read = |value: &str| {
        let line = |t: u32, kind: &str| {
            format!(
                "{{\"t\":{t},\"process\":2,\"type\":\"{kind}\",\"f\":\"read\",\"key\":\"k\",\
                 \"value\":{value}}}\n"
            )
        };
        let half = text.rfind("{\"t\":2").expect("the half line");
        let lines = [&text[..half], &line(3, "invoke"), &line(4, "ok"), &text[half..]].concat();
        fs::write(&path, lines).expect("a file");
        verdict(&path)
    };
    assert_eq!(read("1"), "undecided");
    assert_eq!(read("null"), "undecided");
    assert_eq!(read("2"), "violation");
}

#[test]
fn a_broken_line_is_reported_with_its_column_and_what_is_expected() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("h.jsonl");
    let text = "{\"raftq_history\":1,\"workload\":\"register\"}\n\
        {\"t\":1,\"process\":1,\"type\":\"invoce\",\"f\":\"read\",\"key\":\"k\"}\n\
        {\"t\":2,\"process\":1,\"type\":\"ok\",\"f\":\"read\",\"key\":\"k\"}\n";
    fs::write(&path, text).expect("a file");
    let message = judge(&path, Budget::default()).expect_err("not a history").to_string();
    // The parser has read to the end of the wrong word.
    assert!(message.contains("h.jsonl:2:34: not a line of a history, such as {"), "{message}");
    assert!(message.contains("`invoce`"), "{message}");
    fs::write(&path, text.replace("invoce", "invoke").replace("read", "reed")).expect("a file");
    let message = judge(&path, Budget::default()).expect_err("not a history").to_string();
    assert!(message.contains("h.jsonl:2: `reed` does not belong to this workload"), "{message}");
    fs::write(&path, "").expect("a file");
    let message = judge(&path, Budget::default()).expect_err("not a history").to_string();
    assert!(message.contains("is empty"), "{message}");
}
