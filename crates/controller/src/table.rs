//! The table for the engine, as a function of the records, and the tables on their way there.
//!
//! The engine knows no switches, steps or loads. A rule that follows its file keeps its window and
//! its event. An activation that the controller starts is a window of its own, and any other rule
//! is never active.

use super::activation::Activation;
use super::record::{Presence, Record, Records, RuleId};
use super::{Controller, Effect};
use raftq_common::time::Nanos;
use raftq_core::rules::table::binding::Draws;
use raftq_core::rules::table::{Action, Fault, On, OpenSet, OpenSides, Rule, Window};
use raftq_core::rules::{RandomGroups, Table};
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) struct Tables {
    pub(super) in_force: Version,
    pub(super) ordered: VecDeque<Version>,
    /// How many were adopted after the first.
    pub(super) adopted: u64,
    /// Whether the records have changed since the last one was made.
    pub(super) is_outdated: bool,
    /// How many groups had their nodes by then.
    drawn: usize,
}

/// A table, and where each of its rules comes from.
pub(super) struct Version {
    pub(super) table: Arc<Table>,
    pub(super) entries: Vec<Entry>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) id: RuleId,
    /// The activation that the controller has placed there.
    pub(super) serial: Option<u32>,
    pub(super) revision: u32,
}

impl Tables {
    pub(super) fn new(file: &Table, records: &Records) -> Self {
        let in_force = build(file, records, &Draws::default());
        Self { in_force, ordered: VecDeque::new(), adopted: 0, is_outdated: false, drawn: 0 }
    }

    /// Whether the table in force is that of the records.
    pub(super) fn are_adopted(&self) -> bool {
        !self.is_outdated && self.ordered.is_empty()
    }

    /// The value of `adopted` from which the present records are in force.
    pub(super) fn current(&self) -> u64 {
        self.adopted + self.ordered.len() as u64 + u64::from(self.is_outdated)
    }
}

impl Controller {
    /// The table that the engine has adopted last.
    #[must_use]
    pub fn table_in_force(&self) -> &Arc<Table> {
        &self.tables.in_force.table
    }

    /// The random groups of the last file, with which further rules have to be compiled.
    #[must_use]
    pub fn random_groups(&self) -> &RandomGroups {
        &self.file.random_groups
    }

    /// Orders another table, if the records have changed.
    pub(super) fn send_table(&mut self) {
        // The engine binds the rules that have an event, so it needs the nodes of their groups.
        if std::mem::replace(&mut self.tables.drawn, self.draws.count()) != self.draws.count() {
            self.tables.is_outdated |= self.records.visible().any(|rule| rule.spec.on().is_some());
        }
        if std::mem::take(&mut self.tables.is_outdated) {
            let version = build(&self.file, &self.records, &self.draws);
            self.effects.push(Effect::Adopt(Arc::clone(&version.table)));
            self.tables.ordered.push_back(version);
        }
    }
}

pub(super) fn without_rules(table: &Table) -> Table {
    let (rules, faults, patterns, stated_starts) = Default::default();
    Table { rules, faults, patterns, stated_starts, ..table.clone() }
}

fn build(file: &Table, records: &Records, draws: &Draws) -> Version {
    let (mut table, mut entries) = (file.clone(), Vec::new());
    for &id in &records.listed {
        let record = &records[id];
        let Some(mut rule) = rule_of(record, file) else { continue };
        if let Some(OpenSides { from, to, node, .. }) = &mut rule.sides {
            for set in [from, to, node] {
                draws.fill_in(set);
            }
        }
        let pattern = record.spec.pattern.as_ref().filter(|_| record.presence == Presence::Listed);
        rule.filter.narrow.pattern = pattern.and_then(|pattern| {
            if !table.patterns.contains(pattern) {
                table.patterns.push(pattern.clone());
            }
            (0..).zip(&table.patterns).find(|(_, known)| *known == pattern).map(|(i, _)| i)
        });
        table.rules.push(rule);
        let serial = record.placed().map(|it| it.serial);
        entries.push(Entry { id, serial, revision: record.revision });
    }
    let fault =
        |id: &RuleId| Fault { name: records[*id].name().into(), ..records[*id].fault().clone() };
    table.faults = records.slots.iter().map(fault).collect();
    Version { table: Arc::new(table), entries }
}

fn rule_of(record: &Record, file: &Table) -> Option<Rule> {
    let mut rule = record.spec.rule.clone()?;
    rule.name.clone_from(&record.spec.name);
    rule.continuity = record.continuity;
    if let Some(activation) = record.placed() {
        place(&mut rule, activation, file);
    } else if !record.follows_file() || !record.spec.is_started_by_engine() {
        (rule.window, rule.on) = (Window::NEVER, None);
    } else if let Some(On { times: Some(times), .. }) = &mut rule.on {
        let left = i64::from(*times) + record.agenda.event_offset;
        *times = u32::try_from(left.max(0)).unwrap_or(u32::MAX);
    }
    for action in &mut rule.actions {
        if let Action::Trigger(trigger) = action {
            trigger.fault = record.slot;
        }
    }
    Some(rule)
}

/// Gives a rule the window and the links of one activation.
fn place(rule: &mut Rule, activation: &Activation, file: &Table) {
    let Activation { plan, serial, began, since, .. } = *activation;
    (rule.on, rule.continuity.skips_until) = (None, Nanos::ZERO);
    if since.is_none() && plan.length.is_some() {
        rule.continuity.starts_on_adoption = Some(serial);
        rule.window = Window { at: began, lasts: plan.length, until: plan.limit, ..Window::ALWAYS };
    } else {
        rule.window = Window { until: activation.ends().min(plan.limit), ..Window::ALWAYS };
    }
    let Some(binding) = &activation.binding else { return };
    if let Some(bound) = &binding.bound {
        bound.apply_to(rule);
        rule.sides.take_if(|sides| !sides.follows());
    }
    if binding.sides.is_some() {
        rule.sides.clone_from(&binding.sides);
    }
    if let Some(event) = binding.event {
        let named = (0..file.members().len()).fold(0, |all, node| all | 1 << node);
        let all = OpenSet { named, ..OpenSet::default() };
        rule.sides = Some(OpenSides { from: all.clone(), to: all, ..OpenSides::default() });
        rule.on = Some(On { event, after: Nanos::ZERO, lasts: None, times: Some(1), fires: false });
    }
}
