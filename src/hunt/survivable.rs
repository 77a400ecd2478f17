//! Which smaller scenarios a correct system still survives.
//!
//! `shrink` keeps a step if the same check fails, but a correct system may fail it, too: one node
//! loses what is wiped, and a cut without its `accept` rule takes the leader away. Such a scenario
//! no longer contains the bug, so it is not tried.
//!
//! Safety and recovery hold after any faults, unless data is destroyed. Checks of the time during
//! faults depend on how many nodes are hit, and for how long. Only where such a margin matters are
//! steps restricted.

use crate::packet::NodeId;
use crate::rules::host_faults::HostAction;
use crate::rules::table::{Action, Fault, ProcessAction, Rule, Table, Window};
use crate::time::Nanos;
use std::collections::BTreeSet;

/// Checks that judge the time during faults.
const DURING_FAULTS: [&str; 3] = ["available", "progress", "elections"];

/// Whether a correct system that passes `check` with the rules `before` also does with `after`.
/// With `moves_times`, rules may have come closer to each other, or last longer.
pub(super) fn is_kept(check: &str, before: &Table, after: &Table, moves_times: bool) -> bool {
    let (was, is) = (before.nodes.len(), after.nodes.len());
    // Whatever hits the only node hits the whole cluster.
    if is == 1 && was > 1 && !after.faults.is_empty() {
        return false;
    }
    let matters = if DURING_FAULTS.contains(&check) {
        harmful_rules(after).count() + harmful_faults(after).count() > 0
    } else {
        destroys_data(after)
    };
    let is_as_hard = || hits_one_node(after) && cut_off(after).is_subset(&cut_off(before));
    !matters || (!moves_times && relief(before) == relief(after) && (is == was || is_as_hard()))
}

fn destroys_data(table: &Table) -> bool {
    use ProcessAction::{Host, Remove, Replace, Wipe};
    let mut actions = table.rules.iter().flat_map(|rule| &rule.actions);
    table.faults.iter().any(|it| {
        matches!(
            it.action,
            Wipe | Remove | Replace | Host(HostAction::Damage | HostAction::Command)
        )
    }) || actions.any(|action| matches!(action, Action::Corrupt(_)))
}

/// Whether a rule shields packets from later rules.
fn shields(rule: &Rule) -> bool {
    rule.actions.contains(&Action::Accept)
}

/// Whether a fault undoes another one, or takes the lead from a node that another one will hit.
fn repairs(fault: &Fault) -> bool {
    use ProcessAction::{Add, AddLearner, Promote, Resume, Start, Transfer};
    matches!(fault.action, Start | Resume | Add | AddLearner | Promote | Transfer)
}

/// Without the rules that only trigger a fault or let packets pass.
fn harmful_rules(table: &Table) -> impl Iterator<Item = &Rule> {
    let is_harmless = |action: &Action| matches!(action, Action::Accept | Action::Trigger(_));
    table.rules.iter().filter(move |rule| !rule.actions.iter().all(is_harmless))
}

fn harmful_faults(table: &Table) -> impl Iterator<Item = &Fault> {
    table.faults.iter().filter(|fault| !repairs(fault))
}

/// The length and the repetitions of all rules that lessen the effect of others.
fn relief(table: &Table) -> Vec<(Option<Nanos>, Option<Nanos>, Option<u32>)> {
    let of_window = |window: &Window| (window.lasts, window.every, window.times);
    let of_rule =
        |rule: &Rule| rule.on.map_or(of_window(&rule.window), |on| (on.lasts, None, on.times));
    let rules = table.rules.iter().filter(|rule| shields(rule)).map(of_rule);
    let faults = table.faults.iter().enumerate().filter(|(_, fault)| repairs(fault));
    let faults = faults
        .map(|(i, fault)| table.rule_that_triggers(i).map_or(of_window(&fault.window), of_rule));
    rules.chain(faults).collect()
}

/// The nodes whose undisturbed links reach no majority. For `leader`, an example is used.
fn cut_off(table: &Table) -> BTreeSet<usize> {
    let nodes = table.nodes.len();
    let links = harmful_rules(table).flat_map(|rule| &rule.links);
    let hit: Vec<_> = links.map(|link| link.ends(nodes)).collect();
    let works = |from: usize, to: usize| {
        let (from, to) = (NodeId::at(from), NodeId::at(to));
        !hit.contains(&(from, to)) && !hit.contains(&(to, from))
    };
    let reached = |from: usize| (0..nodes).filter(|to| works(from, *to)).count();
    (0..nodes).filter(|node| 2 * reached(*node) <= nodes).collect()
}

/// Whether a single node of at least three is hit, once. Two rules could hit two nodes, since words
/// such as `leader` mean other nodes at other times.
fn hits_one_node(table: &Table) -> bool {
    let nodes = table.nodes.len();
    let is_once = |window: &Window| window.every.is_none() && !window.by_switch();
    let rules_once = table
        .rules
        .iter()
        .all(|rule| is_once(&rule.window) && rule.on.is_none_or(|on| on.times == Some(1)));
    let around_one = |rule: &Rule| {
        let ends: Vec<_> = rule.links.iter().map(|link| <[_; 2]>::from(link.ends(nodes))).collect();
        let is_in_all = |node| ends.iter().all(|pair| pair.contains(node));
        ends.first().is_some_and(|first| first.iter().any(is_in_all))
    };
    let on_one = |fault: &Fault| fault.nodes.len() == 1 && is_once(&fault.window);
    let hits: Vec<bool> =
        harmful_rules(table).map(around_one).chain(harmful_faults(table).map(on_one)).collect();
    nodes >= 3 && rules_once && hits == [true]
}
