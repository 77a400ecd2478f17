//! `raftq check` as a tool: its inputs, its output, and its exit codes. Nothing here needs root.

use raftq_common::clock::pause;
use raftq_harness::check::Budget;
use raftq_testkit::cli::printed;
use serde_json::Value;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const HEADER: &str = "{\"raftq_history\":1,\"workload\":\"register\"}\n";

fn check() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftq"));
    command.arg("check");
    command
}

fn judged(args: &[&Path]) -> (Option<i32>, String, String) {
    printed(check().args(args))
}

/// An operation of one process that starts at `t` and is answered at once.
fn call(t: u32, f: &str, value: &str) -> String {
    let line = |t: u32, kind: &str| {
        format!(
            "{{\"t\":{t},\"process\":1,\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":\"k\",\
             \"value\":{value}}}\n"
        )
    };
    [line(t, "invoke"), line(t + 1, "ok")].concat()
}

fn holding() -> String {
    [HEADER, &call(1, "write", "1"), &call(3, "read", "1")].concat()
}

fn violating() -> String {
    [HEADER, &call(1, "write", "1"), &call(3, "read", "2")].concat()
}

/// Twenty unknown additions at the same time, and a sum that no selection of them makes.
fn undecidable() -> String {
    let add = |i: u32| {
        format!(
            "{{\"t\":1,\"process\":{i},\"type\":\"invoke\",\"f\":\"add\",\"key\":\"k\",\
             \"value\":{}}}\n",
            2_u32 << i
        )
    };
    let adds: String = (2..22).map(add).collect();
    let read = call(5, "read", "3");
    [&HEADER.replace("register", "counter"), adds.as_str(), &read].concat()
}

fn file(directory: &Path, name: &str, text: &str) -> PathBuf {
    let path = directory.join(name);
    fs::write(&path, text).expect("a file");
    path
}

#[test]
fn each_verdict_has_its_exit_code_and_several_files_end_with_the_worst() {
    let directory = tempfile::tempdir().expect("a directory");
    let holds = file(directory.path(), "a.jsonl", &holding());
    let violated = file(directory.path(), "b.jsonl", &violating());
    let undecided = file(directory.path(), "c.jsonl", &undecidable());
    let few: &[&Path] = &[Path::new("--budget"), Path::new("1000")];
    let codes = |paths: &[&PathBuf]| {
        let paths: Vec<&Path> = paths.iter().map(|path| path.as_path()).collect();
        judged(&[few, &paths].concat())
    };
    let (code, stdout, stderr) = codes(&[&holds]);
    assert_eq!((code, stderr.as_str()), (Some(0), ""), "{stdout}");
    assert!(stdout.contains("a.jsonl: holds"), "{stdout}");
    let (code, stdout, _) = codes(&[&violated]);
    assert_eq!(code, Some(1), "{stdout}");
    assert!(stdout.contains("b.jsonl: violated") && stdout.contains("read k: 2"), "{stdout}");
    let (code, stdout, _) = codes(&[&undecided]);
    assert_eq!(code, Some(2), "{stdout}");
    assert!(stdout.contains("1000 configurations were not enough"), "{stdout}");
    assert_eq!(codes(&[&holds, &undecided]).0, Some(2));
    let (code, stdout, _) = codes(&[&undecided, &violated, &holds]);
    assert_eq!(code, Some(1));
    for name in ["a.jsonl: holds", "b.jsonl: violated", "c.jsonl: undecided"] {
        assert!(stdout.contains(name), "{name}:\n{stdout}");
    }
}

#[test]
fn the_directory_of_a_run_means_its_histories() {
    let directory = tempfile::tempdir().expect("a directory");
    let (code, _, stderr) = judged(&[directory.path()]);
    assert_eq!(code, Some(4));
    assert!(stderr.contains("has no history*.jsonl or wire.jsonl.gz"), "{stderr}");
    file(directory.path(), "history.jsonl", &holding());
    file(directory.path(), "history-2.jsonl", &violating());
    file(directory.path(), "report.json", "{}");
    let (code, stdout, stderr) = judged(&[directory.path()]);
    assert_eq!((code, stderr.as_str()), (Some(1), ""));
    assert!(stdout.contains("history.jsonl: holds"), "{stdout}");
    assert!(stdout.contains("history-2.jsonl: violated"), "{stdout}");
}

#[test]
fn what_cannot_be_judged_is_reported_and_the_others_are_judged() {
    let directory = tempfile::tempdir().expect("a directory");
    let holds = file(directory.path(), "holds.jsonl", &holding());
    let broken = file(directory.path(), "broken.jsonl", &holding().replace("\"ok\"", "\"okay\""));
    let refused = [
        (directory.path().join("missing.jsonl"), "missing.jsonl: No such file"),
        (file(directory.path(), "empty.jsonl", ""), "empty.jsonl is empty"),
        (file(directory.path(), "notes.txt", "hello\n"), "notes.txt is not a history"),
        (file(directory.path(), "binary", "\u{0}\u{1}\u{2}"), "binary is not a history"),
        // Line 3 is the first response; the parser has read to the end of the invalid word.
        (broken, "broken.jsonl:3:32: not a line of a history, such as {"),
    ];
    for (path, why) in &refused {
        let (code, stdout, stderr) = judged(&[path, &holds]);
        assert_eq!(code, Some(4), "{why}");
        assert!(stderr.starts_with("raftq: ") && stderr.contains(why), "{why}:\n{stderr}");
        assert!(stdout.contains("holds.jsonl: holds"), "{why}:\n{stdout}");
    }
}

#[test]
fn a_file_that_is_cut_within_a_line_is_judged_as_far_as_it_goes() {
    let directory = tempfile::tempdir().expect("a directory");
    let text = violating();
    let cut = file(directory.path(), "cut.jsonl", &text[..text.len() - 10]);
    let (code, stdout, _) = judged(&[&cut]);
    // The wrong response is cut off, and no other read was answered.
    assert_eq!(code, Some(2), "{stdout}");
    assert!(stdout.contains("none of 1 reads succeeded"), "{stdout}");
    assert!(stdout.contains("note: line 5, the last, is cut off"), "{stdout}");
}

/// The complete record of two members that lead in one term.
fn two_leaders() -> String {
    let leads = |n: u8| {
        format!(
            "{{\"event\":\"seen\",\"at\":{n},\"flow\":{n},\"way\":0,\"from\":{n},\
             \"kind\":\"heartbeat\",\"term\":7,\"sender\":\"{n}\"}}\n"
        )
    };
    let header = "{\"raftq_wire\":1,\"protocol\":\"etcd\",\"nodes\":[\"n1\",\"n2\"]}\n";
    format!("{header}{}{}", leads(0), leads(1))
}

#[test]
fn what_was_said_on_the_wire_is_judged_as_far_as_it_goes() {
    let directory = tempfile::tempdir().expect("a directory");
    let whole = file(directory.path(), "wire.jsonl", &two_leaders());
    let (code, stdout, stderr) = judged(&[&whole]);
    assert_eq!((code, stderr.as_str()), (Some(1), ""), "{stdout}");
    assert!(stdout.contains("VIOLATED: n1 and n2") && stdout.contains("not tested:"), "{stdout}");
    // The writer was killed while writing.
    let cut = file(directory.path(), "cut.jsonl", &(two_leaders() + "{\"event\":\"se"));
    let (code, stdout, _) = judged(&[&cut]);
    assert_eq!(code, Some(1), "{stdout}");
    assert!(stdout.contains("line 4, the last, is cut off"), "{stdout}");
    let wrong = file(directory.path(), "wrong.jsonl", &(two_leaders() + "{\"event\":\"se\n"));
    let (code, _, stderr) = judged(&[&wrong]);
    assert_eq!(code, Some(4));
    assert!(stderr.contains("wrong.jsonl: line 4: "), "{stderr}");
}

/// A pipe can be read only once.
#[test]
fn a_history_may_come_through_a_pipe() {
    for path in ["/dev/stdin", "-"] {
        let mut child =
            check().arg(path).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("raftq");
        let mut stdin = child.stdin.take().expect("a pipe");
        stdin.write_all(holding().as_bytes()).expect("it reads");
        drop(stdin);
        let output = child.wait_with_output().expect("it ends");
        assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn the_last_run_of_a_test_of_jepsen_is_named_and_may_be_a_link() {
    let store = tempfile::tempdir().expect("a directory");
    let run = store.path().join("20260301T100000");
    fs::create_dir(&run).expect("a directory");
    let line = |kind: &str| format!("{{:process 0, :type {kind}, :f :cas, :value [nil 1]}}\n");
    file(&run, "history.edn", &[line(":invoke"), line(":ok")].concat());
    file(&run, "history.txt", "not read");
    let latest = store.path().join("latest");
    std::os::unix::fs::symlink("20260301T100000", &latest).expect("a link");
    let (code, stdout, _) = judged(&[&latest]);
    assert_eq!(code, Some(0), "{stdout}");
    assert!(stdout.contains("latest/history.edn: holds"), "{stdout}");
    let (code, _, stderr) = judged(&[store.path()]);
    assert_eq!(code, Some(4));
    assert!(stderr.contains("its last run is") && stderr.contains("latest"), "{stderr}");
}

/// Each example is a separate history, and all its checks hold.
#[test]
fn the_examples_of_the_documentation_are_judged() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/histories.md");
    let page = fs::read_to_string(page).expect("the page");
    let directory = tempfile::tempdir().expect("a directory");
    let examples: Vec<&str> =
        page.split("```json\n").skip(1).filter_map(|text| text.split("```").next()).collect();
    assert_eq!(examples.len(), 5, "one for each workload");
    for example in examples {
        let (code, stdout, stderr) = judged(&[&file(directory.path(), "example.jsonl", example)]);
        assert_eq!(code, Some(0), "{example}{stdout}{stderr}");
    }
}

#[test]
fn the_json_document_has_every_file_with_its_judgement_or_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let violated = file(directory.path(), "v.jsonl", &violating());
    let missing = directory.path().join("missing.jsonl");
    let (code, stdout, _) = judged(&[Path::new("--json"), &violated, &missing]);
    assert_eq!(code, Some(4));
    let all: Value = serde_json::from_str(&stdout).expect("one document");
    let check = &all[0]["judgement"]["checks"][0];
    assert_eq!((&check["name"], &check["verdict"]), (&"linearizable".into(), &"violated".into()));
    assert_eq!(check["evidence"]["lines"][0]["text"], "read k: 2");
    assert!(all[1]["error"].as_str().expect("why").contains("missing.jsonl"), "{all}");
    assert_eq!(all.as_array().map(Vec::len), Some(2));
}

#[test]
fn a_reader_that_went_away_changes_nothing_but_the_output() {
    let directory = tempfile::tempdir().expect("a directory");
    let violated = file(directory.path(), "v.jsonl", &violating());
    let mut child = check()
        .arg(&violated)
        .args(vec![&violated; 50])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("raftq runs");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(1));
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_budget_bounds_the_memory_of_what_cannot_be_decided() {
    // Text values need the most memory: each selection of thirty unknown additions, in each order,
    // makes another text.
    let line = |process: u32, kind: &str, f: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :key \"k\", :value {value}}}\n")
    };
    let letter = |i: u32| char::from_u32(u32::from(b'a') + i).expect("a letter");
    let adds = (0..30).map(|i| line(i, "invoke", "append", &format!("\"{}\"", letter(i))));
    let read = [line(99, "invoke", "get", "nil"), line(99, "ok", "get", "\"?\"")];
    let directory = tempfile::tempdir().expect("a directory");
    let path = file(directory.path(), "texts.edn", &adds.chain(read).collect::<String>());
    let peak = |budget: usize| {
        let mut child = check()
            .args([Path::new("--budget"), Path::new(&budget.to_string()), &path])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("raftq runs");
        let status = format!("/proc/{}/status", child.id());
        let mut most = 0;
        // The kernel keeps the peak until the process ends, so only the last 1 ms is missing.
        loop {
            let text = fs::read_to_string(&status).unwrap_or_default();
            let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:"));
            let kib = line.and_then(|line| line.trim().trim_end_matches(" kB").parse().ok());
            most = kib.unwrap_or(0_usize).max(most);
            if let Some(ended) = child.try_wait().expect("it is a child") {
                assert_eq!(ended.code(), Some(2));
                return most * 1024;
            }
            pause(Duration::from_millis(1));
        }
    };
    let without = peak(1);
    // Just above a size at which a table doubles.
    let budget = (1 << 19) / 8 * 7 + 1000;
    let taken = peak(budget) - without;
    assert!(taken <= budget * Budget::BYTES, "{taken} bytes for {budget} configurations");
    // The limit must not be too generous either.
    assert!(taken * 4 >= budget * Budget::BYTES, "{taken} bytes for {budget} configurations");
}

#[test]
fn appends_without_a_sender_are_those_of_their_node() {
    let append = |to: u8, more: &str, hash: u8| {
        format!(r#"{{"event":"seen","at":{hash},"flow":{to},"way":0,"from":0,"to":{to},{more}"#)
            + r#""kind":"append_entries","term":2,"previous":[15,2],"entries":1,"commit":15,"#
            + &format!(r#""known":[[16,2,"65f6442ce4a27bc{hash}"]]}}"#)
    };
    let nodes = ["a", "b", "c"].map(String::from).into();
    let header = raftq_core::observe::file::Header::new("etcd", nodes).line();
    let lines =
        [header, append(1, r#""sender":"19ba61053b07e494","#, 1), append(2, "", 2), String::new()];
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, lines.join("\n")).expect("it is written");
    let (code, out, err) = raftq_testkit::cli::raftq(&["check", &file.path().to_string_lossy()]);
    assert!(code == Some(1) && out.contains("differs"), "{out}{err}");
}
