//! The time from which the times of messages count. It is the start of the rules' clock, unless
//! reading begins earlier, as in an experiment.

use raftq_common::time::Nanos;
use std::sync::atomic::{AtomicU64, Ordering};

/// Shared by the thread that reads messages, the one that checks them, and the main thread.
#[derive(Debug, Default)]
pub struct TimeOrigin {
    /// On the host's clock; 0 until it is known.
    zero: AtomicU64,
    /// How much later the rules' clock starts; [`Nanos::MAX`] until that is known.
    lead: AtomicU64,
    /// When raftq had reset the connections, on the host's clock; 0 if it has not.
    reset: AtomicU64,
}

impl TimeOrigin {
    /// Times count from `zero`, and the rules' clock has not started. A later call corrects `zero`.
    pub fn read_from(&self, zero: Nanos) {
        self.set_lead(Nanos::MAX);
        self.zero.store(zero.0.max(1), Ordering::Release);
    }

    /// Sets how long after [`TimeOrigin::read_from`] the rules' clock starts.
    pub fn set_lead(&self, lead: Nanos) {
        self.lead.store(lead.0, Ordering::Release);
    }

    /// Sets or corrects the start of the rules' clock.
    pub(super) fn start_rules(&self, at: Nanos) {
        self.zero.store(at.saturating_sub(self.lead()).0.max(1), Ordering::Release);
    }

    /// raftq has reset the connections from before this time.
    pub fn note_reset(&self, at: Nanos) {
        self.reset.store(at.0, Ordering::Release);
    }

    pub(super) fn reset(&self) -> Option<Nanos> {
        Some(Nanos(self.reset.load(Ordering::Acquire))).filter(|at| *at > Nanos::ZERO)
    }

    pub(super) fn zero(&self) -> Option<Nanos> {
        Some(Nanos(self.zero.load(Ordering::Acquire))).filter(|zero| *zero > Nanos::ZERO)
    }

    pub(super) fn lead(&self) -> Nanos {
        Nanos(self.lead.load(Ordering::Acquire))
    }
}
