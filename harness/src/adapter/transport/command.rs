//! Makes calls by running a program once per request, with a time limit.
//!
//! The program runs in the namespace of the calling thread and dies with raftq. After the time
//! limit it is killed, with everything in its process group, and the result of the request is
//! unknown. Its input is a file in memory, and its output is read while it runs, so that neither
//! side can block the other.

use super::{Call, Transport, not_sent};
use crate::adapter::response::RawResponse;
use crate::adapter::texts::arguments;
use crate::clock::Deadline;
use crate::process::{PWD, start_bound};
use crate::system::Failure;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rustix::process::{PidfdFlags, pidfd_open};
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// The limit of a program's output. A program that prints more cannot be answering a request.
const OUTPUT_MAX_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(super) struct Run;

impl Transport for Run {
    fn call(&mut self, call: &Call<'_>) -> Result<RawResponse, Failure> {
        let words = arguments(&call.words(call.spec.command.as_ref())?);
        let stdin = call.spec.stdin.as_ref().map(|it| call.fill(it)).transpose()?;
        let (program, args) = words.split_first().expect("checked when it was read");
        let mut command = Command::new(call.node.adapter.program(program).map_err(not_sent)?);
        command.args(args);
        run(command, stdin.as_deref(), call.node.directory.as_deref(), call.limit)
    }
}

/// `exit` is `None` if a signal has ended the program.
fn response(exit: Option<i32>, stdout: String, stderr: String) -> RawResponse {
    let kind = exit.map_or("ended by a signal".into(), |exit| format!("exit {exit}"));
    let fields = minijinja::context! { exit, stdout, stderr };
    RawResponse { fields, error: stderr, ..RawResponse::new(kind, exit == Some(0), stdout) }
}

/// Runs a program until it ends, in `directory` or else in raftq's working directory.
pub(in crate::adapter) fn run(
    mut command: Command,
    stdin: Option<&str>,
    directory: Option<&Path>,
    limit: Duration,
) -> Result<RawResponse, Failure> {
    let deadline = Deadline::after(limit);
    let program = command.get_program().to_owned();
    let not_started = |e: io::Error| Failure::NotDone(format!("{}: {e}", program.display()));
    let input = match stdin {
        Some(text) => Stdio::from(in_memory(text).map_err(not_started)?),
        None => Stdio::null(),
    };
    command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());
    if let Some(directory) = directory {
        command.current_dir(directory).env(PWD, directory);
    }
    let running = Running(Some(start_bound(command).map_err(not_started)?));
    running.finish(deadline).map_err(|e| Failure::Unknown(format!("{}: {e}", program.display())))
}

fn in_memory(text: &str) -> io::Result<File> {
    let mut file = File::from(memfd_create("stdin", MFdFlags::MFD_CLOEXEC)?);
    file.write_all(text.as_bytes())?;
    file.rewind()?;
    Ok(file)
}

/// A running program. Dropping it kills the program.
struct Running(Option<Child>);

impl Running {
    /// Returns the program's output and exit code, or an error if it takes too long or prints too
    /// much.
    fn finish(mut self, deadline: Deadline) -> io::Result<RawResponse> {
        let child = self.0.as_mut().expect("ended once only");
        let pidfd = pidfd_open(rustix::process::Pid::from_child(child), PidfdFlags::empty())?;
        let mut out = Output::new(child.stdout.take().expect("asked to be a pipe"))?;
        let mut err = Output::new(child.stderr.take().expect("asked to be a pipe"))?;
        loop {
            let mut fds = vec![PollFd::new(pidfd.as_fd(), PollFlags::POLLIN)];
            for output in [&out, &err].into_iter().filter(|output| output.open) {
                fds.push(PollFd::new(output.pipe.as_fd(), PollFlags::POLLIN));
            }
            // A signal may end the wait early. Then nothing is readable.
            let _ = poll(&mut fds, deadline.poll_timeout());
            let ended = fds[0].any().unwrap_or(false);
            // Everything that the program printed before it ended is in the pipes by now.
            out.take()?;
            err.take()?;
            if ended {
                let status = self.end()?;
                let (stdout, stderr) = (out.text(), err.text());
                return Ok(response(status.code(), stdout, stderr));
            }
            if deadline.passed() {
                return Err(io::Error::other("it did not finish in time"));
            }
        }
    }

    /// Kills what still runs in the process group, before the program is reaped and its pid can be
    /// reused.
    fn end(&mut self) -> io::Result<ExitStatus> {
        let mut child = self.0.take().expect("ended once only");
        if let Ok(pid) = i32::try_from(child.id()) {
            let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
        }
        child.wait()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.0.is_some() {
            let _ = self.end();
        }
    }
}

/// One of the program's outputs.
struct Output {
    pipe: Box<dyn Pipe>,
    bytes: Vec<u8>,
    open: bool,
}

trait Pipe: Read + AsFd {}
impl<T: Read + AsFd> Pipe for T {}

impl Output {
    fn new(pipe: impl Pipe + 'static) -> io::Result<Self> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        Ok(Self { pipe: Box::new(pipe), bytes: Vec::new(), open: true })
    }

    /// Reads everything that is available.
    fn take(&mut self) -> io::Result<()> {
        let mut part = [0; 16 << 10];
        while self.open {
            match self.pipe.read(&mut part) {
                Ok(0) => self.open = false,
                Ok(n) => self.bytes.extend_from_slice(&part[..n]),
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => break,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
            if self.bytes.len() > OUTPUT_MAX_BYTES {
                return Err(io::Error::other("it printed more than 16 MB"));
            }
        }
        Ok(())
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }
}
