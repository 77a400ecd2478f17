//! Removes each source of evidence in turn. None of these runs holds.

use super::{EMBEDDED, gaps, run_flawed};
use nix::sys::signal::{Signal, kill};
use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{RAFTQ, Ran, run_text};
use raftq_testkit::fleet::Fleet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[track_caller]
fn is_undecided_by(ran: &Ran, gap: &str) {
    assert_eq!(ran.code, Some(2), "{}", ran.said());
    assert!(gaps(&ran.summary()).iter().any(|kind| kind == gap), "{}", ran.said());
}

#[test]
fn with_all_evidence_both_systems_hold() {
    for ran in [run_flawed("none", "any", ""), run_text(&format!("{EMBEDDED}lasts: 1s\n"), &[])] {
        assert_eq!((ran.code, gaps(&ran.summary())), (Some(0), Vec::new()), "{}", ran.said());
        assert_eq!(ran.check("rejoins"), "holds");
    }
}

#[test]
fn without_the_packets_of_a_node() {
    let rules = "rules: [{ node: n2, do: { command: iptables -t mangle -F }, at: 0s, for: 1s }]";
    is_undecided_by(&run_text(&format!("{EMBEDDED}{rules}\n"), &[]), "packets");
}

#[test]
fn without_the_copies_of_a_node() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let text =
        include_str!("../../../adapters/embedded/adapter.yaml").replace("{{ raftq }}", RAFTQ);
    let (adapter, rules) =
        (directory.path().join("adapter.yaml"), directory.path().join("rules.yaml"));
    std::fs::write(&adapter, text).expect("an adapter");
    let adapter = Adapter::load(&adapter.display().to_string()).expect("it is right");
    let options =
        Options { nodes: 3, topology: Topology::Namespaces, directory: directory.path().into() };
    let cluster = Cluster::start(&adapter, &options).expect("a cluster");
    std::fs::write(&rules, cluster.cluster_yaml() + "rules: []\n").expect("a rule file");
    let attached = |disturb: &dyn Fn()| {
        let mut raftq = Command::new(RAFTQ);
        raftq.args(["--json", "--for=2s", "--rules"]).arg(&rules);
        let mut raftq = raftq.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("raftq");
        let mut lines = BufReader::new(raftq.stderr.take().expect("it is piped")).lines();
        assert!(lines.any(|line| line.expect("text").contains("attached to")));
        disturb();
        let ended = raftq.wait_with_output().expect("it ends");
        let outcome = serde_json::from_slice(&ended.stdout).expect("JSON");
        (ended.status.code(), gaps(&outcome))
    };
    assert_eq!(attached(&|| ()), (Some(0), Vec::new()));
    let down = || drop(cluster.namespaces()[2].run("ip", &["link", "set", "eth0", "down"]));
    let (code, gaps) = attached(&down);
    assert!(code == Some(2) && gaps.iter().any(|gap| gap == "messages"), "{code:?} {gaps:?}");
}

#[test]
fn without_the_status_of_the_nodes() {
    let ran = run_flawed("no-status", "any", "");
    assert_eq!((ran.code, ran.check("rejoins").as_str()), (Some(2), "undecided"), "{}", ran.said());
    assert!(ran.detail("rejoins").contains("n2 does not report its status"), "{}", ran.said());
}

#[test]
fn without_a_node() {
    let rule = "  - { node: n3, do: kill, at: 500ms, for: 200ms }\n";
    run_flawed("sealed", "n3", rule).must_violate("rejoins", "n3 does not report");
}

#[test]
fn without_an_agent() {
    let fleet = Fleet::new(3);
    let mut run = fleet.run(&format!("{EMBEDDED}lasts: 200ms\n").replace("e: 200ms", "e: 8s"), &[]);
    // After the faults, when no rule needs the agent any more.
    run.await_word("healed");
    kill(fleet.hosts[2].agent(), Signal::SIGKILL).expect("it runs");
    is_undecided_by(&run.ends(), "host");
}

#[test]
fn without_the_final_reads() {
    let ran = run_flawed("no-reads", "n1", "");
    is_undecided_by(&ran, "final_reads");
    assert_ne!(ran.check("durable"), "holds", "{}", ran.said());
}

#[test]
fn without_a_check_that_the_scenario_names() {
    let ran = run_flawed("none", "any", "checks: [linearizable, invariants]\n");
    assert_eq!(ran.code, Some(2), "{}", ran.said());
    assert_eq!([ran.check("linearizable"), ran.check("invariants")], ["holds", "undecided"]);
    assert!(ran.detail("invariants").contains("has no `protocol`"), "{}", ran.said());
}
