//! A Raft server that raftq knows nothing about: each step of the tutorial "Test your own Raft",
//! and what else an adapter can do with that server.

use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{Ran, root, run_text};
use std::fs;
use std::path::Path;
use std::process::Command;

const TUTORIAL: &str = include_str!("../../docs/own-raft.md");

/// The blocks of the tutorial: the text before each, its language, and its contents.
fn blocks() -> Vec<(&'static str, &'static str, &'static str)> {
    let parts: Vec<&str> = TUTORIAL.split("```").collect();
    let block = |pair: &[&'static str; 2]| {
        let (language, text) = pair[1].split_once('\n').expect("a block");
        (pair[0], language, text)
    };
    parts.as_chunks::<2>().0.iter().map(block).collect()
}

fn file(n: usize) -> &'static str {
    blocks().into_iter().filter(|block| block.1 == "yaml").nth(n).expect("a file").2
}

fn with_server() -> Scratch {
    let directory = Scratch::new("rqunit").expect("a directory");
    for name in ["server.py", "with_tls.py"] {
        let from = root().join("examples/own-raft").join(name);
        fs::copy(from, directory.path().join(name)).expect("a copy");
    }
    directory
}

pub(crate) fn shell(directory: &Path, command: &str) -> (Option<i32>, String) {
    let bin = Path::new(env!("CARGO_BIN_EXE_raftq")).parent().expect("a directory");
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap_or_default());
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", command]).env("PATH", path).current_dir(directory).output();
    let output = output.expect("a shell");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into())
}

/// Runs a scenario with this adapter.
fn run(adapter: &str, scenario: &str) -> Ran {
    let directory = with_server();
    let path = directory.path().join("mine.yaml");
    fs::write(&path, adapter).expect("an adapter");
    run_text(&scenario.replace("./mine.yaml", &path.display().to_string()), &[])
}

#[test]
fn each_step_of_the_tutorial_ends_as_described() {
    let (directory, mut said, mut commands) = (with_server(), String::new(), 0);
    for (before, language, text) in blocks() {
        if language == "yaml" {
            let name = before.rsplit('`').nth(1).expect("the name of the file");
            let path = directory.path().join(name);
            if name == "protocol.yaml" {
                assert!(text.lines().count() <= 30);
                let proposal = fs::read_to_string(&path).expect("a proposal");
                let lines = proposal.lines().filter(|line| !line.starts_with('#'));
                let changed: Vec<_> = lines.filter(|line| !text.contains(line)).collect();
                assert_eq!(
                    changed,
                    ["  name: proposal", "  append_answer: { granted: success }"],
                    "{proposal}"
                );
            }
            fs::write(path, text).expect("a file");
        }
        for command in text.lines().filter(|_| language == "sh") {
            let code;
            (code, said) = shell(directory.path(), command);
            assert_eq!(code, Some(command.ends_with("# exit code 1").into()), "{command}\n{said}");
            if command == "raftq run elections.yaml --verbose" {
                assert!(said.contains("holds     invariants"), "{said}");
                assert!(said.contains("\"cut the next one off\" ("), "{said}");
            }
            commands += 1;
        }
        // The messages of the proposal have counts that vary.
        if language.is_empty() && commands >= 6 {
            assert!(said.contains(text.trim_end()), "{said}");
        }
    }
    assert_eq!(commands, 12);
}

#[test]
fn a_wrong_description_is_undecided_and_accuses_no_node() {
    for (right, wrong) in [
        ("term: term, from: from", "term: seq, from: from"),
        ("AppendEntriesReply: append_answer", "AppendEntriesReply: heartbeat"),
    ] {
        // A wrong description may never show the event of the second rule.
        let scenario = file(2).replace("for: 4s }", "for: 4s, optional: true }");
        let ran = run(&[file(0), &file(1).replace(right, wrong)].concat(), &scenario);
        assert_eq!(ran.code, Some(2), "{wrong}: {}", ran.said());
        assert!(ran.stdout.contains("protocol is wrong, or the system is"), "{}", ran.said());
    }
}

#[test]
fn peers_in_tls_are_read_with_the_secrets_of_their_key_log() {
    let certificate = "  before:\n    - creates: &pem '{{ node.data }}/own.pem'\n      command: \
                       [openssl, req, -x509, -newkey, ed25519, -nodes, -subj, /CN=n, -keyout, \
                       *pem, -out, *pem]\n  args:\n    - '{{ folder }}/with_tls.py'\n    - *pem\n";
    for version in ["TLSv1_2", "TLSv1_3"] {
        let start = format!("{certificate}    - {version}\n");
        let adapter = file(0).replace("  args:\n    - \"{{ folder }}/server.py\"\n", &start);
        let ran = run(&[&adapter, file(1), "peer_tls: true\n"].concat(), file(2));
        assert_eq!((ran.code, &*ran.check("invariants")), (Some(0), "holds"), "{}", ran.said());
        let read = &ran.summary()["network"]["wire"]["coverage"];
        assert!(read["percent_of_time"].as_f64() >= Some(95.0), "{version}: {read}");
        assert!(!ran.out.join("tls-keys.log").exists());
    }
}

#[test]
fn without_a_protocol_events_and_the_current_leader_come_by_asking() {
    let scenario = "cluster: { adapter: ./mine.yaml }
load: { workload: register, clients: 2, rate: 20 }
rules:
  - { name: kill, node: leader, do: kill, at: 500ms, for: 4s }
  - { name: elected, on: leader_elected, from: leader, do: { delay: 1ms }, for: 500ms }
  - { name: term, on: term_change, do: { delay: 1ms }, for: 500ms }
  - { name: current, from: { leader: current }, do: { delay: 1ms } }
lasts: 5s
checks: [linearizable]";
    let ran = run(file(0), scenario);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    for rule in ran.summary()["network"]["rules"].as_array().expect("rules") {
        assert!(rule["name"] == "kill" || rule["acted"].as_u64() > Some(0), "{rule}");
    }
    assert!(ran.stdout.contains("come from asking the nodes"), "{}", ran.stdout);
}

#[test]
fn a_fault_of_a_node_follows_an_event_that_comes_by_asking() {
    let scenario = "cluster: { adapter: ./mine.yaml }
load: { workload: register, clients: 2, rate: 20 }
rules:
  - { between: [leader, rest], do: cut, for: 4s }
  - { name: new leader, on: leader_elected, node: leader, do: pause, for: 50ms }
lasts: 5s
checks: [linearizable]";
    let ran = run(file(0), scenario);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert!(ran.stdout.contains("pause done"), "{}", ran.stdout);
}

#[test]
fn two_nodes_that_keep_reporting_to_lead_in_one_term_violate_election_safety() {
    // The cut raises the terms. Before it, several leaders would only be undecided.
    let adapter = file(0).replace("== \"leader\"", "== \"leader\" or body.term > 5");
    let scenario = "cluster: { adapter: ./mine.yaml }\nload: { workload: register, rate: 20 }\n\
                    rules: [{ do: cut, for: 5s }]\nlasts: 10s\nchecks: [linearizable]";
    let ran = run(&adapter, scenario);
    assert_eq!((ran.code, &*ran.check("invariants")), (Some(1), "violated"), "{}", ran.said());
    assert!(ran.stdout.contains("election_safety"), "{}", ran.stdout);
}

#[test]
fn the_check_of_an_adapter_shows_the_response_of_the_wrong_shape() {
    let directory = with_server();
    let adapter = file(0).replace("value: body.value", "value: body.done");
    fs::write(directory.path().join("mine.yaml"), adapter).expect("an adapter");
    let (code, said) = shell(directory.path(), "raftq adapter check ./mine.yaml");
    assert_eq!(code, Some(4), "{said}");
    let has = |word, text| said.lines().any(|it| it.starts_with(word) && it.contains(text));
    assert!(has("works", "write") && has("FAILS", "read: ") && has("FAILS", "True"), "{said}");
    assert!(has("missing", "cas") && has("scenarios", "none"), "{said}");
}

#[test]
fn the_check_of_an_adapter_says_whether_snapshots_occur() {
    let directory = crate::retest::project();
    let (at, check) = (directory.path(), "adapter check ./adapter.yaml:described");
    crate::hunt::must_say(at, check, 0, "works      a follower that was away is sent a snapshot");
    let install = "def install(self, snapshot, keep):";
    crate::retest::edit(&at.join("server.py"), install, &format!("{install}\n        return"));
    crate::hunt::must_say(at, check, 0, "warning    no snapshot was seen");
}

#[test]
fn a_step_that_never_succeeds_is_named_with_its_response() {
    let step = "steps: [{ name: log in, run: once, get: /status, answers: [{ is: done }], keep: \
                { token: body.token } }]\n";
    let adapter = file(0).replace("  ports:", "  start_within: 10s\n  ports:") + step;
    let ran = run(
        &adapter,
        "cluster: { adapter: ./mine.yaml }\nload: { workload: register }\nrules: []\nlasts: 1s",
    );
    let said = ran.said();
    assert!(said.contains("the step `log in` of the adapter did not succeed through n1"), "{said}");
    assert!(said.contains("its response has no `body.token`: {\"name\":\"n1\""), "{said}");
}

#[test]
fn a_node_has_its_own_tmp_and_ends_with_its_sidecar() {
    let marker = format!("/tmp/rqown-{}", fastrand::u64(..));
    // Each node can create it only once, and the first one ends when a client has written.
    let node = format!(
        "  private_tmp: true\n  before: [{{ command: [mkdir, {marker}] }}]\n  sidecars:\n    - if: \
         node.index == 1\n      command: [sh, -c, 'until grep -qs probe {{{{ node.data }}}}/log; \
         do sleep 0.1; done; exit 7']\n  ports:"
    );
    let scenario = "cluster: { adapter: ./mine.yaml }\nload: { workload: register, rate: 20 }\n\
                    rules: []\nlasts: 5s";
    let ran = run(&file(0).replace("  ports:", &node), scenario);
    assert_ne!(ran.code, Some(0));
    assert!(ran.said().contains("sh has ended (exit status: 7)"), "{}", ran.said());
    assert!(!Path::new(&marker).exists());
}
