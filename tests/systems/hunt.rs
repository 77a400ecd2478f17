//! `raftq hunt` and `raftq shrink` on real clusters.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use raftq_testkit::experiment::{LIMIT, RAFTQ, STEP, marked, root};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;

const MARK: &str = "RAFTQ_TEST_SEARCH";

/// The bug needs no fault, so the rule can go.
const SCENARIO: &str = "
cluster: { adapter: embedded, nodes: 1, args: [--bug=apply-twice] }
load: { workload: register, clients: 1, keys: 1, rate: 200, mix: { write: 1, read: 2 } }
rules: [{ name: needless, node: n1, do: pause, at: 100ms, for: 10ms }]
warm_up: 100ms
lasts: 4s
settle: 100ms
";

pub(crate) fn raftq(directory: &Path, args: &str) -> Command {
    let mut command = Command::new(RAFTQ);
    command.args(args.split(' ')).current_dir(directory).env(MARK, directory);
    command
}

/// Runs a command with all details. `outputs.rs` has what it prints without them, and the
/// reductions of a hunt.
pub(crate) fn must_say(directory: &Path, args: &str, code: i32, words: &str) {
    let more = match args.split(' ').next() {
        Some("hunt") => " --verbose --no-shrink",
        Some("lint" | "check") => "",
        _ => " --verbose",
    };
    let ran = raftq(directory, &format!("{args}{more}")).output().expect("raftq runs");
    let said = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
    assert!(ran.status.code() == Some(code) && said.contains(words), "{}: {said}", ran.status);
}

#[test]
fn a_violation_is_found_kept_and_reduced() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    fs::write(at.join("s.yaml"), SCENARIO).expect("a scenario");
    must_say(at, "hunt s.yaml --first -j1 --out h", 1, "raftq shrink h/1-linearizable");
    must_say(at, "lint h/1-linearizable.yaml", 0, "needless");
    must_say(at, "hunt s.yaml --for 0s --out h", 1, "going on after run 1");
    let known = "hunt s.yaml --known h/finds.txt --for 1s -j1 --out k";
    must_say(at, known, 2, "known: linearizable");
    must_say(at, "hunt s.yaml --known s.yaml --out l", 4, "s.yaml:2: `cluster:");
    must_say(at, "hunt embedded --moves upgrade --out m", 4, "none of the moves is possible");
    must_say(at, "hunt embedded --out h", 4, "the hunt of another cluster");
    must_say(at, "hunt embedded --moves member,nosuch", 4, "no move has `nosuch` in its name");
    fs::write(at.join("r.yaml"), "rules: []\n").expect("a rule file");
    must_say(at, "hunt r.yaml", 4, "a scenario needs `cluster`");
    must_say(at, "shrink h/1-linearizable --check lock", 4, "has violated only linearizable");
    must_say(at, "shrink h/1-linearizable --runs 1 -j2 --out s", 0, "the contradiction:");
    let diagram = fs::read_to_string(at.join("s/diagram.txt")).expect("a diagram");
    assert!(diagram.contains("<== the violation"), "{diagram}");
    for run in ["h/1-linearizable", "s/run"] {
        let page = fs::read_to_string(at.join(run).join("report.html")).expect("a report");
        let path = at.canonicalize().expect("a path").join(run);
        let command = format!("raftq replay {}<", path.display());
        assert!(page.replace("&#x2f;", "/").contains(&command), "no final path in {run}");
    }
    let small = fs::read_to_string(at.join("s/scenario.yaml")).expect("a scenario");
    assert!(small.contains("rules: []") && small.contains("# after:  1 of 1"), "{small}");
}

/// The result of a hunt that goes on until a cluster with one of these settings has not started.
fn hunt_with_failing(settings: &str) -> String {
    let directory = tempfile::tempdir().expect("a directory");
    let adapter = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    let adapter = adapter.replace("start_within: 10s", "start_within: 5s");
    fs::write(directory.path().join("a.yaml"), format!("{adapter}\nsettings: {settings}\n"))
        .expect("an adapter");
    let hunt = "hunt ./a.yaml --moves pause --for 8s -j2 --seed 1 --out h --verbose";
    let mut results = (0..12).map(|_| raftq(directory.path(), hunt).output().expect("raftq runs"));
    let ran = results.find(|ran| String::from_utf8_lossy(&ran.stderr).contains("did not start"));
    let ran = ran.expect("half of the runs have settings");
    let said = String::from_utf8_lossy(&ran.stdout).into_owned();
    assert_eq!(ran.status.code(), Some(2), "{said}");
    said
}

#[test]
fn a_node_that_exits_with_a_listed_value_is_a_suspicion() {
    let said = hunt_with_failing("{ s: { values: [1], args: ['--unknown={{ value }}'] } }");
    assert!(said.contains("Suspicion: a node did not start with a setting"), "{said}");
}

#[test]
fn a_listed_value_with_which_no_leader_is_elected_leaves_a_hunt_undecided() {
    let said = hunt_with_failing("{ s: { values: [true], args: [--join] } }");
    assert!(said.contains("undecided: no cluster has started with s: true"), "{said}");
}

#[test]
fn a_bug_of_a_server_that_raftq_does_not_know_is_found_and_explained() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let adapter = root().join("examples/own-raft/adapter.yaml:described");
    let all = raftq_hunt::fault_names();
    let others = all
        .iter()
        .map(clap::builder::PossibleValue::get_name)
        .filter(|it| !["cut", "bridge"].contains(it));
    let others = others.collect::<Vec<_>>().join(",");
    let hunt = format!("hunt {} --node-arg=--bug=ignore-answer-term", adapter.display());
    must_say(
        at,
        &format!("{hunt} --without {others} --first -j1 --out h"),
        1,
        " (not shown to be needed)",
    );
    let state: Value =
        serde_json::from_slice(&fs::read(at.join("h/hunt.json")).expect("its state"))
            .expect("JSON");
    let name = state["found"][0]["name"].as_str().expect("a violation");
    let read = |file: String| fs::read_to_string(at.join(file)).expect("a file");
    assert!(read(format!("h/{name}/cause.txt")).contains("leader     term"));
    let page = read("h/hunt.html".into());
    assert!(
        page.contains("<h2 class=\"violated\">1. ")
            && page.contains("<td class=\"judged undecided\">never")
    );
}

#[test]
fn the_run_of_a_hunt_whose_time_is_over_ends_at_its_next_heal() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let scenario = "cluster: { adapter: embedded, nodes: 3 }\nload: { workload: set, rate: 20 }\n\
                    warm_up: 100ms\nsettle: 100ms\nrounds: 50\n\
                    steps: [{ node: n1, do: pause, for: 50ms }, heal]\n";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "hunt s.yaml --for 50ms -j1 --out h", 0, "run 1, 3 nodes, 1 episode,");
}

#[test]
fn a_run_is_reduced_to_one_of_its_episodes() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let head: Vec<_> = SCENARIO.lines().take(3).collect();
    let steps = "  - { for: 5s }\n  - heal\n".repeat(3);
    let scenario = format!("{}\nwarm_up: 1ms\nsettle: 100ms\nsteps:\n{steps}", head.join("\n"));
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml --out r", 1, "violated  linearizable");
    must_say(at, "shrink r --runs 1 --for 0s --out s", 0, "# after:  1 of 1");
    let small = fs::read_to_string(at.join("s/scenario.yaml")).expect("a scenario");
    assert!(small.matches("- heal").count() == 1 && small.contains("rounds: "), "{small}");
}

/// Only n1 of this server has data, and only in memory.
#[test]
fn of_two_steps_that_look_alike_the_needless_one_is_removed() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let scenario = format!(
        "cluster: {{ adapter: '{}', nodes: 2, optional: any }}
load: {{ workload: register, clients: 1, keys: 50, rate: 20, mix: {{ write: 1, read: 1 }} }}
settle: 100ms
steps:
  - {{ node: n2, do: kill, for: 50ms }}
  - {{ node: n1, do: kill, for: 50ms }}
",
        root().join("tests/systems/verdict/flawed.yaml").display()
    );
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml --out r", 1, "violated  linearizable");
    must_say(at, "shrink r --runs 1 --out s", 0, "without `kill`: it occurred in 0 of 1 run");
    for file in ["s/scenario.yaml", "s/run/scenario.yaml"] {
        let small = fs::read_to_string(at.join(file)).expect("a scenario");
        assert!(small.contains("node: n1") && !small.contains("node: n2"), "{file}: {small}");
    }
}

#[test]
fn a_hunt_has_its_directory_alone_and_leaves_nothing_after_an_interrupt() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let mut hunt = raftq(at, "hunt embedded -q -j1 --out h").spawn().expect("raftq runs");
    let started = || at.join("h/running/1/run/nodes/n3.log").exists().then_some(());
    wait_for("a cluster", LIMIT, STEP, started).expect("it starts");
    must_say(at, "hunt embedded --out h", 4, "another raftq works in h");
    kill(Pid::from_raw(hunt.id().cast_signed()), Signal::SIGINT).expect("it runs");
    assert_eq!(hunt.wait().expect("it ends").code(), Some(2));
    assert_eq!(marked(MARK, |mark| Path::new(mark) == at), [0; 0]);
    assert_eq!(fs::read_dir(at.join("h")).expect("its directory").count(), 1);
}

#[test]
fn a_hunt_that_goes_on_runs_the_plans_that_had_no_result() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    fs::write(at.join("s.yaml"), SCENARIO).expect("a scenario");
    let unfinished = || {
        let text = fs::read_to_string(at.join("h/hunt.json")).expect("its state");
        let state: Value = serde_json::from_str(&text).expect("JSON");
        state["planned"].as_array().expect("a list").clone()
    };
    must_say(at, "hunt s.yaml --for 0s --out h", 2, "undecided: no run has ended");
    // Three runs start, and the first violation ends the others.
    must_say(at, "hunt s.yaml --first -j3 --out h", 1, "violated: ");
    let before = unfinished();
    assert_ne!(before, [] as [Value; 0]);
    must_say(at, "hunt s.yaml --first -j1 --out h", 1, "going on after run");
    let after = unfinished();
    assert!(after.len() < before.len() && before.ends_with(&after), "{before:?} {after:?}");
}

#[test]
fn a_hunt_that_goes_on_obeys_its_new_options() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let state = || -> Value {
        let text = fs::read_to_string(at.join("h/hunt.json")).expect("its state");
        serde_json::from_str(&text).expect("JSON")
    };
    must_say(at, "hunt embedded --moves split --for 0s --out h", 2, "undecided: no run has ended");
    let mut earlier = state();
    let (cluster, load) = (json!({ "adapter": "embedded" }), json!({ "workload": "set" }));
    let scenario = json!({ "cluster": cluster, "load": load, "rules": [], "lasts": "1s" });
    earlier["planned"] = json!([{ "scenario": scenario, "moves": [] }]);
    earlier["runs"] = json!({ "held": 1 });
    for (options, kept) in
        [("--moves split", 1), ("--moves split --without kill", 0), ("--moves pause", 0)]
    {
        fs::write(at.join("h/hunt.json"), earlier.to_string()).expect("a state");
        let command = format!("hunt embedded {options} --for 0s --out h");
        must_say(at, &command, 2, "nothing that --moves names was tried");
        assert_eq!(state()["planned"].as_array().map(Vec::len), Some(kept), "{options}");
    }
}

#[test]
fn a_hunt_in_which_no_fault_acted_is_undecided() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let scenario = "cluster: { adapter: embedded, nodes: 1 }\n\
                    load: { workload: register, rate: 50 }\n\
                    rules: []\nwarm_up: 100ms\nlasts: 1s\nchecks: [linearizable]\n";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "hunt s.yaml --for 900ms -j1 --out h", 2, "undecided: no fault acted");
}

#[test]
fn a_run_that_hangs_is_ended_and_reported() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    // The node stops its raftq for good, which then does not even react to SIGTERM.
    let node = "node: { program: sh, args: [-c, 'while kill -STOP $PPID; do sleep 0.001; done'], \
                ports: { peer: 1, client: 2 } }\n";
    let adapter = format!("{}{node}protocol: embedded\n", without_node("write list"));
    fs::write(at.join("a.yaml"), adapter).expect("an adapter");
    let words = "failed: it was ended after its time limit of 4 s, in the phase `starting`";
    must_say(at, "hunt a.yaml --for 2s -j1 --run-timeout 4s --out h", 2, words);
    let kept = fs::read_to_string(at.join("h/1-failed.txt")).expect("the error and its scenario");
    assert!(kept.contains("workload: set") && !kept.contains("workload: register"), "{kept}");
    // The guardian of the killed run ends by itself, and the hunt does not wait for it.
    let left = || marked(MARK, |mark| Path::new(mark) == at);
    let gone = wait_for("its processes to end", LIMIT, STEP, || left().is_empty().then_some(()));
    assert!(gone.is_ok(), "left behind: {:?}", left());
}

/// An adapter with these operations, which still needs its `node`.
fn without_node(operations: &str) -> String {
    let call = |name| {
        format!("  {name}: {{ promise: linearizable, get: /, answers: [{{ is: unknown }}] }}\n")
    };
    let calls: String = operations.split(' ').map(call).collect();
    format!(
        "about: a test\nbase: 'http://{{{{ node.address }}}}:2'\n\
         status: {{ get: /, leads: 'true' }}\noperations:\n{calls}"
    )
}

#[test]
fn a_hunt_says_what_an_adapter_is_missing() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let node = "node: { program: sh, ports: { peer: 1, client: 2 } }\n";
    fs::write(at.join("a.yaml"), without_node("write remove") + node).expect("an adapter");
    must_say(at, "hunt a.yaml --out h", 4, "add `read` and `write`, or `write` and `list`");
    let scenario = "cluster: { adapter: a.yaml }\nload: { workload: set }\nrules: []\n";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "hunt s.yaml -j1 --out h", 4, "h/refused.yaml:");
    assert!(at.join("h/refused.yaml").is_file());
}
