//! The verdict engine: decides what happens to each packet. It does no I/O, reads no clock, and its
//! only randomness is its seed. The same tables, packets and times give the same verdicts.
//!
//! ```text
//! packet_facts.rs      packet properties that rules match on;  verdict.rs  results of the engine
//! identity.rs   which nodes are the sender and the receiver
//! flows.rs      which connection a packet belongs to
//! layout.rs     which rules are active on its link, by port (layout/)
//! walk.rs       applies those rules, if the packet matches (matching.rs)
//! divert.rs     packets that must be split into segments first
//! impair.rs     single actions;  memory.rs  their state between packets
//! held.rs       packets held until they are due;  silence.rs  nodes whose packets are dropped
//! holds.rs      packets that rules hold;  heal.rs  cuts that end with resets
//! leadership.rs effects of decoded messages on rules;  rare_state.rs  state that few rules need
//! groups.rs     random groups keep their nodes from one event to the next
//! stalls.rs     connections that were stalled or reset;  late.rs  those reset for their sender
//! lost.rs       data that is lost when a node is killed
//! breakpoint.rs packets that wait for the rules of the next step
//! shared.rs     packets whose sender has to be looked up;  sender_lookup.rs  packets that wait for
//!               it
//! adoption.rs   another table comes into force
//! observing.rs  packets before the rules start, and after they were lifted
//! random/         randomness;  mangle/  changes to packets
//! counters.rs, count.rs, lateness.rs, port_use.rs  statistics
//! ```
//!
//! A packet enters by [`Engine::decide`]. If it has to wait, the caller passes it to
//! [`Engine::hold`] or [`Engine::wait`], and [`Engine::release`] lets it leave. Nothing on this
//! path allocates or locks; `crates/datapath/tests/no_alloc.rs` checks it.

#![allow(
    clippy::cast_possible_truncation,
    reason = "rules, links and packets have small numbers here, whose limits the table keeps"
)]

mod adoption;
mod breakpoint;
mod count;
pub mod counters;
mod divert;
pub mod flows;
mod groups;
mod heal;
pub mod held;
mod holds;
pub mod identity;
mod impair;
mod late;
pub mod lateness;
mod layout;
mod leadership;
mod lost;
pub mod mangle;
mod matching;
mod memory;
mod observing;
mod packet_facts;
pub mod port_use;
mod prepared;
pub mod random;
mod rare_state;
pub mod sender_lookup;
mod shared;
mod silence;
mod stalls;
pub mod stored_packets;
mod verdict;
mod walk;

pub use breakpoint::Reached;
pub use groups::NeedsGroups;
pub use heal::Rst;
pub use impair::{Copies, Damage};
pub use layout::Edge;
pub use leadership::{Content, SeenTransition};
pub use packet_facts::Facts;
pub use prepared::Prepared;
pub use sender_lookup::{Question, SocketOwner};
pub use shared::TooMany;
pub use silence::Silenced;
pub use verdict::{
    Changes, Decision, Extras, Full, HalfKnown, Keep, Outlet, Release, Token, Verdict,
};

use crate::packet::{LinkId, PacketView, Proto};
use crate::time::Nanos;
use breakpoint::{STOPPED, Stop};
use counters::Counters;
use divert::Diverted;
use flows::{Dialler, FLOWS_MAX, Flow, FlowKey, Flows, Touched};
use heal::Resets;
use held::{HELD_MAX, Held, Holder};
use identity::Ends;
use lateness::Lateness;
use leadership::Leadership;
use packet_facts::Found;
use sender_lookup::{TIMEOUT, WAITING_MAX, Waiting};
use silence::Silence;
use stalls::Stalls;
use std::sync::Arc;

/// The engine of one cluster.
#[derive(Debug)]
pub struct Engine {
    plan: Box<Prepared>,
    flows: Flows,
    held: Holder,
    waiting: Vec<Waiting>,
    silence: Silence,
    stalls: Stalls,
    pending_resets: Vec<lost::PendingReset>,
    resets: Resets,
    stop: Stop,
    diverted: Diverted,
    leadership: Leadership,
    start: Option<Nanos>,
    /// Whether links are found while `start` is `None`.
    observes: bool,
    seq: u64,
    /// Number of tables adopted so far.
    tables: u32,
    lateness: Lateness,
}

/// Sizes of an engine's memory, which is all reserved at the start.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Number of kernel queues, including the second ones.
    pub queues: usize,
    /// Limit of held packets for each queue.
    pub held: usize,
    /// Limit of known flows, from 1 to [`FLOWS_MAX`].
    pub flows: usize,
}

impl Limits {
    /// The default sizes for this number of queues.
    #[must_use]
    pub fn for_queues(queues: usize) -> Self {
        Self { queues, held: HELD_MAX, flows: FLOWS_MAX }
    }
}

impl Engine {
    /// An engine that accepts everything until [`Engine::start`].
    #[must_use]
    pub fn new(mut plan: Box<Prepared>, limits: Limits) -> Self {
        // No leader is known yet; nodes that a rule names in addition to the leader apply anyway.
        plan.follow(None);
        let flows = limits.flows.clamp(1, FLOWS_MAX);
        let lateness = Lateness::new(plan.table.links());
        let leadership = Leadership::new(plan.table.group.as_deref());
        Self {
            plan,
            flows: Flows::new(flows),
            held: Holder::new(limits.queues, limits.held),
            waiting: Vec::with_capacity(WAITING_MAX),
            silence: Silence::new(),
            stalls: Stalls::new(flows),
            pending_resets: Vec::with_capacity(lost::PENDING_MAX),
            resets: Resets::new(),
            stop: Stop::new(),
            diverted: Diverted::new(),
            leadership,
            start: None,
            observes: false,
            seq: 0,
            tables: 0,
            lateness,
        }
    }

    /// Starts the clock of the rules: their `at` counts from here.
    pub fn start(&mut self, now: Nanos) {
        self.start = Some(now);
    }

    /// Adds the lateness of packets that another engine has held.
    pub fn add_lateness(&mut self, recorded: &[(usize, Vec<(u64, u32)>)]) {
        self.lateness.add(recorded);
    }

    /// Whether the clock of the rules has started.
    #[must_use]
    pub fn has_started(&self) -> bool {
        self.start.is_some()
    }

    /// Forgets which process opened each known flow, so that it is looked up again.
    pub fn forget_diallers(&mut self) {
        self.flows.forget_diallers();
    }

    /// Adds a connection that existed before the first packet was seen, with the process that
    /// opened it, as it was found at `then`. What packets have shown since counts more.
    pub fn know_flow(&mut self, now: Nanos, then: Nanos, key: FlowKey, answer: SocketOwner) {
        let is_known = |flow: &Flow| {
            matches!(flow.dialler, Dialler::Node(_) | Dialler::Asked)
                || flow.opened.is_some_and(|opened| opened >= then)
        };
        if self.flows.find(&key).is_some_and(is_known) {
            return;
        }
        let touched = self.flows.enter(now, key, answer.dialler(now));
        self.note_touched(touched);
    }

    /// Starts and ends rules, passes each to `report`, and drops the held packets that a newly
    /// active rule drops. Called at the start of every batch, before its packets are judged.
    #[inline]
    pub fn advance(&mut self, now: Nanos, mut report: impl FnMut(Edge), out: &mut impl Outlet) {
        let Some(start) = self.start else { return };
        let t = now.saturating_sub(start);
        if t < self.plan.layout.next_edge() && !self.plan.just_adopted {
            return;
        }
        self.plan.just_adopted = false;
        let plan = &mut *self.plan;
        plan.unreported.drain(..).for_each(&mut report);
        let (counters, fresh) = (&plan.counters, &mut plan.fresh);
        let first = fresh.len();
        let minds = !plan.heals.is_empty() || !plan.holding.is_empty();
        let ended = &mut plan.ended;
        plan.layout.advance(t, |edge| {
            if !edge.active && minds && ended.len() < ended.capacity() {
                ended.push(edge.rule);
            }
            if edge.active {
                counters.rules[usize::from(edge.rule)].activations.add(1);
                if fresh.len() < fresh.capacity() {
                    fresh.push(edge.rule);
                }
            }
            report(Edge { counts: counters.rules[usize::from(edge.rule)].tally(), ..edge });
        });
        for i in first..self.plan.fresh.len() {
            self.fire_on_start(self.plan.fresh[i], t);
        }
        self.ask_for_groups(now, t);
        if !self.held.is_empty() && self.plan.layout.mark_fresh(&self.plan.fresh) {
            self.drop_held(now, start, out);
            self.plan.layout.unmark_fresh(&self.plan.fresh);
        }
        self.plan.fresh.clear();
        // Sorted for the binary search for each held packet.
        self.plan.ended.sort_unstable();
        for i in 0..self.plan.ended.len() {
            self.heal(self.plan.ended[i]);
        }
        if !self.plan.holding.is_empty() || self.held.has_rules() {
            self.end_holds(now, t);
        }
        self.plan.ended.clear();
    }

    /// Judges one packet without decoded messages.
    #[inline]
    pub fn decide(&mut self, now: Nanos, view: &PacketView) -> Decision {
        self.decide_with(now, view, &Content::default())
    }

    /// Judges one packet after processing the messages that it completes. So the first message of a
    /// new leader already counts as sent by the leader.
    #[inline]
    pub fn decide_with(
        &mut self,
        now: Nanos,
        view: &PacketView,
        content: &Content<'_>,
    ) -> Decision {
        let Some(start) = self.start else { return self.pass(now, view, content) };
        self.plan.counters.totals.packets.add(1);
        let (from, to) = match self.plan.identity.ends(view) {
            Ends::Known(from, to) => (from, to),
            Ends::Foreign => {
                self.plan.counters.totals.foreign.add(1);
                return Decision::foreign();
            }
            Ends::ToNode(peer) => return self.decide_shared(now, start, view, peer, true, content),
            Ends::FromNode(peer) => {
                return self.decide_shared(now, start, view, peer, false, content);
            }
        };
        let link = LinkId::new(from, to, self.plan.table.nodes.len());
        let mut facts = Facts::of(view, link);
        if self.plan.layout.tracks_flows
            || !self.held.is_empty()
            || self.stalls.is_any()
            || self.silence.is_any_dying()
        {
            facts.is_of(self.find_flow(now, view));
        }
        if self.plan.layout.looks_closely {
            self.look_closely(&mut facts, view, content);
        }
        if !content.messages.is_empty() {
            let kills = self.silence.kills;
            self.receive(now, Some(from), Some(link), content.messages, content.entries);
            if self.silence.kills > kills {
                self.lose(&facts);
            }
        }
        self.apply_rules(now, start, facts, content.messages)
    }

    /// Determines packet properties that only few rules need.
    #[inline(never)]
    fn look_closely(&self, facts: &mut Facts, view: &PacketView, content: &Content<'_>) {
        facts.dialled = self.plan.identity.dialled(view);
        let patterns = self.plan.table.patterns.iter().enumerate();
        facts.patterns = patterns
            .filter(|(_, pattern)| pattern.is_in(content.payload))
            .fold(0, |bits, (i, _)| bits | 1 << i);
    }

    /// Nodes have other addresses from now on.
    pub fn relocate(&mut self, identity: identity::Identity) {
        self.plan.identity = identity;
    }

    /// Counts a packet that could not be parsed; the caller accepts it.
    pub fn unreadable(&mut self) {
        self.plan.counters.totals.packets.add(1);
        self.plan.counters.totals.unreadable.add(1);
    }

    /// Holds a packet until it is due. Fails at the limit of held packets; the caller then has to
    /// drop the packet, which is already counted as dropped.
    pub fn hold(&mut self, token: Token, keep: Keep, changes: Changes) -> Result<(), Full> {
        if keep.by == Some(STOPPED) {
            let kept = self.stop.keep(token, keep.facts);
            return kept.inspect_err(|_| self.plan.counters.totals.overflow.add(1));
        }
        self.seq += 1;
        let (Keep { facts, .. }, Changes { slot, mark }) = (keep, changes);
        // A trimmed packet is a bare acknowledgement, which passes a new drop of data.
        let facts = Facts { data: facts.data && !keep.trim, ..facts };
        let Keep { arrived, due, own, by, ordered, .. } = keep;
        let (seq, rule) = (self.seq, (keep.rule, self.tables));
        let held = Held { due, arrived, seq, token, facts, own, by, rule, slot, mark, ordered };
        let counters = &self.plan.counters;
        if self.held.push(held).is_err() {
            counters.totals.overflow.add(1);
            counters.link(facts.link).dropped.add(u64::from(facts.segments));
            return Err(Full);
        }
        counters.link(facts.link).delayed.add(u64::from(facts.segments));
        if let (Some(flow), true) = (facts.flow, ordered) {
            let flow = self.flows.get_mut(flow);
            let direction = usize::from(facts.direction);
            flow.held[direction] += 1;
            flow.last_due[direction] = due;
        }
        self.note_held();
        Ok(())
    }

    /// Holds a copy of a packet until `after` past the packet itself. The loop keeps the copy's
    /// bytes in `slot`; `keep` is how the packet is held, if it is. Later packets do not wait for a
    /// copy, unless a rule holds its packet or an earlier one: then the copy keeps its place in the
    /// flow's order.
    pub fn hold_copy(
        &mut self,
        slot: u16,
        facts: Facts,
        now: Nanos,
        keep: Option<Keep>,
        after: Nanos,
    ) -> Result<(), Full> {
        self.seq += 1;
        let token = Token { queue: held::COPIES, id: u32::from(slot) };
        let due = keep.map_or(now, |keep| keep.due) + after;
        let by = keep.and_then(|keep| keep.by);
        let ordered = due == Nanos::MAX;
        let own = keep.map_or(now, |keep| keep.own) + after;
        let (seq, rule, slot, mark) = (self.seq, (None, self.tables), None, None);
        let held =
            Held { due, arrived: now, seq, token, facts, own, by, rule, slot, mark, ordered };
        if self.held.push(held).is_err() {
            self.plan.counters.totals.copies_lost.add(1);
            return Err(Full);
        }
        if let Some((flow, to)) = order(&mut self.flows, &held) {
            flow.held[to] += 1;
        }
        self.note_held();
        Ok(())
    }

    /// Counts as dropped a packet that was to be trimmed and held, but is dropped whole because
    /// there is no room to keep its acknowledgement.
    pub fn drop_untrimmed(&mut self, facts: &Facts) {
        let link = self.plan.counters.link(facts.link);
        link.trimmed.take_back(u64::from(facts.segments));
        link.dropped.add(u64::from(facts.segments));
    }

    /// Releases, in order, everything that is due at `now`, and packets that waited too long.
    #[inline]
    pub fn release(&mut self, now: Nanos, out: &mut impl Outlet) {
        if self.held.next_due().is_some_and(|due| due <= now) {
            while let Some(held) = self.held.pop_due(now) {
                let_go(&mut self.flows, &held);
                // A packet that a rule released had no due time of its own.
                let due = (held.own < Nanos::MAX).then_some(held.due);
                let rule = held.rule.0.filter(|_| held.rule.1 == self.tables);
                out.leave(Release { due, rule, ..Release::of(&held) });
            }
            self.note_held();
        }
        if let (Some(until), Some(start)) = (self.stop.until, self.start)
            && until <= now
        {
            self.go_on(now, start, out);
        }
        if !self.waiting.is_empty() {
            self.give_up_waiting(now, out);
        }
        if !self.pending_resets.is_empty() {
            self.reset_lost(now);
        }
    }

    /// Records that a packet that was due at `due` left at `now`.
    pub fn left(&mut self, link: LinkId, due: Nanos, now: Nanos) {
        let late = now.saturating_sub(due);
        self.lateness.record(link, late);
        self.plan.counters.totals.late.note(late);
    }

    /// When the engine has to be called next; `None`: not before the next packet.
    #[must_use]
    pub fn poll_at(&self) -> Option<Nanos> {
        let has_resets = self.has_resets() || self.has_due_reset();
        if (self.plan.just_adopted || has_resets) && self.start.is_some() {
            // A message or a new table made rules active: their effect on held packets must not
            // wait for another packet.
            return Some(Nanos::ZERO);
        }
        let edge = match (self.start, self.plan.layout.next_edge()) {
            (None, _) | (_, Nanos::MAX) => None,
            (Some(start), edge) => Some(start + edge),
        };
        let timeout = self.waiting.first().map(|w| w.since + TIMEOUT);
        [self.held.next_due(), edge, timeout, self.stop.until].into_iter().flatten().min()
    }

    /// Releases everything in flow order, for detaching; rules no longer apply. Stalled connections
    /// are reset, so [`Engine::take_resets`] has to follow.
    pub fn drain(&mut self, out: &mut impl Outlet) {
        if let (Some(until), Some(start)) = (self.stop.until, self.start)
            && self.has_killed_at_breakpoint()
        {
            self.go_on(until, start, out);
        }
        (self.start, self.observes) = (None, false);
        while let Some(held) = self.held.pop_due(Nanos::MAX) {
            let_go(&mut self.flows, &held);
            out.leave(Release::of(&held));
        }
        self.stop.drain(&self.stalls, out);
        for waiting in self.waiting.drain(..) {
            self.flows.get_mut(waiting.flow).waiting = 0;
            let drop = self.stalls.loses(&waiting.facts);
            out.leave(Release { drop, ..Release::pass(waiting.token) });
        }
        self.reset_all_stalled();
        self.note_held();
    }

    /// The rules that are active now, in file order.
    #[must_use]
    pub fn active_rules(&self) -> Vec<u16> {
        let steps = self.plan.layout.steps.iter().enumerate();
        steps.filter(|(_, step)| step.active).map(|(i, _)| i as u16).collect()
    }

    /// The counters of the table in force.
    #[must_use]
    pub fn counters(&self) -> &Arc<Counters> {
        &self.plan.counters
    }

    /// How late held packets left.
    #[must_use]
    pub fn lateness(&self) -> &Lateness {
        &self.lateness
    }

    /// Finds the packet's flow, or adds it, and the packet's place in it.
    fn find_flow(&mut self, now: Nanos, view: &PacketView) -> Found {
        let (key, direction) = FlowKey::of(view.src, view.dst, view.proto);
        let touched = self.flows.touch(now, key, view);
        let flow = self.flows.get_mut(touched.id);
        flow.acked[usize::from(direction)] = view.ack;
        let generation = flow.generation;
        self.note_touched(touched);
        let mut offset = Facts::NOWHERE;
        if self.plan.layout.tracks_bytes && view.proto == Proto::Tcp {
            offset = self.flows.get_mut(touched.id).track[usize::from(direction)].receive(view);
        }
        Found { flow: touched.id, generation, direction, offset }
    }

    fn note_touched(&mut self, touched: Touched) {
        if touched.fresh {
            self.plan.new_flow(touched.id);
            self.stalls.forget(touched.id);
        }
        if touched.evicted {
            self.plan.counters.totals.flows_evicted.add(1);
        }
    }

    /// Applies newly active rules that drop packets to the held ones, in one pass for all rules.
    fn drop_held(&mut self, now: Nanos, start: Nanos, out: &mut impl Outlet) {
        let (plan, flows) = (&mut *self.plan, &mut self.flows);
        let before = self.held.len();
        self.held.remove(out, |held, out| {
            let mut facts = held.facts;
            facts.flow = facts.flow.filter(|&id| flows.same(id, facts.generation).is_some());
            let Some(rule) = plan.drops_held(now, start, &facts, flows) else { return false };
            plan.counters.link(facts.link).dropped.add(u64::from(facts.segments));
            heal::starve(plan, flows, rule, &facts);
            let_go(flows, held);
            out.leave(Release { drop: true, rule: Some(rule), ..Release::of(held) });
            true
        });
        if self.held.len() < before {
            self.renew_order();
            self.note_held();
        }
    }

    /// Updates each flow's order after held packets were removed: later packets wait only for those
    /// that are left.
    fn renew_order(&mut self) {
        for held in self.held.iter() {
            if let Some((flow, to)) = order(&mut self.flows, held) {
                flow.last_due[to] = Nanos::ZERO;
            }
        }
        for held in self.held.iter() {
            if let Some((flow, to)) = order(&mut self.flows, held) {
                flow.last_due[to] = flow.last_due[to].max(held.due);
            }
        }
    }

    fn note_held(&self) {
        let totals = &self.plan.counters.totals;
        let held = self.held.len() as u64;
        totals.held.set(held);
        if held > totals.held_most.get() {
            totals.held_most.set(held);
        }
    }
}

/// A packet leaves: later packets of its flow no longer wait for it.
fn let_go(flows: &mut Flows, held: &Held) {
    if let Some((flow, to)) = order(flows, held) {
        flow.held[to] = flow.held[to].saturating_sub(1);
    }
}

/// The flow whose order a held packet keeps, and its direction.
fn order<'a>(flows: &'a mut Flows, held: &Held) -> Option<(&'a mut Flow, usize)> {
    let id = held.facts.flow.filter(|_| held.ordered)?;
    let flow = flows.same(id, held.facts.generation)?;
    Some((flow, usize::from(held.facts.direction)))
}
