//! Where a node's first process waits until its helper is ready for it.

use nix::sys::signal::{Signal, raise};
use raftq_kernel::process::file_calls::Listener;
use std::io;

#[derive(Debug, clap::Args)]
pub(crate) struct Gate {
    /// Stop before any program runs, so that faults can be applied
    #[arg(long)]
    stop: bool,
    /// Let the helper read the calls that open files
    #[arg(long, requires = "stop")]
    trace: bool,
}

impl Gate {
    pub(crate) fn pass(&self) -> io::Result<()> {
        // The helper takes a copy meanwhile.
        let _listener = self.trace.then(Listener::install).transpose()?;
        if self.stop {
            raise(Signal::SIGSTOP)?;
        }
        Ok(())
    }
}
