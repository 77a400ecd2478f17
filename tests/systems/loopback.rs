//! Finding the sender of a packet on one loopback: nodes that restart with other process ids, and
//! strangers.

use raftq_testkit::etcd::{Etcd, QUICK, name};

use raftq_common::clock::wait_for;
use raftq_harness::cluster::Topology;
use raftq_testkit::network::{LIMIT, NOTHING, Raftq, STEP};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

const CALL_MAX: Duration = Duration::from_millis(800);

fn attach<'e>(etcd: &'e Etcd, rules: &str) -> Raftq<'e> {
    let spaces = etcd.cluster.namespaces();
    let mut raftq = Raftq::start_with(&etcd.yaml(), spaces, etcd.inside(), rules, &["--json"]);
    raftq.await_line("attached to ");
    raftq
}

/// Kills the process of node `i`, and starts another one.
fn replace(etcd: &Etcd, i: usize) {
    etcd.cluster.kill(i).expect("SIGKILL");
    etcd.cluster.restart(i).expect("it starts again");
}

/// The node is restarted once before the cut and once during it: its connections are then from a
/// new process, but still from the node that is cut off.
#[test]
fn a_restarted_node_is_still_that_node() {
    for topology in [Topology::Loopback, Topology::Addresses127] {
        let etcd = Etcd::start_with(topology, &QUICK);
        let mut raftq = attach(&etcd, NOTHING);
        let leader = etcd.leader();
        let (victim, other) = ((leader + 1) % 3, (leader + 2) % 3);
        replace(&etcd, victim);
        etcd.leader();
        etcd.write(victim, "k", "before", LIMIT).expect("it takes writes");

        let victim_name = name(victim);
        raftq.reload(&format!(
            "rules: [{{ name: cut, between: [{victim_name}, rest], do: drop }}]\n"
        ));
        replace(&etcd, victim);
        // It accepts no calls before it has reached its peers, but it connects to them.
        wait_for("connections of the restarted node", LIMIT, STEP, || {
            (dials(&etcd, leader) && dials(&etcd, other)).then_some(())
        })
        .expect("it connects, and gets no answer");
        // Its first restart may have made it the leader, and a write that is sent to it is lost.
        let agreed = || etcd.cluster.roles().agreed(&[leader, other]);
        wait_for("a leader of the majority", LIMIT, STEP, agreed).expect("there is one");
        for n in 0..10 {
            let lost = etcd.start_write(victim, "lost", &n.to_string(), CALL_MAX / 4);
            etcd.write(other, "k", &n.to_string(), LIMIT).expect("the majority goes on");
            assert!(lost.wait().is_err(), "the restarted node found a way through the cut");
        }
        let ending = raftq.interrupt();
        assert_eq!(etcd.agree("k").as_deref(), Some("9"));
        assert_eq!(ending.code, 0, "{ending}");
        assert_eq!(ending.of_rule("cut", "leaked"), 0, "{ending}");
        assert!(ending.of_rule("cut", "acted") > 10, "{ending}");
        assert!(ending.total("asked") > 0, "{ending}");
        // The sockets of a killed process have no owner, and repeat their last packets throughout
        // the cut. Any other packet without a sender would cause this warning.
        assert!(!ending.json["warnings"].to_string().contains("no known sender"), "{ending}");
        assert_eq!(ending.link(&name(leader), &name(other), "dropped"), 0, "{ending}");
    }
}

/// Whether a connection to node `i` waits for the response to its SYN. In a cut between one node
/// and the others, only that node's connections to them wait, and theirs to it.
fn dials(etcd: &Etcd, i: usize) -> bool {
    let peer = format!("{}", etcd.peer(i));
    let args = ["-Htn", "state", "syn-sent", "dst", &peer];
    let output = etcd.cluster.clients().run("ss", &args).expect("ss");
    !output.stdout.is_empty()
}

/// A client that connects to a peer port is not a node: its packets pass any cut, and are counted.
#[test]
fn a_stranger_is_let_through_and_counted() {
    let etcd = Etcd::start_with(Topology::Loopback, &QUICK);
    let raftq = attach(&etcd, "rules: [{ name: cut, between: [n1, rest], do: drop }]\n");
    assert!(etcd.write(0, "k", "v", CALL_MAX).is_err(), "n1 is cut off");
    for _ in 0..3 {
        let said = ask_version(&etcd);
        assert!(said.contains("etcdserver"), "{said}");
    }
    let ending = raftq.interrupt();
    etcd.agree("k");
    assert_eq!(ending.code, 0, "{ending}");
    assert!(ending.total("foreign") >= 15, "{ending}");
    assert_eq!(ending.of_rule("cut", "leaked"), 0, "a stranger is no leak\n{ending}");
    assert!(ending.of_rule("cut", "acted") > 0, "{ending}");
}

/// Requests etcd's version at the peer port of n1, which any client may do.
fn ask_version(etcd: &Etcd) -> String {
    let ask = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&etcd.peer(0), LIMIT)?;
        stream.set_read_timeout(Some(LIMIT))?;
        stream.write_all(b"GET /version HTTP/1.0\r\n\r\n")?;
        let mut said = String::new();
        stream.read_to_string(&mut said)?;
        Ok(said)
    };
    etcd.cluster.clients().inside(ask).expect("entering").expect("an answer")
}
