//! Runs the decoder program of a description, without root. It gets one line of JSON with bytes,
//! and responds with one line (`docs/protocols.md`). Once it has failed, nothing more is read.

use crossbeam_channel::{Receiver, Sender, bounded};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use raftq_common::Error;
use raftq_common::clock::{now, since};
use raftq_common::text::shown;
use raftq_core::wire::Protocol;
use raftq_core::wire::described::frames::program::{Decoded, Offer, Program};
use raftq_core::wire::described::with_program;
use raftq_harness::process::leave_signals_to_others;
use raftq_kernel::process::unprivileged::drop_root;
use raftq_results::ownership::calling_ids;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How long it may take for one response, and be busy without a pause while a cluster runs.
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(8);

/// Limit of a line from it.
const LINE_MAX: u64 = 16 << 20;

/// Keeps the program of a protocol running, if that has one.
#[derive(Debug, Default)]
pub struct Running(Option<Arc<dyn Program>>);

/// The protocol with its program. If that `is_live`, it has to keep up with the packets.
pub fn start(protocol: Protocol, is_live: bool) -> Result<(Protocol, Running), Error> {
    let mut running = Running::default();
    let protocol = with_program(protocol, |words| {
        let process = Process::start(words, is_live).map_err(|e| {
            Error::input(format!("cannot start the decoder program {} ({e})", shown(&words[0])))
        })?;
        Ok::<_, Error>(Arc::clone(running.0.insert(Arc::new(Locked(Mutex::new(process))))))
    })?;
    Ok((protocol, running))
}

#[derive(Debug)]
struct Locked(Mutex<Process>);

#[derive(Debug)]
struct Process {
    /// Its standard input and output.
    socket: BufReader<UnixStream>,
    /// The end of its standard error, once that is closed.
    last_words: Receiver<String>,
    /// The start and the end of its last work without a pause, if that has a limit.
    busy: Option<(Duration, Duration)>,
    failure: Option<&'static str>,
    /// The first `error` that it has printed.
    refusal: Option<&'static str>,
    /// Dropping it kills the program.
    _alive: Sender<()>,
}

impl Process {
    fn start(words: &[String], is_live: bool) -> io::Result<Self> {
        let (socket, other) = UnixStream::pair()?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).env("PYTHONUNBUFFERED", "1").process_group(0);
        command.stdin(OwnedFd::from(other.try_clone()?)).stdout(OwnedFd::from(other));
        drop_root(command.stderr(Stdio::piped()), calling_ids());
        let ((alive, over), (started, result)) = (bounded::<()>(0), bounded(1));
        // This thread keeps the right to kill it, which the thread that uses it gives up.
        spawn(move || {
            let mut child = command.spawn();
            drop(command);
            let stderr = child.as_mut().map(|it| it.stderr.take()).map_err(|e| e.to_string());
            let _ = started.send(stderr);
            let _ = over.recv();
            if let Ok(mut child) = child {
                let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
                let _ = child.wait();
            }
        })?;
        let stderr = result.recv().map_err(io::Error::other)?.map_err(io::Error::other)?;
        let (said, last_words) = bounded(1);
        spawn(move || _ = said.send(stderr.map_or_default(end_of)))?;
        let (socket, busy) = (BufReader::new(socket), is_live.then(Default::default));
        Ok(Self { socket, last_words, busy, failure: None, refusal: None, _alive: alive })
    }

    /// The error goes on after "the decoder program".
    fn ask(
        &mut self,
        Offer { stream, is_dialler, offset, bytes }: Offer<'_>,
    ) -> Result<Decoded, String> {
        if let Some((start, end)) = &mut self.busy {
            *start = if since(*end) > PAUSE { now() } else { *start };
            if since(*start) > TIMEOUT {
                return Err("is too slow for these messages".into());
            }
        }
        let offset = serde_json::Value::from(offset);
        let head =
            format!(r#"{{"stream":{stream},"dialler":{is_dialler},"offset":{offset},"hex":""#);
        let mut line = head.into_bytes();
        let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
        line.extend(bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]));
        line.extend(b"\"}\n");
        let mut reply = Vec::new();
        let sent = self.socket.get_mut().write_all(&line);
        let read =
            sent.and_then(|()| (&mut self.socket).take(LINE_MAX).read_until(b'\n', &mut reply));
        self.busy.iter_mut().for_each(|(_, end)| *end = now());
        match read {
            Ok(1..) => serde_json::from_slice(&reply).map_err(|e| {
                let reply = String::from_utf8_lossy(reply.trim_ascii());
                format!("printed `{}`, not `used` and `message` ({e})", shown(&reply))
            }),
            Err(e) if e.kind() == ErrorKind::WouldBlock => {
                Err(format!("did not respond within {TIMEOUT:?}; it has to flush each line"))
            }
            _ => {
                let words = self.last_words.recv_timeout(TIMEOUT / 10).unwrap_or_default();
                Err(format!("has ended: {words}"))
            }
        }
    }
}

impl Program for Locked {
    fn decode(&self, offer: Offer<'_>) -> Result<Decoded, &'static str> {
        let mut process = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        process.failure.map_or(Ok(()), Err)?;
        let cause = |why: &str| &*format!("the decoder program {why}").leak();
        match process.ask(offer) {
            Ok(Decoded { error: Some(why), .. }) => Err(*process
                .refusal
                .get_or_insert_with(|| cause(&format!("says: {}", shown(&why))))),
            Ok(decoded) => Ok(decoded),
            Err(why) => Err(*process.failure.insert(cause(&why))),
        }
    }
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let work = move || {
        leave_signals_to_others();
        work();
    };
    std::thread::Builder::new().name("raftq-decoder".into()).spawn(work).map(drop)
}

/// The last words of an output, in one line.
fn end_of(mut output: impl Read) -> String {
    const KEPT: usize = 240;
    let (mut end, mut part) = (Vec::new(), [0; 4_096]);
    while let Ok(len @ 1..) = output.read(&mut part) {
        end.extend_from_slice(&part[..len]);
        end.drain(..end.len().saturating_sub(KEPT));
    }
    String::from_utf8_lossy(&end).split_whitespace().map(shown).collect::<Vec<_>>().join(" ")
}
