//! The guardian: a small process that removes the rules when raftq cannot.
//!
//! If the verdict loop is stuck, the cluster is cut off, with or without the queue's bypass option:
//! packets wait for verdicts that never come. So before any rule is put in, a second process is
//! started that knows what to remove. It watches the loop's heartbeat in a shared page, and a pipe
//! that closes when raftq dies. It has its own process group, so that Ctrl-C and Ctrl-Z do not
//! reach it.
//!
//! Which of the two removes the rules is decided by one compare-and-swap on the shared page: either
//! raftq has left the attached phase, or the guardian has.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_kernel::control_socket::listener;
use raftq_kernel::firewall::iptables::{self, Installed};
use raftq_kernel::poll::Poller;
use raftq_kernel::process::capabilities::{self, limit_thread};
use raftq_kernel::process::heartbeat::priority::RaisedPriority;
use raftq_kernel::process::heartbeat::{Heartbeat, Phase};
use raftq_kernel::recovery::{paused, record, undo};
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, ExitCode, Stdio};

/// A heartbeat older than this means that the loop is stuck.
pub const STUCK: Nanos = Nanos::from_millis(500);

/// How often the guardian checks the heartbeat.
const LOOK: Nanos = Nanos::from_millis(50);

/// If the guardian's own check is this late, it was frozen.
const FROZEN: Nanos = Nanos::from_millis(250);

/// What the guardian has to remove. It receives this before any rule is put in.
#[derive(Debug, Serialize, Deserialize)]
struct CleanupList {
    run_id: String,
    installed: Vec<Installed>,
}

impl CleanupList {
    /// The rules where they are now, from raftq's record: they move with nodes that start again in
    /// another namespace.
    fn installed(&self) -> Vec<Installed> {
        let ours = |record: &record::Record| record.run_id == self.run_id;
        let record = record::all().into_iter().find(ours);
        record.map_or_else(|| self.installed.clone(), |record| record.installed)
    }
}

/// raftq's handle to its guardian.
#[derive(Debug)]
pub struct Guardian {
    child: Child,
    /// Closing it shows the guardian that raftq is gone.
    pipe: Option<ChildStdin>,
}

impl Guardian {
    /// Starts the guardian, and sends it what to remove.
    pub fn start(heartbeat: &Heartbeat, run_id: &str, installed: &[Installed]) -> io::Result<Self> {
        let page = heartbeat.as_fd().try_clone_to_owned()?;
        let mut child = Command::new("/proc/self/exe")
            .arg("guardian")
            .stdin(Stdio::piped())
            // The page is passed on as standard output, which the guardian does not need.
            .stdout(Stdio::from(page))
            .process_group(0)
            .spawn()?;
        let mut pipe = child.stdin.take();
        let charge = CleanupList { run_id: run_id.into(), installed: installed.to_vec() };
        if let Some(pipe) = &mut pipe {
            serde_json::to_writer(&mut *pipe, &charge)?;
            pipe.write_all(b"\n")?;
        }
        Ok(Self { child, pipe })
    }

    /// Its process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Whether it is gone although it should not be.
    pub fn is_gone(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Ends the guardian. Everything is cleaned up by then, and the page shows that.
    pub fn dismiss(mut self) {
        drop(self.pipe.take());
        // The guardian may have been stopped by a signal. Its pid is still its own, because it was
        // not waited for yet.
        let _ = kill(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGCONT);
        if let Err(e) = self.child.wait() {
            log::warn!("cannot wait for the guardian: {e}");
        }
    }
}

/// The guardian process itself: `raftq guardian`, started by raftq only.
pub fn main() -> ExitCode {
    match guard() {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            say(&e.to_string());
            ExitCode::from(5)
        }
    }
}

fn guard() -> io::Result<()> {
    let heartbeat = Heartbeat::open(io::stdout().as_fd().try_clone_to_owned()?)
        .map_err(|_| io::Error::other("raftq starts this by itself; it is not for use by hand"))?;
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line)?;
    if !line.ends_with('\n') {
        // raftq died before it had sent what it would put in, so it never put it in.
        return Ok(());
    }
    let charge: CleanupList = serde_json::from_str(&line)?;
    limit_thread(capabilities::FIREWALL, Some(&record::directory()));
    let mut poller = Poller::new()?;
    let stdin = io::stdin();
    poller.add(stdin.as_fd())?;
    let (mut look_again, mut looked, mut thawed) = (Nanos::ZERO, clock::now_ns(), Nanos::ZERO);
    loop {
        // Nothing more is sent through the pipe, so it is readable only when it is closed.
        let gone = poller.wait(LOOK)? > 0;
        let now = clock::now_ns();
        // If this check is late, the guardian was frozen together with raftq, as in a paused
        // container. Which of them continues first is chance, so raftq gets its full time again.
        if now.saturating_sub(looked) > FROZEN {
            thawed = now;
        }
        looked = now;
        match heartbeat.phase() {
            Phase::Finished => return Ok(()),
            _ if gone => {
                after_death(&charge);
                return Ok(());
            }
            Phase::Attached
                if now.saturating_sub(heartbeat.last_beat().max(thawed)) > STUCK
                    && heartbeat.change(Phase::Attached, Phase::TakenAway) =>
            {
                undo::thaw_for(std::os::unix::process::parent_id());
                take_away(&charge, "raftq does not respond");
                look_again = clock::now_ns() + STUCK;
            }
            // If raftq was stopped while it attached, programs that it had started may put rules in
            // only now.
            Phase::TakenAway if now > look_again => {
                look_again = now + STUCK;
                if charge.installed().iter().any(|i| i.is_installed().unwrap_or(false)) {
                    take_away(&charge, "rules were added although raftq does not respond");
                }
            }
            _ => {}
        }
    }
}

/// Cleans up after raftq has died. Programs that it had started to put rules in may still run, and
/// hold the lock. There is time to wait for them: raftq's queues are closed, so its rules let
/// packets pass.
fn after_death(charge: &CleanupList) {
    // First, because the rest may take its time.
    resume(charge);
    // Nothing listens there any more, whether the rules can be removed or not.
    if let Err(e) = listener::forget(&listener::path(&charge.run_id)) {
        say(&format!("could not remove its control socket ({e})"));
    }
    let lock = record::lock();
    if let Err(e) = &lock {
        say(&e.to_string());
    }
    if take_away(charge, "raftq has exited") {
        let ours = |r: &record::Record| r.run_id == charge.run_id;
        if let Some(Err(e)) = record::all().into_iter().find(ours).map(|r| r.forget()) {
            say(&format!("could not remove its record ({e}): run `raftq clean`"));
        }
    }
}

/// Resumes the processes that raftq has stopped. Returns whether that succeeded.
fn resume(charge: &CleanupList) -> bool {
    match paused::resume_all(&charge.run_id) {
        Ok(0) => true,
        Ok(n) => {
            say(&format!("resumed {n} processes that raftq had stopped"));
            true
        }
        Err(e) => {
            say(&format!("processes that raftq had stopped could not be resumed ({e})"));
            false
        }
    }
}

/// Resumes stopped processes and removes all rules. Returns whether nothing is left.
fn take_away(charge: &CleanupList, why: &str) -> bool {
    let _hurry = RaisedPriority::begin();
    let mut whole = resume(charge);
    let all = charge.installed();
    for (installed, result) in all.iter().zip(iptables::remove_all(&all)) {
        if let Err(e) = result {
            whole = false;
            say(&format!("{}: {e}", installed.ns.label));
        }
    }
    let outcome = if whole {
        "removed its rules"
    } else {
        "could not remove all of its rules: run `raftq clean`"
    };
    say(&format!("{why}; {outcome}"));
    whole
}

/// Prints to stderr. If the terminal is gone with raftq, the work continues without it.
fn say(text: &str) {
    let _ = writeln!(io::stderr(), "raftq guardian: {text}");
}
