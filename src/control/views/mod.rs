//! The state of the rules and of the run, as clients of the API get it. Nothing here changes it.

pub(super) mod live_snapshot;
pub(super) mod metric_values;

use super::active_rules::ActiveRules;
use super::context::Context;
use crate::datapath::monitor::counts::Tally;
use crate::nemesis::activation::{State, Switched, Target};
use crate::rules::deeds;
use crate::rules::table::{Fault, Rule};
use crate::time::Nanos;
use serde_json::{Value, json};
use std::collections::HashSet;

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

    /// Every rule and fault that is not hidden, in the order of the file.
    pub(super) fn list(self, is_hidden: impl Fn(&str) -> bool) -> Value {
        let t = self.cx.t();
        let table = &self.cx.attached.table;
        let active: HashSet<&str> = self.rules.names(table).collect();
        let rules = (0..table.rules.len()).map(|i| self.rule(i, &active, t));
        let faults = self.rules.nemesis.faults().map(|(i, fault)| self.fault(i, fault));
        let is_there = |it: &Value| !is_hidden(it["name"].as_str().unwrap_or_default());
        let all: Vec<Value> = rules.chain(faults).filter(is_there).collect();
        json!({ "t_s": t.as_secs_f64(), "rules": all })
    }

    /// The rule or fault with this name.
    pub(super) fn list_one(self, name: &str) -> Option<Value> {
        let table = &self.cx.attached.table;
        if let Some(i) = table.rules.iter().position(|rule| rule.name == name) {
            return Some(self.rule(i, &self.rules.names(table).collect(), self.cx.t()));
        }
        let (i, fault) = self.rules.nemesis.faults().find(|(_, fault)| fault.name == name)?;
        Some(self.fault(i, fault))
    }

    fn rule(self, i: usize, active: &HashSet<&str>, t: Nanos) -> Value {
        let table = &self.cx.attached.table;
        let rule = &table.rules[i];
        let is_active = active.contains(rule.name.as_str());
        let switched = self.rules.nemesis.rules().switched(&rule.name);
        let (word, until) = match switched {
            None => ("auto", None),
            Some(Switched::Off) => ("off", None),
            Some(Switched::On(until, _)) => ("on", *until),
        };
        let state = if is_active { State::Active } else { self.state(i, rule, switched, t) };
        // The links of a rule that is not bound yet are only examples.
        let known = is_active || !(rule.words.is_some() || rule.sides.is_some());
        let listed = rule.links.iter().filter(|_| known && rule.sides.is_none());
        let links: Vec<String> = listed.take(LINKS_MAX).map(|l| table.link_name(*l)).collect();
        let counters = &self.cx.attached.counters.rules[i];
        json!({
            "name": rule.name,
            "kind": "packets",
            "state": word_of(state),
            "switched": word,
            "until_s": until.map(Nanos::as_secs_f64),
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

    /// The state of a rule that is not active.
    fn state(self, i: usize, rule: &Rule, switched: Option<&Switched>, t: Nanos) -> State {
        match switched {
            Some(Switched::On(Some(until), _)) if *until <= t => return State::Ended,
            // It may be switched on again, or will be in force in a moment.
            Some(Switched::Off | Switched::On(..)) => return State::Waiting,
            None => {}
        }
        if rule.words.is_some() {
            return self.rules.nemesis.rules().state_while_inactive(Target::Rule(i));
        }
        let waits = match rule.on {
            Some(_) => !self.rules.awaited.is_used_up(rule),
            None => rule.window.by_switch() || rule.window.activation(t).is_some(),
        };
        if waits { State::Waiting } else { State::Ended }
    }

    fn fault(self, i: usize, fault: &Fault) -> Value {
        let nemesis = &self.rules.nemesis;
        let names = fault.nodes.iter().map(|node| self.cx.name(*node));
        json!({
            "name": fault.name,
            "kind": "process",
            "state": word_of(nemesis.state(i)),
            "switched": nemesis.switched(i).word(),
            "until_s": nemesis.rules().schedule().ends(Target::Fault(i)).map(Nanos::as_secs_f64),
            "nodes": if fault.words.is_some() { Vec::new() } else { names.collect::<Vec<_>>() },
            "do": [fault.does()],
        })
    }

    /// The state of a run that ends at `end`, on the host's clock.
    pub(super) fn status(self, end: Option<Nanos>) -> Value {
        let (now, table) = (raftq_common::clock::now_ns(), &self.cx.attached.table);
        let totals = &self.cx.attached.counters.totals;
        let losses = self.cx.attached.losses();
        json!({
            "run": self.cx.attached.run_id(),
            "version": env!("CARGO_PKG_VERSION"),
            "pid": std::process::id(),
            "t_s": self.cx.t().as_secs_f64(),
            "ends_in_s": end.map(|until| until.saturating_sub(now).as_secs_f64()),
            "nodes": table.nodes.iter().map(|n| n.name.as_str()).collect::<Vec<_>>(),
            "leader": self.leader().map(|(node, term)| json!({ "node": node, "term": term })),
            "active": self.rules.all_names(table),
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
            self.cx.gaps().iter().chain(self.rules.nemesis.failures()).map(|gap| gap.cause.clone());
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

fn word_of(state: State) -> &'static str {
    match state {
        State::Active => "active",
        State::Waiting => "waiting",
        State::Ended => "ended",
    }
}
