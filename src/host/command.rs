//! Programs of the user as faults, in the network namespace of the node.

use crate::lock;
use crossbeam_channel::bounded;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use raftq_common::clock::Deadline;
use raftq_common::error::{Context, Error, Result};
use raftq_common::host_fault::Script;
use raftq_common::process;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, PipeReader, Read};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How many of the last bytes of a command's output are kept.
const KEPT: usize = 8 << 10;

/// How long output is waited for after a command has exited. Background processes keep it open.
const LINGER: Duration = Duration::from_millis(100);

pub(crate) struct Commands {
    /// Open, because `undo` may run after the node has ended.
    net: io::Result<File>,
    active: BTreeMap<String, Started>,
}

/// Dropping it kills what a command has left in the background. Until then its first process is not
/// reaped, so that the number of its group is not used again.
struct Started(Child);

impl Commands {
    pub(crate) fn new(net: &Path) -> Self {
        Self { net: File::open(net), active: BTreeMap::new() }
    }

    /// A container that has started again has another namespace.
    pub(crate) fn follow(&mut self, processes: &[u32]) {
        if let Some(Ok(net)) =
            processes.first().map(|pid| File::open(format!("/proc/{pid}/ns/net")))
        {
            self.net = Ok(net);
        }
    }

    pub(crate) fn begin(
        &mut self,
        rule: &str,
        script: &Script,
        node: &[u32],
    ) -> Result<Option<String>> {
        let (started, result) =
            self.run(&script.run, script.timeout, node).context(|| "its command".into())?;
        self.active.insert(rule.to_owned(), started);
        result.context(|| "its command".into())
    }

    pub(crate) fn end(
        &mut self,
        rule: &str,
        script: &Script,
        node: &[u32],
    ) -> Result<Option<String>> {
        let _background = self.active.remove(rule);
        let Some(undo) = &script.undo else { return Ok(None) };
        self.run(undo, script.timeout, node)
            .context(|| "`undo`".into())?
            .1
            .context(|| "`undo`".into())
    }

    /// Returns its output, or how it has failed.
    fn run(
        &self,
        words: &[String],
        limit: Duration,
        node: &[u32],
    ) -> io::Result<(Started, Result<Option<String>>)> {
        let net = self.net.as_ref().map_err(io::Error::kind)?.as_raw_fd();
        let (pipe, output) = io::pipe()?;
        let tail = keep_tail(pipe)?;
        let mut command = Command::new("/proc/self/exe");
        let namespace = format!("--namespace=/proc/{}/fd/{net}", std::process::id());
        command.args(["host", "enter", &namespace, "--"]).args(words).process_group(0);
        command.env("NODE_PID", node.first().map(u32::to_string).unwrap_or_default());
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        let started = Started(command.spawn()?);
        drop(command);
        let failure =
            if process::ends_before(&process::open(started.0.id())?, Deadline::after(limit)) {
                match waitid(Id::Pid(started.pid()), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT)? {
                    WaitStatus::Exited(_, 0) => None,
                    WaitStatus::Exited(_, code) => Some(format!("exit code {code}")),
                    _ => Some("it was ended by a signal".to_owned()),
                }
            } else {
                killpg(started.pid(), Signal::SIGKILL)?;
                Some(format!("killed after {limit:?}; raise `timeout`, or end the command with &"))
            };
        let result = match (failure, tail()) {
            (None, text) => Ok(text),
            (Some(how), None) => Err(Error::new(how)),
            (Some(how), Some(text)) => Err(Error::new(format!("{how}: {text}"))),
        };
        Ok((started, result))
    }
}

/// Reads a pipe to its end. The result returns the last bytes so far, if there are any.
fn keep_tail(mut pipe: PipeReader) -> io::Result<impl FnOnce() -> Option<String>> {
    let tail = Arc::new(Mutex::new(Vec::new()));
    let (shared, (closing, closed)) = (Arc::clone(&tail), bounded::<()>(0));
    std::thread::Builder::new().name("output".into()).spawn(move || {
        let mut bytes = [0; KEPT];
        while let Ok(read @ 1..) = pipe.read(&mut bytes) {
            let mut tail = lock(&shared);
            tail.extend(&bytes[..read]);
            let surplus = tail.len().saturating_sub(KEPT);
            tail.drain(..surplus);
        }
        drop(closing);
    })?;
    Ok(move || {
        let _ = closed.recv_timeout(LINGER);
        Some(String::from_utf8_lossy(&lock(&tail)).trim().to_owned()).filter(|it| !it.is_empty())
    })
}

impl Started {
    fn pid(&self) -> Pid {
        Pid::from_raw(self.0.id().cast_signed())
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let _ = killpg(self.pid(), Signal::SIGKILL);
        let _ = self.0.wait();
    }
}
