//! Samples a run twenty times a second on a separate thread: the sizes of the nodes' logs
//! (`logs.jsonl`), and the status that the nodes report.
//!
//! The sizes show which bytes a node logged around a given time, without parsing the timestamps of
//! any system.

use super::facts::{Fact, ReportedRole};
use super::recorder::{ASKED, Recorder};
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_harness::cluster::View;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use super::directory::LOGS;

/// Sampling interval.
const EVERY: Duration = Duration::from_millis(50);

/// Largest number of lines in the index of logs. The last one is marked if the limit is reached.
const LINES_MAX: usize = 400_000;

/// Largest number of role changes that are recorded.
const ROLES_MAX: usize = 20_000;

/// The size of a log at one time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSize {
    /// Time since the start of the run, ns.
    pub run_ns: u64,
    /// The node that writes the log.
    pub node: String,
    /// Size of the log, bytes.
    pub bytes: u64,
    /// Whether this is the last line because the limit is reached.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last: bool,
}

/// A role and term that a node began to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reported {
    /// When, on the host's clock.
    pub at: Nanos,
    /// The index of the node.
    pub node: usize,
    /// Its role.
    pub role: ReportedRole,
    /// Its term, if it reports one.
    pub term: Option<u64>,
    /// In how many responses in a row.
    pub times: u32,
}

/// What is sampled.
pub struct Watched {
    /// Names of the nodes.
    pub nodes: Vec<String>,
    /// Their logs, in the same order. Empty for a cluster that raftq did not start.
    pub logs: Vec<PathBuf>,
    /// Returns the last status of a node. `None` if the nodes are not asked.
    pub view: Option<Box<dyn Fn(usize) -> View + Send>>,
}

/// Handle of the thread. Dropping it ends the thread, after a last sample.
#[derive(Debug)]
pub struct Sampler {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<Vec<Reported>>>,
}

impl Sampler {
    /// Starts the thread. It writes the index of logs into `directory`, and role changes to the
    /// recorder.
    pub fn start(directory: &Path, watched: Watched, recorder: &Arc<Recorder>) -> io::Result<Self> {
        let index = if watched.logs.is_empty() {
            None
        } else {
            Some(Index::create(&directory.join(LOGS), watched.logs.len())?)
        };
        let nodes = watched.nodes.len();
        let recorder = Arc::clone(recorder);
        let looking = SamplerThread {
            watched,
            index,
            recorder,
            reported: vec![None; nodes],
            asked_at: vec![Duration::ZERO; nodes],
            changes: Vec::new(),
        };
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::Builder::new().name("raftq-sampler".into());
        let thread = thread.spawn(move || {
            raftq_harness::process::leave_signals_to_others();
            looking.run(&stopped)
        })?;
        Ok(Self { stop, thread: Some(thread) })
    }

    /// Ends the thread, and returns each change of what a node reported, if all were recorded.
    pub fn finish(&mut self) -> Option<Vec<Reported>> {
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take()?;
        thread.thread().unpark();
        thread.join().ok().filter(|changes| changes.len() < ROLES_MAX)
    }
}

impl Drop for Sampler {
    fn drop(&mut self) {
        self.finish();
    }
}

struct SamplerThread {
    watched: Watched,
    index: Option<Index>,
    recorder: Arc<Recorder>,
    /// The last recorded role and term of each node.
    reported: Vec<Option<(ReportedRole, Option<u64>)>>,
    /// When each node was last asked.
    asked_at: Vec<Duration>,
    changes: Vec<Reported>,
}

impl SamplerThread {
    fn run(mut self, stop: &AtomicBool) -> Vec<Reported> {
        loop {
            let is_last = stop.load(Ordering::Relaxed);
            self.look();
            if is_last {
                return self.changes;
            }
            std::thread::park_timeout(EVERY);
        }
    }

    fn look(&mut self) {
        let now = clock::now_ns().saturating_sub(self.recorder.epoch());
        if let Some(index) = &mut self.index {
            for (i, path) in self.watched.logs.iter().enumerate() {
                let bytes = fs::metadata(path).map_or(0, |file| file.len());
                index.grown(now, &self.watched.nodes[i], i, bytes);
            }
            index.flush();
        }
        let Some(view) = &self.watched.view else { return };
        for i in 0..self.watched.nodes.len() {
            let view = view(i);
            if let Some(said) = said(&view)
                && self.reported[i] != Some(said)
                && self.changes.len() < ROLES_MAX
            {
                let (role, term) = said;
                self.changes.push(Reported { at: view.at.into(), node: i, role, term, times: 0 });
                self.reported[i] = Some(said);
                self.report(i, Nanos::from(view.at), said);
            }
            let is_new = std::mem::replace(&mut self.asked_at[i], view.at) != view.at;
            if let Some(last) = self.changes.iter_mut().rfind(|it| it.node == i).filter(|_| is_new)
            {
                last.times = last.times.saturating_add(1);
            }
        }
    }

    fn report(&self, node: usize, at: Nanos, (role, term): (ReportedRole, Option<u64>)) {
        let name = &self.watched.nodes[node];
        let term_text = term.map_or(String::new(), |term| format!(" in term {term}"));
        let what = match role {
            ReportedRole::Leader => format!("{name} reports that it leads{term_text}"),
            ReportedRole::Follower => format!("{name} reports that it follows{term_text}"),
            ReportedRole::Leaderless => format!("{name} knows no leader{term_text}"),
            ReportedRole::Silent => format!("{name} does not answer"),
        };
        let fact = Fact::Role { role, term };
        self.recorder.put(at, ASKED, &what, std::slice::from_ref(name), Some(&fact));
    }
}

/// The role and term that a node reports. `None` if it was not asked so far.
fn said(view: &View) -> Option<(ReportedRole, Option<u64>)> {
    match &view.status {
        Some(status) if status.leads => Some((ReportedRole::Leader, status.term)),
        Some(status) if status.leader.is_some() => Some((ReportedRole::Follower, status.term)),
        Some(status) => Some((ReportedRole::Leaderless, status.term)),
        None if view.at > Duration::ZERO => Some((ReportedRole::Silent, None)),
        None => None,
    }
}

/// The index of logs. If it cannot be written, there are no excerpts, but nothing else is affected.
struct Index {
    file: BufWriter<File>,
    bytes: Vec<u64>,
    lines: usize,
}

impl Index {
    fn create(path: &Path, logs: usize) -> io::Result<Self> {
        let file = BufWriter::new(File::create(path)?);
        Ok(Self { file, bytes: vec![0; logs], lines: 0 })
    }

    fn grown(&mut self, now: Nanos, node: &str, i: usize, bytes: u64) {
        if self.bytes[i] == bytes || self.lines >= LINES_MAX {
            return;
        }
        self.bytes[i] = bytes;
        self.lines += 1;
        let is_last = self.lines == LINES_MAX;
        let line = LogSize { run_ns: now.0, node: node.to_owned(), bytes, is_last };
        let line = serde_json::to_string(&line).unwrap_or_default();
        if let Err(e) = writeln!(self.file, "{line}") {
            self.lines = LINES_MAX;
            log::warn!("the nodes' logs are not indexed any more: {e}");
        }
    }

    /// Flushes after each sample, so that a killed raftq leaves all samples but the current one.
    fn flush(&mut self) {
        if let Err(e) = self.file.flush() {
            self.lines = LINES_MAX;
            log::warn!("the nodes' logs are not indexed any more: {e}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_harness::system::NodeStatus;
    use std::sync::Mutex;

    fn view(leads: bool, term: u64) -> View {
        let leader = Some("x".to_owned());
        let status = Some(NodeStatus {
            response: String::new(),
            leads,
            leader,
            member: None,
            term: Some(term),
            index: None,
        });
        View { status, at: Duration::from_secs(3), ..View::default() }
    }

    #[test]
    fn logs_are_indexed_as_they_grow_and_roles_reported_as_they_change() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = directory.path().join("n1.log");
        fs::write(&log, "one\n").expect("a log");
        // Written as a node does: a file that is replaced is empty for a moment.
        let append = |text: &str| {
            let mut file = fs::File::options().append(true).open(&log).expect("a log");
            std::io::Write::write_all(&mut file, text.as_bytes()).expect("a log");
        };
        let recorder = Recorder::create(directory.path(), Nanos(1)).expect("events");
        let recorder = Arc::new(recorder);
        let says = Arc::new(Mutex::new(view(false, 2)));
        let answers = Arc::clone(&says);
        let watched = Watched {
            nodes: vec!["n1".into()],
            logs: vec![log.clone()],
            view: Some(Box::new(move |_| answers.lock().expect("not poisoned").clone())),
        };
        let sampler = Sampler::start(directory.path(), watched, &recorder).expect("a thread");
        let read = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
        let until = |word: &str| {
            let limit = Duration::from_secs(10);
            let step = Duration::from_millis(5);
            let both = || read(LOGS) + &read(super::super::directory::EVENTS);
            let seen = raftq_common::clock::wait_for(word, limit, step, || {
                both().contains(word).then_some(())
            });
            seen.unwrap_or_else(|e| panic!("{e}: {}", both()));
        };
        until("\"bytes\":4");
        until("n1 reports that it follows in term 2");
        append("two\n");
        *says.lock().expect("not poisoned") = view(true, 3);
        until("\"bytes\":8");
        until("n1 reports that it leads in term 3");
        append("three\n");
        // The last sample is taken after the last write.
        drop(sampler);
        let lines = read(LOGS);
        let grown: Vec<LogSize> =
            lines.lines().map(|line| serde_json::from_str(line).expect("a line")).collect();
        assert_eq!(grown.iter().map(|one| one.bytes).collect::<Vec<_>>(), [4, 8, 14]);
        let said = read(super::super::directory::EVENTS).matches("\"is\":\"role\"").count();
        assert_eq!(said, 2, "each change once, not each look");
    }
}
