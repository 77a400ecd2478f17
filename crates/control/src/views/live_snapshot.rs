//! The document for live views, with everything at once (`api/snapshot.rs`).

use super::View;
use super::cuts::Cuts;
use crate::api::JSON;
use crate::api::round_trips::{Measurement, RoundTrips};
use raftq_api::snapshot::{
    FaultSeen, KindSeen, LeaderSeen, LinkSeen, MessagesSeen, NodeSeen, RULES_MAX, RoleSeen,
    RoundTripSeen, RulesSeen, Snapshot, TotalsSeen, WARNINGS_MAX,
};
use raftq_core::observe::Role;
use raftq_core::packet::{LinkId, NodeId};
use raftq_datapath::monitor::counts::Tally;
use raftq_kernel::control_socket::http::Response;
use serde_json::Value;

/// The document with rules from the `from`-th on.
pub(crate) fn snapshot(view: View<'_>, trips: &mut RoundTrips, from: usize) -> Response {
    let table = &view.cx.attached.table;
    let now = raftq_common::clock::now_ns();
    let looked = match &view.cx.attached.elsewhere {
        Some(live) => {
            let mut live = live.lock();
            live.watched = Some(now);
            Measurement { trips: live.trips.clone(), error: None }
        }
        None => trips.look(view.cx.attached.nodes(), &view.cx.attached.plan),
    };
    let tally = view.cx.attached.tally();
    let leader = view.rules.leader(view.cx);
    let warnings = &view.cx.attached.warnings;
    let shown = warnings.len().saturating_sub(WARNINGS_MAX);
    let active = view.records().filter(|(_, record)| record.is_active());
    let cuts = Cuts::new(table, active.filter_map(|(i, _)| table.rules.get(i?)));
    let snapshot = Snapshot {
        run: view.cx.attached.run_id().to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        pid: std::process::id(),
        t_s: view.cx.t().as_secs_f64(),
        ends_in_s: view.ends_in_s(),
        protocol: table.protocol.map(|protocol| protocol.name.to_owned()),
        leader: view.leader().map(|(node, term)| LeaderSeen { node: node.into(), term }),
        term: tally.and_then(Tally::term),
        nodes: nodes(view, tally, leader.map(|leader| leader.node), &cuts),
        messages: messages(tally),
        links: links(view, &looked, &cuts),
        no_round_trips: looked.error,
        totals: totals(view),
        rules: some_rules(view, from),
        events: view.cx.events.recent.iter().cloned().collect(),
        warnings: warnings[shown..].to_vec(),
        warnings_more: shown,
    };
    match serde_json::to_vec(&snapshot) {
        Ok(body) => Response { status: 200, kind: JSON, body, allow: None },
        Err(e) => Response::error(500, &format!("no document ({e})"), "this is a bug in raftq"),
    }
}

fn nodes(
    view: View<'_>,
    tally: Option<&Tally>,
    leader: Option<NodeId>,
    cuts: &Cuts<'_>,
) -> Vec<NodeSeen> {
    let mut nodes: Vec<NodeSeen> = Vec::new();
    for (i, node) in view.cx.attached.table.nodes.iter().enumerate() {
        let id = NodeId::at(i);
        let asked = if leader == Some(id) { Role::Leader } else { Role::Unknown };
        let (role, term, messages) = match tally.map(|tally| tally.node(id)) {
            // No message was read, but the nodes may have been asked who leads.
            None | Some((Role::Unknown, None, _)) => (asked, None, 0),
            Some(seen) => seen,
        };
        let role = match role {
            Role::Leader => RoleSeen::Leader,
            Role::Candidate => RoleSeen::Candidate,
            Role::Follower => RoleSeen::Follower,
            Role::Unknown | Role::Leaderless | Role::Down => RoleSeen::Unknown,
        };
        let (faults, is_cut_off) = (Vec::new(), cuts.isolates(id));
        nodes.push(NodeSeen { name: node.name.clone(), role, term, messages, faults, is_cut_off });
    }
    for (record, node) in view.rules.controller.victims() {
        let (rule, action) = (record.name().into(), record.fault().action.name().into());
        nodes[node].faults.push(FaultSeen { rule, action });
    }
    nodes
}

fn links(view: View<'_>, looked: &Measurement, cuts: &Cuts<'_>) -> Vec<LinkSeen> {
    let nodes = view.cx.attached.table.nodes.len();
    let mut links: Vec<LinkSeen> = Vec::new();
    for (i, counts) in view.cx.attached.counters.links.iter().enumerate() {
        let (from, to) = LinkId::at(i).ends(nodes);
        let trip = looked.trips.iter().find(|trip| (trip.from, trip.to) == (from, to));
        let traffic = view.cx.attached.traffic(LinkId::at(i));
        if traffic.segments == 0 && trip.is_none() {
            continue;
        }
        links.push(LinkSeen {
            from: usize::from(from.0),
            to: usize::from(to.0),
            packets: traffic.segments,
            bytes: traffic.bytes,
            dropped: counts.dropped.get(),
            trimmed: counts.trimmed.get(),
            delayed: counts.delayed.get(),
            round_trip: trip.filter(|_| cuts.has_round_trips(from, to)).map(|trip| RoundTripSeen {
                rtt_us: trip.rtt_us,
                varies_us: trip.varies_us,
                least_us: trip.least_us,
                connections: trip.connections,
                resent: trip.resent,
            }),
        });
    }
    links
}

fn totals(view: View<'_>) -> TotalsSeen {
    let totals = &view.cx.attached.counters.totals;
    let losses = view.cx.attached.losses();
    TotalsSeen {
        packets: view.cx.attached.packets(),
        held: totals.held.get(),
        unattributed: totals.unattributed.get(),
        lost: losses.queue_dropped + losses.user_dropped,
        overflow: totals.overflow.get(),
    }
}

/// Faults come after the rules, as in the whole list.
fn some_rules(view: View<'_>, from: usize) -> RulesSeen<Value> {
    let total = view.records().count();
    let from = from.min(total.saturating_sub(1));
    let list = view.records().skip(from).take(RULES_MAX).map(|(i, it)| view.listed(i, it));
    RulesSeen { total, active: view.rules.controller.active().count(), from, list: list.collect() }
}

fn messages(tally: Option<&Tally>) -> MessagesSeen {
    let Some(tally) = tally else { return MessagesSeen::default() };
    let there = tally.kinds().filter(|(_, count)| *count > 0);
    let kinds = there.map(|(kind, count)| KindSeen { kind: kind.word().to_owned(), count });
    MessagesSeen { kinds: kinds.collect(), missed: tally.missed() }
}
