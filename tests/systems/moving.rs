//! Nodes that leave their addresses, and strangers that take them: raftq acts on no wrong node, and
//! the result is undecided if a node may have escaped a rule.

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::netns::Namespace;
use raftq_testkit::fleet::Fleet;
use raftq_testkit::network::{Ending, Family, LIMIT, Net, Raftq, STEP, Shape};
use raftq_testkit::probe::Probe;
use raftq_testkit::sockets::pair_at;
use raftq_testkit::switching::{ASK, UDP, must_be_cut, must_be_healed, must_switch, socket};
use serde_json::json;
use std::net::TcpListener;

/// Optional, so that the exit code does not depend on traffic.
const CUT: &str = "rules: [{ name: cut, between: [n3, rest], do: drop, optional: true }]\n";
const APART: [Shape; 2] = [Shape::Namespaces, Shape::Bridge];

/// Changes addresses of `eth0`, such as `del 3, add 33` for 10.77.0.3 and 10.77.0.33.
fn readdress(space: &Namespace, changes: &str) {
    for change in changes.split(", ") {
        let (verb, host) = change.split_once(' ').expect("a verb and a number");
        let address = format!("10.77.0.{host}/24");
        space.run("ip", &["addr", verb, &address, "dev", "eth0"]).expect("ip does it");
    }
}

fn cut(net: &Net) -> Raftq<'_> {
    let mut raftq = Raftq::attach(net, CUT, &["--json"]);
    raftq.await_active("cut");
    raftq
}

fn must_be_undecided(ending: &Ending, words: &str) {
    assert_eq!(ending.code, 2, "{ending}");
    let why = ending.json["why"].as_str().unwrap_or_default();
    assert!(why.contains(" s after the start n3 ") && why.contains(words), "{words}\n{ending}");
    assert!(ending.stderr.contains(words), "{ending}");
}

#[test]
fn a_node_that_leaves_its_address_during_its_cut_makes_it_undecided() {
    for shape in APART {
        for (changes, words) in
            [("del 3, add 33", "had the address 10.77.0.33"), ("del 3", "did not come back")]
        {
            let net = Net::new(shape, 3);
            let raftq = cut(&net);
            readdress(net.node(2), changes);
            let ending = raftq.interrupt();
            must_be_undecided(&ending, "left its address 10.77.0.3");
            must_be_undecided(&ending, words);
        }
    }
}

#[test]
fn an_absence_between_two_looks_is_noticed() {
    for shape in APART {
        let net = Net::new(shape, 3);
        let raftq = cut(&net);
        let script = raftq.file("script");
        let lines = ["del 10.77.0.3", "add 10.77.0.33", "del 10.77.0.33", "add 10.77.0.3"];
        std::fs::write(&script, lines.map(|line| format!("addr {line}/24 dev eth0\n")).concat())
            .expect("a file");
        net.node(2).run("ip", &["-batch", script.to_str().expect("UTF-8")]).expect("ip does it");
        must_be_undecided(&raftq.interrupt(), "had the address 10.77.0.33");
    }
}

#[test]
fn a_node_that_no_rule_concerns_may_leave() {
    let rules = "rules: [{ name: cut, between: [n1, n2], do: drop, optional: true }]\n";
    for shape in APART {
        let net = Net::new(shape, 3);
        let mut raftq = Raftq::attach(&net, rules, &["--json"]);
        raftq.await_active("cut");
        readdress(net.node(2), "del 3, add 33");
        let ending = raftq.interrupt();
        assert_eq!(ending.code, 0, "{ending}");
        assert!(ending.stderr.contains("n3 left its address 10.77.0.3"), "{ending}");
    }
}

#[test]
fn after_a_swap_the_other_node_is_neither_cut_nor_killed() {
    let rules = "rules:\n  - { name: cut, between: [n3, rest], do: drop, optional: true }\n  \
                 - { name: end, node: n3, do: kill, at: switch }\n";
    for shape in APART {
        let net = Net::new(shape, 3);
        let any = "0.0.0.0:7000".parse().expect("an address");
        let listen = |i| Probe::listen(net.node(i), "serve", "udp", any).expect("it listens");
        let [_n1, mut n2, mut n3] = [0, 1, 2].map(listen);
        let mut raftq = Raftq::attach(&net, rules, &["--json", "--allow-process-faults"]);
        raftq.await_active("cut");
        let mut asker = net.talk("ask", UDP, (0, 2), ASK);
        must_be_cut(&mut asker);
        readdress(net.node(1), "del 2");
        readdress(net.node(2), "del 3, add 2");
        readdress(net.node(1), "add 3");
        net.node(0).run("ip", &["neigh", "flush", "all"]).expect("ip does it");
        raftq.await_line("no longer act on the former address of n3");
        // The second node answers at the address of the third.
        must_be_healed(&mut asker);
        must_switch(&socket(&raftq), "end", &json!({ "switch": "on" }));
        n3.process().wait(LIMIT).expect("it was killed");
        assert_eq!(n2.process().ended(), None, "{shape:?}");
        let ending = raftq.interrupt();
        assert_eq!(ending.code, 2, "{ending}");
        assert!(ending.stderr.contains("n3 left its address 10.77.0.3"), "{ending}");
    }
}

#[test]
fn a_restart_is_harmless_unless_the_node_uses_a_second_address() {
    for (address, is_harmless) in [("10.77.0.3:7000", true), ("10.77.0.33:7000", false)] {
        let net = Net::new(Shape::Namespaces, 3);
        let bind = |at: &str| net.node(2).inside(|| TcpListener::bind(at)).expect("inside");
        let first = bind("10.77.0.3:7000").expect("the port is free");
        let raftq = cut(&net);
        drop(first);
        readdress(net.node(2), "add 33");
        let second = bind(address).expect("the port is free");
        if is_harmless {
            raftq.interrupt().must_be_clean(0);
        } else {
            let _passed = pair_at(&net, 0, &second);
            must_be_undecided(&raftq.interrupt(), "10.77.0.33");
        }
    }
}

#[test]
fn an_agent_reports_a_node_that_leaves_its_address() {
    let fleet = Fleet::new(3);
    // The node has a second address, so that its agent keeps its connection.
    let node = fleet.net.node(2);
    node.run("ip", &["addr", "add", "10.78.0.3/32", "dev", "eth0"]).expect("ip does it");
    let cluster = fleet.cluster(7000).replace("10.77.0.3", "10.78.0.3");
    let mut raftq = fleet.control(&cluster, CUT, &["--json"]);
    raftq.await_active("cut");
    node.run("ip", &["addr", "del", "10.78.0.3/32", "dev", "eth0"]).expect("ip does it");
    raftq.await_line("n3 left its address 10.78.0.3");
    must_be_undecided(&raftq.interrupt(), "left its address 10.78.0.3");
}

#[test]
fn a_run_ends_after_its_last_kill() {
    for when in ["at: 200ms", "from: n2, to: n1"] {
        let net = Net::new(Shape::Namespaces, 2);
        let mut n1 = net.serve(0, "udp", Family::V4);
        let _asker = net.talk("ask", UDP, (1, 0), ASK);
        let rules = format!("rules: [{{ name: end, node: n1, do: kill, {when} }}]\n");
        let ending = Raftq::attach(&net, &rules, &["--allow-process-faults"]).end();
        assert_eq!(ending.code, 0, "{ending}");
        let ended = wait_for("n1 to end", LIMIT, STEP, || n1.process().ended()).expect("it ends");
        let signal = std::os::unix::process::ExitStatusExt::signal(&ended);
        assert_eq!(signal, Some(Signal::SIGKILL as i32), "{ending}");
    }
}
