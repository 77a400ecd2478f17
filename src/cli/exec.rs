//! `raftq exec -- COMMAND`: runs the user's tests.

use nix::sys::signal::SigSet;
use raftq_control::status;
use raftq_kernel::process::rootless;
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT};
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

/// Arguments of `raftq exec`.
#[derive(Clone, Debug, clap::Args)]
#[command(
    after_help = "The command has a network of its own, with only a loopback device. raftq's \
                        API is at the URL in RAFTQ_URL (docs/test-code.md).\n\nExit code: the \
                        command's if it fails; else 1 if an invariant was violated, 2 if a result \
                        is undecided."
)]
pub(super) struct ExecArgs {
    /// Keep the reports of all clusters in this directory [default: those of failures, in runs/]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Let the command reach the TCP ports on the host's loopback, such as a debugger's
    #[arg(long)]
    host_ports: bool,
    /// The program and its arguments
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    words: Vec<OsString>,
}

/// Arguments of the process that becomes the command.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct InnerArgs {
    /// The ids of the user and the group, if they have to be restored
    #[arg(long, value_delimiter = ':', num_args = 1)]
    ids: Vec<u32>,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    words: Vec<OsString>,
}

pub(super) fn run(args: &ExecArgs) -> ExitCode {
    let code = raftq_exec::run(&args.words, args.out.as_deref(), args.host_ports);
    code.map_or_else(|e| super::failed(&e), ExitCode::from)
}

/// Relays the ports of the host until `raftq exec` ends.
pub(super) fn relay() -> ExitCode {
    raftq_exec::host_ports::relay().map_or_else(|e| super::failed(&e), |()| ExitCode::SUCCESS)
}

/// The command sees the user who has started raftq, and gets the signals that raftq blocks.
pub(super) fn inner(InnerArgs { ids, words }: &InnerArgs) -> ExitCode {
    if let [uid, gid] = ids[..]
        && let Err(e) = rootless::become_user(uid, gid)
    {
        status::put(&format!("raftq exec: cannot create a user namespace ({e})\n"));
        return ExitCode::from(ENVIRONMENT);
    }
    let _ = SigSet::all().thread_unblock();
    let e = Command::new(&words[0]).args(&words[1..]).exec();
    status::put(&format!("raftq exec: cannot start {} ({e})\n", words[0].display()));
    ExitCode::from(BAD_INPUT)
}
