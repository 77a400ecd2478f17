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
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::recovery::undo::{Change, Network, ProcessId, Recorded, Undo};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, PipeReader, Read};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How many of the last bytes of a command's output are kept.
const KEPT: usize = 8 << 10;

/// How long output is waited for after a command has exited. Background processes keep it open.
const LINGER: Duration = Duration::from_millis(100);

/// The variable that marks the processes of a command.
const MARK: &str = "RAFTQ_COMMAND";

pub(crate) struct Commands {
    /// Open, because `undo` may run after the node has ended.
    net: Result<NetNs>,
    active: BTreeMap<String, (Started, Undo, Recorded)>,
}

/// Dropping it kills what a command has left in the background. Until then its first process is not
/// reaped, so that the number of its group is not used again.
struct Started(Child);

impl Commands {
    pub(crate) fn new(net: &Path) -> Self {
        let net = NetNs::named(&net.to_string_lossy()).map_err(|e| Error::new(e.message));
        Self { net, active: BTreeMap::new() }
    }

    /// A container that has started again has another namespace.
    pub(crate) fn follow(&mut self, processes: &[u32]) {
        if let Some(Ok(net)) = processes.first().map(|pid| NetNs::of_pid(*pid)) {
            self.net = Ok(net);
        }
    }

    pub(crate) fn begin(
        &mut self,
        rule: &str,
        script: &Script,
        node: &[u32],
    ) -> Result<Option<String>> {
        let net = self.net.clone()?;
        let undo = Undo {
            rule: rule.to_owned(),
            mark: format!("{:016x}", fastrand::u64(..)),
            words: script.undo.clone(),
            timeout: script.timeout,
            node: node.first().and_then(|pid| ProcessId::of(*pid)),
            net: Network::of(&net),
            directory: std::env::current_dir().unwrap_or_else(|_| "/".into()),
            environment: std::env::vars_os().collect(),
            inherits: false,
        };
        let record = crate::record(&Change::Command(Box::new(undo.clone())))?;
        let (started, result) = run(&script.run, &undo, &net).context(|| "its command".into())?;
        self.active.insert(rule.to_owned(), (started, undo, record));
        result.context(|| "its command".into())
    }

    pub(crate) fn end(&mut self, rule: &str, node: &[u32]) -> Result<Option<String>> {
        let Some(mut active) = self.active.remove(rule) else { return Ok(None) };
        active.1.node = node.first().and_then(|pid| ProcessId::of(*pid));
        run_undo(&active.1, &self.net.clone()?)
    }
}

/// Runs the `undo` of a killed helper, and kills what its command has left in the background.
pub(crate) fn finish(undo: &Undo) -> Result<Option<String>> {
    // If the namespace is gone, no other one may be changed in its place.
    let net = undo.net.find().and_then(|found| found.map_or_else(NetNs::fresh, Ok));
    let done = net.context(|| "its namespace".into()).and_then(|net| run_undo(undo, &net));
    let mark = format!("{MARK}={}", undo.mark);
    let is_marked = |pid: &u32| {
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|it| it == mark.as_bytes())
    };
    let mut killed = 0;
    for pid in process::all().filter(is_marked) {
        // Only with the pidfd open is it certain that the pid was not used again.
        let Some(pidfd) = process::open(pid).ok().filter(|_| is_marked(&pid)) else { continue };
        killed += usize::from(process::send(&pidfd, process::Signal::KILL).is_ok());
    }
    let rule = format!("rule {:?}", undo.rule);
    done.context(|| rule.clone())?;
    let ran = undo.words.as_ref().map(|words| match &words[..] {
        [_, command, _] if undo.inherits && command == "remove-keys" => "removed its keys".into(),
        _ => format!("ran `undo` of {rule}: {words:?}"),
    });
    Ok(ran.or_else(|| (killed > 0).then(|| format!("killed the command of {rule}"))))
}

fn run_undo(undo: &Undo, net: &NetNs) -> Result<Option<String>> {
    let Some(words) = &undo.words else { return Ok(None) };
    run(words, undo, net).context(|| "`undo`".into())?.1.context(|| "`undo`".into())
}

/// Runs a command in the surroundings that its `undo` has. Returns its output, or how it failed.
fn run(
    words: &[String],
    undo: &Undo,
    net: &NetNs,
) -> io::Result<(Started, Result<Option<String>>)> {
    let (net, limit) = (net.as_fd().as_raw_fd(), undo.timeout);
    let (pipe, output) = io::pipe()?;
    let tail = keep_tail(pipe)?;
    let mut command = Command::new("/proc/self/exe");
    let namespace = format!("--namespace=/proc/{}/fd/{net}", std::process::id());
    command.args(["host", "enter", &namespace, "--"]).args(words).process_group(0);
    if !undo.inherits {
        command.env_clear();
    }
    command.current_dir(&undo.directory).envs(undo.environment.iter().cloned());
    let node = undo.node.and_then(|it| it.pid()).map(|pid| pid.to_string());
    command.env("NODE_PID", node.unwrap_or_default()).env(MARK, &undo.mark);
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
    let started = Started(command.spawn()?);
    drop(command);
    let failure = if process::ends_before(&process::open(started.0.id())?, Deadline::after(limit)) {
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
