//! The leader of a real etcd cluster is cut off and returns, for each way of attaching: writes at
//! the isolated node fail while those at the majority succeed, and afterwards all nodes agree.

use raftq_testkit::etcd::{Etcd, name};
use raftq_testkit::etcd_wire::others;

use raftq_harness::cluster::Topology;
use raftq_harness::netns::Namespace;
use raftq_testkit::network::{Ending, Raftq};
use std::time::Duration;

/// Long enough for an election that a split vote prolongs.
const CUT: &str = "
groups:
  victim: leader
rules:
  - name: cut the victim off
    between: [victim, rest]
    do: drop
    at: 1s
    for: 6s
";

/// How long a write that should succeed may take.
const WRITE_MAX: Duration = Duration::from_secs(2);

/// How long the isolated node is given for a write: several round trips, many times over.
const ISOLATED_MAX: Duration = Duration::from_millis(800);

/// Attaches, from inside a namespace or from the host, and checks everything.
fn must_hold(etcd: &Etcd, inside: Option<&Namespace>, args: &[&str]) {
    // In the namespace of the clients, addresses are all that raftq needs.
    let cluster = if inside.is_some() { etcd.addresses() } else { etcd.yaml() };
    let cluster = cluster.replace("cluster:\n", "cluster:\n  protocol: etcd\n");
    let args: Vec<&str> = args.iter().copied().chain(["--json", "--for", "60s"]).collect();
    let mut raftq = Raftq::start_with(&cluster, etcd.cluster.namespaces(), inside, CUT, &args);
    let old = etcd.leader();
    let term = etcd.term(old);
    let bound = raftq.await_line("as heard on the wire");
    assert!(bound.contains(&format!("({} leads in term {term}", name(old))), "{bound}");
    raftq.await_active("cut the victim off");

    let first = etcd.start_write(old, "asked of the isolated node", "0", ISOLATED_MAX);
    let new = etcd.next_leader(&others(old), term);
    assert!(first.wait().is_err(), "{} took a write in the cut", name(old));
    let (mut writes, mut unsure) = (0, false);
    let ended = |raftq: &Raftq| raftq.stderr().contains("rule \"cut the victim off\" ended");
    while !ended(&raftq) {
        let value = (writes + 1).to_string();
        let lost = etcd.start_write(old, "asked of the isolated node", &value, ISOLATED_MAX);
        let kept = etcd.write(new, "written by the majority", &value, WRITE_MAX);
        let taken = lost.wait().is_ok();
        // The return of the old leader may cause an election, in which a write gets no response.
        unsure = kept.is_err();
        writes += u32::from(kept.is_ok());
        assert!(!unsure || ended(&raftq), "a write at the majority failed: {kept:?}");
        assert!(!taken || ended(&raftq), "{} took a write in the cut", name(old));
    }
    assert!(writes > 1, "the cut lasted for {writes} writes");
    let kept = etcd.agree("written by the majority");
    let allowed = [Some(writes.to_string()), unsure.then(|| (writes + 1).to_string())];
    assert!(kept.is_some() && allowed.contains(&kept), "{kept:?} after {writes} writes");
    // A write without a response was applied everywhere or nowhere.
    etcd.agree("asked of the isolated node");
    must_be_reported(&raftq.interrupt());
}

/// Checks raftq's own report.
fn must_be_reported(ending: &Ending) {
    assert_eq!(ending.code, 0, "{ending}");
    let count = |what| ending.of_rule("cut the victim off", what);
    assert_eq!(count("activations"), 1, "{ending}");
    assert_eq!(count("leaked"), 0, "{ending}");
    assert_eq!(count("matched"), count("acted"), "{ending}");
    assert!(count("acted") > 10, "{ending}");
    let links = ending.json["links"].as_array().expect("links");
    let dropped: u64 = links.iter().filter_map(|link| link["dropped"].as_u64()).sum();
    assert_eq!(dropped, count("acted"), "{ending}");
    // Both directions of both of the victim's links, and never the link between the others.
    let cut = links.iter().filter(|link| link["dropped"] != 0).count();
    assert_eq!(cut, 4, "{ending}");
    for what in ["lost", "overflow", "unreadable", "refused"] {
        assert_eq!(ending.total(what), 0, "{what}: {ending}");
    }
}

#[test]
fn in_namespaces() {
    let etcd = Etcd::start(Topology::Namespaces);
    must_hold(&etcd, None, &[]);
    must_hold(&etcd, None, &["--queue", "nfq"]);
    must_hold(&etcd, None, &["--iptables", "legacy"]);
}

#[test]
fn behind_a_bridge() {
    let etcd = Etcd::start(Topology::Namespaces);
    must_hold(&etcd, Some(etcd.cluster.clients()), &[]);
}

#[test]
fn on_a_loopback_with_ports() {
    let etcd = Etcd::start(Topology::Loopback);
    must_hold(&etcd, etcd.inside(), &[]);
    must_hold(&etcd, etcd.inside(), &["--queue", "nfq"]);
}

#[test]
fn on_a_loopback_with_addresses() {
    let etcd = Etcd::start(Topology::Addresses127);
    must_hold(&etcd, etcd.inside(), &[]);
}
