//! Cuts that end by resetting the connections that they starved.
//!
//! When such a rule ends, both ends of each connection that lost packets to it get a RST, so that
//! neither waits for TCP to try again. A RST is accepted only with the exact sequence number that
//! its receiver expects (RFC 5961). The receiver's own segments contain that number, also those
//! that the cut dropped.

use super::flows::{FlowId, Flows};
use super::stalls::Orphans;
use super::{Engine, Facts, Prepared};
use crate::packet::{Endpoint, Proto};

/// Limit of resets that wait to be sent; further ones are left out, and counted.
const RESETS_MAX: usize = 4_096;

/// A RST that replaces no packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rst {
    /// The end that it appears to come from.
    pub src: Endpoint,
    /// The end that receives it.
    pub dst: Endpoint,
    /// The sequence number that its receiver expects.
    pub seq: u32,
    /// Its acknowledgement number: after everything that its receiver has sent.
    pub ack: u32,
    /// Whether its receiver may be out of reach, so that a failure to send it is not counted.
    pub is_optional: bool,
}

/// The flows that lost packets to one rule.
#[derive(Debug)]
pub(super) struct Starved {
    pub(super) rule: u16,
    /// A bit for each place of the table of flows.
    flows: Box<[u64]>,
    /// Whether any bit may be set.
    any: bool,
}

impl Starved {
    pub(super) fn new(rule: u16, flows: usize) -> Self {
        Self { rule, flows: vec![0; flows.div_ceil(64)].into(), any: false }
    }

    pub(super) fn forget(&mut self, id: FlowId) {
        if self.any {
            self.flows[id.0 as usize / 64] &= !(1 << (id.0 % 64));
        }
    }

    fn note(&mut self, id: FlowId) {
        self.flows[id.0 as usize / 64] |= 1 << (id.0 % 64);
        self.any = true;
    }

    pub(super) fn inherit(&mut self, old: &Self) {
        if old.any {
            self.flows.copy_from_slice(&old.flows);
            self.any = true;
        }
    }

    /// Removes all flows and returns them.
    fn take(&mut self) -> impl Iterator<Item = FlowId> {
        let some = if std::mem::take(&mut self.any) { &mut *self.flows } else { &mut [] };
        some.iter_mut().enumerate().flat_map(|(i, word)| {
            let bits = std::mem::take(word);
            (0..64)
                .filter(move |bit| bits & (1 << bit) != 0)
                .map(move |bit| FlowId(i as u32 * 64 + bit))
        })
    }
}

/// The resets that wait to be sent.
#[derive(Debug)]
pub(super) struct Resets {
    waiting: Vec<Rst>,
}

impl Resets {
    pub(super) fn new() -> Self {
        Self { waiting: Vec::with_capacity(RESETS_MAX) }
    }
}

impl Engine {
    /// Records that a rule has dropped a packet of a flow, which it has to heal when it ends.
    #[inline(never)]
    pub(super) fn starve(&mut self, rule: u16, facts: &Facts) {
        starve(&mut self.plan, &mut self.flows, rule, facts);
    }

    /// Resets the connections that any rule has starved, since all rules end.
    pub fn heal_cuts(&mut self) {
        for i in 0..self.plan.heals.len() {
            self.heal(self.plan.heals[i].rule);
        }
    }

    /// Another table is in force: rules of the same name keep the flows that they have starved;
    /// those of other rules are healed.
    pub(super) fn keep_heals(&mut self, old: &mut Prepared) {
        for former in &mut old.heals {
            let heir = self.plan.heir(former.rule);
            let heals = &mut self.plan.heals;
            let at = heir.and_then(|rule| heals.binary_search_by_key(&rule, |h| h.rule).ok());
            match at {
                Some(at) => heals[at].inherit(former),
                None => self.heal_all(former),
            }
        }
    }

    /// Resets the connections that a rule has starved, since it has ended.
    #[inline(never)]
    pub(super) fn heal(&mut self, rule: u16) {
        let heals = &self.plan.heals;
        let Ok(at) = heals.binary_search_by_key(&rule, |heal| heal.rule) else { return };
        let none = Starved { rule, flows: Box::default(), any: false };
        let mut starved = std::mem::replace(&mut self.plan.heals[at], none);
        self.heal_all(&mut starved);
        self.plan.heals[at] = starved;
    }

    fn heal_all(&mut self, starved: &mut Starved) {
        let Self { plan, flows, resets, stalls, seq, .. } = self;
        for id in starved.take() {
            for direction in [0, 1] {
                match rst(flows, id, direction) {
                    Some(rst) if resets.waiting.len() < RESETS_MAX => resets.waiting.push(rst),
                    _ => plan.counters.totals.unhealed.add(1),
                }
            }
            let flow = flows.get_mut(id);
            if !std::mem::replace(&mut flow.is_reset, true) {
                plan.counters.totals.resets.add(1);
            }
            for direction in [0, 1] {
                if flow.held[usize::from(direction)] > 0 {
                    let generation = flow.generation;
                    stalls.leave_behind(Orphans { flow: id, generation, direction, before: *seq });
                    flow.held[usize::from(direction)] = 0;
                }
                flow.track[usize::from(direction)].lost = None;
            }
        }
    }

    /// Sends a RST to the end of a packet's connection that sends in this direction.
    pub(super) fn reset_end(&mut self, facts: &Facts, direction: u8, seq: Option<u32>) {
        let rst = facts.flow.and_then(|id| rst(&self.flows, id, usize::from(direction)));
        // Otherwise that end is reset with its next segment.
        if let Some(rst) = rst.filter(|_| self.resets.waiting.len() < RESETS_MAX) {
            self.resets.waiting.push(Rst { seq: seq.unwrap_or(rst.seq), ..rst });
        }
    }

    /// Has a RST sent, or counts it if there is no room.
    pub(super) fn order_reset(&mut self, rst: Rst) {
        if self.resets.waiting.len() < RESETS_MAX {
            self.resets.waiting.push(rst);
        } else {
            self.plan.counters.totals.unhealed.add(1);
        }
    }

    /// Whether there are resets to be sent.
    #[inline]
    #[must_use]
    pub fn has_resets(&self) -> bool {
        !self.resets.waiting.is_empty()
    }

    /// Passes each reset that is to be sent to `send`, once. Packets that were released before have
    /// to reach their receivers first.
    pub fn take_resets(&mut self, mut send: impl FnMut(&Rst)) {
        self.resets.waiting.drain(..).for_each(|rst| send(&rst));
    }
}

/// Records that a rule has dropped a packet of a flow, if the rule heals by resets.
pub(super) fn starve(plan: &mut Prepared, flows: &mut Flows, rule: u16, facts: &Facts) {
    let (Some(id), Proto::Tcp) = (facts.flow, facts.proto) else { return };
    let Some(starved) = plan.starved(rule, id) else { return };
    starved.note(id);
    let track = &mut flows.get_mut(id).track[usize::from(facts.direction)];
    if facts.behind != facts.seq {
        let earlier = |lost: u32| lost.wrapping_sub(facts.seq).cast_signed() > 0;
        if track.lost.is_none_or(earlier) {
            track.lost = Some(facts.seq);
        }
    }
}

/// The RST for the end that sends in this direction.
fn rst(flows: &Flows, id: FlowId, direction: usize) -> Option<Rst> {
    let flow = flows.get(id);
    let (own, other) = (&flow.track[direction], &flow.track[1 - direction]);
    // An end that opened a connection and got no answer accepts a RST that acknowledges its SYN,
    // with any sequence number (RFC 9293, 3.10.7.3).
    let dials = own.next.map(|_| 0);
    let seq = own.expects.or(other.lost).or(other.next).or(dials)?;
    let ends = [flow.key.low, flow.key.high];
    let (dst, src) = (ends[direction], ends[1 - direction]);
    Some(Rst { src, dst, seq, ack: own.next.unwrap_or(0), is_optional: false })
}
