//! The state of the rules and of the run, as clients of the API get it. Nothing here changes it.

mod cuts;
pub(super) mod live_snapshot;
pub(super) mod metric_values;

use super::active_rules::ActiveRules;
use super::context::Context;
use raftq_common::time::Nanos;
use raftq_controller::{Record, RuleState};
use raftq_core::rules::deeds;
use raftq_datapath::monitor::counts::Tally;
use serde_json::{Value, json};

/// The most links of a rule that are listed.
const LINKS_MAX: usize = 64;

/// The parts of the main thread that clients can read.
#[derive(Clone, Copy)]
pub(super) struct View<'v> {
    cx: &'v Context<'v>,
    rules: &'v ActiveRules<'v>,
}

impl<'v> View<'v> {
    pub(super) fn new(cx: &'v Context<'v>, rules: &'v ActiveRules<'v>) -> Self {
        Self { cx, rules }
    }

    /// The name of the leader, and its term.
    pub(super) fn leader(self) -> Option<(&'v str, Option<u64>)> {
        self.rules.leader(self.cx).map(|leader| (self.cx.name(leader.node), leader.term))
    }

    /// Every rule that no client has removed, with its index in the table; then the faults.
    fn records(self) -> impl Iterator<Item = (Option<usize>, &'v Record)> {
        let controller = &self.rules.controller;
        let rules = controller.packet_rules().enumerate().filter(|(_, it)| !it.is_hidden());
        rules.map(|(i, it)| (Some(i), it)).chain(controller.node_rules().map(|it| (None, it)))
    }

    pub(super) fn list(self) -> Value {
        let all: Vec<Value> = self.records().map(|(i, it)| self.listed(i, it)).collect();
        json!({ "t_s": self.cx.t().as_secs_f64(), "rules": all })
    }

    /// The rule or fault with this name.
    pub(super) fn list_one(self, name: &str) -> Option<Value> {
        self.records().find(|(_, it)| it.name() == name).map(|(i, it)| self.listed(i, it))
    }

    fn listed(self, index: Option<usize>, record: &Record) -> Value {
        index.map_or_else(|| self.fault(record), |i| self.rule(i, record))
    }

    /// The seconds until the rules end, if that is known.
    fn ends_in_s(self) -> Option<f64> {
        self.rules.controller.planned_end().map(|end| end.saturating_sub(self.cx.t()).as_secs_f64())
    }

    fn rule(self, i: usize, record: &Record) -> Value {
        let table = &self.cx.attached.table;
        let rule = &table.rules[i];
        // The links of a rule that is not bound yet are only examples.
        let known = record.is_active() || !(rule.words.is_some() || rule.sides.is_some());
        let listed = rule.links.iter().filter(|_| known && rule.sides.is_none());
        let links: Vec<String> = listed.take(LINKS_MAX).map(|l| table.link_name(*l)).collect();
        let counters = &self.cx.attached.counters.rules[i];
        json!({
            "name": rule.name,
            "kind": "packets",
            "state": word_of(self.rules.controller.state_of(record)),
            "switched": record.switched().word(),
            "until_s": record.until().map(Nanos::as_secs_f64),
            "activations": counters.activations.get(),
            "matched": counters.matched.get(),
            "acted": counters.acted.get(),
            "leaked": counters.leaked.get(),
            "links": links,
            "links_more": if known && rule.sides.is_none() {
                rule.links.len().saturating_sub(LINKS_MAX)
            } else {
                0
            },
            "do": deeds(table, rule),
        })
    }

    fn fault(self, record: &Record) -> Value {
        let fault = record.fault();
        let names = fault.nodes.iter().map(|node| self.cx.name(*node));
        json!({
            "name": record.name(),
            "kind": "process",
            "state": word_of(self.rules.controller.state_of(record)),
            "switched": record.switched().word(),
            "until_s": record.until().map(Nanos::as_secs_f64),
            "nodes": if fault.words.is_some() { Vec::new() } else { names.collect::<Vec<_>>() },
            "do": [fault.does()],
        })
    }

    /// The state of the run.
    pub(super) fn status(self) -> Value {
        let table = &self.cx.attached.table;
        let totals = &self.cx.attached.counters.totals;
        let losses = self.cx.attached.losses();
        json!({
            "run": self.cx.attached.run_id(),
            "version": env!("CARGO_PKG_VERSION"),
            "pid": std::process::id(),
            "t_s": self.cx.t().as_secs_f64(),
            "ends_in_s": self.ends_in_s(),
            "nodes": table.nodes.iter().map(|n| n.name.as_str()).collect::<Vec<_>>(),
            "leader": self.leader().map(|(node, term)| json!({ "node": node, "term": term })),
            "active": self.rules.controller.active().collect::<Vec<_>>(),
            "packets": self.cx.attached.packets(),
            "held": totals.held.get(),
            "unattributed": totals.unattributed.get(),
            "lost": losses.queue_dropped + losses.user_dropped,
            "warnings": self.cx.attached.warnings,
        })
    }

    /// It never says "holds": how much of the wire was readable is known only at the end.
    pub(super) fn verdict_so_far(self) -> Value {
        let (counters, losses) = (&self.cx.attached.counters, self.cx.attached.losses());
        let leaks = counters.rules.iter().map(|rule| rule.leaked.get()).sum::<u64>();
        let missed = self.cx.attached.tally().map_or(0, Tally::missed);
        let counted = [
            (
                losses.queue_dropped + losses.user_dropped + counters.totals.overflow.get(),
                "packets were lost",
            ),
            (
                leaks + counters.totals.silence_leaked.get(),
                "packets of unknown senders passed a cut",
            ),
            (missed, "messages were not checked"),
        ];
        let counted = counted.iter().filter(|(n, _)| *n > 0).map(|(n, what)| format!("{n} {what}"));
        let known =
            self.cx.gaps().iter().cloned().chain(self.rules.controller.gaps()).map(|gap| gap.cause);
        let unread = self.cx.has_no_messages().then(|| "no Raft message was read".to_owned());
        let gaps: Vec<String> = known.chain(counted).chain(unread).collect();
        let verdict = match (self.cx.events.violations.is_empty(), gaps.is_empty()) {
            (false, _) => "violated",
            (true, false) => "undecided",
            (true, true) => "no violation",
        };
        json!({ "verdict": verdict, "violations": self.cx.events.violations, "gaps": gaps })
    }
}

fn word_of(state: RuleState) -> &'static str {
    match state {
        RuleState::Active => "active",
        RuleState::Waiting => "waiting",
        RuleState::Ended => "ended",
    }
}
