//! What an experiment does with the steady state of a running cluster: no fault begins unless the
//! clients succeed, and at the end the members have to be back.

use super::Running;
use super::keys::PREFIX;
use crate::loads::{self, Loads};
use crate::verdict::Findings;
use crate::{Experiment, RunState, recovery};
use raftq_common::Error;
use raftq_common::clock::{Deadline, interrupted, now, since};
use raftq_common::time::Nanos;
use raftq_control::status;
use raftq_core::membership::NodeBits;
use raftq_core::rules::{Table, matrix};
use raftq_harness::cluster::Cluster;
use raftq_harness::system::Request;
use raftq_nemesis::preview::Preview;
use raftq_results::gap::Gap;
use std::sync::Arc;
use std::time::Duration;

/// The key by which the latency is measured, and the time limit of that write.
const KEY: &str = "probe/latency";
const CALL: Duration = Duration::from_secs(5);

/// The timeout of a client is at least so many times the measured latency.
const TIMEOUT_FACTOR: u32 = 4;

/// How much longer than the warm-up the clients may take for their first success.
const FIRST_SUCCESS_MAX: Duration = Duration::from_secs(10);

impl Running {
    /// The nodes of which nothing is expected, since they were down before the first fault.
    pub(super) fn down(&self) -> NodeBits {
        self.user.steady.as_ref().map_or(0, |it| it.down())
    }

    /// Notes in a table who votes, and who may be silent.
    pub(crate) fn describe(&self, table: &mut Table) {
        self.user.steady.iter().for_each(|it| it.describe(table));
        table.optional_nodes |= self.down();
    }

    /// Refuses rules that the cluster cannot afford.
    pub(crate) fn admit(&self, mut table: Table) -> Result<(), Error> {
        self.describe(&mut table);
        self.user.admit(&table)
    }

    /// What `--dry-run` prints. Without a `table`, it is for a hunt.
    #[must_use]
    pub fn preview(
        &self,
        table: Option<&Table>,
        faults: String,
        max_downtime: Option<Nanos>,
    ) -> String {
        let preview = Preview {
            cluster: &self.user,
            table,
            faults,
            writes: Some(format!(
                "at most {}, under `{PREFIX}`; the keys are removed afterwards",
                self.budget()
            )),
            max_downtime,
        };
        preview.to_string()
    }
}

impl Experiment {
    /// Prints what would be done to the running cluster. Fails if that would be refused.
    pub fn dry_run(&self) -> Result<(), Error> {
        let Some(running) = &self.running else { return Ok(()) };
        let mut table = self.scenario.rehearse(self.protocol())?.table;
        let left_out = running.leave_out(&mut table);
        let max_downtime = self.probe.as_ref().and_then(|it| it.max_downtime);
        status::print(&running.preview(Some(&table), matrix(&table), max_downtime));
        for warning in left_out.iter().chain(&running.warnings) {
            status::put(&format!("raftq: warning: {warning}\n"));
        }
        running.admit(table)
    }
}

impl RunState<'_> {
    /// A warning for each pod that was restarted, unless the rules have asked for that.
    pub(crate) fn restarts(&self, ends_nodes: bool) -> Vec<String> {
        self.run.running.iter().flat_map(|it| it.user.pods.restarts(ends_nodes)).collect()
    }

    /// The shortest timeout for clients. After each timeout a client connects again, and those
    /// handshakes can overload a slow cluster. So the time of a write includes its connection.
    pub(crate) fn least_timeout(&self, cluster: &Arc<Cluster>) -> Nanos {
        if self.run.running.is_none() {
            return Nanos::ZERO;
        }
        let (sessions, write) =
            (loads::sessions(cluster), Request::Write { key: KEY.into(), value: "1".into() });
        let latency = |node| {
            let began = now();
            sessions(node).ok()?.call(&write, CALL).ok().map(|_| since(began))
        };
        let members = (0..cluster.size()).filter(|node| cluster.is_member(*node) && !interrupted());
        let slowest = members.filter_map(latency).max().unwrap_or_default();
        let least = slowest * TIMEOUT_FACTOR;
        if self.run.scenario.loads.iter().any(|load| load.timeout < least.into()) {
            self.say(&format!(
                "a write takes {slowest:.1?}, so clients time out after {least:.1?}"
            ));
        }
        least.into()
    }

    /// Fails unless each load has had a success in a running cluster.
    pub(crate) fn await_clients(&self, cluster: &Cluster, loads: &Loads) -> Result<(), Error> {
        let deadline = Deadline::after(FIRST_SUCCESS_MAX);
        while self.run.running.is_some() && !loads.are_answered() && self.exhausted().is_none() {
            if deadline.passed() {
                return Err(Error::with_hint(
                    "no operation succeeded during the warm-up, so no fault was injected",
                    "lower `clients`, `rate` or `value_size` of the load, or raise its `timeout`",
                ));
            }
            self.wait(recovery::STEP, "warming up", cluster, loads)?;
        }
        Ok(())
    }

    /// Waits until the members of a running cluster are as they were. The load has stopped by now.
    pub(crate) fn await_members(&self, findings: &Findings, optional: NodeBits) -> Option<Gap> {
        let running = self.run.running.as_ref().filter(|it| !it.hurry.has_begun())?;
        let (steady, (from, to)) = (running.user.steady.as_ref()?, findings.faults_ns);
        let faults = Duration::from_nanos(to - from);
        let has_waited = findings.rejoined.as_ref().is_some_and(crate::Rejoined::is_violated);
        let times = (steady.limit(faults, has_waited), faults.as_secs_f64());
        let gives_up = || {
            self.follow();
            interrupted()
        };
        steady.await_return(times, optional, |line| self.say(line), gives_up)
    }
}
