//! Makes signals pollable: they are blocked in all threads and read from a descriptor.

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

/// What a signal asks of raftq.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignalRequest {
    /// Detach and end.
    End,
    /// Read the rules again.
    Reload,
    /// Detach, then stop (Ctrl-Z).
    Stop,
}

/// The signals that raftq reads.
#[derive(Debug)]
pub struct Signals {
    fd: SignalFd,
    /// SIGCONT, which cancels a stop that has not happened yet.
    continued: SignalFd,
}

impl Signals {
    /// Blocks them in the calling thread. Call this before any other thread is started, so that all
    /// threads block them. Child processes do too: nothing may interrupt an `iptables-restore`
    /// half-way, and the Ctrl-C that ends raftq must not end the guardian.
    ///
    /// SIGTTOU is blocked and never read: with `stty tostop`, output to the terminal would stop a
    /// raftq in the background, with its rules in place.
    pub fn block() -> io::Result<Self> {
        let signal_requests =
            [Signal::SIGINT, Signal::SIGTERM, Signal::SIGQUIT, Signal::SIGHUP, Signal::SIGTSTP];
        let signal_requests = SigSet::from_iter(signal_requests);
        let cont = SigSet::from_iter([Signal::SIGCONT]);
        for set in [&signal_requests, &cont, &SigSet::from_iter([Signal::SIGTTOU])] {
            set.thread_block()?;
        }
        let flags = SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK;
        Ok(Self {
            fd: SignalFd::with_flags(&signal_requests, flags)?,
            continued: SignalFd::with_flags(&cont, flags)?,
        })
    }

    /// Unblocks them, so that they end or stop this process again, as they do by default.
    pub fn unblock(self) -> io::Result<()> {
        let caught = [
            Signal::SIGINT,
            Signal::SIGTERM,
            Signal::SIGQUIT,
            Signal::SIGHUP,
            Signal::SIGTSTP,
            Signal::SIGCONT,
            Signal::SIGTTOU,
        ];
        Ok(SigSet::from_iter(caught).thread_unblock()?)
    }

    /// The request of the next pending signal, if there is one.
    #[must_use]
    pub fn next(&self) -> Option<SignalRequest> {
        let info = self.fd.read_signal().ok().flatten()?;
        Some(match Signal::try_from(info.ssi_signo.cast_signed()) {
            Ok(Signal::SIGHUP) => SignalRequest::Reload,
            Ok(Signal::SIGTSTP) => SignalRequest::Stop,
            _ => SignalRequest::End,
        })
    }
}

impl Signals {
    /// Stops this process until it gets SIGCONT. Does nothing if a SIGCONT has arrived since the
    /// last SIGTSTP; the kernel discards earlier ones when a SIGTSTP arrives.
    pub fn stop_here(&self) -> io::Result<()> {
        if self.was_continued() {
            return Ok(());
        }
        nix::sys::signal::raise(Signal::SIGSTOP)?;
        self.was_continued();
        Ok(())
    }

    fn was_continued(&self) -> bool {
        self.continued.read_signal().is_ok_and(|signal| signal.is_some())
    }
}

impl AsFd for Signals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}
