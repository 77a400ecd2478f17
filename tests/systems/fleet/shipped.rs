//! The keys of `raftq fleet keys`, and the arguments of the shipped unit, daemon set and compose
//! file: each agent logs in, and follows only the controller.

use raftq_common::clock::wait_for;
use raftq_testkit::fleet::{Fleet, SERVER};
use raftq_testkit::network::{LIMIT, NOTHING, RAFTQ, STEP};
use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

fn read(path: &str) -> String {
    fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).expect(path)
}

/// The arguments at this place of a manifest, after raftq, as a line for the shell.
fn line(path: &str, pointer: &str) -> String {
    let manifest: Value = serde_yaml::from_str(&read(path)).expect("YAML");
    let words = manifest.pointer(pointer).and_then(Value::as_array).expect("arguments");
    let words: Vec<&str> = words.iter().filter_map(Value::as_str).collect();
    format!("/usr/bin/raftq {}", words.join(" ").replace('(', "{").replace(')', "}"))
}

#[test]
fn each_shipped_agent_logs_in_and_has_the_controllers_key() {
    let fleet = Fleet::bare(3);
    let keys = fleet.file("keys");
    fleet.net.outside().run(RAFTQ, &["fleet", "keys", &keys]).expect("they are created");
    let settings = fs::read_to_string(format!("{keys}/nats.conf")).expect("the server's file");
    // The lab has its own store.
    let fleet =
        fleet.with_servers(1, &settings.replace("jetstream: enabled", "").replace("4747", "4222"));
    let unit = read("tools/dist/raftq-agent.service");
    let unit = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a command");
    let lines = [
        unit.replace("$$", "$"),
        line("ci/daemonset.yml", "/spec/template/spec/containers/0/args"),
        line("ci/compose.yml", "/services/agent/command").replace("4747", "4222"),
    ];
    let variables = [format!("URL={}", fleet.url()), format!("SERVER={SERVER}"), "NODE=h2".into()];
    let variables = variables.each_ref().map(String::as_str);
    let start = |(host, line): (&raftq_testkit::fleet::Host, String)| {
        let line = line.replace("/etc/raftq", &keys).replace("/run/secrets", &keys);
        let line = line.replace("/usr/bin/raftq", RAFTQ);
        let agent = host.start("agent", &[&["env"], &variables[..], &["sh", "-c", &line]].concat());
        let ready = || agent.stderr().contains("serves the fleet").then_some(());
        wait_for(&line, LIMIT, STEP, ready).unwrap_or_else(|e| panic!("{e}\n{}", agent.stderr()));
        let said = agent.stderr();
        assert!(said.contains("follows only") && !said.contains("warning"), "{line}: {said}");
        agent
    };
    let _agents: Vec<_> = fleet.hosts.iter().zip(lines).map(start).collect();
    let login = format!("--fleet-nkey={keys}/key");
    let key = format!("--fleet-signing-key={keys}/controller.key");
    let args = ["--json", "--for=100ms", &login, &key];
    fleet.control_keyless(&fleet.idle_cluster(7000), NOTHING, &args).end().must_be_clean(0);
}

#[test]
fn keys_are_not_replaced_confused_or_left_open() {
    let directory = tempfile::tempdir().expect("a directory");
    let raftq = |line: &str| {
        let mut command = Command::new(RAFTQ);
        let ran = command.args(line.split(' ')).current_dir(&directory).output().expect("raftq");
        (ran.status.code(), String::from_utf8_lossy(&ran.stderr).into_owned())
    };
    let must_refuse = |line: &str, code: i32, why: &str| {
        let (ended, said) = raftq(line);
        assert!(ended == Some(code) && said.contains(why), "{line}: {ended:?} {said}");
    };
    assert_eq!(raftq("fleet keys .").0, Some(0));
    must_refuse("fleet keys .", 5, "exists");
    let agent = |file| format!("agent --fleet nats://127.0.0.1:1 --controller-key {file}");
    let demo = |file| format!("demo --fleet nats://127.0.0.1:1 --fleet-signing-key {file}");
    for file in ["key", "controller.key", "nats.conf"] {
        must_refuse(&agent(file), 4, "has no public key");
    }
    for file in ["key", "controller.pub"] {
        must_refuse(&demo(file), 4, "has no signing key");
    }
    for file in ["controller.pub", "controller.key"] {
        let mode = Permissions::from_mode(0o664);
        fs::set_permissions(directory.path().join(file), mode).expect("its mode");
    }
    must_refuse(&agent("controller.pub"), 4, "other users can change");
    must_refuse(&demo("controller.key"), 4, "other users can read");
}
