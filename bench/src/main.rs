//! Compares raftq with an accept-all loop in C, and with no queue at all.
//!
//! ```text
//! main.rs     the commands
//! driver.rs   the rounds of `run`, and its results in bench/README.md
//! clients.rs  the rounds of `clients`: the verdict loop with and without a thousand clients
//! measure.rs  one round of each experiment; turns.rs: how its setups share the time
//! starts.rs   whether packets pass a rule after its start
//! etcd.rs     three nodes of etcd
//! engine.rs   what judges the packets: nothing, the C loop, or raftq
//! world.rs    the namespaces, removed on every way out
//! child.rs    processes that cannot outlive the driver
//! load/       sources and sinks of traffic, one process each
//! checker.rs  `raftq check` on each workload; history.rs, store.rs: generate the histories
//! decode.rs   messages of captures through `raftq_core::wire`
//! table.rs    the cost of rules, depending on their number
//! report.rs   the table, ratios and targets; stats.rs: confidence intervals
//! clock.rs    time, and the CPU time of another process
//! ```
//!
//! It imports nothing of raftq, so that measured code takes no part in measuring. There are three
//! exceptions. `load/beside.rs` puts the verdict loop and clients into one process, as `raftq run`
//! does, and is itself measured. `decode.rs` and `table.rs` each measure one part of raftq. The
//! driver does not tune the machine. What is needed for a fair comparison applies to all engines.

mod checker;
mod child;
mod clients;
mod clock;
mod decode;
mod driver;
mod engine;
mod etcd;
mod history;
mod load;
mod measure;
mod report;
mod starts;
mod stats;
mod store;
mod table;
mod turns;
mod world;

use clap::{Parser, Subcommand};
use std::io::BufWriter;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

/// An error, as a sentence for the user.
pub(crate) type Fault = Box<dyn std::error::Error>;

#[derive(Parser)]
#[command(version, about)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Send UDP datagrams of 64 bytes
    Flood {
        from: SocketAddr,
        to: SocketAddr,
        seconds: f64,
        /// Datagrams per second; as fast as possible by default
        #[arg(long)]
        rate: Option<u32>,
    },
    /// Count UDP datagrams
    Sink {
        at: SocketAddr,
        /// A file for the times when they were sent, which `flood --rate` puts into them
        #[arg(long)]
        log: Option<PathBuf>,
    },
    /// Put keys into etcd
    Puts { to: SocketAddr, clients: usize },
    /// Measure TCP round trips of 200 bytes
    Ping { to: SocketAddr },
    /// Answer `ping`
    Echo { at: SocketAddr },
    /// Send a message on each of many connections, and send it again when it comes back
    Crowd { to: SocketAddr, connections: usize },
    /// Answer `crowd`
    Audience { at: SocketAddr, connections: usize },
    /// Write one TCP stream
    Pour { to: SocketAddr },
    /// Read TCP streams and count bytes
    Drain { at: SocketAddr },
    /// Use a share of a core
    Spin {
        #[arg(value_parser = clap::value_parser!(u8).range(1..=100))]
        percent: u8,
    },
    /// Compare the verdict loop with and without a thousand clients in the same process; as root
    #[command(args_override_self = true)]
    Clients(clients::Options),
    /// Run raftq with a rule file, and clients that call a map in this process
    Beside(load::beside::Options),
    /// The process that removes the rules if `beside` cannot; started by it
    #[command(hide = true)]
    Guardian,
    /// Compare no queue, the C loop and raftq; as root
    #[command(args_override_self = true)]
    Run(driver::Options),
    /// Measure `raftq check` on each workload
    Check(checker::Options),
    /// Measure the cost of reading a message, on captures of real clusters
    Decode(decode::Options),
    /// Measure the cost of rules, depending on their number
    Table(table::Options),
    /// Judge packets, while the instructions are counted by another program
    #[command(hide = true)]
    TableOnce(table::Once),
    /// Write a history for `check` to stdout
    History(history::Shape),
    /// Measure one history once
    #[command(hide = true)]
    CheckOnce { raftq: PathBuf, history: PathBuf },
    /// Run another program that ends with its parent
    #[command(hide = true)]
    Within {
        #[arg(long)]
        parent: u32,
        #[arg(long)]
        cpu: Option<usize>,
        #[arg(last = true)]
        words: Vec<String>,
    },
    /// Wait for the end of stdin, then delete namespaces and a directory
    #[command(hide = true)]
    Reap { directory: PathBuf, namespaces: Vec<String> },
}

fn main() -> ExitCode {
    let command = Cli::parse().command;
    if matches!(command, Command::Guardian) {
        return raftq_attach::guardian::main();
    }
    match dispatch(command) {
        Ok(code) => ExitCode::from(code),
        Err(fault) => {
            eprintln!("raftq-bench: {fault}");
            ExitCode::from(5)
        }
    }
}

fn dispatch(command: Command) -> Result<u8, Fault> {
    match command {
        Command::Flood { from, to, seconds, rate } => load::udp::flood(from, to, seconds, rate)?,
        Command::Sink { at, log } => load::udp::sink(at, log.as_deref())?,
        Command::Puts { to, clients } => load::puts::put(to, clients)?,
        Command::Ping { to } => load::tcp::ping(to)?,
        Command::Echo { at } => load::tcp::echo(at)?,
        Command::Crowd { to, connections } => load::crowd::ask(to, connections)?,
        Command::Audience { at, connections } => load::crowd::answer(at, connections)?,
        Command::Pour { to } => load::tcp::pour(to)?,
        Command::Drain { at } => load::tcp::drain(at)?,
        Command::Spin { percent } => load::spin::spin(percent),
        Command::Run(options) => return driver::run(&options),
        Command::Clients(options) => return clients::run(&options),
        Command::Beside(options) => load::beside::beside(&options)?,
        Command::Guardian => unreachable!("it has an exit code of its own"),
        Command::Check(options) => return checker::run(&options),
        Command::Decode(options) => return decode::run(&options),
        Command::Table(options) => return table::run(&options),
        Command::TableOnce(once) => table::once(once)?,
        Command::History(shape) => {
            history::write(&shape, &mut BufWriter::new(std::io::stdout().lock()))?;
        }
        Command::CheckOnce { raftq, history } => checker::once(&raftq, &history)?,
        Command::Within { parent, cpu, words } => return Err(child::within(parent, cpu, &words)),
        Command::Reap { directory, namespaces } => world::reap(&directory, &namespaces)?,
    }
    Ok(0)
}
