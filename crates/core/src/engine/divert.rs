//! Packets that have to come again as single segments with all bytes, and those that follow them.
//!
//! A first queue delivers GSO packets and copies of headers, since most packets need no more. A
//! rule that needs more (a chance, a cut of data) gets its packets, and only those, by a second
//! queue. So a packet of a first queue is checked here before it is read or judged. Once a packet
//! of a flow was sent there, all later ones have to follow, or they would overtake it. This ends
//! when the caller has processed everything in the second queues ([`Engine::segments_are_in`]).
//!
//! A rule that an event activates applies to the very packet that showed the event, which is not
//! known before the packet is read. So its links always have single segments. For the same reason,
//! rules that follow the leader have them on every link to which they may apply.

use super::flows::{Dialler, FlowId, FlowKey};
use super::identity::Ends;
use super::{Engine, Facts};
use crate::packet::{LinkId, NodeId, PacketView};
use crate::rules::table::{Action, Needs};
use crate::time::Nanos;
use rustc_hash::FxBuildHasher;
use std::collections::HashSet;

/// Limit of diverted flows that are known between two reads of the second queues; beyond it, all
/// flows are diverted.
const FLOWS_MAX: usize = 1_024;

/// The flows with packets on their way to a second queue.
#[derive(Debug)]
pub(super) struct Diverted {
    flows: HashSet<FlowKey, FxBuildHasher>,
    /// Whether there were more flows than the limit.
    all: bool,
    /// Whether there are second queues.
    possible: bool,
}

impl Diverted {
    pub(super) fn new() -> Self {
        let flows = HashSet::with_capacity_and_hasher(FLOWS_MAX, FxBuildHasher);
        Self { flows, all: false, possible: false }
    }

    #[inline]
    fn is_none(&self) -> bool {
        self.flows.is_empty()
    }

    fn has(&self, flow: &FlowKey) -> bool {
        self.all || self.flows.contains(flow)
    }

    fn add(&mut self, flow: FlowKey) {
        if self.flows.len() < FLOWS_MAX {
            self.flows.insert(flow);
        } else {
            self.all |= !self.flows.contains(&flow);
        }
    }
}

impl Engine {
    /// Whether a packet of a first queue is to come again by the second, before it is read or
    /// judged. `whole`: the copy has all its bytes. Neither counts nor draws anything.
    #[inline]
    pub fn diverts(&mut self, now: Nanos, view: &PacketView, whole: bool) -> bool {
        let needs = self.plan.layout.needs;
        let missing = Needs {
            segments: needs.segments && view.segments > 1,
            bytes: needs.bytes && !whole,
            injects: false,
        };
        if !missing.segments && !missing.bytes && self.diverted.is_none() {
            return false;
        }
        self.diverts_for(now, view, missing)
    }

    #[inline(never)]
    fn diverts_for(&mut self, now: Nanos, view: &PacketView, missing: Needs) -> bool {
        let (flow, _) = FlowKey::of(view.src, view.dst, view.proto);
        if self.diverted.has(&flow) {
            return true;
        }
        if self.start.is_none() || !self.is_needed(now, view, &flow, missing) {
            return false;
        }
        self.diverted.add(flow);
        true
    }

    /// What the rules in force need of packets, active or not.
    #[must_use]
    pub fn needs(&self) -> Needs {
        // Kills and stalls end with resets where that is possible, but do not require it.
        let table = &self.plan.table;
        let mut actions = table.rules.iter().flat_map(|rule| &rule.actions);
        let injects = table.faults.iter().any(|fault| fault.action.kills())
            || actions.any(|action| matches!(action, Action::Stall { .. }));
        self.plan.layout.needs.or(Needs { injects, ..Needs::default() })
    }

    /// Whether packets may be on their way to second queues.
    #[inline]
    #[must_use]
    pub fn has_diverted(&self) -> bool {
        !self.diverted.is_none()
    }

    /// Records that everything sent to second queues was received and judged.
    pub fn segments_are_in(&mut self) {
        self.diverted.flows.clear();
        self.diverted.all = false;
    }

    /// Sets whether packets can come again: every queue has a second one, which is its own second
    /// queue.
    pub fn has_second_queues(&mut self, has: bool) {
        self.diverted.possible = has;
    }

    /// Whether a packet that waited for its sender, which is known now, has to come again: its
    /// bytes are no longer available.
    pub(super) fn diverts_waiting(&mut self, facts: &Facts, id: FlowId) -> bool {
        if !self.diverted.possible {
            return false;
        }
        let flow = self.flows.get(id).key;
        if self.diverted.has(&flow) {
            return true;
        }
        let missing = Needs { segments: facts.segments > 1, bytes: true, injects: false };
        let ports = [facts.src_port, facts.dst_port];
        let needed = meets(self.plan.layout.needy(facts.link, facts.proto, ports), missing);
        if needed {
            self.diverted.add(flow);
        }
        needed
    }

    /// Whether a rule on the packet's link needs something that is missing here (`missing`).
    fn is_needed(&self, now: Nanos, view: &PacketView, flow: &FlowKey, missing: Needs) -> bool {
        let layout = &self.plan.layout;
        let ports = [view.src.port, view.dst.port];
        let on = |from: NodeId, to: NodeId| {
            let link = LinkId::new(from, to, self.plan.table.nodes.len());
            meets(layout.needy(link, view.proto, ports), missing)
        };
        let (peer, to_peer) = match self.plan.identity.ends(view) {
            Ends::Known(from, to) => return on(from, to),
            Ends::Foreign => return false,
            Ends::ToNode(peer) => (peer, true),
            Ends::FromNode(peer) => (peer, false),
        };
        match self.flows.find(flow).map(|flow| flow.dialler) {
            Some(Dialler::Node(other)) if to_peer => on(other, peer),
            Some(Dialler::Node(other)) => on(peer, other),
            Some(Dialler::Stranger(until) | Dialler::Unfound(until) | Dialler::Closed(until))
                if now < until =>
            {
                false
            }
            // The sender has to be looked up, and the packet's bytes are gone when the answer
            // arrives.
            _ => meets(layout.all_needy(view.proto, ports), missing),
        }
    }
}

fn meets(mut needs: impl Iterator<Item = Needs>, missing: Needs) -> bool {
    needs.any(|n| n.segments && missing.segments || n.bytes && missing.bytes)
}
