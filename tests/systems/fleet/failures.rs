//! The controller, the server or a host fails. Whenever a raftq of these tests ends, the firewall
//! of each host is compared with what it was before.

use super::{CUT, Etcd, asker, cluster, pair};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use raftq_testkit::fleet::{Fleet, Server, child};
use raftq_testkit::network::{Family, LIMIT, Raftq, STEP};
use raftq_testkit::switching::{must_be_cut, must_be_healed, must_switch, socket, switch};
use serde_json::json;
use std::fs;

const BY_SWITCH: &str = "rules: [{ name: cut, at: switch, from: n1, to: n2, do: drop }]\n";

/// For tests in which no host is to be lost.
const PATIENT: [&str; 3] = ["--json", "--fleet-timeout=20s", "--for=1h"];

/// Whether a process is stopped.
fn is_stopped(pid: Pid) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('T'))
}

/// Cuts two etcd nodes apart and pauses n2, then calls `fail`, after which n2 has to run again.
fn while_disturbed(fail: impl FnOnce(&Fleet, Raftq<'_>)) -> Fleet {
    let fleet = Fleet::new(2);
    let etcd = Etcd::start(&fleet);
    let rules = "rules:
  - { name: cut, between: [n1, rest], do: drop, at: 200ms }
  - { name: pause, node: n2, do: pause, at: 300ms, for: 1h }
";
    let mut raftq = fleet.control(&cluster(&fleet), rules, &["--json", "--allow-process-faults"]);
    raftq.await_line("\"pause\" n2 pause done");
    let paused = child(&etcd.nodes[1]);
    assert!(is_stopped(paused));
    fail(&fleet, raftq);
    assert!(!is_stopped(paused));
    fleet
}

fn must_be_undecided(raftq: Raftq<'_>) {
    let ended = raftq.interrupt();
    assert_eq!(ended.code, 2, "{ended}");
    assert!(ended.json["why"].as_str().is_some_and(|why| why.contains(" was lost")), "{ended}");
    assert!(ended.json["hosts"][1]["lost"].is_string(), "{ended}");
}

fn must_serve_the_next_controller(fleet: &Fleet) {
    let rules = CUT.replace("do: drop", "do: drop, optional: true, for: 100ms");
    fleet.control(&fleet.idle_cluster(2380), &rules, &["--json"]).end().must_be_clean(0);
}

#[test]
fn a_killed_controller_leaves_nothing() {
    let fleet = while_disturbed(|fleet, raftq| {
        raftq.kill();
        fleet.hosts.iter().for_each(|host| host.await_line("its controller was out of reach", 0));
    });
    must_serve_the_next_controller(&fleet);
}

#[test]
fn a_server_that_is_away_for_long_makes_the_result_undecided() {
    let fleet = while_disturbed(|fleet, mut raftq| {
        fleet.servers[0].kill();
        fleet.hosts.iter().for_each(|host| host.await_line("its controller was out of reach", 0));
        raftq.await_line("h2 was lost: out of reach");
        fleet.servers[0].restart();
        must_be_undecided(raftq);
    });
    must_serve_the_next_controller(&fleet);
}

#[test]
fn a_frozen_host_makes_the_result_undecided() {
    while_disturbed(|fleet, mut raftq| {
        let mut frozen = fleet.hosts[1].processes();
        frozen.retain(|pid| !is_stopped(*pid) && kill(*pid, Signal::SIGSTOP).is_ok());
        raftq.await_line("h2 was lost: out of reach");
        for pid in frozen {
            kill(pid, Signal::SIGCONT).expect("it is stopped");
        }
        fleet.hosts[1].await_line("left run", 0);
        must_be_undecided(raftq);
    });
}

#[test]
fn the_guardian_of_a_killed_agent_cleans_up() {
    while_disturbed(|fleet, mut raftq| {
        kill(fleet.hosts[1].agent(), Signal::SIGKILL).expect("it runs");
        raftq.await_line("h2 was lost");
        must_be_undecided(raftq);
    });
}

#[test]
fn an_agent_cleans_up_when_it_starts() {
    while_disturbed(|fleet, mut raftq| {
        let host = &fleet.hosts[1];
        host.kill_raftq();
        raftq.await_line("h2 was lost");
        assert!(host.processes().into_iter().any(is_stopped), "the node is still paused");
        let said = host.restart_agent("next").stderr();
        assert!(said.contains("removed its rules") && said.contains("resumed 1"), "{said}");
        host.kill_raftq();
        must_be_undecided(raftq);
    });
}

#[test]
fn an_agent_undoes_faults_of_its_host_when_it_starts() {
    let fleet = Fleet::new(2);
    let etcd = Etcd::start(&fleet);
    let (host, mark) = (&fleet.hosts[1], fleet.file("mark"));
    let groups = || fs::read_to_string(format!("/proc/{}/cgroup", child(&etcd.nodes[1])));
    let before = groups().expect("it runs");
    let rules = format!(
        "rules:
  - {{ name: own, node: n2, do: {{ command: touch {mark}, undo: rm {mark} }}, for: 1h }}
  - {{ name: freeze, node: n2, do: {{ cpu: {{ pause: 59m, every: 1h }} }}, at: 100ms, for: 1h }}
"
    );
    let mut raftq = fleet.control(&cluster(&fleet), &rules, &["--json", "--allow-process-faults"]);
    // A command has a thread of its own, so either may be done first.
    raftq.await_line("\"own\" n2 command done");
    raftq.await_line("\"freeze\" n2 cpu (");
    host.kill_raftq();
    raftq.await_line("h2 was lost");
    let is_marked = || fs::exists(&mark).expect("its directory");
    assert!(is_marked() && groups().expect("it runs") != before, "the faults are still active");
    let said = host.restart_agent("next").stderr();
    assert!(!is_marked() && groups().expect("it runs") == before, "{said}");
    host.kill_raftq();
    must_be_undecided(raftq);
}

#[test]
fn a_fleet_has_one_controller() {
    let (fleet, _server, mut asker) = pair();
    let mut first = fleet.control(&fleet.cluster(7000), CUT, &["--json"]);
    first.await_active("cut");
    let mut second = fleet.control(&fleet.cluster(7000), CUT, &[]);
    second.await_line("another raftq (pid ");
    assert_eq!(second.process().wait(LIMIT).expect("it ends").code(), Some(5));
    must_be_cut(&mut asker);
    first.interrupt().must_be_clean(0);
    must_be_healed(&mut asker);
}

#[test]
fn what_a_restarted_server_has_lost_is_sent_again() {
    let (fleet, _server, mut asker) = pair();
    let mut raftq = fleet.control(&fleet.cluster(7000), BY_SWITCH, &PATIENT);
    raftq.await_line("only packets that");
    let (socket, server) = (socket(&raftq), &fleet.servers[0]);
    must_switch(&socket, "cut", &json!({ "switch": "on", "for": "2s" }));
    server.pause();
    must_be_cut(&mut asker);
    // The news of the rule's end, and the next order, go no further than the server's sockets.
    must_be_healed(&mut asker);
    assert_ne!(switch(&socket, "cut", &json!({ "switch": "on" })).0, 200);
    server.kill();
    server.restart();
    raftq.await_ended("cut");
    raftq.await_nth("switched on", 1);
    must_be_cut(&mut asker);
    raftq.interrupt().must_be_clean(0);
}

#[test]
fn rules_are_switched_while_the_servers_elect_a_leader() {
    let fleet = Fleet::bare(2).with_servers(3, "").with_agents(&[]);
    let _server = fleet.net.serve(1, "udp", Family::V4);
    let mut asker = asker(&fleet.net, 0, 1);
    let mut raftq = fleet.control(&fleet.cluster(7000), BY_SWITCH, &PATIENT);
    raftq.await_line("only packets that");
    let socket = socket(&raftq);
    let has_led = |server: &&Server| server.log().contains("new stream leader for '$G > KV_raftq'");
    fleet.servers.iter().find(has_led).expect("the bucket has a leader").kill();
    must_switch(&socket, "cut", &json!({ "switch": "on" }));
    must_be_cut(&mut asker);
    let elected = || fleet.servers.iter().filter(has_led).nth(1);
    wait_for("another leader", LIMIT * 2, STEP * 10, elected).expect("two servers are left");
    must_switch(&socket, "cut", &json!({ "switch": "off" }));
    must_be_healed(&mut asker);
    raftq.interrupt().must_be_clean(0);
}
