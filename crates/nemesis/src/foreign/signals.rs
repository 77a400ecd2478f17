//! Pauses and ends all processes of a node, also those that it forks meanwhile.
//!
//! A stopped process cannot fork, and stays the parent of its children. So the processes are
//! stopped from the top, until a search finds no further one.

use raftq_common::clock::{self, Deadline};
use raftq_common::pause::is_paused;
use raftq_common::process::Stat;
use raftq_controller::job::Done;
use raftq_kernel::family::Family;
use raftq_kernel::recovery::paused::{Paused, Pidfd, Signal};
use raftq_kernel::recovery::undo::ProcessId;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Time limit for processes to end after SIGTERM, and again after SIGKILL.
const END_MAX: Duration = Duration::from_secs(5);

/// Time limits for processes to stop: for a pause, and before they are ended.
const PAUSE_MAX: Duration = Duration::from_secs(5);
const BEFORE_END_MAX: Duration = Duration::from_secs(1);

/// How often the state of stopping processes is read.
const STEP: Duration = Duration::from_millis(1);

/// How often the children of ending processes are searched for.
const SEARCH_EVERY: Duration = Duration::from_millis(20);

/// The processes of one node, during one action.
pub(super) struct Signals<'a> {
    pub(super) node: usize,
    pub(super) family: Family,
    pub(super) paused: &'a Paused,
    pub(super) given_up: &'a AtomicBool,
    /// Whether they may be stopped before they are ended.
    pub(super) may_stop: bool,
}

impl Signals<'_> {
    /// Returns when none of them runs. After an error, all of them go on.
    pub(super) fn pause(&mut self) -> Result<(), String> {
        let stopped = self.stop_all(Deadline::after(PAUSE_MAX));
        stopped.or_else(|why| resume(self.paused, self.node).and(Err(why)))
    }

    /// Sends all of them a signal that ends them. That also ends a pause.
    pub(super) fn send(&mut self, signal: Signal) -> Result<(), String> {
        let mut members = self.family.search().to_vec();
        // A single process is not stopped first, since its supervisor may react to that.
        if self.may_stop && members.len() > 1 {
            // A process that does not stop, as in a frozen cgroup, still has to end.
            let _ = self.stop_all(Deadline::after(BEFORE_END_MAX));
            members = self.family.search().to_vec();
        }
        send_to(&members, signal).and(resume(self.paused, self.node).map(drop))
    }

    /// Waits until all are gone after a signal. Sends SIGKILL if another signal does not end them.
    pub(super) fn await_end(&mut self, is_killed: bool) -> Done {
        let deadline = Deadline::after(END_MAX);
        loop {
            let members = self.family.search().to_vec();
            let Some(&first) = members.first() else { return Ok(None) };
            if is_killed {
                send_to(&members, Signal::KILL)?;
            }
            let lives = Pidfd::of(first).is_ok_and(|first| !first.ends_within(SEARCH_EVERY.into()));
            if !(deadline.passed() || (lives && self.given_up.load(Ordering::Relaxed))) {
                continue;
            }
            if is_killed {
                return Err(format!("process {} still exists after SIGKILL", first.pid));
            }
            self.send(Signal::KILL)?;
            self.await_end(true)?;
            return Ok(Some("by SIGKILL, since it did not exit after SIGTERM".into()));
        }
    }

    fn stop_all(&mut self, deadline: Deadline) -> Result<(), String> {
        let failed = |e| format!("it cannot be stopped ({e})");
        let mut stopped = Vec::new();
        loop {
            let mut running = self.family.search().to_vec();
            running.retain(|process| !stopped.contains(process));
            if running.is_empty() {
                return Ok(());
            }
            let next = topmost(&running);
            // raftq must not continue a process that another program has stopped.
            let own: Vec<_> = next.iter().copied().filter(|one| !stays_paused(one.pid)).collect();
            self.paused.stop(self.node, open(&own)?).map_err(failed)?;
            stopped.extend(next);
            while deadline.passed() || !self.paused.stand_still(self.node).map_err(failed)? {
                if deadline.passed() || self.given_up.load(Ordering::Relaxed) {
                    return Err("it did not stop, and continues".into());
                }
                clock::pause(STEP);
            }
        }
    }
}

/// Whether a process is paused, also a moment later. A traced one may seem so for an instant.
pub(super) fn stays_paused(pid: u32) -> bool {
    let is_still_paused = |_| {
        clock::pause(5 * STEP);
        is_paused(pid)
    };
    is_paused(pid) && (Stat::of(pid).is_some_and(Stat::is_stopped) || (0..3).all(is_still_paused))
}

/// Continues the processes of a node that raftq has stopped.
pub(super) fn resume(paused: &Paused, node: usize) -> Done {
    match paused.resume(node) {
        Ok(0) => Ok(Some("it was not paused".into())),
        Ok(_) => Ok(None),
        Err(e) => Err(format!("it could not be resumed ({e})")),
    }
}

/// Those of the processes whose parent is not among them.
fn topmost(processes: &[ProcessId]) -> Vec<ProcessId> {
    let has_parent = |stat: Stat| processes.iter().any(|other| other.pid == stat.parent);
    processes.iter().copied().filter(|one| !Stat::of(one.pid).is_some_and(has_parent)).collect()
}

/// Opens those of the processes that have not ended.
fn open(processes: &[ProcessId]) -> Result<Vec<Pidfd>, String> {
    let open = |process: &ProcessId| match Pidfd::of(*process) {
        Ok(pidfd) => Some(Ok(pidfd)),
        Err(e) => process.pid().map(|pid| Err(format!("cannot open process {pid} ({e})"))),
    };
    processes.iter().filter_map(open).collect()
}

/// Children get the signal first: the kernel may continue them when their parent ends.
fn send_to(processes: &[ProcessId], signal: Signal) -> Result<(), String> {
    open(processes)?.iter().rev().try_for_each(|one| {
        one.send(signal).map_err(|e| format!("cannot send signals to process {} ({e})", one.pid()))
    })
}
