//! Replaces or extends the rules in force.
//!
//! No fault may be under way when they are replaced: reports of the verdict loop name a fault by
//! its index.

use super::activation::{Activator, Target};
use super::{FaultState, Nemesis, proof};
use crate::rules::Table;
use crate::rules::host_faults::HostAction;
use crate::rules::table::{Fault, ProcessAction};
use crate::time::Nanos;
use raftq_common::Error;

impl Nemesis<'_> {
    /// Prepares other rules from `t` on, which [`Nemesis::succeed`] puts in the place of these.
    /// Refused if a fault of these is under way, or could be triggered by a packet meanwhile.
    pub fn successor(&self, table: &Table, t: Nanos) -> Result<Self, Error> {
        self.refuse_commands(table)?;
        for (i, (fault, state)) in self.file().faults.iter().zip(&self.states).enumerate() {
            let begun = state.awaits_isolation || !state.victims.is_empty();
            if begun || !state.isolated.is_empty() {
                let why = format!("`{}` is active", fault.name);
                let hint = if self.can_undo(i) {
                    "switch it off first, which undoes it, or wait"
                } else {
                    "raftq cannot undo it; attach again with the other rules"
                };
                return Err(Error::with_hint(why, hint));
            }
            if state.by_packet && !self.rules.is_off(Target::Fault(i)) {
                let why =
                    format!("`{}` might be triggered while the rules are replaced", fault.name);
                return Err(Error::with_hint(why, "switch it off first"));
            }
        }
        if !self.jobs().is_empty() {
            let hint = "try again in a moment";
            return Err(Error::with_hint("a fault of a process is in progress", hint));
        }
        let mut next = Self::idle(table, self.hosted)?;
        next.leadership = self.leadership;
        for (rule, until) in next.rules.succeed(t, &self.rules) {
            next.switch_on(t, rule, until).map_err(|(why, hint)| {
                Error::with_hint(format!("{why} (it is switched on)"), hint)
            })?;
        }
        if self.worker.is_none() {
            next.spawn_worker()?;
        }
        Ok(next)
    }

    /// Access to the API must not be enough to run programs as root.
    fn refuse_commands(&self, table: &Table) -> Result<(), Error> {
        let is_new =
            |fault: &&Fault| self.file().faults.iter().all(|known| known.host != fault.host);
        let mut commands =
            table.faults.iter().filter(|it| it.action == ProcessAction::Host(HostAction::Command));
        commands.find(is_new).map_or(Ok(()), |fault| {
            let why = format!("`{}` has a command that raftq was not started with", fault.name);
            Err(Error::with_hint(why, "put it into the first rule file, with `at: switch`"))
        })
    }

    /// Refuses further rules that need more than raftq may do, or can find out.
    pub fn admit(&self, more: &Table) -> Result<(), Error> {
        self.refuse_commands(more)?;
        Self::idle(more, self.hosted).map(drop)
    }

    /// Continues with these rules, which are [`Nemesis::rules`] after [`Activator::extend`].
    pub fn extend(&mut self, rules: Activator) -> Result<(), Error> {
        let (table, known) = (rules.file(), self.states.len());
        proof::declared(table, known).for_each(|it| self.obligations.declare(it));
        self.states.extend((known..table.faults.len()).map(|i| FaultState::new(table, i)));
        self.rules = rules;
        self.spawn_worker()
    }

    /// The other rules are in force: continues with them.
    pub fn succeed(&mut self, mut next: Self) {
        // Faults that were replaced need not come any more, but what they have missed stays a gap.
        (0..self.file().faults.len()).for_each(|i| self.observe(Target::Fault(i), Ok(())));
        let span = (0.0, self.undone.unwrap_or_default().as_secs_f64());
        self.failures.extend(std::mem::take(&mut self.obligations).into_gaps(span));
        for (old, state) in self.states.iter().enumerate() {
            if let Some(Target::Fault(new)) = next.rules.unchanged(&self.rules, Target::Fault(old))
            {
                next.states[new].has_acted = state.has_acted;
            }
        }
        next.worker = next.worker.take().or(self.worker.take());
        next.happened.splice(0..0, std::mem::take(&mut self.happened));
        next.failures.splice(0..0, std::mem::take(&mut self.failures));
        next.orders.splice(0..0, std::mem::take(&mut self.orders));
        next.undone = next.undone.max(self.undone);
        next.leadership = self.leadership;
        *self = next;
    }
}
