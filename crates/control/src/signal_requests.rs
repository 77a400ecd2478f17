//! Requests to an attached raftq to end, to read its rules again, or to stop. They come as signals,
//! or through a channel from the part of this process that uses the terminal and reads signals
//! itself.

use raftq_common::Error;
use raftq_datapath::mailbox::Inbox;
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

/// For a raftq that runs behind another part of this process, which uses the terminal: it prints
/// nothing, and requests come through a channel.
pub struct Embedding<'a> {
    /// The requests.
    pub signal_requests: Inbox<SignalRequest>,
    /// Called with the run's id once the control socket is open.
    pub ready: Box<dyn Fn(&str) + 'a>,
}

/// Prints why a signal has no effect.
pub fn print_refusal(why: &str) {
    super::status::put(&format!("\nraftq: {why}\n"));
}

/// The source of requests.
pub enum SignalRequests<'a> {
    /// The signals of this process.
    Signals(Signals, SignalPhase),
    /// A channel.
    Mail(&'a Inbox<SignalRequest>),
}

impl<'a> SignalRequests<'a> {
    /// Blocks signals from here on, unless another part of this process reads them.
    pub(crate) fn of(
        behind: Option<&'a Embedding<'_>>,
        is_experiment: bool,
    ) -> Result<Self, Error> {
        let phase = if is_experiment { SignalPhase::Faults } else { SignalPhase::Attached };
        match behind {
            Some(behind) => Ok(Self::Mail(&behind.signal_requests)),
            None => Signals::block()
                .map(|signals| Self::Signals(signals, phase))
                .map_err(|e| Error::new(format!("cannot set up signal handling ({e})"))),
        }
    }

    /// The next request, if there is one.
    pub(crate) fn next(&self) -> Option<SignalRequest> {
        match self {
            Self::Signals(signals, phase) => signals.next(*phase, print_refusal),
            Self::Mail(inbox) => {
                inbox.open();
                inbox.take()
            }
        }
    }

    /// Stops this process until it is continued. Does nothing if another part of the process uses
    /// the terminal, which then stops the process itself.
    pub(crate) fn stop_here(&self) -> io::Result<()> {
        match self {
            Self::Signals(signals, _) => signals.stop_here(),
            Self::Mail(_) => Ok(()),
        }
    }
}

impl AsFd for SignalRequests<'_> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Signals(signals, _) => signals.as_fd(),
            Self::Mail(inbox) => inbox.bell.as_fd(),
        }
    }
}
