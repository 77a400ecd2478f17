//! Keeps `raftq cut` going until a new leader is elected and the user's application answers, and an
//! attached raftq until the members and the application are back.

use super::active_rules::ActiveRules;
use super::context::Context;
use super::failover::{Cut, FailoverWatch, Probed, WAIT_MAX};
use raftq_common::time::Nanos;
use raftq_controller::Input;

/// How long raftq waits without saying so.
const BRIEFLY: Nanos = Nanos::from_secs(1);

/// An outage does not extend a cut that ends this soon: the new table might come after its end, and
/// begin it again.
const TOO_LATE: Nanos = Nanos::from_millis(500);

/// Keeps the cut beyond its time.
#[derive(Default)]
pub(super) struct CutExtension {
    is_extended: bool,
    announced: Vec<Awaited>,
}

/// Why a cut goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    Leader,
    Application,
}

impl CutExtension {
    /// Extends the cut while something is awaited, and takes that back afterwards. That needs a
    /// stop condition which `can_tell` whether the cluster commits.
    pub(super) fn follow(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        can_tell: bool,
    ) {
        let Some(watch) = cx.run.failovers else { return };
        let Some(Cut::AtLeast(least)) = watch.cut else { return };
        let Some((rule, start)) = watch.first_fault() else { return };
        // The clock is read last, so that the cut ends after the answer that ends it.
        let (limit, probed, t) = (watch.max_downtime(), watch.application(), cx.t());
        let latest = start + WAIT_MAX + limit.unwrap_or_default();
        if t >= latest {
            return;
        }
        let needs_leader = watch.unreplaced_leader().is_some();
        let awaited = self.awaited(t.saturating_sub(start), least, needs_leader, probed);
        let awaited = awaited.filter(|_| can_tell);
        if let Some(new) = awaited.filter(|it| !self.announced.contains(it)) {
            self.announced.push(new);
            let what = match new {
                Awaited::Leader => "a new leader",
                Awaited::Application => "the application to answer",
            };
            cx.say(t, &format!("waiting for {what}"));
        }
        if awaited.is_some() != std::mem::replace(&mut self.is_extended, awaited.is_some()) {
            let until = if self.is_extended { latest } else { t.max(start + least) };
            rules.handle(cx, Input::Extend(&rule, until));
        }
    }

    /// What a cut of this `age` waits for, from the middle of its `least` length on.
    fn awaited(
        &self,
        age: Nanos,
        least: Nanos,
        needs_leader: bool,
        probed: Probed,
    ) -> Option<Awaited> {
        if age <= Nanos(least.0 / 2) {
            return None;
        }
        if needs_leader && age < WAIT_MAX {
            return Some(Awaited::Leader);
        }
        let waits = match probed {
            Probed::Decided => false,
            Probed::Down => self.is_extended || age + TOO_LATE < least,
            Probed::Outdated => self.is_extended,
        };
        waits.then_some(Awaited::Application)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_waits_for_the_leader_and_the_application_and_does_not_begin_again() {
        use Awaited::{Application, Leader};
        use Probed::{Decided, Down, Outdated};
        for (ms, is_extended, needs_leader, probed, expected) in [
            (4_000, false, true, Down, None),
            (6_000, false, true, Decided, Some(Leader)),
            (6_000, false, false, Down, Some(Application)),
            (6_000, false, false, Outdated, None),
            (9_900, false, false, Down, None),
            (17_000, true, false, Outdated, Some(Application)),
            (17_000, true, false, Decided, None),
            (17_000, false, false, Down, None),
            (61_000, true, true, Down, Some(Application)),
            (61_000, true, true, Decided, None),
        ] {
            let cut = CutExtension { is_extended, ..CutExtension::default() };
            let (age, least) = (Nanos::from_millis(ms), Nanos::from_secs(10));
            assert_eq!(cut.awaited(age, least, needs_leader, probed), expected, "{ms} {probed:?}");
        }
    }
}
