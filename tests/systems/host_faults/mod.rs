//! Faults of hosts in experiments, and on a cluster that raftq did not start.

mod data_outside;
mod data_outside_generated;
mod generated_disks;
mod jvm;
mod node_mounts;
mod own_adapter;
mod shared_files_generated;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use raftq_testkit::experiment::{Ran, clean, run, run_text, start_text};
use raftq_testkit::fleet::Fleet;
use raftq_testkit::network::{Family, LIMIT, Net, Raftq, STEP, Shape};
use std::fs;

fn scenario(cluster: &str, rest: &str) -> String {
    format!(
        "cluster: {{ {cluster} }}\nload: {{ workload: register, clients: 2, rate: 50 }}\n\
         warm_up: 300ms\nsettle: 300ms\n{rest}\n"
    )
}

fn must_end(ran: &Ran, code: i32, words: &str) {
    assert!(ran.code == Some(code) && ran.said().contains(words), "{words}: {}", ran.said());
}

#[test]
fn only_a_node_that_ignores_a_failed_sync_loses_writes() {
    must_end(&run("bugs/unsynced.yaml", &[]), 0, "exited during `syncs fail`, which is allowed");
    let ran = run("bugs/unsynced.yaml", &["--node-arg=--bug=ignore-failed-sync"]);
    assert_eq!(ran.code, Some(1), "{}", ran.said());
}

#[test]
fn etcd_runs_on_the_layer_and_starts_with_a_wrong_clock() {
    let rules = "rules:
  - { node: n1, do: { clock: { jump: +8760h } } }
  - { node: n1, do: { disk: { slow: 1ms } } }
  - { node: n1, do: power_failure, at: 500ms, for: 100ms }
checks: [linearizable, durable, recovers]
lasts: 3s";
    // A single node of `etcd:v3.5` may lose a write here (finds/etcd-14370).
    let ran = run_text(&scenario("adapter: etcd, nodes: 1", rules), &[]);
    must_end(&ran, 0, "n1 disk (");
    assert!(ran.events().contains("operations affected"), "{}", ran.events());
    let log = fs::read_to_string(ran.out.join("nodes/n1.log")).expect("a log");
    let month = |log: &str| log.split_once(r#""ts":""#).expect("a time").1[..7].to_owned();
    let again = log.split_once("raftq: start 2").expect("a restart").1;
    assert!(month(again) > month(&log), "its very first line is a year ahead: {log}");
}

#[test]
fn a_node_is_not_blamed_for_the_loss_of_its_helper() {
    let rules = "rules: [{ node: n1, do: { disk: { slow: 1ms } }, for: 3s }]";
    let mut run = start_text(&scenario("adapter: embedded, nodes: 3", rules), &[]);
    run.await_word("n1 disk (");
    let is_helper = |pid: &u32| {
        let words = raftq_common::process::read(*pid, "cmdline").unwrap_or_default();
        words.contains("serve") && words.ends_with("n3\0")
    };
    let helper = run.processes().into_iter().find(is_helper).expect("the helper of n3");
    kill(Pid::from_raw(helper.cast_signed()), Signal::SIGKILL).expect("it is killed");
    must_end(&run.ends(), 5, "n3 has lost its disk");
}

#[test]
fn a_clock_fault_blames_only_the_program_that_has_a_bug() {
    let adapter = raftq_testkit::experiment::root().join("tests/systems/host_faults/ticking.yaml");
    let ran = |clock: &str, mode: &str, within: &str| {
        let text = format!(
            "cluster: {{ adapter: {}, nodes: 1 }}
load: {{ workload: register, clients: 1, rate: 10, timeout: 500ms }}
rules: [{{ node: n1, do: {{ clock: {{ {clock} }} }}, at: 200ms, for: 3s }}]
checks: [available]\navailable_within: {within}\nwarm_up: 200ms\nsettle: 300ms\n",
            adapter.display()
        );
        run_text(&text, &[&format!("--node-arg={mode}")])
    };
    must_end(&ran("jump: +30s, which: monotonic", "late-wait", "2s"), 0, "available");
    must_end(
        &ran("jump: +1h", "wall-timer", "2s"),
        2,
        "a time of the wall clock (timerfd_settime)",
    );
    let hung = ran("jump: -1h", "wall-wait", "500ms");
    hung.must_violate("available", "no node took a write");
}

#[test]
fn a_node_with_a_wrong_clock_can_be_paused_and_killed() {
    let rules = "rules:
  - { node: n1, do: { clock: { jump: +30s, which: both } }, for: 200ms }
  - { node: n1, do: pause, at: 500ms, for: 200ms }
  - { node: n1, do: kill, at: 1s, for: 200ms }
checks: [durable, recovers]";
    must_end(&run_text(&scenario("adapter: embedded, nodes: 1", rules), &[]), 0, "n1 pause done");
}

#[test]
fn an_oom_kill_on_another_host_is_in_the_report() {
    let rules = "rules: [{ name: tight, node: n1, do: { memory: 100kB }, for: 3s }]
checks: [linearizable, durable, recovers]";
    let fleet = Fleet::new(1);
    let ran = fleet.run(&scenario("adapter: etcd, nodes: 1", rules), &[]).ends();
    must_end(&ran, 0, "n1 exited during `tight`");
    assert!(
        fs::read_to_string(ran.out.join("report.html")).expect("a page").contains("OOM killer")
    );
}

#[test]
fn the_loss_of_all_data_is_a_finding_of_its_own() {
    let rules = "rules: [{ node: any, do: wipe, at: 200ms }]";
    let ran = run_text(&scenario("adapter: embedded, nodes: 1, disk: xfs", rules), &[]);
    must_end(&ran, 1, "all data is gone");
}

#[test]
fn the_loss_of_all_data_is_seen_although_each_register_is_written_again() {
    let text = "cluster: { adapter: embedded, nodes: 1 }
load: { workload: register, clients: 2, keys: 1, per_key: 10000, rate: 50, mix: { write: 1 } }
warm_up: 300ms
settle: 300ms
steps: [{ node: n1, do: wipe }, { until: done }]
";
    must_end(&run_text(text, &[]), 1, "all data is gone");
}

#[test]
fn progress_needs_writes_on_a_node_that_reaches_a_majority() {
    let ran = |within: &str, lasts: &str, args: &[&str]| {
        let rules = format!(
            "nodes: {{ bridge: random 1 of followers }}
checks: [{{ progress: {{ within: {within} }} }}]
rules:
  - {{ between: [leader, bridge], do: accept, at: 200ms, for: {lasts} }}
  - {{ between: [leader, rest], do: drop, at: 200ms, for: {lasts} }}"
        );
        run_text(&scenario("adapter: embedded, nodes: 4", &rules), args)
    };
    must_end(&ran("6s", "7s", &[]), 0, "nodes that reach a majority");
    // An election takes five times the limit.
    let slow = ran("200ms", "2s", &["--node-arg=--election-ms=1000"]);
    slow.must_violate("progress", "took no write");
    must_end(&ran("3s", "500ms", &[]), 2, "no partition or outage that left a majority lasted");
}

#[test]
fn no_loop_device_is_left_even_if_the_helper_is_killed_too() {
    let rules = "rules: [{ node: n1, do: { disk: hang }, for: 1h }]";
    for helper_too in [false, true] {
        let mut run = start_text(&scenario("adapter: embedded, nodes: 1", rules), &[]);
        run.await_word("n1 disk (");
        let pid = run.process.pid();
        let own = format!(
            "rqdata-{pid}-{}-",
            raftq_common::process::Stat::of(pid).expect("it runs").start_time
        );
        let devices = || {
            let all = fs::read_dir("/sys/block").expect("devices").flatten();
            let images =
                all.filter_map(|it| fs::read_to_string(it.path().join("loop/backing_file")).ok());
            images.filter(|image| image.contains(&own)).count()
        };
        assert_eq!(devices(), 1);
        assert!(!fs::read_to_string("/proc/mounts").expect("mounts").contains(&own));
        for pid in if helper_too { run.processes() } else { vec![pid] }.into_iter().rev() {
            let _ = kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
        }
        let gone = || (devices() == 0 && run.processes().is_empty()).then_some(());
        wait_for("the loop device to go", LIMIT, STEP, gone).expect("it goes by itself");
        let _ = clean();
        run.nothing_is_left();
    }
}

#[test]
fn a_killed_raftq_leaves_a_running_cluster_as_it_was() {
    let net = Net::new(Shape::Namespaces, 2);
    let _server = net.serve(0, "tcp", Family::V4);
    let _asker = net.talk("ask", ("tcp", Family::V4), (1, 0), raftq_testkit::switching::ASK);
    let pid = raftq_harness::process::inside_namespace(&net.node(0).path())[0];
    let state = || {
        let read = |name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).expect("it runs");
        let is_traced = !read("status").contains("TracerPid:\t0");
        let routes = net.node(0).run("ip", &["route"]).expect("routes").stdout;
        [
            is_traced.to_string(),
            read("cgroup"),
            read("limits"),
            String::from_utf8(routes).expect("text"),
        ]
    };
    let before = state();
    let rules = "rules:
  - { node: n1, from: n2, do: { clock: { jump: +1h } }, for: 1h }
  - { node: n1, do: { cpu: 50% } }
  - { node: n1, do: { files: 99 } }
  - { node: n1, do: { command: ip r add blackhole 10.9.9.9, undo: ip r del 10.9.9.9 } }
";
    assert!(Raftq::start(&net, rules, &[]).end().stderr.contains("--allow-process-faults"));
    let mut raftq = Raftq::attach(&net, rules, &["--allow-process-faults", "--for=1h"]);
    raftq.await_nth(" done", 3);
    assert!(state().iter().zip(&before).all(|(now, before)| now != before), "{:?}", state());
    let load = "rules: [{ node: n1, do: { command: id } }]";
    let (status, said) = raftq_testkit::api::call(
        &raftq_testkit::switching::socket(&raftq),
        "PUT",
        "/v1/rules",
        Some(load),
    );
    assert!(status == 409 && said.to_string().contains("has a command"), "{said}");
    raftq.kill();
    assert_eq!(state(), before);
}
