//! Starts and ends the activations that the engine cannot start by itself: faults of nodes, rules
//! whose links depend on roles, and cuts that need the steady state.

use super::activation::{Activation, Binding, Cause, End, Plan, State, Target};
use super::quorum::may_cut;
use super::record::{Missed, Record, RuleId};
use super::{Controller, Mode};
use raftq_common::number::to_u32;
use raftq_common::time::Nanos;
use raftq_core::rules::table;

/// How often a start that has to wait is tried again.
const AGAIN: Nanos = Nanos::from_millis(20);

impl Controller {
    /// When the controller starts or ends an activation next.
    #[must_use]
    pub fn next_due(&self) -> Option<Nanos> {
        if !self.is_running() {
            return None;
        }
        let starts = self.records.visible().filter_map(next_start).map(|next| next.start);
        let ends = self.records.open().filter(|(_, it)| it.is_on_nodes() && it.end.is_none());
        let all = starts.chain(ends.map(|(_, it)| it.ends())).filter(|at| *at < Nanos::MAX);
        all.map(|at| if at > self.t { at } else { self.t + AGAIN }).min()
    }

    pub(super) fn follow_schedule(&mut self) {
        let t = self.t;
        for id in self.records.slots.clone() {
            self.end_where(id, End::Completed, |it| it.is_on_nodes() && it.ends() <= t);
        }
        self.start_all_due(|_| true);
    }

    /// Starts the rules that are due and like this, in the order of their times.
    pub(super) fn start_all_due(&mut self, is: impl Fn(&Record) -> bool) {
        let listed = self.records.listed.iter().filter(|id| is(&self.records[**id]));
        let next = listed.filter_map(|id| Some((*id, next_start(&self.records[*id])?)));
        let mut due: Vec<_> = next.filter(|(_, next)| next.start <= self.t).collect();
        due.sort_by_key(|(_, next)| next.start);
        for (id, next) in due {
            self.start_due(id, next);
        }
    }

    fn start_due(&mut self, id: RuleId, next: table::Activation) {
        let (t, record) = (self.t, &mut self.records[id]);
        let later = record.start_after(t);
        if record.faults().any(|it| it.cause == Cause::Switch) {
            return record.set_next(later);
        }
        let plan = plan_of(record, next, t);
        if plan.limit <= t || record.window().until <= t {
            let later = record.covering(t);
            record.miss(record.starts_between(next, later), next.start, Missed::WaitedTooLong);
            return record.set_next(later);
        }
        if self.observed.is_unwatched || self.has_to_wait(id, next) {
            self.records[id].agenda.ready = t;
            return;
        }
        if self.needs_members(id) {
            return self.wait_for_members(id);
        }
        let Ok(binding) = self.bind(id, self.records[id].totals.scheduled) else {
            return self.wait_for_leader(id);
        };
        let record = &mut self.records[id];
        record.totals.scheduled += 1;
        postpone_passed(record, next, t);
        // A partial activation continues what a switch or the former file has begun.
        if !plan.is_partial {
            record.next_generation();
        }
        self.end_where(id, End::Completed, |it| !it.is_on_nodes() && it.binding.is_some());
        self.start(id, Cause::Schedule, plan, binding);
    }

    /// Whether a start has to wait for the steady state. What brings a node back never does.
    fn needs_members(&self, id: RuleId) -> bool {
        use table::ProcessAction::{Resume, Start};
        let record = &self.records[id];
        let heals = record.spec.rule.is_none() && matches!(record.fault().action, Start | Resume);
        // Cuts of fixed links overlap as their file says, so an earlier fault excuses the members.
        let is_excused = record.spec.is_guarded_cut() && self.is_disturbing();
        self.file.requires_steady_state && self.observed.is_unsteady && !heals && !is_excused
    }

    /// Whether a fault of nodes or a cut is in force.
    fn is_disturbing(&self) -> bool {
        let mut active = self.records.all().iter().filter(|it| it.is_active());
        active.any(|it| it.faults().next().is_some() || it.spec.rule.as_ref().is_some_and(may_cut))
    }

    fn wait_for_members(&mut self, id: RuleId) {
        let agenda = &mut self.records[id].agenda;
        agenda.ready = self.t;
        if !std::mem::replace(&mut agenda.waits_for_members, true) {
            self.remark(id, "waits until all members are back");
        }
    }

    fn wait_for_leader(&mut self, id: RuleId) {
        let agenda = &mut self.records[id].agenda;
        agenda.ready = self.t;
        if !std::mem::replace(&mut agenda.waits_for_leader, true) {
            let is_recorded = self.setup.mode == Mode::Recording;
            self.remark(
                id,
                if is_recorded { "waits: no leader was seen" } else { "waits for a leader" },
            );
        }
    }

    /// Whether a start would overtake an earlier activation, or an undo that may yet fail.
    fn has_to_wait(&self, id: RuleId, next: table::Activation) -> bool {
        let own = &self.records[id];
        if own.spec.rule.is_none() {
            let is_early = !own.fault().action.silences() && self.is_isolating();
            let is_returning = self.jobs.iter().any(|job| job.by_runtime && job.undo);
            if is_early || is_returning || own.faults().next().is_some() {
                return true;
            }
        }
        self.records.open().any(|(other, it)| {
            let is_scheduled = it.cause == Cause::Schedule && it.binding.is_some();
            let is_earlier = is_scheduled && it.end.is_none() && it.plan.end() <= next.start;
            // A trigger has no length to complete: it is armed until its next start.
            if !is_earlier || it.target == Target::Trigger {
                return false;
            }
            if std::ptr::eq(own, other) {
                // It takes over a moment early, so that no packet passes between the two.
                return self.t < it.is_complete_at();
            }
            // The delays of two repeating rules would add up.
            let both_repeat = own.window().every.and(other.window().every).is_some();
            self.t < it.ends() && !both_repeat
        })
    }

    /// Starts an activation. That of a triggered fault waits for its packet.
    pub(super) fn start(&mut self, id: RuleId, cause: Cause, plan: Plan, binding: Binding) -> u32 {
        let record = &self.records[id];
        if record.spec.rule.is_none() {
            let activation = Activation::new(self.t, Target::Nodes, cause, plan);
            let nodes = binding.nodes;
            return self
                .start_fault(id, Activation { nodes, binding: Some(binding), ..activation });
        }
        let activation = Activation::new(self.t, record.packet_target(), cause, plan);
        if cause != Cause::Step {
            self.note_bound(id, &binding);
        }
        self.tables.is_outdated = true;
        self.records[id].begin(Activation { binding: Some(binding), ..activation })
    }

    /// Ends the activations of a rule that are like this, and undoes their faults.
    pub(super) fn end_where(&mut self, id: RuleId, why: End, is: impl Fn(&Activation) -> bool) {
        for serial in self.records[id].serials(|it| it.end.is_none() && is(it)) {
            let activation = self.records[id].activation(serial);
            activation.end = Some((self.t, why));
            match activation.state {
                // It ends when the engine has reported the isolation.
                State::Isolating => {}
                _ if activation.is_on_nodes() => self.undo(id, serial),
                _ => (activation.state, self.tables.is_outdated) = (State::Ending, true),
            }
        }
    }

    /// Lets an active rule on packets keep its links until another time.
    pub(super) fn extend(&mut self, name: &str, until: Nanos) {
        let Some(id) = self.records.named(name) else { return };
        let mut open = self.records[id].open.iter_mut();
        if let Some(it) = open.find(|it| it.target == Target::Packets && it.end.is_none()) {
            (it.plan.length, it.plan.limit) = (None, until);
            it.binding.get_or_insert_default();
            self.tables.is_outdated = true;
        }
    }
}

/// The next start that is up to the controller.
pub(super) fn next_start(record: &Record) -> Option<table::Activation> {
    record.agenda.next.filter(|_| record.follows_file() && !record.spec.is_started_by_engine())
}

/// The plan for a period of a rule's schedule that is started at `t`.
pub(super) fn plan_of(record: &Record, period: table::Activation, t: Nanos) -> Plan {
    let (window, is_partial) = (record.window(), record.agenda.is_partial);
    let ready = period.start.max(record.agenda.ready);
    let plan = Plan { ready, is_partial, ..Plan::new(period.start, None) };
    if is_partial {
        Plan { limit: period.end, ..plan }
    } else if record.spec.rule.is_some() {
        let length = window.lasts.map(|_| period.end.saturating_sub(period.start));
        Plan { length, limit: window.until, ..plan }
    } else {
        Plan { length: fault_length(record, period.number, t), ..plan }
    }
}

/// How long the fault of a rule lasts in the activation with this number, which starts at `t`.
pub(super) fn fault_length(record: &Record, number: u64, t: Nanos) -> Option<Nanos> {
    let fault = record.fault();
    let end = fault.action.undone_by().map(|_| fault.window.end_of(number, t));
    end.filter(|end| *end < Nanos::MAX).map(|end| end.saturating_sub(t))
}

/// Goes on after a period that is started at `t`. Starts that have passed meanwhile are moved
/// behind the last one, as far as the rule's phase has room for them.
fn postpone_passed(record: &mut Record, period: table::Activation, t: Nanos) {
    let window = record.window();
    if window.times.is_none() {
        return record.set_next(record.start_after(t));
    }
    let owed = record.starts_between(period, None) - 1;
    let rhythm = table::Window { times: None, ..window };
    let later = rhythm.covering(t).map(|it| it.number + u64::from(it.start <= t));
    let passed = later.map_or(0, |later| later - period.number - 1);
    record.agenda.postponed = record.agenda.postponed.saturating_add(to_u32(passed));
    let next = record.start_after(t);
    let left = next.map_or(0, |next| record.starts_between(next, None));
    record.miss(owed.saturating_sub(left), period.end, Missed::AfterLateStart);
    record.set_next(next);
}

/// Lets a rule follow its schedule from `t` on, after it has not. On packets it is active for what
/// is left of the current period. A fault is not: it waits for its next start.
pub(super) fn rejoin(record: &mut Record, t: Nanos) {
    let current = record.covering(t).filter(|period| period.start <= t);
    let is_spent = |period: &table::Activation| {
        period.end <= record.continuity.skips_until
            || record.agenda.last_fault.is_some_and(|last| last >= period.start)
    };
    match current {
        Some(period) if record.spec.rule.is_some() && !is_spent(&period) => {
            record.set_next(current);
            record.agenda.is_partial = true;
        }
        _ => skip_current(record, t),
    }
    (record.agenda.ready, record.listed_at) = (t, t);
}

/// Lets a rule wait for its first start after `t`.
pub(super) fn skip_current(record: &mut Record, t: Nanos) {
    let current = record.covering(t).filter(|period| period.start <= t);
    record.continuity.skips_until = current.map_or(Nanos::ZERO, |period| period.end);
    record.set_next(record.start_after(t));
}
