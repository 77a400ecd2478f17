//! Three etcd nodes on one loopback, as people start them at home. A monitor process with thousands
//! of sockets has read from one of them, and raftq has no real-time scheduling, so that finding a
//! packet's sender may take long.

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use raftq_harness::cluster::Topology;
use raftq_testkit::etcd::Etcd;
use raftq_testkit::network::{Ending, Raftq};
use std::io;
use std::net::{TcpStream, UdpSocket};

/// The number of the monitor's sockets.
const MANY: usize = 15_000;

const CUT: &str = "\
rules:
  - name: cut the leader off
    between: [leader, rest]
    do: drop
    at: 2s
    for: 5s
";

/// Opens this number of descriptors of one socket; this process is the monitor.
fn sockets() -> Vec<UdpSocket> {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).expect("there is a limit");
    setrlimit(Resource::RLIMIT_NOFILE, most, most).expect("anyone may");
    let one = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
    let all: io::Result<Vec<_>> = (0..MANY).map(|_| one.try_clone()).collect();
    all.expect("`ulimit -Hn` allows that many")
}

/// Returns the result of a rule that cuts off the leader for a time. `cluster` is added to that
/// section.
fn cut_off(cluster: &str) -> Ending {
    let etcd = Etcd::start(Topology::Loopback);
    let cluster = etcd.speaking("etcd").replace("cluster:\n", &format!("cluster:\n{cluster}"));
    let space = etcd.cluster.clients();
    let args = ["--json", "--no-realtime"];
    let mut raftq = Raftq::start_with(&cluster, vec![space], Some(space), CUT, &args);
    raftq.await_line("attached to ");
    let sockets = sockets();
    let looks = space.inside(|| TcpStream::connect(etcd.peer(0)));
    let looks = looks.expect("inside").expect("it listens");
    raftq.await_active("cut the leader off");
    let ending = raftq.end();
    drop((looks, sockets));
    etcd.agree("k");
    ending
}

fn must_have_cut(ending: &Ending) {
    // Such a slow raftq may miss Raft messages, and is then undecided, but no packet of the cut.
    let gaps = ending.json["gaps"].as_array().map_or(&[][..], Vec::as_slice);
    assert!(gaps.iter().all(|gap| gap["missing"] == "messages"), "{ending}");
    assert_eq!(ending.code, if gaps.is_empty() { 0 } else { 2 }, "{ending}");
    assert_eq!(ending.of_rule("cut the leader off", "activations"), 1, "{ending}");
    assert!(ending.of_rule("cut the leader off", "acted") > 0, "{ending}");
    assert_eq!(ending.of_rule("cut the leader off", "leaked"), 0, "{ending}");
}

#[test]
fn a_cut_is_not_leaky() {
    must_have_cut(&cut_off(""));
}

#[test]
fn a_cut_ends_where_packets_of_unknown_senders_are_dropped() {
    must_have_cut(&cut_off("  unattributed: drop\n"));
}
