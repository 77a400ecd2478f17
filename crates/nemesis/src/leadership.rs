//! Who leads, from the messages on the wire or else from what the nodes report.

use super::host::Host;
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_controller::Leader;
use raftq_controller::job::Job;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::ProcessAction::{
    Add, AddLearner, Pause, Promote, Resume, Start, Transfer,
};

/// After this time, all fresh reports of nodes are newer than a message.
const REPORTED_WITHIN: Nanos = Nanos::from_secs(2);

/// What the wire has shown of the leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Leadership {
    seen: Option<Leader>,
    /// From when the nodes' reports may overrule that, on the host's clock.
    trusted_until: Nanos,
}

impl Leadership {
    /// A message showed a new leader.
    pub(super) fn elected(&mut self, node: NodeId, term: u64) {
        self.seen = Some(Leader { node, term: Some(term) });
        self.trusted_until = clock::now_ns() + REPORTED_WITHIN;
    }

    /// A node whose process this job has ended does not lead any more.
    pub(super) fn job_done(&mut self, job: &Job) {
        let goes_on = matches!(job.action, Pause | Resume | Start | Transfer)
            || job.action.is_maintenance()
            || matches!(job.action, Add | AddLearner | Promote)
            || job.undo
            || job.via.is_some()
            || job.action.impairs_host();
        self.seen.take_if(|leader| leader.node == NodeId::at(job.node) && !goes_on);
    }

    /// The leader as read on the wire. The nodes are asked if there is none, or if it has since
    /// reported that it follows in another term, as after a loss of all data. If the file names a
    /// Raft group, the nodes may report on another one.
    pub(super) fn leader(&self, host: Option<&Host>, has_group: bool) -> Option<Leader> {
        let Some(host) = host else { return self.seen };
        let is_former = |it: &Leader| {
            let report = || host.reports().get(usize::from(it.node.0)).copied().flatten();
            !has_group
                && clock::now_ns() > self.trusted_until
                && report()
                    .is_some_and(|own| !own.leads && own.term.is_some() && own.term != it.term)
        };
        let asked = || host.leader().map(|node| Leader { node: NodeId::at(node), term: None });
        self.seen.filter(|it| !is_former(it)).or_else(asked).or(self.seen)
    }
}
