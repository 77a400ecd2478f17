//! Checks that the probe reports what happens to its sockets, over TCP and UDP, IPv4 and IPv6.

use raftq_harness::netns::{BridgeOptions, Bridged};
use raftq_testkit::network::now_us;
use raftq_testkit::probe::{Event, Probe, What, numbers};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(20);

fn bridge() -> Bridged {
    Bridged::new("rqtest", 2, BridgeOptions::default()).expect("a bridge")
}

fn port(address: IpAddr) -> SocketAddr {
    SocketAddr::new(address, 7000)
}

/// Waits for the events, because a server prints a line only after it has sent the response.
fn reports(server: &mut Probe, what: What, all: &[u32]) {
    let complete = |events: &[Event]| numbers(events, what) == all;
    server.wait_until("the server to report all", LIMIT, complete).expect("it reports all");
}

#[test]
fn every_question_is_answered_on_every_transport_and_family() {
    let net = bridge();
    for (transport, address) in [
        ("tcp", Bridged::v4(1)),
        ("tcp", Bridged::v6(1)),
        ("udp", Bridged::v4(1)),
        ("udp", Bridged::v6(1)),
    ] {
        let at = port(address);
        let mut server =
            Probe::listen(&net.nodes()[1], "serve", transport, at).expect("it listens");
        let to = at.to_string();
        let args = ["ask", transport, &to, "--count", "20", "--every", "1ms", "--size", "200"];
        let started_us = now_us();
        let asker = Probe::start(&net.nodes()[0], &args).expect("it starts");
        let events = asker.finish(LIMIT).expect("it ends");
        let all: Vec<u32> = (0..20).collect();
        assert_eq!(numbers(&events, What::Answered), all, "{transport} {address}");
        reports(&mut server, What::Asked, &all);
        // A round trip begins after the previous one, and before the server sees the request.
        let (at_server, mut previous_us) = (server.events(), started_us);
        let requests = at_server.iter().filter(|event| event.what == What::Asked);
        let responses = events.iter().filter(|event| event.what == What::Answered);
        for (request, response) in requests.zip(responses) {
            let sent_us = response.at_us - response.us.expect("a round trip");
            let seen_us = request.at_us.min(response.at_us);
            assert!((previous_us..seen_us).contains(&sent_us), "{request:?} {response:?}");
            previous_us = response.at_us;
        }
    }
}

#[test]
fn messages_go_both_ways_on_one_connection() {
    let net = bridge();
    for transport in ["tcp", "udp"] {
        let at = port(Bridged::v4(1));
        let mut server =
            Probe::listen(&net.nodes()[1], "serve", transport, at).expect("it listens");
        let to = at.to_string();
        let args = ["send", transport, &to, "--count", "30", "--every", "2ms", "--back"];
        let sender = Probe::start(&net.nodes()[0], &args).expect("it starts");
        let events = sender.finish(LIMIT).expect("it ends");
        let all: Vec<u32> = (0..30).collect();
        assert_eq!(numbers(&events, What::Sent), all, "{transport}");
        assert_eq!(numbers(&events, What::Got), all, "{transport}");
        reports(&mut server, What::Got, &all);
        reports(&mut server, What::Sent, &all);
    }
}

#[test]
fn a_peer_that_stalls_makes_answers_late_and_nothing_else() {
    let net = bridge();
    let at = port(Bridged::v4(1));
    let mut server = Probe::listen(&net.nodes()[1], "serve", "tcp", at).expect("it listens");
    let to = at.to_string();
    let args = ["ask", "tcp", &to, "--count", "100000", "--every", "5ms", "--timeout", "50ms"];
    let mut asker = Probe::start(&net.nodes()[0], &args).expect("it starts");
    let has = |what| move |events: &[Event]| events.iter().any(|event| event.what == what);
    asker.wait_until("an answer", LIMIT, has(What::Answered)).expect("answers come");
    server.process().pause().expect("SIGSTOP");
    asker.wait_until("a time-out", LIMIT, has(What::TimedOut)).expect("time-outs are reported");
    server.process().resume().expect("SIGCONT");
    let has_gone_on = |events: &[Event]| {
        let late = numbers(events, What::Late).last().copied();
        late.is_some() && numbers(events, What::Answered).last().copied() > late
    };
    let events = asker.wait_until("late answers", LIMIT, has_gone_on).expect("it goes on");
    let late = events.iter().find(|event| event.what == What::Late).expect("a late response");
    assert!(late.us >= Some(50_000), "its round trip includes the timeout: {late:?}");
    let mut answered = numbers(&events, What::Answered);
    answered.extend(numbers(&events, What::Late));
    answered.sort_unstable();
    assert!(answered.iter().zip(0..).all(|(n, own)| *n == own), "TCP loses none: {events:?}");
}

#[test]
fn a_restarted_server_is_dialled_again_only_on_request() {
    let net = bridge();
    let at = port(Bridged::v4(1));
    let mut server = Probe::listen(&net.nodes()[1], "serve", "tcp", at).expect("it listens");
    let to = at.to_string();
    let base = ["ask", "tcp", &to, "--count", "100000", "--every", "5ms", "--timeout", "1s"];
    let mut stubborn = Probe::start(&net.nodes()[0], &base).expect("it starts");
    let again = [&base[..], &["--redial"]].concat();
    let mut redialler = Probe::start(&net.nodes()[0], &again).expect("it starts");
    for asker in [&mut stubborn, &mut redialler] {
        let some = |events: &[Event]| numbers(events, What::Answered).len() > 3;
        asker.wait_until("some answers", LIMIT, some).expect("answers come");
    }
    // Its port is free only when it has been reaped.
    server.process().kill().expect("it ends");
    let status = stubborn.process().wait(LIMIT).expect("a lost connection ends it");
    assert!(!status.success());
    let mut server = Probe::listen(&net.nodes()[1], "serve", "tcp", at).expect("it listens again");
    let is_asked = |events: &[Event]| !numbers(events, What::Asked).is_empty();
    server.wait_until("a request", LIMIT, is_asked).expect("the other one dials again");
    let events = redialler.events();
    assert!(events.iter().filter(|event| event.what == What::Connected).count() >= 2);
}
