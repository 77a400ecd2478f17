//! Makes calls through a driver: a process that communicates in JSON lines on its standard input
//! and output. `adapters/README.md` describes the protocol.
//!
//! Calls have ids, so that a response that arrives after its request timed out is never used for
//! the next call. If a driver ends or sends an invalid answer, it is killed, and the results of all
//! its pending calls are unknown. The next call starts another driver. If a request was not sent,
//! because the driver was not ready or had ended, it certainly had no effect.

use crate::adapter::log::CleanLog;
use crate::adapter::secret::Secrets;
use crate::clock::Deadline;
use crate::process::{PWD, start_bound};
use crate::system::Failure;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TrySendError, bounded};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::{Map, Value};
use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// The limit of a line from a driver.
const LINE_MAX_BYTES: u64 = 16 << 20;

/// The limit of lines that wait for a driver to read them. Beyond it, the driver has stopped
/// reading.
const WAITING_MAX: usize = 1024;

/// How to start a driver, and the first line to send to it.
#[derive(Debug, Clone)]
pub(super) struct Start {
    pub(super) program: PathBuf,
    pub(super) args: Vec<String>,
    pub(super) env: Vec<(String, String)>,
    /// Its working directory, if not that of raftq.
    pub(super) directory: Option<PathBuf>,
    /// The first line that is sent to the driver.
    pub(super) hello: Value,
    /// The file for its standard error.
    pub(super) log: Option<PathBuf>,
    /// The secrets to remove from that file.
    pub(super) secrets: Arc<Secrets>,
}

/// A running driver. Dropping it kills the driver.
#[derive(Debug)]
pub(super) struct Driver {
    child: Child,
    lines: Option<Sender<String>>,
    shared: Arc<Shared>,
    /// Copies its standard error to the log, if there are secrets to remove.
    _output: Option<CleanLog>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Whether the driver has reported that it is ready.
    ready: bool,
    /// Why no more requests can be made.
    broken: Option<String>,
    /// The id of the last request.
    last: u64,
    /// The pending calls, by id.
    waiting: HashMap<u64, Sender<Map<String, Value>>>,
}

impl Driver {
    /// Starts a driver, in the namespace of the calling thread.
    pub(super) fn start(start: &Start) -> io::Result<Self> {
        let output =
            start.log.as_ref().map(|log| CleanLog::new(log, &start.secrets)).transpose()?;
        let output = output.flatten();
        let stderr = match output.as_ref().map(CleanLog::path).or_else(|| start.log.clone()) {
            Some(log) => OpenOptions::new().create(true).append(true).open(log)?.into(),
            None => Stdio::null(),
        };
        let mut command = Command::new(&start.program);
        if let Some(directory) = &start.directory {
            command.current_dir(directory).env(PWD, directory);
        }
        command.args(&start.args).envs(start.env.iter().map(|(name, value)| (name, value)));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr);
        let mut child = start_bound(command)?;
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
        let (lines, todo) = bounded(WAITING_MAX);
        // From here on, an early return drops `made` and so kills the child.
        let made = Self { child, lines: Some(lines), shared: Arc::default(), _output: output };
        let (stdin, stdout) = stdin.zip(stdout).expect("both were asked to be pipes");
        made.send(&start.hello).map_err(io::Error::other)?;
        let thread =
            |name: &str| std::thread::Builder::new().name(name.into()).stack_size(256 << 10);
        thread("driver in").spawn(move || write(stdin, &todo))?;
        let shared = Arc::clone(&made.shared);
        thread("driver out").spawn(move || shared.read(stdout))?;
        Ok(made)
    }

    /// Waits until the driver is ready for requests.
    pub(super) fn wait_ready(&self, deadline: Deadline) -> Result<(), String> {
        let mut state = self.shared.lock();
        loop {
            if let Some(why) = &state.broken {
                return Err(why.clone());
            }
            if state.ready {
                return Ok(());
            }
            if deadline.passed() {
                return Err("the driver was not ready in time".into());
            }
            let changed = self.shared.changed.wait_timeout(state, deadline.left());
            state = changed.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Whether the driver has not failed. It may not be ready yet.
    pub(super) fn works(&self) -> bool {
        self.shared.lock().broken.is_none()
    }

    /// Makes a request. Once it is in the queue, its result is unknown until the driver answers.
    pub(super) fn call(
        &self,
        op: &str,
        mut fields: Map<String, Value>,
        deadline: Deadline,
    ) -> Result<Map<String, Value>, Failure> {
        let (answer, raw) = bounded(1);
        let id = self.shared.enter(answer).map_err(Failure::NotDone)?;
        let left = u64::try_from(deadline.left().as_millis()).unwrap_or(u64::MAX);
        fields.insert("id".into(), id.into());
        fields.insert("op".into(), op.into());
        fields.insert("limit_ms".into(), left.into());
        if let Err(why) = self.send(&Value::Object(fields)) {
            self.shared.lock().waiting.remove(&id);
            return Err(Failure::NotDone(why));
        }
        match raw.recv_timeout(deadline.left()) {
            Ok(answer) => Ok(answer),
            Err(RecvTimeoutError::Timeout) => {
                // A response that still arrives is ignored.
                self.shared.lock().waiting.remove(&id);
                Err(Failure::Unknown("the driver did not answer in time".into()))
            }
            Err(RecvTimeoutError::Disconnected) => {
                let why = self.shared.lock().broken.clone();
                Err(Failure::Unknown(why.unwrap_or_else(|| "the driver is gone".into())))
            }
        }
    }

    /// Puts a line into the queue. An error means that the driver will never receive it.
    fn send(&self, line: &Value) -> Result<(), String> {
        let lines = self.lines.as_ref().expect("open until it is dropped");
        lines.try_send(format!("{line}\n")).map_err(|e| match e {
            TrySendError::Full(_) => "the driver stopped reading".into(),
            TrySendError::Disconnected(_) => "the driver is gone".into(),
        })
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.lines = None;
        // The child is not reaped yet, so its pid cannot have been reused, nor its process group.
        if let Ok(pid) = i32::try_from(self.child.id()) {
            let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
        }
        let _ = self.child.wait();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Assigns an id to a request and registers it as pending.
    fn enter(&self, answer: Sender<Map<String, Value>>) -> Result<u64, String> {
        let mut state = self.lock();
        if let Some(why) = &state.broken {
            return Err(why.clone());
        }
        state.last += 1;
        let id = state.last;
        state.waiting.insert(id, answer);
        Ok(id)
    }

    fn read(&self, stdout: ChildStdout) {
        let mut stdout = BufReader::new(stdout);
        let why = loop {
            let mut line = Vec::new();
            match stdout.by_ref().take(LINE_MAX_BYTES).read_until(b'\n', &mut line) {
                Ok(0) => break "the driver ended".to_owned(),
                Ok(_) => {}
                Err(e) => break format!("cannot read from the driver: {e}"),
            }
            if let Err(why) = self.receive(&line) {
                break format!("the driver {why}: {}", excerpt(&line));
            }
        };
        let mut state = self.lock();
        state.broken = Some(why);
        // Dropping the senders wakes all callers that wait for a response.
        state.waiting.clear();
        drop(state);
        self.changed.notify_all();
    }

    /// Handles one line from the driver. An error means that the driver violates the protocol.
    fn receive(&self, line: &[u8]) -> Result<(), &'static str> {
        let line: Map<String, Value> = serde_json::from_slice(line)
            .map_err(|_| "printed something other than one JSON object per line")?;
        let mut state = self.lock();
        if !state.ready {
            state.ready = line.get("ready") == Some(&Value::Bool(true));
            self.changed.notify_all();
            return if state.ready { Ok(()) } else { Err("did not become ready") };
        }
        let id = line.get("id").and_then(Value::as_u64).ok_or("answered without an id")?;
        if id == 0 || id > state.last {
            return Err("responded to a request that raftq did not make");
        }
        // If the request is no longer pending, the response is late and is ignored.
        if let Some(answer) = state.waiting.remove(&id) {
            let _ = answer.send(line);
        }
        Ok(())
    }
}

fn write(mut stdin: ChildStdin, todo: &Receiver<String>) {
    for line in todo {
        // A driver that does not read any more has ended, and the reading thread detects that.
        if stdin.write_all(line.as_bytes()).and_then(|()| stdin.flush()).is_err() {
            return;
        }
    }
}

fn excerpt(line: &[u8]) -> String {
    String::from_utf8_lossy(line).trim().chars().take(200).collect()
}

/// The path of the log for a node's drivers.
pub(super) fn log(directory: &Path, node: &str) -> PathBuf {
    directory.join(format!("driver-{node}.log"))
}
