//! Records the state of the cluster before raftq attaches, and waits for it afterwards.

use super::AttachArgs;
use raftq_common::Error;
use raftq_control::signal_requests::print_refusal;
use raftq_control::status;
use raftq_core::membership::NodeBits;
use raftq_core::rules::Table;
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use raftq_nemesis::discovered::Found;
use raftq_nemesis::steady::{SteadyState, Unasked};
use raftq_results::outcome::Outcome;
use std::sync::Arc;
use std::time::Duration;

/// The cluster before the first fault.
#[derive(Default)]
pub(super) struct Baseline {
    pub(super) state: Option<Arc<SteadyState>>,
    pub(super) warnings: Vec<String>,
    optional: NodeBits,
}

impl Baseline {
    /// Also notes in the table who votes. Fails if its rules must not be applied to this cluster.
    pub(super) fn record(
        args: &AttachArgs,
        found: Option<&Arc<Found>>,
        table: &mut Table,
    ) -> Result<Self, Error> {
        // The tests of `raftq exec` start and end their nodes as they like.
        if args.local_clients {
            return Ok(Self::default());
        }
        let Some(state) = found.map(SteadyState::record).transpose()?.flatten() else {
            let warnings = Unasked::admit(table, args.target.allows)?;
            return Ok(Self { warnings, ..Self::default() });
        };
        state.describe(table);
        state.admit(table, args.target.allows)?;
        if args.cut.is_some() {
            table.optional_nodes |= state.down();
        }
        let warnings = state.warnings().collect();
        Ok(Self { state: Some(state), warnings, optional: table.optional_nodes })
    }

    /// Adds a gap to the outcome unless the cluster returns to that state.
    pub(super) fn await_return(&self, outcome: &mut Outcome) {
        let Some(state) = &self.state else { return };
        let signals = Signals::block();
        let gives_up = || {
            let request = signals.as_ref().map(|it| it.next(SignalPhase::Reading, print_refusal));
            matches!(request, Ok(Some(SignalRequest::End)))
        };
        let limit = state.limit(Duration::from_secs_f64(outcome.seconds), outcome.interrupted);
        let say = |line: &str| status::put(&format!("raftq: {line}\n"));
        let gap = state.await_return((limit, outcome.seconds), self.optional, say, gives_up);
        outcome.gaps.extend(gap);
    }
}
