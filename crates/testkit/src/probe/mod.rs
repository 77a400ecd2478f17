//! A small test program whose sockets show what a network does to traffic.
//!
//! `raftq-probe serve` answers questions, `ask` measures round trips, `send` streams numbered
//! messages (and can request a stream back on the same connection), and `sink` only receives. All
//! work over TCP and UDP, IPv4 and IPv6. Everything that happens is printed as one JSON line, an
//! [`Event`], with the time of the host's monotonic clock, which all namespaces share. A stalled
//! peer is reported, and is never a fatal error.
//!
//! Tests start probes through [`Probe`]. The program is `bin/raftq-probe.rs`, its connections are
//! in [`wire`], and the two sides in [`serve`] and [`ask`].

pub mod ask;
pub mod serve;
pub mod wire;

use nix::sys::signal::Signal;
use raftq_common::clock::{now, wait_for};
use raftq_common::number::to_u64;
use raftq_harness::netns::Namespace;
use raftq_harness::process::{Launch, Process};
use raftq_harness::{Error, Result, owner};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// TCP or UDP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Transport {
    /// A stream of frames.
    Tcp,
    /// One frame per datagram.
    Udp,
}

/// An event of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// The server's socket is bound.
    Listening,
    /// A connection was opened, or accepted by a server.
    Connected,
    /// A request arrived and was answered.
    Asked,
    /// The response to a request arrived in time. `us` is the round trip.
    Answered,
    /// No response arrived in time. The request still counts as sent.
    TimedOut,
    /// A response arrived after its request had timed out. `us` is the round trip.
    Late,
    /// A numbered message was handed to the kernel.
    Sent,
    /// A numbered message arrived.
    Got,
    /// The kernel's send buffer is full. The message waits in the probe's own buffer.
    Stalled,
    /// Connecting, sending or reading failed. `why` has the reason.
    Failed,
    /// The peer closed the connection.
    Closed,
    /// The probe has finished its work.
    Done,
}

/// One line of a probe's output.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The time, in microseconds of `CLOCK_MONOTONIC`.
    pub at_us: u64,
    /// The kind of event.
    pub what: What,
    /// The number of the message or request, counted from 0 in each direction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub n: Option<u32>,
    /// A round trip in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub us: Option<u64>,
    /// The probe's own address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local: Option<SocketAddr>,
    /// The other side's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<SocketAddr>,
    /// The reason for a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

impl Event {
    /// An event at the current time, without details.
    #[must_use]
    pub fn now(what: What) -> Self {
        let at_us = to_u64(now().as_micros());
        Self { at_us, what, n: None, us: None, local: None, peer: None, why: None }
    }

    /// An event about a numbered message.
    #[must_use]
    pub fn about(what: What, n: u32) -> Self {
        Self { n: Some(n), ..Self::now(what) }
    }

    /// A failure and its cause.
    #[must_use]
    pub fn failed(why: &(impl ToString + ?Sized)) -> Self {
        Self { why: Some(why.to_string()), ..Self::now(What::Failed) }
    }

    /// Prints the event as one line, without buffering: readers follow the file while the probe
    /// runs.
    pub fn print(&self) {
        let line = serde_json::to_string(self).expect("an event is plain data");
        println!("{line}");
    }
}

/// A probe that a test controls. It ends when this value is dropped.
#[derive(Debug)]
pub struct Probe {
    process: Process,
    // Dropped after the process, which writes there until it has ended.
    _scratch: owner::Scratch,
}

impl Probe {
    /// Starts `raftq-probe ARGS` in a namespace.
    pub fn start(space: &Namespace, args: &[&str]) -> Result<Self> {
        let scratch = owner::Scratch::new("rqprobe")?;
        let launch = Launch {
            name: format!("raftq-probe {}", args.join(" ")),
            program: find_probe()?,
            args: args.iter().map(Into::into).collect(),
            netns: Some(space.path()),
            stdout: scratch.path().join("events"),
            stderr: scratch.path().join("log"),
            env: Vec::new(),
            ended_by: Signal::SIGKILL,
        };
        Ok(Self { process: Process::spawn(launch)?, _scratch: scratch })
    }

    /// Starts a server (`kind` is serve or sink) and waits until it listens.
    pub fn listen(space: &Namespace, kind: &str, transport: &str, at: SocketAddr) -> Result<Self> {
        let mut probe = Self::start(space, &[kind, transport, &at.to_string()])?;
        probe.wait_until("a server that listens", crate::network::LIMIT, |events| {
            events.iter().any(|event| event.what == What::Listening)
        })?;
        Ok(probe)
    }

    /// The process of the probe, to pause or kill it.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// All events so far. An incomplete line is left for the next call.
    #[must_use]
    pub fn events(&self) -> Vec<Event> {
        self.process.stdout().lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Waits until the events satisfy `enough`, and returns them.
    pub fn wait_until(
        &mut self,
        what: &str,
        limit: Duration,
        enough: impl Fn(&[Event]) -> bool,
    ) -> Result<Vec<Event>> {
        let found = wait_for(what, limit, Duration::from_millis(5), || {
            // Checked before reading the events: if the probe has ended, its output is then
            // complete.
            let ended = self.process.ended();
            let events = self.events();
            if enough(&events) {
                return Some(Ok(events));
            }
            ended.map(|status| Err(Error::new(format!("ended ({status}) before {what}"))))
        });
        let tail = |error| Error::new(format!("{error}\n{}", self.describe()));
        found.and_then(|found| found).map_err(tail)
    }

    /// Waits until the probe has finished its work, and returns all events.
    pub fn finish(mut self, limit: Duration) -> Result<Vec<Event>> {
        let status = self.process.wait(limit)?;
        if status.success() {
            return Ok(self.events());
        }
        Err(Error::new(format!("ended with {status}\n{}", self.describe())))
    }

    fn describe(&self) -> String {
        let events = self.process.stdout();
        let lines: Vec<&str> = events.lines().collect();
        let last = lines[lines.len().saturating_sub(5)..].join("\n    ");
        format!("{}:\n    {last}\n{}", self.process.launch().name, self.process.log_tail())
    }
}

/// The numbers of all events of one kind, in order.
#[must_use]
pub fn numbers(events: &[Event], what: What) -> Vec<u32> {
    events.iter().filter(|event| event.what == what).filter_map(|event| event.n).collect()
}

/// Finds the probe program: next to the raftq of this build.
pub fn find_probe() -> Result<PathBuf> {
    let file = Path::new(crate::RAFTQ).with_file_name("raftq-probe");
    let missing = "raftq-probe is not built; `cargo build -p raftq-testkit` does it";
    if file.is_file() { Ok(file) } else { Err(Error::new(missing)) }
}
