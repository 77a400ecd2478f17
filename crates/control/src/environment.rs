//! What the main thread needs from its process: signals, a terminal, and the clients of the API.
//!
//! `tests/simulation/` replaces these. It also replaces the clock (`common/virtual_time.rs`), the
//! verdict loop (`Attached::simulated`) and the nodes (`Host::simulated`).

use super::Run;
use super::api::serve::Server;
use super::signal_requests::SignalRequests;
use super::status::Status;
use raftq_attach::attached::Attached;
use raftq_common::Error;
use raftq_kernel::control_socket::listener::ControlListener;
use raftq_kernel::process::capabilities::{self, Capability, limit_thread};
use raftq_kernel::recovery::record;
use raftq_results::ownership;
use std::io;

/// The surroundings of the main thread.
pub trait Environment {
    /// Where requests to end, to reload and to stop come from.
    fn signals<'a>(&'a self, run: &'a Run<'_>) -> Result<SignalRequests<'a>, Error>;

    /// Stops raftq for Ctrl-Z, and returns when it is continued.
    fn stop(&self, signals: &SignalRequests<'_>) -> io::Result<()>;

    /// Where to print.
    fn status(&self, run: &Run<'_>) -> Status;

    /// Starts the API. A loopback address that was asked for is open by now.
    fn serve(
        &self,
        attached: &mut Attached,
        loopback: Option<ControlListener>,
        status: &mut Status,
    ) -> Result<Option<Server>, Error>;

    /// Gives up the privileges that only attaching needs.
    fn limit_privileges(&self, run: &Run<'_>);
}

/// The real environment.
pub(super) struct Process;

impl Environment for Process {
    fn signals<'a>(&'a self, run: &'a Run<'_>) -> Result<SignalRequests<'a>, Error> {
        SignalRequests::of(run.behind.as_ref(), run.beside.is_some())
    }

    fn stop(&self, signals: &SignalRequests<'_>) -> io::Result<()> {
        signals.stop_here()
    }

    fn status(&self, run: &Run<'_>) -> Status {
        Status::new(run.quiet).mute(run.behind.is_some())
    }

    /// If there is no control socket, raftq warns and continues.
    fn serve(
        &self,
        attached: &mut Attached,
        loopback: Option<ControlListener>,
        status: &mut Status,
    ) -> Result<Option<Server>, Error> {
        let mut listeners = Vec::new();
        let has_switch = attached.table.rules.iter().any(|rule| rule.window.by_switch())
            || attached.table.faults.iter().any(|fault| fault.window.by_switch());
        match ControlListener::own(attached.run_id()) {
            Ok(own) => listeners.push(own),
            // A user without root, as with Kubernetes, misses it only for a switch.
            Err(_) if !nix::unistd::geteuid().is_root() && !has_switch => {}
            Err(e) => attached.warnings.push(format!(
                "there is no control socket, so `raftq rules` cannot reach this run ({e})"
            )),
        }
        if let Some(listener) = loopback {
            status.say(&format!("the API is at {listener}"));
            if listener.token().is_none() {
                status.say("any user of this host can switch rules there; see --listen-token");
            }
            listeners.push(listener);
        }
        (!listeners.is_empty()).then(|| Server::start(listeners)).transpose()
    }

    /// If raftq may start nodes again it keeps all, so that these get the same as the first ones.
    fn limit_privileges(&self, run: &Run<'_>) {
        if run.host.as_ref().is_some_and(|hosted| hosted.host.capabilities().is_none()) {
            return;
        }
        // The directory of results still has to be written, whichever user owns it.
        let files: &[Capability] = match run.record {
            _ if ownership::is_pending() => &[Capability::DacOverride, Capability::Chown],
            Some(_) => &[Capability::DacOverride],
            None => &[],
        };
        limit_thread(&[capabilities::FIREWALL, files].concat(), Some(&record::directory()));
    }
}
