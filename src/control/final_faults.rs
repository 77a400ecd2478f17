//! When a run ends by itself, if its faults are done to processes that raftq did not start.

use super::{Control, Run, end_of};
use crate::nemesis::allowed_faults::Reach;
use crate::rules::Table;
use crate::rules::table::ProcessAction::{Crash, Kill, Stop};
use crate::rules::table::{Fault, Rule};
use crate::time::Nanos;

impl Run<'_> {
    /// As [`end_of`]. But raftq cannot start again a process that it did not start, so a fault that
    /// ends such a process is over at once.
    pub(super) fn end_of(&self, table: &Table) -> Option<Nanos> {
        if !self.only_signals() {
            return end_of(table, self.lasts);
        }
        let mut once = table.clone();
        for (i, fault) in once.faults.iter_mut().enumerate() {
            // A packet or an event is waited for as long as it takes.
            if is_final(fault) && table.rule_that_triggers(i).is_none() {
                fault.window.lasts = Some(Nanos(1));
            }
        }
        end_of(&once, self.lasts)
    }

    fn only_signals(&self) -> bool {
        self.host.as_ref().is_some_and(|hosted| hosted.reach == Reach::Signals)
    }
}

impl Control<'_> {
    /// Whether the run had no end only because packets or events trigger such faults, and nothing
    /// else is left at `t`. The caller knows whether they are still waited for.
    pub(super) fn has_only_final_faults_left(&self, t: Nanos) -> bool {
        let table = &self.attached.table;
        let is_triggered = |i: usize| table.rule_that_triggers(i).is_some_and(|by| !by.optional);
        let ends = |fault: &Fault| is_final(fault) || fault.window.end_of_fault(fault.action) <= t;
        let is_over = |rule: &Rule| {
            let by_time = rule.words.is_some() || rule.window.end() <= t;
            let is_over = if rule.on.is_some() { self.awaited.is_used_up(rule) } else { by_time };
            !rule.window.by_switch() && (is_over || rule.trigger().is_some())
        };
        self.run.only_signals()
            && table.faults.iter().enumerate().any(|(i, fault)| is_final(fault) && is_triggered(i))
            && table.faults.iter().all(|fault| ends(fault) && !fault.window.by_switch())
            && table.rules.iter().all(is_over)
            && self.status.active_rules(table).all(|rule| rule.trigger().is_some())
    }
}

fn is_final(fault: &Fault) -> bool {
    matches!(fault.action, Kill | Crash | Stop)
}
