//! What raftq does when a user's cluster stops committing. `control/stop/` watches for that.

use super::host::Host;
use super::permission::FaultFlags;
use super::steady::{ReportedCommits, SteadyState};
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::wire::Protocol;
use raftq_harness::adapter::{self, Adapter, FAILOVER_WITHIN};

/// The settings of the stop condition.
#[derive(Clone, Copy, Debug)]
pub struct StopSettings {
    /// The longest time without a commit.
    pub limit: Nanos,
    /// Whether the user has accepted an outage.
    pub accepts_outage: bool,
    /// Whether the user has asked for it by setting the limit.
    pub is_asked_for: bool,
}

impl StopSettings {
    /// Without an adapter, the limit is that of the shipped one for the protocol.
    #[must_use]
    pub fn new(allows: FaultFlags, adapter: Option<&Adapter>, protocol: Option<Protocol>) -> Self {
        let of_protocol = || {
            let name =
                adapter::shipped().find(|name| protocol.is_some_and(|it| it.name == *name))?;
            Some(Adapter::load(name).ok()?.failover_within())
        };
        let usual = || adapter.map(Adapter::failover_within).or_else(of_protocol);
        let limit =
            allows.failover_within().unwrap_or_else(|| usual().unwrap_or(FAILOVER_WITHIN).into());
        Self {
            limit,
            accepts_outage: allows.allows_degraded(),
            is_asked_for: allows.failover_within().is_some(),
        }
    }

    /// Whether the faults of a table may be ended early at all.
    #[must_use]
    pub const fn applies(self, table: &Table) -> bool {
        table.requires_steady_state || self.is_asked_for
    }

    /// Whether the faults of a table end when the cluster stops committing.
    #[must_use]
    pub const fn stops(self, table: &Table) -> bool {
        self.applies(table) && !self.accepts_outage
    }
}

impl Host {
    /// The stop condition, if the cluster is the user's.
    #[must_use]
    pub fn stop_settings(&self, table: &Table) -> Option<StopSettings> {
        let adapter = self.found.as_ref().map(|it| it.adapter());
        self.user.as_ref().map(|it| StopSettings::new(it.allows, adapter, table.protocol))
    }

    /// Begins to ask the nodes whether they commit, if the stop condition of a table needs that.
    pub(super) fn prepare_stop(&self, table: &Table) -> Result<(), Error> {
        let applies = || self.stop_settings(table).is_some_and(|it| it.applies(table));
        self.steady().filter(|_| applies()).map_or(Ok(()), SteadyState::ask_for_quorum)
    }

    /// What the nodes show of commits, if they are asked.
    #[must_use]
    pub fn commits(&self) -> Option<ReportedCommits> {
        let simulated = || self.simulated.as_ref()?.commits();
        self.steady().map(SteadyState::commits).or_else(simulated)
    }

    /// What is wrong with the voters now, as far as they are asked.
    #[must_use]
    pub fn failed_voters(&self) -> Option<String> {
        self.steady()?.failed_voters()
    }
}
