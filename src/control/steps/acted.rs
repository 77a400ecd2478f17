//! Whether the steps have acted: each in at least one round, unless it is optional.

use super::super::Control;
use crate::results::gap::{Gap, Missing};
use crate::results::obligations::{Declared, Obligations};
use crate::rules::table::steps::{Act, Step, Wait};
use std::collections::HashSet;

impl Control<'_> {
    /// Records a gap for each step that had to act, and did not.
    pub(in crate::control) fn judge_steps(&mut self) {
        // Steps that were ended early have their gap. The controller of a fleet has all counts.
        if self.sequence.is_stopped || self.run.controller.is_some() {
            return;
        }
        let (steps, span) = (&self.attached.table.steps.all, (0.0, self.t().as_secs_f64()));
        let declared = |step: &Step| step.required_as.clone().map(Declared::Rule);
        let mut all: Obligations = steps.iter().filter_map(declared).collect();
        let acting =
            steps.iter().enumerate().filter(|(_, step)| step.act.is_some() && !step.pauses_load());
        let seen: Vec<_> = acting.map(|(i, step)| (step, self.has_acted(i, step))).collect();
        let acted: HashSet<_> =
            seen.iter().filter(|(_, seen)| seen.is_ok()).map(|(step, _)| declared(step)).collect();
        for (step, seen) in &seen {
            let declared = declared(step);
            let seen = if acted.contains(&declared) { Ok(()) } else { seen.clone() };
            if let Some(declared) = declared {
                all.observe(&declared, seen);
            }
        }
        let mut gaps = all.into_gaps(span);
        if self.sequence.is_done && acted.is_empty() && !seen.is_empty() {
            gaps = vec![Gap::new(Missing::Fault, "no step has acted on a packet or a node", span)];
        }
        self.record_open(gaps);
    }

    fn has_acted(&self, index: usize, step: &Step) -> Result<(), String> {
        let is_left_out = self.sequence.left_out.contains(&index);
        let why = match step.act {
            _ if index >= self.sequence.next => "was not reached",
            // That has a gap of its own, which no key waives.
            _ if is_left_out && step.wait == Some(Wait::Commit { is_expected: true }) => {
                return Ok(());
            }
            _ if is_left_out => "was left out, as it had no nodes",
            Some(Act::Rule(rule, _)) if self.attached.counters.rules[rule].acted.get() == 0 => {
                "acted on no packet"
            }
            // The nemesis reports a fault that has failed.
            _ => return Ok(()),
        };
        Err(format!("the step `{}` {why}", step.name))
    }
}
