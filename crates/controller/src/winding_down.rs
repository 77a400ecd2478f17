//! Undoes all faults, because the run ends or raftq is about to be stopped by Ctrl-Z.

use super::activation::{Activation, End, State};
use super::record::{Missed, Record, RuleId};
use super::schedule::{rejoin, skip_current};
use super::{Controller, Ending};
use raftq_common::time::Nanos;
use raftq_core::rules::table::ProcessAction;
use raftq_results::gap::{Gap, Missing};

/// The longest that the end of a run waits for jobs.
const JOBS_MAX: Nanos = Nanos::from_secs(10);

/// The longest that it waits for the verdict loop.
const ENGINE_MAX: Nanos = Nanos::from_secs(1);

/// The state of a run, each with the time at which it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Running,
    Suspending(Nanos),
    Ending(Nanos, Ending),
}

impl Phase {
    pub(super) fn ending(self) -> Option<Ending> {
        if let Self::Ending(_, ending) = self { Some(ending) } else { None }
    }
}

impl Controller {
    /// Whether all faults are undone after [`Input::Suspend`](super::Input::Suspend).
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        let is_idle = self.jobs.is_empty() && !self.awaits_engine() && self.pending.is_empty();
        matches!(self.phase, Phase::Suspending(_)) && is_idle && !self.is_halted
    }

    /// Whether nothing is waited for any more after [`Input::End`](super::Input::End).
    #[must_use]
    pub fn has_ended(&self) -> bool {
        let Phase::Ending(since, ending) = self.phase else { return false };
        let awaits_engine = (self.awaits_engine() && self.t < since + ENGINE_MAX)
            || self.records.visible().any(|it| it.awaits_first_packet(self.t));
        let awaits_jobs = self.has_jobs() && self.t < since + JOBS_MAX;
        !awaits_jobs && (!awaits_engine || ending == Ending::Broken)
    }

    fn awaits_engine(&self) -> bool {
        !self.tables.are_adopted() || self.is_isolating()
    }

    pub(super) fn suspend(&mut self) {
        if self.phase != Phase::Running {
            return;
        }
        self.phase = Phase::Suspending(self.t);
        for id in self.records.slots.clone() {
            // A member that is removed without an end is meant to stay out.
            let is_removal = self.records[id].fault().action == ProcessAction::Remove;
            let is_of_step = self.records[id].spec.is_of_step;
            self.end_faults(id, End::Suspended, |it| !is_removal || it.is_finite() || is_of_step);
        }
    }

    /// Ends the faults of a rule that are like this. An action without a length is left to finish.
    fn end_faults(&mut self, id: RuleId, why: End, is: impl Fn(&Activation) -> bool) {
        let record = &mut self.records[id];
        for it in record.open.iter_mut().filter(|it| it.state == State::Isolating) {
            it.end = Some((self.t, why));
        }
        let action = record.fault().action;
        if self.setup.can_undo(action) || action.takes_host_down() {
            self.end_where(id, why, |it| it.is_on_nodes() && is(it));
        }
    }

    /// The rules apply again. What was due meanwhile is a gap, and no fault is made up for.
    pub(super) fn resume(&mut self) {
        let Phase::Suspending(from) = self.phase else { return };
        self.phase = Phase::Running;
        let mut due = Vec::new();
        for id in self.records.listed.clone() {
            let record = &mut self.records[id];
            if was_due(record, from, self.t) {
                due.push(format!("`{}`", record.name()));
            }
            let passed = record.agenda.next.filter(|next| next.start <= self.t);
            if let Some(passed) = passed.filter(|_| record.follows_file()) {
                self.tables.is_outdated = true;
                match record.spec.fault {
                    Some(_) => skip_current(record, self.t),
                    None => rejoin(record, self.t),
                }
                let missed = record.starts_between(passed, record.agenda.next);
                record.miss(missed, passed.start, Missed::Suspended);
            }
            self.rearm(id);
        }
        due.sort();
        let (missing, what) = if due.is_empty() {
            (Missing::Messages, "no rule was due then, and no message was read".to_owned())
        } else {
            let due = due.join(", ");
            (
                Missing::Packets,
                format!("the result is undecided, since these rules were due: {due}"),
            )
        };
        let (from, to) = (from.as_secs_f64(), self.t.as_secs_f64());
        let cause = format!(
            "raftq was stopped from {from:.3} s to {to:.3} s after the start, and the cluster ran \
             undisturbed: {what}"
        );
        self.run_gaps.push(Gap::new(missing, cause, (from, to)));
    }

    pub(super) fn end_run(&mut self, ending: Ending) {
        self.phase = Phase::Ending(self.t, ending);
        self.abandon_steps(ending);
        for id in self.records.slots.clone() {
            // What follows the rules starts the nodes that are down: the healing of an experiment,
            // or the guard of each container and unit.
            let action = self.records[id].fault().action;
            self.end_faults(id, End::RunOver, |_| {
                action == ProcessAction::Pause || action.impairs_host()
            });
        }
    }

    /// Closes all activations.
    pub(super) fn close_run(&mut self) {
        if !std::mem::take(&mut self.jobs).is_empty() {
            let cause = "a fault was not finished at the end of the run";
            self.run_gaps.push(self.gap_now(Missing::Healing, cause));
        }
        for id in self.records.ids() {
            self.ended_in_engine(id, self.t, End::RunOver);
            let record = &mut self.records[id];
            record
                .serials(|_| true)
                .into_iter()
                .for_each(|it| record.close(it, self.t, End::RunOver));
        }
    }
}

/// Whether a rule should have acted between two times. Whether an event would have started it is
/// unknown.
fn was_due(record: &Record, from: Nanos, to: Nanos) -> bool {
    let is_lifted = |it: &Activation| match it.end {
        Some((at, why)) => at >= from && why == End::Suspended,
        None if record.spec.is_triggered() => !it.is_on_nodes() && record.awaits_trigger(from),
        None => !it.is_on_nodes(),
    };
    record.open.iter().chain(&record.closed).any(is_lifted)
        || (record.follows_file() && record.agenda.next.is_some_and(|next| next.start <= to))
}
