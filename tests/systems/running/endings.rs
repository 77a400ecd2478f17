//! Signals in each phase of `cut`, `run` and `hunt`, and during a fault of a node. The phases
//! are those that an undisturbed raftq records in `events.jsonl`. They get the signals in turn;
//! with `RAFTQ_ENDINGS=all` each phase gets each signal, which takes minutes.
//!
//! A phase whose length can be set lasts until the signal. The others take milliseconds, and the
//! signal may come after them.

use super::{User, end, harmless, light, until};
use nix::sys::signal::Signal::{self, SIGHUP, SIGINT, SIGKILL, SIGTERM};
use raftq_harness::process::Process;
use raftq_testkit::shutdown::state;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::Duration;

const SIGNALS: [Signal; 4] = [SIGINT, SIGTERM, SIGHUP, SIGKILL];

const RUN: &str = "run scenario.yaml --attach URL --out out";

/// Shorter than the timeouts that an ending must not wait for.
const ENDS_WITHIN: Duration = Duration::from_secs(28);

/// What raftq has recorded about the run itself, and about the rule of `cut`.
fn phases(run: &Path) -> Vec<String> {
    let text = fs::read_to_string(run.join("events.jsonl")).unwrap_or_default();
    let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let own = events.filter(|it| it["fact"]["phase"].is_string() || it["rule"] == "cut");
    own.filter_map(|it| Some(it["what"].as_str()?.to_owned())).collect()
}

/// A scenario that stays in this phase, if its length can be set.
fn staying_in(phase: &str) -> Option<Value> {
    let key = match phase {
        "warming up" => "/warm_up",
        "faults" => "/rules/0/for",
        "settling" => "/settle",
        _ => return None,
    };
    let mut scenario = short();
    *scenario.pointer_mut(key).expect("it is set") = "10m".into();
    Some(scenario)
}

fn short() -> Value {
    harmless(&light(), "300ms")
}

/// Sends the signal, and returns what raftq has printed until its end.
fn end_by(signal: Signal, mut raftq: Process) -> String {
    // After its last phase it may have ended already.
    let _ = raftq.signal(signal);
    raftq.wait(ENDS_WITHIN).unwrap_or_else(|e| panic!("{signal}: {e}\n{}", raftq.stdout()));
    raftq.stdout()
}

fn states(said: &str) -> &str {
    said.lines().find(|line| line.contains("members at the end: ")).expect(said)
}

impl User {
    fn phases_of(&self, words: &str) -> Vec<String> {
        self.write("scenario.yaml", &short());
        let (_, said) = end(self.start(words));
        assert!(states(&said).contains("n3 "), "{said}");
        self.assert_unharmed(&said);
        let phases = phases(&self.path("out"));
        assert!(phases.len() >= 2, "{phases:?}\n{said}");
        phases
    }

    /// `start` starts a raftq that records its phases in the directory `run`, within `out`. It
    /// also returns whether raftq stays in the given phase until the signal.
    fn end_in_each(
        &self,
        all: &[String],
        run: &str,
        start: impl Fn(&str, Signal) -> (Process, bool),
    ) {
        let mut signals = SIGNALS.into_iter().cycle();
        let wants_all = std::env::var("RAFTQ_ENDINGS").is_ok_and(|it| it == "all");
        let each = SIGNALS.len().div_ceil(if wants_all { 1 } else { all.len() });
        for phase in all {
            for signal in signals.by_ref().take(each) {
                let _ = fs::remove_dir_all(self.path("out"));
                let ((mut raftq, stays), mut has_begun) = (start(phase, signal), false);
                until(phase, || {
                    let (has_ended, seen) = (raftq.ended().is_some(), phases(&self.path(run)));
                    // A hunt removes the directory of a run that has held.
                    let is_past = seen.contains(phase) || (has_begun && seen.is_empty());
                    has_begun = !seen.is_empty();
                    assert!(is_past || !has_ended, "no phase {phase}:\n{}", raftq.stdout());
                    is_past.then_some(())
                });
                if stays {
                    assert_eq!(phases(&self.path(run)).last(), Some(phase), "{}", raftq.stdout());
                    assert_eq!(raftq.ended(), None, "{}", raftq.stdout());
                }
                let case = format!("{signal} in `{phase}`:\n{}", end_by(signal, raftq));
                if signal == SIGKILL {
                    self.clean(&case);
                } else {
                    assert!(["n1 ", "n2 ", "n3 "].iter().all(|it| states(&case).contains(it)));
                }
                self.assert_unharmed(&case);
            }
        }
    }
}

#[test]
fn no_ending_of_cut_harms_the_cluster() {
    let (user, cut) = (User::new(&[]), "cut n2 --for 300ms --adapter etcd --attach URL --out out");
    let phases = user.phases_of(cut);
    assert!(phases.iter().any(|it| it == "active"), "{phases:?}");
    user.end_in_each(&phases, "out", |phase, signal| {
        // SIGHUP does not end a cut.
        let stays = phase == "active" && signal != SIGHUP;
        (user.start(&cut.replace("300ms", if stays { "10m" } else { "300ms" })), stays)
    });
}

#[test]
fn no_ending_of_run_harms_the_cluster() {
    let user = User::new(&[]);
    let phases = user.phases_of(RUN);
    assert_eq!(phases.iter().filter_map(|it| staying_in(it)).count(), 3, "{phases:?}");
    user.end_in_each(&phases, "out", |phase, _| {
        user.write("scenario.yaml", &staying_in(phase).unwrap_or_else(short));
        (user.start(RUN), staying_in(phase).is_some())
    });
}

#[test]
fn no_ending_of_hunt_harms_the_cluster() {
    let user = User::new(&[]);
    let state = user.planned_hunt(&short(), 2);
    user.end_in_each(&user.phases_of(RUN), "out/running/1/run", |phase, _| {
        let mut state = state.clone();
        for (seed, plan) in state["planned"].as_array_mut().expect("plans").iter_mut().enumerate() {
            plan["scenario"] = staying_in(phase).unwrap_or_else(short);
            plan["scenario"]["seed"] = seed.into();
        }
        fs::create_dir(user.path("out")).expect("a directory");
        user.write("out/hunt.json", &state);
        (user.start("hunt etcd --attach URL --out out"), staying_in(phase).is_some())
    });
}

#[test]
fn an_ending_does_not_wait_for_a_cluster_that_hangs() {
    let user = User::new(&[]);
    user.write("scenario.yaml", &staying_in("settling").expect("it has a length"));
    let raftq = user.start_until(RUN, "healed");
    let signal_all = |signal| {
        for pid in &user.processes {
            let pid = nix::unistd::Pid::from_raw(pid.cast_signed());
            nix::sys::signal::kill(pid, signal).expect("the node runs");
        }
    };
    signal_all(Signal::SIGSTOP);
    until("a request to fail", || user.etcd.cluster.roles().fresh(0).is_none().then_some(()));
    let said = end_by(SIGTERM, raftq);
    assert_eq!(states(&said).matches("has reported no status").count(), 3, "{said}");
    assert!(said.contains("are left in the cluster") && said.contains("raftq clean"), "{said}");
    signal_all(Signal::SIGCONT);
    user.etcd.agree("mine");
    user.clean(&said);
    user.assert_unharmed(&said);
}

#[test]
fn each_ending_resumes_a_paused_node() {
    let (user, mut scenario) = (User::new(&[]), short());
    scenario["rules"] = json!([{ "node": "random follower", "do": "pause", "for": "10m" }]);
    user.write("scenario.yaml", &scenario);
    let paused = || user.processes.iter().filter(|pid| state(**pid) == Some('T')).count();
    for signal in SIGNALS {
        let _ = fs::remove_dir_all(user.path("out"));
        let raftq = user.start_until(&format!("{RUN} --allow-process-faults"), "pause done");
        assert_eq!(paused(), 1, "{}", raftq.stdout());
        let case = format!("{signal}:\n{}", end_by(signal, raftq));
        // After SIGKILL, the guardian resumes the node before it ends.
        user.await_same_processes(&case);
        assert_eq!(paused(), 0, "{case}");
        if signal == SIGKILL {
            user.clean(&case);
        }
        user.assert_unharmed(&case);
    }
}
