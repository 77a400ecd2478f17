//! An experiment leaves alone the programs that have the ports of its nodes.

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_testkit::experiment::{LIMIT, Ran, Run, SHORT, STEP};
use raftq_testkit::fleet::Fleet;
use std::net::{TcpListener, UdpSocket};

/// The socket of another program, as soon as its port is free.
fn listen(fleet: &Fleet, host: usize, at: &str) -> TcpListener {
    let bind = || fleet.net.node(host).inside(|| TcpListener::bind(at)).ok()?.ok();
    let listener = wait_for("the port", LIMIT, STEP, bind).expect("it is free");
    listener.set_nonblocking(true).expect("a socket");
    listener
}

#[track_caller]
fn must_be_refused(ran: &Ran, port: &str) {
    let said = ran.said();
    assert_eq!(ran.code, Some(5), "{said}");
    assert!(said.contains(&format!("{port} is in use")) && said.contains("--attach"), "{said}");
    assert!(!said.contains("starting") && !ran.out.exists(), "{said}");
}

#[test]
fn nothing_starts_if_a_port_of_one_node_is_in_use() {
    let fleet = Fleet::new(2);
    let run = || fleet.run(SHORT, &["--nodes=2"]).ends();
    for (at, port) in [
        ("10.77.0.2:2379", "h2: n2's client port 10.77.0.2:2379"),
        ("0.0.0.0:2380", "h2: n2's peer port 10.77.0.2:2380"),
    ] {
        let other = listen(&fleet, 1, at);
        must_be_refused(&run(), port);
        assert!(other.accept().is_err(), "raftq has connected to {at}");
    }
    let host = fleet.net.node(1);
    let other = host.inside(|| UdpSocket::bind("10.77.0.2:2380").expect("it is free"));
    must_be_refused(&run(), "peer port 10.77.0.2:2380");
    drop(other);

    // A container runtime may publish a port without listening at it.
    let _container = listen(&fleet, 1, "10.77.0.2:9000");
    let rule = "-t nat -A OUTPUT -p tcp --dport 2379 -j DNAT --to 10.77.0.2:9000";
    host.run("iptables", &rule.split(' ').collect::<Vec<_>>()).expect("a rule");
    must_be_refused(&run(), "client port 10.77.0.2:2379");
}

/// Waits until the clients have tried ten more operations.
fn await_operations(run: &Run) {
    let history = run.out.join("history.jsonl");
    let count = || std::fs::read_to_string(&history).expect("a history").matches("invoke").count();
    let before = count();
    wait_for("operations", LIMIT, STEP, || (count() >= before + 10).then_some(())).expect("some");
}

#[test]
fn a_program_that_takes_the_port_of_a_killed_node_gets_no_request() {
    let fleet = Fleet::new(1);
    let scenario = SHORT.replace("500ms", "1h").replace("[]", "[{ node: n1, do: kill }]");
    for args in [&["--nodes=1"][..], &["--nodes=1", "--spread-clients"]] {
        let mut run = fleet.run(&scenario, args);
        run.await_word("n1 kill done");
        // The requests from before the kill end first.
        await_operations(&run);
        let other = listen(&fleet, 0, "10.77.0.1:2379");
        await_operations(&run);
        run.process.signal(Signal::SIGINT).expect("it runs");
        let ran = run.ends();
        assert!(other.accept().is_err(), "raftq has connected: {}", ran.said());
        assert_eq!(ran.code, Some(2), "{}", ran.said());
        let refusal = "n1 was not restarted: h1: n1's client port 10.77.0.1:2379 is in use";
        assert!(ran.said().contains(refusal), "{}", ran.said());
    }
}
