//! Faults that steps begin and end.

use super::job::Job;
use super::{Disturb, Scheduled};
use crate::packet::NodeId;
use crate::rules::table::{NodeBits, ProcessAction};
use crate::time::Nanos;

impl Disturb<'_> {
    /// Does a fault to those of these nodes that can suffer it now, and returns them. With `via`,
    /// that node is only asked for it.
    pub fn begin(&mut self, t: Nanos, i: usize, nodes: NodeBits, via: Option<usize>) -> NodeBits {
        use ProcessAction::{Add, AddLearner, Promote, Resume, Start};
        let action = self.faults[i].action;
        let revives = matches!(action, Start | Resume | Add | AddLearner | Promote);
        // The adapter does not offer it.
        let nodes = if self.faults[i].window.by_switch() { nodes } else { 0 };
        let nodes = if revives || via.is_some() { nodes } else { nodes & !self.out() };
        if nodes != 0 {
            self.schedule.switched_on(Scheduled::Fault(i), t, None);
            let lasts = action.undone_by().is_some() && via.is_none();
            (self.under_way[i].ordered, self.under_way[i].via) =
                (if lasts { nodes } else { 0 }, via);
            let ids = (0..self.names.len()).filter(|node| nodes & 1 << node != 0);
            self.inject(t, i, &ids.map(NodeId::at).collect::<Vec<_>>());
        }
        nodes
    }

    /// Undoes a fault of a step. Returns false if it has not been done yet, and is still to be.
    pub fn finish(&mut self, t: Nanos, i: usize) -> bool {
        if self.under_way[i].awaits_silence {
            return false;
        }
        if self.jobs().iter().any(|job| job.fault == i && changes_host(job)) {
            self.observe(Scheduled::Fault(i), Err("was ended before it was in force".into()));
        }
        self.under_way[i].ordered = 0;
        // A process that raftq did not start stays down.
        let _ = self.undo(t, i);
        true
    }

    /// Whether the nodes of a fault that has begun may still exchange packets.
    #[must_use]
    pub fn awaits_silence(&self) -> bool {
        self.under_way.iter().any(|one| one.awaits_silence)
    }

    /// Whether a fault of a disk, a clock or a limit has begun, and is not in force yet.
    #[must_use]
    pub fn awaits_host(&self) -> bool {
        self.jobs().iter().any(changes_host)
    }

    /// The nodes that are down or paused by a fault, or in the middle of a slow one.
    fn out(&self) -> NodeBits {
        let lasting = self.faults.iter().zip(&self.under_way);
        let down = lasting.filter(|(fault, _)| !fault.action.impairs_host());
        let down =
            down.map(|(_, it)| it.victims.iter().fold(it.ordered, |all, one| all | 1 << one));
        let slow = self.jobs().iter().filter(|job| job.is_slow() && job.via.is_none());
        down.chain(slow.map(|job| 1 << job.node)).fold(0, |all, one| all | one)
    }

    /// Whether nothing is being done to a node.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.jobs().is_empty() && !self.awaits_silence()
    }

    /// Whether a fault that lasts has been ordered, and is not yet in force on all its nodes.
    #[must_use]
    pub fn is_being_done(&self, fault: usize) -> bool {
        let lasts = self.faults[fault].action.undone_by().is_some();
        let is_open =
            self.jobs().iter().any(|job| job.fault == fault && !job.undo && job.via.is_none());
        self.under_way[fault].awaits_silence || (lasts && is_open)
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
