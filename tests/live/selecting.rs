//! Only packets that a rule can affect are queued, and each packet after a rule's start is judged:
//! also on links that were not queued before, under load.

use raftq_testkit::{api, network, switching};

use raftq_common::clock::{now_ns, pause, wait_for};
use raftq_kernel::control_socket::client::{Question, ask};
use raftq_testkit::network::{Family, LIMIT, NOTHING, Net, Raftq, STEP, Shape};
use raftq_testkit::switching::socket;
use serde_json::Value;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Time between two datagrams.
const EVERY: Duration = Duration::from_micros(200);

/// Numbered datagrams from one node to another, for as long as a test needs them.
struct Stream {
    from: UdpSocket,
    at: SocketAddr,
    to: UdpSocket,
}

/// When each datagram was sent, ns, and which ones arrived, in order.
struct Seen {
    sent: Vec<u64>,
    arrived: Vec<u32>,
}

impl Seen {
    /// The datagrams that arrived, and were certainly sent within this time. The sender may stall
    /// between reading the clock and sending, so only the time of the next one is a limit.
    fn passed(&self, from: u64, to: u64) -> Vec<u32> {
        let within = |n: &u32| from <= self.sent[*n as usize] && self.sent[*n as usize + 1] < to;
        self.arrived.iter().copied().filter(within).collect()
    }
}

impl Stream {
    /// Each socket is at its node's peer address, which also identifies it on a shared stack.
    fn new(sockets: &[UdpSocket], from: usize, to: usize) -> Self {
        let own = |i: usize| sockets[i].try_clone().expect("another handle");
        let at = sockets[to].local_addr().expect("an address");
        Self { from: own(from), at, to: own(to) }
    }

    /// Sends until `is_over`, then a last datagram that must arrive.
    fn run(&self, is_over: &AtomicBool) -> Seen {
        std::thread::scope(|scope| {
            let sender = scope.spawn(|| {
                let mut sent = Vec::new();
                while !is_over.load(Ordering::Relaxed) {
                    let number = sent.len() as u32;
                    sent.push(now_ns().0);
                    self.from.send_to(&number.to_be_bytes(), self.at).expect("sent");
                    pause(EVERY);
                }
                sent.push(now_ns().0);
                self.from.send_to(&u32::MAX.to_be_bytes(), self.at).expect("sent");
                sent
            });
            let (mut arrived, mut bytes) = (Vec::new(), [0; 4]);
            let last = wait_for("the last datagram", LIMIT * 3, Duration::ZERO, || {
                self.to.recv(&mut bytes).ok()?;
                let number = u32::from_be_bytes(bytes);
                if number < u32::MAX {
                    arrived.push(number);
                }
                (number == u32::MAX).then_some(())
            });
            last.expect("it arrives");
            Seen { sent: sender.join().expect("it sent"), arrived }
        })
    }
}

/// A socket for each node.
fn sockets(net: &Net, nodes: usize, family: Family) -> Vec<UdpSocket> {
    let bind = |node| {
        let bind = || UdpSocket::bind(net.peer(node, family));
        let socket = net.node(node).inside(bind).expect("inside").expect("the port is free");
        socket.set_read_timeout(Some(Duration::from_millis(100))).expect("a time");
        // A stalled receiver must not lose packets in a full buffer.
        raftq_kernel::net::netlink::enlarge_receive_buffer(&socket, 64 << 20).expect("root may");
        socket
    };
    (0..nodes).map(bind).collect()
}

/// The earliest and the latest moment at which the rules' clock may have started, ns.
fn start_of(raftq: &Raftq<'_>) -> (u64, u64) {
    let socket = socket(raftq);
    let (mut first, mut last) = (0, u64::MAX);
    let question = Question { method: "GET", target: "/v1/status", body: None };
    for _ in 0..20 {
        let before = now_ns().0;
        let (_, answer) = ask(&socket, &question, api::LIMIT).expect("an answer");
        let after = now_ns().0;
        let status: Value = serde_json::from_slice(&answer).expect("a document");
        let t = Duration::from_secs_f64(status["t_s"].as_f64().expect("a time"));
        let t = t.as_nanos() as u64;
        (first, last) = (first.max(before - t), last.min(after - t));
    }
    (first, last)
}

#[test]
fn sweep_all_packets_from_the_start_of_a_rule_are_judged() {
    // Three activations are needed. raftq skips those during which the machine stands still.
    let rules = "rules:\n  - { name: cut, at: 2s, for: 100ms, every: 2s, times: 9, from: n1, \
                 to: n2, do: drop }\n";
    for (shape, family) in [
        (Shape::Namespaces, Family::V4),
        (Shape::Namespaces, Family::V6),
        (Shape::Bridge, Family::V4),
        (Shape::Bridge, Family::V6),
        (Shape::Ports, Family::V4),
        (Shape::Ports, Family::V6),
        (Shape::Addresses, Family::V4),
    ] {
        let net = Net::new(shape, 3);
        let sockets = sockets(&net, 3, family);
        let streams = [Stream::new(&sockets, 0, 1), Stream::new(&sockets, 2, 0)];
        let mut raftq = Raftq::attach(&net, rules, &["--json", "--for", "60s"]);
        raftq.await_line("only packets that a rule can affect");
        let is_over = AtomicBool::new(false);
        let ((earliest, start), [cut, other]) = std::thread::scope(|scope| {
            let running = [0, 1].map(|i| {
                scope.spawn({
                    let (stream, is_over) = (&streams[i], &is_over);
                    move || stream.run(is_over)
                })
            });
            let started = start_of(&raftq);
            raftq.await_nth("rule \"cut\" ended", 2);
            is_over.store(true, Ordering::Relaxed);
            (started, running.map(|one| one.join().expect("it ran")))
        });
        let ending = raftq.interrupt();
        ending.must_be_clean(0);
        // In order, and none twice.
        for seen in [&cut, &other] {
            assert!(seen.arrived.is_sorted_by(|a, b| a < b), "{shape:?} {family:?}");
        }
        let (sent, arrived) = (cut.sent.len() as u64, cut.arrived.len() as u64 + 1);
        assert_eq!(ending.of_rule("cut", "matched"), sent - arrived, "{shape:?}\n{ending}");
        assert_eq!(other.sent.len(), other.arrived.len() + 1);
        for activation in 1..=3 {
            let begin = start + activation * 2_000_000_000;
            // What was sent in the first half of an activation has arrived before its end, unless
            // the machine stood still.
            let half = earliest + activation * 2_000_000_000 + 50_000_000;
            assert!(begin < half, "the start is known well enough");
            let passed = cut.passed(begin, half);
            assert!(passed.is_empty(), "{shape:?} {family:?} {activation}: {passed:?}\n{ending}");
        }
        // Everything is counted, whether it was queued or not.
        assert_eq!(ending.link("n1", "n2", "packets"), sent, "{ending}");
        assert_eq!(ending.link("n3", "n1", "packets"), other.sent.len() as u64, "{ending}");
        assert_eq!(ending.link("n3", "n1", "judged"), 0, "{ending}");
        let judged = ending.link("n1", "n2", "judged");
        assert!(sent - arrived <= judged && judged < sent, "{judged} of {sent}\n{ending}");
    }
}

#[test]
fn without_a_protocol_the_kernel_counts_and_no_packet_socket_is_open() {
    // On one stack, more than the kernel's table has room for: of the others, headers are copied.
    const FLOWS: u16 = 5_000;
    for shape in [Shape::Namespaces, Shape::Ports] {
        let net = Net::new(shape, 2);
        let _receivers = sockets(&net, 2, Family::V4);
        let raftq = Raftq::attach(&net, NOTHING, &["--json", "--for", "60s"]);
        let open = net.node(1).run("cat", &["/proc/net/packet"]).expect("it runs").stdout;
        assert_eq!(String::from_utf8_lossy(&open).lines().count(), 1, "only the heading");
        let saved = net.node(1).run("iptables-save", &["-t", "mangle"]).expect("it runs").stdout;
        assert!(!String::from_utf8_lossy(&saved).contains("-A INPUT"), "nothing leads to raftq");
        let (from, to) = (net.peer(0, Family::V4).ip(), net.peer(1, Family::V4));
        let send = |port| UdpSocket::bind((from, 20_000 + port))?.send_to(b"one", to).map(drop);
        net.node(0).inside(|| (0..FLOWS).try_for_each(send)).expect("inside").expect("all sent");
        let ending = raftq.interrupt();
        assert_eq!(["packets", "judged"].map(|it| ending.total(it)), [FLOWS.into(), 0], "{ending}");
        assert!(shape.is_shared() || ending.link("n1", "n2", "packets") == u64::from(FLOWS));
    }
}

/// Whether a packet meets the change of the firewall depends on the load of the machine, so this
/// also checks that a busy link is not released at all.
#[test]
fn no_packet_overtakes_one_that_is_still_queued() {
    // Four activations are needed. raftq skips those during which its loop does not run.
    let rules = "rules:\n  - { name: slow, at: 400ms, for: 50ms, every: 1400ms, times: 14, \
                 from: n1, to: n2, do: { delay: 1ms } }\n";
    let net = Net::new(Shape::Namespaces, 2);
    let Stream { from, at, to } = Stream::new(&sockets(&net, 2, Family::V4), 0, 1);
    let mut raftq = Raftq::attach(&net, rules, &["--json", "--no-realtime", "--for", "60s"]);
    let is_over = AtomicBool::new(false);
    let (arrived, overtaken) = std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in (1_u32..u32::MAX).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                from.send_to(&number.to_be_bytes(), at).expect("sent");
                if number % 200 == 0 {
                    pause(EVERY);
                }
            }
        });
        let receiver = scope.spawn(|| {
            let (mut arrived, mut overtaken, mut highest, mut bytes) = (0, 0, 0, [0; 4]);
            while !is_over.load(Ordering::Relaxed) {
                if to.recv(&mut bytes).is_ok() {
                    let number = u32::from_be_bytes(bytes);
                    arrived += 1;
                    overtaken += u32::from(number < highest);
                    highest = highest.max(number);
                }
            }
            (arrived, overtaken)
        });
        raftq.await_nth("rule \"slow\" ended", 3);
        is_over.store(true, Ordering::Relaxed);
        receiver.join().expect("it ran")
    });
    let ending = raftq.interrupt();
    assert!(arrived > 1_000 && ending.of_rule("slow", "acted") > 0, "{ending}");
    assert_eq!(overtaken, 0, "of {arrived}\n{ending}");
    // The counts of a link leave out what was queued before the rules began, or after they ended.
    // Without real-time priority the queue may overflow, but no packet may pass it.
    assert_eq!(ending.total("judged") + ending.total("lost"), ending.total("packets"), "{ending}");
}

#[test]
fn a_link_is_no_longer_queued_once_it_pauses() {
    let rules = "rules: [{ name: slow, for: 300ms, from: n1, to: n2, do: { delay: 1ms } }]\n";
    let net = Net::new(Shape::Namespaces, 2);
    let _server = net.serve(1, "udp", Family::V4);
    let asker = switching::asker(&net);
    let mut raftq = Raftq::attach(&net, rules, &["--for", "60s"]);
    raftq.await_ended("slow");
    let selects = || {
        let saved = net.node(1).run("iptables-save", &["-t", "mangle"]).expect("it runs");
        String::from_utf8_lossy(&saved.stdout).contains("-s 10.77.0.1")
    };
    assert!(selects(), "it is busy");
    drop(asker);
    wait_for("the link to be direct", LIMIT, STEP * 20, || (!selects()).then_some(()))
        .expect("it is");
    assert_eq!(raftq.interrupt().code, 0);
}

#[test]
fn a_rule_is_in_force_on_new_links_when_the_answer_says_so() {
    let rules = "rules:\n  - { name: cut, at: switch, from: n1, to: n2, do: drop }\n";
    for shape in [Shape::Namespaces, Shape::Bridge, Shape::Ports, Shape::Addresses] {
        let net = Net::new(shape, 2);
        let stream = Stream::new(&sockets(&net, 2, Family::V4), 0, 1);
        let raftq = Raftq::attach(&net, rules, &["--json"]);
        let control = socket(&raftq);
        let (_, start) = start_of(&raftq);
        let is_over = AtomicBool::new(false);
        let (seen, on, off) = std::thread::scope(|scope| {
            let running = scope.spawn(|| stream.run(&is_over));
            let switch = |to: &str| {
                let body = serde_json::json!({ "switch": to });
                let answer = switching::must_switch(&control, "cut", &body);
                start + answer["in_force_ns"].as_u64().expect("a time")
            };
            let on = switch("on");
            pause(Duration::from_millis(50));
            let asked = now_ns().0;
            switch("off");
            is_over.store(true, Ordering::Relaxed);
            (running.join().expect("it ran"), on, asked)
        });
        assert_eq!(seen.passed(on, off - 1_000_000), [0_u32; 0], "{shape:?}");
        raftq.interrupt().must_be_clean(0);
    }
}

#[test]
fn a_killed_raftq_leaves_nothing_whatever_was_selected() {
    // It repeats, because raftq skips an activation during which the machine stands still.
    let rules = "rules:\n  - { name: slow, at: 1s, for: 1s, every: 2s, times: 9, from: n1, \
                 to: n2, do: { delay: 1ms } }\n";
    for shape in Shape::ALL {
        let net = Net::new(shape, 2);
        for words in ["only packets", "\"slow\" active", "\"slow\" ended"] {
            let mut raftq = Raftq::attach(&net, rules, &["--for", "60s"]);
            raftq.await_line(words);
            raftq.kill();
        }
    }
}

#[test]
fn links_that_other_rules_need_later_are_selected_when_these_are_loaded() {
    let net = Net::new(Shape::Namespaces, 2);
    let rules = "rules:\n  - { name: late, from: n1, to: n2, do: { delay: 1ms } }\n";
    let mut server = net.serve(1, "udp", Family::V4);
    let mut raftq = Raftq::attach(&net, NOTHING, &["--json"]);
    raftq.reload(rules);
    let args = "--count 20 --every 1ms --timeout 20s";
    let mut asker = net.talk("ask", ("udp", Family::V4), (0, 1), args);
    network::await_more(&mut asker, raftq_testkit::probe::What::Answered, 20, 0);
    network::await_more(&mut server, raftq_testkit::probe::What::Asked, 20, 0);
    wait_for("them to be counted", LIMIT, STEP, || {
        let (_, rule) = api::call(&socket(&raftq), "GET", "/v1/rules/late", None);
        (rule["acted"] == 20).then_some(())
    })
    .expect("all were delayed");
    raftq.interrupt().must_be_clean(0);
}
