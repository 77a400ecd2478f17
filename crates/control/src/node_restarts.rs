//! Nodes that end, leave their addresses and start again by themselves, as containers do: what is
//! reported, and what it means for the result.
//!
//! An absence (`attach/node_locations/`) makes the result undecided if a rule concerned the node
//! meanwhile, unless the same node started again at its address without a sign that it had been at
//! another one. With such a sign its messages were not judged, so a protocol is enough, too.

use super::active_rules::ActiveRules;
use super::context::Context;
use raftq_attach::attached::address_changes::Moved;
use raftq_attach::node_locations::Absence;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_controller::Reach;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Rule;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// What rules had to do with absent nodes.
#[derive(Default)]
pub(super) struct Absences {
    /// The last time at which an active rule had a link of each node.
    concerned: BTreeMap<NodeId, Nanos>,
    /// The node and the start of each absence that has made the result undecided.
    reported: BTreeSet<(NodeId, Nanos)>,
}

impl Absences {
    /// Records that a rule of a cluster of so many nodes was active at this time.
    pub(super) fn active(&mut self, rule: &Rule, nodes: usize, at: Nanos) {
        for (from, to) in rule.links.iter().map(|link| link.ends(nodes)) {
            for node in [from, to] {
                let last = self.concerned.entry(node).or_default();
                *last = at.max(*last);
            }
        }
    }

    fn is_concerned(&self, node: NodeId, since: Nanos) -> bool {
        self.concerned.get(&node).is_some_and(|last| *last >= since)
    }

    /// Looks for such nodes; `last` at the end of the run.
    pub(super) fn follow(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        last: bool,
    ) -> Result<(), Error> {
        // Nodes that raftq has started stay where they are, and their restarts are announced.
        if cx.run.host.as_ref().is_some_and(|hosted| hosted.reach == Reach::Everything) {
            return Ok(());
        }
        let all = cx.attached.follow(last)?;
        let (table, now) = (&cx.attached.table, clock::now_ns());
        if !all.is_empty() {
            for rule in rules.active(table) {
                self.active(rule, table.nodes.len(), now);
            }
        }
        if all.iter().any(|moved| !matches!(moved, Moved::Absent(Absence { is_over: false, .. }))) {
            rules.selecting.look_again();
            if let Some(hosted) = &cx.run.host {
                hosted.host.attached(&cx.attached);
            }
        }
        let mut restarted = BTreeMap::new();
        for moved in all {
            match moved {
                Moved::Gone(node) => cx.note(&format!("{} has ended", cx.name(node))),
                Moved::Back { node, place, was_connected } => {
                    cx.note(&format!("{} has started again in {place}", cx.name(node)));
                    restarted.insert(node, was_connected);
                }
                Moved::Relocated(node, addresses) => {
                    let controller = cx.run.controller;
                    controller.inspect(|it| it.moved(node, &addresses, &cx.attached));
                }
                Moved::Vacated(node) => {
                    let name = cx.name(node);
                    cx.note(&format!("rules no longer act on the former address of {name}"));
                }
                Moved::Unobserved(node, why) => cx.passed_unseen(format!(
                    "{:.1} s after the start {} is no longer observed: {why}",
                    cx.t().as_secs_f64(),
                    cx.name(node),
                )),
                Moved::Absent(absence) => {
                    let was_connected = restarted.get(&absence.node).copied();
                    self.weigh(cx, &absence, was_connected, last);
                }
            }
        }
        Ok(())
    }

    /// Makes the result undecided if a node may have escaped a rule or the checks of messages.
    /// `was_connected` is known if it has just started again in a new namespace.
    fn weigh(
        &mut self,
        cx: &mut Context<'_>,
        absence: &Absence,
        was_connected: Option<bool>,
        last: bool,
    ) {
        let Absence { node, since, what, doubt, is_over } = absence;
        let why = match (doubt, was_connected) {
            (Some(doubt), _) => doubt.as_str(),
            (_, Some(true)) => "it was connected before raftq's rules were in place again",
            (_, None) if *is_over => "it has the address again",
            (_, None) if last => "it did not come back, and may run at another address",
            _ => return,
        };
        let effect = if self.is_concerned(*node, *since) {
            Some("a rule concerned it meanwhile, and its packets may have passed unseen")
        } else if doubt.is_some() && cx.attached.table.protocol.is_some() {
            Some("its messages were not judged from then on")
        } else {
            None
        };
        let seconds = since.saturating_sub(cx.attached.start).as_secs_f64();
        let said = format!("{seconds:.1} s after the start {} {what} ({why})", cx.name(*node));
        match effect {
            Some(effect) if self.reported.insert((*node, *since)) => {
                cx.passed_unseen(format!("{said}: {effect}"));
            }
            None if last && !is_over => cx.warn(format!("{said}: no rule concerned it since")),
            _ => {}
        }
    }
}

/// A container or pod on another host has these addresses now.
pub(super) fn moved_elsewhere(
    cx: &mut Context<'_>,
    rules: &mut ActiveRules<'_>,
    node: NodeId,
    to: &[IpAddr],
) -> Result<(), Error> {
    if cx.attached.plan.sites.iter().any(|site| site.local.contains(&node)) {
        return Ok(());
    }
    cx.attached.relocate(node, to)?;
    rules.selecting.look_again();
    cx.run.host.iter().for_each(|hosted| hosted.host.attached(&cx.attached));
    let what = to.first().map_or("left its address".into(), |to| format!("the address {to}"));
    cx.note(&format!("{} has {what}", cx.name(node)));
    Ok(())
}
