//! Repeats a scenario with real clusters: a deliberate bug is found and its rate is bounded, each
//! run is independent, runs are compared, and an interrupted repetition gives the results so far.

use nix::sys::signal::Signal;
use raftq_experiment::repeat::{self, Repeat};
use raftq_results::verdicts::RunVerdict;
use raftq_testkit::experiment::{RAFTQ, Ran, SHORT, run_text, start_text};
use raftq_testkit::summary::stored;
use serde_json::Value;
use std::fs;
use std::process::Command;

/// A leader that is cut off and answers from its own map, while its clients stay connected to it.
const LONELY: &str = "\
cluster: { adapter: embedded }
load:
  workload: register
  clients: 9
  keys: 2
  rate: 500
  timeout: 300ms
  sticky: true
rules:
  - { name: the leader alone, between: [leader, rest], do: drop, at: 200ms, for: 3s }
warm_up: 500ms
settle: 500ms
";

/// The document in the directory, checked against its schema.
fn repeated(ran: &Ran) -> Repeat {
    let text = fs::read_to_string(ran.out.join(repeat::REPEAT)).expect("a document");
    let document: Value = serde_json::from_str(&text).expect("JSON");
    let schema: Value = serde_json::from_str(&repeat::schema()).expect("JSON");
    let schema = jsonschema::validator_for(&schema).expect("a schema");
    let strangers: Vec<String> = schema.iter_errors(&document).map(|e| e.to_string()).collect();
    assert!(strangers.is_empty(), "{strangers:?}\n{text}");
    let repeat = Repeat::read(&ran.out).expect("it exists");
    assert_eq!(repeat.json(), text);
    repeat
}

#[test]
fn a_deliberate_bug_is_found_and_each_run_is_independent() {
    let args = ["--node-arg=--bug=stale-without-prevote", "--seed", "1", "--repeat", "2"];
    let ran = run_text(LONELY, &args);
    assert_eq!(ran.code, Some(1), "{}", ran.said());
    let repeat = repeated(&ran);
    assert_eq!((repeat.runs.len(), repeat.exit_code, repeat.seed), (2, 1, 1));
    assert!(repeat.violated.times >= 1 && repeat.violated.high > 0.5, "{repeat:?}");
    assert_ne!(repeat.runs[0].seed, repeat.runs[1].seed);
    for one in &repeat.runs {
        let summary = stored(&ran.out.join(&one.directory));
        assert_eq!((summary.seed, Some(summary.verdict)), (one.seed, one.verdict));
        let cut = &summary.network.rules[0];
        assert!(cut.activations == 1 && cut.acted > 0, "the cut acted: {cut:?}");
        assert!(ran.stderr.contains(&format!("seed {}", one.seed)), "{}", ran.stderr);
        assert!(ran.out.join(&one.directory).join("report.html").is_file());
    }
    let bad = repeat.runs.iter().find(|one| one.verdict == Some(RunVerdict::Violated));
    let bad = bad.expect("one was violated");
    let again = format!("raftq replay {}/{}", ran.out.display(), bad.directory);
    assert!(ran.stdout.contains(&again), "{}", ran.stdout);
    assert!(ran.stdout.contains("with 95 % confidence"), "{}", ran.stdout);
    let junit = fs::read_to_string(ran.out.join("junit.xml")).expect("a document");
    for one in &repeat.runs {
        assert!(junit.contains(&format!("<testsuite name=\"{}\"", one.directory)), "{junit}");
    }
    assert!(junit.contains("<failure"), "{junit}");

    // Compares both runs, from their directories.
    let page = ran.out.join("compared.html");
    let compared = Command::new(RAFTQ)
        .arg("report")
        .args(repeat.runs.iter().map(|one| ran.out.join(&one.directory)))
        .args(["--json", "--html"])
        .arg(&page)
        .output()
        .expect("raftq runs");
    let printed = String::from_utf8_lossy(&compared.stderr);
    assert_eq!(compared.status.code(), Some(0), "{printed}");
    let compared: Value = serde_json::from_slice(&compared.stdout).expect("JSON");
    assert_eq!(compared["groups"].as_array().map(Vec::len), Some(2));
    let run = &compared["groups"][0]["runs"][0];
    for measure in ["recovery", "unavailable_longest", "latency_faults_p99", "elections"] {
        assert!(run["measures"][measure].is_number(), "{measure} was measured: {run:#}");
    }
    let faults = run["measures"]["throughput_faults"].as_f64().expect("calls");
    assert!(faults > 10.0, "clients were answered under faults, too: {run:#}");
    let said = compared["conclusions"][0]["said"].as_str().expect("a sentence");
    assert!(said.contains("one run each: no conclusion is possible"), "{said}");
    let page = fs::read_to_string(page).expect("a page");
    // The link is encoded as a URL, and then escaped as HTML.
    let link = format!("{}&#x2f;report%2Ehtml", bad.directory).replace('-', "%2D");
    assert!(page.contains(&link), "{page}");

    // The parent directory can be given instead of its runs.
    let all = |args: &[&str]| {
        let all = Command::new(RAFTQ).arg("report").arg(&ran.out).args(args).output();
        let all = all.expect("raftq runs");
        let printed = String::from_utf8_lossy(&all.stdout).into_owned();
        assert_eq!(all.status.code(), Some(0), "{printed}");
        printed
    };
    assert!(all(&[]).contains("the leader alone"), "a table for people");
    // In the table a long path may be wrapped.
    let printed = all(&["--json"]);
    assert!(printed.contains(&bad.directory), "{printed}");
}

#[test]
fn an_interrupt_keeps_the_finished_runs_and_leaves_nothing_behind() {
    let mut run = start_text(SHORT, &["--repeat", "9", "--json"]);
    run.await_word("run 1 of 9");
    run.process.signal(Signal::SIGINT).expect("a signal");
    let ran = run.ends();
    assert_eq!(ran.code, Some(2), "{}", ran.said());
    let repeat = repeated(&ran);
    assert!(repeat.interrupted && repeat.runs.len() < 9, "{repeat:?}");
    assert_eq!(repeat.runs[0].verdict, Some(RunVerdict::Holds));
    assert_eq!(repeat.counts.cut_short, 1, "{repeat:?}");
    assert_eq!(repeat.violated.of, repeat.counts.holds, "what was cut short is not counted");
    assert_eq!(ran.stdout, repeat.json(), "the document, and nothing else");
}
