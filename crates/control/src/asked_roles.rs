//! Raises `leader_elected` and `term_change` from what the nodes report, if there is no protocol.

use super::context::Context;
use raftq_common::Error;
use raftq_core::engine::SeenTransition;
use raftq_core::observe::{Leaders, NodeState, ReportedRole, Transition};
use raftq_core::packet::NodeId;
use raftq_core::wire::Group;
use raftq_datapath::mailbox::Order;
use raftq_nemesis::Happened;
use raftq_nemesis::host::RoleReport;
use raftq_results::recorder::ASKED;

/// What the nodes have reported so far.
#[derive(Debug, Default)]
pub(super) struct AskedRoles {
    nodes: Vec<NodeState>,
    leaders: Leaders,
}

impl AskedRoles {
    /// The changes since the last reports. Those of the first leader are `false`: it was found, not
    /// elected.
    fn changes(&mut self, reports: &[Option<RoleReport>]) -> Vec<(Transition, bool)> {
        let (mut changes, is_watched) = (Vec::new(), self.leaders.leader().is_some());
        self.nodes.resize(reports.len().max(1), NodeState::default());
        for (i, report) in reports.iter().enumerate().filter_map(|(i, it)| Some((i, (*it)?))) {
            let (before, node) = (self.nodes[i].role, &mut self.nodes[i]);
            let role = if report.leads { ReportedRole::Leader } else { ReportedRole::Follower };
            node.report(role, report.term);
            let transitions = self.leaders.hear(NodeId::at(i), before, node);
            changes.extend(transitions.iter().map(|transition| (transition, is_watched)));
        }
        changes
    }

    /// Passes changes to the verdict loop, if rules wait for them and no message shows them.
    /// Returns the node of the last one.
    pub(super) fn follow(&mut self, cx: &mut Context<'_>) -> Result<Option<NodeId>, Error> {
        let (table, mut last) = (&cx.attached.table, None);
        // On a fleet the controller asks.
        let is_needed =
            table.protocol.is_none() && table.needs_messages() && cx.run.controller.is_none();
        let Some(hosted) = cx.run.host.as_ref().filter(|_| is_needed) else { return Ok(None) };
        let (reports, at) = (hosted.host.reports(), cx.t());
        if self.nodes.is_empty() {
            cx.warn(ASKING.into());
        }
        for (transition, watched) in self.changes(&reports) {
            last = Some(transition.as_message(Group::ONLY).0);
            let seen = SeenTransition {
                at: SeenTransition::WHEN_HEARD,
                transition,
                watched,
                group: Group::ONLY,
            };
            cx.attached.order(Order::Hear(seen))?;
            if let Transition::LeaderElected { node, .. } = transition {
                let name = cx.name(node).to_owned();
                let what = format!("{name} leads, as it reports when asked");
                cx.say(at, &what);
                cx.record(&Happened { nodes: vec![name], ..Happened::rule(at, ASKED, &what) });
            }
        }
        Ok(last)
    }
}

const ASKING: &str = "without a protocol, events and the current leader come from asking the \
                      nodes: they are up to 0.2 s late, and a short term may be missed";

#[cfg(test)]
mod tests {
    use super::*;

    fn leaders(rounds: &[[(bool, Option<u64>); 2]]) -> Vec<(u16, bool)> {
        let mut roles = AskedRoles::default();
        let changes = rounds.iter().flat_map(|it| {
            roles.changes(&it.map(|(leads, term)| Some(RoleReport { leads, term })))
        });
        let elected = |(transition, watched)| match transition {
            Transition::LeaderElected { node, .. } => Some((node.0, watched)),
            _ => None,
        };
        changes.filter_map(elected).collect()
    }

    #[test]
    fn a_deposed_leader_that_still_reports_to_lead_is_not_elected_again() {
        let (old, new) = ((true, Some(2)), (true, Some(3)));
        assert_eq!(
            leaders(&[[(false, Some(2)), old], [new, old], [new, old]]),
            [(1, false), (0, true)]
        );
        let (leads, follows) = ((true, None), (false, None));
        assert_eq!(
            leaders(&[[follows, leads], [leads, leads], [leads, leads]]),
            [(1, false), (0, true)]
        );
    }
}
