//! Whether the steps have acted: each in at least one round, unless it is optional.

use super::Sequence;
use crate::control::context::Context;
use crate::results::gap::{Gap, Missing};
use crate::results::obligations::{Declared, Obligations};
use crate::rules::table::steps::{Act, Step, Wait};
use std::collections::HashSet;

impl Sequence {
    /// Records a gap for each step that had to act, and did not.
    pub(in crate::control) fn judge(&self, cx: &mut Context<'_>) {
        // Steps that were ended early have their gap. The controller of a fleet has all counts.
        if self.is_stopped || cx.run.controller.is_some() {
            return;
        }
        let (steps, span) = (&cx.attached.table.steps.all, (0.0, cx.t().as_secs_f64()));
        let declared = |step: &Step| step.required_as.clone().map(Declared::Rule);
        let mut all: Obligations = steps.iter().filter_map(declared).collect();
        let acting =
            steps.iter().enumerate().filter(|(_, step)| step.act.is_some() && !step.pauses_load());
        let seen: Vec<_> = acting.map(|(i, step)| (step, self.has_acted(cx, i, step))).collect();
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
        if self.is_done && acted.is_empty() && !seen.is_empty() {
            gaps = vec![Gap::new(Missing::Fault, "no step has acted on a packet or a node", span)];
        }
        cx.add_gaps(gaps);
    }

    fn has_acted(&self, cx: &Context<'_>, index: usize, step: &Step) -> Result<(), String> {
        let is_left_out = self.left_out.contains(&index);
        let why = match step.act {
            _ if index >= self.next => "was not reached",
            // That has a gap of its own, which no key waives.
            _ if is_left_out && step.wait == Some(Wait::Commit { is_expected: true }) => {
                return Ok(());
            }
            _ if is_left_out => "was left out, as it had no nodes",
            Some(Act::Rule(rule, _)) if cx.attached.counters.rules[rule].acted.get() == 0 => {
                "acted on no packet"
            }
            // The nemesis reports a fault that has failed.
            _ => return Ok(()),
        };
        Err(format!("the step `{}` {why}", step.name))
    }
}
