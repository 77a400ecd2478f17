//! Which faults a correct system survives, for the scenarios of a hunt and those of `shrink`.
//!
//! Safety and recovery hold after any faults, unless data is destroyed. Checks of the time during
//! faults depend on how many nodes are hit, and for how long.

use super::fault::Fault;
use super::step::{self, Effect, Nodes, Step};
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_core::rules::host_faults::HostAction;
use raftq_core::rules::table::{self, Action, ProcessAction, Rule, Table, Window};
use serde_json::Value;
use std::collections::BTreeSet;

/// The worst that faults may do to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    None,
    /// A minority is away, and the others are undisturbed.
    Minority,
    /// Any nodes are hit, but they keep their data.
    Majority,
    /// Stored data or messages are destroyed.
    Data,
}

/// Whether every correct system passes a check in spite of this harm.
pub(super) fn survives(check: &str, harm: Harm) -> bool {
    harm <= match check {
        "available" | "elections" => Harm::None,
        "progress" => Harm::Minority,
        _ => Harm::Majority,
    }
}

/// Removes the checks that no cluster passes when it loses its leader. Returns whether it had any.
pub(super) fn drop_checks_of_calm(scenario: &mut Value) -> bool {
    let is_of_calm = |check: &Value| {
        let keys = check.as_object().into_iter().flatten().map(|(key, _)| key.as_str());
        // `progress` itself judges only the times in which a majority is left.
        !keys.chain(check.as_str()).any(|it| survives(&it.to_lowercase(), Harm::Minority))
    };
    let mut take = |key: &str| scenario.get_mut(key).map(Value::take).filter(|it| !it.is_null());
    // Other faults lead to other situations.
    take("require");
    let limits = ["available_within", "elections"].map(&mut take);
    let checks = take("checks").map(|it| it.as_array().cloned().unwrap_or_else(|| vec![it]));
    let (dropped, kept): (Vec<_>, Vec<_>) = checks.into_iter().flatten().partition(is_of_calm);
    if !kept.is_empty() {
        scenario["checks"] = kept.into();
    }
    !dropped.is_empty() || limits.iter().any(Option::is_some)
}

impl Harm {
    /// The harm of a scenario's own rules, if steps are added to them.
    pub(super) fn of_rules(scenario: &Value) -> Self {
        let has_rules = scenario["rules"].as_array().is_some_and(|all| !all.is_empty());
        if has_rules || !scenario["phases"].is_null() { Self::Majority } else { Self::None }
    }

    /// The harm during the last of these steps of an episode.
    pub(super) fn during_last(steps: &[Step], nodes: u64) -> Self {
        let is_ended = |name: &String| steps.iter().any(|step| step.ends.contains(name));
        let open = steps.iter().filter(|step| step.name.as_ref().is_some_and(|it| !is_ended(it)));
        let effects = open.chain(steps.last()).filter_map(|step| step.effect.as_ref());
        let effects: Vec<_> = effects.filter(|it| !matches!(it, Effect::ChangeLoad(_))).collect();
        let is_whole = steps.iter().filter_map(|step| step.fault).all(Fault::is_transient);
        // `minority` is half of an even number of nodes.
        let has_rest = is_whole && nodes > 2 && !nodes.is_multiple_of(2);
        match effects[..] {
            [] if is_whole => Self::None,
            [Effect::OnNodes(Nodes::Minority, _)] if has_rest => Self::Minority,
            [Effect::OnPackets(packets, step::Action::Cut)]
                if has_rest && packets.between.is_some_and(|sides| sides[1] == Nodes::Rest) =>
            {
                Self::Minority
            }
            _ => Self::Majority,
        }
    }

    /// The harm of any scenario.
    fn of(table: &Table) -> Self {
        match harmful_rules(table).count() + harmful_faults(table).count() {
            _ if destroys_data(table) => Self::Data,
            0 => Self::None,
            _ => Self::Majority,
        }
    }
}

/// Whether a correct system that passes `check` with the rules `before` also does with `after`. It
/// may not: one node loses what is wiped, and a cut without its `accept` rule takes the leader
/// away. With `moves_times`, rules may have come closer to each other, or last longer.
pub(super) fn is_kept(check: &str, before: &Table, after: &Table, moves_times: bool) -> bool {
    let (was, is) = (before.nodes.len(), after.nodes.len());
    // Whatever hits the only node hits the whole cluster.
    if is == 1 && was > 1 && !after.faults.is_empty() {
        return false;
    }
    let is_as_hard = || hits_one_node(after) && cut_off(after).is_subset(&cut_off(before));
    survives(check, Harm::of(after))
        || (!moves_times
            && mitigation_times(before) == mitigation_times(after)
            && (is == was || is_as_hard()))
}

fn destroys_data(table: &Table) -> bool {
    use ProcessAction::{Remove, Replace};
    breaks_assumptions(table)
        || table.faults.iter().any(|fault| matches!(fault.action, Remove | Replace))
}

/// Whether it has faults that Raft does not tolerate, so that safety depends on their timing.
pub(super) fn breaks_assumptions(table: &Table) -> bool {
    use ProcessAction::{Host, Wipe};
    let mut actions = table.rules.iter().flat_map(|rule| &rule.actions);
    table
        .faults
        .iter()
        .any(|it| matches!(it.action, Wipe | Host(HostAction::Damage | HostAction::Command)))
        || actions.any(|action| matches!(action, Action::Corrupt(_)))
}

/// Whether a rule shields packets from later rules.
fn shields(rule: &Rule) -> bool {
    rule.actions.contains(&Action::Accept)
}

/// Whether a fault undoes another one, or takes the lead from a node that another one will hit.
fn repairs(fault: &table::Fault) -> bool {
    use ProcessAction::{Add, AddLearner, Promote, Resume, Start, Transfer};
    matches!(fault.action, Start | Resume | Add | AddLearner | Promote | Transfer)
}

/// Without the rules that only trigger a fault or let packets pass.
fn harmful_rules(table: &Table) -> impl Iterator<Item = &Rule> {
    let is_harmless = |action: &Action| matches!(action, Action::Accept | Action::Trigger(_));
    table.rules.iter().filter(move |rule| !rule.actions.iter().all(is_harmless))
}

fn harmful_faults(table: &Table) -> impl Iterator<Item = &table::Fault> {
    table.faults.iter().filter(|fault| !repairs(fault))
}

/// The length and the repetitions of all rules that lessen the effect of others.
fn mitigation_times(table: &Table) -> Vec<(Option<Nanos>, Option<Nanos>, Option<u32>)> {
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
    let on_one = |fault: &table::Fault| fault.nodes.len() == 1 && is_once(&fault.window);
    let hits: Vec<bool> =
        harmful_rules(table).map(around_one).chain(harmful_faults(table).map(on_one)).collect();
    nodes >= 3 && rules_once && hits == [true]
}
