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
//! busy host, so they count only after [`Watch::count_pressure`].

mod samples;
mod sources;

pub use samples::{LoadHistory, Starved};

use crate::Result;
use crate::clock::{now, pause};
use crate::error::Context;
use samples::WATCHERS;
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
}

impl Watch {
    /// Starts measuring.
    pub fn start() -> Result<Self> {
        let course = Arc::new(Mutex::new(LoadHistory::starting_at(now())));
        let mut watch = Self { course, stop: Arc::default(), threads: Vec::new() };
        for i in 0..WATCHERS {
            let (course, stop) = (Arc::clone(&watch.course), Arc::clone(&watch.stop));
            let thread = Builder::new().name(format!("sleeper {i}")).stack_size(STACK);
            let thread = thread.spawn(move || sleep_and_compare(i, &course, &stop));
            watch.threads.push(thread.context(|| "a thread that measures the host".into())?);
        }
        Ok(watch)
    }

    /// Counts CPU pressure as starvation, for nodes in other control groups. These may get no CPU
    /// while the threads here wake up in time.
    pub fn count_pressure(&self) {
        lock(&self.course).counts_pressure = true;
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

#[cfg(test)]
mod tests;
