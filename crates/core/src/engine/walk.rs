//! Applies the active rules of a link to one packet.
//!
//! Rules are tried in file order, and their effects combine: delays add up, and so do marks, copies
//! and damage. `accept`, `drop`, `reset`, `stall`, `reject` and `hold` end the walk, and so do a
//! loss and a packet that triggers a fault. A packet that no rule matches is accepted. After the
//! rules, a stall that an earlier packet has started may still drop what they let pass.

use super::impair::{self, Copies, Damage};
use super::late::Late;
use super::matching::{chance, matches};
use super::prepared::Prepared;
use super::random::{self, Draw};
use super::silence::Silence;
use super::stalls::Stalled;
use super::{Decision, Engine, Extras, Facts, Keep, Reached, Verdict};
use crate::packet::{Proto, tcp_flags::SYN};
use crate::rules::table::{
    Action, COPIES_MAX, Corrupt, Delay, Dropped, LossModel, Order, Part, Reject, Trigger,
};
use crate::time::Nanos;
use crate::wire::Message;

/// Where a walk ended.
#[derive(Clone, Copy)]
enum End {
    Through,
    Accept,
    Drop,
    Trim,
    Reset,
    Stall,
    Reject(Reject),
    Hold,
    Late,
    Breakpoint,
    /// It has triggered a kill.
    Lost,
}

/// What a walk collected.
struct Walk {
    end: End,
    delay: Nanos,
    free_order: bool,
    rule: Option<u16>,
    /// The sequence number of a RST, if a stall determines it.
    seq: Option<u32>,
    /// When a stall that begins is to be reset, counted from now.
    reset_after: Option<Nanos>,
    /// Whether it overtakes held packets of its flow.
    overtakes: bool,
    extras: Extras,
}

impl Walk {
    #[inline]
    fn to(end: End) -> Self {
        Self {
            end,
            delay: Nanos::ZERO,
            free_order: false,
            rule: None,
            seq: None,
            reset_after: None,
            overtakes: false,
            extras: Extras::default(),
        }
    }
}

impl Engine {
    /// Applies the active rules of the packet's link, in file order, and counts.
    #[inline]
    pub(super) fn apply_rules(
        &mut self,
        now: Nanos,
        start: Nanos,
        facts: Facts,
        messages: &[Message],
    ) -> Decision {
        let segments = u64::from(facts.segments);
        let link = self.plan.counters.link(facts.link);
        link.packets.add(segments);
        link.bytes.add(u64::from(facts.len));
        self.note_ports(&facts);
        self.plan.number_connection(&facts, &mut self.flows);
        if self.stop.until.is_none()
            && let Some(decision) = self.judge(now, start, facts, messages, true)
        {
            return decision;
        }
        self.stop.verdict(facts, messages)
    }

    /// The same without counting the packet. `None` if it has reached a breakpoint.
    #[inline]
    pub(super) fn judge(
        &mut self,
        now: Nanos,
        start: Nanos,
        facts: Facts,
        messages: &[Message],
        may_stop: bool,
    ) -> Option<Decision> {
        let segments = u64::from(facts.segments);
        let is_silenced = self.silence.covers(facts.link, self.plan.table.nodes.len());
        if is_silenced && may_stop {
            return Some(self.drop_silenced(facts));
        }
        let mut walk = match self.held.has_rules().then(|| self.meet_late(&facts)).flatten() {
            None => self.walk(now, start, &facts, messages, may_stop),
            Some(Late::Joins) => Walk::to(End::Through),
            Some(Late::Dropped) => Walk::to(End::Drop),
        };
        // The packet of a breakpoint was sent before the fault, so a step can still hold it.
        if !may_stop && !matches!(walk.end, End::Hold | End::Late) {
            if self.has_killed_at_breakpoint() {
                self.lose(&facts);
            }
            if is_silenced {
                return Some(self.drop_silenced(facts));
            }
        }
        let rule = walk.rule.unwrap_or_default();
        match walk.end {
            End::Stall => {
                self.stalls.begin(&facts, Some(rule), walk.reset_after.map(|it| now + it));
            }
            End::Lost => {
                self.lose(&facts);
                walk.end = End::Drop;
            }
            End::Late => self.make_late(&facts),
            End::Breakpoint => {
                let at = now.saturating_sub(start);
                let reached = Reached { rule, link: facts.link, at, needs: None };
                self.stop.begin(now, reached, self.silence.kills);
                return None;
            }
            _ => {}
        }
        if self.stalls.is_any() && !matches!(walk.end, End::Drop | End::Reset | End::Reject(_)) {
            self.pass_stall(now, &mut walk, &facts);
        }
        let reset_to = match walk.end {
            End::Reset => Some(walk.seq.unwrap_or_else(|| self.reset(&facts))),
            _ => None,
        };
        if reset_to.is_some() {
            self.count_reset(facts.flow);
        }
        if !self.plan.heals.is_empty() && matches!(walk.end, End::Drop | End::Trim) {
            self.starve(walk.rule.unwrap_or(u16::MAX), &facts);
        }
        let decide =
            |verdict, extras| Decision { verdict, facts: Some(facts), rule: walk.rule, extras };
        let link = self.plan.counters.link(facts.link);
        let trim = match walk.end {
            End::Drop | End::Lost | End::Reset | End::Reject(_) => {
                link.dropped.add(segments);
                let verdict = match (reset_to, walk.end) {
                    (Some(seq), _) => Verdict::Reset { seq },
                    (None, End::Reject(with)) => Verdict::Reject(with),
                    _ => Verdict::Drop,
                };
                return Some(decide(verdict, Extras::default()));
            }
            End::Trim => {
                link.trimmed.add(segments);
                true
            }
            // `Stall` is left only if it could not begin, since the flow is not known.
            End::Through | End::Accept | End::Stall | End::Hold | End::Late | End::Breakpoint => {
                false
            }
        };
        let verdict = match self.keep(now, &walk, &facts) {
            Some(keep) => Verdict::Hold(Keep { trim, ..keep }),
            None if trim => Verdict::Trim,
            None => Verdict::Accept,
        };
        // A trimmed packet has no payload to change, and copies would deliver the dropped data.
        let mut extras = walk.extras;
        if trim {
            (extras.damage, extras.copies) = (None, None);
        }
        Some(decide(verdict, extras))
    }

    #[inline]
    pub(super) fn note_ports(&self, facts: &Facts) {
        let &Facts { link, proto, src_port, dst_port, segments, .. } = facts;
        let ports = &self.plan.counters.link(link).ports;
        ports.note(&self.plan.table.nodes, link, proto, [src_port, dst_port], segments.into());
        let is_syn = facts.flags & SYN != 0;
        ports.note_process(proto == Proto::Udp || is_syn || facts.payload_len() > 0);
    }

    #[inline(never)]
    fn drop_silenced(&mut self, facts: Facts) -> Decision {
        if self.silence.is_dying(facts.link.ends(self.plan.table.nodes.len()).0) {
            self.lose(&facts);
        }
        self.plan.counters.link(facts.link).dropped.add(facts.segments.into());
        self.plan.counters.totals.silenced.add(facts.segments.into());
        Decision { verdict: Verdict::Drop, facts: Some(facts), ..Decision::foreign() }
    }

    /// Applies a stall of the packet's direction to a packet that the rules let pass.
    #[inline(never)]
    fn pass_stall(&mut self, now: Nanos, walk: &mut Walk, facts: &Facts) {
        let direction = usize::from(facts.direction);
        let waits = facts.flow.is_some_and(|id| self.flows.get(id).held[direction] > 0);
        match self.stalls.meet(now, facts, waits) {
            Stalled::Passes if matches!(walk.end, End::Stall) => walk.end = End::Accept,
            Stalled::Passes => {}
            Stalled::Lost(rule) => {
                if self.stalls.is_by_kill(facts) {
                    // The sender's socket is still there.
                    self.lose(facts);
                }
                self.plan.counters.totals.stalled.add(u64::from(facts.segments));
                let trims = facts.trimmable && facts.segments == 1;
                walk.end = if trims { End::Trim } else { End::Drop };
                walk.rule = rule.or(walk.rule);
            }
            Stalled::Reset(seq, rule) => {
                walk.end = End::Reset;
                (walk.seq, walk.rule) = (Some(seq), rule.or(walk.rule));
            }
        }
    }

    fn walk(
        &mut self,
        now: Nanos,
        start: Nanos,
        facts: &Facts,
        messages: &[Message],
        may_stop: bool,
    ) -> Walk {
        let t = now.saturating_sub(start);
        let mut walk = Walk::to(End::Through);
        let (plan, flows, silence) = (&mut *self.plan, &self.flows, &mut self.silence);
        let mut at = plan.layout.begin(facts);
        while let Some(rule) = plan.layout.next_open(facts, &mut at) {
            if !matches(&plan.layout.steps[usize::from(rule)], facts, flows, start) {
                continue;
            }
            let mut units = u64::from(facts.segments);
            if !may_stop && plan.table.rules[usize::from(rule)].is_breakpoint() {
                continue;
            }
            if plan.layout.steps[usize::from(rule)].special.is_some() {
                units = plan.hits(rule, facts, messages, Some(&self.leadership.leaders));
                if plan.layout.steps[usize::from(rule)].fired {
                    // It is no longer in the list.
                    at = plan.layout.resume(facts, rule);
                }
                if units == 0 {
                    continue;
                }
            }
            plan.counters.rules[usize::from(rule)].note_match(t, units);
            let draw = plan.draw(rule, facts, flows);
            if !chance(&plan.layout.steps[usize::from(rule)], plan.table.seed, facts, draw) {
                continue;
            }
            let acted = apply(plan, rule, facts, draw, Moment { now, t }, silence, &mut walk);
            if acted {
                plan.counters.rules[usize::from(rule)].acted.add(units);
                walk.rule = walk.rule.filter(|_| matches!(walk.end, End::Through)).or(Some(rule));
            }
            if !matches!(walk.end, End::Through) {
                break;
            }
        }
        walk
    }

    /// Whether a packet has to be held, and until when. If packets of its flow are held, it waits
    /// for them, with or without a delay of its own, unless its delay leaves the order free or it
    /// overtakes.
    fn keep(&mut self, now: Nanos, walk: &Walk, facts: &Facts) -> Option<Keep> {
        let own = now + walk.delay;
        let by = walk.rule.filter(|_| matches!(walk.end, End::Hold | End::Late));
        let (facts, rule) = (*facts, walk.rule);
        let keep =
            |due| Keep { facts, arrived: now, due, own, by, rule, trim: false, ordered: true };
        if by.is_some() {
            return Some(Keep { own: Nanos::MAX, ..keep(Nanos::MAX) });
        }
        let late = walk.delay > Nanos::ZERO;
        if walk.free_order || walk.overtakes {
            return late.then_some(Keep { ordered: false, ..keep(own) });
        }
        let behind = facts.flow.and_then(|id| {
            let flow = self.flows.get(id);
            let direction = usize::from(facts.direction);
            (flow.held[direction] > 0).then_some(flow.last_due[direction])
        });
        match behind {
            Some(last) => Some(keep(own.max(last))),
            None => late.then_some(keep(own)),
        }
    }
}

/// One time on two clocks.
#[derive(Clone, Copy)]
struct Moment {
    now: Nanos,
    /// The same, since the rules started.
    t: Nanos,
}

/// Applies the actions of a rule that matches; returns whether any of them acted.
#[inline]
fn apply(
    plan: &mut Prepared,
    rule: u16,
    facts: &Facts,
    draw: Option<Draw>,
    moment: Moment,
    silence: &mut Silence,
    walk: &mut Walk,
) -> bool {
    let mut acted = false;
    for (number, i) in (1..).zip(plan.actions(rule)) {
        let draw = draw.map(|draw| draw.of_action(number));
        match plan.layout.actions[i as usize] {
            Action::Accept => walk.end = End::Accept,
            Action::Drop(Dropped::Data) if !facts.data => continue,
            Action::Drop(Dropped::Data) if facts.trimmable => walk.end = End::Trim,
            Action::Reset | Action::Stall { .. } if !facts.data && !facts.resettable => continue,
            Action::Reset if facts.resettable => walk.end = End::Reset,
            Action::Drop(Dropped::Packets | Dropped::Data) | Action::Reset => walk.end = End::Drop,
            Action::Stall { reset_after } => {
                (walk.end, walk.reset_after) = (End::Stall, reset_after);
            }
            Action::Trigger(trigger) => {
                let special = &plan.layout.steps[usize::from(rule)].special;
                let nodes = special.as_ref().map_or(0, |special| special.nodes);
                let nodes = if nodes == 0 { trigger.nodes } else { nodes };
                let trigger = Trigger { nodes, ..trigger };
                let kills = silence.kills;
                if !silence.trigger(moment.t, &trigger, facts.link, &plan.table) {
                    continue;
                }
                plan.layout.trigger(rule);
                walk.end = if silence.kills > kills { End::Lost } else { End::Drop };
            }
            Action::Reject(with) => walk.end = End::Reject(with),
            Action::Hold(hold) => walk.end = if hold.is_late { End::Late } else { End::Hold },
            Action::Breakpoint => {
                plan.layout.fire(rule);
                walk.end = End::Breakpoint;
            }
            Action::Mark(mark) => {
                let former = walk.extras.mark;
                walk.extras.mark = Some(former.map_or(mark, |former| former.and(mark)));
            }
            Action::Delay(delay) if delay.correlation == 0 => {
                let bits = match draw {
                    Some(draw) if delay.jitter > Nanos::ZERO => draw.bits(plan.table.seed),
                    _ => 0,
                };
                lengthen(plan, &delay, bits, walk);
            }
            impairing => {
                if !inject(plan, i, impairing, facts, draw, moment.now, walk) {
                    continue;
                }
            }
        }
        acted = true;
        if !matches!(walk.end, End::Through) {
            // Actions after a drop of data are meant for acknowledgements.
            break;
        }
    }
    acted
}

fn lengthen(plan: &Prepared, delay: &Delay, bits: u64, walk: &mut Walk) {
    walk.delay = walk.delay + random::delay(delay, &plan.table.distributions, bits);
    walk.free_order |= delay.order == Order::Free;
}

/// Applies an action that keeps state, or depends on the packet's size; returns whether it acted.
#[inline(never)]
fn inject(
    plan: &mut Prepared,
    action: u32,
    of: Action,
    facts: &Facts,
    draw: Option<Draw>,
    now: Nanos,
    walk: &mut Walk,
) -> bool {
    let seed = plan.table.seed;
    let cells = plan.layout.cells[action as usize];
    // A rule with random actions has a draw; without one, nothing is random.
    let draw = draw.unwrap_or(Draw::NONE);
    let at = now + walk.delay;
    let memory = plan.memory.of(cells, facts).unwrap_or_default();
    match of {
        Action::Delay(delay) => {
            let bits = match memory.first_mut() {
                Some(last) => random::correlated(draw, seed, delay.correlation, last),
                None => draw.bits(seed),
            };
            lengthen(plan, &delay, bits, walk);
            true
        }
        Action::Lose(losing) => {
            let each = (0..u32::from(facts.segments)).map(|i| draw.behind(i));
            let lost = match losing {
                // Every segment has a draw, also after one that is lost: if the state always ended
                // with a loss, more of the next packets would be lost.
                LossModel::Lot(lot) => {
                    let mut hit = false;
                    each.for_each(|draw| hit |= impair::hits(lot, seed, draw, memory));
                    hit
                }
                LossModel::Model(model) => each.fold(false, |lost, draw| {
                    let mut forgotten = 0;
                    let state = memory.first_mut().unwrap_or(&mut forgotten);
                    random::lost(&model, state, seed, draw) || lost
                }),
            };
            if lost {
                walk.end = End::Drop;
            }
            lost
        }
        Action::Reorder(reorder) => {
            let overtakes = impair::overtakes(&reorder, seed, draw, memory);
            if overtakes {
                (walk.delay, walk.overtakes) = (Nanos::ZERO, true);
            }
            overtakes
        }
        Action::Duplicate(duplicate) => {
            let hit = facts.changeable && impair::hits(duplicate.lot, seed, draw, memory);
            if hit {
                let former = walk.extras.copies.map_or(0, |copies| copies.count);
                let count = former.saturating_add(duplicate.count).min(COPIES_MAX);
                walk.extras.copies = Some(Copies { count, after: duplicate.delay });
            }
            hit
        }
        Action::Corrupt(corrupt) => {
            let part = damageable(&corrupt, facts);
            let hit = part.filter(|_| impair::hits(corrupt.lot, seed, draw, memory));
            // The damage is drawn only for packets that are hit.
            let hit = hit.map(|damage| Damage { bits: draw.and(2).bits(seed), ..damage });
            walk.extras.damage = hit.or(walk.extras.damage);
            hit.is_some()
        }
        Action::Rate(rate) => {
            let mut forgotten = 0;
            let free = memory.first_mut().unwrap_or(&mut forgotten);
            match impair::passed(&rate, at, facts.wire_len(), u64::from(facts.segments), free) {
                Some(due) => walk.delay = due.saturating_sub(now),
                None => walk.end = End::Drop,
            }
            walk.delay > Nanos::ZERO || matches!(walk.end, End::Drop)
        }
        Action::Slot(slot) => {
            let tables = &plan.table.distributions;
            let due = impair::slot(&slot, at, facts.wire_len(), memory, |number, every| {
                let draw = Draw { connection: 0, segment: number as u32, ..draw };
                random::delay(every, tables, draw.bits(seed))
            });
            walk.delay = due.unwrap_or(at).saturating_sub(now);
            true
        }
        Action::Accept
        | Action::Drop(_)
        | Action::Reset
        | Action::Stall { .. }
        | Action::Trigger(_)
        | Action::Breakpoint
        | Action::Reject(_)
        | Action::Hold(_)
        | Action::Mark(_) => false,
    }
}

/// The part of a packet that would be changed, without the damage; `None` if the packet has nothing
/// there.
fn damageable(corrupt: &Corrupt, facts: &Facts) -> Option<Damage> {
    let len = facts.payload_len();
    let (from, to, one_bit) = match corrupt.part {
        Part::Bit => (0, len, true),
        Part::Bytes { from, to } => (u32::from(from), u32::from(to).min(len), false),
    };
    let fixes_checksum = corrupt.fixes_checksum;
    let some = facts.changeable && from < to;
    some.then_some(Damage { from, to, bits: 0, one_bit, fixes_checksum })
}
