//! Measures when threads on this host had to wait for a CPU, and for how long.
//!
//! On a host without a free CPU, every cluster is slow. If a check finds a cluster too slow,
//! it asks this module whether the host can explain that:
//!
//! ```text
//!   a thread   sleeps 5 ms    late      sleeps 5 ms   sleeps 5 ms
//!   |-------------------------|#########|-------------|-------------|
//!                             due       woken
//! ```
//!
//! Two threads of ordinary priority, like those of nodes and clients, only sleep. The time between
//! `due` and `woken` is time in which a ready thread did not get a CPU: other processes used
//! them all, a hypervisor had taken them away, or a control group had used up its share. Whatever
//! delays raftq's own high-priority threads delays these threads too. The kernel's own figures
//! ([`sources`]) are recorded as well. Some kernels do not have them, and they are high on every
//! busy host. Nodes in other control groups may get no CPU while these threads do, so their own
//! waiting is measured, too ([`Watch::follow_nodes`]).

mod nodes;
mod samples;
mod sources;

pub use samples::{LoadHistory, Starved};

use crate::Result;
use crate::clock::{now, pause};
use crate::error::Context;
use nodes::NodeWaits;
use samples::{NODES, WATCHERS};
use sources::Sources;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

/// How long a thread sleeps at a time.
const SLEEP: Duration = Duration::from_millis(5);

/// The interval between readings of the kernel's own figures.
const READ_EVERY: Duration = Duration::from_millis(200);

/// The stack size of a thread, in bytes.
const STACK: usize = 128 << 10;

/// Measures the host until it is dropped.
#[derive(Debug)]
pub struct Watch {
    course: Arc<Mutex<LoadHistory>>,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    /// For each node that is followed, whether it had a process and has none now.
    exited: Arc<[AtomicBool]>,
}

impl Watch {
    /// Starts measuring.
    pub fn start() -> Result<Self> {
        let course = Arc::new(Mutex::new(LoadHistory::starting_at(now())));
        let mut watch =
            Self { course, stop: Arc::default(), threads: Vec::new(), exited: Arc::default() };
        for i in 0..WATCHERS {
            let (course, stop) = (Arc::clone(&watch.course), Arc::clone(&watch.stop));
            let thread = Builder::new().name(format!("sleeper {i}")).stack_size(STACK);
            let thread = thread.spawn(move || sleep_and_compare(i, &course, &stop));
            watch.threads.push(thread.context(|| "a thread that measures the host".into())?);
        }
        Ok(watch)
    }

    /// Also measures how long the processes of so many nodes wait. `pids` finds those of one node.
    /// As long as none was visible, CPU pressure counts instead.
    pub fn follow_nodes(
        &mut self,
        count: usize,
        pids: impl Fn(usize) -> Vec<u32> + Send + 'static,
    ) -> Result<()> {
        lock(&self.course).counts_pressure = true;
        self.exited = (0..count).map(|_| AtomicBool::new(false)).collect();
        let (course, stop) = (Arc::clone(&self.course), Arc::clone(&self.stop));
        let exited = Arc::clone(&self.exited);
        let thread = Builder::new().name("node waits".into());
        let thread = thread.spawn(move || read_nodes(&pids, &exited, &course, &stop));
        self.threads.push(thread.context(|| "a thread that measures the nodes".into())?);
        Ok(())
    }

    /// Whether a node that is followed has lost its processes, and has no new ones.
    #[must_use]
    pub fn has_exited(&self, node: usize) -> bool {
        self.exited.get(node).is_some_and(|it| it.load(Ordering::Relaxed))
    }

    /// The measurements so far.
    #[must_use]
    pub fn course(&self) -> LoadHistory {
        lock(&self.course).clone()
    }

    /// How long the host was starved between two times of the monotonic clock.
    #[must_use]
    pub fn within(&self, from: Duration, to: Duration) -> Starved {
        lock(&self.course).between(from, to)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

fn lock(course: &Mutex<LoadHistory>) -> std::sync::MutexGuard<'_, LoadHistory> {
    course.lock().unwrap_or_else(PoisonError::into_inner)
}

fn sleep_and_compare(i: usize, course: &Mutex<LoadHistory>, stop: &AtomicBool) {
    // One of the threads also reads the kernel's figures.
    let mut sources = (i == 0).then(Sources::open);
    let mut read_at = Duration::ZERO;
    while !stop.load(Ordering::Relaxed) {
        let due = now() + SLEEP;
        pause(SLEEP);
        let woken = now();
        lock(course).woken(i, due, woken);
        if let Some(sources) = &mut sources
            && woken >= read_at
        {
            let reading = sources.read();
            lock(course).read(woken, reading);
            read_at = woken + READ_EVERY;
        }
    }
}

fn read_nodes(
    pids: &dyn Fn(usize) -> Vec<u32>,
    exited: &[AtomicBool],
    course: &Mutex<LoadHistory>,
    stop: &AtomicBool,
) {
    let mut nodes: Vec<_> = exited.iter().map(|_| (NodeWaits::default(), false)).collect();
    while !stop.load(Ordering::Relaxed) {
        let mut longest = None;
        for (i, (node, was_seen)) in nodes.iter_mut().enumerate() {
            let waited = node.read(|| pids(i));
            *was_seen |= waited.is_some();
            exited[i].store(*was_seen && waited.is_none(), Ordering::Relaxed);
            longest = longest.max(waited);
        }
        if let Some(waited) = longest {
            let (at, mut course) = (now(), lock(course));
            course.counts_pressure = false;
            course.woken(NODES, at.saturating_sub(waited), at);
        }
        pause(READ_EVERY);
    }
}

#[cfg(test)]
mod tests;
