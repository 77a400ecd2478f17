//! Whole experiments on several hosts.

use nix::sys::signal::{Signal, kill};
use raftq_testkit::experiment::{Ran, SHORT, root, run_text};
use raftq_testkit::fleet::Fleet;
use raftq_testkit::network::Before;
use std::fs;

const LEADERS: &str = "\
cluster: { adapter: etcd }
load: { workload: register, clients: 4, keys: 2, rate: 60, timeout: 500ms }
warm_up: 500ms
settle: 500ms
rules:
  - { name: cut, between: [leader, rest], do: drop, at: 500ms, for: 3s }
  - { name: kill, node: leader, do: kill, at: 5s, for: 1s }
  - { name: pause, node: leader, do: pause, at: 9s, for: 2s }
";

/// The former leader has to catch up before the last reads, or `durable` would depend on chance.
const STALE: &str = "\
cluster: { adapter: embedded, args: [--bug=stale-reads] }
load: { workload: register, clients: 6, keys: 1, rate: 60, timeout: 300ms, sticky: true,
        per_key: 1000 }
warm_up: 500ms
settle: 2s
rules:
  - { name: cut, between: [leader, rest], do: { drop: { heal: reset } }, at: 500ms, for: 6s }
";

/// Runs a scenario, and checks that the hosts are afterwards as they were.
fn run(fleet: &Fleet, scenario: &str, args: &[&str]) -> Ran {
    let before = Before::look(fleet.spaces());
    let ran = fleet.run(scenario, args).ends();
    before.must_be_back(&ran.said());
    must_be_empty(fleet);
    ran
}

fn must_be_empty(fleet: &Fleet) {
    for host in &fleet.hosts {
        assert_eq!(host.programs(), ["raftq"], "{}", host.log());
        assert_eq!(host.list("/dev/shm"), [""; 0]);
    }
}

/// Makes a run that has to end with this code. `make test-fleet` makes one for each of several
/// seeds, and compares it with a run on one host.
fn runs(scenario: &str, spread: &[&str], code: i32, check: impl Fn(&Ran)) {
    let seeds = std::env::var("RAFTQ_FLEET_SEEDS").ok().map(|n| n.parse().expect("a number"));
    let fleet = Fleet::new(3);
    for seed in (1..=seeds.unwrap_or(1)).map(|seed| format!("--seed={seed}")) {
        let ran = run(&fleet, scenario, &[&[seed.as_str()], spread].concat());
        assert_eq!(ran.code, Some(code), "{}", ran.said());
        check(&ran);
        if seeds.is_some() {
            let verdicts = |ran: &Ran| {
                (
                    ran.code,
                    ["linearizable", "durable", "recovers", "invariants"].map(|it| ran.check(it)),
                )
            };
            let alone = run_text(scenario, &[&seed]);
            assert_eq!(verdicts(&ran), verdicts(&alone), "{}\n{}", ran.said(), alone.said());
            println!("{seed}: {:?}, on three hosts and on one", verdicts(&ran));
        }
    }
}

#[test]
fn etcd_holds_while_its_leaders_are_cut_off_killed_and_paused() {
    runs(LEADERS, &[], 0, |ran| {
        let network = &ran.summary()["network"];
        assert!(network["rules"][0]["acted"].as_u64() > Some(10), "{}", ran.said());
        assert!(network["capture"]["packets"].as_u64() > Some(10), "{}", ran.said());
        assert_eq!(ran.check("invariants"), "holds");
        let read = |name: &str| fs::read_to_string(ran.out.join(name)).expect(name);
        let logs = ["n1", "n2", "n3"].map(|node| read(&format!("nodes/{node}.log"))).concat();
        assert!(logs.matches("became leader at term").count() >= 3, "{logs}");
        assert!(logs.contains("raftq: start 2 of") && logs.contains("raftq: resumed"), "{logs}");
        assert!(
            raftq_testkit::experiment::wire_lines(&ran.out).contains(r#""event":"started""#),
            "the restart is known"
        );
    });
}

#[test]
fn clients_on_the_hosts_notice_stale_reads() {
    runs(STALE, &["--spread-clients"], 1, |ran| assert_eq!(ran.check("linearizable"), "violated"));
}

/// A scenario whose adapter is that of the example server.
fn on_example(scenario: &str) -> String {
    let adapter = root().join("examples/own-raft/adapter.yaml");
    scenario.replace("adapter.yaml", &adapter.display().to_string())
}

#[test]
fn steps_reach_figure_8_on_three_hosts() {
    let scenario = on_example(include_str!("../../../examples/own-raft/figure-8.yaml"));
    let fleet = Fleet::new(3);
    let correct = run(&fleet, &scenario, &[]);
    assert_eq!(correct.code, Some(0), "{}", correct.said());
    let wrong = run(&fleet, &scenario, &["--node-arg=--bug=commit-old-term"]);
    assert_eq!(wrong.check("invariants"), "violated", "{}", wrong.said());
}

#[test]
fn without_a_protocol_steps_wait_for_packets_and_for_reported_leaders() {
    let scenario = on_example(
        "cluster: { adapter: adapter.yaml }
load: { workload: set, clients: 3, rate: 60, timeout: 200ms }
warm_up: 100ms
settle: 100ms
steps:
  - { until: { from: leader } }
  - { name: cut, between: [sender, rest], do: cut, until: leader_elected }
  - { between: [leader, rest], do: cut, expect: commit, within: 20s }
",
    );
    runs(&scenario, &[], 0, |ran| {
        for words in ["a packet n", "leader_elected came", "commit came"] {
            assert!(ran.events().contains(words), "{words}: {}", ran.events());
        }
    });
}

#[test]
fn spread_clients_call_from_the_hosts() {
    let fleet = Fleet::new(3);
    // Counts the packets from the three hosts to the client port of n1.
    let iptables = |args: &str| {
        let ran = fleet.net.node(0).run("iptables", &args.split(' ').collect::<Vec<_>>());
        String::from_utf8(ran.expect("iptables").stdout).expect("text")
    };
    iptables("-A INPUT -s 10.77.0.0/30 -p tcp --dport 2379");
    let ran = run(&fleet, SHORT, &["--spread-clients", "--adapter=etcd"]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let counted = iptables("-nvxL INPUT 1");
    assert!(counted.split_whitespace().next().and_then(|n| n.parse().ok()) > Some(10), "{counted}");
}

#[test]
fn lost_hosts_are_not_blamed_on_the_system() {
    let fleet = Fleet::new(3);
    let mut run = fleet.run(&SHORT.replace("lasts: 500ms", "lasts: 3s"), &[]);
    run.await_word("attached to");
    for host in &fleet.hosts[1..] {
        kill(host.agent(), Signal::SIGTERM).expect("it runs");
    }
    let ran = run.ends();
    assert_eq!(ran.code, Some(2), "{}", ran.said());
    assert_eq!(ran.check("recovers"), "undecided");
    assert!(ran.stdout.contains("h2 was lost"), "{}", ran.said());
}

#[test]
fn an_exit_that_polling_has_missed_is_reported_at_a_kill() {
    let fleet = Fleet::new(1);
    let rule = "rules: [{ node: n1, do: kill, at: 3s, for: 200ms }]";
    let scenario = SHORT.replace("lasts: 500ms\n", "").replace("rules: []", rule);
    let mut run = fleet.run(&scenario, &["--nodes=1"]);
    run.await_word("warming up");
    let is_node = |pid: &nix::unistd::Pid| {
        fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|it| it.contains("\0node\0"))
    };
    let node = fleet.hosts[0].processes().into_iter().find(is_node).expect("it runs");
    // Without the log all polls fail, as if there had been no time for one.
    let log = fs::read_link(format!("/proc/{node}/fd/2")).expect("its log");
    fs::remove_file(format!("/proc/{node}/root{}", log.display())).expect("it exists");
    kill(node, Signal::SIGKILL).expect("it runs");
    let ran = run.ends();
    assert_eq!(ran.check("processes"), "violated", "{}", ran.said());
}

#[test]
fn nodes_end_with_a_killed_controller() {
    let fleet = Fleet::new(3);
    let mut run = fleet.run(&SHORT.replace("warm_up: 200ms", "warm_up: 1h"), &[]);
    run.await_word("warming up");
    // The agent, its guardian and the node.
    assert_eq!(fleet.hosts[0].programs(), ["raftq"; 3]);
    run.process.kill().expect("it runs");
    fleet.hosts.iter().for_each(|host| host.await_line("its controller was out of reach", 0));
    must_be_empty(&fleet);
}

#[test]
fn what_cannot_start_is_reported_with_its_cause() {
    let must_say = |fleet: &Fleet, args: &[&str], words: &str| {
        let ran = run(fleet, SHORT, args);
        assert!(ran.code == Some(5) && ran.stderr.contains(words), "{}", ran.said());
    };
    let fleet = Fleet::new(1);
    must_say(&fleet, &[], "3 nodes need as many hosts, and agents run on 1");
    must_say(&fleet, &["--nodes=1", "--node-arg=--wrong"], "unexpected argument '--wrong'");
    let fleet = Fleet::bare(1).with_servers(1, "").with_agents(&["--attach-only"]);
    must_say(&fleet, &["--nodes=1"], "h1: its agent starts no nodes");
    must_say(&fleet, &["--nodes=1"], "add --attach with");
}
