//! The latest events, kept for the clients of the API.

use raftq_api::snapshot::{self, EventSeen};
use raftq_common::time::Nanos;
use raftq_core::observe::Invariant;
use raftq_nemesis::Happened;
use raftq_results::facts::Fact;
use serde_json::{Value, json};
use std::collections::VecDeque;

/// How many of the latest events, and of the first violations, are kept.
const EVENTS_MAX: usize = 1_000;
const VIOLATIONS_MAX: usize = 20;

#[derive(Debug, Default)]
pub(super) struct EventLog {
    /// Everything that a live view shows.
    pub(super) recent: VecDeque<EventSeen>,
    /// The events of the kinds of [`super::api::EVENTS`], for which clients can wait.
    pub(super) numbered: VecDeque<Value>,
    /// The number of the latest of those, from 1.
    pub(super) number: u64,
    pub(super) violations: Vec<String>,
    /// The number of violations of each invariant, in the order of `Invariant::ALL`.
    pub(super) violation_counts: [u64; Invariant::ALL.len()],
}

impl EventLog {
    pub(super) fn note(&mut self, happened: &Happened) {
        self.show(happened, false);
        let Happened { t, rule, what, nodes, fact } = happened;
        let kind = match fact {
            Some(Fact::LeaderElected { .. }) => "leader_elected",
            Some(Fact::ElectionStarted { .. }) => "election_started",
            Some(Fact::Active { .. }) => "rule_started",
            Some(Fact::Ended { .. }) => "rule_ended",
            Some(Fact::Done { failed: false, .. }) => "fault_done",
            Some(Fact::Violated { .. }) => "violation",
            _ => return,
        };
        if kind == "violation" && self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(what.clone());
        }
        if self.numbered.len() == EVENTS_MAX {
            self.numbered.pop_front();
        }
        self.number += 1;
        let (n, t_s) = (self.number, t.as_secs_f64());
        self.numbered.push_back(
            json!({ "n": n, "t_s": t_s, "kind": kind, "rule": rule, "what": what, "nodes": nodes }),
        );
    }

    pub(super) fn warn(&mut self, t: Nanos, warning: &str) {
        self.show(&of_raftq(t, &format!("warning: {warning}")), true);
    }

    /// Adds an event only for live views.
    pub(super) fn show(&mut self, happened: &Happened, is_warning: bool) {
        let n = self.recent.back().map_or(1, |last| last.n + 1);
        if self.recent.len() == snapshot::EVENTS_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(EventSeen {
            n,
            t_s: happened.t.as_secs_f64(),
            rule: happened.rule.clone(),
            what: happened.what.clone(),
            nodes: happened.nodes.clone(),
            is_warning,
            is_new_leader: matches!(happened.fact, Some(Fact::LeaderElected { .. })),
        });
    }
}

/// An event of raftq itself, not of a rule.
pub(super) fn of_raftq(t: Nanos, what: &str) -> Happened {
    Happened::rule(t, "raftq", what)
}
