//! Nodes are seen, and rules and steps act.

use super::played;
use raftq_common::clock::wait_for;
use raftq_harness::netns::Bridged;
use raftq_harness::owner::Scratch;
use raftq_testkit::cli;
use raftq_testkit::experiment::{Ran, run_text};
use raftq_testkit::network::{Ending, Family, LIMIT, NOTHING, Net, Raftq, STEP, Shape};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

fn run_steps(steps: &str) -> Ran {
    let head = "cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 40 }
warm_up: 200ms
settle: 200ms
steps:";
    run_text(&format!("{head}{steps}"), &[])
}

/// Two nodes that listen at port 7000, of which n2 is declared with `port`. Each of `dialled` is a
/// node and the address at which it reaches the other one.
fn exchange(net: &Net, port: u16, dialled: &[(usize, SocketAddr)], args: &[&str]) -> Ending {
    let listeners = [0, 1].map(|i| {
        let listener = net.node(i).inside(|| TcpListener::bind(net.peer(i, Family::V4)));
        listener.expect("inside").expect("the port is free")
    });
    let [n1, n2] = [(0, 7000), (1, port)].map(|(i, port)| {
        format!("{{ at: '{}:{port}', netns: {} }}", Bridged::v4(i), net.node(i).name())
    });
    let cluster = format!("cluster: {{ nodes: {{ n1: {n1}, n2: {n2} }} }}");
    let mut raftq = Raftq::start_with(&cluster, Vec::new(), None, NOTHING, args);
    raftq.await_line("attached to ");
    let talk = |&(from, to): &(usize, SocketAddr)| {
        let client = net.node(from).inside(|| TcpStream::connect(to)).expect("inside");
        let (server, _) = listeners[1 - from].accept().expect("a connection");
        let mut ends = [client.expect("a connection"), server];
        for turn in 0..40 {
            ends[turn % 2].write_all(b"x").expect("it is sent");
            ends[1 - turn % 2].read_exact(&mut [0]).expect("it arrives");
        }
        ends
    };
    let _open: Vec<_> = dialled.iter().map(talk).collect();
    raftq.interrupt()
}

#[test]
fn a_cut_of_a_node_with_a_wrong_port_names_both() {
    let (code, said) = played("wrong_port.py", &[]);
    assert_eq!(code, 2, "{said}");
    assert!(said.contains("`isolate` never matched") && said.contains("no packet of n3"), "{said}");
}

#[test]
fn a_wrong_port_is_found_although_its_node_dials_the_others() {
    for args in [&[][..], &["--inline"]] {
        let net = Net::new(Shape::Namespaces, 2);
        let both = [0, 1].map(|i| (i, net.peer(1 - i, Family::V4)));
        let ending = exchange(&net, 7001, &both, args);
        assert_eq!(ending.code, 2, "{ending}");
        let words = "no packet was seen at port 7001 of n2, whose peers connect to port 7000";
        assert!(ending.stderr.contains(words), "{ending}");
        let never_dialled = exchange(&net, 7000, &both[1..], args);
        assert_eq!(never_dialled.code, 0, "{never_dialled}");
    }
}

#[test]
fn acknowledgements_on_a_closed_connection_do_not_show_its_node() {
    for args in [&[][..], &["--inline"]] {
        let net = Net::new(Shape::Namespaces, 2);
        let [_running, ending] = [0, 1].map(|i| {
            let listener = net.node(i).inside(|| TcpListener::bind(net.peer(i, Family::V4)));
            listener.expect("inside").expect("the port is free")
        });
        let client = net.node(0).inside(|| TcpStream::connect(net.peer(1, Family::V4)));
        let mut client = client.expect("inside").expect("a connection");
        drop((ending.accept().expect("a connection"), ending));
        assert_eq!(client.read(&mut [0]).expect("it is closed"), 0);
        let cluster = net.cluster().replace("  optional: any\n", "");
        let mut raftq = Raftq::start_with(&cluster, Vec::new(), None, NOTHING, args);
        raftq.await_line("attached to ");
        drop(client);
        let is_closed = || {
            let open = net.node(0).run("ss", &["-Htn", "state", "last-ack"]).expect("ss");
            open.stdout.is_empty().then_some(())
        };
        wait_for("the acknowledgement of the FIN", LIMIT, STEP, is_closed).expect("it is sent");
        let ending = raftq.interrupt();
        assert!(ending.code == 2 && ending.stderr.contains("n2 is down"), "{ending}");
    }
}

#[test]
fn an_unlisted_member_is_found_although_its_source_port_is_that_of_a_node() {
    let net = Net::new(Shape::Namespaces, 3);
    let (peer, one_port) =
        (|i| net.peer(i, Family::V4), "net.ipv4.ip_local_port_range=40000 40000");
    let listeners = [0, 1, 2].map(|i| {
        net.node(i).run("sysctl", &["-qw", one_port]).expect("sysctl runs");
        net.node(i).inside(|| TcpListener::bind(peer(i))).expect("inside").expect("a port")
    });
    let _open = [(0, 2), (2, 1)].map(|(from, to)| {
        let client = net.node(from).inside(|| TcpStream::connect(peer(to))).expect("inside");
        (client.expect("a connection"), listeners[to].accept().expect("a connection"))
    });
    let [n1, n2] =
        [0, 1].map(|i| format!("{{ at: '{}', netns: {} }}", peer(i), net.node(i).name()));
    let cluster = format!("cluster: {{ nodes: {{ n1: {n1}, n2: {n2} }} }}");
    let mut raftq = Raftq::start_with(&cluster, Vec::new(), None, NOTHING, &[]);
    raftq.await_line("attached to ");
    let ending = raftq.interrupt();
    assert!(ending.stderr.contains(&format!("{}, which looks like a member", peer(2))), "{ending}");
}

#[test]
fn responses_from_a_translated_address_are_missed() {
    for args in [&[][..], &["--inline"]] {
        let net = Net::new(Shape::Namespaces, 2);
        let dialled = [0, 1].map(|i| {
            // The bridge translates, as it does for a Service.
            let (real, port) = (net.peer(1 - i, Family::V4), 7100 + i as u16);
            let rule = format!("-t nat -A PREROUTING -p tcp --dport {port} -j DNAT --to {real}");
            let rule: Vec<&str> = rule.split(' ').collect();
            net.outside().run("iptables", &rule).expect("a rule");
            (i, SocketAddr::new(real.ip(), port))
        });
        let ending = exchange(&net, 7000, &dialled, args);
        assert_eq!(ending.code, 2, "{ending}");
        assert!(ending.stderr.contains("if n1 dials a translated address"), "{ending}");
    }
}

#[test]
fn responses_from_a_known_translated_address_are_delayed() {
    let net = Net::new(Shape::Namespaces, 2);
    let real = net.peer(1, Family::V4);
    let service = SocketAddr::new(real.ip(), 7100);
    let rule = format!("-t nat -A PREROUTING -p tcp --dport 7100 -j DNAT --to {real}");
    net.outside().run("iptables", &rule.split(' ').collect::<Vec<_>>()).expect("a rule");
    let _idle = net.node(0).inside(|| TcpListener::bind(net.peer(0, Family::V4)));
    let listener = net.node(1).inside(|| TcpListener::bind(real)).expect("inside").expect("a port");
    let client = net.node(0).inside(|| TcpStream::connect(service)).expect("inside");
    let mut ends = [client.expect("a connection"), listener.accept().expect("a connection").0];
    let text = net.cluster().replace("  optional: any\n", "");
    let rules = "rules: [{ name: slow, from: n2, to: n1, do: { delay: 50ms } }]";
    let mut raftq = Raftq::start_with(&text, Vec::new(), Some(net.outside()), rules, &[]);
    raftq.await_line("\"slow\" active");
    let began = raftq_common::clock::now();
    for turn in 0..20 {
        ends[turn % 2].write_all(b"x").expect("it is sent");
        ends[1 - turn % 2].read_exact(&mut [0]).expect("it arrives");
    }
    assert!(raftq_common::clock::since(began).as_millis() >= 500);
    let ending = raftq.interrupt();
    assert_eq!(ending.code, 0, "{ending}");
}

#[test]
fn a_short_test_waits_for_its_evidence() {
    for (sides, expected) in [(&[][..], 0), (&["n1", "n2"], 0), (&["n2", "n3"], 2)] {
        let (code, said) = played("short.py", sides);
        assert_eq!(code, expected, "{sides:?}: {said}");
        assert_eq!(said.contains("`r` never matched"), expected == 2, "{said}");
        assert!(!said.contains("no invariant was checked"), "{said}");
    }
}

#[test]
fn a_proto_file_of_a_test_is_relative_to_the_working_directory() {
    let (code, said) = played("relative.py", &[]);
    assert_eq!(code, 0, "{said}");
}

#[test]
fn an_awaited_packet_is_late_although_the_next_step_kills_its_sender() {
    let ran = run_steps(
        "
  - { until: { from: leader, message: append_entries, entries: '>0' } }
  - { name: old, from: sender, to: receiver, where: { first: 1 }, do: late }
  - { node: sender, do: kill, until: leader_elected }
  - heal",
    );
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert_eq!(ran.summary()["network"]["rules"][0]["acted"], 1, "{}", ran.said());
}

#[test]
fn each_step_has_to_act_unless_it_is_optional() {
    let steps = "
  - { do: { delay: 2ms }, until: commit }
  - { name: no time, between: [leader, rest], do: cut }
  - { name: allowed, between: [leader, rest], do: cut, optional: true }
  - heal";
    let ran = run_steps(steps);
    assert_eq!(ran.code, Some(3), "{}", ran.said());
    assert!(ran.stderr.contains("this step ends before it can meet a packet"), "{}", ran.said());
    let gaps = ran.summary()["gaps"].to_string();
    assert!(gaps.contains("`no time` acted on no packet") && !gaps.contains("allowed"), "{gaps}");
    let ran = run_steps(&format!("{steps}\noptional_steps: true"));
    assert_eq!(ran.code, Some(0), "{}", ran.said());
}

#[test]
fn a_member_that_is_not_named_is_a_gap() {
    let (code, said) = played("forgotten.py", &[]);
    assert!(code == 2 && said.contains("add each member to `cluster.nodes`"), "{code}: {said}");
}

#[test]
fn a_member_that_is_only_dialled_has_to_be_named_too() {
    let (code, said) = played("only_dialled.py", &[]);
    assert!(code == 2 && said.contains("127.0.0.1:7003, which looks like"), "{code}: {said}");
    let (code, said) = played("only_dialled.py", &["control"]);
    assert_eq!(code, 0, "{said}");
}

#[test]
fn no_output_overwrites_the_rule_file() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let path = directory.path().join("rules.yaml").display().to_string();
    let text = "{ cluster: { nodes: { a: '127.0.0.1:1' } }, rules: [] }";
    std::fs::write(&path, text).expect("a file");
    let (code, _, said) = cli::raftq(&["--rules", &path, "--for=1ms", "--trace", &path]);
    assert_eq!(code, Some(4), "{said}");
    assert_eq!(std::fs::read_to_string(&path).expect("a file"), text);
}
