//! Leaders, terms and elections: what one host has observed is passed on to all others, once.

use super::Agents;
use crate::messages::ControllerCommand;
use raftq_core::engine::SeenTransition;
use raftq_core::observe::{Leaders, Transition};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::table::Event;
use raftq_datapath::mailbox::Report;

pub(super) struct Transitions {
    leaders: Leaders,
    /// The term and the node of the last event of each kind, in the order of [`Event::ALL`].
    passed: [(u64, Option<NodeId>); Event::ALL.len()],
}

impl Transitions {
    pub(super) fn new(table: &Table) -> Self {
        Self { leaders: Leaders::of(table.group.as_deref()), passed: Default::default() }
    }

    pub(super) fn all_wiped(&mut self) {
        self.leaders.all_wiped();
    }
}

impl Agents {
    pub(super) fn on_transition(&mut self, i: usize, seen: &SeenTransition) {
        let (node, message) = seen.transition.as_message(seen.group);
        let transitions = self.transitions.leaders.receive(Some(node), &message, &[]);
        let is_new = !transitions.is_empty();
        if transitions.is_new_start {
            self.transitions.passed = Default::default();
        }
        let event = match seen.transition {
            Transition::LeaderElected { .. } => Event::LeaderElected,
            Transition::TermChange { .. } => Event::TermChange,
            Transition::ElectionStarted { .. } => Event::ElectionStarted,
            Transition::FirstEntry { .. } => Event::FirstEntry,
        };
        let (term, first) = self.transitions.passed[event as usize];
        let starts_rules = seen.watched && term < seen.transition.term();
        if starts_rules {
            self.transitions.passed[event as usize] = (seen.transition.term(), Some(node));
        }
        if seen.watched && event != Event::TermChange && first.is_some_and(|first| first != node) {
            self.report_rival(i, event, seen);
        }
        if starts_rules || is_new {
            self.order_all(ControllerCommand::Hear {
                seen: *seen,
                by: Some(self.hosts[i].link.agent.clone()),
            });
        }
        if is_new {
            self.report(Report::Transition(*seen));
        }
    }

    /// A host has observed an event of another node than the last one. If that started a rule there
    /// which another host had started before, they may mean different nodes, as in a split vote.
    fn report_rival(&mut self, i: usize, event: Event, seen: &SeenTransition) {
        let rival = self.current.table().rules.iter().enumerate().find(|(at, rule)| {
            let follows = rule.sides.is_some() && rule.on.is_some_and(|on| on.event == event);
            follows && self.rules.is_second(*at, i, seen.at)
        });
        if let Some((_, rule)) = rival {
            self.report(Report::Unseen(format!(
                "{:.3} s after the start two hosts started `{}` for events of different nodes, \
                 before they heard of each other: it may not have the same links everywhere",
                seen.at.as_secs_f64(),
                rule.name
            )));
        }
    }
}
