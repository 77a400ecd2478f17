//! Leaders, terms and elections: what one host has observed is passed on to all others, once.

use super::Agents;
use crate::datapath::mailbox::Report;
use crate::engine::Turned;
use crate::fleet::messages::ControllerCommand;
use crate::observe::{Leaders, Turn};
use crate::packet::NodeId;
use crate::rules::Table;
use crate::rules::table::Event;

pub(super) struct Turns {
    leaders: Leaders,
    /// The term and the node of the last event of each kind, in the order of [`Event::ALL`].
    passed: [(u64, Option<NodeId>); Event::ALL.len()],
}

impl Turns {
    pub(super) fn new(table: &Table) -> Self {
        Self { leaders: Leaders::of(table.group.as_deref()), passed: Default::default() }
    }

    pub(super) fn all_wiped(&mut self) {
        self.leaders.all_wiped();
    }
}

impl Agents {
    pub(super) fn turned(&mut self, i: usize, turned: &Turned) {
        let (node, message) = turned.turn.as_message(turned.group);
        let turns = self.turns.leaders.receive(Some(node), &message, &[]);
        let is_new = !turns.is_empty();
        if turns.is_new_start {
            self.turns.passed = Default::default();
        }
        let event = match turned.turn {
            Turn::LeaderElected { .. } => Event::LeaderElected,
            Turn::TermChange { .. } => Event::TermChange,
            Turn::ElectionStarted { .. } => Event::ElectionStarted,
            Turn::FirstEntry { .. } => Event::FirstEntry,
        };
        let (term, first) = self.turns.passed[event as usize];
        let starts_rules = turned.watched && term < turned.turn.term();
        if starts_rules {
            self.turns.passed[event as usize] = (turned.turn.term(), Some(node));
        }
        if turned.watched && event != Event::TermChange && first.is_some_and(|first| first != node)
        {
            self.report_rival(i, event, turned);
        }
        if starts_rules || is_new {
            self.order_all(ControllerCommand::Hear {
                turned: *turned,
                by: Some(self.hosts[i].link.agent.clone()),
            });
        }
        if is_new {
            self.report(Report::Turned(*turned));
        }
    }

    /// A host has observed an event of another node than the last one. If that started a rule there
    /// which another host had started before, they may mean different nodes, as in a split vote.
    fn report_rival(&mut self, i: usize, event: Event, turned: &Turned) {
        let rival = self.current.table().rules.iter().enumerate().find(|(at, rule)| {
            let follows = rule.sides.is_some() && rule.on.is_some_and(|on| on.event == event);
            follows && self.rules.is_second(*at, i, turned.at)
        });
        if let Some((_, rule)) = rival {
            self.report(Report::Unseen(format!(
                "{:.3} s after the start two hosts started `{}` for events of different nodes, \
                 before they heard of each other: it may not have the same links everywhere",
                turned.at.as_secs_f64(),
                rule.name
            )));
        }
    }
}
