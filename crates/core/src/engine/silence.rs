//! Nodes whose packets are all dropped, because a fault is being applied to their processes.
//!
//! A silence begins with the very packet that triggers a fault, or by order of the main thread.
//! Both are reported to the main thread, which ends the silence when the slow work is done. Several
//! faults may silence one node; its packets pass again when all of them have ended. Held packets
//! are still delivered, unless a whole host is to be lost (`crash`). What a node sends while it is
//! being killed never arrives (`lost.rs`).

use super::{Engine, Outlet, Release, let_go, lost};
use crate::packet::{LinkId, NodeId};
use crate::rules::table::{NodeBits, TRIGGERS_MAX, Table, Trigger};
use crate::time::Nanos;
use serde::{Deserialize, Serialize};

/// A silence that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silenced {
    /// The fault that caused it, by its index in the table.
    pub fault: u16,
    /// The nodes that are silent.
    pub nodes: NodeBits,
    /// When it began, since the start of the rules' clock.
    pub at: Nanos,
    /// The link of the packet that triggered it, or the sender's link to itself if the receiver is
    /// not known; `None` if the main thread ordered it.
    pub by: Option<LinkId>,
    /// Whether held packets of these nodes are dropped.
    pub drops_held: bool,
}

/// The silent nodes, and the silences that are not reported yet.
#[derive(Debug)]
pub(super) struct Silence {
    mask: NodeBits,
    /// The silent nodes that are being killed, or have been.
    dying: NodeBits,
    /// The number of silences for a kill so far.
    pub(super) kills: u64,
    spares_processes: bool,
    /// The number of faults that silence each node.
    depth: [u16; NodeBits::BITS as usize],
    unreported: Vec<Silenced>,
}

impl Silence {
    pub(super) fn new() -> Self {
        let depth = [0; NodeBits::BITS as usize];
        Self {
            mask: 0,
            dying: 0,
            kills: 0,
            spares_processes: false,
            depth,
            unreported: Vec::with_capacity(TRIGGERS_MAX),
        }
    }

    /// Whether any node is silent.
    #[inline]
    pub(super) fn is_any(&self) -> bool {
        self.mask != 0
    }

    pub(super) fn has(&self, node: NodeId) -> bool {
        self.mask & bit(node) != 0
    }

    #[inline]
    pub(super) fn is_any_dying(&self) -> bool {
        self.dying != 0
    }

    pub(super) fn is_dying(&self, node: NodeId) -> bool {
        self.dying & bit(node) != 0
    }

    /// Whether an end of this link is silent.
    #[inline]
    pub(super) fn covers(&self, link: LinkId, nodes: usize) -> bool {
        if self.mask == 0 {
            return false;
        }
        let (from, to) = link.ends(nodes);
        self.has(from) || self.has(to)
    }

    /// Begins the silence of a fault that a packet triggers. Does nothing, and returns false, at
    /// the limit of unreported silences, since the main thread would not learn of it.
    #[must_use]
    pub(super) fn trigger(
        &mut self,
        t: Nanos,
        trigger: &Trigger,
        by: LinkId,
        table: &Table,
    ) -> bool {
        let all = table.nodes.len();
        let nodes = if trigger.nodes == 0 { bit(by.ends(all).0) } else { trigger.nodes };
        let Trigger { fault, drops_held, .. } = *trigger;
        self.begin(Silenced { fault, nodes, at: t, by: Some(by), drops_held }, table)
    }

    fn begin(&mut self, silenced: Silenced, table: &Table) -> bool {
        if self.unreported.len() == self.unreported.capacity() {
            return false;
        }
        self.mask |= silenced.nodes;
        let fault = table.faults.get(usize::from(silenced.fault));
        if fault.is_some_and(|fault| fault.action.kills()) && !self.spares_processes {
            self.dying |= silenced.nodes;
            self.kills += 1;
        }
        for (i, depth) in self.depth.iter_mut().enumerate() {
            *depth += u16::from(silenced.nodes & (1 << i) != 0);
        }
        self.unreported.push(silenced);
        true
    }
}

fn bit(node: NodeId) -> NodeBits {
    1 << node.0
}

impl Engine {
    /// Silences nodes for a fault that no packet triggers; reported like the others. Does nothing,
    /// and returns false, at the limit of unreported silences.
    pub fn silence(&mut self, now: Nanos, fault: u16, nodes: NodeBits, drops_held: bool) -> bool {
        let at = now.saturating_sub(self.start.unwrap_or(now));
        self.silence.begin(Silenced { fault, nodes, at, by: None, drops_held }, &self.plan.table)
    }

    /// For recorded packets: no process is really killed, so its connections go on.
    pub fn spare_processes(&mut self) {
        self.silence.spares_processes = true;
    }

    /// Ends a node's silence for one fault; returns the time on the rules' clock.
    pub fn end_silence(&mut self, now: Nanos, node: NodeId) -> Nanos {
        let depth = &mut self.silence.depth[usize::from(node.0)];
        *depth = depth.saturating_sub(1);
        if *depth == 0 {
            self.silence.mask &= !bit(node);
            self.silence.dying &= !bit(node);
        }
        now.saturating_sub(self.start.unwrap_or(now))
    }

    /// Whether there are silences that are not reported yet.
    #[inline]
    #[must_use]
    pub fn has_unreported_silence(&self) -> bool {
        !self.silence.unreported.is_empty()
    }

    /// Passes each new silence to `report`, once, and drops the held packets of a host that is to
    /// be lost. Call it before any held packet is released. If `report` returns false, the silence
    /// is reported again.
    pub fn report_silences(
        &mut self,
        mut report: impl FnMut(Silenced) -> bool,
        out: &mut impl Outlet,
    ) {
        let lost = self.silence.unreported.iter_mut();
        let lost = lost.filter_map(|s| std::mem::take(&mut s.drops_held).then_some(s.nodes));
        let nodes = lost.fold(0, |all, nodes| all | nodes);
        if nodes != 0 {
            self.drop_held_of(nodes, out);
        }
        self.silence.unreported.retain(|silenced| !report(*silenced));
    }

    fn drop_held_of(&mut self, nodes: NodeBits, out: &mut impl Outlet) {
        let (plan, flows) = (&*self.plan, &mut self.flows);
        let all = plan.table.nodes.len();
        let before = self.held.len();
        let (silence, stalls, pending) =
            (&self.silence, &mut self.stalls, &mut self.pending_resets);
        // A reset does not wait for what is dropped here.
        for reset in pending.iter_mut() {
            reset.expect_nothing_of(|node| nodes & bit(node) != 0);
        }
        self.held.remove(out, |held, out| {
            let (from, to) = held.facts.link.ends(all);
            if nodes & (bit(from) | bit(to)) == 0 {
                return false;
            }
            let segments = u64::from(held.facts.segments);
            plan.counters.link(held.facts.link).dropped.add(segments);
            plan.counters.totals.silenced.add(segments);
            let is_current = |id| flows.same(id, held.facts.generation).is_some();
            if silence.is_dying(from) && held.facts.flow.is_some_and(is_current) {
                let are_gone = [true, silence.is_dying(to)];
                lost::note(stalls, pending, are_gone, &held.facts, (from, to), |_| Nanos::ZERO);
            }
            let_go(flows, held);
            out.leave(Release { drop: true, ..Release::of(held) });
            true
        });
        if self.held.len() < before {
            self.renew_order();
            self.note_held();
        }
    }
}
