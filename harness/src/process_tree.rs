//! The processes of one node: the first process and all its descendants.
//!
//! A node may be a shell script or fork children of its own, so signals go to all its processes.
//! They are found in four ways. A signal reaches the whole process group at once, so no process
//! can escape by forking at that time. The session contains processes in other groups. A marker in
//! the environment is inherited even by a child that starts its own session. The marker names the
//! owner ([`crate::owner`]), so that [`clean_processes`] finds what remains after raftq is killed
//! by SIGKILL. A child with neither, as under `su -`, is found by its parent, and then remembered.
//!
//! If that parent had ended before, only its namespace shows it ([`crate::netns::clean_host`]).

use crate::clock::{Deadline, pause, wait_for};
use crate::error::Context as _;
use crate::owner::{self, MARK, Owner};
use crate::process::{END_MAX, Launch, Process, identity, send};
use crate::{Error, Result};
use nix::sys::signal::Signal;
use raftq_common::pause::Pause;
use raftq_common::process::{Stat, all, ends_before, lineage, open};
use raftq_core::rules::host_faults::Observed;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

/// The interval between checks whether processes have stopped after SIGSTOP.
const STEP: Duration = Duration::from_millis(1);

/// A process and its descendants. Dropping it kills them all.
#[derive(Debug)]
pub(crate) struct ProcessTree {
    first: Process,
    mark: String,
    /// The start time of each process that the last search has found.
    known: RefCell<BTreeMap<u32, u64>>,
    /// The processes that are paused.
    pauses: BTreeMap<u32, (Pause, OwnedFd)>,
}

impl ProcessTree {
    pub(crate) fn spawn(mut launch: Launch) -> Result<Self> {
        let mark = owner::unique("rqnode");
        launch.env.push((MARK.into(), mark.clone()));
        Ok(Self {
            first: Process::spawn(launch)?,
            mark,
            known: RefCell::default(),
            pauses: BTreeMap::new(),
        })
    }

    /// Becomes readable when the first process ends.
    pub(crate) fn pidfd(&self) -> &OwnedFd {
        self.first.pidfd()
    }

    /// Sends SIGKILL to all, and returns when all have ended and their sockets are closed.
    pub(crate) fn kill(&mut self) -> Result<ExitStatus> {
        self.signal(Signal::SIGKILL)?;
        // Find the others before the first process is reaped: until then its pid still identifies
        // the session.
        self.first.ends_within(END_MAX);
        self.end_others()?;
        self.reap().map_or_else(|| self.first.wait(END_MAX), Ok)
    }

    /// Sends SIGTERM to all processes. Returns whether they have ended within `patience`.
    pub(crate) fn ask_to_end(&self, timeout: Duration) -> Result<bool> {
        let deadline = Deadline::after(timeout);
        self.signal(Signal::SIGTERM)?;
        // A stopped process handles no signal except SIGKILL until SIGCONT.
        self.signal(Signal::SIGCONT)?;
        Ok(ends_before(self.pidfd(), deadline)
            && self.others().iter().all(|(_, other)| ends_before(other, deadline)))
    }

    /// Stops all processes by SIGSTOP, and returns when they have stopped. A shell with job control
    /// would take a child that stops for one that has ended, so it stops first and goes on last.
    pub(crate) fn pause(&mut self) -> Result<()> {
        let name = format!("{} to stop", self.first.launch().name);
        self.first.signal_group(Signal::SIGSTOP)?;
        let first = self.pidfd().try_clone().context(|| "its pidfd".into())?;
        self.pauses = [(self.first.pid(), (Pause::new(self.first.pid()), first))].into();
        let stop = || self.stop_all().map(|is_done| is_done.then_some(())).transpose();
        let stopped = wait_for(&name, END_MAX, STEP, stop).flatten();
        stopped.or_else(|error| self.resume().and(Err(error)))
    }

    /// Returns whether all known processes have stopped, and there are no others.
    fn stop_all(&mut self) -> Result<bool> {
        let mut running = Vec::new();
        for pid in parents_first(self.pauses.keys().copied()) {
            let Some((pause, pidfd)) = self.pauses.get_mut(&pid) else { continue };
            let parent = Stat::of(pid).map(|stat| stat.parent).filter(|it| running.contains(it));
            let could_be_seen = parent.and_then(Stat::of).is_some_and(|it| !it.is_blocked());
            if could_be_seen
                || !pause.advance(pidfd).context(|| format!("stopping process {pid}"))?
            {
                running.push(pid);
            }
        }
        let known = self.pauses.len();
        for (pid, pidfd) in self.others() {
            self.pauses.entry(pid).or_insert_with(|| (Pause::new(pid), pidfd));
        }
        // After `vfork` a parent is blocked until its child, which is stopped, calls `exec`.
        let waits_for_child = |pid: &u32| {
            let mut all = self.pauses.keys().filter_map(|other| Stat::of(*other));
            Stat::of(*pid).is_some_and(Stat::is_blocked)
                && all.any(|other| other.parent == *pid && !other.has_called_exec())
        };
        Ok(self.pauses.len() == known && running.iter().all(waits_for_child))
    }

    /// Whether their pause has lasted so far.
    pub(crate) fn check_pause(&self) -> Observed {
        let interruption =
            self.pauses.values().find_map(|(pause, pidfd)| pause.interruption(pidfd));
        interruption.map_or(Observed::DONE, Observed::Missed)
    }

    /// Resumes all processes by SIGCONT. Returns whether their pause has lasted.
    pub(crate) fn resume(&mut self) -> Result<Observed> {
        let (observed, pauses) = (self.check_pause(), std::mem::take(&mut self.pauses));
        for pid in parents_first(pauses.keys().copied()).iter().rev() {
            // Errors are ignored: it may have ended.
            let _ = send(&pauses[pid].1, Signal::SIGCONT);
        }
        self.signal(Signal::SIGCONT).map(|()| observed)
    }

    /// The exit status of the first process, if it has ended. In that case the other processes are
    /// killed, so that the node's ports are free again: a node is the process that was started in
    /// the foreground.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        if !self.first.ends_within(Duration::ZERO) {
            return None;
        }
        // Errors are ignored: if a process survives, the next start reports that a port is in use.
        let _ = self.first.signal_group(Signal::SIGKILL);
        let _ = self.end_others();
        self.reap()
    }

    /// The status of the first process, if it has ended. While its clock is wrong it is traced, and
    /// its parent gets the status only after the tracer.
    fn reap(&mut self) -> Option<ExitStatus> {
        let deadline = Deadline::after(END_MAX);
        while self.first.ends_within(Duration::ZERO)
            && self.first.ended().is_none()
            && !deadline.passed()
        {
            pause(STEP);
        }
        self.first.ended()
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        if signal == Signal::SIGKILL {
            // They stand at once, and stay the parents of their children during the search.
            self.first.signal_group(Signal::SIGSTOP)?;
        }
        let others = self.others();
        self.first.signal_group(signal)?;
        for (_, other) in others {
            // Errors are ignored: processes in the group already have the signal, and others may
            // have ended.
            let _ = send(&other, signal);
        }
        Ok(())
    }

    /// All living processes of the family except the first.
    fn others(&self) -> Vec<(u32, OwnedFd)> {
        let session = self.first.session().map(nix::unistd::Pid::as_raw);
        let first = self.first.pid();
        let mut known = self.known.borrow_mut();
        let mut rest: Vec<_> = all().filter_map(|pid| Some((pid, Stat::of(pid)?))).collect();
        let is_member = |(pid, stat): &mut (u32, Stat)| {
            i32::try_from(stat.session).ok() == session
                || known.get(pid) == Some(&stat.start_time)
                || mark_of(*pid).is_some_and(|mark| mark == self.mark)
        };
        let mut found: Vec<_> = rest.extract_if(.., is_member).collect();
        known.clear();
        while let Some((pid, stat)) = found.pop() {
            known.insert(pid, stat.start_time);
            found.extend(rest.extract_if(.., |(_, child)| child.parent == pid));
        }
        let is_same = |pid| Stat::of(pid).map(|stat| stat.start_time) == known.get(&pid).copied();
        find(known.keys().copied().filter(|pid| *pid != first), is_same)
    }

    fn end_others(&self) -> Result<()> {
        end_all(|| self.others(), |_| {})
    }

    /// All its processes, beginning with the first.
    pub(crate) fn pids(&self) -> Vec<u32> {
        let first = self.first.session().map(|_| self.first.pid());
        first.into_iter().chain(self.others().into_iter().map(|(pid, _)| pid)).collect()
    }

    /// Waits until the first process has stopped itself, or has ended.
    pub(crate) fn await_stop(&self) -> Result<()> {
        let runs = |stat: Stat| stat.lives() && !stat.is_stopped();
        wait_for("a node's start", END_MAX, STEP, || {
            (!Stat::of(self.first.pid()).is_some_and(runs)).then_some(())
        })
    }
}

impl Drop for ProcessTree {
    fn drop(&mut self) {
        if self.first.session().is_some() {
            let _ = self.kill();
        }
    }
}

fn parents_first(pids: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut pids: Vec<u32> = pids.collect();
    pids.sort_by_cached_key(|pid| lineage(*pid).count());
    pids
}

/// Kills the processes of nodes whose owner has ended, in any namespace, and returns a description
/// of each. Processes of living owners and unrelated processes are not touched.
pub fn clean_processes() -> Result<Vec<String>> {
    // The owner in a marker is a pid of one pid namespace. In another one, such as a container's,
    // the same pid is a different process.
    let numbers = |pid: &str| identity(&PathBuf::from(format!("/proc/{pid}/ns/pid")));
    let own = numbers("self");
    let orphans = || {
        find(all(), |pid| {
            let owner = mark_of(pid).and_then(|mark| Owner::of(&mark));
            owner.is_some_and(|owner| !owner.lives()) && numbers(&pid.to_string()) == own
        })
    };
    let mut ended = Vec::new();
    end_all(orphans, |pid| {
        let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        ended.push(format!("process {pid} ({})", name.trim()));
    })?;
    Ok(ended)
}

/// Finds the living processes for which `belongs` returns true, except this one. Each is returned
/// with a pidfd, so that its pid cannot be reused for another process unnoticed.
fn find(among: impl Iterator<Item = u32>, belongs: impl Fn(u32) -> bool) -> Vec<(u32, OwnedFd)> {
    let own = std::process::id();
    let belongs = |pid| Stat::of(pid).is_some_and(Stat::lives) && belongs(pid);
    let held = |pid: u32| {
        // Checked again after the pidfd is open: only then is it certain that the pid was not
        // reused.
        let pidfd = belongs(pid).then(|| open(pid).ok()).flatten()?;
        belongs(pid).then_some((pid, pidfd))
    };
    among.filter(|pid| *pid != own).filter_map(held).collect()
}

/// Sends SIGKILL to the processes that `find` returns, until it returns none: a process may fork
/// while others are killed.
fn end_all(find: impl Fn() -> Vec<(u32, OwnedFd)>, mut on_end: impl FnMut(u32)) -> Result<()> {
    let deadline = Deadline::after(END_MAX);
    loop {
        let found = find();
        if found.is_empty() {
            return Ok(());
        }
        if deadline.passed() {
            let pids: Vec<String> = found.iter().map(|(pid, _)| pid.to_string()).collect();
            return Err(Error::new(format!(
                "{} still exist {END_MAX:?} after SIGKILL; /proc/PID/stack shows what they wait \
                 for",
                pids.join(", ")
            )));
        }
        for (pid, pidfd) in &found {
            on_end(*pid);
            let _ = send(pidfd, Signal::SIGKILL);
        }
        for (_, pidfd) in &found {
            let _ = ends_before(pidfd, deadline);
        }
    }
}

/// Reads the marker from the environment that a process was started with.
fn mark_of(pid: u32) -> Option<String> {
    let environment = fs::read(Path::new("/proc").join(pid.to_string()).join("environ")).ok()?;
    let mut said = environment.split(|byte| *byte == 0);
    let mark = said.find_map(|one| one.strip_prefix(MARK.as_bytes())?.strip_prefix(b"="))?;
    String::from_utf8(mark.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spawn(directory: &Path, program: &str, args: &[&str]) -> ProcessTree {
        let tree = ProcessTree::spawn(Launch {
            name: "script".into(),
            program: program.into(),
            args: args.iter().map(Into::into).collect(),
            env: Vec::new(),
            netns: None,
            stdout: directory.join("out"),
            stderr: directory.join("err"),
            ended_by: Signal::SIGKILL,
        });
        tree.expect("it starts")
    }

    #[test]
    fn a_script_with_job_control_does_not_see_a_pause() {
        let directory = owner::Scratch::new("rqunit").expect("a directory");
        let script = "set -m; sh -c 'echo $$; exec sleep 100'; exit $?";
        let mut tree = spawn(directory.path(), "bash", &["-c", script]);
        let pid = || fs::read_to_string(directory.path().join("out")).ok()?.trim().parse().ok();
        let child = wait_for("its child", Duration::from_mins(1), STEP, pid).expect("it has one");
        for _ in 0..5 {
            tree.pause().expect("both stand");
            assert_eq!(tree.resume(), Ok(Observed::DONE));
        }
        send(&open(child).expect("it lives"), Signal::SIGKILL).expect("a signal");
        let status = wait_for("its end", Duration::from_mins(1), STEP, || tree.ended());
        assert_eq!(status.expect("it ends").code(), Some(128 + Signal::SIGKILL as i32));
    }

    #[test]
    fn a_child_with_its_own_session_and_environment_is_killed() {
        let directory = owner::Scratch::new("rqunit").expect("a directory");
        let script = "setsid env -i /bin/sh -c 'echo $$; exec sleep 100' & wait";
        let mut tree = spawn(directory.path(), "sh", &["-c", script]);
        let pid = || fs::read_to_string(directory.path().join("out")).ok()?.trim().parse().ok();
        let child = wait_for("its child", Duration::from_mins(1), STEP, pid).expect("it has one");
        tree.kill().expect("both end");
        assert!(!Stat::of(child).is_some_and(Stat::lives));
    }

    #[test]
    #[ignore = "needs python3; make test runs it"]
    fn a_parent_that_waits_for_the_exec_of_its_child_is_paused() {
        let directory = owner::Scratch::new("rqunit").expect("a directory");
        // The child opens a pipe that has no writer, so it never reaches `exec`.
        let script = "import os, sys; os.mkfifo(sys.argv[1]); os.posix_spawn('/bin/sh', ['sh'], \
                      {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, sys.argv[1], os.O_RDONLY, 0)])";
        let file = |name: &str| directory.path().join(name);
        let pipe = file("pipe").display().to_string();
        let mut tree = spawn(directory.path(), "python3", &["-c", script, &pipe]);
        let child = || tree.others().first().map(|it| it.0).filter(|_| file("pipe").exists());
        wait_for("its child", Duration::from_mins(1), STEP, child).expect("it has one");
        tree.pause().expect("both stand");
        let is_stopped = |(pid, _): &(u32, OwnedFd)| Stat::of(*pid).is_some_and(Stat::is_stopped);
        assert!(tree.others().iter().all(is_stopped));
        assert!(Stat::of(tree.first.pid()).is_some_and(|it| it.is_blocked() || it.is_stopped()));
        assert_eq!(tree.resume(), Ok(Observed::DONE));
        tree.pause().expect("both stand");
        send(&tree.others()[0].1, Signal::SIGCONT).expect("the child goes on");
        assert!(matches!(tree.resume(), Ok(Observed::Missed(_))));
    }
}
