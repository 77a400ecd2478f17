//! `raftq watch`: shows a running cluster live on a terminal. It connects to a running raftq, or
//! attaches by itself for as long as the view is open.

use super::attach::OwnArgs;
use raftq_api::client::{self, Failed};
use raftq_common::text::json_on_terminal;
use raftq_common::time::Nanos;
use raftq_control::signal_requests::print_refusal;
use raftq_control::status;
use raftq_kernel::control_socket::listener;
use raftq_kernel::poll::Poller;
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT};
use raftq_watch::feed::{self, COMMAND, Feed};
use raftq_watch::screen::{self, Options};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::ExitCode;

/// How often a line is printed with `--json`.
const LINES: Nanos = Nanos::from_secs(1);

/// Arguments of `raftq watch`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct WatchArgs {
    /// Run id of the raftq; needed only if several run
    #[arg(long, value_name = "ID")]
    #[arg(conflicts_with_all = ["rules", "cluster", "attach", "deployment"])]
    run: Option<String>,
    /// Print one JSON line per second instead of drawing
    #[arg(long)]
    json: bool,
    /// Exit when raftq exits
    #[arg(long)]
    until_end: bool,
    #[command(flatten)]
    own: OwnArgs,
}

/// Shows the cluster, or prints why it cannot.
pub(super) fn run(args: &WatchArgs) -> ExitCode {
    match watch(args) {
        Ok(code) => code,
        Err(failed) => said(&failed),
    }
}

fn said(Failed { code, why, .. }: &Failed) -> ExitCode {
    status::put(&format!("{}\n", why.trim_end()));
    ExitCode::from(*code)
}

fn failed(why: &str) -> Failed {
    Failed::new(ENVIRONMENT, format!("{COMMAND}: {why}"))
}

fn watch(args: &WatchArgs) -> Result<ExitCode, Failed> {
    let is_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
    if !args.json && !is_terminal {
        let why = "this is not a terminal; --json prints one line per second, and `raftq rules \
                   list` lists the rules once";
        return Err(Failed::new(BAD_INPUT, format!("{COMMAND}: {why}")));
    }
    // Before any other thread starts, so that all threads inherit the blocked signals.
    let signals =
        Signals::block().map_err(|e| failed(&format!("cannot set up signal handling ({e})")))?;
    let view = |socket: &Path, own: bool| {
        if args.json {
            let phase = if own { SignalPhase::AttachedView } else { SignalPhase::Reading };
            return lines(socket, &signals, phase);
        }
        let feed = Feed::start(socket).map_err(|e| failed(&format!("no thread ({e})")))?;
        let options = Options { until_end: args.until_end, own };
        screen::show(&feed, &signals, options)
            .map_err(|e| failed(&format!("cannot draw on the terminal ({e})")))
    };
    if args.own.is_meant() {
        let shown = |id: &str| view(&listener::path(id), true).map_err(|failed| said(&failed));
        return Ok(args.own.attached(&signals, shown));
    }
    let socket = client::find(COMMAND, args.run.as_deref()).map_err(|mut failed| {
        if failed.is_gone {
            failed.why += "; or attach by this command: sudo raftq watch --cluster FILE";
        }
        failed
    })?;
    view(&socket, false).map(|()| ExitCode::SUCCESS)
}

/// Prints one JSON snapshot per line until raftq exits, a signal arrives, or stdout is closed.
fn lines(socket: &Path, signals: &Signals, phase: SignalPhase) -> Result<(), Failed> {
    let unable = |e: io::Error| failed(&format!("cannot wait ({e})"));
    let mut poller = Poller::new().map_err(unable)?;
    poller.add(signals.as_fd()).map_err(unable)?;
    let mut out = io::stdout();
    loop {
        match feed::look(socket, 0) {
            Ok(look) => {
                if writeln!(out, "{}", json_on_terminal(&look.to_string()))
                    .and_then(|()| out.flush())
                    .is_err()
                {
                    return Ok(());
                }
            }
            Err(failed) if failed.is_gone => return Ok(()),
            Err(failed) => status::put(&format!("{}\n", failed.why)),
        }
        poller.wait(LINES).map_err(unable)?;
        match signals.next(phase, print_refusal) {
            Some(SignalRequest::End) => return Ok(()),
            Some(SignalRequest::Stop) => signals.stop_here().map_err(unable)?,
            Some(SignalRequest::Reload) | None => {}
        }
    }
}
