//! Traffic that cannot be parsed, since the rules name another protocol: raftq does not guess, it
//! reports this, and asks the nodes for the leader if that is possible.

use nix::sys::signal::Signal;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::etcd::{Etcd, name};
use raftq_testkit::etcd_wire::{CALL, LIMIT, Wired, etcd};
use raftq_testkit::network;
use serde_json::Value;
use std::fs;
use std::path::Path;

/// Checks that no message was parsed, and that nothing else is reported.
fn nothing_was_read(wire: &Value) {
    assert_eq!(wire["protocol"], "nats");
    for list in ["groups", "elections", "alarms"] {
        assert_eq!(wire[list], Value::Array(Vec::new()), "{list}: {wire}");
    }
    let invariants = wire["invariants"].as_array().expect("a list");
    assert!(!invariants.is_empty() && invariants.iter().all(|one| one["verdict"] == "not made"));
    let coverage = &wire["coverage"];
    assert_eq!((&coverage["messages"], &coverage["missed"]), (&0.into(), &0.into()), "{coverage}");
    // A new connection counts as readable until data is sent on it.
    assert!(coverage["percent_of_time"].as_f64() < Some(50.0), "{coverage}");
    assert!(coverage["connections"].as_u64() > Some(0), "{coverage}");
    assert!(coverage["unread_bytes"].as_u64() > Some(0), "{coverage}");
}

fn no_node_answers(etcd: &Etcd) {
    let rules = "\
rules:
  - { name: by message, where: { message: heartbeat }, do: drop }
  - { name: by event, on: leader_elected, between: [leader, rest], do: drop, for: 5s }
  - { name: by role, between: [leader, rest], do: drop, at: 100ms, for: 5s }
";
    let args = ["--for", "1s"];
    let wired = Wired::attach(etcd, &etcd.speaking("nats"), rules, &args);
    etcd.write(0, "opaque", "kept", CALL).expect("nothing is disturbed");
    let left = wired.end();
    left.ending.must_be_clean(3);
    for rule in ["by message", "by event", "by role"] {
        for what in
            ["activations", "matched", "acted"].into_iter().skip(usize::from(rule == "by message"))
        {
            assert_eq!(left.ending.of_rule(rule, what), 0, "{rule}: {}", left.ending);
        }
        let warnings = left.ending.json["warnings"].as_array().expect("a list");
        let never = |one: &Value| one.as_str().is_some_and(|one| one.contains(rule));
        assert!(warnings.iter().any(never), "{rule}: {}", left.ending);
    }
    assert!(left.ending.stderr.contains("\"by role\" waits for a leader"), "{}", left.ending);
    nothing_was_read(&left.ending.json["wire"]);
    assert!(left.wire.is_empty() && left.trace.len() > 20, "{}", left.trace.len());
    assert!(left.trace.iter().all(|line| line.verdict() == "accept"));
}

/// An adapter for etcd that names another protocol.
fn mistaken_adapter(directory: &Scratch) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters/etcd/adapter.yaml");
    let text = fs::read_to_string(path).expect("the adapter");
    assert!(text.contains("\nprotocol: etcd\n"), "it names its protocol");
    let own = directory.path().join("mistaken.yaml");
    fs::write(&own, text.replace("\nprotocol: etcd\n", "\nprotocol: nats\n")).expect("a file");
    own.display().to_string()
}

fn the_nodes_are_asked(etcd: &Etcd) {
    let leader = etcd.leader();
    let directory = Scratch::new("rqlive").expect("a directory");
    let rules = directory.path().join("rules.yaml");
    let text = "rules: [{ name: cut, between: [leader, rest], do: drop, at: 200ms, for: 1s }]\n";
    fs::write(&rules, text).expect("a file");
    let url = etcd.url(leader);
    let (adapter, rules) = (mistaken_adapter(&directory), rules.display().to_string());
    let args = ["--json", "--rules", &rules, "--adapter", &adapter, "--attach", &url];
    let mut raftq = Process::spawn(Launch {
        name: "raftq".into(),
        program: network::RAFTQ.into(),
        args: args.into_iter().map(Into::into).collect(),
        env: Vec::new(),
        netns: Some(etcd.cluster.clients().path()),
        stdout: directory.path().join("out"),
        stderr: directory.path().join("err"),
        ended_by: Signal::SIGKILL,
    })
    .expect("raftq starts");
    let code = raftq.wait(LIMIT).expect("it ends").code();
    let said = raftq.stderr();
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains(&format!("({} leads, as the nodes report)", name(leader))), "{said}");
    assert!(!said.contains("heard on the wire"), "{said}");
    let json: Value = serde_json::from_str(&raftq.stdout()).expect("JSON");
    assert!(json["rules"][0]["acted"].as_u64() > Some(0), "{json}");
    nothing_was_read(&json["wire"]);
}

#[test]
fn nothing_is_guessed_and_the_nodes_are_asked_instead() {
    let (etcd, _) = etcd();
    no_node_answers(&etcd);
    the_nodes_are_asked(&etcd);
}
