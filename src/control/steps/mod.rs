//! Takes the steps of a table, one after the other.
//!
//! All steps up to the next one that waits change one table, so they come into force with the same
//! packet. `waits.rs` has what they wait for, and `acted.rs` whether they had an effect.

mod acted;
mod waits;

use super::active_rules::ActiveRules;
use super::context::Context;
use crate::nemesis::activation::{Start, binding};
use crate::nemesis::{Happened, Hosted, Nemesis};
use crate::packet::NodeId;
use crate::results::gap::Missing;
use crate::rules::Table;
use crate::rules::table::steps::{Act, Bindings, Step, Wait};
use crate::rules::table::{NodeBits, ProcessAction, ResolvedSides};
use crate::time::Nanos;
use raftq_common::Error;
use std::any::Any;
use std::sync::Arc;
use waits::Waiting;

/// The state of the steps.
#[derive(Default)]
pub(super) struct Sequence {
    /// The index of the next step.
    next: usize,
    waiting: Option<Waiting>,
    /// The nodes of each name.
    named: Vec<NodeBits>,
    /// The last leader that was known, and the node of the last event.
    leader: Option<NodeId>,
    event_node: Option<NodeId>,
    /// The steps whose rules and faults are in force.
    open: Vec<usize>,
    /// Faults that are to be undone as soon as they are done.
    ending: Vec<usize>,
    /// The clients wait as long as this exists.
    load_pause: Option<Box<dyn Any>>,
    /// Whether a removal was requested since the last `heal`.
    has_removed: bool,
    /// The steps that had no nodes.
    left_out: Vec<usize>,
    /// Whether the remaining steps are left out.
    is_stopped: bool,
    is_done: bool,
}

impl Sequence {
    pub(super) fn new(table: &Table, hosted: Option<&Hosted>) -> Result<Self, Error> {
        waits::check(table, hosted)?;
        let named = vec![0; table.steps.names.len()];
        Ok(Self { named, is_done: table.steps.is_empty(), ..Self::default() })
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }

    /// Whether the run should end at once, since it has something to judge.
    pub(super) fn has_stopped(&self) -> bool {
        self.is_done && self.is_stopped
    }

    /// When to look again, on the rules' clock.
    pub(super) fn poll_at(&self, t: Nanos) -> Option<Nanos> {
        let (soon, waiting) = (t + waits::POLL, self.waiting.as_ref());
        let next = waiting.map_or(soon, |it| it.poll_at(t));
        (!self.is_done).then(|| if self.ending.is_empty() { next } else { next.min(soon) })
    }

    /// The share of the steps that was taken.
    pub(super) fn share(&self, table: &Table) -> Option<f64> {
        (!table.steps.is_empty()).then(|| self.next as f64 / table.steps.all.len() as f64)
    }

    /// An event has happened at this node.
    pub(super) fn event_at(&mut self, node: NodeId) {
        self.event_node = Some(node);
    }

    /// Takes all steps that are due.
    pub(super) fn take_steps(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
    ) -> Result<(), Error> {
        let Some(t) = cx.t_if_started().filter(|_| !self.is_done) else { return Ok(()) };
        let file = Arc::clone(rules.nemesis.file());
        self.ending.retain(|fault| !rules.nemesis.end_fault(t, *fault));
        self.leader = rules.nemesis.leader().map(|leader| leader.node).or(self.leader);
        while self.has_waited(cx, rules, t, &file) {
            let Some(step) = file.steps.all.get(self.next).filter(|_| !self.is_stopped) else {
                self.finish(cx, rules, t, &file);
                break;
            };
            if step.needs_leader() && self.leader.is_none() {
                if t > super::WAITING_MAX {
                    self.stop(cx, "no leader is known");
                }
                break;
            }
            // A request would otherwise overtake the cut that it is meant to meet.
            if matches!(step.act, Some(Act::Fault { via: Some(_), .. })) && !rules.is_in_force() {
                break;
            }
            self.begin_next(cx, &mut rules.nemesis, t, &file);
        }
        // A node is isolated before packets are judged again.
        rules.send_orders(cx)?;
        if rules.nemesis.rules().is_changed() {
            rules.apply(cx)?;
        }
        Ok(())
    }

    /// Leaves out the remaining steps. Unless something is violated, the run is undecided then.
    pub(super) fn stop(&mut self, cx: &mut Context<'_>, why: &str) {
        if self.is_done || std::mem::replace(&mut self.is_stopped, true) {
            return;
        }
        let (t, steps) = (cx.t(), &cx.attached.table.steps.all);
        let name = steps[self.next.saturating_sub(1)].name.clone();
        cx.add_gap(t, Missing::Steps, &format!("the steps were ended at `{name}`: {why}"));
        cx.report(&Happened::rule(t, &name, &format!("the steps end here: {why}")));
    }

    fn finish(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        t: Nanos,
        file: &Table,
    ) {
        for step in self.open.clone() {
            self.end_step(cx, &mut rules.nemesis, t, step, file);
        }
        if std::mem::take(&mut self.has_removed) {
            self.waiting = Some(Waiting::for_healing(t));
        } else if self.ending.is_empty() && rules.is_in_force() {
            // On a fleet, the counters are complete only once the last table is in force.
            self.is_done = true;
            rules.steps_are_done();
        }
    }

    fn begin_next(
        &mut self,
        cx: &mut Context<'_>,
        nemesis: &mut Nemesis<'_>,
        t: Nanos,
        file: &Table,
    ) {
        let (index, step) = (self.next, &file.steps.all[self.next]);
        self.next += 1;
        step.ends.iter().for_each(|ended| self.end_step(cx, nemesis, t, *ended, file));
        let mut taken = 0;
        for (number, (name, who)) in (1..).zip(&step.names) {
            let nodes = who.bits(&self.bindings(step, number, file), taken);
            (self.named[*name], taken) = (nodes, taken | nodes);
            let what = format!("`{}` is {}", file.steps.names[*name], names(file, nodes));
            cx.report(&Happened::rule(t, &step.name, &what));
        }
        if !self.act(cx, nemesis, t, step, file) {
            self.left_out.push(index);
            if step.wait == Some(Wait::Commit { is_expected: true }) {
                let cause = format!("`{}` had no nodes, so its `expect` was not judged", step.name);
                cx.add_gap(t, Missing::Fault, &cause);
            }
            return cx.report(&Happened::rule(t, &step.name, "left out: it has no nodes now"));
        }
        self.open.extend(step.act.as_ref().map(|_| index));
        self.has_removed &= step.wait != Some(Wait::Healed);
        self.begin_waiting(nemesis, t, index, file);
    }

    /// Returns false if there is nothing to act on.
    fn act(
        &mut self,
        cx: &mut Context<'_>,
        nemesis: &mut Nemesis<'_>,
        t: Nanos,
        step: &Step,
        file: &Table,
    ) -> bool {
        let bindings = self.bindings(step, 0, file);
        match &step.act {
            None => true,
            Some(Act::Rule(rule, sides)) => {
                let links = sides.links(&bindings);
                let has_links = !links.is_empty();
                if has_links {
                    nemesis.begin_rule(t, *rule, Start::StepOnLinks(links));
                }
                has_links
            }
            Some(Act::Fault { fault, nodes, via }) => {
                let (nodes, via) =
                    (nodes.bits(&bindings, 0), via.as_ref().map(|it| it.bits(&bindings, 0)));
                let nodes = if via == Some(0) { 0 } else { nodes };
                let via = via.map(|bits| bits.trailing_zeros() as usize);
                let removes = file.faults[*fault].action == ProcessAction::Remove;
                self.has_removed |= removes && via.is_some();
                nemesis.begin_fault(t, *fault, nodes, via) != 0
            }
            Some(Act::PauseLoad) => {
                self.load_pause = cx.judge().map(|judge| judge.pause_load());
                cx.report(&Happened::rule(t, &step.name, "the clients wait"));
                true
            }
        }
    }

    /// Ends the rule or the fault of a step, if it is in force.
    fn end_step(
        &mut self,
        cx: &mut Context<'_>,
        nemesis: &mut Nemesis<'_>,
        t: Nanos,
        index: usize,
        file: &Table,
    ) {
        let Some(at) = self.open.iter().position(|open| *open == index) else { return };
        self.open.remove(at);
        let step = &file.steps.all[index];
        match step.act {
            Some(Act::Rule(rule, _)) => nemesis.end_rule(rule),
            Some(Act::Fault { fault, .. }) if !nemesis.end_fault(t, fault) => {
                self.ending.push(fault);
            }
            Some(Act::PauseLoad) => {
                let is_paused = self.open.iter().any(|i| file.steps.all[*i].pauses_load());
                if self.load_pause.take_if(|_| !is_paused).is_some() {
                    cx.report(&Happened::rule(t, &step.name, "the clients go on"));
                }
            }
            _ => {}
        }
    }

    /// What words and names mean now. Each `part` of a step draws other nodes.
    fn bindings(&self, step: &Step, part: u64, file: &Table) -> Bindings<'_> {
        let (leader, choice) = (self.leader, binding::choice(&step.name, file.seed, part));
        let roles = ResolvedSides { leader, current: leader, candidate: None, choice };
        Bindings { roles, named: &self.named, nodes: file.nodes.len() }
    }
}

fn names(table: &Table, nodes: NodeBits) -> String {
    if nodes == 0 { "no node".into() } else { table.names(nodes).join(", ") }
}
