//! The state of a process in `/proc`, and signals through a pidfd, which never refers to another
//! process with the same number.

use crate::clock::Deadline;
use nix::poll::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open, pidfd_send_signal};
use std::fs;
use std::io;
use std::os::fd::{AsFd, OwnedFd};

pub use rustix::process::Signal;

/// `PF_EXITING`, in the flags of a process.
const EXITING: u64 = 0x4;

/// `PF_FORKNOEXEC`, in the flags of a process.
const ONLY_FORKED: u64 = 0x40;

/// Fields of `/proc/PID/stat` (`proc_pid_stat(5)`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    state: u8,
    flags: u64,
    threads: u32,
    /// The pid of its parent.
    pub parent: u32,
    /// Its process group.
    pub group: u32,
    /// The session of the process: the pid of the session leader.
    pub session: u32,
    /// The start time in clock ticks since boot. Together with the pid it identifies a process for
    /// good. The pid alone does not, because pids are reused.
    pub start_time: u64,
}

impl Stat {
    /// Reads the state of a process; `None` if there is none.
    #[must_use]
    pub fn of(pid: u32) -> Option<Self> {
        Self::parse(&read(pid, "stat")?)
    }

    fn parse(stat: &str) -> Option<Self> {
        // The command in parentheses may itself contain spaces and parentheses.
        let mut fields = stat[stat.rfind(')')? + 1..].split_ascii_whitespace();
        // The state is field 3, the session field 6, the flags field 9, the number of threads field
        // 20, the start time field 22.
        let state = *fields.next()?.as_bytes().first()?;
        let parent = fields.next()?.parse().ok()?;
        let group = fields.next()?.parse().ok()?;
        let session = fields.next()?.parse().ok()?;
        let flags = fields.nth(2)?.parse().ok()?;
        let threads = fields.nth(10)?.parse().ok()?;
        let start_time = fields.nth(1)?.parse().ok()?;
        Some(Self { state, flags, threads, parent, group, session, start_time })
    }

    /// Whether the process runs. A zombie does not: it only waits to be reaped. But its first
    /// thread may be a zombie while others still run, and keep sockets open.
    #[must_use]
    pub fn lives(self) -> bool {
        !matches!(self.state, b'Z' | b'X') || self.threads > 1
    }

    /// Whether the process is exiting, or only its exit status is left.
    #[must_use]
    pub fn is_ending(self) -> bool {
        !self.lives() || self.flags & EXITING != 0
    }

    /// Whether the process was stopped by a signal, as by Ctrl-Z. Until it is continued it reacts
    /// to no signal except `SIGCONT` and `SIGKILL`.
    #[must_use]
    pub fn is_stopped(self) -> bool {
        self.state == b'T'
    }

    /// Whether it has loaded a program since it was forked.
    #[must_use]
    pub fn has_called_exec(self) -> bool {
        self.flags & ONLY_FORKED == 0
    }

    /// Whether it waits for an event.
    #[must_use]
    pub fn is_sleeping(self) -> bool {
        self.state == b'S'
    }

    /// Whether it sleeps in the kernel, where no signal wakes it.
    #[must_use]
    pub fn is_blocked(self) -> bool {
        self.state == b'D'
    }

    /// Whether it is stopped and traced. A signal stops a traced process only in this way.
    #[must_use]
    pub fn is_held_by_tracer(self) -> bool {
        self.state == b't'
    }
}

/// The text of a file in `/proc/PID`. Invalid UTF-8 is replaced, because the name of a process can
/// be any bytes, and the kernel may truncate it within a character.
#[must_use]
pub fn read(pid: u32, file: &str) -> Option<String> {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Whether one of these masks of `proc_pid_status(5)` has a signal.
fn has_signal(pid: u32, masks: &[&str], signal: Signal) -> bool {
    let status = read(pid, "status").unwrap_or_default();
    let fields = status.lines().filter_map(|line| line.split_once(":\t"));
    let fields = fields.filter(|(name, _)| masks.contains(name));
    let mut masks = fields.filter_map(|(_, mask)| u64::from_str_radix(mask, 16).ok());
    masks.any(|mask| mask >> (signal.as_raw() - 1) & 1 == 1)
}

/// Whether a signal waits for a process.
#[must_use]
pub fn has_pending(pid: u32, signal: Signal) -> bool {
    has_signal(pid, &["ShdPnd"], signal)
}

/// Whether a process has a handler for a signal, or blocks it, as for a `signalfd`.
#[must_use]
pub fn catches(pid: u32, signal: Signal) -> bool {
    has_signal(pid, &["SigCgt", "SigBlk"], signal)
}

/// Whether a process ignores a signal.
#[must_use]
pub fn ignores(pid: u32, signal: Signal) -> bool {
    has_signal(pid, &["SigIgn"], signal)
}

/// Whether a thread of a process is in a wait that ends when a child stops.
#[must_use]
pub fn waits_for_stop(pid: u32) -> bool {
    use nix::libc;
    // `proc_pid_syscall(5)`: the number of the call, and its arguments.
    let options = |call: String| {
        let mut words = call.split(' ');
        let place = match words.next()?.parse().ok()? {
            libc::SYS_wait4 => 2,
            libc::SYS_waitid => 3,
            _ => return None,
        };
        i32::from_str_radix(words.nth(place)?.strip_prefix("0x")?, 16).ok()
    };
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let calls = threads.filter_map(|thread| fs::read_to_string(thread.path().join("syscall")).ok());
    // `WSTOPPED` of `waitid` is the same bit.
    calls.filter_map(options).any(|options| options & libc::WUNTRACED != 0)
}

/// The pids of all processes that are visible to this one.
pub fn all() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The most ancestors that are followed. Pids that are used again meanwhile could form a cycle.
const DEPTH_MAX: usize = 1_000;

/// A process, its parent, and so on.
pub fn lineage(pid: u32) -> impl Iterator<Item = u32> {
    let parent = |pid: &u32| Some(Stat::of(*pid)?.parent).filter(|parent| *parent != 0);
    std::iter::successors(Some(pid), parent).take(DEPTH_MAX)
}

/// Opens a pidfd of the process that has this number now.
pub fn open(pid: u32) -> io::Result<OwnedFd> {
    let number = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let number = number.ok_or_else(|| io::Error::from(Errno::SRCH))?;
    Ok(pidfd_open(number, PidfdFlags::empty())?)
}

/// Sends a signal through a pidfd. It is no error if the process has ended.
pub fn send(pidfd: &OwnedFd, signal: Signal) -> io::Result<()> {
    match pidfd_send_signal(pidfd, signal) {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

/// Waits until the process of a pidfd is a zombie or gone, which also means that its sockets are
/// closed. Returns false if the deadline passes first.
#[must_use]
pub fn ends_before(pidfd: &OwnedFd, deadline: Deadline) -> bool {
    loop {
        let mut fds = [PollFd::new(pidfd.as_fd(), PollFlags::POLLIN)];
        // If a signal interrupts the poll, the loop checks again.
        if poll(&mut fds, deadline.poll_timeout()).is_ok_and(|ready| ready > 0) {
            return true;
        }
        if deadline.passed() {
            return false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_counted_from_behind_the_name() {
        let text = |state: &str, flags: u64, threads: u32| {
            let between = "7 8 9 10 11 12 13 14 15 16";
            format!("7 (a b) (c) {state} 1 2 3 4 5 {flags} {between} {threads} 18 1234 20")
        };
        let parse = |state, flags, threads| Stat::parse(&text(state, flags, threads));
        let stat = |state, flags| parse(state, flags, 1).expect("all fields");
        let known = Stat {
            state: b'S',
            flags: 64,
            threads: 1,
            parent: 1,
            group: 2,
            session: 3,
            start_time: 1234,
        };
        assert_eq!(stat("S", 64), known);
        assert!(known.lives() && !known.is_ending() && !known.is_stopped());
        assert!(stat("R", 68).lives() && stat("R", 68).is_ending());
        assert!(!stat("Z", 64).lives() && stat("Z", 64).is_ending());
        assert!(parse("Z", 64, 2).is_some_and(Stat::lives), "another thread still runs");
        assert!(stat("T", 64).is_stopped());
        assert_eq!(Stat::parse("7 (x"), None);
    }

    #[test]
    fn a_name_need_not_be_utf8() {
        let check = || {
            fs::write("/proc/thread-self/comm", b"a) \xc3").expect("a thread may rename itself");
            let path = fs::read_link("/proc/thread-self").expect("a link to PID/task/TID");
            let id = path.file_name().and_then(|id| id.to_str()?.parse().ok()).expect("an id");
            assert!(Stat::of(id).is_some_and(Stat::lives));
        };
        std::thread::spawn(check).join().expect("the thread is found");
    }

    #[test]
    fn this_process_runs() {
        let pid = std::process::id();
        assert!(Stat::of(pid).is_some_and(|stat| stat.lives() && stat.start_time > 0));
        assert!(all().any(|other| other == pid));
    }
}
