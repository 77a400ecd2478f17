//! Switches, adds and removes single rules.

use super::activation::{Activation, Binding, Cause, End, Plan, State};
use super::binding::bracketed;
use super::deadline::EVIDENCE_MAX;
use super::record::{Agenda, Origin, Presence, Record, RuleId, Switch};
use super::schedule::{rejoin, skip_current};
use super::{Controller, Effect, Refusal, Request, spec};
use raftq_api::To;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::rules::table::{NodeBits, PATTERNS_MAX, RANDOM_RULES_MAX};

impl Controller {
    /// Whether the next request may come. It waits until the last one is in the engine, so that all
    /// reports from before that have been read.
    #[must_use]
    pub fn takes_requests(&self) -> bool {
        self.is_running() && !self.pending.iter().any(|it| it.awaits_table(&self.tables))
    }

    pub(super) fn request(&mut self, call: u64, request: Request<'_>) {
        let result = match request {
            Request::Switch(name, to, lasts) => self.find(name).and_then(|id| {
                let is_change = to != To::Auto || self.records[id].switched() != To::Auto;
                self.switch(id, to, lasts)?;
                self.records[id].was_switched |= is_change;
                self.await_switch(call, id);
                Ok(())
            }),
            Request::Load(table) => self.load(call, table),
            Request::Add(table) => self.add(table).map(|id| self.await_single_rule(call, id)),
            Request::Remove(name) => self.find(name).map(|id| self.removing.push((call, id))),
        };
        self.effects.extend(result.err().map(|refusal| Effect::Reply(call, Err(refusal))));
        self.advance();
    }

    fn find(&self, name: &str) -> Result<RuleId, Refusal> {
        let id = self.records.named(name).filter(|id| self.records[*id].is_switchable());
        id.ok_or_else(|| Refusal::new(format!("there is no rule `{name}`"), "list the rules"))
    }

    fn switch(&mut self, id: RuleId, to: To, lasts: Option<Nanos>) -> Result<(), Refusal> {
        match to {
            To::On if self.records[id].spec.rule.is_none() => self.switch_fault_on(id, lasts)?,
            To::On => self.switch_rule_on(id, lasts)?,
            To::Off => self.switch_off(id),
            To::Auto => self.switch_to_auto(id),
        }
        self.records[id].has_switched_starts |= to == To::On;
        self.tables.is_outdated |= self.records[id].spec.rule.is_some();
        Ok(())
    }

    fn switch_off(&mut self, id: RuleId) {
        self.records[id].switch = Switch::Off { rearms: true };
        self.end_where(id, End::Overruled, |_| true);
    }

    fn switch_to_auto(&mut self, id: RuleId) {
        self.end_where(id, End::Overruled, |it| it.cause == Cause::Switch);
        let record = &mut self.records[id];
        let former = std::mem::replace(&mut record.switch, Switch::Auto);
        let was_due = record.covering(Nanos::ZERO).is_some_and(|first| first.start <= self.t);
        record.has_switched_starts |=
            former != Switch::Auto && (was_due || record.agenda.started > 0);
        if former == (Switch::Off { rearms: true }) {
            record.agenda = Agenda { postponed: record.agenda.postponed, ..Agenda::default() };
            record.continuity.skips_until = Nanos::ZERO;
        }
        if former != Switch::Auto {
            if record.spec.on().is_some() || record.spec.is_triggered() {
                record.next_generation();
            }
            rejoin(record, self.t);
            // A start that has passed during the switch does not repeat a fault.
            if record.agenda.last_fault.is_some() {
                skip_current(record, self.t);
            }
        }
    }

    fn switch_fault_on(&mut self, id: RuleId, lasts: Option<Nanos>) -> Result<(), Refusal> {
        let record = &self.records[id];
        let (name, action) = (record.name(), record.fault().action);
        let is_isolating = record.open.iter().any(|it| it.state == State::Isolating);
        if is_isolating {
            return Err(Refusal::new(format!("`{name}` is in progress"), "ask again"));
        }
        if self.setup.can_undo(action) && self.is_occupied(record, NodeBits::MAX) {
            let why = format!("`{name}` is active already");
            return Err(Refusal::new(why, "switch it off first, which undoes it"));
        }
        if lasts.is_some() && !self.setup.can_undo(action) {
            let why = match action.undone_by() {
                None => format!("`{}` is done at once and has no length", action.name()),
                Some(_) => {
                    format!("raftq cannot undo `{name}`, since it did not start the process")
                }
            };
            return Err(Refusal::new(why, "leave `for` out"));
        }
        let length = lasts.or_else(|| written_length(record));
        let binding = self.bind(id, record.totals.serials)?;
        self.close_supervised(id, NodeBits::MAX);
        let record = &mut self.records[id];
        record.switch = Switch::Auto;
        rejoin(record, self.t);
        self.start(id, Cause::Switch, Plan::new(self.t, length), binding);
        Ok(())
    }

    pub(super) fn switch_rule_on(
        &mut self,
        id: RuleId,
        lasts: Option<Nanos>,
    ) -> Result<(), Refusal> {
        let binding = self.bind_for_switch(id)?;
        let plan = Plan::new(self.t, lasts.or_else(|| written_length(&self.records[id])));
        if self.records[id].spec.is_triggered() {
            self.close_supervised(id, NodeBits::MAX);
            let record = &mut self.records[id];
            let can_undo = self.setup.can_undo(record.fault().action);
            let active = record.serials(|it| it.is_on_nodes() && it.end.is_none() && can_undo);
            // A fault that is active already is the one that the switch asks for.
            for &serial in &active {
                let it = record.activation(serial);
                (it.cause, it.plan.limit) = (Cause::Switch, plan.end());
                record.agenda.last_fault = Some(self.t);
            }
            if active.is_empty() {
                record.agenda.last_fault = record.agenda.last_fault.filter(|last| *last < self.t);
                record.next_generation();
            }
        }
        self.end_where(id, End::Overruled, |it| !it.is_on_nodes());
        self.records[id].switch = Switch::On;
        self.start(id, Cause::Switch, plan, binding);
        Ok(())
    }

    fn bind_for_switch(&mut self, id: RuleId) -> Result<Binding, Refusal> {
        let record = &self.records[id];
        let name = record.name().to_owned();
        if record.spec.on().is_some() && record.spec.is_triggered() {
            return Err(Refusal::new(
                format!("`{name}` acts on a process after an event"),
                "switch it off or to auto; for use by hand write a rule with `at: switch`",
            ));
        }
        let binding = self.bind(id, record.totals.serials)?;
        if binding.bound.as_ref().is_some_and(|bound| bound.links.is_empty()) {
            let by = bracketed(&self.leader_text(id, &binding));
            let why = format!("`{name}` has no links now: both sides are the same node{by}");
            return Err(Refusal::new(why, "switch it on when another node leads"));
        }
        Ok(binding)
    }

    /// Appends the one rule of a table and starts it. A hidden rule with its name is used again.
    fn add(&mut self, table: &Table) -> Result<RuleId, Refusal> {
        self.admit(table)?;
        let spec = spec::all_of(table).pop().expect("the table has one rule");
        self.check_room(&spec)?;
        let hidden = self.records.named(&spec.name);
        let is_same = |it: &Record| it.is_hidden() && it.spec.behaviour() == spec.behaviour();
        if hidden.is_some_and(|id| !is_same(&self.records[id])) {
            let why = format!("there is a rule `{}` already", spec.name);
            return Err(Refusal::new(why, "choose another name"));
        }
        let id = hidden.unwrap_or_else(|| self.records.create(spec));
        self.records.listed.extend(hidden.is_none().then_some(id));
        let to = if self.records[id].spec.on().is_some() { To::Auto } else { To::On };
        let record = &mut self.records[id];
        record.switch = Switch::Off { rearms: true };
        if hidden.is_none() && record.spec.fault.is_some() {
            // The engine has to know a fault before it isolates nodes for it.
            self.tables.is_outdated = true;
            self.send_table();
        }
        if let Err(refusal) = self.switch(id, to, None) {
            if hidden.is_none() {
                self.records[id].presence = Presence::Replaced;
                self.records.listed.pop();
                self.tables.is_outdated = true;
            }
            return Err(refusal);
        }
        // A rule that is added again applies after those that were added meanwhile.
        if self.records[id].origin == Origin::Client {
            self.records.listed.retain(|other| *other != id);
            self.records.listed.push(id);
        }
        let record = &mut self.records[id];
        let has_acted = std::mem::take(&mut record.totals.has_acted);
        record.totals.idle_additions += u64::from(hidden.is_some() && !has_acted);
        (record.presence, record.origin) = (Presence::Listed, Origin::Client);
        (record.listed_at, record.was_switched) = (self.t, true);
        Ok(id)
    }

    fn check_room(&self, spec: &spec::Spec) -> Result<(), Refusal> {
        let hint = "PUT /v1/rules replaces all rules";
        // No other limit of a table is lower.
        if self.records.listed.len() >= RANDOM_RULES_MAX && self.records.named(&spec.name).is_none()
        {
            let why = format!("there are {RANDOM_RULES_MAX} rules, including the removed ones");
            return Err(Refusal::new(why, hint));
        }
        let patterns = &self.table_in_force().patterns;
        if spec
            .pattern
            .as_ref()
            .is_some_and(|it| patterns.len() >= PATTERNS_MAX && !patterns.contains(it))
        {
            let why = format!("other rules have {PATTERNS_MAX} different values of `contains`");
            return Err(Refusal::new(why, "remove one of them first"));
        }
        Ok(())
    }

    /// Removes the rules that clients have asked for, once they have had time to act.
    pub(super) fn remove_proven(&mut self) {
        for (call, id) in std::mem::take(&mut self.removing) {
            let record = &mut self.records[id];
            let is_beginning = record.open.iter().any(|it| it.state == State::Isolating);
            if is_beginning || record.awaits_first_packet(self.t) {
                self.removing.push((call, id));
                continue;
            }
            if record.presence == Presence::Listed {
                (record.presence, record.was_switched) = (Presence::Hidden, true);
                record.has_switched_starts = true;
                self.tables.is_outdated |= record.spec.rule.is_some();
                self.switch_off(id);
            }
            self.await_single_rule(call, id);
        }
    }
}

impl Record {
    /// Whether a client has added it so recently that its first packet may still come.
    pub(super) fn awaits_first_packet(&self, t: Nanos) -> bool {
        let is_required = self.origin == Origin::Client && !self.spec.is_optional;
        let is_open = self.spec.fault.is_none() && self.open.iter().any(Activation::is_wanted);
        is_required && is_open && !self.totals.has_acted && t < self.listed_at + EVIDENCE_MAX
    }
}

/// How long a rule that is switched on lasts according to its file.
fn written_length(record: &Record) -> Option<Nanos> {
    let (window, number) = (record.window(), record.totals.serials.into());
    let lasts = match &record.spec.rule {
        // A trigger is armed until it is switched off; its `for` belongs to the fault.
        Some(_) if record.spec.is_triggered() => None,
        Some(rule) => rule.on.map_or(window.lasts, |on| on.lasts),
        None => record.fault().action.undone_by().and(window.lasts),
    };
    lasts.map(|lasts| lasts + window.longer(number))
}
