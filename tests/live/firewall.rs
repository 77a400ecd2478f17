//! What other programs do to the host's firewall while raftq is attached: reported when it happens,
//! and the result is undecided.

use raftq_common::clock::wait_for;
use raftq_harness::netns::Namespace;
use raftq_testkit::network;
use raftq_testkit::network::{
    Ending, Family, LIMIT, NOTHING, Net, Raftq, Shape, await_more, now_us,
};
use raftq_testkit::probe::{Probe, What};

const FLAVOURS: [&str; 2] = ["nft", "legacy"];

const CUT: &str = "rules: [{ name: cut, between: [n1, n2], do: drop }]\n";

/// Options of a client that sends requests for minutes.
const ASK: &str = "--count 60000 --every 10ms --timeout 100ms";

/// Two nodes, the second of which answers, and a client on the first that has received answers.
fn pair() -> (Net, Probe, Probe) {
    let net = Net::new(Shape::Namespaces, 2);
    let server = net.serve(1, "udp", Family::V4);
    let mut asker = net.talk("ask", ("udp", Family::V4), (0, 1), ASK);
    await_more(&mut asker, What::Answered, 3, 0);
    (net, server, asker)
}

/// Changes a rule of the mangle table, with `-I`, `-A` or `-D`.
fn mangle(space: &Namespace, flavour: &str, rule: &str) {
    let args = format!("-t mangle {rule}");
    let args: Vec<&str> = args.split(' ').collect();
    space.run(&format!("iptables-{flavour}"), &args).expect("iptables runs");
}

#[track_caller]
fn must_be_undecided(ending: &Ending, why: &str) {
    assert_eq!(ending.code, 2, "{ending}");
    let reason = ending.json["why"].as_str().unwrap_or_default();
    assert!(reason.contains(why), "{why} is not in {reason:?}\n{ending}");
}

#[test]
fn an_accept_before_ours_is_reported_with_its_moment() {
    for flavour in FLAVOURS {
        let (net, _server, mut asker) = pair();
        let mut raftq = Raftq::attach(&net, CUT, &["--json", "--iptables", flavour]);
        await_more(&mut asker, What::TimedOut, 3, now_us());
        for i in [0, 1] {
            mangle(net.node(i), flavour, "-I INPUT -j ACCEPT");
        }
        await_more(&mut asker, What::Answered, 3, now_us());
        let line = raftq.await_line("another program's rule `-j ACCEPT` was found before raftq's");
        assert!(line.contains(" s after the start "), "{line}");
        for i in [0, 1] {
            mangle(net.node(i), flavour, "-D INPUT -j ACCEPT");
        }
        must_be_undecided(&raftq.interrupt(), "`-j ACCEPT`");
    }
}

#[test]
fn one_that_comes_in_the_last_moment_is_found_at_the_end() {
    let (net, _server, mut asker) = pair();
    // When raftq ends, it leaves the other program's rule in place.
    let mut raftq = Raftq::start_with(&net.cluster(), Vec::new(), None, CUT, &["--json"]);
    raftq.await_line("attached to ");
    await_more(&mut asker, What::TimedOut, 3, now_us());
    // In a separate chain, as other programs do it.
    for rule in ["-N USER", "-A USER -p udp -j ACCEPT", "-I INPUT -j USER"] {
        mangle(net.node(1), "nft", rule);
    }
    must_be_undecided(&raftq.interrupt(), "`-j USER`");
}

#[test]
fn a_rule_from_before_matters_once_it_takes_packets() {
    for flavour in FLAVOURS {
        let (net, _server, mut asker) = pair();
        let rule = "INPUT -p udp -m udp --dport 7000 -j ACCEPT";
        mangle(net.node(1), flavour, &format!("-A {rule}"));
        let mut raftq = Raftq::attach(&net, NOTHING, &["--json", "--iptables", flavour]);
        await_more(&mut asker, What::Answered, 3, now_us());
        raftq.await_line("which comes before raftq's in netns");
        must_be_undecided(&raftq.interrupt(), "--dport 7000");
        mangle(net.node(1), flavour, &format!("-D {rule}"));

        // The rule may match any other traffic.
        let rule = "INPUT -p udp -m udp --dport 53 -j ACCEPT";
        mangle(net.node(1), flavour, &format!("-A {rule}"));
        let raftq = Raftq::attach(&net, NOTHING, &["--json", "--iptables", flavour]);
        await_more(&mut asker, What::Answered, 3, now_us());
        raftq.interrupt().must_be_clean(0);
    }
}

#[test]
fn a_deleted_namespace_is_reported() {
    let net = Net::new(Shape::Namespaces, 3);
    let watched = vec![net.node(0), net.node(1)];
    let args = ["--json", "--for", "60s"];
    let mut raftq = Raftq::start_with(&net.cluster(), watched, None, NOTHING, &args);
    raftq.await_line("attached to ");
    let name = net.node(2).name();
    let deleted = std::process::Command::new("ip").args(["netns", "del", name]).status();
    assert!(deleted.expect("ip runs").success());
    raftq.await_line(&format!("n3, whose netns {name} was deleted"));
    must_be_undecided(&raftq.interrupt(), "was deleted");
}

#[test]
fn a_bridge_that_stops_to_show_its_packets_is_reported() {
    let net = Net::new(Shape::Bridge, 2);
    let setting = |value: &str| {
        let set = format!("net.bridge.bridge-nf-call-iptables={value}");
        net.outside().run("sysctl", &["-qw", &set]).expect("sysctl runs");
    };
    setting("1");
    let mut raftq = Raftq::attach(&net, NOTHING, &["--json"]);
    setting("0");
    raftq.await_line("bridge-nf-call-iptables is 0");
    must_be_undecided(&raftq.interrupt(), "bridge-nf-call-iptables");
}

/// `tcpdump -i br0` makes a bridge promiscuous.
#[test]
fn new_connections_cross_a_promiscuous_bridge_with_conntrack() {
    let net = Net::new(Shape::Bridge, 2);
    let _server = net.serve(1, "tcp", Family::V4);
    let hub = net.outside();
    let tracked = "-A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT";
    hub.run("iptables", &tracked.split(' ').collect::<Vec<_>>()).expect("a rule");
    let raftq = Raftq::attach(&net, NOTHING, &["--json"]);
    for promiscuous in ["on", "off"] {
        hub.run("ip", &["link", "set", "br0", "promisc", promiscuous]).expect("ip runs");
        let mut asker = net.talk("ask", ("tcp", Family::V4), (0, 1), ASK);
        await_more(&mut asker, What::Answered, 3, 0);
    }
    raftq.interrupt().must_be_clean(0);
}

/// A bridge floods packets for an address that it has not learnt to all ports.
#[test]
fn a_bridge_that_floods_has_each_packet_judged_once() {
    let net = Net::new(Shape::Bridge, 4);
    let _server = net.serve(1, "udp", Family::V4);
    let hub = net.outside();
    for port in 1..=4 {
        let set = format!("link set p{port} type bridge_slave learning off");
        hub.run("ip", &set.split(' ').collect::<Vec<_>>()).expect("ip runs");
    }
    hub.run("ip", &["link", "set", "br0", "type", "bridge", "fdb_flush"]).expect("ip runs");
    let raftq = Raftq::attach(&net, NOTHING, &["--json"]);
    let asker = net.talk("ask", ("udp", Family::V4), (0, 1), "--count 50 --every 1ms");
    asker.finish(network::LIMIT).expect("it asks");
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    assert_eq!(ending.total("packets"), 100, "{ending}");
}

/// Sends 20 datagrams to a second node, where raftq holds each for 2 s, and runs the `meanwhile`
/// commands there while all are held. Returns the result of raftq after `arrive` datagrams have
/// arrived.
fn held_in(meanwhile: &[&str], arrive: usize) -> Ending {
    let net = Net::new(Shape::Namespaces, 2);
    let at = net.peer(1, Family::V4);
    let mut sink = Probe::listen(net.node(1), "sink", "udp", at).expect("it listens");
    let late = "rules: [{ name: late, from: n1, to: n2, do: { delay: 2s } }]\n";
    let raftq = Raftq::attach(&net, late, &["--json"]);
    let _sender = net.send(Family::V4, (0, 1), "--every 1ms --count 20");
    await_held(net.node(1), 20);
    for command in meanwhile {
        net.node(1).run("nft", &[command]).expect("nft runs");
    }
    await_more(&mut sink, What::Got, arrive, 0);
    // One test has already removed it.
    let _ = net.node(1).run("nft", &["delete table inet other"]);
    raftq.interrupt()
}

/// Waits until this number of packets wait for a verdict in a namespace.
fn await_held(space: &Namespace, packets: u64) {
    let held = || {
        let queues = space.run("cat", &["/proc/net/netfilter/nfnetlink_queue"]).expect("queues");
        let queues = String::from_utf8_lossy(&queues.stdout).into_owned();
        let waiting = |line: &str| line.split_whitespace().nth(2)?.parse::<u64>().ok();
        (queues.lines().filter_map(waiting).sum::<u64>() >= packets).then_some(())
    };
    wait_for("packets to be held", network::LIMIT, network::STEP, held).expect("they are");
}

/// Its hook comes before raftq's.
const ANOTHER_TABLE: &str = "add table inet other; \
    add chain inet other c { type filter hook input priority -200; }";

/// As on a reload of firewalld: when a hook is removed, the kernel drops all packets in the queues.
#[test]
fn held_packets_that_go_with_another_table_count_as_lost() {
    let ending = held_in(&[ANOTHER_TABLE, "delete table inet other"], 0);
    must_be_undecided(&ending, "20 packets that raftq held were dropped by the kernel");
    assert_eq!(ending.total("lost"), 20, "{ending}");
}

#[test]
fn held_packets_are_judged_once_when_another_table_comes() {
    let ending = held_in(&[ANOTHER_TABLE], 20);
    ending.must_be_clean(0);
    assert_eq!(ending.of_rule("late", "acted"), 20, "{ending}");
    assert_eq!(ending.total("packets"), 20, "{ending}");
}

/// Peers that connect through a published port of the host, as containers may: their packets have
/// the node's address only after PREROUTING. They are cut, and counted without being queued.
#[test]
fn packets_through_a_published_port_are_those_of_their_nodes() {
    let net = Net::new(Shape::Bridge, 2);
    let _server = net.serve(1, "tcp", Family::V4);
    let publish = "-t nat -A PREROUTING -p tcp --dport 17000 -j DNAT --to-destination";
    let to = net.peer(1, Family::V4).to_string();
    let rule: Vec<&str> = publish.split(' ').chain([to.as_str()]).collect();
    net.outside().run("iptables", &rule).expect("a rule");
    net.outside().run("sysctl", &["-qw", "net.ipv4.ip_forward=1"]).expect("sysctl runs");
    let ask = || {
        let args = format!("ask tcp 10.77.0.254:17000 --redial {ASK}");
        Probe::start(net.node(0), &args.split(' ').collect::<Vec<_>>()).expect("it starts")
    };
    let mut asker = ask();
    await_more(&mut asker, What::Answered, 3, 0);
    for (from, to) in [("n1", "n2"), ("n2", "n1")] {
        let cut = format!("rules: [{{ name: cut, from: {from}, to: {to}, do: drop }}]\n");
        let raftq = Raftq::attach(&net, &cut, &["--json"]);
        await_more(&mut asker, What::Failed, 2, now_us());
        let ending = raftq.interrupt();
        ending.must_be_clean(0);
        assert!(ending.link(from, to, "dropped") > 0, "{ending}");
        asker = ask();
        await_more(&mut asker, What::Answered, 3, 0);
    }
    drop(asker);
    let raftq = Raftq::attach(&net, "rules: []\n", &["--json"]);
    let args = "ask tcp 10.77.0.254:17000 --count 40 --every 1ms --timeout 20s".split(' ');
    let mut asker = Probe::start(net.node(0), &args.collect::<Vec<_>>()).expect("it starts");
    await_more(&mut asker, What::Answered, 40, 0);
    asker.finish(LIMIT).expect("all is answered");
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    for (from, to) in [("n1", "n2"), ("n2", "n1")] {
        let packets = ending.link(from, to, "packets");
        // One for each question or answer, and some that open, acknowledge and close.
        assert!((40..=90).contains(&packets), "{ending}");
        assert_eq!(ending.link(from, to, "judged"), 0, "{ending}");
    }
}
