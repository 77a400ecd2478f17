//! Steps, and data that comes late, on real connections.

use raftq_testkit::network::{Family, Net, Raftq, Shape};
use raftq_testkit::sockets::{is_silent, pair, pair_at};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

fn read(from: &mut TcpStream, expected: &str) {
    let mut got = vec![0; expected.len()];
    from.read_exact(&mut got).expect(expected);
    assert_eq!(String::from_utf8_lossy(&got), expected);
}

#[test]
fn late_data_arrives_after_newer_data_of_a_new_connection() {
    for shape in [Shape::Namespaces, Shape::Bridge] {
        let net = Net::new(shape, 2);
        let steps = "steps:
  - { until: { contains: second } }
  - { name: old, from: sender, to: receiver, where: { first: 1 }, do: late }
  - { until: { contains: release } }
  - { end: old, for: 1h }\n";
        let mut raftq = Raftq::attach(&net, steps, &["--json"]);
        raftq.await_line("s  step 1 waits");
        let listener = net.node(1).inside(|| TcpListener::bind(net.peer(1, Family::V4)));
        let listener = listener.expect("inside").expect("the port is free");
        let mut old = pair_at(&net, 0, &listener);
        old.client.write_all(b"first").expect("it is sent");
        read(&mut old.server, "first");
        old.client.write_all(b"second").expect("it is sent");
        let error = old.client.read(&mut [0]).expect_err("only the sender is reset");
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{shape:?}");
        // The sender's host would answer this with a RST.
        old.server.write_all(b"response").expect("the receiver knows nothing");
        let mut new = pair_at(&net, 0, &listener);
        new.client.write_all(b"second third").expect("it is sent");
        read(&mut new.server, "second third");
        assert!(is_silent(&old.server), "{shape:?}: nothing came yet");
        new.client.write_all(b"release").expect("it is sent");
        read(&mut old.server, "second");
        let ending = raftq.interrupt();
        ending.must_be_clean(0);
        assert_eq!(ending.of_rule("old", "acted"), 1, "{ending}");
    }
}

#[test]
fn a_step_applies_to_the_very_packet_that_ended_the_one_before() {
    let net = Net::new(Shape::Namespaces, 2);
    let steps = "steps:
  - { until: { contains: fatal } }
  - { name: lost, between: [sender, rest], do: cut, for: 50ms }\n";
    let mut raftq = Raftq::attach(&net, steps, &["--json"]);
    raftq.await_line("s  step 1 waits");
    let mut pair = pair(&net, (0, 1), Family::V4);
    pair.client.write_all(b"harmless").expect("it is sent");
    read(&mut pair.server, "harmless");
    pair.client.write_all(b"fatal").expect("it is sent");
    // The cut ends with a reset, so the data is lost for good.
    for end in [&mut pair.server, &mut pair.client] {
        assert_eq!(end.read(&mut [0]).map_err(|e| e.kind()), Err(ErrorKind::ConnectionReset));
    }
    let ending = raftq.end();
    ending.must_be_clean(0);
    assert!(ending.of_rule("lost", "acted") > 0, "{ending}");
}

#[test]
fn steps_that_act_on_nothing_do_not_hold() {
    let net = Net::new(Shape::Namespaces, 2);
    let steps = "steps:
  - { until: { contains: never }, within: 10ms }
  - { from: sender, do: cut, for: 1h }\n";
    let ending = Raftq::start(&net, steps, &["--json"]).end();
    ending.must_be_clean(2);
    assert!(ending.to_string().contains("no step has acted"), "{ending}");
}
