//! The pause of a node that is the job of a shell.

use super::{switch, until};
use raftq_common::process::{self, Signal, Stat};
use raftq_harness::owner::Scratch;
use raftq_testkit::network::{Family, Net, Raftq, Shape};
use std::fs;
use std::process::{Child, Command};

const NODE: &str = "import os, socket, sys, time
alive, held = os.pipe()
if os.fork() == 0:
    os.close(held)
    sys.exit(os.read(alive, 1))
listener = socket.create_server(('127.0.0.1', int(sys.argv[1])))
while True:
    print(os.getpid(), flush=True)
    time.sleep(0.01)";

/// A node in the foreground of a script, which writes its status when it goes on.
struct Job {
    shell: Child,
    directory: Scratch,
    net: Net,
}

impl Job {
    fn start() -> Self {
        let (net, directory) = (Net::new(Shape::Ports, 2), Scratch::new("rqunit").expect("a path"));
        let port = net.peer(0, Family::V4).port().to_string();
        let mut bash = Command::new("bash");
        let script = r#"set -m; python3 -ISc "$0" "$1" >ticks; echo $? >status"#;
        bash.args(["-c", script, NODE, &port]).current_dir(directory.path());
        let shell = net.node(0).inside(|| bash.spawn()).expect("a namespace").expect("it starts");
        let job = Self { shell, directory, net };
        until("its start", || job.pid().is_some());
        job
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).unwrap_or_default()
    }

    fn pid(&self) -> Option<u32> {
        self.read("ticks").split_once('\n')?.0.parse().ok()
    }

    /// The rule `other` has this action.
    fn attach(&self, other: &str) -> Raftq<'_> {
        let rules = format!(
            "rules: [{{ name: pause, node: n1, do: pause, at: switch }}, \
             {{ name: other, node: n1, do: {other}, at: switch }}]\n"
        );
        Raftq::attach(&self.net, &rules, &["--allow-process-faults", "--for=1h"])
    }

    /// Attaches, and pauses the node.
    fn pause(&self, other: &str) -> Raftq<'_> {
        let mut raftq = self.attach(other);
        let line = switch(&mut raftq, "pause", "on", 0);
        assert!(line.ends_with("done"), "{line}");
        until("the freezer", || self.is_frozen());
        raftq
    }

    fn is_frozen(&self) -> bool {
        let place = self.pid().and_then(|pid| process::read(pid, "wchan")).unwrap_or_default();
        ["freezer", "refrigerator", "get_signal"].iter().any(|name| place.contains(name))
    }

    fn must_go_on_unnoticed(&self) {
        let before = self.read("ticks").len();
        until("the node to go on", || self.read("ticks").len() > before + 50);
        assert!(Stat::of(self.shell.id()).is_some_and(Stat::is_sleeping));
        assert_eq!(self.read("status"), "");
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if self.read("status").is_empty()
            && let Some(Ok(node)) = self.pid().map(process::open)
        {
            let _ = process::send(&node, Signal::KILL);
        }
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}

#[test]
fn its_shell_notices_no_pause_even_if_raftq_is_killed() {
    let job = Job::start();
    let mut raftq = job.pause("kill");
    let line = switch(&mut raftq, "pause", "off", 1);
    assert!(line.ends_with("resumed"), "{line}");
    job.must_go_on_unnoticed();
    switch(&mut raftq, "pause", "on", 2);
    until("the freezer", || job.is_frozen());
    raftq.kill();
    job.must_go_on_unnoticed();
}

#[test]
fn the_guardian_thaws_it_if_raftq_does_not_respond() {
    let job = Job::start();
    let mut raftq = job.pause("kill");
    raftq.process().signal(nix::sys::signal::Signal::SIGSTOP).expect("a signal");
    job.must_go_on_unnoticed();
    raftq.kill();
}

#[test]
fn its_shell_sees_only_the_signal_that_ends_it() {
    let endings = [("kill", "137\n"), ("stop", "143\n")];
    for ((action, status), is_paused) in
        endings.into_iter().flat_map(|it| [(it, true), (it, false)])
    {
        let job = Job::start();
        let mut raftq = if is_paused { job.pause(action) } else { job.attach(action) };
        switch(&mut raftq, "other", "on", 0);
        until("its status", || !job.read("status").is_empty());
        assert_eq!(job.read("status"), status);
        raftq.interrupt();
    }
}

#[test]
fn a_pause_that_another_program_ends_is_missed() {
    let job = Job::start();
    let mut raftq = job.pause("kill");
    let groups = process::read(job.pid().expect("it runs"), "cgroup").expect("its groups");
    let group = groups.lines().find_map(|line| line.strip_prefix("0::")).expect("version 2");
    let mounts = fs::read_to_string("/proc/self/mounts").expect("the mounts");
    let mount = mounts.lines().find(|line| line.contains(" cgroup2 ")).expect("version 2");
    let root = mount.split(' ').nth(1).expect("its mount point");
    fs::write(format!("{root}{group}/cgroup.freeze"), "0").expect("it thaws");
    job.must_go_on_unnoticed();
    fs::write(format!("{root}{group}/cgroup.freeze"), "1").expect("it freezes");
    let line = switch(&mut raftq, "pause", "off", 1);
    assert!(line.contains("the pause ended early"), "{line}");
    raftq.interrupt();
    job.must_go_on_unnoticed();
}

#[test]
fn the_end_of_regular_pauses_does_not_end_its_pause() {
    let job = Job::start();
    let mut raftq = job.pause("{ cpu: { pause: 10ms, every: 20ms } }");
    switch(&mut raftq, "other", "on", 0);
    let ticks = job.read("ticks");
    switch(&mut raftq, "other", "off", 1);
    assert!(job.is_frozen() && job.read("ticks") == ticks);
    let line = switch(&mut raftq, "pause", "off", 1);
    assert!(line.ends_with("resumed"), "{line}");
    raftq.interrupt();
    job.must_go_on_unnoticed();
}

#[test]
fn a_wrong_clock_misses_a_frozen_node() {
    let job = Job::start();
    let mut raftq = job.pause("{ clock: { jump: +1h } }");
    switch(&mut raftq, "other", "on", 0);
    let line = switch(&mut raftq, "other", "off", 1);
    assert!(line.contains("down or paused") && job.is_frozen(), "{line}");
    raftq.interrupt();
    job.must_go_on_unnoticed();
}
