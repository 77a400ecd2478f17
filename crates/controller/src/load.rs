//! Applies the difference between the rules in force and a loaded file to the records.

use super::activation::{Activation, Cause, End, Plan, Target};
use super::matching::{Match, keep_numbers, matches};
use super::record::{Agenda, Missed, Origin, Presence, Record, RuleId, Switch};
use super::schedule::{fault_length, next_start, plan_of, rejoin, skip_current};
use super::spec::{self, Spec};
use super::{Controller, Effect, Refusal, table};
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::rules::table::RULES_MAX;
use std::collections::HashSet;
use std::sync::Arc;

impl Controller {
    pub(super) fn load(&mut self, call: u64, table: &Table) -> Result<(), Refusal> {
        self.admit(table)?;
        let mut specs = spec::all_of(table);
        let matches = matches(&self.records, &specs);
        if keep_numbers(&self.records, &mut specs, &matches) {
            let line = "unnamed rules keep their old numbers; `raftq rules list` shows them";
            self.effects.push(Effect::Print(self.t, line.into()));
        }
        // The cluster itself may have listed its voters, and a load cannot change the nodes.
        let (learners, absent_voters) =
            (self.file.learners | table.learners, self.file.absent_voters);
        self.file = Arc::new(Table { learners, absent_voters, ..table::without_rules(table) });
        self.draws.keep_only(&table.random_groups);
        let (former, mut passed) = (std::mem::take(&mut self.records.listed), Vec::new());
        for (spec, found) in specs.into_iter().zip(matches) {
            let (id, remark) = self.load_rule(spec, found);
            self.records.listed.push(id);
            passed.extend(remark);
        }
        let listed: HashSet<RuleId> = self.records.listed.iter().copied().collect();
        let mut gone: Vec<RuleId> = former.into_iter().filter(|id| !listed.contains(id)).collect();
        for &id in &gone {
            self.retire(id);
        }
        gone.retain(|id| self.records[*id].open.iter().any(Activation::is_on_nodes));
        // Rules with roles join this table, and the engine has it before it isolates any node.
        self.tables.is_outdated = true;
        self.start_all_due(|record| record.spec.rule.is_some());
        self.send_table();
        self.await_load(call, gone, passed);
        Ok(())
    }

    /// Refuses rules that cannot come into force now.
    pub fn admit(&self, table: &Table) -> Result<(), Refusal> {
        let hint = "start another raftq";
        if !table.steps.is_empty() || self.steps.done_at().is_none() {
            return Err(Refusal::new("steps are not replaced while raftq runs", hint));
        }
        if self.records.slots.len() + table.faults.len() > RULES_MAX {
            let why = format!("all loaded files together may have {RULES_MAX} faults of nodes");
            return Err(Refusal::new(why, hint));
        }
        Ok(())
    }

    /// Returns the record of a loaded rule, and a sentence if its time has passed.
    fn load_rule(
        &mut self,
        spec: Spec,
        Match { same, replaced, follows_kill }: Match,
    ) -> (RuleId, Option<String>) {
        let is_on_packets = |id: &RuleId| self.records[*id].spec.fault.is_none();
        if let Some(id) = replaced.filter(|id| is_on_packets(id) && spec.fault.is_none()) {
            return (id, self.edit(id, spec));
        }
        let id = same.unwrap_or_else(|| self.records.create(spec.clone()));
        let record = &mut self.records[id];
        let is_new = same.is_none() || record.presence != Presence::Listed;
        let is_retimed = record.spec.times() != spec.times();
        let is_due = next_start(record).is_some_and(|next| next.start <= self.t);
        let was_due = !is_new && (is_due || record.awaits_trigger(self.t));
        update(record, spec, self.t);
        if is_new {
            // A fault that was off stays so, unless another version of it was in force since.
            let stays_off = matches!(record.presence, Presence::Removed(_))
                && matches!(record.switch, Switch::Off { .. })
                && record.spec.fault.is_some();
            record.has_switched_starts |= record.switch != Switch::Auto;
            record.switch = if stays_off { record.switch } else { Switch::Auto };
            record.presence = Presence::Listed;
            record.next_generation();
        }
        if is_retimed {
            self.retime(id);
        }
        let remark =
            (is_new || is_retimed).then(|| self.reschedule(id, was_due, follows_kill)).flatten();
        if let Some(old) = replaced {
            self.succeed(id, old);
        }
        (id, remark)
    }

    /// Lets a rule on packets do something else, in its current activation too.
    fn edit(&mut self, id: RuleId, spec: Spec) -> Option<String> {
        let record = &mut self.records[id];
        let event = |spec: &Spec| spec.on().map(|on| on.event);
        let (is_retimed, is_other_event) =
            (record.spec.times() != spec.times(), event(&record.spec) != event(&spec));
        let is_rescheduled =
            is_retimed || record.spec.is_started_by_engine() != spec.is_started_by_engine();
        update(record, spec, self.t);
        (record.origin, record.revision) = (Origin::Edit, record.revision.wrapping_add(1));
        if is_other_event {
            record.agenda = Agenda::default();
        }
        if let Some(Activation { serial, cause, binding, .. }) = record.placed().cloned() {
            let stays = cause == Cause::Switch || !record.spec.is_started_by_engine();
            let old = binding.unwrap_or_default();
            match self.bind_to(id, old.leader.or(self.observed.leader), old.choice) {
                Ok(binding) if stays => self.records[id].activation(serial).binding = Some(binding),
                _ => self.end_where(id, End::Overruled, |it| it.serial == serial),
            }
        }
        if is_retimed {
            self.retime(id);
        }
        is_rescheduled.then(|| self.reschedule(id, false, false)).flatten()
    }

    /// Lets a rule take over the switch and the counters of the one that had its name.
    fn succeed(&mut self, id: RuleId, old: RuleId) {
        let (own, former) = (self.records[id].continuity, &mut self.records[old]);
        let (switch, was_switched, continuity) =
            (former.switch, former.was_switched, former.continuity);
        let has_switched_starts = former.has_switched_starts;
        let armed =
            former.placed().filter(|_| switch == Switch::On && former.awaits_trigger(self.t));
        let left = armed.map(|it| it.is_finite().then(|| it.plan.end().saturating_sub(self.t)));
        (former.presence, former.continuity.id) = (Presence::Replaced, own.id);
        let record = &mut self.records[id];
        (record.continuity.id, record.continuity.generation) =
            (continuity.id, continuity.generation);
        record.next_generation();
        record.origin = Origin::Edit;
        record.was_switched |= was_switched;
        record.has_switched_starts |= has_switched_starts;
        if let Switch::Off { .. } = switch {
            record.switch = Switch::Off { rearms: false };
        } else if let Some(left) = left.filter(|_| record.spec.is_triggered())
            && let Err(refusal) = self.switch_rule_on(id, left)
        {
            self.remark(id, &format!("is no longer switched on: {}", refusal.why));
        }
    }

    /// Ends a rule that the loaded file does not have.
    fn retire(&mut self, id: RuleId) {
        let record = &mut self.records[id];
        if record.presence == Presence::Replaced {
            return self.end_where(id, End::Overruled, |_| true);
        }
        let is_hidden = record.is_hidden();
        let left = if is_hidden { 0 } else { record.starts_left(self.t) };
        record.presence = Presence::Removed(left);
        if is_hidden {
            record.switch = Switch::Auto;
        }
        self.end_where(id, End::Removed, |_| true);
    }

    /// Lets the activations that the controller times end as the rule's new times say.
    fn retime(&mut self, id: RuleId) {
        let record = &mut self.records[id];
        (record.agenda.postponed, record.agenda.is_partial) = (0, false);
        // The user may have corrected a time that had passed.
        record
            .totals
            .missed
            .take_if(|(.., why)| *why == Missed::BeforeLoad || record.agenda.started == 0);
        record.set_next(record.covering(Nanos::ZERO).filter(|_| record.agenda.started == 0));
        for it in record.open.clone() {
            let is_timed_here = it.binding.is_some() || it.is_on_nodes();
            if !is_timed_here || !it.is_wanted() || it.cause == Cause::Switch {
                continue;
            }
            match replanned(&self.records[id], &it, self.t) {
                Some(plan) => self.records[id].activation(it.serial).plan = plan,
                None => self.end_where(id, End::Overruled, |other| other.serial == it.serial),
            }
        }
    }

    /// Sets the next start of a rule that is new or has other times. `was_due` if its fault was
    /// only waiting for a leader or a packet. Returns a sentence if starts have passed.
    fn reschedule(&mut self, id: RuleId, was_due: bool, follows_kill: bool) -> Option<String> {
        let (t, record) = (self.t, &mut self.records[id]);
        let (first, current) = (record.agenda.next, record.covering(t).filter(|it| it.start <= t));
        let is_fresh = record.totals.faults == 0 && record.open.is_empty() && !record.was_switched;
        let is_meant_now = |number| number == 0 && is_fresh && record.spec.stated_start.is_none();
        let starts_now =
            current.is_some_and(|it| was_due || (is_meant_now(it.number) && !follows_kill));
        (record.agenda.ready, record.listed_at) = (t, t);
        record.continuity.skips_until = Nanos::ZERO;
        if record.placed().is_some_and(|it| it.cause == Cause::Schedule) {
            record.set_next(record.start_after(t));
            return miss_owed(record, t);
        } else if record.spec.fault.is_none() || (starts_now && record.spec.is_triggered()) {
            rejoin(record, t);
        } else if starts_now {
            record.set_next(current);
        } else {
            skip_current(record, t);
        }
        let Some(first) = first.filter(|it| it.start <= t) else { return miss_owed(record, t) };
        let passed = record.starts_between(first, record.agenda.next);
        if !record.spec.is_unlimited() {
            record.miss(passed, first.start, Missed::BeforeLoad);
        }
        passed_text(record, passed, first.start, t)
    }
}

/// Records the starts that the times of a rule count, and that have neither come nor are ahead at
/// `t`, as after a shorter `every`. Returns a sentence if there are any.
fn miss_owed(record: &mut Record, t: Nanos) -> Option<String> {
    let first = record.covering(Nanos::ZERO).filter(|_| !record.spec.is_unlimited())?;
    let Agenda { next, is_partial, started, .. } = record.agenda;
    let ahead = next.map_or(0, |next| record.starts_between(next, None));
    // The current period counts once, whether it continues an activation or waits for a packet.
    let ahead = if record.spec.is_triggered() {
        ahead + u64::from(!is_partial && record.awaits_trigger(t))
    } else {
        ahead.saturating_sub((is_partial && record.in_engine().is_some()).into())
    };
    let done = u64::from(started) + record.totals.missed.map_or(0, |(count, ..)| count);
    let owed = record.starts_between(first, None).checked_sub(done + ahead).filter(|n| *n > 0)?;
    let mut periods = std::iter::successors(Some(first), |it| record.covering(it.end));
    let due = periods.find(|it| it.number >= done)?.start;
    record.miss(owed, due, Missed::BeforeLoad);
    passed_text(record, owed, due, t)
}

/// Gives a record the text of its rule in the loaded file.
fn update(record: &mut Record, mut spec: Spec, t: Nanos) {
    if spec.is_optional && !record.spec.is_optional {
        record.totals.required_until = Some(t);
    }
    spec.keep_drawn_times(&record.spec);
    record.spec = spec;
    if let Switch::Off { rearms } = &mut record.switch {
        *rearms &= record.spec.fault.is_none();
    }
}

/// The plan of an open activation under its rule's new times. `None` if these do not include `t`.
fn replanned(record: &Record, it: &Activation, t: Nanos) -> Option<Plan> {
    if it.target == Target::Nodes {
        if record.fault().action.undone_by().is_none() {
            return Some(it.plan);
        }
        if it.cause == Cause::Event {
            let length = fault_length(record, record.totals.faults - 1, it.plan.start);
            return Some(Plan { length, ..it.plan });
        }
    }
    let own = record.covering(it.plan.start).filter(|own| own.start == it.plan.start);
    let own = own.filter(|_| !it.plan.is_partial).map(|own| plan_of(record, own, it.began));
    let own = own.filter(|plan| plan.end_from(it.since.unwrap_or(t)) > t);
    own.map(|plan| Plan { ready: it.plan.ready, ..plan }).or_else(|| {
        let period = record.covering(t).filter(|period| period.start <= t)?;
        Some(Plan { length: None, limit: period.end, is_partial: true, ..it.plan })
    })
}

/// Names a loaded rule of which so many starts, or a part of one activation, have passed at `t`.
fn passed_text(record: &Record, passed: u64, first: Nanos, t: Nanos) -> Option<String> {
    let ([first, now], name) = ([first, t].map(Nanos::as_secs_f64), record.name());
    let what = match passed {
        0 => {
            let is_shortened = record.agenda.is_partial && record.spec.fault.is_none();
            let period = record.agenda.next.filter(|it| is_shortened && it.end < Nanos::MAX)?;
            format!("it is active only until {:.1} s", period.end.as_secs_f64())
        }
        1 => "that start is not made up for".into(),
        passed => format!("{passed} starts are not made up for"),
    };
    Some(format!(
        "`{name}` was due at {first:.1} s and is loaded at {now:.1} s: {what}; times count from \
         the start of raftq, and `raftq rules on` starts a rule now"
    ))
}
