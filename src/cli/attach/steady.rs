//! Records the state of the cluster before raftq attaches, and waits for it afterwards.

use super::{AttachArgs, other_hosts};
use raftq_attach::one_host;
use raftq_common::{Error, clock};
use raftq_control::failover::FailoverWatch;
use raftq_control::signal_requests::print_refusal;
use raftq_control::status;
use raftq_core::membership::NodeBits;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_fleet::controller::Fleet;
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use raftq_nemesis::discovered::Found;
use raftq_nemesis::foreign::Foreign;
use raftq_nemesis::guard::UserCluster;
use raftq_nemesis::host::Host;
use raftq_nemesis::pods;
use raftq_results::gap::Missing;
use raftq_results::outcome::Outcome;
use std::sync::Arc;
use std::time::Duration;

const SAMPLED_WITHIN: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(20);

/// The cluster before the first fault.
pub(super) struct Baseline {
    pub(super) cluster: Arc<UserCluster>,
    pub(super) warnings: Vec<String>,
    /// The only node of this host, if the others are on other hosts without a fleet.
    pub(super) own: Option<NodeId>,
    ends_nodes: bool,
    optional: NodeBits,
}

impl Baseline {
    /// Also notes in the table who votes.
    pub(super) fn record(
        args: &AttachArgs,
        found: Option<&Arc<Found>>,
        table: &mut Table,
    ) -> Result<Self, Error> {
        // The tests of `raftq exec` start and end their nodes as they like.
        let (is_test, allows) = (args.local_clients, args.target.allows);
        let cluster = if is_test {
            UserCluster::unrecorded(found, allows)
        } else {
            UserCluster::record(found, table.members(), allows)?
        };
        if let Some(state) = &cluster.steady {
            state.describe(table);
            table.optional_nodes |= if args.cut.is_some() { state.down() } else { 0 };
        }
        Ok(Self {
            cluster: Arc::new(cluster),
            warnings: Vec::new(),
            own: (!is_test && !args.fleet.is_given()).then(|| one_host::own_node(table)).flatten(),
            ends_nodes: pods::ends_nodes(table),
            optional: table.optional_nodes,
        })
    }

    /// Fails if the rules of a table must not be applied to this cluster, or cannot be from here.
    pub(super) fn admit(mut self, args: &AttachArgs, table: &mut Table) -> Result<Self, Error> {
        if !args.local_clients {
            self.cluster.admit(table)?;
            self.warnings = self.cluster.warnings(table);
        }
        self.warnings.extend(self.own.and(table.protocol).map(|_| other_hosts::UNCHECKED.into()));
        other_hosts::fit(table, self.own, self.cluster.found.as_deref()).map(|()| self)
    }

    /// What asks the nodes, and acts on them.
    pub(super) fn host(&self, args: &AttachArgs, foreign: Arc<Foreign>, table: &Table) -> Host {
        let UserCluster { found, allows, .. } = &*self.cluster;
        let host = if args.local_clients {
            Host::unguarded(foreign, found.clone(), *allows, &table.faults)
        } else {
            Host::running(foreign, &self.cluster, &table.faults)
        };
        host.able_to_start(&table.nodes)
    }

    /// Completes the outcome. It gets a gap unless the cluster returns to that state.
    pub(super) fn finish(
        &self,
        outcome: &mut Outcome,
        watch: FailoverWatch,
        fleet: Option<&Fleet>,
    ) {
        let is_stopped = outcome.gaps.iter().any(|gap| gap.missing == Missing::Commits);
        let (healed, mut watch) = (clock::now_ns(), Some(watch));
        // After a stop, the measurements go on until the outage is over.
        if let Some(watch) = watch.take_if(|_| !is_stopped) {
            outcome.set_failovers(watch.finish(None));
        }
        let faults = Duration::from_secs_f64(outcome.seconds);
        watch.as_ref().inspect(|it| it.healed(faults.into()));
        if let Some(fleet) = fleet {
            fleet.collect(outcome);
        }
        outcome.warnings.extend(self.cluster.pods.restarts(self.ends_nodes));
        if self.cluster.steady.is_none() && watch.is_none() {
            return;
        }
        let (signals, mut has_given_up) = (Signals::block(), false);
        let mut gives_up = || {
            let request = signals.as_ref().map(|it| it.next(SignalPhase::Reading, print_refusal));
            has_given_up |= matches!(request, Ok(Some(SignalRequest::End)));
            has_given_up
        };
        let say = |line: &str| status::put(&format!("raftq: {line}\n"));
        if let Some(state) = &self.cluster.steady {
            let times = (state.limit(faults, outcome.interrupted), outcome.seconds);
            outcome.gaps.extend(state.await_return(times, self.optional, say, &mut gives_up));
        }
        let Some(watch) = watch else { return };
        if watch.awaits_application(healed) && !gives_up() {
            say("waiting for the application to answer (Ctrl-C ends it)");
        }
        while watch.awaits_application(healed) && !gives_up() {
            clock::pause(STEP);
        }
        // Its samples may be a moment behind the wait above.
        let are_back = || (!watch.awaits_members()).then_some(());
        let _ = clock::wait_for("the members", SAMPLED_WITHIN, STEP, are_back);
        outcome.set_failovers(watch.finish(None));
    }
}
