//! Pauses a process by SIGSTOP, and finds out later whether that pause has lasted.
//!
//! A second SIGSTOP stays pending while the process is stopped, and any SIGCONT discards it
//! (POSIX, "Signal Generation and Delivery"). So that signal is a seal: even a short run breaks it.

use crate::clock::Deadline;
use crate::process::{self, Signal, Stat};
use std::os::fd::OwnedFd;
use std::time::Duration;
use std::{fs, io};

/// How long a process that is blocked in the kernel gets to stop. It may wait for a disk that
/// hangs, or for a stopped child after `vfork`, and stops before its next instruction.
const BLOCKED_MAX: Duration = Duration::from_millis(100);

/// The pause of one process.
#[derive(Debug)]
pub struct Pause {
    pid: u32,
    is_sealed: bool,
    blocked_until: Deadline,
}

impl Pause {
    /// A pause that has not begun.
    #[must_use]
    pub fn new(pid: u32) -> Self {
        Self { pid, is_sealed: false, blocked_until: Deadline::after(BLOCKED_MAX) }
    }

    /// Sends SIGSTOP. Returns whether the process no longer runs; call it until then.
    pub fn advance(&mut self, pidfd: &OwnedFd) -> io::Result<bool> {
        if self.is_sealed || has_ended(pidfd) {
            return Ok(true);
        }
        let was_paused = is_paused(self.pid);
        process::send(pidfd, Signal::STOP)?;
        self.is_sealed = was_paused && is_paused(self.pid) && has_pending_stop(self.pid);
        let is_blocked = || threads(self.pid).iter().all(|thread| thread.state == 'D');
        Ok(self.is_sealed || (self.blocked_until.passed() && is_blocked()))
    }

    /// Why the pause has not lasted, if the process has got SIGCONT.
    #[must_use]
    pub fn interruption(&self, pidfd: &OwnedFd) -> Option<String> {
        let pid = self.pid;
        let has_run =
            !has_pending_stop(pid) && (self.is_sealed || threads(pid).iter().any(Thread::runs));
        (has_run && !has_ended(pidfd)).then(|| {
            format!("the pause ended early: another program sent SIGCONT to process {pid}")
        })
    }
}

/// Whether a process is stopped until another one continues it.
///
/// A traced process also stops at each system call, and looks the same then. It is paused only if
/// it has not moved while its tracer had nothing to do.
#[must_use]
pub fn is_paused(pid: u32) -> bool {
    let before = threads(pid);
    if before.iter().any(Thread::runs) {
        return false;
    }
    match before.iter().find(|thread| thread.state == 't') {
        Some(traced) => {
            Stat::of(traced.tracer).is_none_or(Stat::is_sleeping) && threads(pid) == before
        }
        None => before.iter().any(|thread| thread.state == 'T'),
    }
}

/// Whether a SIGSTOP waits for a process, as it does during a [`Pause`].
#[must_use]
pub fn has_pending_stop(pid: u32) -> bool {
    process::has_pending(pid, Signal::STOP)
}

/// Fields of `proc_pid_status(5)`.
#[derive(PartialEq)]
struct Thread {
    state: char,
    tracer: u32,
    switches: u64,
}

impl Thread {
    fn runs(&self) -> bool {
        !matches!(self.state, 'T' | 't' | 'D')
    }
}

/// The threads of a process that have not ended.
fn threads(pid: u32) -> Vec<Thread> {
    let read = |task: fs::DirEntry| {
        let status = process::read(pid, &format!("task/{}/status", task.file_name().to_str()?))?;
        Some(Thread {
            state: field(&status, "State:")?.chars().next()?,
            tracer: field(&status, "TracerPid:")?.parse().ok()?,
            switches: field(&status, "voluntary_ctxt_switches:")?.parse().ok()?,
        })
    };
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    tasks.filter_map(read).filter(|thread| !matches!(thread.state, 'Z' | 'X')).collect()
}

fn field<'s>(status: &'s str, key: &str) -> Option<&'s str> {
    status.lines().find_map(|line| line.strip_prefix(key)).map(str::trim)
}

fn has_ended(pidfd: &OwnedFd) -> bool {
    process::ends_before(pidfd, Deadline::after(Duration::ZERO))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::wait_for;
    use std::process::Command;

    fn until(mut is_so: impl FnMut() -> bool) {
        let (limit, step) = (Duration::from_secs(20), Duration::from_millis(1));
        wait_for("its stop", limit, step, || is_so().then_some(())).expect("it stops");
    }

    #[test]
    fn a_sigcont_is_noticed_even_if_the_process_was_stopped_again() {
        let mut child = Command::new("sleep").arg("60").spawn().expect("sleep runs");
        let (pid, pidfd) = (child.id(), process::open(child.id()).expect("it lives"));
        let mut pause = Pause::new(pid);
        until(|| pause.advance(&pidfd).expect("a signal") && pause.is_sealed);
        let undisturbed = pause.interruption(&pidfd);
        for signal in [Signal::CONT, Signal::STOP] {
            process::send(&pidfd, signal).expect("a signal");
        }
        until(|| is_paused(pid));
        let disturbed = pause.interruption(&pidfd);
        child.kill().expect("it ends");
        child.wait().expect("it is reaped");
        assert_eq!((undisturbed, pause.interruption(&pidfd)), (None, None));
        assert!(disturbed.is_some());
    }
}
