//! The verdict loop gets no CPU time, or the whole raftq is paused, while packets of a
//! cluster wait: raftq ends within 5 s, leaves the firewall as before, and reports the cause.
//! A cluster that gets no CPU time is not blamed for it.

use nix::sys::signal::Signal;
use raftq_common::clock::{now, pause, wait_for};
use raftq_harness::owner::runs;
use raftq_testkit::experiment::{SHORT, start_text};
use raftq_testkit::shutdown::{DELAY, Lab, Raftq, SOON, STEP};
use std::process::{Child, Command};
use std::time::Duration;

/// The time limit for raftq to end.
const END_MAX: Duration = Duration::from_secs(5);

/// A real-time task that uses one CPU completely. The kernel ends it after 4 s of CPU
/// time.
struct Burner(Child);

impl Burner {
    fn start(cpu: &str) -> Self {
        let limits = ["--rttime=3900000:4000000", "chrt", "-r", "50", "taskset", "-c", cpu];
        let mut command = Command::new("prlimit");
        command.args(limits).args(["sh", "-c", "while :; do :; done"]);
        let burner = Self(command.spawn().expect("util-linux is installed"));
        let stat = format!("/proc/{}/stat", burner.0.id());
        wait_for("the CPU to be taken", SOON, STEP, || {
            let stat = std::fs::read_to_string(&stat).ok()?;
            let (name, rest) = stat.rsplit_once(')')?;
            // Field 14: its CPU time, in hundredths of a second.
            let ran: u32 = rest.split_whitespace().nth(11)?.parse().ok()?;
            (name.ends_with("(sh") && ran > 0).then_some(())
        })
        .expect("it runs");
        burner
    }

    fn runs(&mut self) -> bool {
        self.0.try_wait().expect("it is a child").is_none()
    }
}

impl Drop for Burner {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Attaches a raftq with all its threads on the last CPU.
fn on_one_cpu(lab: &Lab) -> (Raftq, String) {
    let raftq = Raftq::attach(lab, &lab.rules_file(DELAY));
    let cpu = last_cpu();
    pin(raftq.process.pid(), &cpu);
    (raftq, cpu)
}

fn last_cpu() -> String {
    (std::thread::available_parallelism().expect("a number").get() - 1).to_string()
}

/// Moves all threads of a process to one CPU, unless it has ended.
fn pin(pid: u32, cpu: &str) {
    // `taskset` fails if a thread ends meanwhile, as short-lived threads do during the start.
    wait_for("all threads on one CPU", SOON, STEP, || {
        let moved = Command::new("taskset").args(["-acp", cpu, &pid.to_string()]).output();
        (moved.expect("util-linux is installed").status.success() || !runs(pid)).then_some(())
    })
    .expect("they can be moved");
}

#[test]
fn a_loop_without_a_cpu_ends_when_it_is_asked_to() {
    let lab = Lab::new(2);
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        let (mut raftq, cpu) = on_one_cpu(&lab);
        let mut burner = Burner::start(&cpu);
        let since = now();
        raftq.signal(signal);
        raftq.exit_code();
        let took = now().saturating_sub(since);
        let said = raftq.process.stderr();
        assert!(burner.runs() && took < END_MAX, "it took {took:?}: {said}");
        assert!(!said.contains("bug"), "{said}");
        lab.await_nothing_left();
    }
}

#[test]
fn a_starved_loop_is_distinguished_from_one_that_hangs() {
    let lab = Lab::new(2);
    let (mut raftq, cpu) = on_one_cpu(&lab);
    let mut burner = Burner::start(&cpu);
    assert_eq!(raftq.exit_code(), Some(2), "{}", raftq.process.log_tail());
    assert!(burner.runs(), "it waited for the CPU");
    let said = raftq.process.stderr();
    assert!(said.contains("the guardian removed the rules"), "{said}");
    assert!(said.contains("got no CPU for") && !said.contains("bug"), "{said}");
    lab.await_nothing_left();
}

/// As on a machine that was suspended for a time.
#[test]
fn a_raftq_that_stood_still_ends_at_once_and_says_for_how_long() {
    let lab = Lab::new(2);
    let mut raftq = Raftq::attach(&lab, &lab.rules_file(DELAY));
    raftq.signal(Signal::SIGSTOP);
    raftq.await_stop();
    lab.await_firewall_as_before();
    raftq.signal(Signal::SIGTERM);
    let since = now();
    raftq.signal(Signal::SIGCONT);
    assert_eq!(raftq.exit_code(), Some(2));
    assert!(now().saturating_sub(since) < END_MAX);
    let said = raftq.process.stderr();
    assert!(said.contains("raftq did not run for") && !said.contains("bug"), "{said}");
    lab.await_nothing_left();
}

#[test]
fn an_outage_of_a_node_without_a_cpu_is_undecided() {
    let scenario = SHORT.replace("lasts: 500ms", "lasts: 4s\navailable_within: 500ms");
    let mut run = start_text(&scenario, &["--nodes=1"]);
    run.await_word("attached to ");
    let cpu = last_cpu();
    for pid in run.processes() {
        pin(pid, &cpu);
    }
    // The kernel lets ordinary threads run once in a second, so one outage is nearly that long.
    let burner = Burner::start(&cpu);
    pause(Duration::from_secs(2));
    drop(burner);
    let ran = run.ends();
    assert_eq!((ran.code, &*ran.check("available")), (Some(2), "undecided"), "{}", ran.said());
    assert!(ran.detail("available").contains("the host was starved for"), "{}", ran.said());
}
