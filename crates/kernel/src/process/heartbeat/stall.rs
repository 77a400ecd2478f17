//! Explains why the verdict loop did not beat, from the scheduling statistics of its thread.
//!
//! ```text
//! it was ready to run and did not     no CPU: tasks of higher priority, or too much load
//! it slept, though a timer wakes it   raftq was stopped, or the machine was frozen
//! otherwise                           not known
//! ```
//!
//! In a virtual machine, time in which the host does not run the CPU can count as running or as
//! sleeping. So no statistics prove that raftq was at fault.

use super::priority;
use super::schedstat::{Account, Times};
use raftq_core::time::Nanos;

/// A loop that ran well within this time is healthy; it records that ten times a second.
const FRESH: Nanos = Nanos::from_millis(300);

/// What is known of the loop's thread.
#[derive(Debug, Default)]
pub(super) struct Pulse {
    account: Option<Account>,
    /// When the loop last ran well, and the statistics of its thread at that time.
    well: (Nanos, Times),
    /// The last standstill.
    last: Option<Standstill>,
}

/// What happened while the loop did not beat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Standstill {
    lasted: Nanos,
    /// How long the loop slept at its end.
    slept: Nanos,
    ran: Nanos,
    waited: Nanos,
}

impl Pulse {
    /// Watches the calling thread. Without the kernel's statistics, little can be explained.
    pub(super) fn of_this_thread(now: Nanos) -> Self {
        let account = Account::of(nix::unistd::gettid()).ok();
        let mut pulse = Self { account, ..Self::default() };
        pulse.well = (now, pulse.read());
        pulse
    }

    /// Records that the loop runs well, and how long it slept. Called on the loop's own thread.
    pub(super) fn beat(&mut self, now: Nanos, slept: Nanos) {
        let times = self.read();
        let standstill = self.since_well(now, slept, times);
        if standstill.lasted > FRESH {
            self.last = Some(standstill);
        }
        self.well = (now, times);
    }

    /// Why the loop does not beat, or did not the last time: a sentence for the user. `slept` is
    /// how long it has been asleep.
    pub(super) fn why(&self, now: Nanos, slept: Nanos) -> String {
        let standstill = self.standstill(now, slept);
        self.last.filter(|_| standstill.lasted <= FRESH).unwrap_or(standstill).explain()
    }

    /// Gives the loop the highest priority if it gets no CPU.
    pub(super) fn hasten(&self, now: Nanos) {
        let standstill = self.standstill(now, Nanos::ZERO);
        if let Some(account) = &self.account
            && standstill.lasted > FRESH
            && standstill.is_mostly(standstill.waited)
            && !priority::go_first(account.thread)
        {
            log::debug!("the verdict loop got no CPU time, and its priority cannot be raised");
        }
    }

    fn read(&self) -> Times {
        self.account.as_ref().and_then(|account| account.read().ok()).unwrap_or_default()
    }

    /// The standstill since the loop last ran well, as another thread sees it.
    fn standstill(&self, now: Nanos, slept: Nanos) -> Standstill {
        let times = self.read();
        let found = self.since_well(now, slept, times);
        // The statistics do not include a wait that is not over yet.
        let waits = found.lasted.saturating_sub(found.ran);
        let waits = if times.is_ready { waits } else { Nanos::ZERO };
        Standstill { waited: found.waited.max(waits), ..found }
    }

    fn since_well(&self, now: Nanos, slept: Nanos, times: Times) -> Standstill {
        let (since, before) = self.well;
        let ran = times.ran.saturating_sub(before.ran);
        let waited = times.waited.saturating_sub(before.waited);
        Standstill { lasted: now.saturating_sub(since), slept, ran, waited }
    }
}

impl Standstill {
    fn is_mostly(self, time: Nanos) -> bool {
        time.0 > self.lasted.0 / 2
    }

    fn explain(self) -> String {
        let Self { lasted, slept, ran, waited } = self;
        let seconds = |time: Nanos| format!("{:.1} s", time.as_secs_f64());
        let all = seconds(lasted);
        if self.is_mostly(waited) {
            return format!(
                "the verdict loop was ready to run, but got no CPU for {} of {all} (run \
                 delay of its thread): real-time tasks of a higher priority, or too much load, \
                 kept it from running",
                seconds(waited)
            );
        }
        if self.is_mostly(slept) {
            return format!(
                "raftq did not run for {}: it was stopped, or this machine or container was frozen",
                seconds(slept)
            );
        }
        format!(
            "in {all} the verdict loop ran for {}, and waited for a CPU for {}: this \
             machine may be too slow, or its host did not run it",
            seconds(ran),
            seconds(waited)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_standstill_has_its_cause_and_none_is_called_a_bug() {
        let (none, all) = (Nanos::ZERO, Nanos::from_secs(4));
        for (slept, ran, waited, cause) in [
            (none, none, all, "got no CPU for 4.0 s of 4.0 s"),
            (all, none, all, "got no CPU for 4.0 s of 4.0 s"),
            (all, none, none, "raftq did not run for 4.0 s"),
            (none, all, none, "may be too slow"),
            (none, none, none, "may be too slow"),
        ] {
            let why = Standstill { lasted: all, slept, ran, waited }.explain();
            assert!(why.contains(cause) && !why.contains("bug"), "{why}");
        }
    }

    #[test]
    fn a_standstill_is_explained_after_its_end() {
        let (at, short) = (Nanos::from_secs, Nanos::from_millis(100));
        let mut pulse = Pulse::default();
        for (now, slept) in [(at(0), short), (at(3), at(3)), (at(3) + short, short)] {
            pulse.beat(now, slept);
        }
        assert!(pulse.why(at(3) + short, short).contains("did not run for 3.0 s"), "{pulse:?}");
        assert!(pulse.why(at(5), Nanos::ZERO).contains("in 1.9 s the verdict loop"), "{pulse:?}");
    }
}
