//! Gives work that the cluster's packets wait for a priority above all real-time tasks of the host,
//! for as long as it takes: a firewall that is cleaned up late keeps a cluster cut off.

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;

/// The highest real-time priority.
const HIGHEST: i32 = 99;

/// How a thread was scheduled: its policy and priority.
type Scheduling = (i32, libc::sched_param);

/// Gives the calling thread, and programs that it starts, the highest priority until this is
/// dropped. If the host does not allow that, nothing changes.
#[derive(Debug)]
pub struct RaisedPriority(Option<Scheduling>);

impl RaisedPriority {
    /// Raises the priority.
    #[must_use]
    pub fn begin() -> Self {
        Self(former().filter(|_| schedule(0, libc::SCHED_FIFO, highest())))
    }
}

impl Drop for RaisedPriority {
    fn drop(&mut self) {
        if let Some((policy, param)) = self.0 {
            schedule(0, policy, param);
        }
    }
}

/// Gives another thread the highest priority for good, but no program that it starts; returns
/// whether the host allowed it.
#[must_use]
pub(super) fn go_first(thread: Pid) -> bool {
    let policy = libc::SCHED_FIFO | libc::SCHED_RESET_ON_FORK;
    schedule(thread.as_raw(), policy, highest())
}

fn highest() -> libc::sched_param {
    libc::sched_param { sched_priority: HIGHEST }
}

#[expect(unsafe_code, reason = "nix has no per-thread scheduling")]
fn former() -> Option<Scheduling> {
    let mut param = libc::sched_param { sched_priority: 0 };
    // SAFETY: 0 is the calling thread; the kernel writes into param, which lives on this frame.
    let policy = unsafe { libc::sched_getscheduler(0) };
    // SAFETY: as above.
    let read = unsafe { libc::sched_getparam(0, &raw mut param) };
    Errno::result(policy).and(Errno::result(read)).ok()?;
    Some((policy, param))
}

#[expect(unsafe_code, reason = "nix has no per-thread scheduling")]
fn schedule(thread: i32, policy: i32, param: libc::sched_param) -> bool {
    // SAFETY: plain integers; param lives on this frame.
    unsafe { libc::sched_setscheduler(thread, policy, &raw const param) == 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs root; make test runs it"]
    fn live_a_thread_in_a_hurry_and_its_programs_go_first_until_it_is_over() {
        // Field 41 of `/proc/PID/stat`: 1 is `SCHED_FIFO`.
        let policy = || {
            let stat = std::process::Command::new("cat").arg("/proc/self/stat").output();
            let stat = String::from_utf8(stat.expect("it runs").stdout).expect("text");
            stat.split_whitespace().nth(40).expect("a policy").to_owned()
        };
        let before = policy();
        let hurry = RaisedPriority::begin();
        assert_eq!(policy(), "1");
        drop(hurry);
        assert_eq!(policy(), before);
    }
}
