//! Measures whether writes succeed, independently of the load.
//!
//! Before the faults, the probe is a closed loop: it sends a small write to each node every 50 ms,
//! but only after the previous one was answered, so that a slow system is measured and not
//! overloaded. During the faults it is an open loop: writes are sent whether or not earlier ones
//! were answered, since an operation to a minority may hang for seconds. If the system usually
//! needs more than 50 ms per write, the interval is that time. A node with unanswered writes gets
//! fewer writes, because otherwise a busy host would have no time for anything else.
//!
//! Acknowledged writes of clients count, too. No write is sent during a pause of the load, so a
//! pause is no outage.
//!
//! One thread keeps the schedule and gives each write to a free worker. In the open loop it starts
//! a new worker if none is free. Normally one worker per node is enough. Each worker has its own
//! connection.
//!
//! A node that does not respond gets a write about every 200 ms. A write times out after 1 s. If
//! the scenario delays packets, disks or CPUs, one write per node waits longer: eight times the
//! longest delay is added, up to 10 s in total.

use super::baseline::{Baseline, Limit};
use super::gate::{Gate, Pauses};
use super::layer::layered;
use super::plan::{Sessions, nanos};
use super::window::{Sample, Window, is_steady, windows};
use crate::clock::now;
use crate::error::Context;
use crate::netns::enter;
use crate::number::{to_u32, to_usize};
use crate::system::{Extra, Request, Response, Session};
use crate::{Error, Result};
use crossbeam_channel::{Receiver, Sender, TrySendError, bounded};
use hdrhistogram::Histogram;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle, park_timeout};
use std::time::Duration;

/// The shortest interval between two writes to one node.
const EVERY: Duration = Duration::from_millis(50);

/// The time limit of a write. It is the default time limit of clients, so that a slow system does
/// not look like a dead one.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// The longest time limit of [`Probe::allow_latency`]. The end of a run may have to wait that long.
const LONG_MAX: Duration = Duration::from_secs(10);

/// The limit of workers per node. If no write is answered, six wait for their responses at a time,
/// and six more may exceed their time limit before a write is skipped.
const WORKERS_MAX: usize = 12;

/// The limit of recorded writes: one day with five nodes.
const SAMPLES_MAX: usize = 10_000_000;

/// The stack size of a worker's thread, in bytes.
const STACK: usize = 512 << 10;

/// The measurements of the probe.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Availability {
    /// The number of writes that were sent.
    pub tried: u64,
    /// The number of writes that were acknowledged.
    pub succeeded: u64,
    /// The number of writes that were not sent on time, because no worker was free or raftq itself
    /// did not run. Nothing is known about these times.
    pub unsent: u64,
    /// How late writes were sent: the 99th percentile, in microseconds.
    pub late_p99_us: u64,
    /// The longest allowed period without an acknowledged write.
    pub limit: Limit,
    /// Periods in which no node acknowledged a write, if they are longer than [`Limit::reported`].
    pub unavailable: Vec<Window>,
    /// When no write was sent, because the load was paused.
    #[serde(skip)]
    pub pauses: Pauses,
    /// Every write of the probe and some of the clients, in the order of sending.
    #[serde(skip)]
    pub samples: Vec<Sample>,
}

/// A running probe. Dropping it stops the probe.
#[derive(Debug)]
pub struct Probe {
    stop: Arc<AtomicBool>,
    pace: Arc<Pace>,
    seen: Arc<Mutex<Seen>>,
    timer: Option<JoinHandle<()>>,
    epoch: Duration,
}

/// The acknowledged writes of a probe.
#[derive(Debug)]
pub struct Successes(Arc<Mutex<Seen>>);

impl Successes {
    /// Whether a write that was sent at `t` or later was acknowledged. That of a client counts only
    /// if the probe would have given it up, so that steps take as long under any load.
    #[must_use]
    pub fn any_since(&self, t: u64) -> bool {
        let seen = lock(&self.0);
        let is_slow = |sample: &Sample| sample.known - sample.sent > nanos(ANSWER_MAX);
        acknowledged(&seen.samples, t).next().is_some()
            || acknowledged(&seen.of_clients, t).any(is_slow)
    }
}

/// The acknowledged writes that were sent at `t` or later.
fn acknowledged(samples: &[Sample], t: u64) -> impl Iterator<Item = &Sample> {
    // Samples are sorted by the time they ended, except for small differences between threads.
    let slack = nanos(ANSWER_MAX);
    let late = samples.iter().rev().take_while(move |s| s.known.saturating_add(slack) >= t);
    late.filter(move |s| s.ok && s.sent >= t)
}

/// The schedule of writes.
#[derive(Debug)]
struct Pace {
    /// Whether a write is sent while the previous one is unanswered.
    is_open: AtomicBool,
    /// The interval between two writes to one node, in ns.
    every: AtomicU64,
    /// The time limit of one write at a time to each node, in ns.
    long: AtomicU64,
    gate: Gate,
}

#[derive(Debug)]
struct Seen {
    samples: Vec<Sample>,
    /// Acknowledged writes of clients, at most one for each node in [`EVERY`].
    of_clients: Vec<Sample>,
    /// The shortest time that an acknowledged write of the probe took, in ns.
    fastest: Option<u64>,
    /// The median before the faults, without starved time; at least [`EVERY`].
    usual: u64,
    late_us: Histogram<u64>,
    unsent: u64,
}

/// One write that is due now.
struct Job {
    due: Duration,
    value: u64,
    /// Its time limit, unless another write to its node has that one.
    long: Duration,
}

impl Probe {
    /// Starts the probe for `nodes` nodes. Its timestamps are relative to `epoch`.
    pub fn start(
        nodes: usize,
        sessions: &Sessions,
        netns: Option<&Path>,
        epoch: Duration,
        gate: Gate,
    ) -> Result<Self> {
        let late_us = Histogram::new(3).context(|| "the probe's histogram".into())?;
        let seen = Seen {
            samples: Vec::new(),
            of_clients: Vec::new(),
            fastest: None,
            usual: nanos(EVERY),
            late_us,
            unsent: 0,
        };
        let seen = Arc::new(Mutex::new(seen));
        let node = |node| Node::new(node, sessions, netns, &seen, epoch);
        let mut nodes: Vec<Node> = (0..nodes).map(node).collect::<Result<_>>()?;
        let stop = Arc::new(AtomicBool::new(false));
        let every = AtomicU64::new(nanos(EVERY));
        let long = AtomicU64::new(nanos(ANSWER_MAX));
        let pace = Arc::new(Pace { is_open: AtomicBool::new(false), every, long, gate });
        let (stopped, paced) = (Arc::clone(&stop), Arc::clone(&pace));
        let timer = Builder::new().name("probe".into()).stack_size(STACK);
        let timer = timer.spawn(move || {
            keep_time(&mut nodes, &paced, &stopped);
            for node in nodes {
                node.join();
            }
        });
        let timer = Some(timer.context(|| "the probe's thread".into())?);
        Ok(Self { stop, pace, seen, timer, epoch })
    }

    /// The key that is written through a node. Its values are rising numbers.
    #[must_use]
    pub fn key(node: usize) -> String {
        format!("probe/{node}")
    }

    /// Writes to each node at most this often, for a system that takes much longer to fail over.
    pub fn slow_down(&self, every: Duration) {
        self.pace.every.fetch_max(nanos(every), Ordering::Relaxed);
    }

    /// Lets one write at a time to each node take this much longer, so that slow commits are seen.
    pub fn allow_latency(&self, latency: Duration) {
        self.pace.long.store(nanos((ANSWER_MAX + latency).min(LONG_MAX)), Ordering::Relaxed);
    }

    /// The same sessions, whose acknowledged writes count like those of the probe.
    #[must_use]
    pub fn observe(&self, sessions: &Sessions) -> Sessions {
        let (seen, epoch) = (Arc::clone(&self.seen), self.epoch);
        layered(sessions, move |node, request, call| {
            let t = || nanos(now().saturating_sub(epoch));
            let sent = t();
            let response = call(request)?;
            if is_commit(request, &response) {
                let (known, mut seen) = (t(), lock(&seen));
                let all = &mut seen.of_clients;
                let mut recent = all.iter().rev().take_while(|it| it.known + nanos(EVERY) > known);
                if recent.all(|it| it.node != node) && all.len() < SAMPLES_MAX {
                    all.push(Sample { sent, known, node, ok: true });
                }
            }
            Ok(response)
        })
    }

    /// The pauses of the load so far.
    #[must_use]
    pub fn pauses(&self) -> Pauses {
        self.pace.gate.pauses(self.epoch)
    }

    /// Switches to the open loop when the faults begin: from now on, no write waits for the
    /// response to another one. `starved` returns how long the host was starved during a time span.
    pub fn faults_begin(&self, starved: impl Fn(u64, u64) -> u64) {
        let mut seen = lock(&self.seen);
        let median = |took: &dyn Fn(&Sample) -> u64| {
            let mut all: Vec<u64> = seen.samples.iter().filter(|it| it.ok).map(took).collect();
            all.sort_unstable();
            all.get(all.len() / 2).copied().unwrap_or_default()
        };
        let took = |it: &Sample| it.known.saturating_sub(it.sent);
        let usual = median(&|it| took(it).saturating_sub(starved(it.sent, it.known)));
        // The system may have been slow without the starvation, and more writes would pile up.
        let every = median(&took).min(3 * usual).max(self.pace.every.load(Ordering::Relaxed));
        seen.usual = usual.max(nanos(EVERY));
        self.pace.every.store(every, Ordering::Relaxed);
        self.pace.is_open.store(true, Ordering::Relaxed);
    }

    /// Returns the time of the first acknowledgement of a write that was sent at `t` or later.
    /// Times are in nanoseconds of the run's clock.
    #[must_use]
    pub fn first_success_since(&self, t: u64) -> Option<u64> {
        let seen = lock(&self.seen);
        acknowledged(&seen.samples, t)
            .chain(acknowledged(&seen.of_clients, t))
            .map(|it| it.known)
            .min()
    }

    /// Its acknowledged writes, for other threads.
    #[must_use]
    pub fn successes(&self) -> Successes {
        Successes(Arc::clone(&self.seen))
    }

    /// Whether the writes that were sent at `from` or later go on succeeding, and one of them was
    /// sent at `since` or later.
    #[must_use]
    pub fn is_steady(&self, from: u64, since: u64) -> bool {
        let seen = lock(&self.seen);
        let usual = self.pace.every.load(Ordering::Relaxed).max(seen.fastest.unwrap_or_default());
        let pause = nanos(ANSWER_MAX).max(5 * usual);
        let recent = from.max(since.saturating_sub(3 * pause));
        let late = seen.samples.iter().rev().take_while(|sample| sample.known >= recent);
        is_steady(late.filter(|it| it.ok && it.sent >= from).copied().collect(), since, pause)
    }

    /// The number of writes that were acknowledged so far.
    #[must_use]
    pub fn succeeded(&self) -> usize {
        lock(&self.seen).samples.iter().filter(|sample| sample.ok).count()
    }

    /// Stops the probe and returns its measurements. Unless the scenario sets a limit, it is
    /// computed from the writes in the span `undisturbed` of the run's clock. `starved` returns how
    /// long the host was starved during a time span.
    #[must_use]
    pub fn finish(
        mut self,
        undisturbed: (u64, u64),
        scenario: Option<u64>,
        starved: impl Fn(u64, u64) -> u64,
    ) -> Availability {
        self.join();
        let mut seen = lock(&self.seen);
        let mut samples = std::mem::take(&mut seen.samples);
        let limit = Limit::new(Baseline::of(&samples, undisturbed, starved), seen.usual, scenario);
        let tried = samples.len() as u64;
        let succeeded = samples.iter().filter(|sample| sample.ok).count() as u64;
        samples.append(&mut seen.of_clients);
        samples.sort_by_key(|sample| (sample.sent, sample.node));
        let pauses = self.pauses();
        let unpaused = windows(&samples, limit.reported()).into_iter().flat_map(|whole| {
            let parts = pauses.outside(whole.from, whole.to).map(move |(from, to)| Window {
                from,
                to,
                ..whole
            });
            parts.filter(move |part| *part == whole || part.to - part.from > limit.reported())
        });
        let unavailable = unpaused.collect();
        Availability {
            tried,
            succeeded,
            unsent: seen.unsent,
            late_p99_us: seen.late_us.value_at_quantile(0.99),
            unavailable,
            pauses,
            limit,
            samples,
        }
    }

    fn join(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(timer) = self.timer.take() {
            timer.thread().unpark();
            let _ = timer.join();
        }
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.join();
    }
}

/// Whether a response proves a commit. A removal does not: its key may have been absent.
fn is_commit(request: &Request, response: &Response) -> bool {
    let writes = match request {
        Request::Write { .. } | Request::Cas { .. } | Request::Create { .. } => true,
        Request::Extra(Extra::Txn | Extra::Enqueue, _) => !request.only_reads(),
        _ => false,
    };
    writes && *response != Response::Refused
}

fn lock(seen: &Mutex<Seen>) -> std::sync::MutexGuard<'_, Seen> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sends writes on schedule, to one node after the other, so that they are spread evenly.
fn keep_time(nodes: &mut [Node], pace: &Pace, stop: &AtomicBool) {
    let turns = to_u32(nodes.len().max(1));
    let (mut due, mut value) = (now(), 0_u64);
    while !stop.load(Ordering::Relaxed) {
        let left = due.saturating_sub(now());
        if !left.is_zero() {
            park_timeout(left);
            continue;
        }
        let turn = to_usize(value % u64::from(turns));
        let every = Duration::from_nanos(pace.every.load(Ordering::Relaxed));
        if let Some(node) = nodes.get_mut(turn).filter(|_| !pace.gate.is_closed()) {
            // If this thread was delayed, the missed writes are not sent later in a burst.
            let missed = now().saturating_sub(due) >= every;
            let long = Duration::from_nanos(pace.long.load(Ordering::Relaxed));
            let job = Job { due, value, long };
            if pace.is_open.load(Ordering::Relaxed) {
                node.send(job, missed);
            } else if !missed {
                node.send_if_idle(job);
            }
        }
        value += 1;
        due += every / turns;
    }
}

/// Sends the writes to one node, through its workers.
struct Node {
    number: usize,
    jobs: Sender<Job>,
    todo: Receiver<Job>,
    workers: Vec<JoinHandle<()>>,
    /// The number of unanswered writes.
    owed: Arc<AtomicUsize>,
    /// Whether one of them has the long time limit.
    has_long: Arc<AtomicBool>,
    /// The number of turns in a row that were skipped because of unanswered writes.
    skipped: usize,
    sessions: Sessions,
    netns: Option<PathBuf>,
    seen: Arc<Mutex<Seen>>,
    epoch: Duration,
}

impl Node {
    fn new(
        number: usize,
        sessions: &Sessions,
        netns: Option<&Path>,
        seen: &Arc<Mutex<Seen>>,
        epoch: Duration,
    ) -> Result<Self> {
        // Without capacity, a job can only be sent to a worker that is already waiting for one.
        let (jobs, todo) = bounded(0);
        let mut node = Self {
            number,
            jobs,
            todo,
            workers: Vec::new(),
            owed: Arc::default(),
            has_long: Arc::default(),
            skipped: 0,
            sessions: Arc::clone(sessions),
            netns: netns.map(Path::to_owned),
            seen: Arc::clone(seen),
            epoch,
        };
        let (ready, started) = bounded(1);
        node.spawn_worker(None, Some(ready))?;
        started.recv().unwrap_or_else(|_| Err(Error::new("a probe ended at once")))?;
        Ok(node)
    }

    /// Sends a write, unless another one is unanswered.
    fn send_if_idle(&self, job: Job) {
        let _ = self.jobs.try_send(job);
    }

    fn send(&mut self, job: Job, missed: bool) {
        // Skip one turn for every two unanswered writes.
        if self.skipped < self.owed.load(Ordering::Relaxed) / 2 {
            self.skipped += 1;
            return;
        }
        self.skipped = 0;
        let sent = !missed
            && match self.jobs.try_send(job) {
                Ok(()) => true,
                Err(TrySendError::Full(job) | TrySendError::Disconnected(job)) => {
                    self.workers.len() < WORKERS_MAX && self.spawn_worker(Some(job), None).is_ok()
                }
            };
        if !sent {
            lock(&self.seen).unsent += 1;
        }
    }

    fn spawn_worker(&mut self, job: Option<Job>, ready: Option<Sender<Result<()>>>) -> Result<()> {
        let (todo, netns) = (self.todo.clone(), self.netns.clone());
        let mut worker = Worker {
            node: self.number,
            sessions: Arc::clone(&self.sessions),
            session: None,
            owed: Arc::clone(&self.owed),
            has_long: Arc::clone(&self.has_long),
            seen: Arc::clone(&self.seen),
            epoch: self.epoch,
        };
        let work = move || {
            let entered = netns.as_deref().map_or(Ok(()), enter);
            let usable = entered.is_ok();
            if let Some(ready) = ready {
                let _ = ready.send(entered);
            }
            if usable {
                job.into_iter().chain(todo.iter()).for_each(|job| worker.write(&job));
            }
        };
        let thread = Builder::new().name(format!("probe {}", self.number)).stack_size(STACK);
        self.workers.push(thread.spawn(work).context(|| "a probe's thread".into())?);
        Ok(())
    }

    /// Waits until every worker has finished its current write.
    fn join(self) {
        drop((self.jobs, self.todo));
        for worker in self.workers {
            let _ = worker.join();
        }
    }
}

struct Worker {
    node: usize,
    sessions: Sessions,
    session: Option<Box<dyn Session>>,
    has_long: Arc<AtomicBool>,
    owed: Arc<AtomicUsize>,
    seen: Arc<Mutex<Seen>>,
    epoch: Duration,
}

impl Worker {
    fn write(&mut self, job: &Job) {
        self.owed.fetch_add(1, Ordering::Relaxed);
        let (node, t) = (self.node, |at: Duration| nanos(at.saturating_sub(self.epoch)));
        if self.session.is_none() {
            self.session = (self.sessions)(node).ok();
        }
        let is_long = !self.has_long.swap(true, Ordering::Relaxed);
        let (key, limit) = (Probe::key(node), if is_long { job.long } else { ANSWER_MAX });
        let request = Request::Write { key, value: job.value.to_string() };
        let sent = now();
        let answer = self.session.as_mut().map(|session| session.call(&request, limit));
        if is_long {
            self.has_long.store(false, Ordering::Relaxed);
        }
        let ok = matches!(answer, Some(Ok(Response::Done)));
        let sample = Sample { sent: t(sent), known: t(now()), node, ok };
        self.owed.fetch_sub(1, Ordering::Relaxed);
        if !ok {
            self.session = None;
        }
        let late = sent.saturating_sub(job.due).as_micros();
        let mut seen = lock(&self.seen);
        let _ = seen.late_us.record(u64::try_from(late).unwrap_or(u64::MAX));
        let took = ok.then(|| sample.known - sample.sent);
        seen.fastest = seen.fastest.into_iter().chain(took).min();
        if seen.samples.len() < SAMPLES_MAX {
            seen.samples.push(sample);
        }
    }
}

#[cfg(test)]
mod tests;
