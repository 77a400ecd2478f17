//! Attaches in the background of a live view. The view has the terminal and reads the signals.
//! raftq runs on a second thread, and ends when `SignalRequest::End` arrives in its mailbox.

use super::{AttachArgs, Target, perform};
use crate::cli::fleet::FleetArgs;
use crossbeam_channel::{RecvTimeoutError, bounded};
use raftq_control::signal_requests::{Embedding, print_refusal};
use raftq_control::{Run, status};
use raftq_datapath::mailbox::{self, Post};
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use raftq_results::outcome::{ENVIRONMENT, Outcome};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// How often signals are checked while raftq attaches.
const LOOK: Duration = Duration::from_millis(50);

/// The arguments of a view that attaches by itself.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "To attach by itself")]
pub(in crate::cli) struct OwnArgs {
    /// Attach with these rules, and detach at the end
    #[arg(long, value_name = "FILE")]
    rules: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    fleet: FleetArgs,
}

/// Ends raftq when it is dropped.
struct Ending(Post<SignalRequest>);

impl Drop for Ending {
    fn drop(&mut self) {
        // Fails if raftq has already ended, which is fine.
        let _ = self.0.send(SignalRequest::End);
    }
}

impl OwnArgs {
    /// Whether the user wants the view to attach.
    pub(in crate::cli) fn is_meant(&self) -> bool {
        self.rules.is_some() || self.target.is_given()
    }

    /// Attaches, calls `view` with the run's id, and detaches when it returns. Returns the exit
    /// code of the attached raftq. Rules that never matched are no error here: the user may not
    /// have activated them.
    ///
    /// Signals must be blocked before, so that all threads have them blocked.
    pub(in crate::cli) fn attached(
        &self,
        signals: &Signals,
        view: impl FnOnce(&str) -> Result<(), ExitCode>,
    ) -> ExitCode {
        let Self { rules, target, fleet } = self.clone();
        let args = AttachArgs { rules, target, fleet, ..AttachArgs::default() };
        let Ok((signal_requests, inbox)) = mailbox::post(16) else {
            status::put("raftq watch: cannot create an eventfd\n");
            return ExitCode::from(ENVIRONMENT);
        };
        let (open, opened) = bounded(1);
        std::thread::scope(|scope| {
            let ending = Ending(signal_requests);
            let run = move || {
                perform(&args, |table, run| {
                    let ready = |id: &str| drop(open.try_send(id.to_owned()));
                    let behind = Embedding { signal_requests: inbox, ready: Box::new(ready) };
                    raftq_control::run(table, &Run { behind: Some(behind), ..run })
                })
            };
            let thread = std::thread::Builder::new().name("raftq-main".into());
            let thread = match thread.spawn_scoped(scope, run) {
                Ok(thread) => thread,
                Err(e) => {
                    status::put(&format!(
                        "raftq watch: cannot start the thread that attaches ({e})\n"
                    ));
                    return ExitCode::from(ENVIRONMENT);
                }
            };
            let shown = loop {
                match opened.recv_timeout(LOOK) {
                    Ok(id) => break view(&id),
                    // raftq ended without attaching. The reason is printed when its thread is
                    // joined.
                    Err(RecvTimeoutError::Disconnected) => break Ok(()),
                    Err(RecvTimeoutError::Timeout)
                        if signals.next(SignalPhase::AttachedView, print_refusal)
                            == Some(SignalRequest::End) =>
                    {
                        break Ok(());
                    }
                    Err(RecvTimeoutError::Timeout) => {}
                }
            };
            drop(ending);
            // The result is printed only now, when the terminal is free again.
            let code = match thread.join() {
                Ok(Ok(came)) => {
                    let unmatched = came.result.as_ref().is_ok_and(Outcome::lacks_only_matches);
                    let code = came.finish(0, false, None);
                    if unmatched { ExitCode::SUCCESS } else { code }
                }
                Ok(Err(code)) => code,
                Err(_) => ExitCode::from(ENVIRONMENT),
            };
            shown.map_or_else(|failed| failed, |()| code)
        })
    }
}
