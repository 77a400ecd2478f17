//! Invalid scenarios and histories are reported without root, and before anything is started.

use raftq_common::clock::wait_for;
use raftq_testkit::cli::raftq;
use raftq_testkit::terminal::Terminal;
use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::time::Duration;

fn refused(text: &str) -> String {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("s.yaml");
    fs::write(&path, text).expect("a scenario");
    let (code, _, stderr) = raftq(&["run", path.to_str().expect("a path")]);
    assert_eq!(code, Some(4), "{stderr}");
    stderr
}

#[test]
fn unknown_adapters_workloads_and_checks_are_bad_input() {
    let message = refused("cluster: { adapter: zookeeper }\nload: { workload: set }\nrules: []\n");
    assert!(
        message.contains("unknown adapter `zookeeper`") && message.contains("s.yaml:1:21"),
        "{message}"
    );
    let message = refused("cluster: { adapter: etcd:nine }\nload: { workload: set }\nrules: []\n");
    assert!(message.contains("it has no variant `nine`"), "{message}");
    let message = refused(
        "cluster: { adapter: embedded }\nload: { workload: sets, clients: 0 }\nchecks: [nice]\n",
    );
    for part in ["did you mean `set`?", "s.yaml:2:34", "`nice` is not valid"] {
        assert!(message.contains(part), "{part}:\n{message}");
    }
}

#[test]
fn rules_that_contradict_themselves_are_refused_in_the_scenario_s_own_lines() {
    let message = refused(
        "cluster: { adapter: embedded }\nload: { workload: set }\nrules:\n  \
         - { node: n1, do: drop }\n  - { do: kill }\n  - { node: n9, do: kill }\n  \
         - { node: n1, do: restart, for: 2s }\n  - { node: n1, do: kill, for: 5s, every: 2s }\n",
    );
    for part in [
        "s.yaml:4:",
        "s.yaml:5:",
        "s.yaml:6:",
        "s.yaml:7:",
        "s.yaml:8:",
        "no `node` is given",
        "there is no node or group `n9`",
        "done at once and has no length",
    ] {
        assert!(message.contains(part), "{part}:\n{message}");
    }
}

#[test]
fn a_directory_that_has_files_already_or_is_one_is_not_written_to() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("notes");
    fs::write(&file, "mine").expect("a file");
    let refuse = |out: &Path| {
        let out = out.to_str().expect("a path");
        let (code, _, stderr) = raftq(&["run", "tests/scenarios/sanity.yaml", "--out", out]);
        assert_eq!(code, Some(4), "{stderr}");
        assert!(stderr.contains(out), "{stderr}");
        stderr
    };
    assert!(refuse(directory.path()).contains("is not empty"));
    assert!(refuse(&file).contains("this is a file"));
    assert_eq!(fs::read_to_string(&file).expect("it"), "mine");
    let (code, _, stderr) =
        raftq(&["run", "tests/scenarios/sanity.yaml", "--out", "/proc/no/directory"]);
    assert_eq!(code, Some(5), "{stderr}");
    assert!(stderr.contains("the run directory /proc/no/directory"), "{stderr}");
}

#[test]
fn files_that_are_no_scenario_are_recognized() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = |name: &str| directory.path().join(name).display().to_string();
    fs::write(path("empty.yaml"), "").expect("a file");
    fs::write(path("binary.yaml"), [0xff, 0xfe, 0]).expect("a file");
    for (file, part) in [
        (directory.path().display().to_string(), "it is a directory"),
        (path("missing.yaml"), "there is no such file"),
        (path("empty.yaml"), "the file is empty"),
        (path("binary.yaml"), "not valid UTF-16LE"),
    ] {
        let (code, _, stderr) = raftq(&["run", &file]);
        assert_eq!(code, Some(4), "{stderr}");
        assert!(stderr.contains(part) && stderr.contains(&file), "{stderr}");
    }
    let (code, _, stderr) = raftq(&["run", "tests/scenarios/sanity.yaml", "--nodes", "0"]);
    assert_eq!(code, Some(4), "{stderr}");
}

#[test]
fn a_system_without_an_operation_is_refused_by_name() {
    let directory = tempfile::tempdir().expect("a directory");
    let adapter = directory.path().join("a.yaml");
    fs::write(
        &adapter,
        "about: reads only\nnode: { program: sh, ports: { peer: 1, client: 2 } }\nbase: http://x\n\
         status: { get: /, leads: 'true' }\noperations:\n  read: { promise: stale, get: /, \
         answers: [] }\n",
    )
    .expect("an adapter");
    let message = refused(&format!(
        "cluster: {{ adapter: {} }}\nload: {{ workload: counter }}\nrules: []\n",
        adapter.display()
    ));
    assert!(message.contains("needs cas, create"), "{message}");
}

#[test]
fn an_attached_raftq_does_nothing_to_processes_and_knows_no_leader() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("r.yaml");
    let nodes = "cluster: { nodes: { n1: 127.0.0.1:1, n2: 127.0.0.2:1 } }\n";
    for (rule, part) in [
        ("{ from: leader, do: drop }", "`leader` depends on which node leads"),
        ("{ node: n1, do: kill }", "raftq did not start"),
    ] {
        fs::write(&path, format!("{nodes}rules: [{rule}]\n")).expect("rules");
        let (code, _, stderr) = raftq(&["--rules", path.to_str().expect("a path")]);
        assert!(code == Some(4) || code == Some(5), "{stderr}");
        assert!(stderr.contains(part), "{stderr}");
    }
}

#[test]
fn what_the_adapter_does_not_offer_is_refused_before_anything_starts() {
    let scenario = |rule: &str| {
        format!("cluster: {{ adapter: etcd }}\nload: {{ workload: set }}\nrules:\n  - {rule}\n")
    };
    let message = refused(&scenario("{ name: shrink, node: n1, do: compact }"));
    let why = "the rule `shrink` needs `compact`, which the adapter etcd does not offer";
    assert!(message.contains(why), "{message}");
    assert!(
        message.contains("`admin` or `calls`") && message.contains("optional: true"),
        "{message}"
    );
}

#[test]
fn a_misspelt_action_or_wrong_duration_is_reported_with_the_valid_ones() {
    let message = refused(
        "cluster: { adapter: etcd }\nload: { workload: set }\nrules:\n  \
         - { node: n1, do: rolling-restat }\n  - { node: n1, do: transfer, for: 2s }\n  \
         - { do: replace }\n  - { from: n1, do: replace }\n",
    );
    for part in [
        "s.yaml:4:",
        "did you mean `rolling restart`?",
        "s.yaml:5:",
        "`transfer` is done at once and has no length",
        "kill, crash, stop, pause, remove",
        "s.yaml:6:",
        "`replace` acts on a process, and no `node` is given",
        "s.yaml:7:",
        "`replace` cannot be triggered by a packet",
    ] {
        assert!(message.contains(part), "{part}:\n{message}");
    }
}

#[test]
fn a_replay_needs_the_directory_of_a_run() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("run");
    let at = path.to_str().expect("a path");
    let refused = || {
        let (code, _, stderr) = raftq(&["replay", at]);
        assert_eq!(code, Some(4), "{stderr}");
        stderr
    };
    let message = refused();
    assert!(
        message.contains("there is no such directory") && message.contains("help: name a"),
        "{message}"
    );
    fs::create_dir(&path).expect("a directory");
    assert!(refused().contains("it has no run.json: it is not the directory of a run"));
    fs::write(path.join("scenario.yaml"), "").expect("a file");
    assert!(refused().contains("run it by hand: raftq run"), "an older raftq's");
    assert!(refused().contains("it has no run.json: the file was removed or not copied"));
    fs::write(path.join("run.json"), "{}").expect("a file");
    assert!(refused().contains("run.json: it does not describe a run"));
    let recipe = |more: &str| {
        let text =
            format!("{{\"raftq_run\":1,\"raftq\":\"0\",\"scenario\":\"s\",\"seed\":1{more}}}");
        fs::write(path.join("run.json"), text).expect("a file");
    };
    recipe(",\"topology\":\"moon\"");
    assert!(refused().contains("`topology`"));
    recipe(",\"sets\":[\"x\"]");
    assert!(refused().contains("`sets`: write NAME=NODE"));
    recipe("");
    let message = refused();
    assert!(
        message.contains("scenario.yaml") && message.contains("run/"),
        "its scenario: {message}"
    );
    fs::remove_dir_all(&path).expect("it can be removed");
    fs::write(&path, "").expect("a file");
    assert!(refused().contains("this is a file, not the directory of a run"));
}

#[test]
fn several_runs_are_compared_and_other_directories_are_reported() {
    let directory = tempfile::tempdir().expect("a directory");
    let run = |name: &str, summary: &str| {
        let run = directory.path().join(name);
        fs::create_dir(&run).expect("a directory");
        fs::copy(Path::new("tests/data/summaries").join(summary), run.join("summary.json"))
            .expect("a summary");
        run.to_str().expect("a path").to_owned()
    };
    let (held, bad) = (run("held", "holds.json"), run("bad", "violated.json"));
    let page = directory.path().join("page.html");
    let at = page.to_str().expect("a path");
    let (code, stdout, stderr) = raftq(&["report", &held, &bad, "--html", at]);
    assert_eq!(code, Some(0), "{stderr}");
    for part in [
        "recovery after healing",
        "violated",
        "A and B are of different scenarios: demo and lonely",
        "one run each: no conclusion is possible",
        "no latencies and no throughput",
    ] {
        let words = stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(part), "{part}:\n{stdout}");
    }
    assert!(
        fs::read_to_string(&page)
            .expect("a page")
            .contains("one run each: no conclusion is possible")
    );

    // The others are still compared, and the end reports that one was not.
    let none = directory.path().join("none");
    let none = none.to_str().expect("a path");
    let (code, stdout, stderr) = raftq(&["report", none, "--baseline", &held, &bad, "--json"]);
    assert_eq!(code, Some(4), "{stderr}");
    assert!(stderr.contains("no such directory") && stderr.contains("help: "), "{stderr}");
    let compared: serde_json::Value = serde_json::from_str(&stdout).expect("JSON");
    assert_eq!(compared["groups"][0]["runs"].as_array().map(Vec::len), Some(2));
    let refused = |args: &[&str], why: &str| {
        let (code, _, stderr) = raftq(args);
        assert_eq!(code, Some(4), "{stderr}");
        assert!(stderr.contains(why) && stderr.contains("help: "), "{stderr}");
    };
    refused(&["report", &held, "--html", at], "nothing to compare");
    refused(&["report", &held, &bad, "--out", at], "--out is for the report of one run");
    refused(&["report", none, none], "there are no runs to compare");
}

#[test]
fn alone_on_a_terminal_it_says_where_to_begin() {
    let program = OsStr::new(env!("CARGO_BIN_EXE_raftq"));
    let mut terminal = Terminal::start(program, &[], &[], (100, 30)).expect("it starts");
    let (limit, step) = (Duration::from_secs(20), Duration::from_millis(10));
    let code = wait_for("its end", limit, step, || terminal.ended().expect("it can be asked"));
    assert_eq!(code, Ok(Some(4)));
    let shown =
        wait_for("text", limit, step, || terminal.text().contains("raftq demo").then_some(()));
    assert!(shown.is_ok(), "{}", terminal.text());
    // Anywhere else the whole help is printed, as before.
    let (code, _, stderr) = raftq::<&str>(&[]);
    assert!(code == Some(4) && stderr.contains("Usage:"), "{stderr}");
}

#[test]
fn an_adapter_replaces_only_the_default_limit_of_a_recovery() {
    use raftq_scenario::{Replacements, Scenario};
    let slow = raftq_harness::adapter::Adapter::load("rabbitmq").expect("an adapter");
    let file = tempfile::NamedTempFile::new().expect("a file");
    let own = std::time::Duration::from_millis(100);
    for (key, limit) in [("", slow.recovers_within()), ("recovers_within: 100ms", own)] {
        std::fs::write(&file, [raftq_testkit::experiment::SHORT, key].concat())
            .expect("a scenario");
        let (scenario, _) = Scenario::load(file.path(), &Replacements::default()).expect(key);
        assert_eq!(scenario.recovery_limit(&slow), limit.into(), "{key}");
    }
}
