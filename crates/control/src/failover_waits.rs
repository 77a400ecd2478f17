//! Keeps `raftq cut` going until a new leader is elected, and an attached raftq until the members
//! and the user's application are back.

use super::active_rules::ActiveRules;
use super::context::Context;
use super::failover::{Cut, FailoverWatch, WAIT_MAX};
use raftq_common::time::Nanos;
use raftq_controller::Input;

/// How long raftq waits without saying so.
const BRIEFLY: Nanos = Nanos::from_secs(1);

/// Whether the cut is switched on beyond its time.
#[derive(Default)]
pub(super) struct CutExtension(bool);

impl CutExtension {
    /// Extends a cut of the leader that has had no successor for half of its time, and takes that
    /// back when there is one.
    pub(super) fn follow(&mut self, cx: &mut Context<'_>, rules: &mut ActiveRules<'_>) {
        let Some(watch) = cx.run.failovers else { return };
        let Some(Cut::AtLeast(least)) = watch.cut else { return };
        let Some((rule, start)) = watch.first_fault() else { return };
        let t = cx.t();
        let extends = watch.unreplaced_leader().is_some() && t > start + Nanos(least.0 / 2);
        if extends == std::mem::replace(&mut self.0, extends) {
            return;
        }
        let until = if extends { start + WAIT_MAX } else { t.max(start + least) };
        if extends {
            cx.say(t, &format!("waiting up to {} s for a new leader", WAIT_MAX.as_secs_f64()));
        }
        rules.handle(cx, Input::Extend(&rule, until));
    }
}

/// The wait for the members and the application after the rules.
#[derive(Default)]
pub(super) struct Recovery {
    /// Since when the rules are over, on the host's clock.
    pub(super) over_since: Option<Nanos>,
    is_announced: bool,
}

impl Recovery {
    /// Whether all are back, or were waited for long enough.
    pub(super) fn is_over(
        &mut self,
        cx: &mut Context<'_>,
        watch: &FailoverWatch,
        now: Nanos,
    ) -> bool {
        let since = *self.over_since.get_or_insert(now);
        let missing = watch.missing();
        let mut awaited = if now < since + WAIT_MAX { missing.clone() } else { Vec::new() };
        awaited.extend(watch.awaits_application(since).then(|| "the application".into()));
        if !awaited.is_empty() {
            if now > since + BRIEFLY && !std::mem::replace(&mut self.is_announced, true) {
                cx.say(cx.t(), &format!("waiting for {} to come back", awaited.join(", ")));
            }
            return false;
        }
        if let Some(leader) = watch.unreplaced_leader().filter(|_| watch.cut.is_some()) {
            let hint =
                if watch.cut == Some(Cut::Exact) { "; without --for, raftq waits" } else { "" };
            cx.warn(format!("no failover: no leader was elected after {leader} was cut off{hint}"));
        }
        if !missing.is_empty() {
            let (missing, waited) = (missing.join(", "), now.seconds_since(since));
            cx.warn(format!("{missing} did not follow a leader {waited:.0} s after the faults"));
        }
        true
    }
}
