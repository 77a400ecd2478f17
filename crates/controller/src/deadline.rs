//! When the rules are over, as a function of the records.

use super::activation::{Activation, Cause, State, Target};
use super::record::{Origin, Record};
use super::{Controller, LATE_MAX, Mode, WAITING_MAX};
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::rules::table::Window;

/// The longest wait for a first packet. Usual systems send a heartbeat at least once a second.
pub const EVIDENCE_MAX: Nanos = Nanos::from_millis(2_500);

/// How long an experiment continues after the last first start, if rules have no end.
const OPEN_END: Nanos = Nanos::from_secs(10);

/// How long the report is awaited that a rule on packets has ended.
const REPORT_MAX: Nanos = Nanos::from_secs(1);

/// What the rules still need of the run.
#[derive(Default)]
struct Outlook {
    /// The last end by the times of the file; `None` if no rule has one.
    timed: Option<Nanos>,
    /// The last end of a counted activation, as far as it is known.
    counted: Nanos,
    /// The last time at which a rule first starts.
    last_start: Nanos,
    /// The last time at which a rule begins to wait for its event or its packet.
    armed: Nanos,
    has_endless_rule: bool,
    has_endless_switch: bool,
    /// Whether an event or a packet may still start a rule.
    may_be_triggered: bool,
}

impl Controller {
    /// When the rules end, if that is known. They may still have to wait then.
    #[must_use]
    pub fn planned_end(&self) -> Option<Nanos> {
        self.setup.lasts.or_else(|| self.end_by(&self.outlook()))
    }

    /// Whether the run has to end without waiting for anything.
    #[must_use]
    pub fn has_to_stop(&self) -> bool {
        self.is_halted || self.steps.has_stopped()
    }

    /// Whether the rules are over, and nothing is waited for any more.
    #[must_use]
    pub fn is_over(&self) -> bool {
        let t = self.t;
        if let Some(lasts) = self.setup.lasts {
            return t >= lasts && (t >= lasts + LATE_MAX || !self.is_late_for(lasts));
        }
        if self.steps.done_at().is_none() || !self.pending.is_empty() {
            return false;
        }
        let outlook = self.outlook();
        let Some(end) = self.end_by(&outlook).filter(|end| t >= *end) else { return false };
        let is_owed = |it: &Activation| it.is_counted || it.plan.start < end;
        let is_busy = self.records.open().any(|(_, it)| is_owed(it) && self.is_under_way(it));
        // Delayed packets leave at their time, unless a rule goes on to hold new ones.
        let is_draining = self.observed.held > 0
            && t < end + WAITING_MAX
            && self.records.open().all(|(_, it)| it.target != Target::Packets);
        let since = outlook.timed.unwrap_or_default().max(outlook.counted).max(outlook.armed);
        !is_busy && !is_draining && !self.records.visible().any(|it| self.is_awaited(it, since))
    }

    /// Whether no rule or step needs the run beyond this time.
    pub(super) fn has_nothing_after(&self, t: Nanos) -> bool {
        let goes_on = |it: &Activation| it.is_wanted() && it.is_finite() && it.ends() > t;
        self.planned_end().is_some_and(|end| end <= t)
            && self.steps.done_at().is_some()
            && !self.records.open().any(|(_, it)| goes_on(it))
            && !self.records.visible().any(|it| self.is_required(it))
    }

    fn end_by(&self, outlook: &Outlook) -> Option<Nanos> {
        let end = outlook.timed.unwrap_or_default().max(outlook.counted);
        let has_no_rules = self.records.visible().all(|it| it.origin == Origin::Client);
        let is_untimed = outlook.timed.is_none() && (outlook.may_be_triggered || has_no_rules);
        let has_steps = !self.file.steps.is_empty();
        let is_open = !has_steps && (outlook.has_endless_rule || is_untimed);
        match self.setup.mode {
            Mode::Attached => (!is_open && !outlook.has_endless_switch).then_some(end),
            Mode::Experiment if is_open || (!has_steps && outlook.timed == Some(Nanos::ZERO)) => {
                Some(end.max(outlook.last_start + OPEN_END))
            }
            Mode::Experiment => Some(end),
            Mode::Embedded | Mode::Recording => None,
        }
    }

    fn outlook(&self) -> Outlook {
        let counted = self.records.all().iter().map(|it| it.totals.counted_end);
        let counted = counted.chain(self.steps.done_at()).max().unwrap_or_default();
        let mut outlook = Outlook { counted, ..Outlook::default() };
        for record in self.records.visible().filter(|it| !it.spec.is_of_step) {
            self.add_schedule(record, &mut outlook);
            for it in record.open.iter().filter(|it| it.is_wanted()) {
                self.add_activation(record, it, &mut outlook);
            }
        }
        outlook
    }

    fn add_schedule(&self, record: &Record, outlook: &mut Outlook) {
        let window = record.window();
        if window.by_switch() {
            outlook.has_endless_rule |= record.origin != Origin::Client;
            return;
        }
        outlook.last_start = outlook.last_start.max(record.totals.first_start.unwrap_or(window.at));
        outlook.armed = outlook.armed.max(record.listed_at);
        if record.spec.on().is_some() || record.spec.is_triggered() {
            let next = record.agenda.next.filter(|_| record.follows_file());
            // One that is switched off may be switched to `auto` again.
            let end = if record.spec.on().is_some() { window.until } else { window.end() };
            let may_return =
                !record.follows_file() && record.origin != Origin::Client && self.t < end;
            outlook.may_be_triggered |=
                record.awaits_trigger(self.t) || next.is_some() || may_return;
            outlook.has_endless_rule |= record.spec.on().is_none() && record.spec.is_unlimited();
            let last = window.covering(window.end().saturating_sub(Nanos(1)));
            let last =
                last.filter(|_| !record.spec.is_unlimited()).map_or(window.at, |it| it.start);
            outlook.armed =
                outlook.armed.max(if self.is_required(record) { last } else { Nanos::ZERO });
            return;
        }
        match self.end_of_window(record, window) {
            Nanos::MAX => outlook.has_endless_rule = true,
            end => outlook.timed = outlook.timed.max(Some(end)),
        }
    }

    fn end_of_window(&self, record: &Record, window: Window) -> Nanos {
        let never_repeats = || window.every.is_some() && record.start_after(window.at).is_none();
        match &record.spec.fault {
            Some(it) if it.action.undone_by().is_none() && never_repeats() => window.at,
            Some(it) if self.setup.leaves_to_supervisor(it.action) && !window.is_bounded() => {
                window.at
            }
            Some(it) => window.end_of_fault(it.action),
            None => window.end(),
        }
    }

    fn add_activation(&self, record: &Record, it: &Activation, outlook: &mut Outlook) {
        let ends_by_itself =
            |action| !self.setup.can_undo(action) || self.setup.leaves_to_supervisor(action);
        if it.is_finite() {
            let end = it.plan.end_from(it.since.unwrap_or(it.began));
            outlook.counted = outlook.counted.max(if it.is_counted { end } else { Nanos::ZERO });
        } else if !(it.is_on_nodes() && ends_by_itself(record.fault().action)) {
            let is_used_up = it.target == Target::Trigger && !record.awaits_trigger(self.t);
            outlook.has_endless_switch |= it.cause == Cause::Switch && !is_used_up;
            outlook.has_endless_rule |= it.cause != Cause::Switch && it.target != Target::Trigger;
        }
    }

    /// Whether an activation is starting or ending, or will end by itself.
    fn is_under_way(&self, it: &Activation) -> bool {
        match (it.state, it.target) {
            (State::Active, Target::Trigger) => false,
            (State::Active, Target::Packets) => it.is_finite() && self.t < it.ends() + REPORT_MAX,
            (State::Active, Target::Nodes) => it.is_finite(),
            _ => true,
        }
    }

    /// Whether the file counts on a further start of this rule.
    fn is_required(&self, record: &Record) -> bool {
        let is_timed = record.spec.on().is_none() && !record.spec.is_triggered();
        record.follows_file()
            && (is_timed || !record.spec.is_optional)
            && self.t < record.window().until
            && record.starts_left(self.t) > 0
    }

    /// Whether the run waits for a start of this rule, after nothing has happened since then.
    fn is_awaited(&self, record: &Record, since: Nanos) -> bool {
        if !self.is_required(record) {
            return false;
        }
        let on = record.spec.on();
        if record.spec.is_started_by_engine() && on.is_none() && !record.spec.is_triggered() {
            return record.agenda.next.is_some_and(|next| self.t < next.start + REPORT_MAX);
        }
        let needs_messages = record.agenda.waits_for_leader
            || on.is_some()
            || record.spec.rule.as_ref().is_some_and(|rule| rule.filter.message.is_some());
        let is_unreadable = self.observed.has_no_messages && !self.setup.can_ask;
        let is_in_vain = needs_messages && is_unreadable && self.t >= EVIDENCE_MAX;
        !is_in_vain && self.t < since + WAITING_MAX + on.map_or(Nanos::ZERO, |on| on.after)
    }

    /// Whether an activation is not over that the file has ending by this time.
    fn is_late_for(&self, lasts: Nanos) -> bool {
        let fits = |record: &Record, start: Nanos, end: Nanos| {
            end <= lasts || (start < lasts && end == Nanos::MAX && record.spec.fault.is_some())
        };
        let is_due = |record: &Record| {
            let is_timed = record.follows_file() && !record.spec.is_triggered();
            let next = record.agenda.next.filter(|_| is_timed && record.starts_left(self.t) > 0);
            next.is_some_and(|it| fits(record, it.start, it.end))
        };
        let mut open = self.records.open().filter(|(_, it)| it.cause != Cause::Step);
        open.any(|(record, it)| fits(record, it.plan.start, it.plan.end()) && self.is_under_way(it))
            || self.records.visible().any(is_due)
    }
}

/// The end of a table by its written times: `lasts`, or the last end of a timed rule, if any.
#[must_use]
pub fn end_of(table: &Table, lasts: Option<Nanos>) -> Option<Nanos> {
    let rules = table.own_rules().iter().filter(|it| it.trigger().is_none() && it.on.is_none());
    let faults = table.own_faults().iter().map(|fault| fault.window.end_of_fault(fault.action));
    let ends = rules.map(|rule| rule.window.end()).chain(faults);
    lasts.or_else(|| ends.filter(|end| *end < Nanos::MAX).max())
}
