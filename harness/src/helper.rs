//! The helper process of a node (`raftq host`), which applies faults of its host. It outlives a
//! killed raftq for as long as it takes to undo them. If the helper is killed, raftq undoes them.

use crate::adapter::raftq;
use crate::clock::Deadline;
use crate::error::Context;
use crate::process::Launch;
use crate::{Error, Result};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use raftq_common::process::{self, Signal};
use raftq_core::rules::host_faults::{Activation, HostFault, Notice, Observed, Request, Response};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a request may take, besides the timeout of a command.
const REQUEST_MAX: Duration = Duration::from_secs(60);

/// The rules that hold a file operation of one node now.
#[derive(Clone, Debug, Default)]
pub struct Holds(Arc<Mutex<BTreeSet<String>>>);

impl Holds {
    pub(crate) fn rules(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Dropping it returns when everything is undone, or the time for that is over.
#[derive(Debug)]
pub struct Helper {
    pid: u32,
    pidfd: OwnedFd,
    /// `None` after its input was closed.
    requests: Option<Sender<String>>,
    /// Disconnected when the process has ended, and its changes are undone.
    responses: Receiver<String>,
    limit: Duration,
    /// The timeouts of the active rules that have commands.
    timeouts: BTreeMap<String, Duration>,
    holds: Holds,
}

impl Helper {
    /// Starts the helper of a node with this network namespace. Commands get its name and its data
    /// directory.
    pub fn start(name: &str, data: &Path, net: &Path, holds: Holds) -> Result<Self> {
        Self::start_with(raftq().as_ref(), REQUEST_MAX, name, data, net, holds)
    }

    /// Like [`Self::start`], with this binary of raftq, and this time limit for a request.
    pub fn start_with(
        binary: &OsStr,
        limit: Duration,
        name: &str,
        data: &Path,
        net: &Path,
        holds: Holds,
    ) -> Result<Self> {
        let start = || -> io::Result<Self> {
            let [mut serve, mut clean] = [(); 2].map(|()| Command::new(binary));
            clean.args(["host", "clean"]).process_group(0).stdin(Stdio::null());
            serve.args(["host", "serve"]).arg(net).env("NODE_NAME", name).env("NODE_DATA", data);
            serve.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut child = serve.spawn()?;
            let (pid, mut input) = (child.id(), child.stdin.take().expect("it is piped"));
            let pidfd = process::open(pid)?;
            let ((requests, unsent), (read, responses)) = (unbounded::<String>(), unbounded());
            let thread = || std::thread::Builder::new().name("helper".into());
            thread().spawn(move || unsent.iter().try_for_each(|it| writeln!(input, "{it}")))?;
            let noticed = holds.clone();
            thread().spawn(move || follow(child, &read, &noticed, clean))?;
            let (requests, timeouts) = (Some(requests), BTreeMap::new());
            Ok(Self { pid, pidfd, requests, responses, limit, timeouts, holds })
        };
        start().context(|| format!("starting a helper for {name}"))
    }

    /// Sends a request, and returns what was observed. A helper that does not respond in time is
    /// killed, and all later requests fail.
    pub fn ask(&mut self, request: &Request) -> Result<Observed> {
        let timeout = match request {
            Request::Inject(Activation { rule, fault: HostFault::Command(script), .. }) => {
                self.timeouts.insert(rule.clone(), script.timeout);
                Some(script.timeout)
            }
            Request::End(rule) => self.timeouts.remove(rule),
            _ => None,
        };
        let limit = self.limit.saturating_add(timeout.unwrap_or_default());
        let ended = || Error::new("its helper process has ended, and its faults with it");
        let line = serde_json::to_string(request).context(|| "a request".into())?;
        // If the process has ended, that is noticed below.
        let _ = self.requests.as_ref().ok_or_else(ended)?.send(line);
        let response = self.responses.recv_timeout(limit);
        match request {
            Request::End(rule) => drop(self.holds.rules().remove(rule)),
            Request::Release => self.holds.rules().clear(),
            _ => {}
        }
        match response {
            Ok(line) => serde_json::from_str::<Response<Observed>>(&line)
                .context(|| "the response of its helper process".into())?
                .map_err(Error::new),
            Err(RecvTimeoutError::Disconnected) => Err(ended()),
            Err(RecvTimeoutError::Timeout) => Err(self.kill("respond", limit)),
        }
    }

    /// Starts a program through `raftq host enter`, with these flags. It runs among the helper's
    /// mounts if it `shares_mounts`.
    pub(crate) fn gate(&self, launch: Launch, shares_mounts: bool, flags: &[&str]) -> Launch {
        let mut args: Vec<OsString> = ["host", "enter"].map(Into::into).into();
        args.extend(flags.iter().map(Into::into));
        args.extend(shares_mounts.then(|| format!("--namespace=/proc/{}/ns/mnt", self.pid).into()));
        args.extend(["--".into(), launch.program.into()].into_iter().chain(launch.args));
        Launch { program: raftq().into(), args, ..launch }
    }

    pub(crate) const fn pid(&self) -> u32 {
        self.pid
    }

    /// Where this process finds an absolute path among the helper's mounts.
    pub(crate) fn path_of(&self, path: &Path) -> PathBuf {
        Path::new(&format!("/proc/{}/root", self.pid)).join(path.strip_prefix("/").unwrap_or(path))
    }

    fn kill(&mut self, task: &str, limit: Duration) -> Error {
        self.requests = None;
        let _ = process::send(&self.pidfd, Signal::KILL);
        Error::new(format!(
            "the helper process {} did not {task} within {limit:?}, and was killed; `dmesg` may \
             show a mount or a disk that hangs",
            self.pid
        ))
    }

    fn ends_within(&self, limit: Duration) -> bool {
        let deadline = Deadline::after(limit);
        loop {
            if let Err(why) = self.responses.recv_timeout(deadline.left()) {
                return why.is_disconnected();
            }
        }
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        let limit = self.timeouts.values().fold(self.limit, |sum, it| sum.saturating_add(*it));
        let warn = |text: &str| drop(writeln!(io::stderr(), "raftq: {text}"));
        if self.requests.take().is_some() && !self.ends_within(limit) {
            warn(&self.kill("end", limit).to_string());
        }
        if !self.ends_within(limit) {
            warn("faults of a node's host may be left: run `sudo raftq clean`");
        }
    }
}

/// Passes the responses on until the process ends. If it was killed, undoes its changes at once:
/// its node may be frozen.
fn follow(mut child: Child, responses: &Sender<String>, holds: &Holds, mut clean: Command) {
    let output = BufReader::new(child.stdout.take().expect("it is piped"));
    for line in output.lines().map_while(io::Result::ok) {
        match serde_json::from_str(&line) {
            Ok(Notice::Held(rule)) => drop(holds.rules().insert(rule)),
            Err(_) => drop(responses.send(line)),
        }
    }
    holds.rules().clear();
    if !child.wait().is_ok_and(|status| status.success()) {
        // It prints what has failed.
        let _ = clean.status();
    }
}
