//! The threads of the clients: starting them, counting their operations, and stopping them.

use super::client::Client;
use super::counts::{Counts, Tally};
use super::plan::Shared;
pub use super::plan::{Plan, Sessions, Sticky};
use super::writer::Recorder;
use crate::error::Context;
use crate::netns::enter;
use crate::workloads::{Keys, Skew};
use crate::{Error, Result};
use crossbeam_channel::bounded;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

/// The stack size of a client's thread, in bytes. There may be thousands of threads.
const STACK: usize = 512 << 10;

/// Running clients. Dropping this stops them.
pub struct Load {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// The results of clients that have stopped.
#[derive(Debug)]
pub struct Stopped {
    /// The counted results of their operations.
    pub counts: Counts,
    /// The keys that they used.
    pub keys: Arc<Keys>,
    /// An unused process number.
    pub process: u64,
}

impl std::fmt::Debug for Load {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Load").field("plan", &self.shared.plan).finish_non_exhaustive()
    }
}

impl Load {
    /// Starts all clients.
    pub fn start(plan: Plan, sessions: Sessions, recorder: Recorder) -> Result<Self> {
        if plan.clients == 0 {
            return Err(Error::new("there are no clients; ask for at least one"));
        }
        let threads = plan.clients + plan.observers().0;
        let name = plan.workload.description().key_prefix.to_string().repeat(plan.earlier + 1);
        let keys =
            Arc::new(Keys::new(&(name + &plan.run_id), plan.keys, Skew(plan.skew), plan.per_key));
        let shared = Arc::new(Shared {
            keys,
            sessions,
            recorder,
            stop: AtomicBool::new(false),
            processes: AtomicU64::new(threads as u64),
            answered: AtomicU64::new(0),
            unrecorded: AtomicU64::new(0),
            tally: Mutex::new(Tally::new()),
            plan,
        });
        let mut load = Self { shared, threads: Vec::new() };
        for i in 0..threads {
            let thread = load.client(i)?;
            load.threads.push(thread);
        }
        Ok(load)
    }

    fn client(&self, i: usize) -> Result<JoinHandle<()>> {
        let shared = Arc::clone(&self.shared);
        let (ready, started) = bounded(1);
        let work = move || {
            let entered = shared.plan.netns.as_deref().map_or(Ok(()), enter);
            let usable = entered.is_ok();
            let _ = ready.send(entered);
            if usable {
                Client::new(&shared, i).run();
            }
        };
        let thread = std::thread::Builder::new().name(format!("client {i}")).stack_size(STACK);
        let thread = thread.spawn(work).context(|| format!("the thread of client {i}"))?;
        started.recv().unwrap_or_else(|_| Err(Error::new("a client's thread ended at once")))?;
        Ok(thread)
    }

    /// The number of operations that were answered so far.
    #[must_use]
    pub fn answered(&self) -> u64 {
        self.shared.answered.load(Ordering::Relaxed)
    }

    /// The number of lines so far that could not be written to the history.
    #[must_use]
    pub fn unrecorded(&self) -> u64 {
        self.shared.unrecorded.load(Ordering::Relaxed)
    }

    /// Waits until every client has finished its current call, and returns the counts.
    #[must_use]
    pub fn stop(mut self) -> Stopped {
        self.join();
        let tally = self.shared.tally.lock().unwrap_or_else(PoisonError::into_inner);
        Stopped {
            counts: tally.counts(self.unrecorded()),
            keys: Arc::clone(&self.shared.keys),
            process: self.shared.processes.load(Ordering::Relaxed),
        }
    }

    fn join(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in &self.threads {
            thread.thread().unpark();
        }
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.join();
    }
}

#[cfg(test)]
mod tests;
