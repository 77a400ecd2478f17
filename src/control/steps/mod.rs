//! Takes the steps of a table, one after the other.
//!
//! All steps up to the next one that waits change one table, so they come into force with the same
//! packet. `waits.rs` has what they wait for, and `acted.rs` whether they had an effect.

mod acted;
mod waits;

use super::Control;
use super::switching::TableCause;
use crate::nemesis::{Happened, Hosted, binding};
use crate::packet::NodeId;
use crate::results::gap::{Gap, Missing};
use crate::rules::Table;
use crate::rules::table::steps::{Act, Cast, Step, Wait};
use crate::rules::table::{NodeBits, ProcessAction, ResolvedSides, Window};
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
    pub(super) turned: Option<NodeId>,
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
    /// The rules that are to come into force.
    changed: Option<Table>,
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
}

impl Control<'_> {
    /// Takes all steps that are due.
    pub(super) fn take_steps(&mut self) -> Result<(), Error> {
        let (t, file) = (self.t(), Arc::clone(self.tables.switches.file()));
        if self.sequence.is_done || t == Nanos::ZERO || self.attached.start == Nanos::ZERO {
            return Ok(());
        }
        let (sequence, disturb) = (&mut self.sequence, &mut self.disturb);
        sequence.ending.retain(|fault| !disturb.finish(t, *fault));
        sequence.leader = disturb.leads().map(|(node, _)| node).or(sequence.leader);
        while self.has_waited(t, &file) {
            let next = file.steps.all.get(self.sequence.next);
            let Some(step) = next.filter(|_| !self.sequence.is_stopped) else {
                self.finish_steps(t, &file);
                break;
            };
            if step.needs_leader() && self.sequence.leader.is_none() {
                if t > super::WAITING_MAX {
                    self.stop_steps("no leader is known");
                }
                break;
            }
            // A request would otherwise overtake the cut that it is meant to meet.
            if matches!(step.act, Some(Act::Fault { via: Some(_), .. })) && !self.is_in_force() {
                break;
            }
            self.sequence.next += 1;
            self.begin_step(t, self.sequence.next - 1, &file);
        }
        // A node is silent before packets are judged again.
        for order in self.disturb.orders() {
            self.attached.order(order)?;
        }
        let Some(table) = self.sequence.changed.take() else { return Ok(()) };
        self.tables.switches.replace(Arc::new(table));
        self.order_table(TableCause::Bound)
    }

    /// Whether the rules and faults of all steps so far apply to packets.
    fn is_in_force(&self) -> bool {
        self.sequence.changed.is_none()
            && self.tables.pending.is_empty()
            && !self.disturb.awaits_silence()
            && !self.disturb.awaits_host()
    }

    /// Leaves out the remaining steps. Unless something is violated, the run is undecided then.
    pub(super) fn stop_steps(&mut self, why: &str) {
        if self.sequence.is_done || std::mem::replace(&mut self.sequence.is_stopped, true) {
            return;
        }
        let (t, steps) = (self.t(), &self.attached.table.steps.all);
        let name = steps[self.sequence.next.saturating_sub(1)].name.clone();
        let cause = format!("the steps were ended at `{name}`: {why}");
        self.end.gaps.push(Gap::new(Missing::Steps, &cause, (t.as_secs_f64(), t.as_secs_f64())));
        self.note_step(t, &name, format!("the steps end here: {why}"));
    }

    fn finish_steps(&mut self, t: Nanos, file: &Table) {
        for step in self.sequence.open.clone() {
            self.end_step(t, step, file);
        }
        if std::mem::take(&mut self.sequence.has_removed) {
            self.sequence.waiting = Some(Waiting::for_healing(t));
        } else {
            // On a fleet, the counters are complete only once the last table is in force.
            self.sequence.is_done = self.sequence.ending.is_empty() && self.is_in_force();
        }
    }

    fn begin_step(&mut self, t: Nanos, index: usize, file: &Table) {
        let step = &file.steps.all[index];
        step.ends.iter().for_each(|ended| self.end_step(t, *ended, file));
        let mut taken = 0;
        for (number, (name, who)) in (1..).zip(&step.names) {
            let nodes = who.bits(&self.cast(step, number, file), taken);
            (self.sequence.named[*name], taken) = (nodes, taken | nodes);
            let what = format!("`{}` is {}", file.steps.names[*name], names(file, nodes));
            self.note_step(t, &step.name, what);
        }
        let acts = step.act.as_ref().is_none_or(|act| self.act(t, step, act, file));
        if !acts {
            self.sequence.left_out.push(index);
            if step.wait == Some(Wait::Commit { is_expected: true }) {
                let cause = format!("`{}` had no nodes, so its `expect` was not judged", step.name);
                self.end.gaps.push(Gap::new(
                    Missing::Fault,
                    cause,
                    (t.as_secs_f64(), t.as_secs_f64()),
                ));
            }
            return self.note_step(t, &step.name, "left out: it has no nodes now".into());
        }
        self.sequence.open.extend(step.act.as_ref().map(|_| index));
        self.sequence.has_removed &= step.wait != Some(Wait::Healed);
        self.begin_waiting(t, index, file);
    }

    /// Returns false if there is nothing to act on.
    fn act(&mut self, t: Nanos, step: &Step, act: &Act, file: &Table) -> bool {
        let cast = self.cast(step, 0, file);
        match act {
            Act::Rule(rule, sides) => {
                let links = sides.links(&cast);
                let has_links = !links.is_empty();
                if has_links {
                    let rule = &mut self.table_of_steps(file).rules[*rule];
                    (rule.links, rule.window) = (links, Window::ALWAYS);
                }
                has_links
            }
            Act::Fault { fault, nodes, via } => {
                let (nodes, via) = (nodes.bits(&cast, 0), via.as_ref().map(|it| it.bits(&cast, 0)));
                let nodes = if via == Some(0) { 0 } else { nodes };
                let via = via.map(|bits| bits.trailing_zeros() as usize);
                let removes = file.faults[*fault].action == ProcessAction::Remove;
                self.sequence.has_removed |= removes && via.is_some();
                self.disturb.begin(t, *fault, nodes, via) != 0
            }
            Act::PauseLoad => {
                let judge = self.run.host.as_ref().and_then(|hosted| hosted.host.judge());
                self.sequence.load_pause = judge.map(|judge| judge.pause_load());
                self.note_step(t, &step.name, "the clients wait".into());
                true
            }
        }
    }

    /// Ends the rule or the fault of a step, if it is in force.
    fn end_step(&mut self, t: Nanos, index: usize, file: &Table) {
        let Some(at) = self.sequence.open.iter().position(|open| *open == index) else { return };
        self.sequence.open.remove(at);
        match file.steps.all[index].act {
            Some(Act::Rule(rule, _)) => {
                self.table_of_steps(file).rules[rule].window = Window::NEVER;
            }
            Some(Act::Fault { fault, .. }) if !self.disturb.finish(t, fault) => {
                self.sequence.ending.push(fault);
            }
            Some(Act::PauseLoad) => {
                let is_paused = self.sequence.open.iter().any(|i| file.steps.all[*i].pauses_load());
                if self.sequence.load_pause.take_if(|_| !is_paused).is_some() {
                    self.note_step(t, &file.steps.all[index].name, "the clients go on".into());
                }
            }
            _ => {}
        }
    }

    fn table_of_steps(&mut self, file: &Table) -> &mut Table {
        self.sequence.changed.get_or_insert_with(|| file.clone())
    }

    /// What words and names mean now. Each `part` of a step draws other nodes.
    fn cast(&self, step: &Step, part: u64, file: &Table) -> Cast<'_> {
        let (leader, choice) = (self.sequence.leader, binding::choice(&step.name, file.seed, part));
        let roles = ResolvedSides { leader, current: leader, candidate: None, choice };
        Cast { roles, named: &self.sequence.named, nodes: file.nodes.len() }
    }

    fn note_step(&mut self, t: Nanos, step: &str, what: String) {
        self.report_step(&Happened { what, ..Happened::rule(t, step, "") });
    }

    fn report_step(&mut self, happened: &Happened) {
        self.status.say(&format!("{:8.3}s  {happened}", happened.t.as_secs_f64()));
        self.announce(happened);
    }
}

fn names(table: &Table, nodes: NodeBits) -> String {
    if nodes == 0 { "no node".into() } else { table.names(nodes).join(", ") }
}
