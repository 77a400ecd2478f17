//! Rules and faults that steps begin and end.

use super::Nemesis;
use super::activation::{End, Start, Target};
use super::job::Job;
use crate::rules::table::{NodeBits, ProcessAction};
use crate::time::Nanos;

impl Nemesis<'_> {
    /// Activates the rule or the breakpoint of a step.
    pub fn begin_rule(&mut self, t: Nanos, rule: usize, on: Start) {
        self.start_on_known_nodes(t, Target::Rule(rule), on);
    }

    /// Ends it.
    pub fn end_rule(&mut self, rule: usize) {
        self.rules.deactivate(Target::Rule(rule), End::Step);
    }

    /// Does a fault to those of these nodes that can suffer it now, and returns them. With `via`,
    /// that node is only asked for it.
    pub fn begin_fault(
        &mut self,
        t: Nanos,
        i: usize,
        nodes: NodeBits,
        via: Option<usize>,
    ) -> NodeBits {
        use ProcessAction::{Add, AddLearner, Promote, Resume};
        let action = self.fault(i).action;
        let revives = matches!(action, ProcessAction::Start | Resume | Add | AddLearner | Promote);
        // The adapter does not offer it.
        let nodes = if self.fault(i).window.by_switch() { nodes } else { 0 };
        let nodes = if revives || via.is_some() { nodes } else { nodes & !self.out() };
        if nodes != 0 {
            let lasts = action.undone_by().is_some() && via.is_none();
            (self.states[i].ordered, self.states[i].via) = (if lasts { nodes } else { 0 }, via);
            self.start_on_known_nodes(t, Target::Fault(i), Start::StepOnNodes(nodes));
        }
        nodes
    }

    /// Undoes a fault of a step. Returns false if it has not been done yet, and is still to be.
    pub fn end_fault(&mut self, t: Nanos, i: usize) -> bool {
        if self.states[i].awaits_isolation {
            return false;
        }
        if self.jobs().iter().any(|job| job.fault == i && changes_host(job)) {
            self.observe(Target::Fault(i), Err("was ended before it was in force".into()));
        }
        self.states[i].ordered = 0;
        // A process that raftq did not start stays down.
        let _ = self.heal_now(t, i);
        true
    }

    /// Whether the nodes of a fault that has begun may still exchange packets.
    #[must_use]
    pub fn awaits_isolation(&self) -> bool {
        self.states.iter().any(|one| one.awaits_isolation)
    }

    /// Whether a fault of a disk, a clock or a limit has begun, and is not in force yet.
    #[must_use]
    pub fn awaits_host(&self) -> bool {
        self.jobs().iter().any(changes_host)
    }

    /// The nodes that are down or paused by a fault, or in the middle of a slow one.
    fn out(&self) -> NodeBits {
        let lasting = self.file().faults.iter().zip(&self.states);
        let down = lasting.filter(|(fault, _)| !fault.action.impairs_host());
        let down =
            down.map(|(_, it)| it.victims.iter().fold(it.ordered, |all, one| all | 1 << one));
        let slow = self.jobs().iter().filter(|job| job.is_slow() && job.via.is_none());
        down.chain(slow.map(|job| 1 << job.node)).fold(0, |all, one| all | one)
    }

    /// Whether nothing is being done to a node.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.jobs().is_empty() && !self.awaits_isolation()
    }

    /// Whether a fault that lasts has been ordered, and is not yet in force on all its nodes.
    #[must_use]
    pub fn is_being_done(&self, fault: usize) -> bool {
        let lasts = self.fault(fault).action.undone_by().is_some();
        let is_open =
            self.jobs().iter().any(|job| job.fault == fault && !job.undo && job.via.is_none());
        self.states[fault].awaits_isolation || (lasts && is_open)
    }

    /// Whether this fault is a compaction that some of its nodes have not finished.
    #[must_use]
    pub fn is_compacting(&self, fault: usize) -> bool {
        self.jobs().iter().any(|job| job.fault == fault && job.action == ProcessAction::Compact)
    }
}

fn changes_host(job: &Job) -> bool {
    job.action.impairs_host() && job.action.undone_by().is_some() && !job.undo && !job.is_slow()
}
