//! What the sockets of an earlier cluster retransmit from another namespace or host is not judged.

use raftq_common::clock::wait_for;
use raftq_testkit::fleet::Fleet;
use raftq_testkit::network::{LIMIT, Raftq, STEP};
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

const PROTOCOL: &str = "  optional: any
  protocol: { framing: json-lines, all: { term: term },
    kind: { field: kind, values: { h: heartbeat } } }\n";

const HEARTBEATS: &[u8] = b"{\"kind\": \"h\", \"term\": 2}\n{\"kind\": \"h\", \"term\": 2}\n";

/// n1 led in term 2 before raftq attached, and n3 does now. Returns whether that is a violation.
fn is_violated(fleet: &Fleet, uses_agents: bool, is_still_read: bool) -> bool {
    let node = |i| fleet.net.node(i);
    let listener = node(1)
        .inside(|| TcpListener::bind("10.77.0.2:7000"))
        .expect("a namespace")
        .expect("a port");
    let connect = |from| {
        let stream =
            node(from).inside(|| TcpStream::connect("10.77.0.2:7000")).expect("a namespace");
        (stream.expect("it listens"), listener.accept().expect("a connection").0)
    };
    // It drops them before they leave, and is not in a firewall that the test compares.
    let route = |change| node(0).run("ip", &["route", change, "blackhole", "10.77.0.2"]);
    let (mut old, reader) = connect(0);
    route("add").expect("n1 does not reach n2");
    old.write_all(HEARTBEATS).expect("it is buffered");
    drop(old);
    let _reader = is_still_read.then_some(reader);

    let cluster = fleet.cluster(7000) + PROTOCOL;
    let mut raftq = if uses_agents {
        fleet.control(&cluster, "rules: []", &[])
    } else {
        Raftq::start_with(&cluster, Vec::new(), Some(fleet.net.outside()), "rules: []", &[])
    };
    raftq.await_line("attached to ");
    route("del").expect("n1 reaches n2 again");
    let is_sent = || {
        let sending = node(0)
            .run("ss", &["-Htn", "state", "fin-wait-1", "state", "closing", "state", "last-ack"]);
        sending.expect("ss").stdout.is_empty().then_some(())
    };
    wait_for("the retransmission", LIMIT, STEP, is_sent).expect("TCP repeats it");
    let (mut new, mut reader) = connect(2);
    new.write_all(HEARTBEATS).expect("it is open");
    reader.read_exact(&mut [0; HEARTBEATS.len()]).expect("they arrive");
    raftq.await_line("leads in term 2");
    raftq.interrupt().code == 1
}

#[test]
fn they_count_only_if_a_node_reads_them() {
    for (uses_agents, is_still_read) in [(false, false), (false, true), (true, false), (true, true)]
    {
        let is_violated = is_violated(&Fleet::new(3), uses_agents, is_still_read);
        assert_eq!(is_violated, is_still_read, "with agents: {uses_agents}");
    }
}
