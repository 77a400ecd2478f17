//! Each byte between peers is accounted for.

use super::played;
use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{run_text, wire_lines};
use raftq_testkit::{RAFTQ, cli};
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::process::Command;

fn ends(script: &str, args: &[&str], wanted: i32, phrases: &[&str]) {
    let (code, said) = played(script, args);
    assert_eq!(code, wanted, "{said}");
    assert!(phrases.iter().all(|phrase| said.contains(phrase)), "{phrases:?}: {said}");
}

#[test]
fn older_connections_of_grpc_are_a_gap() {
    ends("older.py", &[], 2, &["from n1 to n2", "older than raftq", "--reset-connections"]);
    ends("older.py", &["control"], 1, &[]);
}

#[test]
fn connections_that_begin_while_raftq_attaches_are_no_gap() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let mut command = Command::new("python3");
    command.arg("-B").arg(super::root().join("tests/systems/proof/played/dialling.py"));
    let (code, said, warned) = cli::printed(command.arg(RAFTQ).current_dir(scratch.path()));
    assert_eq!(code, Some(0), "{said}{warned}");
}

#[test]
fn retransmissions_of_an_earlier_cluster_are_not_judged() {
    ends("orphan.py", &[], 0, &[]);
    ends("orphan.py", &["control"], 1, &["both led in term 2"]);
}

#[test]
fn one_short_unreadable_connection_is_a_gap() {
    ends("short_tls.py", &[], 2, &["from n3 to n2", "TLS"]);
    ends("short_tls.py", &["control"], 1, &[]);
}

#[test]
fn large_frames_hide_nothing() {
    ends("hidden.py", &["large"], 0, &[]);
    ends("hidden.py", &["huge"], 2, &["larger than 2 MiB"]);
    ends("hidden.py", &["huge", "rewrites"], 1, &[]);
}

#[test]
fn a_node_without_messages_is_a_gap_and_a_client_is_none() {
    ends("hidden.py", &["silent"], 2, &["no message of n3"]);
    ends("hidden.py", &["stranger"], 0, &[]);
}

/// n3 is killed while the responses to its peers' SYNs are dropped.
const FAULTS: &str = "\
cluster: { adapter: 'etcd:v3.5:tls' }
load: { workload: register, clients: 2, rate: 20, timeout: 1s }
rules:
  - { do: { corrupt: 30% }, for: 500ms }
  - { from: n3, do: reset, at: 500ms, for: 1s }
  - { from: n3, do: drop, at: 1500ms, for: 2s }
  - { node: n3, do: kill, at: 2s, for: 500ms }
settle: 500ms
checks: [invariants]
";

#[test]
fn tls_of_go_1_16_is_read_through_faults() {
    let ran = run_text(FAULTS, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert_eq!(ran.check("invariants"), "holds");
}

#[test]
fn a_record_is_whole_below_a_private_directory_and_undecided_without_its_end() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let [home, scenario, out, cut] = ["home", "it.yaml", "home/run", "cut.jsonl"]
        .map(|name| scratch.path().join(name).display().to_string());
    fs::create_dir(&home).expect("a directory");
    fs::set_permissions(&home, fs::Permissions::from_mode(0o700)).expect("its mode");
    chown(&home, Some(4_321), Some(4_321)).expect("its owner");
    let text = "cluster: { adapter: embedded }\nload: { workload: register, rate: 20 }\n\
                rules: [{ do: { delay: 1ms }, for: 500ms }]\nsettle: 200ms\nchecks: [invariants]\n";
    fs::write(&scenario, text).expect("a file");
    for args in
        [&["run", &scenario, "--out", &out][..], &["check", &format!("{out}/wire.jsonl.gz")]]
    {
        let (code, said, warned) = cli::raftq(args);
        assert_eq!(code, Some(0), "{said}{warned}");
    }
    let lines = wire_lines(out.as_ref());
    fs::write(&cut, lines.trim_end().rsplit_once('\n').expect("lines").0).expect("a file");
    let (code, said, _) = cli::raftq(&["check", &cut]);
    assert!(code == Some(2) && said.contains("no end mark"), "{said}");
    let path = format!("{out}/summary.json");
    let text = fs::read_to_string(&path).expect("a summary");
    let mut other: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    other["network"]["wire"]["coverage"]["messages"] = 7.into();
    fs::write(&path, other.to_string()).expect("the summary of another run");
    let (code, said, _) = cli::raftq(&["check", &out]);
    assert!(code == Some(2) && said.contains("but the run had 7"), "{said}");
    fs::remove_file(&path).and_then(|()| fs::create_dir(&path)).expect("a directory");
    let (code, said, _) = cli::raftq(&["check", &out]);
    assert!(code == Some(2) && said.contains("cannot read summary.json"), "{said}");
}

#[test]
fn running_clusters_with_older_connections_are_decided() {
    let cut = "rules: [{ between: [n1, rest], do: cut, at: 2s, for: 1s }]\n";
    for name in ["etcd:v3.5", "hashicorp", "nats", "consul"] {
        let scratch = Scratch::new("rqunit").expect("a directory");
        let (directory, rules) = (scratch.path().to_owned(), scratch.path().join("rules.yaml"));
        let options = Options { nodes: 3, topology: Topology::Namespaces, directory };
        let cluster = Cluster::start(&Adapter::load(name).expect("an adapter"), &options);
        let cluster = cluster.unwrap_or_else(|e| panic!("{e}"));
        fs::write(&rules, cluster.cluster_yaml() + cut).expect("a file");
        let mut command = Command::new(RAFTQ);
        command.args(["--json", "--for", "5s", "--rules"]).arg(rules).current_dir(scratch.path());
        let (code, json, said) = cli::printed(&mut command);
        assert_eq!(code, Some(0), "{name}: {said}{json}");
        let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
        let read = &json["wire"]["coverage"];
        assert!(read["whole_connections"].as_u64() < read["connections"].as_u64(), "{read}");
        assert_eq!(read["unaccounted"], serde_json::json!([]), "{name}");
    }
}
