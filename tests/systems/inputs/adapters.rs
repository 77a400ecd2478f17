//! Invalid adapters, secrets in a whole run, and clusters whose members report URLs that lead
//! elsewhere. The servers are in `adapters/`.

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::netns::Stack;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::experiment::clean;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const RAFTQ: &str = env!("CARGO_BIN_EXE_raftq");

const LIMIT: Duration = Duration::from_secs(60);

const STEP: Duration = Duration::from_millis(20);

const TOKEN: &str = "s3cret-t0ken-of-the-test";

fn server(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/systems/inputs/adapters").join(name)
}

/// A run in its own directory.
struct Run {
    directory: Scratch,
    code: Option<i32>,
    /// Its output.
    said: String,
}

impl Run {
    /// A short run of two clients, with an adapter whose text was changed.
    fn new(variant: &str, change: impl Fn(String) -> String, arguments: &[&str]) -> Self {
        Self::of(Self::prepared(variant, change, arguments))
    }

    /// The same with a scenario whose text was changed, too.
    fn changed(adapter: impl Fn(String) -> String, scenario: impl Fn(String) -> String) -> Self {
        let (directory, command) = Self::prepared("", adapter, &[]);
        let file = directory.path().join("s.yaml");
        fs::write(&file, scenario(fs::read_to_string(&file).expect("a scenario"))).expect("a file");
        Self::of((directory, command))
    }

    fn of((directory, mut command): (Scratch, Command)) -> Self {
        let output = command.output().expect("raftq runs");
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        Self { directory, code: output.status.code(), said }
    }

    /// The directory of the run, and the command that starts it.
    fn prepared(
        variant: &str,
        change: impl Fn(String) -> String,
        arguments: &[&str],
    ) -> (Scratch, Command) {
        let directory = Scratch::new("rqunit").expect("a directory");
        let text = fs::read_to_string(server("hraftkv.yaml")).expect("an adapter");
        let file = |name: &str| directory.path().join(name);
        fs::write(file("a.yaml"), change(text)).expect("a file");
        fs::copy(server("hraftkv"), file("hraftkv")).expect("a program");
        let scenario = format!(
            "cluster: {{ adapter: 'a.yaml{variant}', optional: any }}\n\
             load: {{ workload: register, clients: 2, rate: 50, mix: {{ read: 1, write: 1 }} }}\n\
             warm_up: 0s\nlasts: 1s\nsettle: 0s\nrecovers_within: 10s\nrules: []\n\
             checks: [linearizable]\n"
        );
        fs::write(file("s.yaml"), scenario).expect("a scenario");
        let mut command = Command::new(RAFTQ);
        command.args(["run", "s.yaml", "--out", "run"]).args(arguments);
        command.current_dir(directory.path()).env("KVD_TOKEN", TOKEN).env("RUST_LOG", "trace");
        if variant != ":token" {
            command.env_remove("KVD_TOKEN").env_remove("RUST_LOG");
        }
        (directory, command)
    }

    fn summary(&self) -> Value {
        let text = fs::read_to_string(self.directory.path().join("run/summary.json"));
        serde_json::from_str(&text.expect("a summary")).expect("JSON")
    }
}

#[test]
fn answers_that_fit_no_entry_are_counted_and_one_is_shown() {
    let run = Run::new("", |text| text.replacen("body.ok, value", "body.okay, value", 1), &[]);
    let line = run.said.lines().find(|line| line.contains("matched no entry")).expect(&run.said);
    let one = &run.summary()["unmatched"][0];
    let times = one["times"].as_u64().expect("a number");
    assert!(times > 10, "{one}");
    let said = format!("read: {times} responses with HTTP 200 matched no entry of `answers`: {{");
    assert!(line.contains(&said) && line.contains("\"ok\": true"), "{line}");
    assert_eq!(run.code, Some(2), "{}", run.said);
}

#[test]
fn an_adapter_that_starts_nothing_useful_gets_a_message_with_the_cause() {
    let shell = "  program: /bin/sh\n  args: [-c, './hraftkv -id={{ node.name }} -dir=. -raft=: \
                 -http={{ node.address }}:8500 -peers=. &']\n  ports:";
    let in_background = |text: String| {
        let (before, rest) = text.split_once("  program:").expect("a program");
        format!("{before}{shell}{}", rest.split_once("  ports:").expect("ports").1)
    };
    let run = Run::new("", |text| in_background(text).replace(" &'", " >/dev/null &'"), &[]);
    assert!(run.said.contains("the program must stay in the foreground"), "{}", run.said);
    for (from, to, said) in [
        ("./hraftkv", "./nothing", "the adapter names the binary ./nothing, which does not exist"),
        ("-id=", "-idd=", "the following arguments are required: -id"),
        ("== \"Leader\"", "== \"leader\"", "leads: false, follows n1, term 2"),
        ("body.leader", "body.lead", "follows no node, term 2"),
    ] {
        let change = |text: String| text.replacen(from, to, 1).replace("20s", "10s");
        let run = Run::new("", change, &[]);
        assert_eq!(run.code, Some(5), "{to}: {}", run.said);
        assert!(run.said.contains(said), "{to}: {}", run.said);
    }
}

/// Makes a shell script the program of the adapter. It gets the arguments of the server.
fn in_script(adapter: &str, script: &str) -> String {
    let shell = format!("  program: /bin/sh\n  args:\n    - -c\n    - '{script}'\n    - sh\n");
    adapter.replace("  program: ./hraftkv\n  args:\n", &shell)
}

#[test]
fn a_failed_start_with_exit_code_0_is_not_taken_for_a_daemon() {
    let run = Run::new("", |text| in_script(&text, "echo BOOT FAILED"), &[]);
    assert!(
        run.said.contains("after a failed start") && run.said.contains("BOOT FAILED"),
        "{}",
        run.said
    );
    assert!(!run.said.contains("must stay in the foreground"), "{}", run.said);
}

#[test]
fn a_program_that_is_too_old_is_named_as_the_cause() {
    let version = "  version_args: [-c, echo kv 3.3.25]\n  min_version: '3.4'\n  ports:";
    let run = Run::new("", |text| in_script(&text, "exit 2").replace("  ports:", version), &[]);
    assert!(run.said.contains("too old (kv 3.3.25), since the adapter needs 3.4"), "{}", run.said);
}

#[test]
fn a_prepare_that_never_succeeds_is_named_first() {
    let prepare = "prepare: { command: [sh, -c, exit 7], answers: [{ is: not done }] }\n";
    let run = Run::new("", |text| text.replace("20s", "3s") + prepare, &[]);
    let words = "`prepare` of the adapter did not succeed through n1, n2, n3 within 3s";
    assert!(run.code == Some(5) && run.said.contains(words), "{}", run.said);
    assert!(!run.said.contains("no leader") && !run.said.contains("Unknown("), "{}", run.said);
}

#[test]
fn nodes_find_relative_paths_and_leave_nothing_in_the_working_directory() {
    let script = "echo dump >{{ node.name }}.dump; cd ../${PWD##*/} && exec ./hraftkv \"$@\"";
    // A command sees what a node has written.
    let prepare = "prepare:\n  command: [cat, '{{ node.name }}.dump']\n  \
                   answers: [{ when: exit == 0, is: done }]\n";
    let run = Run::new("", |text| in_script(&text, script) + prepare, &[]);
    assert_eq!(run.code, Some(0), "{}", run.said);
    let kept = fs::read_to_string(run.directory.path().join("run/node-files/n1.dump"));
    assert_eq!(kept.expect("it is kept with the run"), "dump\n");
    assert!(!run.directory.path().join("n1.dump").exists());
    let here =
        |text: String| in_script(&text, script).replace("  ports:", "  env: { PWD: . }\n  ports:");
    let run = Run::new("", |text| here(text) + prepare, &[]);
    assert!(run.directory.path().join("n1.dump").exists(), "{}", run.said);
}

#[test]
fn an_adapter_is_found_next_to_its_scenario_also_by_a_replay() {
    let (directory, _) =
        Run::prepared("", |text| text.replace("./hraftkv", "'{{ folder }}/hraftkv'"), &[]);
    let elsewhere = directory.path().join("elsewhere");
    fs::create_dir(&elsewhere).expect("a directory");
    for args in ["lint ../s.yaml", "run ../s.yaml --out run", "replay run"] {
        let output = Command::new(RAFTQ).args(args.split(' ')).current_dir(&elsewhere).output();
        let output = output.expect("raftq runs");
        assert!(output.status.success(), "{args}: {output:?}");
    }
}

/// Gives the adapter a `list` that runs a script.
fn with_list(adapter: &str, script: &str) -> String {
    let list = format!(
        "operations:\n  list:\n    promise: linearizable\n    command: [sh, -c, '{script}']\n    \
         answers: [{{ when: exit == 0, listing: body }}]\n"
    );
    adapter.replacen("\noperations:\n", &format!("\n{list}"), 1)
}

fn of_sets(scenario: &str) -> String {
    let scenario = scenario.replace("register", "set, keys: 1").replace("write: 1", "add: 1");
    scenario.replace("[linearizable]", "[durable]")
}

#[test]
fn final_reads_get_the_timeout_of_their_load() {
    // It has the key with which the adapter is tried before the run.
    let script = r#"sleep 2.5; echo "[{\"key\": \"a\", \"value\": \"a\"}]""#;
    let slow = |text: String| with_list(&text, script);
    let run =
        Run::changed(slow, |text| of_sets(&text).replace("rate: 50", "rate: 50, timeout: 20s"));
    let history =
        fs::read_to_string(run.directory.path().join("run/history.jsonl")).expect(&run.said);
    let last = history.lines().last().expect("a final read");
    assert!(last.contains("\"ok\"") && last.contains("final"), "{last}\n{}", run.said);
}

#[test]
fn rules_apply_to_all_peer_ports() {
    // The servers do not talk to each other, but this traffic stands for gossip.
    let gossip = "(while sleep 0.05; do python3 -c \"import socket; \
                  socket.socket(type=socket.SOCK_DGRAM).sendto(bytes(1), \
                  (\\\"{{ nodes[0].address }}\\\", \
                  {{ node.ports.gossip }}))\"; done) & exec ./hraftkv \"$@\"";
    let ports = "client: 8500, gossip: 8301 }\n  peer_ports: [gossip]";
    let adapter = |text: String| in_script(&text, gossip).replace("client: 8500 }", ports);
    let cut = "rules: [{ between: [n1, rest], do: drop, for: 2s }]";
    let run =
        Run::changed(adapter, |text| text.replace("rules: []", cut).replace("lasts: 1s\n", ""));
    assert!(run.summary()["network"]["rules"][0]["acted"].as_u64() > Some(0), "{}", run.said);
}

#[test]
fn a_variant_of_a_file_reads_in_another_way_and_an_answer_says_what_it_promises() {
    for variant in [":stale", ":stale-null", ":marked"] {
        let run = Run::new(variant, |text| text, &[]);
        assert_eq!(run.code, Some(0), "{variant}: {}", run.said);
        let history = fs::read_to_string(run.directory.path().join("run/history.jsonl"));
        let history = history.expect("a history");
        let marked = history.lines().filter(|line| line.contains("\"promise\":\"stale\"")).count();
        assert_eq!(marked > 5, variant == ":marked", "{variant}: {history}");
        // Followers answer without a value: the read is stale, but no violation.
        assert!(run.said.contains("holds     stale reads"), "{variant}: {}", run.said);
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("a directory").flatten().map(|entry| entry.path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[test]
fn a_secret_is_in_no_file_of_a_run_and_in_no_output() {
    let run = Run::new(":token", |text| text, &["--json", "--trace"]);
    let counted = run.summary()["unmatched"].to_string();
    assert!(counted.contains("HTTP 418") && counted.contains("Bearer ***"), "{counted}");
    assert!(run.summary()["calls"][0][1]["calls"]["write"][0].as_u64() > Some(5), "{}", run.said);
    assert!(!run.said.contains(TOKEN), "{}", run.said);
    let all = files(&run.directory.path().join("run"));
    assert!(all.iter().any(|path| path.ends_with("nodes/n1.log")), "{all:?}");
    for path in all {
        let bytes = fs::read(&path).expect("a file");
        let shown = bytes.windows(TOKEN.len()).any(|part| part == TOKEN.as_bytes());
        assert!(!shown, "{} shows it", path.display());
    }
    let log = fs::read_to_string(run.directory.path().join("run/nodes/n1.log")).expect("a log");
    assert!(log.contains("token: ****"), "{log}");
}

#[test]
fn a_raftq_that_is_killed_leaves_no_secret_in_the_logs() {
    let (directory, mut command) = Run::prepared(":token", |text| text, &["--quiet"]);
    let scenario = directory.path().join("s.yaml");
    let text = fs::read_to_string(&scenario).expect("it was written");
    fs::write(&scenario, text.replace("lasts: 1s", "lasts: 1m")).expect("a file");
    let mut raftq = command.spawn().expect("raftq runs");
    let log = directory.path().join("run/nodes/n1.log");
    let read = || fs::read_to_string(&log).unwrap_or_default();
    let logged = || read().contains("token: ****").then_some(());
    let logged = wait_for("the node to log its token", LIMIT, STEP, logged);
    raftq.kill().expect("SIGKILL");
    raftq.wait().expect("it is gone");
    logged.unwrap_or_else(|e| panic!("{e}:\n{}", read()));
    for path in files(&directory.path().join("run/nodes")) {
        let text = fs::read_to_string(&path).expect("a log");
        assert!(!text.contains(TOKEN), "{}: {text}", path.display());
    }
    let _ = clean();
}

/// Attaches raftq to such a cluster, in a separate namespace.
fn attached(scheme: &str, rules: &str) -> (Option<i32>, String) {
    let (stack, directory) = (Stack::new("rqlive").expect("a namespace"), Scratch::new("rqunit"));
    let directory = directory.expect("a directory");
    let file = |name: &str| directory.path().join(name);
    let start = |name: &str, program: PathBuf, args: &[&str]| {
        let launch = Launch {
            name: name.into(),
            program,
            args: args.iter().map(Into::into).collect(),
            env: Vec::new(),
            netns: Some(stack.namespace().path()),
            stdout: file(&format!("{name}.out")),
            stderr: file(&format!("{name}.err")),
            ended_by: Signal::SIGKILL,
        };
        Process::spawn(launch).expect("it starts")
    };
    let node = start("etcd", server("etcd"), &["23790", scheme]);
    let ready = || node.stdout().contains("ready").then_some(());
    wait_for("the server", LIMIT, STEP, ready).expect("it listens");
    fs::write(file("rules.yaml"), rules).expect("rules");
    let rules = file("rules.yaml").display().to_string();
    let url = "http://127.0.0.1:23790";
    let args = ["--rules", &rules, "--adapter", "etcd", "--attach", url];
    let mut raftq = start("raftq", RAFTQ.into(), &args);
    let code = raftq.wait(LIMIT).expect("it ends").code();
    (code, raftq.stdout() + &raftq.stderr())
}

#[test]
fn a_leader_is_known_by_its_id_where_all_members_name_one_url() {
    let rules = "rules: [{ name: cut, between: [leader, rest], do: drop, at: 500ms, for: 1s }]\n";
    let (_, said) = attached("http", rules);
    let bound = said.lines().find(|line| line.contains("bound:")).expect(&said);
    assert!(bound.contains("n1>n2, n1>n3, n2>n1, n3>n1"), "{said}");
}

#[test]
fn members_with_tls_among_peers_are_found() {
    let (_, said) = attached("https", "rules: [{ name: slow, do: { delay: 4ms }, for: 1s }]\n");
    assert!(said.contains("n3 at 127.0.0.3:2380; they use TLS between each other"), "{said}");
    assert!(said.contains("attached to 3 nodes"), "{said}");
}
