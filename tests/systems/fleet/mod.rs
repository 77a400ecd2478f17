//! One raftq controls nodes on several hosts.

mod failures;
mod hunts;
mod limits;
mod logins;
mod old_sockets;
mod orders;
mod ports;
mod running;
mod runs;
mod setup;
mod shipped;

use raftq_common::clock::wait_for;
use raftq_harness::netns::Bridged;
use raftq_harness::process::Process;
use raftq_testkit::api::call;
use raftq_testkit::fleet::{Fleet, Host};
use raftq_testkit::network::{Ending, Family, LIMIT, Net, STEP};
use raftq_testkit::probe::Probe;
use raftq_testkit::switching::{ASK, must_be_cut, must_be_healed, must_switch, socket};
use serde_json::{Value, json};
use std::fs;

const UDP: (&str, Family) = ("udp", Family::V4);

/// Asks node `to` from node `from`, again and again.
fn asker(net: &Net, from: usize, to: usize) -> Probe {
    net.talk("ask", UDP, (from, to), ASK)
}

#[test]
fn a_cut_acts_on_every_host_that_it_concerns() {
    let fleet = Fleet::new(3);
    let _servers: Vec<Probe> = (0..3).map(|i| fleet.net.serve(i, "udp", Family::V4)).collect();
    let mut out = asker(&fleet.net, 0, 1);
    let mut back = asker(&fleet.net, 2, 0);
    let mut others = asker(&fleet.net, 1, 2);
    must_be_healed(&mut out);
    let rules =
        "rules: [{ name: cut n1 off, between: [n1, rest], do: drop, at: 500ms, for: 2s }]\n";
    let mut raftq = fleet.control(&fleet.cluster(7000), rules, &["--json"]);
    raftq.await_active("cut n1 off");
    must_be_cut(&mut out);
    must_be_cut(&mut back);
    must_be_healed(&mut others);
    raftq.await_ended("cut n1 off");
    must_be_healed(&mut out);
    must_be_healed(&mut back);
    let ended = raftq.end();
    ended.must_be_clean(0);
    assert_eq!(ended.of_rule("cut n1 off", "activations"), 1, "{ended}");
    assert!(ended.link("n1", "n2", "dropped") > 3, "{ended}");
    assert!(ended.link("n3", "n1", "dropped") > 3, "{ended}");
    assert_eq!(ended.link("n2", "n3", "dropped"), 0, "{ended}");
    assert!(ended.link("n2", "n3", "packets") > 10, "observed, and not queued: {ended}");
}

/// A cluster of etcd whose nodes are on these hosts.
struct Etcd {
    nodes: Vec<Process>,
}

impl Etcd {
    fn start(fleet: &Fleet) -> Self {
        Self::start_with(fleet, &[])
    }

    /// The same with more arguments for each node.
    fn start_with(fleet: &Fleet, more: &[&str]) -> Self {
        let url = |i: usize, port: u16| format!("http://{}:{port}", Bridged::v4(i));
        let all = (0..fleet.hosts.len()).map(|i| format!("n{}={}", i + 1, url(i, 2380)));
        let all = all.collect::<Vec<_>>().join(",");
        let start = |(i, host): (usize, &Host)| {
            let data = "/dev/shm/etcd".to_owned();
            let program = concat!(env!("CARGO_MANIFEST_DIR"), "/.tools/etcd-3.5/etcd-3.5");
            let (peer, client, name) = (url(i, 2380), url(i, 2379), format!("n{}", i + 1));
            let args = [
                ("--name", &name),
                ("--data-dir", &data),
                ("--listen-peer-urls", &peer),
                ("--initial-advertise-peer-urls", &peer),
                ("--listen-client-urls", &client),
                ("--advertise-client-urls", &client),
                ("--initial-cluster", &all),
            ];
            let args = args.iter().flat_map(|(option, value)| [*option, value.as_str()]);
            let mut command: Vec<&str> = [program].into_iter().chain(args).collect();
            command.extend_from_slice(more);
            host.start("etcd", &command)
        };
        let nodes: Vec<Process> = fleet.hosts.iter().enumerate().map(start).collect();
        let serve =
            || nodes.iter().all(|node| node.stderr().contains("ready to serve")).then_some(());
        wait_for("etcd", LIMIT, STEP * 4, serve)
            .unwrap_or_else(|e| panic!("{e}\n{}", nodes[0].stderr()));
        Self { nodes }
    }
}

fn cluster(fleet: &Fleet) -> String {
    fleet.cluster(2380).replace("cluster:\n", "cluster:\n  protocol: etcd\n")
}

/// The node that a line names after this word.
fn named(line: &str, before: &str) -> String {
    let rest = line.split(before).nth(1).unwrap_or_else(|| panic!("no {before:?} in {line}"));
    rest.chars().take_while(|c| c.is_alphanumeric()).collect()
}

#[test]
fn the_leader_is_cut_off_paused_and_killed_on_whatever_host_it_is() {
    let fleet = Fleet::new(3);
    // An election has to fit into each fault, also after a split vote or a stall of the host.
    let _etcd = Etcd::start_with(&fleet, &raftq_testkit::etcd::QUICK);
    let rules = "rules:
  - { name: cut, between: [leader, rest], do: drop, at: 1s, for: 3s }
  - { name: pause, node: leader, do: pause, at: 5s, for: 3s }
  - { name: kill, node: leader, do: kill, at: 9s }
";
    let args = ["--json", "--allow-process-faults", "--for", "12s"];
    let mut raftq = fleet.control(&cluster(&fleet), rules, &args);
    let first = named(&raftq.await_line("\"cut\" bound"), "(");
    raftq.await_active("cut");
    let second = named(&raftq.await_line("\"pause\" pause"), "pause\" pause ");
    assert_ne!(first, second, "another node leads after the cut");
    raftq.await_line("\"pause\" over, resumed");
    let third = named(&raftq.await_line("\"kill\" kill"), "kill\" kill ");
    assert_ne!(second, third, "another node leads after the pause");
    let ended = raftq.end();
    ended.must_be_clean(0);
    assert!(ended.of_rule("cut", "acted") > 10, "{ended}");
    must_be_read(&ended);
}

/// Checks that the messages of all hosts were read, and are consistent.
fn must_be_read(ended: &Ending) {
    let wire = &ended.json["wire"];
    let read = &wire["coverage"];
    assert!(read["messages"].as_u64() > Some(30), "{wire}\n{ended}");
    assert_eq!(read["missed"], 0, "{wire}");
    // Streams that were open before and stay idle cannot be read, and are up to half of all.
    assert!(read["percent_of_time"].as_f64() > Some(40.0), "{wire}");
    let checked = wire["invariants"].as_array().expect("invariants");
    assert!(checked.iter().any(|one| one["verdict"] == "holds"), "{wire}");
    assert!(checked.iter().all(|one| one["verdict"] != "violated"), "{wire}");
}

#[test]
fn an_event_on_one_host_starts_a_rule_on_all() {
    let fleet = Fleet::new(3);
    let _etcd = Etcd::start(&fleet);
    let rules = "rules:
  - { name: kill, node: leader, do: kill, at: 500ms }
  - { name: cut, on: leader_elected, between: [leader, rest], do: drop, for: 3s }
";
    let args = ["--json", "--allow-process-faults"];
    let mut raftq = fleet.control(&cluster(&fleet), rules, &args);
    raftq.await_active("cut");
    raftq.await_line("\"cut\" active on all hosts");
    raftq.await_ended("cut");
    let ended = raftq.end();
    ended.must_be_clean(0);
    // In both directions: each host drops what arrives there.
    let links = ended.json["links"].as_array().expect("links");
    let dead = named(&ended.stderr, "kill\" kill ");
    let living = links.iter().filter(|link| link["from"] != *dead && link["to"] != *dead);
    let cut: Vec<_> = living.filter(|link| link["dropped"] != 0).collect();
    let both = |a: &Value| cut.iter().any(|b| a["from"] == b["to"] && a["to"] == b["from"]);
    assert!(!cut.is_empty() && cut.iter().all(|link| both(link)), "{cut:?}\n{ended}");
    must_be_read(&ended);
}

#[test]
fn a_group_that_an_event_needs_first_is_the_same_on_all_hosts() {
    let fleet = Fleet::new(3);
    let _etcd = Etcd::start(&fleet);
    let rules = "groups: { one: random follower }
rules:
  - { name: kill, node: leader, do: kill, at: 500ms }
  - { name: in, on: leader_elected, to: one, do: { delay: 1ms }, for: 1s }
  - { name: out, on: leader_elected, from: one, do: { delay: 1ms }, for: 1s, optional: true }
";
    let mut raftq = fleet.control(&cluster(&fleet), rules, &["--json", "--allow-process-faults"]);
    raftq.await_line("\"in\" active on all hosts");
    raftq.await_ended("in");
    let ended = raftq.end();
    ended.must_be_clean(0);
    let links = ended.json["links"].as_array().expect("links");
    let slow: Vec<_> = links.iter().filter(|link| link["delayed"] != 0).collect();
    let is_in_all = |node: &&str| slow.iter().all(|it| it["from"] == *node || it["to"] == *node);
    assert!(!slow.is_empty() && ["n1", "n2", "n3"].iter().any(is_in_all), "{slow:?}\n{ended}");
}

const CUT: &str = "rules: [{ name: cut, between: [n1, rest], do: drop }]\n";

/// Two hosts whose nodes ask each other.
fn pair() -> (Fleet, Probe, Probe) {
    let fleet = Fleet::new(2);
    let server = fleet.net.serve(1, "udp", Family::V4);
    let mut asker = asker(&fleet.net, 0, 1);
    must_be_healed(&mut asker);
    (fleet, server, asker)
}

#[test]
fn the_fleets_own_traffic_is_never_disturbed() {
    let fleet = Fleet::new(1);
    let cluster = "cluster: { nodes: { n1: \"10.77.0.254:4222\", n2: \"10.77.0.1:7000\" } }\n";
    let mut raftq = fleet.control(cluster, CUT, &[]);
    raftq.await_line("the rules would disturb raftq itself: 10.77.0.254:4222");
    assert_eq!(raftq.end().code, 4);
}

#[test]
fn a_packet_on_one_host_pauses_a_node_on_another() {
    let fleet = Fleet::new(3);
    let _etcd = Etcd::start(&fleet);
    let rules = "rules: [{ name: trip, from: n1, node: n1, do: pause, at: 1s, for: 1s }]\n";
    let mut raftq = fleet.control(&cluster(&fleet), rules, &["--json", "--allow-process-faults"]);
    raftq.await_line("silent on all hosts");
    let ended = raftq.end();
    ended.must_be_clean(0);
    assert_eq!(ended.stderr.matches("n1 pause done").count(), 1, "{ended}");
}

#[test]
fn view_metrics_capture_and_report_show_one_cluster() {
    let fleet = Fleet::new(2);
    let _etcd = Etcd::start(&fleet);
    let out = fleet.file("out");
    let rules = "rules: [{ name: slow, do: { delay: 5ms }, at: switch }]\n";
    let mut raftq =
        fleet.control(&cluster(&fleet), rules, &["--json", "--out", &out, "--for", "1h"]);
    raftq.await_line(" leads in term ");
    let socket = socket(&raftq);
    must_switch(&socket, "slow", &json!({ "switch": "on" }));
    let view = || call(&socket, "GET", "/v1/watch", None).1;
    let is_slow =
        |link: &Value| link["delayed"].as_u64() > Some(5) && link["round_trip"].is_object();
    let both =
        || (view()["links"].as_array()?.iter().filter(|it| is_slow(it)).count() == 2).then_some(());
    wait_for("both links", LIMIT, STEP * 20, both).unwrap_or_else(|e| panic!("{e}\n{}", view()));
    let ended = raftq.interrupt();
    ended.must_be_clean(0);
    for host in ended.json["hosts"].as_array().expect("hosts") {
        assert!(host["clock_error_ns"].as_u64() > Some(0) && host["adopted_within_ns"].is_u64());
    }
    let read = |name: &str| fs::read_to_string(format!("{out}/{name}")).expect(name);
    assert!(read("events.jsonl").contains("\"error_ns\""));
    assert!(raftq_testkit::experiment::wire_lines(out.as_ref()).contains("\"clock_error\""));
    assert!(read("report.html").contains("h2 (n2): times ±"));
    let pcap = format!("{out}/wire.pcapng");
    let fields = ["-nr", &pcap, "-Tfields", "-eframe.time_relative", "-eframe.interface_name"];
    let packets = fleet.net.outside().run("tshark", &fields).expect("Wireshark reads it").stdout;
    let packets = String::from_utf8(packets).expect("text");
    assert!(packets.contains("n1") && packets.contains("n2"), "{packets}");
    let time = |line: &str| line.split('\t').next()?.parse().ok();
    let times: Vec<f64> = packets.lines().filter_map(time).collect();
    assert_eq!(ended.json["capture"]["packets"], times.len());
    let seconds = ended.json["seconds"].as_f64().expect("a time");
    assert!(
        times.iter().all(|t| t.abs() < seconds + 1.0),
        "the clocks are 1,000 s apart: {times:?}"
    );
}

#[test]
fn limits_of_events_and_captures_are_reported() {
    let (fleet, _server, _asker) = pair();
    let rule =
        "  - { from: n1, to: n2, do: { delay: 1ms }, for: 40ms, every: 50ms, optional: true }\n";
    let pcap = fleet.file("all.pcapng");
    let args =
        ["--json", "--quiet", "--for", "2s", "--pcap", &pcap, "--capture=all", "--capture-max=4kB"];
    let rules = format!("rules:\n{}", rule.repeat(100));
    let ended = fleet.control(&fleet.cluster(7000), &rules, &args).end();
    assert_eq!(ended.code, 2, "{ended}");
    assert!(ended.stderr.contains("came too fast to be sent"), "{ended}");
    assert!(ended.stderr.contains("later packets are not in the capture"), "{ended}");
    assert!((2_000..=4_000).contains(&fs::metadata(pcap).expect("a file").len()));
}
