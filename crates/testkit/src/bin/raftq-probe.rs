//! Sockets of a small test program. The events are described in the library's `probe` module.
//!
//! Exit code 0 if it completed, 1 if its connection failed, 2 on invalid arguments.

use clap::{Args, Parser, Subcommand};
use raftq_common::clock::wait_for;
use raftq_harness::netns::{BridgeOptions, Bridged};
use raftq_testkit::probe::ask::{After, Dial, Pace};
use raftq_testkit::probe::{Event, Probe, Transport, ask, serve};
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Parser)]
#[command(about = "Reports what a network does to TCP and UDP, as one JSON line for each event")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Answer requests at once, report messages, stream messages back on request
    Serve { transport: Transport, at: SocketAddr },
    /// Only report what arrives
    Sink { transport: Transport, at: SocketAddr },
    /// Send requests and report the round trip of each
    Ask {
        #[command(flatten)]
        peer: Peer,
        /// How long to wait for a response before the next request
        #[arg(long, value_parser = duration, default_value = "1s")]
        timeout: Duration,
        /// Connect again if the connection failed or a request timed out
        #[arg(long)]
        redial: bool,
    },
    /// Send numbered messages one way
    Send {
        #[command(flatten)]
        peer: Peer,
        /// Let the server send the same number on the same connection
        #[arg(long)]
        back: bool,
        /// How long to receive, and to send stalled messages, after the last message
        #[arg(long, value_parser = duration, default_value = "1s")]
        linger: Duration,
        /// Keep the socket open until killed. On a loopback interface that several nodes share, the
        /// sender of a datagram can be found only while its socket is open
        #[arg(long)]
        stay: bool,
    },
    /// Create a bridge with a sink on each of two nodes, and keep it until killed, so that a test
    /// can see what a killed owner leaves behind. Prints the namespace of each node and the PID of
    /// its sink
    Hold,
}

#[derive(Args)]
struct Peer {
    transport: Transport,
    to: SocketAddr,
    /// The local address and port (port 0 for any)
    #[arg(long)]
    from: Option<SocketAddr>,
    #[arg(long, default_value_t = 100)]
    count: u32,
    #[arg(long, value_parser = duration, default_value = "20ms")]
    every: Duration,
    /// Also listen on this address, without ever responding. On a loopback interface that several
    /// nodes share, a process belongs to the node on whose address it listens
    #[arg(long = "as", value_name = "ADDRESS")]
    known_as: Option<SocketAddr>,
    /// The size of each message in bytes, at least 8
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(8..))]
    size: u16,
    /// The timeout for connecting
    #[arg(long, value_parser = duration, default_value = "1s")]
    dial_timeout: Duration,
}

impl Peer {
    fn dial(&self) -> Dial {
        let Self { transport, to, from, known_as, dial_timeout: limit, .. } = *self;
        Dial { transport, to, from, known_as, limit }
    }

    fn pace(&self) -> Pace {
        Pace { count: self.count, every: self.every, size: self.size }
    }
}

fn main() -> ExitCode {
    let outcome: io::Result<()> = match Cli::parse().command {
        Command::Serve { transport, at } => {
            let served = serve::serve(transport, at, false);
            served.inspect_err(|error| Event::failed(&error).print())
        }
        Command::Sink { transport, at } => {
            let served = serve::serve(transport, at, true);
            served.inspect_err(|error| Event::failed(&error).print())
        }
        Command::Ask { peer, timeout, redial } => {
            ask::ask(peer.dial(), peer.pace(), timeout, redial)
        }
        Command::Hold => hold().map_err(io::Error::other),
        Command::Send { peer, back, linger, stay } => {
            let after = if stay { After::Stay } else { After::End };
            ask::send(peer.dial(), peer.pace(), back, linger, after)
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("raftq-probe: {error}");
            ExitCode::FAILURE
        }
    }
}

fn hold() -> raftq_common::Result<()> {
    let net = Bridged::new("rqhold", 2, BridgeOptions::default())?;
    let mut sinks = Vec::new();
    for (i, node) in net.nodes().iter().enumerate() {
        let at = SocketAddr::new(Bridged::v4(i), 7000);
        let mut sink = Probe::listen(node, "sink", "tcp", at)?;
        println!("{} {}", node.name(), sink.process().pid());
        sinks.push(sink);
    }
    wait_for("the end", Duration::MAX / 2, Duration::from_secs(1), || None)
}

/// A number and its unit: s, ms or us.
fn duration(text: &str) -> Result<Duration, String> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let number: u64 =
        digits.parse().map_err(|_| format!("{text:?} is not a duration such as 20ms"))?;
    match &text[digits.len()..] {
        "s" => Ok(Duration::from_secs(number)),
        "ms" => Ok(Duration::from_millis(number)),
        "us" => Ok(Duration::from_micros(number)),
        _ => Err(format!("{text:?} needs a unit: s, ms or us")),
    }
}
