//! `raftq host`: a helper process for one node, which applies faults of power, disk, clock and
//! resources to it.
//!
//! raftq writes requests to its standard input (`host_faults/request.rs`). When that is closed,
//! also because raftq was killed, the helper undoes everything. Its mounts are in a namespace of
//! its own, so the kernel removes them even if the helper is killed, too. Its other changes are
//! recorded, and undone by the raftq that has started it, or else by `raftq clean`.
//!
//! ```text
//! helper.rs     the active faults of the node
//! enter.rs      starts a program in the node's namespaces
//! node.rs       starts a node with a private /tmp, commands before it, and sidecars
//! gate.rs       makes either wait for the helper
//! image.rs      makes the files of an image its root directory
//! disk/         a file system on a loop device, and a FUSE layer above it
//! outside/      data that the node keeps outside its data directory
//! clock/        wrong clocks
//! pressure.rs   limits of CPU time, memory and files (cgroup/, open_files.rs)
//! freezer.rs    pauses by the cgroup freezer
//! exposure.rs   whether the node has run during a fault
//! repeated.rs   a thread that repeats a step
//! command.rs    programs of the user
//! undo.rs       undoes a change of a killed helper
//! ```

pub mod cgroup;
mod clock;
mod command;
mod disk;
mod enter;
mod exposure;
mod freezer;
mod gate;
mod helper;
mod image;
mod node;
mod open_files;
mod outside;
mod pressure;
mod repeated;
mod undo;

use nix::sys::signal::{SigSet, Signal};
use raftq_common::error::{Context, Error, Result};
use raftq_core::rules::host_faults::{Notice, Response};
use raftq_kernel::recovery::undo::{Change, Content, Recorded};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How often descendants are searched for that were forked while a fault reached their parents.
const SEARCHES_MAX: usize = 20;

/// The commands of `raftq host`.
#[derive(Debug, clap::Subcommand)]
pub enum Args {
    /// Serve requests
    Serve {
        /// The network namespace of the node
        net: PathBuf,
    },
    /// Start a program
    Enter(enter::Enter),
    /// Start a node with all that belongs to it
    Node(node::Node),
    /// Run a further program of a node
    Sidecar(node::Sidecar),
    /// Undo the changes of all killed helpers
    Clean,
    /// Undo the change whose record is the standard input
    Undo,
}

/// The entry of the process, which has no other thread yet.
pub fn main(args: &Args) -> ExitCode {
    let done = match args {
        Args::Serve { net } => serve(net),
        Args::Enter(enter) => enter.exec(),
        Args::Node(node) => node.exec(),
        Args::Sidecar(sidecar) => sidecar.watch(),
        Args::Clean => clean(),
        Args::Undo => undo(),
    };
    let Err(e) = done else { return ExitCode::SUCCESS };
    let _ = writeln!(io::stderr(), "raftq: {e}");
    ExitCode::FAILURE
}

fn serve(net: &std::path::Path) -> Result<()> {
    block_signals()?;
    let mut helper = helper::Helper::new(net);
    for line in io::stdin().lines().map_while(io::Result::ok) {
        let request = serde_json::from_str(&line).context(|| "a request".into());
        respond(request.and_then(|it| helper.serve(it)));
    }
    Ok(())
}

fn clean() -> Result<()> {
    block_signals()?;
    let failed: Vec<_> = raftq_kernel::recovery::undo::all()
        .into_iter()
        .filter_map(std::result::Result::err)
        .collect();
    if failed.is_empty() { Ok(()) } else { Err(Error::new(failed.join("; "))) }
}

fn undo() -> Result<()> {
    block_signals()?;
    let content = serde_json::from_reader(io::stdin().lock()).context(|| "the record".into());
    respond(content.and_then(|it: Content| undo::undo(it.change)));
    Ok(())
}

/// raftq decides when the helper ends. SIGCHLD is read by the thread that traces.
fn block_signals() -> Result<()> {
    let blocked =
        [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT, Signal::SIGCHLD];
    SigSet::from_iter(blocked).thread_block().context(|| "blocking signals".into())
}

fn respond<T: serde::Serialize>(result: Result<T>) {
    let response: Response<T> = result.map_err(|e| e.to_string());
    // If raftq is gone, so is the input.
    let _ = writeln!(io::stdout(), "{}", serde_json::json!(response));
}

fn notify(notice: &Notice) {
    let _ = writeln!(io::stdout(), "{}", serde_json::json!(notice));
}

/// Records a change before it is made.
fn record(change: &Change) -> Result<Recorded> {
    Recorded::new(change)
}

/// Ignores lock poisoning: after a panic, faults still have to be undone.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A number in `/proc/PID/status`.
fn status(pid: u32, key: &str) -> Option<u64> {
    number_after(&raftq_common::process::read(pid, "status")?, key)
}

/// The number after the word that begins a line.
fn number_after(text: &str, key: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| {
        words.next().filter(|word| *word == key).and(words.next()?.parse().ok())
    })
}
