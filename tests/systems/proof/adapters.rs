//! Paths in adapters, and acknowledged writes.

use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{RAFTQ, Ran, root, run_text};
use std::process::Command;

const EMBEDDED: &str = include_str!("../../../adapters/embedded/adapter.yaml");

/// A short run of the correct embedded node, with a change in its adapter.
fn run_changed(from: &str, to: &str) -> Ran {
    assert!(EMBEDDED.contains(from), "{from}");
    let directory = Scratch::new("rqunit").expect("a directory");
    let adapter = directory.path().join("a.yaml");
    std::fs::write(&adapter, EMBEDDED.replace(from, to)).expect("an adapter");
    let scenario = format!(
        "cluster: {{ adapter: '{}' }}\nload: {{ workload: register, clients: 2, rate: 40 }}\n\
         warm_up: 100ms\nlasts: 500ms\nsettle: 100ms\nrecovers_within: 5s\n",
        adapter.display()
    );
    run_text(&scenario, &[])
}

#[track_caller]
fn ends(ran: &Ran, code: i32, words: &str) {
    assert!(ran.code == Some(code) && ran.said().contains(words), "{:?} {}", ran.code, ran.said());
}

#[test]
fn a_misspelt_value_accuses_no_cluster() {
    ends(&run_changed("body.value", "body.vaule"), 4, "no response had `body.vaule`");
}

#[test]
fn a_digest_with_a_misspelt_field_is_no_constant() {
    let digest = "\nextras:\n  digest:\n    get: /kv?prefix=&stale=true\n    \
                  answers: [{ value: \"'state ' ~ body.kyes\" }]\n";
    ends(&run_changed("\nextras:\n", digest), 4, "did you mean `body.keys`?");
}

#[test]
fn a_status_by_which_followers_lead_neither_holds_nor_accuses() {
    for wrong in ["body.role", "body.role != 'leader'"] {
        let ran = run_changed("body.role == \"leader\"", wrong);
        ends(&ran, 2, "several nodes report that they lead");
    }
}

#[test]
fn an_operation_that_never_succeeded_does_not_hold() {
    ends(&run_changed("}}/cas", "}}/other"), 2, "`cas` of the adapter never succeeded");
}

#[test]
fn a_wrong_url_of_local_reads_accuses_no_node() {
    let ran = run_changed("local_read: { get: \"/kv", "local_read: { get: \"/other");
    ends(&ran, 2, "`local_read` of the adapter never succeeded");
}

#[test]
fn a_session_needs_the_paths_of_the_status() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let [adapter, rules] = ["a.yaml", "rules.yaml"].map(|name| directory.path().join(name));
    std::fs::write(&adapter, EMBEDDED.replace("{{ raftq }}", RAFTQ)).expect("an adapter");
    let right = Adapter::load(&adapter.display().to_string()).expect("it is right");
    let options =
        Options { nodes: 3, topology: Topology::Namespaces, directory: directory.path().into() };
    let cluster = Cluster::start(&right, &options).expect("a cluster");
    std::fs::write(&rules, cluster.cluster_yaml() + "rules: []\n").expect("a rule file");
    for (from, to, cause) in [
        ("body.role", "body.other", "no response had `body.other`"),
        ("get: /status", "get: /other", "`status` of the adapter never succeeded"),
    ] {
        std::fs::write(&adapter, EMBEDDED.replace(from, to)).expect("an adapter");
        let mut raftq = Command::new(RAFTQ);
        raftq.args(["--json", "--for=2s", "--rules"]).arg(&rules).arg("--adapter").arg(&adapter);
        let ended = cluster.clients().inside(|| raftq.output()).expect("a namespace");
        let ended = ended.expect("raftq runs");
        assert!(String::from_utf8_lossy(&ended.stdout).contains(cause), "{ended:?}");
        assert_eq!(ended.status.code(), Some(2), "{ended:?}");
    }
}

#[test]
fn lost_writes_are_found_with_only_a_write_and_a_stale_read() {
    let adapter = root().join("tests/systems/proof/hasty.yaml");
    let scenario = format!(
        "cluster: {{ adapter: '{}' }}
load: {{ workload: register, clients: 1, keys: 1, rate: 10, timeout: 5s }}
rules: [{{ between: [n1, rest], do: drop, at: 0s, for: 2s }}]
warm_up: 200ms\nsettle: 1s\nrecovers_within: 5s\n",
        adapter.display()
    );
    for (args, code, durable) in [(&[][..], 0, "holds"), (&["--node-arg=--hasty"], 1, "violated")] {
        let ran = run_text(&scenario, args);
        ends(&ran, code, &format!("{durable:<9} durable"));
        let again = Command::new(RAFTQ).arg("check").arg(&ran.out).output().expect("raftq runs");
        let said = String::from_utf8_lossy(&again.stdout);
        assert!(said.contains(&format!("history-once.jsonl: {durable}\n  durable")), "{said}");
        assert_eq!(again.status.code(), Some(code), "{said}");
    }
}
