//! Keeps `raftq cut` going until a new leader is elected, and an attached raftq until the members
//! and the user's application are back.

use super::Control;
use super::failover::{Cut, WAIT_MAX};
use super::switching::TableCause;
use crate::nemesis::switches::Switched;
use crate::time::Nanos;
use raftq_common::Error;

/// How long raftq waits without saying so.
const BRIEFLY: Nanos = Nanos::from_secs(1);

#[derive(Default)]
pub(super) struct FailoverWaits {
    /// Whether the cut is switched on beyond its time.
    is_extended: bool,
    /// Since when the rules are over, on the host's clock.
    pub(super) over_since: Option<Nanos>,
    is_announced: bool,
}

impl Control<'_> {
    /// Extends a cut of the leader that has had no successor for half of its time, and takes that
    /// back when there is one.
    pub(super) fn await_new_leader(&mut self) -> Result<(), Error> {
        let Some(watch) = self.run.failovers else { return Ok(()) };
        let Some(Cut::AtLeast(least)) = watch.cut else { return Ok(()) };
        let Some((rule, start)) = watch.first_fault() else { return Ok(()) };
        let t = self.t();
        let extends = watch.unreplaced_leader().is_some() && t > start + Nanos(least.0 / 2);
        if extends == std::mem::replace(&mut self.failover.is_extended, extends) {
            return Ok(());
        }
        let until = if extends { start + WAIT_MAX } else { t.max(start + least) };
        if extends {
            let [t, most] = [t, WAIT_MAX].map(Nanos::as_secs_f64);
            self.status.say(&format!("{t:8.3}s  waiting up to {most} s for a new leader"));
        }
        self.tables.switches.set(&rule, Some(Switched::On(Some(until), None)));
        self.order_table(TableCause::Bound)
    }

    /// Whether the rules are over, and nothing is waited for any more.
    pub(super) fn may_end(&mut self, now: Nanos) -> bool {
        if !self.is_over(now) {
            self.failover.over_since = None;
            return false;
        }
        // An experiment has its own phases for this, and `--for` is the time until raftq detaches.
        let waits = self.run.beside.is_none() && self.run.lasts.is_none();
        let Some(watch) = self.run.failovers.filter(|_| waits && !self.sequence.has_stopped())
        else {
            return true;
        };
        let since = *self.failover.over_since.get_or_insert(now);
        let missing = watch.missing();
        let mut awaited = if now < since + WAIT_MAX { missing.clone() } else { Vec::new() };
        awaited.extend(watch.awaits_application(since).then(|| "the application".into()));
        if !awaited.is_empty() {
            if now > since + BRIEFLY && !std::mem::replace(&mut self.failover.is_announced, true) {
                let (t, awaited) = (self.t().as_secs_f64(), awaited.join(", "));
                self.status.say(&format!("{t:8.3}s  waiting for {awaited} to come back"));
            }
            return false;
        }
        if let Some(leader) = watch.unreplaced_leader().filter(|_| watch.cut.is_some()) {
            let hint =
                if watch.cut == Some(Cut::Exact) { "; without --for, raftq waits" } else { "" };
            self.warn(format!(
                "no failover: no leader was elected after {leader} was cut off{hint}"
            ));
        }
        if !missing.is_empty() {
            let (missing, waited) = (missing.join(", "), now.seconds_since(since));
            self.warn(format!("{missing} did not follow a leader {waited:.0} s after the faults"));
        }
        true
    }
}
