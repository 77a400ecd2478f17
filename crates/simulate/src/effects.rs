//! Runs the controller over recorded packets. The leader is known from the messages up to that
//! time, and a job is done at once.

use super::{Simulation, SimulationOutput, ZERO, announce, shares};
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_controller::job::Success;
use raftq_controller::{Effect, Input, Leader, Observed, phases};
use raftq_core::engine::Prepared;
use raftq_core::rules::Table;
use raftq_core::rules::table::{OpenSet, OpenSides};
use raftq_results::event::Happened;
use raftq_results::facts::Fact;
use std::collections::VecDeque;
use std::sync::Arc;

/// Refuses rules that need the leader if no message can show it.
pub(super) fn check_leader(table: &Table) -> Result<(), Error> {
    let rules =
        table.rules.iter().filter(|it| it.words.as_ref().is_some_and(OpenSides::needs_leader));
    let faults =
        table.faults.iter().filter(|it| it.words.as_ref().is_some_and(OpenSet::needs_leader));
    let names = rules.map(|rule| &rule.name).chain(faults.map(|fault| &fault.name));
    match names.min().filter(|_| table.protocol.is_none()) {
        Some(rule) => Err(Error::input_with_hint(
            format!(
                "`{rule}` needs the leader, and the cluster has no protocol to find it in the \
                 packets"
            ),
            "add `protocol:` to `cluster`, or name the node: `--set NAME=NODE` for a group",
        )),
        None => Ok(()),
    }
}

impl Simulation {
    /// Starts and ends what the engine does not start and end by itself.
    pub(super) fn follow_schedule(&mut self, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        let t = self.now.saturating_sub(ZERO);
        let before = (self.looked > Nanos::ZERO).then(|| self.looked.saturating_sub(ZERO));
        for happened in phases::between(&self.table, before, t) {
            announce(ZERO + happened.t, &happened.rule, &happened.what, say)?;
        }
        self.looked = self.now;
        let leader = self.engine.leader().map(|(node, term)| Leader { node, term: Some(term) });
        if std::mem::replace(&mut self.leader, leader) != leader
            || self.due.is_some_and(|due| due <= t)
        {
            let counters = Arc::clone(self.engine.counters());
            self.handle(
                Input::Observed(Observed { leader, ..Observed::default() }, &counters),
                say,
            )?;
            self.handle(Input::Timer, say)?;
            self.due = self.controller.next_due();
        }
        Ok(())
    }

    /// Passes an input to the controller, and carries out all that follows.
    pub(super) fn handle(
        &mut self,
        input: Input<'_>,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let (now, t) = (self.now, self.now.saturating_sub(ZERO));
        self.due = Some(t);
        let mut effects = VecDeque::from(self.controller.handle(t, input));
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::Adopt(table) => {
                    // Rules that have ended by now have to end under the former table.
                    self.let_out(say)?;
                    let shared = |node| shares(&table.nodes, node);
                    let plan = Prepared::new(Arc::clone(&table), Some(&self.table), shared);
                    let (former, active) =
                        (self.engine.adopt(plan, now), self.engine.active_rules());
                    self.table = table;
                    let adopted =
                        Input::Adopted { at: t, active: &active, former: former.counters() };
                    effects.extend(self.controller.handle(t, adopted));
                }
                Effect::Silence(fault, nodes, drops_held) => {
                    self.engine.silence(now, fault, nodes, drops_held);
                }
                Effect::EndSilence(_, node) => {
                    self.engine.end_silence(now, node);
                }
                Effect::Jobs(jobs) => {
                    for job in jobs {
                        let done = Input::JobDone {
                            job: job.into(),
                            result: Ok(Success::default()),
                            loss: None,
                        };
                        effects.extend(self.controller.handle(t, done));
                    }
                }
                Effect::Event(happened) => self.report(&happened, say)?,
                // There are no steps and no requests, and the engine's own edges are reported.
                _ => {}
            }
        }
        Ok(())
    }

    fn report(&self, happened: &Happened, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        let what = &happened.what;
        let what = match happened.fact {
            Some(Fact::Ordered { undo, .. }) => {
                let nodes = format!(": {}", happened.nodes.join(", "));
                let what = what.strip_suffix(&nodes).filter(|_| undo).unwrap_or(what);
                format!("{what}: reported, not done")
            }
            Some(Fact::Bound { .. }) | None => what.clone(),
            Some(_) => return Ok(()),
        };
        announce(self.now, &happened.rule, &what, say)
    }
}
