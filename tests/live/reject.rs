//! Rejected packets: their senders get an error at once, as from a host or a router on the way, in
//! every shape and family.

use raftq_testkit::{network, sockets};

use nix::libc::{EACCES, EHOSTUNREACH, ENETUNREACH};
use raftq_testkit::network::{Ending, Family, LIMIT, Net, Raftq, Shape};
use raftq_testkit::probe::{Event, Probe, What, numbers};
use raftq_testkit::sockets::{REFUSED, await_errno, counters};

/// The options of `reject`, and the resulting socket errors for IPv4 and IPv6.
const WORDS: [(&str, [i32; 2]); 5] = [
    ("port_unreachable", [REFUSED; 2]),
    ("host_unreachable", [EHOSTUNREACH; 2]),
    ("net_unreachable", [ENETUNREACH; 2]),
    ("admin_prohibited", [EHOSTUNREACH, EACCES]),
    ("tcp_reset", [REFUSED; 2]),
];

fn rule(proto: &str, word: &str) -> String {
    format!(
        "rules: [{{ name: no, from: n1, to: n2, where: {{ proto: {proto} }}, \
         do: {{ reject: {word} }} }}]\n"
    )
}

/// No packet from n1 reaches n2, which a sink there shows, while packets from n2 to n1 arrive.
fn rejects(
    (net, family): (&Net, Family),
    proto: &str,
    word: &str,
    probe: impl Fn(&Net) -> Vec<Event>,
) -> (Vec<Event>, Ending) {
    let at = net.peer(1, family);
    let sink = Probe::listen(net.node(1), "sink", proto, at).expect("it listens");
    let raftq = Raftq::attach(net, &rule(proto, word), &["--json"]);
    let events = probe(net);
    let ending = raftq.interrupt();
    let what = format!("{word} {:?} {family:?}\n{ending}", net.shape);
    let came = sink.events().into_iter().filter(|event| event.what != What::Listening);
    assert_eq!(came.collect::<Vec<_>>(), [], "{what}");
    ending.must_be_clean(0);
    let matched = ending.of_rule("no", "matched");
    assert_eq!(ending.of_rule("no", "acted"), matched, "{what}");
    assert_eq!(ending.link("n1", "n2", "dropped"), matched, "{what}");
    (events, ending)
}

#[test]
fn sweep_a_dial_fails_at_once_with_the_word_that_was_chosen() {
    for shape in Shape::ALL {
        let net = Net::strict(shape, 2);
        for &family in net.families() {
            for (word, errnos) in WORDS {
                let again = counters(&net, 1, "TcpRetransSegs");
                let (_, ending) = rejects((&net, family), "tcp", word, |net| {
                    let args = "--count 1 --dial-timeout 20s";
                    let mut dialler = net.talk("send", ("tcp", family), (0, 1), args);
                    await_errno(&mut dialler, errnos[usize::from(family == Family::V6)])
                });
                let what = format!("{word} {shape:?} {family:?}\n{ending}");
                // Otherwise TCP would have tried again a second later.
                assert_eq!(ending.of_rule("no", "matched"), 1, "{what}");
                assert_eq!(counters(&net, 1, "TcpRetransSegs"), again, "{what}");
            }
        }
    }
}

/// Linux reports only errors that it considers fatal to a socket without `IP_RECVERR`, however the
/// network rejects a packet; the others are visible in the counters of the stack.
#[test]
fn sweep_a_datagram_is_refused_at_its_socket() {
    for shape in Shape::ALL {
        let net = Net::strict(shape, 2);
        for &family in net.families() {
            for (word, errnos) in &WORDS[..4] {
                let errno = errnos[usize::from(family == Family::V6)];
                let count = || match family {
                    Family::V4 => counters(&net, 1, "IcmpInDestUnreachs"),
                    Family::V6 => counters(&net, 1, "Icmp6InDestUnreachs"),
                };
                let before = count();
                let fatal = ["port_unreachable", "admin_prohibited"].contains(word);
                let (events, ending) = rejects((&net, family), "udp", word, |net| {
                    let timeout = if fatal { "10s" } else { "50ms" };
                    let args = format!("--count 4 --every 60ms --timeout {timeout}");
                    let mut asker = net.talk("ask", ("udp", family), (0, 1), &args);
                    if fatal {
                        await_errno(&mut asker, errno);
                    }
                    asker.finish(LIMIT).expect("UDP goes on")
                });
                let what = format!("{word} {shape:?} {family:?}\n{ending}\n{events:#?}");
                // Each was sent, and an error was received for each.
                assert_eq!(ending.of_rule("no", "matched"), 4, "{what}");
                assert_eq!(count() - before, 4, "{what}");
                let failed = numbers(&events, if fatal { What::Failed } else { What::TimedOut });
                assert_eq!(failed, [0, 1, 2, 3], "{what}");
            }
        }
    }
}

/// ICMP errors do not end an established connection, since RFC 1122 calls them soft there; a RST
/// ends it.
#[test]
fn an_open_connection_is_ended_only_by_a_rst() {
    for shape in Shape::ALL {
        let net = Net::strict(shape, 2);
        for &family in net.families() {
            let _server = net.serve(1, "tcp", family);
            let rules = |word: &str| {
                format!(
                    "rules: [{{ name: no, from: n1, to: n2, where: {{ payload: \">0\" }}, \
                     do: {{ reject: {word} }} }}]\n"
                )
            };
            let args = "--count 1000 --every 20ms --timeout 100ms";
            let mut asker = net.talk("ask", ("tcp", family), (0, 1), args);
            network::await_more(&mut asker, What::Answered, 1, 0);
            let mut raftq = Raftq::attach(&net, &rules("host_unreachable"), &["--json"]);
            raftq.await_active("no");
            network::await_more(&mut asker, What::TimedOut, 2, network::now_us());
            assert_eq!(numbers(&asker.events(), What::Failed), [] as [u32; 0]);
            raftq.reload(&rules("tcp_reset"));
            await_errno(&mut asker, sockets::RESET);
            let ending = raftq.interrupt();
            ending.must_be_clean(0);
            assert!(ending.of_rule("no", "acted") >= 3, "{ending}");
        }
    }
}
