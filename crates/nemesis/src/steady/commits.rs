//! What the nodes of a running cluster show of whether it commits.

use super::SteadyState;
use super::groups::Response;
use super::polling::{Polled, Polling};
use raftq_common::Error;
use raftq_common::text::shown;
use raftq_common::time::Nanos;
use raftq_core::membership::NodeBits;
use raftq_harness::adapter::Inspector;
use std::sync::PoisonError;
use std::time::Duration;

/// The pause between two requests that need a quorum.
const EVERY: Duration = Duration::from_millis(300);

/// What the nodes have responded. Times are on the host's clock.
#[derive(Clone, Debug, Default)]
pub struct ReportedCommits {
    /// When the highest commit index of any node last rose.
    pub advanced: Option<Nanos>,
    /// When the last request was sent that a quorum has confirmed.
    pub confirmed: Option<Nanos>,
    /// Whether a quorum follows a leader. `None` unless each node is asked.
    pub is_led: Option<bool>,
    /// Whether a quorum needs a member that is far behind.
    pub is_blocked: bool,
    /// The nodes that are asked, and do not respond.
    pub silent: NodeBits,
    /// Of many groups, the one that has had no leader for longest, and since when.
    pub leaderless: Option<(Nanos, String)>,
}

impl SteadyState {
    /// From now on, the nodes get the adapter's request that needs a quorum.
    pub(crate) fn ask_for_quorum(&self) -> Result<(), Error> {
        if self.quorum.get().is_none() && self.found.adapter().asks_for_quorum() {
            let polling = Polling::start(&self.found, EVERY, Inspector::confirm_quorum)?;
            self.quorum.get_or_init(|| polling);
        }
        Ok(())
    }

    /// What the nodes show now. Does not wait.
    pub(crate) fn commits(&self) -> ReportedCommits {
        let health = self.health(Duration::ZERO);
        let responses = self.quorum.get().map_or_default(Polling::responses);
        let are_asked = (0..health.nodes.len()).all(|node| self.found.is_asked(node));
        let is_led = health.leader.is_some() && health.membership().is_quorum(NodeBits::MAX);
        let response = |it: Polled<_>| {
            let is_current = health.nodes[it.node?].problem.is_none();
            Some(Response { at: it.succeeded?, is_current, report: it.last?.ok()? })
        };
        let reports = self.problems.iter().flat_map(Polling::responses).filter_map(response);
        let mut groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        let leaderless = groups.see(&reports.collect::<Vec<_>>()).filter(|_| are_asked);
        let is_silent =
            |node: &usize| self.found.is_asked(*node) && self.found.view(*node).status.is_none();
        ReportedCommits {
            silent: (0..health.nodes.len()).filter(is_silent).fold(0, |all, node| all | 1 << node),
            leaderless: leaderless.map(|(at, name)| (at.into(), shown(&name).into_owned())),
            advanced: self.lag().advanced.map(Into::into),
            confirmed: responses.iter().filter_map(|it| it.succeeded).max().map(Into::into),
            is_led: are_asked.then_some(is_led),
            is_blocked: health.waits_for_catching_up(),
        }
    }

    /// What is wrong with the voters now.
    pub(crate) fn failed_voters(&self) -> Option<String> {
        self.health(Duration::ZERO).failed_voters().map(|it| shown(&it).into_owned())
    }
}
