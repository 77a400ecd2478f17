//! Replaces or extends the rules in force, if they depend on roles or act on processes.
//!
//! No fault may be under way when they are replaced: reports of the verdict loop name a fault by
//! its index.

use super::{Disturb, Scheduled, UnderWay, proof};
use crate::nemesis::switches::{Switched, Switches};
use crate::rules::Table;
use crate::rules::host_faults::HostAction;
use crate::rules::table::{Fault, ProcessAction};
use crate::time::Nanos;
use raftq_common::Error;

impl Disturb<'_> {
    /// Prepares other rules from `t` on, which [`Disturb::succeed`] puts in the place of these.
    /// Refused if a fault of these is under way, or could be triggered by a packet meanwhile.
    pub fn successor(&self, table: &Table, switches: &Switches, t: Nanos) -> Result<Self, Error> {
        self.refuse_commands(table)?;
        for (fault, under_way) in self.faults.iter().zip(&self.under_way) {
            let begun = under_way.awaits_silence || !under_way.victims.is_empty();
            if begun || !under_way.silent.is_empty() {
                let why = format!("`{}` is active", fault.name);
                return Err(Error::with_hint(why, "switch it off first, which undoes it, or wait"));
            }
            let off = switches.of(&fault.name) == Some(&Switched::Off);
            if under_way.by_packet && !off {
                let why = format!(
                    "`{}` is waiting for a packet, which may come at any moment",
                    fault.name
                );
                return Err(Error::with_hint(why, "switch it off first"));
            }
        }
        if !self.jobs().is_empty() {
            let hint = "try again in a moment";
            return Err(Error::with_hint("a fault of a process is in progress", hint));
        }
        let mut next = Self::idle(table, self.hosted)?;
        next.schedule.restart(t);
        next.seen = self.seen;
        // A fault that was switched off stays off if the other rules have one of the same name.
        let off = |i: &usize| {
            let name = &next.faults[*i].name;
            let before = self.faults.iter().position(|fault| fault.name == *name);
            before.is_some_and(|before| self.held_off.contains(&Scheduled::Fault(before)))
        };
        next.held_off = (0..next.faults.len()).filter(off).map(Scheduled::Fault).collect();
        if self.worker.is_none() {
            next.hire()?;
        }
        Ok(next)
    }

    /// Access to the API must not be enough to run programs as root.
    fn refuse_commands(&self, table: &Table) -> Result<(), Error> {
        let is_new = |fault: &&Fault| self.faults.iter().all(|known| known.host != fault.host);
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

    /// Takes in the rules and faults that were appended to the table. The others go on as they are.
    pub fn extend(&mut self, table: &Table) -> Result<(), Error> {
        proof::declared(table, self.faults.len()).for_each(|it| self.obligations.declare(it));
        self.schedule.extend(table, self.rules.len(), self.faults.len());
        self.rules.extend(table.rules[self.rules.len()..].iter().map(|rule| rule.name.clone()));
        self.under_way
            .extend((self.faults.len()..table.faults.len()).map(|i| UnderWay::new(table, i)));
        self.faults.extend_from_slice(&table.faults[self.faults.len()..]);
        self.hire()
    }

    /// Whether the fault with this name has been ordered, and cannot be undone yet.
    #[must_use]
    pub fn is_beginning(&self, name: &str) -> bool {
        self.faults
            .iter()
            .zip(&self.under_way)
            .any(|(fault, it)| fault.name == name && it.awaits_silence)
    }

    /// The other rules are in force: continues with them.
    pub fn succeed(&mut self, mut next: Self) {
        // Faults that were replaced need not come any more, but what they have missed stays a gap.
        (0..self.faults.len()).for_each(|i| self.observe(Scheduled::Fault(i), Ok(())));
        let span = (0.0, self.undone.unwrap_or_default().as_secs_f64());
        self.failures.extend(std::mem::take(&mut self.obligations).into_gaps(span));
        next.worker = next.worker.take().or(self.worker.take());
        next.happened.splice(0..0, std::mem::take(&mut self.happened));
        next.failures.splice(0..0, std::mem::take(&mut self.failures));
        next.orders.splice(0..0, std::mem::take(&mut self.orders));
        next.undone = next.undone.max(self.undone);
        (next.seen, next.seen_until) = (self.seen, self.seen_until);
        *self = next;
    }
}
