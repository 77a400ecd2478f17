//! Whether the event that a step waits for can still come. Only nodes that are out count, and no
//! cut: what a cluster does without its majority is often the bug.

use crate::Controller;
use crate::overlap::Outage;
use raftq_core::rules::Table;
use raftq_core::rules::host_faults::HostFault;
use raftq_core::rules::table::steps::Wait;
use raftq_core::rules::table::{Event, NodeBits};

/// Whether its waits may end early. A rule could start a node at any time.
pub(super) fn has_short_waits(file: &Table) -> bool {
    file.steps.have_short_waits && file.own_faults().is_empty()
}

impl Controller {
    /// `senders` are the nodes from which a packet is awaited.
    pub(super) fn is_in_vain(&self, wait: &Wait, senders: NodeBits) -> bool {
        let file = &self.steps.file;
        if !has_short_waits(file) || !self.is_in_force() || self.has_jobs() {
            return false;
        }
        let out = self.kept(Outage::Down) | self.kept(Outage::Paused);
        let running = !(out | self.observed.exited | file.removed);
        match wait {
            Wait::Packet(..) => senders & running == 0,
            Wait::Event(_, Event::DiskHeld) => !self.victims().any(|(record, node)| {
                let is_held = record.fault().host.as_ref().is_some_and(HostFault::is_hold);
                is_held && running >> node & 1 == 1
            }),
            // The nodes that are left may be all that a change of the members has left.
            _ if file.faults.iter().any(|it| it.action.changes_members()) => false,
            Wait::Event(_, Event::LeaderElected) | Wait::Commit { is_expected: false } => {
                file.membership().quorums.is_none() && !file.membership().is_quorum(running)
            }
            _ => false,
        }
    }
}
