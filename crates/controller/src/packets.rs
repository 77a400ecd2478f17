//! Follows the activations on packets through the reports of the engine. A report is about the
//! table in force, which may be older than the records.

use super::activation::{Activation, Cause, End, Plan, Shortfall, State, Target};
use super::record::{Missed, Presence, Record, RuleId};
use super::table::{Entry, Version};
use super::{Controller, Effect, facts};
use raftq_common::number::to_u16;
use raftq_common::time::Nanos;
use raftq_core::engine::Edge;
use raftq_core::engine::counters::{Counters, RuleCounts, RuleTally};
use raftq_core::rules::table::{OpenSides, Rule};
use raftq_results::event::Happened;
use raftq_results::facts::Fact;
use raftq_results::gap::{Gap, Missing};
use std::collections::HashMap;
use std::sync::Arc;

impl Controller {
    /// A rule has started or ended by its window or its event.
    pub(super) fn edge(&mut self, edge: Edge) {
        // On a fleet this may come before the report that its table is in force.
        self.steps.activated(edge);
        let i = usize::from(edge.rule);
        let Some(&Entry { id, .. }) = self.tables.in_force.entries.get(i) else { return };
        if edge.by_adoption || self.table_in_force().rules[i].is_breakpoint() {
            return;
        }
        if !edge.active {
            self.count(id, edge.counts);
            self.ended_in_engine(id, edge.at, End::Completed);
        } else if self.records[id].in_engine().is_none() {
            self.began_in_engine(i, edge.at, edge.leaderless);
        }
    }

    /// The oldest table that was ordered is in force since `at`.
    pub(super) fn adopted(&mut self, at: Nanos, active: &[u16], counters: &Counters) {
        let Some(next) = self.tables.ordered.pop_front() else { return };
        let former = std::mem::replace(&mut self.tables.in_force, next);
        self.tables.adopted += 1;
        self.leave_table(&former, counters, at, active);
        let table = Arc::clone(self.table_in_force());
        for i in active.iter().copied().map(usize::from) {
            let (rule, id) = (&table.rules[i], self.tables.in_force.entries[i].id);
            if rule.is_breakpoint() {
                self.effects.push(Effect::Print(at, rule.name.clone()));
            } else if self.records[id].in_engine().is_none() {
                let follows = rule.sides.as_ref().is_some_and(OpenSides::follows);
                self.began_in_engine(i, at, follows && self.observed.leader.is_none());
            }
        }
        self.close_unborn(at);
        self.confirm_table(at);
    }

    /// Closes the activations that the new table does not continue.
    fn leave_table(&mut self, former: &Version, counters: &Counters, at: Nanos, active: &[u16]) {
        let table = Arc::clone(self.table_in_force());
        let places: HashMap<_, usize> =
            table.rules.iter().map(|rule| rule.continuity.id).zip(0..).collect();
        for ((old, rule), counts) in
            former.entries.iter().zip(&former.table.rules).zip(&counters.rules)
        {
            self.count(old.id, counts.tally());
            let Some(&i) = places.get(&rule.continuity.id) else {
                self.left_engine(old.id, at, counts);
                continue;
            };
            let new = self.tables.in_force.entries[i];
            let is_same =
                |it: &Activation| new.serial == old.serial || new.serial == Some(it.serial);
            let continues = new.id == old.id
                && active.binary_search(&to_u16(i)).is_ok()
                && table.rules[i].continuity.generation == rule.continuity.generation
                && self.records[old.id].in_engine().is_some_and(is_same);
            let is_edited = new.id == old.id && new.revision != old.revision;
            if continues {
                self.continued(i, rule, at, is_edited);
            } else {
                self.ended_in_engine(old.id, at, End::Overruled);
                self.records[new.id].totals.counts = counts.tally();
            }
            if is_edited {
                // The user may have corrected a rule that matched nothing.
                let record = &mut self.records[new.id];
                record.totals.has_acted = false;
                record.closed.retain(|it| it.shortfall() != Some(Shortfall::Idle));
            }
        }
    }

    /// An activation goes on in the new table, perhaps with other times or actions.
    fn continued(&mut self, i: usize, old: &Rule, at: Nanos, is_edited: bool) {
        let (table, entry) = (Arc::clone(self.table_in_force()), self.tables.in_force.entries[i]);
        let (rule, record) = (&table.rules[i], &mut self.records[entry.id]);
        let Some(&Activation { serial, began, .. }) = record.in_engine() else { return };
        if entry.serial.is_none() {
            let plan = match rule.on {
                Some(_) => event_plan(record, rule, began, -1),
                None => timed_plan(record, rule, at),
            };
            let own = &mut record.activation(serial).plan;
            (own.length, own.limit) = (plan.length, plan.limit);
        }
        if is_edited || rule.name != old.name {
            // Readers of the events know a rule by its name, and its links from its start.
            record.activation(serial).plan.is_partial |= is_edited;
            let ended = take_counts(record, serial, false);
            self.effects
                .push(Effect::Record(Happened::rule(at, &old.name, "ended").with(Some(ended))));
            self.record_begun(i, at);
        }
    }

    /// Closes the activations that ended before a table had made them active.
    fn close_unborn(&mut self, at: Nanos) {
        if !self.tables.are_adopted() {
            return;
        }
        for id in self.records.ids() {
            let record = &mut self.records[id];
            let is_over = |it: &Activation| it.end.is_some() || it.is_finite();
            for serial in
                record.serials(|it| !it.is_on_nodes() && it.since.is_none() && is_over(it))
            {
                record.close(serial, at, End::Completed);
            }
        }
    }

    fn began_in_engine(&mut self, i: usize, at: Nanos, is_leaderless: bool) {
        let (table, entry) = (Arc::clone(self.table_in_force()), self.tables.in_force.entries[i]);
        let (rule, record) = (&table.rules[i], &mut self.records[entry.id]);
        let serial = entry.serial.unwrap_or_else(|| {
            let (cause, plan) = match rule.on {
                Some(_) => (Cause::Event, event_plan(record, rule, at, 0)),
                None => (Cause::Schedule, timed_plan(record, rule, at)),
            };
            self.tables.is_outdated |= cause == Cause::Event && supersede(record, at);
            record.begin(Activation::new(at, record.packet_target(), cause, plan))
        });
        let Some(activation) = record.open.iter_mut().find(|it| it.serial == serial) else {
            return;
        };
        activation.since = Some(at);
        if activation.target == Target::Packets {
            activation.began = at;
        }
        if activation.state == State::Ordered {
            activation.state = State::Active;
        }
        let remark = if is_leaderless { "; no leader was seen yet" } else { "" };
        self.effects.push(Effect::Print(at, format!("rule \"{}\" active{remark}", rule.name)));
        self.record_begun(i, at);
    }

    fn record_begun(&mut self, i: usize, at: Nanos) {
        let table = &self.tables.in_force.table;
        let (rule, id) = (&table.rules[i], self.tables.in_force.entries[i].id);
        self.records[id].announced_as.clone_from(&rule.name);
        let happened =
            Happened::rule(at, &rule.name, "active").with(Some(facts::begun(table, rule)));
        self.effects.extend([Effect::Activated(i, at), Effect::Record(happened)]);
    }

    /// Closes the activation that was active in the engine, if there is one.
    pub(super) fn ended_in_engine(&mut self, id: RuleId, at: Nanos, why: End) {
        let record = &mut self.records[id];
        let Some(activation) = record.in_engine() else { return };
        let (serial, is_cut_short) = (activation.serial, why == End::RunOver);
        let (what, remark) = match why {
            End::RunOver => ("still active at the end", None),
            End::Removed => ("no longer in the rules", Some(" (no longer in the file)")),
            _ => ("ended", Some("")),
        };
        let why = if at >= activation.ends() { End::Completed } else { why };
        if activation.target == Target::Trigger {
            let has_fired = record.agenda.last_fault.is_some_and(|it| it >= activation.plan.start);
            // Until its phase ends, a further event may bring the faults that the rule still owes.
            let has_expired = at >= activation.plan.limit
                && record.starts_left(at) > 0
                && record.spec.on().is_some_and(|on| !on.fires);
            let has_acted = has_fired || (activation.cause == Cause::Event && !has_expired);
            record.activation(serial).has_acted = has_acted;
        }
        let (fact, name) = (take_counts(record, serial, is_cut_short), &record.announced_as);
        self.effects
            .extend(remark.map(|it| Effect::Print(at, format!("rule \"{name}\" ended{it}"))));
        self.effects.push(Effect::Record(Happened::rule(at, name, what).with(Some(fact))));
        record.totals.healed = record.totals.healed.max(Some(at));
        record.close(serial, at, why);
    }

    /// A new table no longer has this rule. Its counts are reported nowhere else.
    fn left_engine(&mut self, id: RuleId, at: Nanos, counts: &RuleCounts) {
        let is_replaced = self.records[id].presence == Presence::Replaced;
        self.ended_in_engine(id, at, if is_replaced { End::Overruled } else { End::Removed });
        let record = &mut self.records[id];
        record.totals.counts = RuleTally::default();
        let (RuleTally { matched, acted, leaked, .. }, name) = (counts.tally(), &record.spec.name);
        if let times @ 1.. = counts.activations.get() {
            let counts = format!("{matched} matched, {acted} acted, {leaked} leaked");
            let line = format!("rule \"{name}\" was active {times}x: {counts}");
            self.effects.push(Effect::Print(at, line));
        }
        if leaked > 0 {
            let cause = format!(
                "the cut `{name}`, which was removed from the file, leaked: packets of unknown \
                 senders passed it"
            );
            record.failures.push(Gap::new(Missing::Packets, cause, (0.0, at.as_secs_f64())));
        }
    }

    /// Reads the counters of the table in force.
    pub(super) fn read_counts(&mut self, counters: &Counters) {
        for (entry, counts) in self.tables.in_force.entries.iter().zip(&counters.rules) {
            count(&mut self.records[entry.id], counts.tally());
        }
    }

    fn count(&mut self, id: RuleId, tally: RuleTally) {
        count(&mut self.records[id], tally);
    }
}

/// Gives the active activation its share of the rule's counts.
fn count(record: &mut Record, tally: RuleTally) {
    let counts = tally.since(record.totals.counts);
    record.totals.crossed = record.totals.crossed.max(tally.crossed);
    // On a fleet, a short activation may be over on one host before it is known of all.
    record.totals.has_acted |= counts.acted > 0 && !record.spec.is_triggered();
    if let Some(&Activation { serial, .. }) = record.in_engine() {
        record.activation(serial).counts = counts;
    }
}

/// Moves the counts of an activation into the totals of its rule, and returns them as a fact.
fn take_counts(record: &mut Record, serial: u32, cut_short: bool) -> Fact {
    let has_chance = record.spec.rule.as_ref().is_some_and(Rule::is_random);
    let activation = record.activation(serial);
    let RuleTally { matched, acted, leaked, .. } = activation.counts;
    if activation.target == Target::Packets {
        activation.has_acted |= acted > 0 || (has_chance && matched > 0);
    }
    let totals = &mut record.totals.counts;
    totals.matched += matched;
    totals.acted += acted;
    totals.leaked += leaked;
    Fact::Ended { matched, acted, leaked, cut_short }
}

/// The plan of the period in which the engine is at `at`. Moves the rule's agenda behind it.
fn timed_plan(record: &mut Record, rule: &Rule, at: Nanos) -> Plan {
    let Some(period) = rule.window.covering(at) else { return Plan::new(at, None) };
    let is_partial = record.has_switched_starts && period.start <= record.listed_at;
    let next = record.agenda.next.filter(|next| next.number <= period.number);
    if let Some(next) = next.filter(|_| rule.window == record.window()) {
        let missed = (period.number - next.number).saturating_sub(record.agenda.is_partial.into());
        record.miss(missed, next.start, Missed::Starved);
        record.set_next(record.covering(period.end));
    }
    Plan { ready: at, limit: period.end, is_partial, ..Plan::new(period.start, None) }
}

/// The plan of the next activation by an event, or with `offset` of an earlier one.
fn event_plan(record: &Record, rule: &Rule, at: Nanos, offset: i64) -> Plan {
    let number = i64::from(record.agenda.started) + record.agenda.event_offset + offset;
    let longer = rule.window.longer(u64::try_from(number).unwrap_or_default());
    let length = rule.on.and_then(|on| on.lasts).map(|lasts| lasts + longer);
    Plan { limit: rule.window.until, ..Plan::new(at, length) }
}

/// An event starts an activation at `at`. Records it if that has ended the previous one. Returns
/// whether the engine has to allow one more event, since the previous one has triggered no fault.
fn supersede(record: &mut Record, at: Nanos) -> bool {
    let is_unlimited = record.spec.is_unlimited();
    let previous = record.closed.last_mut().filter(|it| it.end == Some((at, End::Completed)));
    let Some(previous) = previous.filter(|it| !it.is_on_nodes()) else { return false };
    previous.end = Some((at, End::Superseded));
    previous.is_counted &= !is_unlimited;
    let is_unused = previous.target == Target::Trigger && previous.counts.acted == 0;
    record.agenda.event_offset += i64::from(is_unused);
    is_unused && !is_unlimited
}
