//! An attached raftq notices members of a real etcd that are down, or not named with all ports.

use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_testkit::network::Raftq;
use raftq_testkit::{RAFTQ, cli};
use serde_json::{Value, json};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

struct Etcd {
    cluster: Cluster,
    directory: Scratch,
}

impl Etcd {
    fn start(topology: Topology) -> Self {
        let directory = Scratch::new("rqunit").expect("a directory");
        let options = Options { nodes: 3, topology, directory: directory.path().into() };
        let cluster = Cluster::start(&Adapter::load("etcd:v3.5").expect("an adapter"), &options);
        Self { cluster: cluster.expect("a cluster"), directory }
    }

    /// A section `cluster` with nothing but the nodes.
    fn section(&self) -> Value {
        let file: Value = serde_yaml::from_str(&self.cluster.cluster_yaml()).expect("YAML");
        json!({ "nodes": file["cluster"]["nodes"] })
    }

    #[track_caller]
    fn gives(&self, section: &Value, args: &[&str], wanted: i32, words: &str) {
        self.command_gives(Command::new(RAFTQ).args(args), section, wanted, words);
    }

    #[track_caller]
    fn command_gives(&self, raftq: &mut Command, section: &Value, wanted: i32, words: &str) {
        let rules = json!({ "cluster": section, "rules": [] });
        std::fs::write(self.directory.path().join("rules.yaml"), rules.to_string())
            .expect("a file");
        raftq.args(["--for=2s", "--rules=rules.yaml"]).current_dir(self.directory.path());
        let ended = self.cluster.clients().inside(|| cli::printed(raftq));
        let (code, out, err) = ended.expect("a namespace");
        assert!(code == Some(wanted) && err.contains(words), "{code:?}: {out}{err}");
    }
}

#[test]
fn a_forgotten_member_is_found_without_a_protocol() {
    for topology in [Topology::Namespaces, Topology::Loopback, Topology::Addresses127] {
        let etcd = Etcd::start(topology);
        let mut section = etcd.section();
        etcd.gives(&section, &[], 0, "");
        section["nodes"].as_object_mut().expect("a map").remove("n3");
        etcd.gives(&section, &[], 2, "which looks like a member");
        section["optional"] = "any".into();
        etcd.gives(&section, &[], 0, "");
    }
}

/// Runs a command whose calls of `socket` fail for `NETLINK_SOCK_DIAG`, as on a kernel without it.
const WITHOUT_SOCK_DIAG: &str = "
import ctypes, errno, os, struct, sys
LOAD, EQUALS, RETURN = 0x20, 0x15, 0x06
program = [
    (LOAD, 0, 0, 0), (EQUALS, 0, 5, int(sys.argv[1])),
    (LOAD, 0, 0, 16), (EQUALS, 0, 3, 16),
    (LOAD, 0, 0, 32), (EQUALS, 0, 1, 4),
    (RETURN, 0, 0, 0x50000 | errno.EPROTONOSUPPORT), (RETURN, 0, 0, 0x7FFF0000),
]
code = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *it) for it in program))
assert ctypes.CDLL(None).prctl(22, 2, struct.pack('HP', len(program), ctypes.addressof(code))) == 0
os.execv(sys.argv[2], sys.argv[2:])
";

#[test]
fn sockets_that_cannot_be_listed_are_a_gap() {
    let etcd = Etcd::start(Topology::Namespaces);
    let mut section = etcd.section();
    section["nodes"].as_object_mut().expect("a map").remove("n3");
    for (optional, code, words) in
        [(json!("n1"), 2, "cannot list the sockets"), (json!("any"), 0, "")]
    {
        let mut raftq = Command::new("python3");
        raftq.args(["-c", WITHOUT_SOCK_DIAG, &nix::libc::SYS_socket.to_string(), RAFTQ]);
        section["optional"] = optional;
        etcd.command_gives(&mut raftq, &section, code, words);
    }
}

#[test]
fn a_connection_around_a_partition_is_a_gap() {
    let etcd = raftq_testkit::etcd::Etcd::start(Topology::Namespaces);
    let spaces = etcd.cluster.namespaces();
    let client_port = (etcd.place(1).address, etcd.place(1).ports["client"]);
    let peer_port = SocketAddr::from((etcd.place(1).address, etcd.place(1).ports["peer"]));
    let rules = "rules: [{ name: cut, between: [n1, rest], do: drop }]\n";
    for (dialler, code) in [(2, 0), (0, 2)] {
        let mut raftq = Raftq::start_with(&etcd.yaml(), spaces.clone(), None, rules, &["--json"]);
        raftq.await_line("rule \"cut\" active");
        // Two followers may have nothing to send, and then their link would have had no fault.
        let limit = Duration::from_secs(1);
        let refused = spaces[0].inside(|| TcpStream::connect_timeout(&peer_port, limit));
        assert!(refused.expect("a namespace").is_err(), "n1 is cut off from n2");
        let connected = spaces[dialler].inside(|| TcpStream::connect(client_port));
        let _open = connected.expect("a namespace").expect("a connection");
        let ending = raftq.interrupt();
        assert_eq!(ending.code, code, "{ending}");
        assert_eq!(ending.stderr.contains("n1 has connected to n2"), code == 2, "{ending}");
    }
}

#[test]
fn the_resets_of_a_closed_port_do_not_show_its_node() {
    let etcd = Etcd::start(Topology::Namespaces);
    etcd.cluster.kill(2).expect("it ends");
    for args in [&[][..], &["--inline"]] {
        etcd.gives(&etcd.section(), args, 2, "n3 is down");
    }
    let file = json!({ "cluster": etcd.section() }).to_string();
    std::fs::write(etcd.directory.path().join("cluster.yaml"), file).expect("a file");
    etcd.gives(&json!({ "optional": ["n3"] }), &["--cluster=cluster.yaml"], 0, "");
}
