//! The phases after the faults: healing, and waiting until writes succeed and go on succeeding.

use super::loads::Loads;
use super::{RunState, since};
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_harness::clients::Probe;
use raftq_harness::cluster::{Cluster, NodeState};
use raftq_harness::starvation::Starved;
use raftq_results::verdict_stored::Recovery;
use std::time::Duration;

/// On a starved host, raftq waits up to this many times a limit.
const TIMEOUT: u64 = 2;

/// The interval between two checks of a condition.
pub(super) const STEP: Nanos = Nanos::from_millis(20);

impl RunState<'_> {
    /// Resumes paused nodes, and starts those that are down or have exited because of a fault.
    /// Returns the present time if there was such a node.
    pub(super) fn mend(&self, cluster: &Cluster) -> Result<Option<u64>, Error> {
        let mut mended = Vec::new();
        let result = cluster.mend(|done| mended.push(done));
        self.follow();
        for done in &mended {
            self.step(done);
        }
        result.map(|()| (!mended.is_empty()).then(|| since(self.epoch)))
    }

    /// How starved the host was from a time of the run's clock until now.
    pub(super) fn starved_since(&self, cluster: &Cluster, from: u64) -> Starved {
        cluster.host().within(self.epoch + Duration::from_nanos(from), raftq_common::clock::now())
    }

    /// Whether a limit has passed since `from`, and a starved host is no reason to wait longer.
    pub(super) fn is_late(&self, cluster: &Cluster, from: u64, limit: u64) -> bool {
        let waited = since(self.epoch).saturating_sub(from);
        // A thread that is waiting right now has not yet recorded that.
        let margin = limit / 20;
        waited >= limit && !self.starved_since(cluster, from).explains(waited, limit + margin)
            || waited >= limit.saturating_mul(TIMEOUT)
    }

    /// Waits until a write that was sent after healing succeeds, lets the clients continue for
    /// `settle`, and waits until writes succeed steadily. If the run `is_violated` already, a
    /// starved host gets no more time: the result would be the same.
    pub(super) fn settle(
        &self,
        cluster: &Cluster,
        probe: &Probe,
        (mut healed_ns, is_violated): (u64, bool),
        loads: &Loads,
    ) -> Result<Recovery, Error> {
        self.enter("settling");
        self.step("healed; waiting for writes to succeed");
        let (scenario, adapter) = (&self.run.scenario, &self.run.adapter);
        let (limit_ns, timeout) =
            (scenario.recovery_limit(adapter).0, scenario.recovery_timeout(adapter).0);
        let pauses = probe.pauses();
        let is_hopeless = |from: u64| {
            let from = from + pauses.within(from, since(self.epoch));
            let is_over = is_violated && since(self.epoch).saturating_sub(from) >= timeout;
            is_over || self.is_late(cluster, from, timeout) || is_dead(cluster)
        };
        // A node may exit just after the fault that it exits for.
        let first = loop {
            healed_ns = self.mend(cluster)?.unwrap_or(healed_ns);
            // Checked first: the system may have recovered before the fault phase was over.
            let first = probe.first_success_since(healed_ns);
            if first.is_some() || is_hopeless(healed_ns) {
                break first;
            }
            self.wait(STEP, "healed", cluster, loads)?;
        };
        let end = first.unwrap_or_else(|| since(self.epoch));
        let paused_ns = pauses.within(healed_ns, end);
        let took = end.saturating_sub(healed_ns + paused_ns);
        let (after_ns, waited_ns) = (first.map(|_| took), first.is_none().then_some(took));
        self.wait(self.run.scenario.settle, "settling", cluster, loads)?;
        let mut settled = since(self.epoch);
        let unsteady_ns = loop {
            settled = self.mend(cluster)?.unwrap_or(settled);
            if first.is_none() || probe.is_steady(healed_ns, settled) {
                break None;
            }
            if is_hopeless(settled) {
                break Some((settled, since(self.epoch)));
            }
            self.wait(STEP, "settling", cluster, loads)?;
        };
        Ok(Recovery { healed_ns, paused_ns, after_ns, limit_ns, waited_ns, unsteady_ns })
    }
}

/// Whether all members have exited by themselves. After healing nothing starts them again.
pub(super) fn is_dead(cluster: &Cluster) -> bool {
    let mut members = (0..cluster.size()).filter(|&i| cluster.is_member(i));
    members.all(|i| matches!(cluster.state(i), NodeState::Died(_)))
}
