//! A running etcd cluster is found by the URL of one node: its members, their addresses and the
//! leader.

use raftq_testkit::etcd::{Etcd, NODES, name};

use nix::sys::signal::Signal;
use raftq_harness::cluster::Topology;
use raftq_harness::netns::{Namespace, Stack};
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::firewall::Rules;
use serde_json::Value;
use std::ffi::OsString;
use std::fs;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

const CUT: &str = "\
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 500ms, for: 3s }
";

struct Ending {
    code: Option<i32>,
    json: Value,
    stderr: String,
}

/// Runs a raftq with these rules in a namespace.
fn raftq(inside: &Namespace, rules: &str, args: &[&str]) -> Ending {
    let directory = Scratch::new("rqlive").expect("a directory");
    let file = directory.path().join("rules.yaml");
    fs::write(&file, rules).expect("a file");
    let own: [OsString; 4] = ["--json".into(), "--rules".into(), file.into(), "--adapter".into()];
    let mut process = Process::spawn(Launch {
        name: "raftq".into(),
        program: env!("CARGO_BIN_EXE_raftq").into(),
        args: own.into_iter().chain(args.iter().map(Into::into)).collect(),
        env: Vec::new(),
        netns: Some(inside.path()),
        stdout: directory.path().join("out"),
        stderr: directory.path().join("err"),
        ended_by: Signal::SIGKILL,
    })
    .expect("raftq starts");
    let code = process.wait(LIMIT).expect("it ends").code();
    let json = serde_json::from_str(&process.stdout()).unwrap_or(Value::Null);
    Ending { code, json, stderr: process.stderr() }
}

/// Only the current leader is cut off, in both directions.
fn cuts_the_leader(topology: Topology) {
    let etcd = Etcd::start(topology);
    let (leader, clients) = (etcd.leader(), etcd.cluster.clients());
    let before = Rules::of(clients).expect("the firewall");
    let url = etcd.url(1);
    // The first URL does not answer, so the second is used.
    let args = ["etcd", "--attach", "http://127.0.0.1:9", "--attach", &url];
    let ended = raftq(clients, CUT, &args);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    for i in 0..NODES {
        let found = format!("{} at {}", name(i), etcd.peer(i));
        assert!(ended.stderr.contains(&found), "{found}:\n{}", ended.stderr);
    }
    let rule = &ended.json["rules"][0];
    assert_eq!(rule["activations"], 1, "{rule}");
    assert!(rule["acted"].as_u64() > Some(10), "{rule}");
    let links = ended.json["links"].as_array().expect("links");
    let name = name(leader);
    for link in links {
        let cut = link["from"] == name.as_str() || link["to"] == name.as_str();
        let dropped = link["dropped"].as_u64() > Some(0);
        assert_eq!(cut, dropped, "{name} led: {link}\n{}", ended.stderr);
    }
    // The others have elected another leader meanwhile, or the old one leads again.
    etcd.leader();
    let after = Rules::of(clients).expect("the firewall");
    assert_eq!(before.changes(&after), Vec::<String>::new(), "all is as it was");
}

#[test]
fn behind_a_bridge_the_leader_is_found_and_cut_off() {
    cuts_the_leader(Topology::Namespaces);
}

#[test]
fn on_one_loopback_the_leader_is_found_and_cut_off() {
    cuts_the_leader(Topology::Loopback);
}

/// The nodes with other names than the members have, in the reverse order.
fn renamed(etcd: &Etcd) -> String {
    let node = |i: usize| format!("own{i}: \"{}\"", etcd.peer(i));
    (0..NODES).rev().map(node).collect::<Vec<_>>().join(", ")
}

#[test]
fn the_nodes_of_the_file_are_used_and_asked_who_leads() {
    let etcd = Etcd::start(Topology::Namespaces);
    let (leader, url) = (etcd.leader(), etcd.url(0));
    let rule = "rules: [{ name: slow, from: leader, do: { delay: 1ms }, for: 500ms }]\n";
    // The cluster does not report the last node.
    let nodes = format!("{}, more: 10.77.0.99:2380", renamed(&etcd));
    let nodes = format!("cluster: {{ nodes: {{ {nodes} }}, optional: more }}\n");
    for args in [&["etcd"][..], &["etcd", "--attach", &url]] {
        let ended = raftq(etcd.cluster.clients(), &(nodes.clone() + rule), args);
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        assert!(ended.stderr.contains("attached to 4 nodes"), "{}", ended.stderr);
        assert!(ended.stderr.contains(&format!("(own{leader} leads")), "{}", ended.stderr);
    }
    let other = "cluster: { nodes: { a: 10.77.0.98:2380, b: 10.77.0.99:2380 } }\n".to_owned();
    let ended = raftq(etcd.cluster.clients(), &(other + rule), &["etcd", "--attach", &url]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert!(ended.stderr.contains("`cluster` of the rule file is not used"), "{}", ended.stderr);
}

#[test]
fn nodes_with_one_address_need_one_url_each() {
    let stack = Stack::new("rqlive").expect("a namespace");
    let rules = "cluster: { nodes: { a: 127.0.0.1:1, b: 127.0.0.1:2 } }\nrules: []\n";
    let ended = raftq(stack.namespace(), rules, &["etcd"]);
    assert_eq!(ended.code, Some(5), "{}", ended.stderr);
    assert!(ended.stderr.contains("--attach http://HOST:PORT for each node"), "{}", ended.stderr);
}

#[test]
fn what_cannot_be_found_is_reported_with_a_fix() {
    let stack = Stack::new("rqlive").expect("a namespace");
    let must_print = |args: &[&str], code: i32, words: &[&str]| {
        let ended = raftq(stack.namespace(), CUT, args);
        assert_eq!(ended.code, Some(code), "{args:?}: {}", ended.stderr);
        for word in words {
            assert!(ended.stderr.contains(word), "{args:?}, {word}: {}", ended.stderr);
        }
    };
    let no_answer = ["etcd", "--attach", "http://127.0.0.1:9"];
    must_print(
        &no_answer,
        5,
        &["cannot ask the cluster for its members", "refused", "ip netns exec"],
    );
    must_print(&["etcd", "--attach", "n1"], 4, &["write http://HOST:PORT"]);
    must_print(&["nothing", "--attach", "http://127.0.0.1:9"], 4, &["unknown adapter `nothing`"]);
    must_print(&["embedded", "--attach", "http://127.0.0.1:9"], 4, &["it has no `members`"]);
    // raftq does nothing to processes that it did not start.
    let etcd = Etcd::start(Topology::Loopback);
    let kill = "rules: [{ name: gone, node: leader, do: kill }]\n";
    let ended = raftq(etcd.cluster.clients(), kill, &["etcd", "--attach", &etcd.url(0)]);
    assert_eq!(ended.code, Some(5), "{}", ended.stderr);
    assert!(ended.stderr.contains("a process that raftq did not start"), "{}", ended.stderr);
}
