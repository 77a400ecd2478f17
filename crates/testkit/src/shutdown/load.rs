//! Continuous writers, and the longest time without a successful write.

use crate::etcd::{Etcd, NODES};
use raftq_common::clock::{now, pause, wait_for};
use raftq_harness::netns::enter;
use raftq_harness::system::{Request, Session};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// The number of writers per node.
const WRITERS: usize = 2;
/// The pause between two writes of one writer.
const PACE: Duration = Duration::from_millis(5);
/// The time limit of one write: short, so that there always is a write that started recently.
const WRITE_MAX: Duration = Duration::from_millis(400);

/// A write that succeeded.
#[derive(Clone, Copy, Debug)]
pub struct Write {
    pub started: Duration,
    pub ended: Duration,
}

impl Write {
    pub fn took(&self) -> Duration {
        self.ended.saturating_sub(self.started)
    }
}

/// Writers at every node; they stop on drop.
pub struct Load {
    stop: Arc<AtomicBool>,
    done: Arc<Mutex<Vec<Write>>>,
    threads: Vec<JoinHandle<()>>,
}

impl Load {
    pub fn start(etcd: &Etcd) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let done = Arc::new(Mutex::new(Vec::new()));
        let writer = |number: usize| {
            let (session, netns) = (etcd.session(number % NODES), etcd.cluster.clients().path());
            let (stop, done) = (Arc::clone(&stop), Arc::clone(&done));
            std::thread::spawn(move || {
                enter(&netns).expect("the clients' namespace");
                write(session, number, &stop, &done);
            })
        };
        let threads = (0..NODES * WRITERS).map(writer).collect();
        Self { stop, done, threads }
    }

    /// Takes all writes that have succeeded since the last call.
    pub fn take(&self) -> Vec<Write> {
        std::mem::take(&mut self.done.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Waits for a successful write that started after `since`. Returns the time from `since` to
    /// its end.
    pub fn await_write(&self, since: Duration, limit: Duration) -> Duration {
        let next = || {
            let done = self.done.lock().unwrap_or_else(PoisonError::into_inner);
            let later =
                done.iter().filter(|w| w.started >= since).map(|w| w.ended.saturating_sub(since));
            later.min()
        };
        wait_for("a write that succeeds", limit, super::STEP, next).expect("the cluster goes on")
    }

    /// The longest time without a successful write in the `window` after `since`. Waits until the
    /// window is over.
    pub fn longest_silence(&self, since: Duration, window: Duration) -> Duration {
        pause((since + window).saturating_sub(now()));
        let end = now();
        let mut ends: Vec<_> = self.take().into_iter().map(|write| write.ended).collect();
        ends.retain(|at| *at > since);
        ends.push(end);
        ends.sort();
        let mut last = since;
        let silences =
            ends.into_iter().map(|at| at.saturating_sub(std::mem::replace(&mut last, at)));
        silences.max().unwrap_or_default()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

fn write(
    mut session: Box<dyn Session>,
    number: usize,
    stop: &AtomicBool,
    done: &Mutex<Vec<Write>>,
) {
    let request = Request::Write { key: format!("w{number}"), value: "x".into() };
    while !stop.load(Ordering::Relaxed) {
        let started = now();
        if session.call(&request, WRITE_MAX).is_ok() {
            let ended = now();
            done.lock().unwrap_or_else(PoisonError::into_inner).push(Write { started, ended });
        }
        pause(PACE);
    }
}
