//! raftq works on the cluster that the user means, and stays with it.

use super::{RAFTQ, Scratch, User, end, harmless, light};
use raftq_testkit::cli::printed;
use std::fs::{self, Permissions};
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

/// Logs its arguments. Its current context is another one after its first call.
const KUBECTL: &str = r#"#!/bin/sh
[ -e calls ] && now=production || now=test
echo "$*" >>calls
echo '{"current-context": "'$now'",
  "contexts": [{"name": "test", "context": {"cluster": "c", "namespace": "shop"}}],
  "clusters": [{"name": "c", "cluster": {"server": "https://test.invalid"}}],
  "data": {}, "items": []}'
"#;

#[test]
fn kubectl_stays_in_its_first_context_also_in_a_pod_and_lint_does_not_run_it() {
    assert!(std::env::var_os("RAFTQ_SANDBOX").is_some(), "this test needs a /run of its own");
    let home = Scratch::new("rqkube").expect("a directory");
    let path = |name| home.path().join(name);
    fs::write(path("kubectl"), KUBECTL).expect("a file");
    fs::set_permissions(path("kubectl"), Permissions::from_mode(0o755)).expect("a mode");
    fs::create_dir_all("/run/secrets/kubernetes.io/serviceaccount").expect("a directory");
    let raftq = |words: &str| {
        let mut raftq = Command::new(RAFTQ);
        raftq.env("PATH", home.path()).env("KUBECONFIG", path("config"));
        raftq.env("KUBERNETES_SERVICE_HOST", "127.0.0.1");
        printed(raftq.args(words.split(' ')).current_dir(home.path()))
    };
    for (pods, node, expected) in [
        ("statefulset: db", "db-4", 0),
        ("statefulset: db", "other-1", 4),
        ("selector: app=db", "db-1", 0),
    ] {
        let rules = format!("rules: [{{ between: [{node}, rest], do: drop }}]");
        fs::write(path("r.yaml"), format!("cluster: {{ {pods}, port: 1 }}\n{rules}")).expect("it");
        let (code, _, said) = raftq("lint r.yaml");
        assert!(code == Some(expected) && said.contains("assuming the pods db-0, db-1"), "{said}");
    }
    assert!(!path("calls").exists());
    for (words, last) in [("", "/namespaces/shop/pods"), (" --fleet kubernetes", "port-forward")] {
        fs::write(path("s.yaml"), harmless(&light(), "1s").to_string()).expect("a file");
        let (_, _, said) = raftq(&format!("run s.yaml --statefulset db{words}"));
        let calls = fs::read_to_string(path("calls")).expect(&said);
        let is_pinned = |call: &str| call.contains("--context=test --server=https://test.invalid");
        assert!(calls.lines().skip(1).all(is_pinned) && calls.contains(last), "{calls}{said}");
        fs::remove_file(path("calls")).expect("it exists");
    }
}

#[test]
fn the_cluster_of_the_host_is_taken_only_outside_of_a_compose_project() {
    let mut user = User::new(&[]);
    end(user.start("new scenario"));
    let scenario = fs::read_to_string(user.path("scenario.yaml")).expect("it is written");
    assert!(scenario.contains("adapter: \"etcd\"") && scenario.contains("--attach"), "{scenario}");
    user.write("compose.yaml", &"services: {}");
    fs::create_dir(user.path("src")).expect("a directory");
    user.env[0].1 += "/src";
    let (code, said) = end(user.start("cut"));
    assert!(code == Some(4) && said.contains("Compose project of this directory"), "{said}");
}

#[test]
fn a_run_of_a_hunt_refuses_a_cluster_with_other_members() {
    let first = User::new(&[]);
    first.write("planned/hunt.json", &first.planned_hunt(&harmless(&light(), "10m"), 1));
    let hunt = first.start("hunt etcd --attach URL --out planned");
    let pinned = super::until("a run", || {
        let mut all = super::inside_namespace(&first.etcd.cluster.clients().path()).into_iter();
        all.find_map(|pid| {
            let env = fs::read_to_string(format!("/proc/{pid}/environ")).ok()?;
            Some(env.split('\0').find_map(|it| it.strip_prefix("RAFTQ_PINNED="))?.to_owned())
        })
    });
    hunt.signal(super::Signal::SIGINT).expect("it runs");
    end(hunt);
    drop(first);
    let mut other = User::new(&["--initial-cluster-token=other"]);
    other.env.push(("RAFTQ_PINNED".into(), pinned));
    other.write("s.yaml", &harmless(&light(), "1s"));
    let (code, said) = end(other.start("run s.yaml --attach URL"));
    assert!(code == Some(5) && said.contains("not the cluster that raftq began with"), "{said}");
}

#[test]
fn a_cut_includes_the_further_peer_ports_of_the_adapter() {
    let user = User::new(&[]);
    let adapter = include_str!("../../../adapters/etcd/adapter.yaml");
    let ports = "client: 2379, gossip: 7946 }\n  peer_ports: [gossip]";
    user.write("gossip.yaml", &adapter.replace("client: 2379 }", ports));
    let bind = || [1, 2, 3].map(|n| UdpSocket::bind(format!("127.0.0.{n}:7946")).expect("a port"));
    let [n1, n2, n3] = user.etcd.cluster.clients().inside(bind).expect("its namespace");
    let words = "cut n2 --for 10m --adapter ./gossip.yaml --attach URL";
    let raftq = user.start_until(words, "\"cut\" active");
    for from in [&n2, &n3] {
        from.send_to(b"hello", "127.0.0.1:7946").expect("it is sent");
    }
    n1.set_read_timeout(Some(super::LIMIT)).expect("a timeout");
    let (_, sender) = n1.recv_from(&mut [0; 8]).expect("a datagram");
    assert_eq!(Some(sender), n3.local_addr().ok(), "{}", raftq.stdout());
}

#[test]
fn clients_cannot_be_spread_in_a_running_cluster() {
    let words = "run s.yaml --statefulset db --fleet nats://127.0.0.1:1 --spread-clients";
    let (code, _, said) = printed(Command::new(RAFTQ).args(words.split(' ')));
    assert!(code == Some(4) && said.contains("cannot be used with"), "{said}");
}
