//! Clusters that cannot start: raftq reports the node, the cause and the end of its log, the exit
//! code shows the kind of problem, and nothing is left running.

use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{Ran, SHORT, root, run_text};
use std::fs;

/// Runs a short experiment with this text as its adapter.
fn with_adapter(text: &str, args: &[&str]) -> Ran {
    let directory = Scratch::new("rqunit").expect("a directory");
    let file = directory.path().join("a.yaml");
    fs::write(&file, text).expect("an adapter");
    let load = "{ workload: register, mix: { read: 1, write: 1 }, clients: 2, rate: 50 }";
    let text = SHORT.replace("embedded", &file.display().to_string());
    let text = text.replace("{ workload: register, clients: 2, rate: 50 }", load);
    assert!(text.contains(load), "the short scenario has changed");
    run_text(&text, args)
}

/// An adapter that starts this program, whose nodes do not answer.
fn silent(program: &str, args: &str, ports: &str) -> String {
    format!(
        "about: a test\nnode:\n  program: {program}\n  args: {args}\n  ports: {ports}\n  \
         start_within: 2s\nbase: 'http://{{{{ node.address }}}}:{{{{ node.ports.client }}}}'\n\
         status: {{ get: /, leads: 'false' }}\noperations:\n  read: {{ promise: linearizable, \
         get: /, answers: [] }}\n  write: {{ promise: linearizable, put: /, answers: [] }}\n"
    )
}

const BOTH: &str = "{ peer: 7000, client: 8000 }";

/// An adapter in which n1 runs this script. The others wait, since the first exit is reported.
fn only_n1(script: &str) -> String {
    let args = format!("[-c, 'test {{{{ node.name }}}} = n1 || exec sleep 60; {script}']");
    silent("sh", &args, BOTH)
}

fn refused(ran: &Ran, code: i32, words: &[&str]) {
    assert_eq!(ran.code, Some(code), "{}", ran.said());
    for word in words {
        assert!(ran.stderr.contains(word), "`{word}` is missing:\n{}", ran.stderr);
    }
}

#[test]
fn a_program_that_is_not_there() {
    let ran = with_adapter(&silent("/nowhere/raft", "[]", BOTH), &[]);
    refused(&ran, 5, &["n1: ", "the adapter names the binary /nowhere/raft"]);
}

#[test]
fn a_node_that_dies_at_its_start() {
    for topology in ["namespaces", "loopback"] {
        let text = only_n1("echo no disk left; sleep 60 & exit 3");
        let ran = with_adapter(&text, &["--topology", topology]);
        let how = "n1 exited by itself: exit status: 3; its log ends";
        refused(&ran, 5, &[how, "no disk left"]);
    }
}

#[test]
fn a_node_that_is_killed_at_its_start() {
    let ran = with_adapter(&only_n1("echo too big >&2; kill -9 $$"), &[]);
    refused(&ran, 5, &["n1 exited by itself: signal: 9", "too big"]);
}

#[test]
fn a_cluster_that_never_elects() {
    let ran = with_adapter(&silent("sh", "[-c, 'echo alone; exec sleep 60']", BOTH), &[]);
    let words = ["no leader was found within 2s of the start", "n1: ", "n3: ", "alone", "refused"];
    refused(&ran, 5, &words);
    refused(&ran, 5, &["`start_within`"]);
}

/// n1 leads after a second, and the other nodes exit if they start before that.
const JOINING: &str = r#"
node:
  program: sh
  args:
    - -c
    - >-
      cd {{ node.data }}; echo up >own.log; test {{ node.name }} = n1 && sleep 1 && touch leads;
      test -e {{ nodes[0].data }}/leads && exec sleep 60
  ports: { peer: 7000 }
status: { command: [ls, '{{ node.data }}'], leads: "'leads' in text", timeout: 5s }
variants: { alone: { node: { first_starts_alone: true } } }
"#;

#[test]
fn nodes_can_start_after_the_first_one_leads_and_their_log_files_are_kept() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let file = directory.path().join("a.yaml");
    fs::write(&file, JOINING).expect("an adapter");
    let start = |variant: &str, run: &str| {
        let adapter = Adapter::load(&format!("{}{variant}", file.display())).expect("an adapter");
        let directory = directory.path().join(run);
        Cluster::start(&adapter, &Options { nodes: 3, topology: Topology::Loopback, directory })
    };
    let error = start("", "together").expect_err("n2 exits");
    assert!(error.message.contains("`first_starts_alone: true`"), "{error}");
    assert_eq!(start(":alone", "alone").expect("a cluster").died(), []);
    let kept = fs::read_to_string(directory.path().join("alone/node-files/n1-data/own.log"));
    assert_eq!(kept.expect("a log"), "up\n");
}

#[test]
fn nodes_that_each_lead_by_themselves_are_no_cluster() {
    // Each embedded node gets only itself as a member.
    let own = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    let alone = own.replace("for n in nodes", "for n in [node]");
    assert_ne!(own, alone, "the adapter has changed");
    let ran = with_adapter(&alone.replace("start_within: 10s", "start_within: 4s"), &[]);
    let words = ["no leader was found within 4s", "leads: true, follows n1", "follows n2"];
    refused(&ran, 5, &words);
}

#[test]
fn a_port_that_another_node_has() {
    let own = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    // On one shared address, the second node's peer port is the first node's client port.
    let text = own.replace("peer: 2380, client: 2379", "peer: 2380, client: 2480");
    let ran = with_adapter(&text, &["--topology", "loopback"]);
    refused(&ran, 5, &["n2: its peer port", "is in use", "n1's client port"]);
}

#[test]
fn a_port_that_another_program_has_taken() {
    let own = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    // The first node listens on the port that is reserved for the second one.
    let own_port = "--listen-client={{ node.address }}:{{ node.ports.client }}";
    let port = "{{ nodes[1].ports.peer if node.name == 'n1' else node.ports.client }}";
    let text = own.replace(own_port, &format!("--listen-client={{{{ node.address }}}}:{port}"));
    assert_ne!(own, text, "the adapter has changed");
    let ran = with_adapter(&text, &["--topology", "loopback"]);
    // Reported by raftq, or by the later node if both tried at the same time.
    refused(&ran, 5, &["in use"]);
}

#[test]
fn an_adapter_without_a_peer_port_is_wrong_input() {
    let ran = with_adapter(&silent("sh", "[]", "{ client: 7000 }"), &[]);
    refused(&ran, 4, &["node.ports needs `peer`"]);
}
