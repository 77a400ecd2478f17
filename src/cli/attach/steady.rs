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
use raftq_nemesis::pods::{self, Pods};
use raftq_nemesis::steady::{SteadyState, Unasked};
use raftq_results::gap::Missing;
use raftq_results::outcome::Outcome;
use std::sync::Arc;
use std::time::Duration;

const SAMPLED_WITHIN: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(20);

/// The cluster before the first fault.
#[derive(Default)]
pub(super) struct Baseline {
    pub(super) state: Option<Arc<SteadyState>>,
    pub(super) warnings: Vec<String>,
    pub(super) pods: Pods,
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
        if args.local_clients {
            return Ok(Self::default());
        }
        let state = found.map(SteadyState::record).transpose()?.flatten();
        if let Some(state) = &state {
            state.describe(table);
            table.optional_nodes |= if args.cut.is_some() { state.down() } else { 0 };
        }
        Ok(Self {
            warnings: state.iter().flat_map(|it| it.warnings()).collect(),
            state,
            pods: Pods::look(table.members()),
            own: (!args.fleet.is_given()).then(|| one_host::own_node(table)).flatten(),
            ends_nodes: pods::ends_nodes(table),
            optional: table.optional_nodes,
        })
    }

    /// Fails if the rules of a table must not be applied to this cluster, or cannot be from here.
    pub(super) fn admit(
        mut self,
        args: &AttachArgs,
        table: &mut Table,
        found: Option<&Found>,
    ) -> Result<Self, Error> {
        let allows = args.target.allows;
        match &self.state {
            Some(state) => state.admit(table, allows)?,
            None if args.local_clients => {}
            None => self.warnings = Unasked::admit(table, found, allows)?,
        }
        self.warnings.extend(self.own.and(table.protocol).map(|_| other_hosts::UNCHECKED.into()));
        other_hosts::fit(table, self.own, found)?;
        self.pods.admit(table, allows).map(|()| self)
    }

    /// Completes the outcome after the faults. It gets a gap unless the cluster returns to that state.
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
        outcome.warnings.extend(self.pods.restarts(self.ends_nodes));
        if self.state.is_none() && watch.is_none() {
            return;
        }
        let (signals, mut has_given_up) = (Signals::block(), false);
        let mut gives_up = || {
            let request = signals.as_ref().map(|it| it.next(SignalPhase::Reading, print_refusal));
            has_given_up |= matches!(request, Ok(Some(SignalRequest::End)));
            has_given_up
        };
        let say = |line: &str| status::put(&format!("raftq: {line}\n"));
        if let Some(state) = &self.state {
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
