//! Ctrl-Z: releases the cluster before raftq stops, and reports which rules missed their time.

use super::active_rules::ActiveRules;
use super::context::Context;
use super::selecting::Selecting;
use super::signal_requests::SignalRequests;
use crate::results::gap::{Gap, Missing};
use crate::rules::table::{ProcessAction, Rule, Window};
use crate::time::Nanos;
use raftq_common::Error;
use std::collections::BTreeSet;

/// Releases the cluster, stops raftq, and puts the rules in again when it is continued. Returns
/// from when to when it was stopped, if it was.
pub(super) fn stop(
    cx: &mut Context<'_>,
    rules: &mut ActiveRules<'_>,
    signals: &SignalRequests<'_>,
) -> Result<Option<(Nanos, Nanos)>, Error> {
    if cx.attached.is_elsewhere() {
        cx.status.warn("rules on other hosts cannot be paused with Ctrl-Z: end them by Ctrl-C");
        return Ok(None);
    }
    let from = cx.t();
    if !cx.attached.step_aside()? {
        // The guardian has removed the rules, so the regular check ends the run.
        return Ok(None);
    }
    cx.status.warn("stopped: the cluster runs undisturbed until raftq is continued");
    cx.environment.stop(signals).map_err(|e| Error::new(format!("cannot stop ({e})")))?;
    cx.attached.come_back()?;
    rules.selecting = Selecting::after(cx.t());
    cx.status.warn("continued: the rules are active again");
    Ok(Some((from, cx.t())))
}

/// No message was read during the pause. If a rule was to be active, packets have passed it.
pub(super) fn record_pause(
    cx: &mut Context<'_>,
    rules: &ActiveRules<'_>,
    (from, to): (Nanos, Nanos),
) {
    let table = &cx.attached.table;
    let missed = |window: &Window| window.activation(from).is_some_and(|(at, _)| at <= to);
    let active: Vec<&str> = rules.names(table).collect();
    // Whether an event would have started a rule meanwhile is unknown: only active ones count.
    let missed = |rule: &&Rule| match rule.on {
        None => missed(&rule.window),
        Some(_) => active.contains(&rule.name.as_str()),
    };
    // A node that is down has stayed so; all other faults were lifted.
    let lifted = rules.nemesis.victims().filter(|(fault, nodes)| {
        !nodes.is_empty() && !matches!(fault.action, ProcessAction::Kill | ProcessAction::Stop)
    });
    let missed = table.rules.iter().filter(missed).map(|rule| &rule.name);
    let missed: BTreeSet<_> = missed.chain(lifted.map(|(fault, _)| &fault.name)).collect();
    let missed: Vec<String> = missed.iter().map(|name| format!("`{name}`")).collect();
    let what = if missed.is_empty() {
        "no rule was due then".to_owned()
    } else {
        format!("the result is undecided, since these rules were due: {}", missed.join(", "))
    };
    cx.print_warnings();
    let (from, to) = (from.as_secs_f64(), to.as_secs_f64());
    let cause = format!(
        "raftq was stopped from {from:.3} s to {to:.3} s after the start, and the cluster ran \
         undisturbed: {what}"
    );
    let missing = if missed.is_empty() { Missing::Messages } else { Missing::Packets };
    cx.add_gaps([Gap::new(missing, &cause, (from, to))]);
}
