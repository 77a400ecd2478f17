//! Sends signals to processes that raftq did not start, and records those that it has stopped.
//!
//! A signal goes through a pidfd, which never refers to another process with the same number.
//! Stopped processes are listed in a file next to raftq's record before SIGSTOP is sent, so that
//! the guardian or `raftq clean` can continue them if raftq cannot.
//!
//! A parent such as `su` or `sudo` stops itself when its child stops. So the ancestors that were
//! running are listed too, and are continued if they have stopped meanwhile.

use super::undo::{self, ProcessId};
use crate::state_directory::directory;
use nix::errno::Errno;
use raftq_common::clock::{self, Deadline};
use raftq_common::pause::Pause;
use raftq_common::process::{self, Stat};
use raftq_core::time::Nanos;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use raftq_common::process::Signal;

/// How long after a SIGSTOP a busy ancestor may still react to it.
const REACTION_MAX: Duration = Duration::from_secs(1);

/// A handle to one process.
#[derive(Debug)]
pub struct Pidfd {
    fd: OwnedFd,
    who: ProcessId,
}

impl Pidfd {
    /// The process that has this number now.
    pub fn open(pid: u32) -> io::Result<Self> {
        let fd = process::open(pid)?;
        let who =
            ProcessId::of(pid).filter(|_| Stat::of(pid).is_some_and(|stat| !stat.is_ending()));
        Ok(Self { fd, who: who.ok_or(Errno::ESRCH)? })
    }

    /// This process, unless it has ended.
    pub fn of(who: ProcessId) -> io::Result<Self> {
        let fd = process::open(who.pid)?;
        who.pid().ok_or(Errno::ESRCH)?;
        Ok(Self { fd, who })
    }

    /// What identifies it.
    #[must_use]
    pub fn id(&self) -> ProcessId {
        self.who
    }

    /// Its process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.who.pid
    }

    /// Sends a signal. It is no error if the process has ended.
    pub fn send(&self, signal: Signal) -> io::Result<()> {
        process::send(&self.fd, signal)
    }

    /// Waits for the process to end, up to `limit`; returns whether it did. Its sockets are closed
    /// then.
    #[must_use]
    pub fn ends_within(&self, limit: Nanos) -> bool {
        process::ends_before(&self.fd, Deadline::after(limit.into()))
    }
}

/// The processes that this raftq has stopped.
#[derive(Debug)]
pub struct Paused {
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The stopped processes, children before their parents.
    held: Vec<Held>,
    /// Whether no process may be stopped, because raftq is detaching.
    closed: bool,
}

#[derive(Debug)]
struct Held {
    node: usize,
    process: Pidfd,
    pause: Pause,
    ancestors: Vec<ProcessId>,
    reacted_by: Deadline,
}

impl Held {
    fn new(node: usize, process: Pidfd) -> Self {
        let runs =
            |pid: &u32| *pid != std::process::id() && !Stat::of(*pid).is_some_and(Stat::is_stopped);
        let ancestors = process::lineage(process.pid()).skip(1).filter(runs);
        Self {
            node,
            pause: Pause::new(process.pid()),
            ancestors: ancestors.filter_map(ProcessId::of).collect(),
            reacted_by: Deadline::after(REACTION_MAX),
            process,
        }
    }
}

/// A process in the file.
#[derive(Serialize, Deserialize)]
struct Listed {
    #[serde(flatten)]
    who: ProcessId,
    #[serde(default)]
    ancestors: Vec<ProcessId>,
}

impl Paused {
    /// An empty list for the run with this id.
    #[must_use]
    pub fn new(run_id: &str) -> Self {
        Self { path: path_of(run_id), state: Mutex::default() }
    }

    /// Records the processes of a node, then sends them SIGSTOP. They may still run for a moment.
    pub fn stop(&self, node: usize, processes: Vec<Pidfd>) -> io::Result<()> {
        let mut state = self.lock();
        if state.closed {
            return Err(io::Error::other("raftq detaches from the cluster"));
        }
        let count = processes.len();
        let hold = |process| Held::new(node, process);
        state.held.splice(..0, processes.into_iter().map(hold));
        let stopped = write(&self.path, &state.held).and_then(|()| {
            state.held[..count].iter().try_for_each(|held| held.process.send(Signal::STOP))
        });
        if stopped.is_err() {
            let _ = self.go_on(&mut state, |of| of == node);
        }
        stopped
    }

    /// Whether all processes of a node that were sent SIGSTOP have stopped running.
    pub fn stand_still(&self, node: usize) -> io::Result<bool> {
        let mut state = self.lock();
        let mut own = state.held.iter_mut().filter(|held| held.node == node);
        own.try_fold(true, |all, held| Ok(held.pause.advance(&held.process.fd)? && all))
    }

    /// Why the pause of a node has not lasted, if one of its processes has got SIGCONT.
    #[must_use]
    pub fn interruption(&self, node: usize) -> Option<String> {
        let state = self.lock();
        let mut own = state.held.iter().filter(|held| held.node == node);
        own.find_map(|held| held.pause.interruption(&held.process.fd))
    }

    /// Whether processes of a node are stopped.
    #[must_use]
    pub fn has(&self, node: usize) -> bool {
        self.lock().held.iter().any(|held| held.node == node)
    }

    /// Continues the processes of a node; returns how many.
    pub fn resume(&self, node: usize) -> io::Result<usize> {
        self.go_on(&mut self.lock(), |of| of == node)
    }

    /// Continues all processes, and refuses to stop any until [`Paused::open`]; returns how many.
    pub fn close(&self) -> io::Result<usize> {
        let mut state = self.lock();
        state.closed = true;
        self.go_on(&mut state, |_| true)
    }

    /// Allows nodes to be stopped again.
    pub fn open(&self) {
        self.lock().closed = false;
    }

    /// Continues the processes of the nodes that `of` selects. A process that could not be sent the
    /// signal stays in the list.
    fn go_on(&self, state: &mut State, of: impl Fn(usize) -> bool) -> io::Result<usize> {
        let mut failed = Ok(());
        let is_continued = |held: &mut Held| {
            of(held.node) && held.process.send(Signal::CONT).map_err(|e| failed = Err(e)).is_ok()
        };
        let continued: Vec<_> = state.held.extract_if(.., is_continued).collect();
        let count = continued.len();
        for Held { mut ancestors, reacted_by, .. } in continued {
            ancestors.retain(|who| state.held.iter().all(|held| held.process.who != *who));
            failed = failed.and(continue_ancestors(&ancestors, reacted_by));
        }
        if count > 0 {
            write(&self.path, &state.held)?;
        }
        failed.map(|()| count)
    }

    /// Ignores lock poisoning: the state is valid even if a thread panicked.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Continues those that have stopped, the parent first. One that runs may be about to stop.
fn continue_ancestors(ancestors: &[ProcessId], reacted_by: Deadline) -> io::Result<()> {
    let is_busy = |stat: Stat| stat.lives() && !stat.is_sleeping() && !stat.is_stopped();
    for process in ancestors.iter().filter_map(|who| Pidfd::of(*who).ok()) {
        while !reacted_by.passed() && Stat::of(process.pid()).is_some_and(is_busy) {
            clock::pause(Duration::from_millis(1));
        }
        if Stat::of(process.pid()).is_some_and(Stat::is_stopped) {
            process.send(Signal::CONT)?;
        }
    }
    Ok(())
}

/// Continues the processes that the run with this id has stopped, for a raftq that cannot; returns
/// how many. If a process id was reused, the new process is left alone. Also thaws the nodes whose
/// helper was killed.
pub fn resume_all(run_id: &str) -> io::Result<usize> {
    undo::thaw();
    let path = path_of(run_id);
    let known: Vec<Listed> = match fs::read(&path) {
        Ok(text) => serde_json::from_slice(&text)?,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return remove(&path).map(|()| 0),
        Err(e) => return Err(e),
    };
    let mut count = 0;
    for listed in &known {
        if let Ok(process) = Pidfd::of(listed.who) {
            process.send(Signal::CONT)?;
            count += 1;
        }
    }
    let reacted_by = Deadline::after(REACTION_MAX);
    known.iter().try_for_each(|listed| continue_ancestors(&listed.ancestors, reacted_by))?;
    remove(&path)?;
    Ok(count)
}

/// Deletes the list of processes that the run with this id has stopped: a reboot has ended them.
pub fn forget_all(run_id: &str) -> io::Result<()> {
    remove(&path_of(run_id))
}

/// Deletes a list, unless the guardian has done so already. A `half` file was left by a raftq that
/// died while writing it, before it stopped any process.
fn remove(path: &Path) -> io::Result<()> {
    let _ = fs::remove_file(path.with_extension("half"));
    fs::remove_file(path).or_else(|e| match e.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(e),
    })
}

fn path_of(run_id: &str) -> PathBuf {
    directory().join(format!("{run_id}.paused"))
}

/// Writes the list, or deletes it if it is empty. The file is replaced by renaming, so that a
/// reader never sees half of it.
fn write(path: &Path, held: &[Held]) -> io::Result<()> {
    if held.is_empty() {
        return remove(path);
    }
    let half = path.with_extension("half");
    let mut options = fs::File::options();
    let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&half)?;
    let listed = |held: &Held| Listed { who: held.process.who, ancestors: held.ancestors.clone() };
    let known: Vec<_> = held.iter().map(listed).collect();
    serde_json::to_writer(&mut file, &known)?;
    file.write_all(b"\n")?;
    fs::rename(&half, path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_process_is_met_for_as_long_as_it_lives_and_no_other_after_it() {
        let mut child = Command::new("sleep").arg("60").spawn().expect("sleep runs");
        let process = Pidfd::open(child.id()).expect("it lives");
        assert!(!process.ends_within(Nanos::ZERO));
        process.send(Signal::KILL).expect("sent");
        assert!(process.ends_within(Nanos::from_secs(10)));
        child.wait().expect("reaped");
        process.send(Signal::KILL).expect("nobody is met");
        assert!(Pidfd::open(child.id()).is_err());
    }
}
