//! Delays, measured by requests and numbered datagrams: as long as specified on the matching links,
//! none on the others, in order unless `order: free` is set. Each length is compared with
//! undisturbed links of the same run. It is that of the shortest round trip, since waiting for a
//! CPU only adds time; `make bench` measures how late packets are.

use raftq_common::clock::wait_for;
use raftq_testkit::network::{
    Family, LIMIT, NOTHING, Net, Raftq, STEP, Shape, await_more, between, now_us,
};
use raftq_testkit::probe::{Probe, What, numbers};

/// The number of exchanges of a measurement.
const MANY: usize = 40;

/// What the rules add to one direction.
const DELAY_US: i64 = 20_000;

/// n2 and n3 answer, n1 and n4 send requests; every other pair has a link without traffic.
const LINKS: [(usize, usize); 4] = [(0, 1), (0, 2), (3, 1), (3, 2)];

/// A client, and the link that it measures.
struct Meter {
    asker: Probe,
    link: (usize, usize),
    wire: (&'static str, Family),
}

/// The round trips of many requests, in µs.
#[derive(Debug)]
struct Trips {
    shortest: i64,
    median: i64,
}

impl Meter {
    /// Measures the requests that are sent after `from_us`.
    fn trips(&mut self, from_us: u64) -> Trips {
        let events = await_more(&mut self.asker, What::Answered, MANY + 1, from_us);
        let answered = events.iter().filter(|e| e.what == What::Answered && e.at_us > from_us);
        // The first request may have been sent before.
        let mut trips: Vec<i64> =
            answered.skip(1).filter_map(|e| e.us).map(u64::cast_signed).collect();
        trips.sort_unstable();
        Trips { shortest: trips[0], median: trips[trips.len() / 2] }
    }
}

/// Measures all links at the same time.
fn measure(meters: &mut [Meter]) -> Vec<Trips> {
    let from_us = now_us();
    meters.iter_mut().map(|meter| meter.trips(from_us)).collect()
}

/// Measures again: the link from n1 to n2 must be `added_us` slower than without a rule, and than
/// its neighbour now; the others must be as fast as before.
fn adds(meters: &mut [Meter], before: &[Trips], added_us: i64, what: &str) {
    let during = measure(meters);
    for (i, Meter { link, wire, .. }) in meters.iter().enumerate() {
        let (now, before) = (&during[i], &before[i]);
        let text = format!("{what}: {wire:?} {link:?}: {now:?}, before {before:?}");
        let more = now.shortest - before.shortest;
        if *link == (0, 1) {
            assert!(now.shortest >= added_us, "no packet is early: {text}");
            assert!((more - added_us).abs() <= 2_000, "{text}");
            // The undisturbed link of the same client is the next one in the list.
            let beside = now.shortest - during[i + 1].shortest;
            assert!((beside - added_us).abs() <= 2_000, "{text}, beside {:?}", during[i + 1]);
        } else {
            assert!(more.abs() <= 1_000, "{text}");
        }
        assert!(now.median - now.shortest < DELAY_US / 2, "most are not delayed again: {text}");
    }
}

fn delays(shape: Shape, args: &[&str]) {
    let net = Net::new(shape, 4);
    let mut wires = Vec::new();
    for family in net.families() {
        wires.extend([("tcp", *family), ("udp", *family)]);
    }
    let _servers: Vec<Probe> = wires
        .iter()
        .flat_map(|(transport, family)| [1, 2].map(|i| net.serve(i, transport, *family)))
        .collect();
    let mut meters: Vec<Meter> = Vec::new();
    for wire in wires {
        for link in LINKS {
            // With one period, the same clients would wait for each other in every exchange.
            let args = format!("--count 6000 --every {}ms", 47 + meters.len());
            meters.push(Meter { asker: net.talk("ask", wire, link, &args), link, wire });
        }
    }
    let both = "rules: [{ name: both, between: [n1, n2], do: { delay: 20ms } }]\n";
    let mut raftq = Raftq::attach(&net, NOTHING, &[args, &["--json"]].concat());
    let before = measure(&mut meters);
    raftq.reload(both);
    adds(&mut meters, &before, 2 * DELAY_US, "both ways");
    let one = "rules: [{ name: one, from: n1, to: n2, do: { delay: 20ms } }]\n";
    raftq.reload(one);
    adds(&mut meters, &before, DELAY_US, "one way");
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    assert_eq!(ending.of_rule("one", "matched"), ending.of_rule("one", "acted"), "{ending}");
    assert!(ending.link("n1", "n2", "delayed") > ending.link("n2", "n1", "delayed"), "{ending}");
    assert!(ending.link("n2", "n1", "delayed") > 0, "{ending}");
    for (from, to) in [("n1", "n3"), ("n3", "n1"), ("n4", "n2"), ("n2", "n4"), ("n4", "n3")] {
        assert!(ending.link(from, to, "packets") > 0, "{from} {to}\n{ending}");
        assert_eq!(ending.link(from, to, "delayed"), 0, "{from} {to}\n{ending}");
    }
    assert!(ending.total("held_most") > 0, "{ending}");
}

#[test]
fn a_delay_is_as_long_as_asked_in_namespaces() {
    delays(Shape::Namespaces, &[]);
}

#[test]
fn a_delay_is_as_long_as_asked_in_namespaces_by_the_nfq_crate() {
    delays(Shape::Namespaces, &["--queue", "nfq"]);
}

#[test]
fn a_delay_is_as_long_as_asked_behind_a_bridge() {
    delays(Shape::Bridge, &[]);
}

#[test]
fn a_delay_is_as_long_as_asked_on_loopback() {
    delays(Shape::Ports, &[]);
}

/// Jitter of at least half the delay would reorder datagrams that are sent a millisecond apart.
fn jitter(shape: Shape, family: Family) {
    let net = Net::new(shape, 2);
    let all: Vec<u32> = (0..300).collect();
    let mut orders = Vec::new();
    let delay = |order: &str| {
        format!(
            "rules: [{{ name: shaky, from: n1, to: n2, \
             do: {{ delay: {{ by: 20ms, jitter: 15ms, order: {order} }} }} }}]\n"
        )
    };
    let mut raftq = Raftq::attach(&net, &delay("flow"), &["--json"]);
    for order in ["flow", "free"] {
        raftq.reload(&delay(order));
        let at = net.peer(1, family);
        let mut sink = Probe::listen(net.node(1), "sink", "udp", at).expect("it listens");
        let send = net.talk("send", ("udp", family), (0, 1), "--count 300 --every 1ms");
        send.finish(LIMIT).expect("it sends");
        let got = await_more(&mut sink, What::Got, all.len(), 0);
        let numbers = numbers(&got, What::Got);
        let mut sorted = numbers.clone();
        sorted.sort_unstable();
        assert_eq!(sorted, all, "{order}: each arrives once");
        orders.push(numbers);
        // The port is free only after this.
        drop(sink);
    }
    assert_eq!(orders[0], all, "a flow keeps its order");
    assert_ne!(orders[1], all, "unless the rule says otherwise");
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    assert_eq!(ending.of_rule("shaky", "acted"), 600, "{ending}");
    assert_eq!(ending.link("n1", "n2", "delayed"), 600, "{ending}");
}

#[test]
fn jitter_keeps_a_flows_order_in_namespaces() {
    jitter(Shape::Namespaces, Family::V4);
}

#[test]
fn jitter_keeps_a_flows_order_on_loopback() {
    jitter(Shape::Ports, Family::V6);
}

/// A packet that a rule held when it ended keeps its due time, and later packets do not overtake
/// it.
#[test]
fn the_end_of_a_delay_leaves_what_is_held_to_its_time() {
    let net = Net::new(Shape::Namespaces, 2);
    let at = net.peer(1, Family::V4);
    let mut sink = Probe::listen(net.node(1), "sink", "udp", at).expect("it listens");
    let rules = "rules: [{ name: late, from: n1, to: n2, do: { delay: 2s }, for: 1s }]\n";
    let mut raftq = Raftq::attach(&net, rules, &["--json"]);
    let args = "--count 100 --every 20ms";
    let due_us = now_us() + 2_000_000;
    let _sender = net.talk("send", ("udp", Family::V4), (0, 1), args);
    raftq.await_ended("late");
    let ending = raftq.end();
    assert!(
        wait_for("the sink", LIMIT, STEP, || {
            let got = numbers(&sink.events(), What::Got);
            (got.len() == 100).then_some(got)
        })
        .is_ok_and(|got| got == (0..100).collect::<Vec<_>>())
    );
    let got = await_more(&mut sink, What::Got, 100, 0);
    assert_eq!(between(&got, What::Got, 0, due_us), Vec::<u32>::new(), "nothing was due yet");
    ending.must_be_clean(0);
    assert!(ending.of_rule("late", "acted") > 10, "{ending}");
    assert!(ending.link("n1", "n2", "delayed") > ending.of_rule("late", "acted"), "{ending}");
}
