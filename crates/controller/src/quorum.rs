//! Whether the nodes still have a quorum while links are cut and nodes are down.

use raftq_common::time::Nanos;
use raftq_core::membership::{Membership, NodeBits};
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::table::{Action, Filter, Rule};
use std::ops::Add;

/// A longer delay may exceed an election timeout or a lease.
const DELAY_MAX: Nanos = Nanos::from_millis(100);

/// What faults take from a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// The links that are cut.
    pub links: Vec<LinkId>,
    /// The nodes that do not run.
    pub nodes: NodeBits,
}

impl Damage {
    /// Whether one of so many nodes can lead: it reaches a quorum, in both directions.
    #[must_use]
    pub fn leaves_quorum(&self, membership: &Membership, nodes: usize) -> bool {
        let mut unreached = vec![self.nodes; nodes];
        for (from, to) in self.links.iter().map(|link| link.ends(nodes)) {
            unreached[usize::from(from.0)] |= 1 << to.0;
            unreached[usize::from(to.0)] |= 1 << from.0;
        }
        unreached.into_iter().enumerate().any(|(node, unreached)| {
            unreached >> node & 1 == 0
                && membership.votes(NodeId::at(node))
                && membership.is_quorum(!unreached)
        })
    }
}

/// Whether a rule may keep its links from working.
#[must_use]
pub fn may_cut(rule: &Rule) -> bool {
    let delay = |it: &Action| if let Action::Delay(it) = it { it.longest() } else { Nanos::ZERO };
    rule.actions.iter().any(|it| !it.delivers())
        || rule.actions.iter().map(delay).fold(Nanos::ZERO, Add::add) > DELAY_MAX
}

/// Whether a rule is meant to let nothing through on all of its `links`.
#[must_use]
pub fn cuts(rule: &Rule) -> bool {
    use Action::{Drop, Hold, Reject, Reset, Stall};
    rule.filter == Filter::default()
        && rule.sides.is_none()
        && rule
            .actions
            .iter()
            .any(|it| matches!(it, Drop(_) | Hold(_) | Reject(_) | Reset | Stall { .. }))
}

/// Whether a rule does more to packets than to watch them.
#[must_use]
pub fn disturbs(rule: &Rule) -> bool {
    use Action::{Accept, Breakpoint, Mark, Trigger};
    !rule.actions.iter().all(|it| matches!(it, Accept | Breakpoint | Mark(_) | Trigger(_)))
}
