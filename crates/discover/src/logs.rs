//! Asks a runtime what a container, a pod or a systemd service has logged, with the times.

use super::kubernetes;
use raftq_common::clock::{self, Deadline};
use raftq_common::time::Nanos;
use raftq_kernel::net::container;
use serde_json::Value;
use std::collections::HashSet;
use std::io::{self, Read as _};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// The most bytes that are read from one command.
const BYTES_MAX: u64 = 16 << 20;

/// Where the output of a node is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogSource {
    /// A container.
    Container {
        /// The client of its runtime, such as `docker`.
        client: &'static str,
        /// Its id.
        id: String,
        /// Its name, which a successor has, too.
        name: String,
    },
    /// A pod, as `NAMESPACE/NAME`.
    Pod(String),
    /// A systemd unit.
    Unit(String),
}

/// A line, and its time: since 1970 in a runtime's output, and then on this host's monotonic clock.
pub type Line = (Nanos, String);

/// What a runtime has returned.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Logged {
    /// The lines, in order of time.
    pub lines: Vec<Line>,
    /// Why there are no further ones, although there may have been.
    pub missing: Option<String>,
}

impl LogSource {
    /// The lines from `since` on. Gives up at the deadline.
    #[must_use]
    pub fn read(&self, since: Nanos, deadline: Deadline) -> Logged {
        let (day, offset) = (clock::day_at(since), clock::since_1970());
        let mut logged = match self {
            Self::Container { client, id, name } => {
                let of = |which: &str| {
                    let args = ["logs", "--timestamps", "--since", &day, "--", which];
                    ask(Command::new(client).args(args), stamped, deadline)
                };
                of(id).or_else(|_| of(name))
            }
            Self::Pod(name) => of_pod(name, &day, deadline),
            Self::Unit(unit) => {
                let second = (since + offset).0 / 1_000_000_000;
                let mut journalctl = Command::new("journalctl");
                journalctl.args(["--quiet", "--all", "--output=json", "--output-fields=MESSAGE"]);
                journalctl.args([format!("--unit={unit}"), format!("--since=@{second}")]);
                ask(&mut journalctl, of_journal, deadline)
            }
        }
        .unwrap_or_else(|why| Logged { lines: Vec::new(), missing: Some(why) });
        for (at, _) in &mut logged.lines {
            *at = at.saturating_sub(offset);
        }
        logged.lines.retain(|(at, _)| *at >= since);
        logged.lines.sort_by_key(|(at, _)| *at);
        logged
    }
}

fn of_pod(name: &str, day: &str, deadline: Deadline) -> Result<Logged, String> {
    let parts = name.split_once('/').filter(|_| container::is_name(name));
    let (namespace, pod) = parts.ok_or("it is not the name of a pod")?;
    let pinned = kubernetes::pinning_options().map_err(|e| e.to_string())?;
    let of = |more: &[&str]| {
        let mut kubectl = Command::new("kubectl");
        kubectl.args(&pinned).args(["logs", pod, "--namespace", namespace, "--since-time", day]);
        kubectl.args(["--timestamps", "--all-containers"]).args(more);
        ask(&mut kubectl, stamped, deadline)
    };
    let mut logged = of(&[])?;
    // The kubelet keeps one earlier container. While it waits, that is also the current one.
    let mut earlier = of(&["--previous", "--ignore-errors"]).unwrap_or_default();
    let known: HashSet<Nanos> = logged.lines.iter().map(|(at, _)| *at).collect();
    earlier.lines.retain(|(at, _)| !known.contains(at));
    logged.lines.append(&mut earlier.lines);
    Ok(Logged { missing: logged.missing.or(earlier.missing), ..logged })
}

/// A line that begins with its time, in the format of RFC 3339.
fn stamped(line: &str) -> Option<Line> {
    let (time, text) = line.split_once(' ').unwrap_or((line, ""));
    Some((clock::parse_day(time)?, text.to_owned()))
}

/// An entry of the journal, as JSON.
fn of_journal(line: &str) -> Option<Line> {
    let entry: Value = serde_json::from_str(line).ok()?;
    let micros: u64 = entry["__REALTIME_TIMESTAMP"].as_str()?.parse().ok()?;
    let text = match &entry["MESSAGE"] {
        Value::String(text) => text.clone(),
        // With control characters, such as colours, it is a list of bytes.
        other => {
            let bytes: Vec<u8> = serde_json::from_value(other.clone()).ok()?;
            String::from_utf8_lossy(&bytes).into_owned()
        }
    };
    Some((Nanos(micros.checked_mul(1_000)?), text))
}

/// Runs a command. `parse` reads a line of its output.
fn ask(
    command: &mut Command,
    parse: fn(&str) -> Option<Line>,
    deadline: Deadline,
) -> Result<Logged, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let (output, has_succeeded) =
        output_of(command, deadline).map_err(|e| format!("{program}: {e}"))?;
    let is_cut = output.len() as u64 == BYTES_MAX;
    let text = String::from_utf8_lossy(&output);
    let lines: Vec<Line> = text.lines().filter_map(parse).collect();
    let error = || {
        let last = text.lines().rfind(|line| parse(line).is_none());
        format!("{program}: {}", last.unwrap_or("it has failed"))
    };
    let missing = match (is_cut, has_succeeded) {
        (true, _) => Some(format!("only the first {} MiB are read", BYTES_MAX >> 20)),
        (false, false) if lines.is_empty() => return Err(error()),
        (false, false) => Some(error()),
        (false, true) => None,
    };
    Ok(Logged { lines, missing })
}

/// Both streams of a command, since `docker logs` passes on both, and whether it has succeeded.
fn output_of(command: &mut Command, deadline: Deadline) -> io::Result<(Vec<u8>, bool)> {
    let (reader, writer) = io::pipe()?;
    let child = command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).spawn();
    // The pipe does not end while the command has its other end.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = child?;
    let (send, receive) = mpsc::channel();
    let reading = std::thread::Builder::new().name("raftq-logs".into()).spawn(move || {
        let mut output = Vec::new();
        let _ = reader.take(BYTES_MAX).read_to_end(&mut output);
        let _ = send.send(output);
    });
    let output = reading.ok().and_then(|_| receive.recv_timeout(deadline.left()).ok());
    while matches!(child.try_wait(), Ok(None)) && !deadline.passed() {
        clock::pause(Duration::from_millis(2));
    }
    let _ = child.kill();
    let status = child.wait()?;
    Ok((output.ok_or_else(|| io::Error::other("it did not end in time"))?, status.success()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(script: &str, limit: Duration) -> Result<Logged, String> {
        ask(Command::new("sh").args(["-c", script]), stamped, Deadline::after(limit))
    }

    #[test]
    fn the_lines_of_each_runtime_have_their_times() {
        let line = Some((Nanos(1_700_000_000_123_456_000), " a b".to_owned()));
        assert_eq!(stamped("2023-11-14T22:13:20.123456000Z  a b"), line);
        assert_eq!(stamped("2023-11-14T23:13:20.123456+01:00  a b"), line, "podman");
        for message in ["\" a b\"", "[32,97,32,98]"] {
            let time = "\"__REALTIME_TIMESTAMP\":\"1700000000123456\"";
            assert_eq!(of_journal(&format!("{{{time},\"MESSAGE\":{message}}}")), line);
        }
        assert_eq!(stamped("Error response from daemon"), None);
    }

    #[test]
    fn a_client_that_fails_hangs_or_never_stops_printing_is_reported() {
        let (now, long) = (clock::day_at(clock::now_ns()), Duration::from_secs(60));
        let both = of(&format!("echo {now} out; echo {now} err >&2"), long).expect("lines");
        let texts: Vec<&str> = both.lines.iter().map(|(_, text)| text.as_str()).collect();
        assert_eq!((texts, both.missing), (vec!["out", "err"], None));
        assert_eq!(of("echo no such thing >&2; false", long), Err("sh: no such thing".into()));
        let hangs = of("exec sleep 60", Duration::from_millis(20));
        assert_eq!(hangs, Err("sh: it did not end in time".into()));
        let endless = of("exec cat /dev/zero", long).expect("a part");
        assert_eq!(endless.missing.as_deref(), Some("only the first 16 MiB are read"));
    }
}
