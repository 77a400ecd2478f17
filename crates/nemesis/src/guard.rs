//! The guard of a user's cluster. Every table passes it, whichever command has read the rules, and
//! whenever they are loaded.

use super::discovered::Found;
use super::permission::FaultFlags;
use super::pods::Pods;
use super::steady::{SteadyState, Unasked};
use raftq_common::Error;
use raftq_core::membership::NodeBits;
use raftq_core::rules::Table;
use raftq_core::rules::table::Node;
use std::sync::{Arc, OnceLock};

/// A cluster that raftq did not start, as it was before the first fault.
#[derive(Debug)]
pub struct UserCluster {
    /// Its nodes, if they are asked.
    pub found: Option<Arc<Found>>,
    /// Their state, if they report one.
    pub steady: Option<Arc<SteadyState>>,
    /// Their pods.
    pub pods: Pods,
    /// What the user allows there.
    pub allows: FaultFlags,
    /// Without `steady`, what this host has shown when a table first needed that.
    unasked: OnceLock<Unasked>,
}

impl UserCluster {
    /// Looks at the cluster. Nothing is written to it.
    pub fn record(
        found: Option<&Arc<Found>>,
        nodes: &[Node],
        allows: FaultFlags,
    ) -> Result<Self, Error> {
        let steady = found.map(SteadyState::record).transpose()?.flatten();
        Ok(Self { steady, pods: Pods::look(nodes), ..Self::unrecorded(found, allows) })
    }

    /// A cluster whose state is of no interest, since it gets no fault.
    #[must_use]
    pub fn unrecorded(found: Option<&Arc<Found>>, allows: FaultFlags) -> Self {
        let (steady, pods, unasked) = Default::default();
        Self { found: found.cloned(), steady, pods, allows, unasked }
    }

    /// The cluster of a simulation, in which these nodes are known to be down.
    #[must_use]
    pub fn simulated(nodes: &[Node], down: NodeBits) -> Self {
        let unasked = Unasked::of(nodes, 0, down).into();
        Self { unasked, ..Self::unrecorded(None, FaultFlags::default()) }
    }

    /// Refuses rules that may take the majority from a degraded cluster, or make the kubelet remove
    /// a member, unless the user has accepted that.
    pub fn admit(&self, table: &Table) -> Result<(), Error> {
        if let Some(steady) = &self.steady {
            steady.admit(table, self.allows)?;
        }
        if let Some(unasked) = self.unasked(table) {
            unasked.admit(table, self.allows)?;
        }
        self.pods.admit(table, self.allows)
    }

    /// Refuses to do `what` to a degraded cluster.
    pub fn refuse_degraded(&self, what: &str) -> Result<(), Error> {
        let nodes = self.found.as_ref().and_then(|it| it.nodes()).unwrap_or_default();
        match &self.steady {
            Some(steady) => steady.refuse_degraded(what, self.allows),
            None => Unasked::look(nodes, 0).refuse_degraded(what, self.allows),
        }
    }

    /// What the user has to know before the first fault of a table.
    #[must_use]
    pub fn warnings(&self, table: &Table) -> Vec<String> {
        let unasked = self.unasked(table).map(|it| it.warnings(table, self.found.as_deref()));
        let steady = self.steady.iter().flat_map(|it| it.warnings());
        steady.chain(unasked.unwrap_or_default()).chain(self.pods.warning()).collect()
    }

    fn unasked(&self, table: &Table) -> Option<&Unasked> {
        let has_containers = table.nodes.iter().any(|it| it.container().is_some());
        (self.steady.is_none() && (table.requires_steady_state || has_containers))
            .then(|| self.unasked.get_or_init(|| Unasked::look(table.members(), table.learners)))
    }
}
