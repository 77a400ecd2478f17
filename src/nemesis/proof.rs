//! Each fault has to act, at about its time, and for about as long as its rule says.

use super::activation::{State, Target};
use super::{FaultState, Nemesis};
use crate::results::obligations::Declared;
use crate::rules::Table;
use crate::rules::table::ProcessAction::{Crash, Kill, Pause, Stop};
use crate::time::Nanos;

/// Two faults that end within this time end together.
const TOGETHER: Nanos = Nanos::from_millis(100);

/// The faults from the `first` on that have to be done. One of a packet or a step is declared when
/// it begins: until then its rule or its step is the obligation.
pub(super) fn declared(table: &Table, first: usize) -> impl Iterator<Item = Declared> {
    let faults = table.faults.iter().enumerate().skip(first).filter(|(i, _)| {
        let FaultState { by_packet, of_step, is_waived, .. } = FaultState::new(table, *i);
        !(by_packet || of_step || is_waived)
    });
    faults.map(|(_, fault)| Declared::Fault(fault.name.clone()))
}

impl Nemesis<'_> {
    /// The rules that [`Nemesis::work`] has started come into force at `t`, and last from then.
    pub fn bound_at(&mut self, t: Nanos) {
        for i in std::mem::take(&mut self.bound) {
            let (rule, what) = (&self.rules.file().rules[i], Target::Rule(i));
            if !rule.optional {
                self.obligations.declare(Declared::Fault(rule.name.clone()));
            }
            self.check_window(t, what);
            self.observe(what, Ok(()));
            self.rules.in_force(t, what);
        }
    }

    /// The jobs of a fault are about to be ordered.
    pub(super) fn began(&mut self, t: Nanos, i: usize, has_no_nodes: bool) {
        if !self.states[i].is_waived {
            self.obligations.declare(Declared::Fault(self.fault(i).name.clone()));
        }
        if has_no_nodes {
            self.observe(Target::Fault(i), Err("had no nodes".into()));
        }
        self.check_window(t, Target::Fault(i));
    }

    /// Records it if `what` takes effect at `t`, when it should be over.
    pub(super) fn check_window(&mut self, t: Nanos, what: Target) {
        if let Some(late) = self.rules.schedule().missed_by(what, t) {
            let why = format!("missed its window: it began {:.1} s late", late.as_secs_f64());
            self.observe(what, Err(why));
        }
    }

    /// Records the other faults that end early, because fault `i` is undone on these nodes at `t`.
    pub(super) fn note_overlaps(&mut self, t: Nanos, i: usize, nodes: &[usize]) {
        for other in 0..self.states.len() {
            let is_undone = matches!(
                (self.fault(i).action, self.fault(other).action),
                (Pause, Pause) | (Kill | Crash | Stop, Kill | Crash | Stop)
            );
            let ends = self.rules.schedule().ends(Target::Fault(other));
            if let Some(&node) = nodes.iter().find(|it| self.states[other].victims.contains(it))
                && is_undone
                && ends.is_none_or(|ends| ends > t + TOGETHER)
            {
                let (node, by) = (&self.names[node], &self.fault(i).name);
                let why = format!("ended early on {node}, with `{by}`, which overlaps it");
                self.observe(Target::Fault(other), Err(why));
            }
        }
    }

    /// Records what began so late that the end of the run at `t` cuts it short.
    pub(super) fn note_cut_short(&mut self, t: Nanos) {
        for i in 0..self.file().faults.len() {
            if self.is_being_done(i) {
                self.rules.in_force(t, Target::Fault(i));
            }
        }
        for (what, had, length) in self.rules.schedule().cut_short(t) {
            let [had, length] = [had, length].map(Nanos::as_secs_f64);
            let why =
                format!("was in force for {had:.1} s of its {length:.1} s when the run ended");
            self.observe(what, Err(why));
        }
    }

    /// Turns what is open at the end of the run into gaps.
    pub(super) fn close_obligations(&mut self, t: Nanos) {
        for i in 0..self.file().faults.len() {
            let (what, is_ordered) = (Target::Fault(i), self.states[i].awaits_isolation);
            if is_ordered {
                self.began(t, i, false);
            }
            if !is_ordered && self.rules.schedule().has_started(what) {
                continue;
            }
            let why = if self.rules.waiting().contains(&what) {
                "no leader was known"
            } else if self.rules.is_off(what) {
                "it was switched off"
            } else if !is_ordered && self.fault(i).window.by_switch() {
                "it was not switched on"
            } else if is_ordered || self.rules.state_while_inactive(what) == State::Waiting {
                "its time did not come"
            } else {
                "its time, which counts from the start of raftq, passed before it was loaded or on"
            };
            // The rules that these have replaced may have had the same fault.
            let was_done = !is_ordered && self.states[i].has_acted;
            self.observe(what, was_done.then_some(()).ok_or(format!("was never done: {why}")));
        }
        self.failures
            .extend(std::mem::take(&mut self.obligations).into_gaps((0.0, t.as_secs_f64())));
    }

    /// An error is the rest of a sentence that begins with the name.
    pub(super) fn observe(&mut self, what: Target, seen: Result<(), String>) {
        let name = self.rules.name(what);
        let seen = seen.map_err(|why| format!("`{name}` {why}"));
        self.obligations.observe(&Declared::Fault(name.to_owned()), seen);
    }
}
