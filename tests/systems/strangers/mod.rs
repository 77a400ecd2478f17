//! Servers that are unlike raftq's example: without a status, with one port, on localhost, and on
//! Go's net/rpc, UDP, gRPC or RESP.

use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::root;
use std::fs;
use std::path::Path;
use std::process::Command;

const LOAD: &str = "load: { workload: register, clients: 3, rate: 30 }\n";

/// Kills the leader, and waits for the next one.
const KILL: &str =
    "steps: [{ node: leader, do: kill, expect: commit, within: 20s }, heal]\nsettle: 200ms\n";

/// A copy of this directory.
struct Project(Scratch);

impl Project {
    fn new() -> Self {
        let project = Self(Scratch::new("rqunit").expect("a directory"));
        project.says(&format!("cp {}/tests/systems/strangers/*.* .", root().display()), 0, &[]);
        project
    }

    fn with_go() -> Self {
        let (project, cache) = (Self::new(), raftq_testkit::go::cache());
        project.says(&format!("GOCACHE={cache} go build -o server raft.go wire.go"), 0, &[]);
        project
    }

    /// Runs a command, which has to end with this code and print these words.
    fn says(&self, command: &str, code: i32, words: &[&str]) -> String {
        let bin = Path::new(env!("CARGO_BIN_EXE_raftq")).with_file_name("");
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap_or_default());
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(self.0.path()).env("PATH", path);
        shell.env("PYTHONPATH", format!("{0}/.tools/grpcio:{0}/clients/python", root().display()));
        let output = shell.env("PYTHONDONTWRITEBYTECODE", "1").output().expect("a shell");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{command}\n{said}");
        for word in words {
            assert!(said.contains(word), "{command} does not say `{word}`:\n{said}");
        }
        said
    }

    fn scenario(&self, adapter: &str, rest: &[&str]) -> &Self {
        let text = format!("cluster: {{ adapter: './{adapter}' }}\n{}", rest.concat());
        fs::write(self.0.path().join("s.yaml"), text).expect("a file");
        self
    }

    /// Adds the proposal to the adapter. It has these words, and all fields prove themselves.
    fn describe(&self, adapter: &str, words: &[&str]) {
        self.says(&format!("raftq new protocol --adapter ./{adapter}"), 0, &[]);
        let file = adapter.split(':').next().unwrap_or_default();
        let proposal = self.says(&format!("tee -a {file} <protocol.yaml"), 0, words);
        assert!(!proposal.contains("Left out"), "{proposal}");
    }
}

#[test]
fn the_leader_is_the_node_that_takes_writes_or_whose_status_is_no_refusal() {
    let project = Project::with_go();
    for (adapter, source) in [("go.yaml", "takes writes"), ("go.yaml:status", "in their status")] {
        let said =
            project.scenario(adapter, &[LOAD, KILL]).says("raftq run s.yaml -v", 0, &[source]);
        assert!(said.contains("at most without a successful write"), "it was the leader: {said}");
    }
}

#[test]
fn a_hunt_finds_gob_on_localhost_and_a_violation_before_any_fault() {
    let (project, hunt) =
        (Project::with_go(), "raftq hunt ./go.yaml:localhost:bug --out hunt -j2 --no-shrink");
    let words = ["`go-rpc`", "log_matching", "the description that raftq has proposed"];
    project.says(&format!("{hunt} --for 1s --without kill,crash,stop"), 1, &words);
    project.says("cat hunt/protocol.yaml", 0, &["Raft.AppendEntries: append_entries"]);
    let resumed = format!("{hunt} --for 0s");
    project.says("sed -i 's/name: proposal/name: mine/' hunt/protocol.yaml", 0, &[]);
    project.says(&resumed, 1, &["the description has changed", "log_matching"]);
    project.says("echo '  unchecked: log_matching' >>hunt/protocol.yaml", 0, &[]);
    project.says(&format!("{resumed} 2>&1 | cat"), 0, &["`log_matching` is dropped"]);
    // Its faults come again, and are judged by the new description.
    let state = project.says("cat hunt/hunt.json", 0, &[]);
    let state: serde_json::Value = serde_json::from_str(&state).expect("JSON");
    let protocol = &state["planned"][0]["scenario"]["cluster"]["protocol"];
    assert_eq!(protocol["unchecked"], "log_matching", "{state}");
    project.says(
        "raftq run --nodes 5 $(ls hunt/?-*.yaml | head -1)",
        4,
        &["no cluster of 5 nodes"],
    );
}

#[test]
fn peers_and_clients_share_a_fixed_port_on_localhost() {
    let project = Project::with_go();
    project.describe("go.yaml:localhost", &["framing: go-rpc", "commit: LeaderCommit"]);
    let cut = KILL.replace("node: leader, do: kill", "between: [leader, rest], do: cut");
    let words = ["holds     invariants", "show the leader"];
    project.scenario("go.yaml:localhost", &[LOAD, &cut]).says("raftq run s.yaml", 0, &words);
}

#[test]
fn datagrams_are_read_and_rules_act_on_their_messages() {
    let project = Project::with_go();
    project.describe("go.yaml:udp", &["framing: udp", "each: Args.Entries"]);
    let rule =
        "rules: [{ where: { message: append_entries, size: '>1500' }, do: { delay: 1ms } }]\n";
    let large = LOAD.replace("rate: 30", "rate: 30, value_size: 1600");
    let awaited = "[{ until: { message: append_entries, size: '>1500' }, within: 20s }, { node";
    project.scenario("go.yaml:udp", &[&large, rule, &KILL.replace("[{ node", awaited)]);
    project.says("raftq run s.yaml", 0, &["holds     invariants"]);
}

#[test]
fn a_command_is_enough_to_test_elections() {
    let project = Project::with_go();
    project.scenario("go.yaml:elections", &[KILL]).says("raftq run s.yaml", 4, &["new protocol"]);
    project.describe("go.yaml:elections", &["id: $order"]);
    let words = ["only elections were tested", "held: one leader per term; one vote per member"];
    project.says("raftq run s.yaml -v", 0, &words);
}

#[test]
fn a_decoder_program_runs_without_root_and_leaves_a_gap_if_it_fails() {
    let (project, adapter) = (Project::with_go(), "go.yaml:elections");
    project.says("cat program.yaml >>go.yaml", 0, &[]);
    project.scenario(adapter, &[KILL]).says("raftq run s.yaml", 0, &["holds     invariants"]);
    project.scenario(adapter, &["rules: [{ node: leader, do: kill, for: 4s }]\nsettle: 100ms"]);
    project.says("FLAW=ends raftq run s.yaml", 2, &["the decoder program has ended", "KeyError"]);
    project.says("FLAW=hangs raftq run s.yaml", 2, &["the decoder program did not respond"]);
    project.scenario(adapter, &["rules: [{ where: { message: vote_request }, do: drop }]"]);
    project.says("raftq lint s.yaml", 4, &["after it has passed"]);
}

#[test]
fn a_server_with_an_option_for_each_peer_and_without_so_reuseaddr_starts_again() {
    Project::new().says("raftq adapter check ./plain.yaml", 0, &["works      kill and restart"]);
}

#[test]
fn an_interrupted_check_of_an_adapter_ends_its_nodes() {
    let project = Project::new();
    let script = format!("echo $$ >>{}/pids; exec sleep 600", project.0.path().display());
    let adapter =
        format!("node: {{ program: sh, args: [-c, '{script}'], ports: {{ peer: 7000 }} }}");
    fs::write(project.0.path().join("slow.yaml"), adapter).expect("a file");
    let command = "raftq adapter check ./slow.yaml & \
                   while kill -0 $! && ! [ -s pids ]; do sleep 0.05; done; kill $!; wait $!";
    project.says(command, 130, &["interrupted"]);
    project.says("for pid in $(cat pids); do ! kill -0 $pid || exit 1; done", 0, &[]);
}

#[test]
fn a_failed_start_names_its_obstacle() {
    let project = Project::with_go();
    for (variant, words) in [
        ("wrong-port", ["listens at 10.77.0.1:7000", "its client port 10.77.0.1:8000"]),
        ("wrong-answer", ["no response to a write is `done`", "HTTP 400: not the leader"]),
        ("panic", [".log:2: panic: open /missing/state.new", "raft.go:"]),
    ] {
        project.says(&format!("raftq adapter check ./go.yaml:{variant}"), 5, &words);
    }
}

#[test]
fn grpcio_is_called_by_reflection_and_read_with_and_without_its_file() {
    let project = Project::new();
    project.says("raftq adapter check ./grpc.yaml", 0, &["works      write", "works      read"]);
    project.describe("grpc.yaml:elections", &["all: { term: term }", "granted: result"]);
    project.says("raftq new protocol p.yaml --capture runs/*/wire.pcapng", 0, &[]);
    project.says("cat p.yaml", 0, &["all: { term: 2 }"]);
}

#[test]
fn etcd_is_called_by_grpc_and_its_leader_is_unknown_until_its_wire_is_read() {
    let project = Project::new();
    project.scenario("etcd.yaml", &[LOAD, KILL]).says(
        "raftq run s.yaml",
        2,
        &["several nodes take writes"],
    );
    project.describe("etcd.yaml", &["protocol: etcd"]);
    project.says("raftq run s.yaml", 0, &["holds     linearizable"]);
}

#[test]
fn grpcio_may_use_an_edition_and_compress_its_responses() {
    let project = Project::new();
    project.says("raftq adapter check ./edition.yaml", 0, &["works      write", "works      read"]);
}

#[test]
fn grpc_works_over_tls() {
    let addresses = [1, 2, 3].map(|node| format!("10.77.0.{node}"));
    let own = rcgen::generate_simple_self_signed(addresses).expect("a certificate");
    let (project, pem) = (Project::new(), own.cert.pem() + &own.signing_key.serialize_pem());
    fs::write(project.0.path().join("own.pem"), pem).expect("a file");
    project.says("raftq adapter check ./etcd.yaml:tls", 0, &["works      read"]);
}

#[test]
fn redis_is_called_over_one_connection_or_by_a_driver() {
    let project = Project::new();
    for variant in ["", ":connection", ":driver"] {
        project.says(
            &format!("raftq adapter check ./redis.yaml{variant}"),
            0,
            &["works      read"],
        );
    }
    project.says("raftq adapter check ./redis.yaml:error", 4, &["unknown: an error: ERR unknown"]);
}
