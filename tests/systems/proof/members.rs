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
        let rules = json!({ "cluster": section, "rules": [] });
        std::fs::write(self.directory.path().join("rules.yaml"), rules.to_string())
            .expect("a file");
        let mut raftq = Command::new(RAFTQ);
        raftq
            .args(["--for=2s", "--rules=rules.yaml"])
            .args(args)
            .current_dir(self.directory.path());
        let ended = self.cluster.clients().inside(|| cli::printed(&mut raftq));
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
