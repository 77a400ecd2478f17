//! Data that is lost when a node is killed.
//!
//! Dropping a segment does not lose it: a socket outlives its process, and retransmits for minutes.
//! So the direction is stalled from that segment on, and its connection is reset, which also
//! outlasts raftq. This applies to the packet at which a node is killed, and to all data that the
//! node sends until it is dead.
//!
//! A socket with unread data ends with a RST, which is never retransmitted. It is replaced in the
//! same way; otherwise a peer that waits for a response would not learn of the kill.
//!
//! ```text
//! data is dropped --> stalled --> the silence is over, held data has left --> RSTs to both ends
//! ```

use super::flows::FlowId;
use super::stalls::{Stalls, is_of};
use super::{Engine, Facts, Rst};
use crate::packet::{NodeId, Proto, tcp_flags};
use crate::time::Nanos;

/// Limit of connections that wait for their reset. Others are reset when their sender retransmits.
pub(super) const PENDING_MAX: usize = 4_096;

/// A direction that has lost data, and whose connection is not reset yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingReset {
    flow: FlowId,
    generation: u32,
    direction: u8,
    /// The reset waits until these nodes are not silent: a host that has crashed sends nothing.
    ends: (NodeId, NodeId),
    /// When the last held data of this direction is due.
    after: Nanos,
}

impl PendingReset {
    /// The held packets of some nodes are dropped.
    pub(super) fn expect_nothing_of(&mut self, is_dropped: impl Fn(NodeId) -> bool) {
        if is_dropped(self.ends.0) || is_dropped(self.ends.1) {
            self.after = Nanos::ZERO;
        }
    }
}

impl Engine {
    /// Makes sure that the data of a packet between two nodes never arrives.
    pub(super) fn lose(&mut self, facts: &Facts) {
        self.lose_between(facts, facts.link.ends(self.plan.table.nodes.len()));
    }

    /// The same for any packet. If only one of its `ends` is known, that one is given twice.
    #[inline(never)]
    pub(super) fn lose_between(&mut self, facts: &Facts, ends: (NodeId, NodeId)) {
        let Self { stalls, pending_resets, silence, held, .. } = self;
        let are_gone = [silence.is_dying(ends.0), silence.is_dying(ends.1)];
        note(stalls, pending_resets, are_gone, facts, ends, |flow| {
            let held = held.iter().filter(|it| is_of(it, flow, facts.generation, facts.direction));
            held.filter(|it| it.facts.data).map(|it| it.due).max().unwrap_or(Nanos::ZERO)
        });
    }

    /// Whether a connection waits only for the next call of [`Engine::release`].
    pub(super) fn has_due_reset(&self) -> bool {
        self.pending_resets.iter().any(|pending| self.is_due(pending, Nanos::ZERO))
    }

    fn is_due(&self, pending: &PendingReset, now: Nanos) -> bool {
        let PendingReset { flow, direction, ends, after, .. } = *pending;
        // What a rule holds has no due time.
        let is_delivered = after <= now
            || (after == Nanos::MAX && self.flows.get(flow).held[usize::from(direction)] == 0);
        is_delivered && !self.silence.has(ends.0) && !self.silence.has(ends.1)
    }

    /// Resets the connections that have lost data, as far as they need not wait any more.
    #[inline(never)]
    pub(super) fn reset_lost(&mut self, now: Nanos) {
        let mut all = std::mem::take(&mut self.pending_resets);
        all.retain(|pending| {
            let is_due = self.is_due(pending, now);
            if is_due && self.flows.same(pending.flow, pending.generation).is_some() {
                self.reset_stalled(pending.flow, pending.direction);
            }
            !is_due
        });
        self.pending_resets = all;
    }

    /// Resets all stalled connections, because their retransmissions would pass from now on.
    pub(super) fn reset_all_stalled(&mut self) {
        self.pending_resets.clear();
        for flow in (0..self.flows.len() as u32).map(FlowId) {
            for direction in [0, 1] {
                if self.stalls.get(flow, direction).is_some_and(|stall| !stall.is_reset) {
                    self.reset_stalled(flow, direction);
                }
            }
        }
    }

    /// Either RST is enough to lose the data. The one for the sender may fail: that end may be on
    /// another host of a fleet, or in a container that is gone.
    fn reset_stalled(&mut self, id: FlowId, direction: u8) {
        let Some(stall) = self.stalls.get(id, direction) else { return };
        (stall.awaits_reset, stall.is_reset) = (false, true);
        let (stall, flow, direction) = (*stall, self.flows.get(id), usize::from(direction));
        let (ends, ack) = ([flow.key.low, flow.key.high], flow.acked[direction]);
        let (src, dst) = (ends[direction], ends[1 - direction]);
        self.order_reset(Rst { src: dst, dst: src, seq: ack, ack: stall.end, is_optional: true });
        for seq in stall.expected() {
            let is_optional = stall.is_receiver_gone || !stall.has_data();
            self.order_reset(Rst { src, dst, seq, ack, is_optional });
        }
        self.count_reset(Some(id));
    }
}

/// Stalls the direction of a packet, and plans its reset for the time that `last_due` returns.
pub(super) fn note(
    stalls: &mut Stalls,
    pending: &mut Vec<PendingReset>,
    [is_sender_gone, is_receiver_gone]: [bool; 2],
    facts: &Facts,
    ends: (NodeId, NodeId),
    last_due: impl FnOnce(FlowId) -> Nanos,
) {
    let has_payload = facts.proto == Proto::Tcp && facts.data && facts.payload_len() > 0;
    let is_last = facts.flags & tcp_flags::RST != 0 && is_sender_gone;
    let Some(flow) = facts.flow.filter(|_| has_payload || is_last) else { return };
    let Some(stall) = stalls.begin_loss(facts) else { return };
    stall.is_receiver_gone |= is_receiver_gone;
    if !stall.awaits_reset && pending.len() < PENDING_MAX {
        stall.awaits_reset = true;
        let Facts { generation, direction, .. } = *facts;
        pending.push(PendingReset { flow, generation, direction, ends, after: last_due(flow) });
    }
}
