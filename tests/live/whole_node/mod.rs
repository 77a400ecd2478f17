//! A fault of a node that raftq did not start reaches all its descendants, and no other process.
//! `node.py` shows how the processes are related.

mod shell_job;

use raftq_common::clock::wait_for;
use raftq_common::process::{self, Signal, Stat};
use raftq_harness::owner::Scratch;
use raftq_harness::process::inside_namespace;
use raftq_testkit::network::{Family, LIMIT, Net, Raftq, STEP, Shape};
use raftq_testkit::switching::{must_switch, socket};
use serde_json::json;
use std::fs;
use std::process::{Child, Command};

const OWN: [&str; 3] = ["node", "child", "grandchild"];
const OTHERS: [&str; 4] = ["supervisor", "sibling", "wrapper", "other"];

struct Relatives {
    supervisor: Child,
    directory: Scratch,
    net: Net,
}

impl Relatives {
    fn start() -> Self {
        let net = Net::new(Shape::Ports, 2);
        let directory = Scratch::new("rqunit").expect("a directory");
        let script = directory.path().join("node.py");
        fs::write(&script, include_str!("node.py")).expect("a file");
        let mut python = Command::new("python3");
        python.arg("-IS").arg(script).arg(directory.path());
        python.args([0, 1].map(|node| net.peer(node, Family::V4).port().to_string()));
        let supervisor =
            net.node(0).inside(|| python.spawn()).expect("a namespace").expect("it starts");
        let all = Self { supervisor, directory, net };
        until("their start", || OWN.iter().chain(&OTHERS).all(|name| all.last(name).is_some()));
        all
    }

    /// Attaches with a rule for each action on n1. They are called `r0`, `r1` and so on.
    fn attach(&self, actions: &[&str]) -> Raftq<'_> {
        let rules = actions.iter().enumerate();
        let rules: Vec<_> = rules
            .map(|(i, action)| format!("{{ name: r{i}, node: n1, do: {action}, at: switch }}"))
            .collect();
        Raftq::attach(
            &self.net,
            &format!("rules: [{}]\n", rules.join(", ")),
            &["--allow-process-faults", "--for=1h"],
        )
    }

    /// The pid of a process, and by how many hours its clock was last ahead.
    fn last(&self, name: &str) -> Option<(u32, u32)> {
        let log = fs::read_to_string(self.directory.path().join(name)).ok()?;
        let (pid, hours) = log.rsplit('\n').nth(1)?.split_once(' ')?;
        Some((pid.parse().ok()?, hours.parse().ok()?))
    }

    fn pid(&self, name: &str) -> u32 {
        self.last(name).expect(name).0
    }

    fn signal(&self, name: &str, signal: Signal) {
        process::send(&process::open(self.pid(name)).expect(name), signal).expect(name);
    }

    fn all(&self) -> Vec<u32> {
        let directory = self.directory.path().to_string_lossy();
        let mut all = inside_namespace(&self.net.node(0).path());
        all.retain(|pid| {
            process::read(*pid, "cmdline").is_some_and(|line| line.contains(&*directory))
        });
        all
    }

    fn must_leave_only_others_running(&self) {
        let (mut running, mut others) = (self.all(), OTHERS.map(|name| self.pid(name)));
        running.retain(|pid| !is_stopped(*pid));
        running.sort_unstable();
        others.sort_unstable();
        assert_eq!(running, others);
    }

    fn fork_many(&self) {
        self.signal("node", Signal::USR2);
        until("further children", || self.all().len() > OWN.len() + OTHERS.len());
    }

    /// The error of the clock of a process, its limits, and its cgroups.
    fn host(&self, name: &str) -> [String; 3] {
        let (pid, hours) = self.last(name).expect(name);
        let read = |file| process::read(pid, file).expect(name);
        [hours.to_string(), read("limits"), read("cgroup")]
    }
}

impl Drop for Relatives {
    fn drop(&mut self) {
        // The second round is for what was forked during the first.
        for pidfd in (0..2).flat_map(|_| self.all()).flat_map(process::open) {
            let _ = process::send(&pidfd, Signal::KILL);
        }
        let _ = self.supervisor.wait();
    }
}

fn until(what: &str, is_so: impl Fn() -> bool) {
    wait_for(what, LIMIT, STEP, || is_so().then_some(())).expect(what);
}

fn is_stopped(pid: u32) -> bool {
    Stat::of(pid).is_some_and(Stat::is_stopped)
}

/// Switches a rule, and returns the line with the result of its job number `nth`.
fn switch(raftq: &mut Raftq<'_>, rule: &str, to: &str, nth: usize) -> String {
    must_switch(&socket(raftq), rule, &json!({ "switch": to }));
    raftq.await_nth(&format!("\"{rule}\" n1"), nth)
}

#[test]
fn a_node_that_forks_is_paused_as_a_whole_and_the_guardian_resumes_all() {
    let relatives = Relatives::start();
    let mut raftq = relatives.attach(&["pause"]);
    relatives.fork_many();
    switch(&mut raftq, "r0", "on", 0);
    relatives.must_leave_only_others_running();
    raftq.kill();
    until("all to go on", || !relatives.all().into_iter().any(is_stopped));
}

#[test]
fn a_node_that_forks_is_ended_as_a_whole_also_during_a_pause() {
    for (action, is_paused) in [("kill", false), ("kill", true), ("stop", true)] {
        let relatives = Relatives::start();
        let mut raftq = relatives.attach(&["pause", action]);
        relatives.fork_many();
        if is_paused {
            switch(&mut raftq, "r0", "on", 0);
        }
        let line = switch(&mut raftq, "r1", "on", 0);
        assert!(line.ends_with(&format!("{action} done")), "{line}");
        relatives.must_leave_only_others_running();
        assert_eq!(relatives.all().len(), OTHERS.len(), "{action}");
        raftq.interrupt();
    }
}

#[test]
fn a_parent_that_stops_with_its_child_goes_on_however_the_pause_ends() {
    for end in [Some(("r0", "off", 1)), Some(("r1", "on", 0)), None] {
        let relatives = Relatives::start();
        fs::write(relatives.directory.path().join("su"), "").expect("a file");
        let mut raftq = relatives.attach(&["pause", "kill"]);
        switch(&mut raftq, "r0", "on", 0);
        let has_stopped = || is_stopped(relatives.pid("supervisor"));
        until("the parent to stop", has_stopped);
        if let Some((rule, to, nth)) = end {
            switch(&mut raftq, rule, to, nth);
            assert!(!has_stopped(), "{rule}");
        }
        raftq.kill();
        until("the parent to go on", || !has_stopped());
    }
}

#[test]
fn faults_of_its_host_begin_and_end_for_all_descendants() {
    let relatives = Relatives::start();
    let before = relatives.host("node");
    let mut raftq =
        relatives.attach(&["{ clock: { jump: +1h } }", "{ files: 99 }", "{ cpu: 90% }"]);
    for rule in ["r0", "r1", "r2"] {
        switch(&mut raftq, rule, "on", 0);
    }
    relatives.signal("node", Signal::USR1);
    until("a late child", || relatives.last("late").is_some());
    for name in OWN.into_iter().chain(["late"]) {
        until(name, || relatives.host(name).iter().zip(&before).all(|(now, then)| now != then));
    }
    assert!(OTHERS.iter().all(|name| relatives.host(name) == before));
    let ended = raftq.interrupt();
    assert!(!ended.stderr.contains("missed") && !ended.stderr.contains("failed"), "{ended}");
    for name in OWN.into_iter().chain(["late"]) {
        until(name, || relatives.host(name) == before);
    }
}

#[test]
fn pauses_under_a_wrong_clock_count_unless_another_program_continues_a_child() {
    let relatives = Relatives::start();
    let mut raftq = relatives.attach(&["{ clock: { jump: +1h } }", "pause"]);
    switch(&mut raftq, "r0", "on", 0);
    for round in 0..10 {
        let paused = switch(&mut raftq, "r1", "on", 2 * round);
        let resumed = switch(&mut raftq, "r1", "off", 2 * round + 1);
        assert!(paused.ends_with("done") && resumed.ends_with("resumed"), "{paused}\n{resumed}");
    }
    switch(&mut raftq, "r1", "on", 20);
    relatives.signal("grandchild", Signal::CONT);
    let ended = raftq.interrupt();
    assert!(ended.code == 2 && ended.stderr.contains("`r1` missed n1: the pause ended"), "{ended}");
}

#[test]
fn a_kill_does_not_hide_that_another_program_has_ended_a_pause() {
    let relatives = Relatives::start();
    let mut raftq = relatives.attach(&["pause", "kill"]);
    switch(&mut raftq, "r0", "on", 0);
    relatives.signal("child", Signal::CONT);
    switch(&mut raftq, "r1", "on", 0);
    let ended = raftq.interrupt();
    assert!(ended.code == 2 && ended.stderr.contains("`r0` missed n1: the pause ended"), "{ended}");
}
