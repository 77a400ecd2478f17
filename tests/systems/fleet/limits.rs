//! Agents that are limited to ports and kinds of faults, and what no agent accepts.

use super::{CUT, Etcd, cluster};
use raftq_testkit::experiment::SHORT;
use raftq_testkit::fleet::Fleet;
use raftq_testkit::network::NOTHING;

fn limited(hosts: usize, limits: &[&str]) -> Fleet {
    Fleet::bare(hosts).with_servers(1, "").with_agents(limits)
}

#[test]
fn what_is_beyond_the_limits_is_refused_at_the_start() {
    let limits = ["--allow-ports=2380,7000-7009", "--allow-faults=network", "--allow-timeout=1m"];
    let fleet = limited(2, &limits);
    let must_refuse = |cluster: &str, rules: &str, args: &[&str], why: &str| {
        let ended = fleet.control(cluster, rules, args).end();
        assert!(ended.code == 5 && ended.stderr.contains(why), "{why}: {ended}");
    };
    let right = fleet.cluster(7009);
    must_refuse(&fleet.cluster(7010), CUT, &[], "h1: its agent does not allow port 7010");
    must_refuse(&right, "rules: [{ do: { corrupt: 1% } }]", &[], "does not allow `corrupt`");
    must_refuse(&right, CUT, &["--pcap", &fleet.file("pcap")], "does not allow `capture`");
    must_refuse(&right, CUT, &["--fleet-timeout=61s"], "no --fleet-timeout above 60 s");
    let option = "cluster: { nodes: { n1: { at: \"10.77.0.1:7000\", container: \"--help\" } } }\n";
    must_refuse(option, NOTHING, &[], "the container of node 1 is not valid");
    let ran = fleet.run(SHORT, &["--nodes=1"]).ends();
    assert!(ran.code == Some(5) && ran.stderr.contains("starts no nodes"), "{}", ran.said());

    let mut raftq = fleet.control(&right, CUT, &["--json"]);
    raftq.await_active("cut");
    raftq.offer("rules: [{ do: { mark: 1 } }]");
    raftq.await_line("was lost: raftq has detached there; its agent does not allow `mark`");
    assert_eq!(raftq.interrupt().code, 5);
}

#[test]
fn only_the_allowed_faults_reach_a_process() {
    let fleet = limited(2, &["--allow-faults=pause"]);
    let mut etcd = Etcd::start(&fleet);
    let run = |does: &str| {
        let rules = format!("rules: [{{ node: n2, do: {does} }}]");
        fleet.control(&cluster(&fleet), &rules, &["--allow-process-faults", "--for=1s"]).end()
    };
    let paused = run("pause, for: 200ms");
    assert!(paused.code == 0 && paused.stderr.contains("n2 pause done"), "{paused}");
    for (does, why) in [
        ("kill", "does not allow `kill`"),
        ("{ files: 9 }", "does not allow `files`"),
        ("{ command: kill $NODE_PID }", "starts no nodes or commands"),
    ] {
        let ended = run(does);
        assert!(ended.code == 2 && ended.stderr.contains(why), "{ended}");
    }
    assert_eq!(etcd.nodes[1].ended(), None);
}
