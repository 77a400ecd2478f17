//! `events.jsonl`: one line per event, written as it happens, by any thread.
//!
//! Each line has both clocks. `t_ns` counts from the start of the rules' clock, as in the trace and
//! in `wire.jsonl` (0 before it). `run_ns` counts from the start of the run, as in the histories.
//! `rule`, `what` and `nodes` are for people, `fact` has the same for programs.

use super::event::Happened;
use super::facts::{FORMAT, Fact};
use super::timeline::{PhaseTime, Timeline};
use raftq_common::clock;
use raftq_common::time::Nanos;
use serde::Serialize;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::directory::EVENTS;

/// The `rule` of events of the run itself.
pub const RUN: &str = "run";

/// The `rule` of events of the nodes' processes.
pub const PROCESSES: &str = "processes";

/// The `rule` of events that report what nodes answer when they are asked for their status.
pub const ASKED: &str = "asked";

/// Largest size of the file, bytes: more could not be read by a person or shown in a page. Further
/// events are left out, and the last line reports that.
pub const BYTES_MAX: u64 = 256 << 20;

/// Writes the file, and has both clocks.
#[derive(Debug)]
pub struct Recorder {
    path: PathBuf,
    epoch: Nanos,
    /// When the rules' clock started; `u64::MAX` until it did.
    rules_start: AtomicU64,
    /// The largest error of times from other hosts, ns; 0 without such hosts.
    clock_error: AtomicU64,
    started: String,
    /// Names of the nodes at the start of the rules' clock.
    nodes: Mutex<Vec<String>>,
    /// Name and beginning of each phase, since the start of the run.
    phases: Mutex<Vec<(&'static str, Nanos)>>,
    file: Mutex<File>,
    written: AtomicU64,
    lost: AtomicBool,
}

#[derive(Serialize)]
struct Line<'a> {
    t_ns: u64,
    run_ns: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_ns: Option<u64>,
    rule: &'a str,
    what: &'a str,
    #[serde(skip_serializing_if = "is_empty")]
    nodes: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    fact: Option<&'a Fact>,
}

fn is_empty(nodes: &&[String]) -> bool {
    nodes.is_empty()
}

impl Recorder {
    /// Creates the file in `directory`, for a run that began at `epoch` on this host's clock.
    pub fn create(directory: &Path, epoch: Nanos) -> io::Result<Self> {
        let path = directory.join(EVENTS);
        let file = OpenOptions::new().create(true).append(true).open(&path)?;
        let started = clock::day_at(epoch);
        let recorder = Self {
            path,
            epoch,
            rules_start: AtomicU64::new(u64::MAX),
            clock_error: AtomicU64::new(0),
            started: started.clone(),
            nodes: Mutex::default(),
            phases: Mutex::default(),
            file: Mutex::new(file),
            written: AtomicU64::new(0),
            lost: AtomicBool::new(false),
        };
        let raftq = env!("CARGO_PKG_VERSION").to_owned();
        let fact = Fact::Run { started, raftq, format: FORMAT };
        recorder.put(epoch, RUN, "begins", &[], Some(&fact));
        Ok(recorder)
    }

    /// When the run began, on this host's clock.
    #[must_use]
    pub fn epoch(&self) -> Nanos {
        self.epoch
    }

    /// Records that the rules' clock started `at` this time of the host's clock.
    pub fn rules_start(&self, at: Nanos, nodes: Vec<String>) {
        self.rules_start.store(at.0, Ordering::Relaxed);
        (*held(&self.nodes)).clone_from(&nodes);
        let fact = Fact::Clock { nodes };
        self.put(at, RUN, "the rules' clock starts", &[], Some(&fact));
    }

    /// Sets by how much the times of the next events may be wrong, because other hosts took them.
    pub fn set_clock_error(&self, error: Nanos) {
        self.clock_error.store(error.0, Ordering::Relaxed);
    }

    /// Records that a phase of the run begins.
    pub fn phase(&self, name: &'static str) {
        let now = clock::now_ns();
        held(&self.phases).push((name, now.saturating_sub(self.epoch)));
        let fact = Fact::Phase { phase: name.to_owned() };
        self.put(now, RUN, name, &[], Some(&fact));
    }

    /// The clocks and phases of the run, which ends now.
    #[must_use]
    pub fn timeline(&self) -> Timeline {
        let length_ns = clock::now_ns().saturating_sub(self.epoch).0;
        let phases = held(&self.phases);
        let next = phases.iter().skip(1).map(|(_, from)| from.0).chain([length_ns]);
        let one = |((name, from), to): (&(&'static str, Nanos), u64)| PhaseTime {
            name: (*name).to_owned(),
            from_ns: from.0,
            to_ns: to,
        };
        Timeline {
            started: self.started.clone(),
            raftq: env!("CARGO_PKG_VERSION").to_owned(),
            length_ns,
            rules_start_ns: self.rules_start_since().map(|start| start.0),
            nodes: held(&self.nodes).clone(),
            phases: phases.iter().zip(next).map(one).collect(),
        }
    }

    /// When the rules' clock started, since the start of the run. `None` if it never did.
    fn rules_start_since(&self) -> Option<Nanos> {
        let start = self.rules_start.load(Ordering::Relaxed);
        (start != u64::MAX).then(|| Nanos(start).saturating_sub(self.epoch))
    }

    /// Records an event, with its time on the rules' clock.
    pub fn note(&self, happened: &Happened) {
        let start = self.rules_start.load(Ordering::Relaxed);
        let at = if start == u64::MAX { clock::now_ns() } else { Nanos(start) + happened.t };
        let Happened { rule, what, nodes, fact, .. } = happened;
        self.put(at, rule, what, nodes, fact.as_ref());
    }

    /// Records an event, with its time on this host's clock.
    pub fn put(&self, at: Nanos, rule: &str, what: &str, nodes: &[String], fact: Option<&Fact>) {
        let start = self.rules_start.load(Ordering::Relaxed);
        let t_ns = at.saturating_sub(Nanos(start)).0;
        let run_ns = at.saturating_sub(self.epoch).0;
        let error_ns = Some(self.clock_error.load(Ordering::Relaxed)).filter(|ns| *ns > 0);
        let line = Line { t_ns, run_ns, error_ns, rule, what, nodes, fact };
        let text = serde_json::to_string(&line).unwrap_or_default() + "\n";
        let before = self.written.fetch_add(text.len() as u64, Ordering::Relaxed);
        if before > BYTES_MAX {
            return;
        }
        let text = if before + text.len() as u64 > BYTES_MAX {
            let what = "later events are left out: the file has reached its size limit";
            let line = Line { t_ns, run_ns, error_ns, rule: RUN, what, nodes: &[], fact: None };
            serde_json::to_string(&line).unwrap_or_default() + "\n"
        } else {
            text
        };
        // One write per line: if raftq is killed, at most the last line is incomplete.
        let mut file = held(&self.file);
        if file.write_all(text.as_bytes()).is_err() {
            self.lost.store(true, Ordering::Relaxed);
        }
    }

    /// What is missing in the record, for people.
    #[must_use]
    pub fn missing(&self) -> Option<String> {
        if self.has_failed() {
            Some(format!("{} is incomplete: it could not be written", self.path().display()))
        } else {
            let full = "events are left out: their file has reached its size limit";
            self.is_full().then(|| full.to_owned())
        }
    }

    /// Whether something could not be written.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.lost.load(Ordering::Relaxed)
    }

    /// Whether events were left out because the file had reached its largest size.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.written.load(Ordering::Relaxed) > BYTES_MAX
    }

    /// Path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Locks a mutex. Ignores lock poisoning: every write is complete.
fn held<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_phase_lasts_until_the_next_one_begins() {
        let directory = tempfile::tempdir().expect("a directory");
        let recorder = Recorder::create(directory.path(), clock::now_ns()).expect("a file");
        recorder.phase("starting");
        recorder.phase("warming up");
        let Timeline { phases, length_ns, .. } = recorder.timeline();
        assert_eq!(phases.len(), 2);
        assert_eq!((phases[0].name.as_str(), phases[0].to_ns), ("starting", phases[1].from_ns));
        assert_eq!(phases[1].to_ns, length_ns);
    }

    #[test]
    fn lines_bear_both_clocks_and_those_before_the_rules_stand_at_zero() {
        let directory = tempfile::tempdir().expect("a directory");
        let recorder = Recorder::create(directory.path(), Nanos(1_000)).expect("a file");
        recorder.put(Nanos(1_300), RUN, "warming up", &[], None);
        assert_eq!(recorder.rules_start_since(), None);
        recorder.rules_start(Nanos(1_500), vec!["n1".into()]);
        recorder.note(&Happened::rule(Nanos(40), "cut", "active"));
        let timeline = recorder.timeline();
        assert_eq!(timeline.rules_start_ns, Some(500));
        assert_eq!(timeline.nodes, ["n1"]);
        let text = std::fs::read_to_string(recorder.path()).expect("a file");
        let lines: Vec<Value> =
            text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
        assert_eq!(lines[0]["fact"]["is"], "run");
        let day = lines[0]["fact"]["started"].as_str().expect("a day");
        assert!(day.ends_with('Z') && day.contains('T'), "{day}");
        assert_eq!(
            lines[1..],
            [
                json!({ "t_ns": 0, "run_ns": 300, "rule": "run", "what": "warming up" }),
                json!({ "t_ns": 0, "run_ns": 500, "rule": "run",
                        "what": "the rules' clock starts",
                        "fact": { "is": "clock", "nodes": ["n1"] } }),
                json!({ "t_ns": 40, "run_ns": 540, "rule": "cut", "what": "active" }),
            ]
        );
    }
}
