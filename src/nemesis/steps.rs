//! Faults that steps begin and end.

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

    /// The nodes that are down or paused by a fault, or in the middle of a slow one.
    fn out(&self) -> NodeBits {
        let lasting = self.faults.iter().zip(&self.under_way);
        let down = lasting.filter(|(fault, _)| !fault.action.impairs_host());
        let down =
            down.map(|(_, it)| it.victims.iter().fold(it.ordered, |all, one| all | 1 << one));
        down.chain(self.slow_jobs.iter().map(|(_, node)| 1 << node)).fold(0, |all, one| all | one)
    }

    /// Whether nothing is being done to a node.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.worker.as_ref().is_none_or(super::Worker::is_idle)
            && self.under_way.iter().all(|it| !it.awaits_silence)
    }
}
