//! What a run does with files and directories: it does not touch those of the user, and edits
//! during the run have no effect.

use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{RAFTQ, Run, SHORT, root};
use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory").flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// Runs `raftq run` with this scenario and `--out out`. Returns its exit code and its output.
fn run(directory: &Scratch, scenario: &str, args: &[&str]) -> (Option<i32>, String) {
    let path = directory.path().join("s.yaml");
    fs::write(&path, scenario).expect("a scenario");
    let out = directory.path().join("out");
    let adapters = root().join("adapters");
    let mut command = Command::new(RAFTQ);
    command.env("RAFTQ_ADAPTERS", adapters).arg("run").arg(path).arg("--out").arg(out).args(args);
    let output = command.output().expect("raftq runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn a_run_that_starts_nothing_leaves_the_users_directory_as_it_was() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let out = directory.path().join("out");
    fs::create_dir(&out).expect("a directory");
    fs::set_permissions(&out, Permissions::from_mode(0o750)).expect("it is ours");
    let adapter = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    let adapter = adapter.replace("\"{{ raftq }}\"", "no-such-program");
    let path = directory.path().join("a.yaml");
    fs::write(&path, adapter).expect("an adapter");
    let (code, said) = run(&directory, SHORT, &["--adapter", path.to_str().expect("a path")]);
    assert_eq!(code, Some(5), "{said}");
    assert!(said.contains("`no-such-program` was not found"), "{said}");
    assert_eq!(names(&out), Vec::<String>::new());
    let mode = fs::metadata(&out).expect("it exists").permissions().mode();
    assert_eq!(mode & 0o777, 0o750);
    assert_eq!(run(&directory, SHORT, &[]).0, Some(0), "the next run may use it");
}

#[test]
fn the_logs_of_a_failed_start_stay_until_the_next_run() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let out = directory.path().join("out");
    // One node, since the first exit ends the others before they may have logged anything.
    let (code, said) = run(&directory, SHORT, &["--nodes=1", "--node-arg=--nonsense"]);
    assert_eq!(code, Some(5), "{said}");
    let log = fs::read_to_string(out.join("nodes/n1.log")).expect("the log says why");
    assert!(log.contains("--nonsense"), "{log}");
    assert_eq!(run(&directory, SHORT, &["--repeat", "1"]).0, Some(0));
    let (code, said) = run(&directory, SHORT, &[]);
    assert!(code == Some(4) && said.contains("is not empty"), "{said}");
}

#[test]
fn repeated_runs_read_their_files_once() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let file = |name: &str| directory.path().join(name);
    let adapter = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    fs::write(file("a.yaml"), adapter).expect("an adapter");
    fs::write(file("slow.dist"), "0 8192 -8192\n").expect("a table");
    let table = "{ by: 5ms, jitter: 1ms, table: slow.dist }";
    let rules = format!("rules: [{{ name: slow, do: {{ delay: {table} }}, for: 400ms }}]\n");
    fs::write(file("r.yaml"), &rules).expect("rules");
    let scenario = SHORT.replace("rules: []", "rules: r.yaml").replace("embedded", "a.yaml");
    let scenario = scenario.replace("a.yaml", file("a.yaml").to_str().expect("a path"));
    fs::write(file("s.yaml"), &scenario).expect("a scenario");
    let path = file("s.yaml");
    let mut run = Run::start(directory, &path, &["--repeat", "3"]);
    run.await_word("run 1 of 3");
    for name in ["a.yaml", "slow.dist", "r.yaml", "s.yaml"] {
        fs::write(path.with_file_name(name), "edited, and broken: {").expect("a file");
    }
    let ran = run.ends();
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let last = ran.out.join("s-3");
    assert_eq!(fs::read_to_string(last.join("scenario.yaml")).expect("a copy"), scenario);
    assert_eq!(fs::read_to_string(last.join("rules.yaml")).expect("a copy"), rules);
}

#[test]
fn an_adapter_on_the_command_line_is_used_as_it_is_written() {
    let scenario = SHORT.replace("adapter: embedded", "adapter: etcd, variant: v3.5");
    for (args, version) in [(&[][..], "3.5."), (&["--adapter", "etcd"][..], "3.4.")] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let (code, said) = run(&directory, &scenario, args);
        assert_eq!(code, Some(0), "{said}");
        let summary = fs::read(directory.path().join("out/summary.json")).expect("a summary");
        let summary: Value = serde_json::from_slice(&summary).expect("JSON");
        let shown = summary["program"]["version"].as_str().unwrap_or_default();
        assert!(shown.contains(&format!(" {version}")), "{shown}");
    }
}

#[test]
fn a_nodes_log_cannot_act_on_the_terminal() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let adapter = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    let (before, rest) = adapter.split_once("  program:").expect("a program");
    let rest = rest.split_once("  join_args:").expect("arguments").1;
    let prints = r"printf 'bad \033]0;title\007 \302\2332J\n'; exit 3";
    let node = format!("  program: sh\n  args: [-c, \"{}\"]\n", prints.replace('\\', r"\\"));
    let path = directory.path().join("a.yaml");
    fs::write(&path, format!("{before}{node}  join_args:{rest}")).expect("an adapter");
    let (code, said) = run(&directory, SHORT, &["--adapter", path.to_str().expect("a path")]);
    assert_eq!(code, Some(5), "{said}");
    assert!(said.contains(r"bad \u{1b}]0;title\u{7} \u{9b}2J"), "{said}");
    assert!(!said.contains(['\u{1b}', '\u{7}', '\u{9b}']), "{said:?}");
}
