//! `--read-tls` on an etcd cluster that raftq did not start.

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process, inside_namespace};
use raftq_kernel::process::go_probe::key_log_function;
use raftq_testkit::experiment::{LIMIT, STEP};
use serde_json::Value;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::process::Command;

const RULES: &str = "rules: [{ name: slow, where: { message: heartbeat }, do: { delay: 1ms } }]\n";

struct Lab {
    cluster: Cluster,
    directory: Scratch,
}

impl Lab {
    fn start() -> Self {
        let directory = Scratch::new("rqetcd").expect("a directory");
        let adapter = Adapter::load("etcd:tls").expect("an adapter");
        let (topology, own) = (Topology::Namespaces, directory.path().to_owned());
        let cluster = Cluster::start(&adapter, &Options { nodes: 3, topology, directory: own });
        let cluster = cluster.unwrap_or_else(|e| panic!("{e}"));
        let rules = cluster.cluster_yaml() + RULES;
        fs::write(directory.path().join("rules.yaml"), rules).expect("a file");
        Self { cluster, directory }
    }

    fn raftq(&self, name: &str, args: &str) -> Process {
        let args = format!("--json --rules rules.yaml {args}");
        let own = self.directory.path();
        let launch = Launch {
            name: "raftq".into(),
            program: env!("CARGO_BIN_EXE_raftq").into(),
            args: args.split(' ').map(Into::into).collect(),
            env: vec![("PWD".into(), own.display().to_string())],
            netns: Some(self.cluster.clients().path()),
            stdout: own.join(format!("{name}.out")),
            stderr: own.join(format!("{name}.err")),
            ended_by: Signal::SIGKILL,
        };
        Process::spawn(launch).expect("raftq starts")
    }

    /// How many nodes have other code in memory than in their file, where a probe would be.
    fn probed(&self) -> usize {
        let is_probed = |pid: &u32| {
            let binary = std::path::PathBuf::from(format!("/proc/{pid}/exe"));
            let file = File::open(&binary).expect("its binary");
            let offset =
                key_log_function(&binary).expect("it is readable").expect("it has TLS").offset;
            let maps = fs::read_to_string(format!("/proc/{pid}/maps")).expect("its mappings");
            let code = maps.lines().find(|line| line.contains(" r-xp ")).expect("its code");
            let words: Vec<&str> = code.split(['-', ' ']).collect();
            let [start, from] = [0, 4].map(|i| u64::from_str_radix(words[i], 16).expect("hex"));
            let memory = File::open(format!("/proc/{pid}/mem")).expect("its memory");
            let (mut stored, mut loaded) = ([0], [0]);
            file.read_exact_at(&mut stored, offset).expect("its code");
            memory.read_exact_at(&mut loaded, start + offset - from).expect("its code");
            stored != loaded
        };
        let spaces = self.cluster.places().iter().filter_map(|place| place.netns.as_deref());
        // raftq runs iptables in these namespaces, too.
        let is_node = |pid: &u32| {
            fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|binary| binary.ends_with("etcd"))
        };
        spaces.flat_map(inside_namespace).filter(is_node).filter(is_probed).count()
    }
}

fn ended(mut raftq: Process) -> (Option<i32>, Value, String) {
    let code = raftq.wait(LIMIT).expect("it ends").code();
    (code, serde_json::from_str(&raftq.stdout()).unwrap_or_default(), raftq.stderr())
}

#[test]
fn older_connections_are_read_only_after_they_are_reset() {
    let lab = Lab::start();
    let (code, _, said) = ended(lab.raftq("plain", "--for 1s"));
    assert_ne!(code, Some(0), "{said}");
    let (code, _, said) = ended(lab.raftq("old", "--for 1s --read-tls"));
    assert!(code != Some(0) && said.contains("--reset-connections resets them once"), "{said}");
    let args = "--for 6s --read-tls --reset-connections --write-tls-keys keys --pcap all.pcapng";
    let (code, json, said) = ended(lab.raftq("reset", args));
    assert_eq!(code, Some(0), "{said}");
    assert!(json["rules"][0]["acted"].as_u64() > Some(10), "{json}");
    assert_eq!(lab.probed(), 0);
    let keys = fs::read_to_string(lab.directory.path().join("keys")).expect("the secrets");
    assert!(keys.lines().count() >= 4 && keys.contains("CLIENT_"), "{keys}");
}

#[test]
fn no_probe_remains_after_raftq_is_killed() {
    let lab = Lab::start();
    let mut raftq = lab.raftq("killed", "--for 5m --read-tls");
    let probed =
        |count| wait_for("the probes", LIMIT, STEP, || (lab.probed() == count).then_some(()));
    probed(3).unwrap_or_else(|e| panic!("{e}: {}", raftq.stderr()));
    raftq.kill().expect("SIGKILL");
    probed(0).expect("none remains");
}

#[test]
fn wireshark_decrypts_the_capture_of_a_run_that_has_asked_for_the_secrets() {
    let scenario = "cluster: { adapter: 'etcd:tls' }\nload: { workload: register, rate: 20 }\n\
                    rules: [{ name: kill, node: leader, do: kill, for: 500ms }]\nlasts: 5s\n\
                    checks: [invariants]";
    let ran = raftq_testkit::experiment::run_text(scenario, &["--capture=all", "--write-tls-keys"]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let mut tshark = Command::new("tshark");
    tshark.args(["-r", "wire.pcapng", "-o", "tls.keylog_file:tls-keys.log", "-Y", "http.request"]);
    let output = tshark
        .args(["-d", "tcp.port==2380,tls", "-d", "tls.port==2380,http"])
        .current_dir(&ran.out)
        .output();
    let shown = String::from_utf8(output.expect("tshark runs").stdout).expect("text");
    assert!(shown.contains("/raft/stream/"), "{shown}");
}

/// lld leaves the address of Go's code to a relocation, and puts code in C before it.
#[test]
fn the_probe_is_at_its_symbol_in_a_program_that_lld_has_linked_as_pie() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let source =
        "package main\nimport \"crypto/tls\"\nfunc main() { tls.Client(nil, nil).Handshake() }";
    fs::write(directory.path().join("node.go"), source).expect("a file");
    let script = "go build -buildmode=pie \
                  -ldflags '-linkmode external -extldflags -fuse-ld=lld' node.go && \
                  objdump --file-offsets '--disassemble=crypto/tls.(*Config).writeKeyLog' node";
    let mut build = Command::new("sh");
    build.args(["-c", script]).env("LC_ALL", "C").current_dir(directory.path());
    build.env("GOCACHE", raftq_testkit::go::cache());
    let (code, listing, errors) = raftq_testkit::cli::printed(&mut build);
    assert_eq!(code, Some(0), "{errors}");
    let found = key_log_function(&directory.path().join("node")).expect("it is readable");
    let label = format!("writeKeyLog> (File Offset: {:#x}):", found.expect("it has TLS").offset);
    assert!(listing.contains(&label), "{label}\n{listing}");
}
