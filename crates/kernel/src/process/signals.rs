//! Makes signals pollable: they are blocked in all threads and read from a descriptor.

use super::signal_table::{Meaning, Received, meaning};
pub use super::signal_table::{SignalPhase, SignalRequest};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use std::io::{self, IsTerminal as _};
use std::os::fd::{AsFd, BorrowedFd};

/// The signals that raftq reads.
#[derive(Debug)]
pub struct Signals {
    fd: SignalFd,
    /// SIGCONT, which cancels a stop that has not happened yet.
    continued: SignalFd,
    /// The number of terminals at the start.
    terminals: usize,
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
            terminals: terminals(),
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

    /// The next request, if there is one. `refuse` shows the user why a signal has no effect.
    #[must_use]
    pub fn next(&self, phase: SignalPhase, mut refuse: impl FnMut(&str)) -> Option<SignalRequest> {
        loop {
            let info = self.fd.read_signal().ok().flatten()?;
            let received = match Signal::try_from(info.ssi_signo.cast_signed()) {
                Ok(Signal::SIGHUP) => Received::Hangup {
                    is_ignored: ignores_hangup(),
                    is_closed: terminals() < self.terminals,
                },
                Ok(Signal::SIGTSTP) => Received::Suspend,
                _ => Received::Interrupt,
            };
            match meaning(phase, received) {
                Meaning::Request(request) => return Some(request),
                Meaning::Refused(why) => refuse(why),
                Meaning::Ignored => {}
            }
        }
    }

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

/// Whether SIGHUP is ignored. Linux queues a blocked signal all the same.
#[expect(unsafe_code, reason = "nix cannot read an action without setting one")]
fn ignores_hangup() -> bool {
    // SAFETY: zeros are a valid `sigaction`, and without a new action the call only fills it in.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action);
        action.sa_sigaction == libc::SIG_IGN
    }
}

/// How many of the standard streams are terminals. If there are fewer than before, the terminal is
/// gone. Any stream may be redirected to a file from the start, and `nohup` redirects all.
fn terminals() -> usize {
    let streams =
        [io::stdin().is_terminal(), io::stdout().is_terminal(), io::stderr().is_terminal()];
    streams.into_iter().filter(|terminal| *terminal).count()
}
