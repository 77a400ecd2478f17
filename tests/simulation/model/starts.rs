//! What starts an activation: its time, its event, or its packet.

use super::span::{Span, Truth};
use super::spec::{Roles, Set, members};
use super::{Activation, Model, Property, Rule};
use crate::history::{NEVER, Packet, ms};
use crate::script::{Input, Ms};
use crate::vocabulary::Harm;
use raftq_control::api::To;
use std::rc::Rc;

/// A start may be this late without a gap.
pub(super) const LATE_MAX: Ms = 2_000;

impl Model<'_> {
    pub(super) fn next_start(&self) -> Option<(usize, Span)> {
        let next = |r: usize| Some((r, self.rules[r].spec.next_start(self.rules[r].cursor)?));
        self.present().into_iter().filter_map(next).min_by_key(|it| it.1.lo)
    }

    pub(super) fn start_by_schedule(&mut self, r: usize, planned: Span) {
        let (rule, t) = (&mut self.rules[r], planned.lo);
        let spec = Rc::clone(&rule.spec);
        rule.cursor = t + 1;
        // A fault is switched on only for as long as that activation lasts.
        let is_on = rule.switch == To::On && spec.fault.is_some() && !spec.is_triggered();
        let is_skipped =
            if is_on { rule.active(t).any(|it| it.is_by_switch) } else { rule.switch != To::Auto };
        if is_on
            && (self.is_changing(r, Span::at(t).wider(self.margin))
                || spec.action() == Some("crash"))
        {
            self.give_up(r, t);
        }
        if is_skipped || !self.rules[r].is_predictable() {
            return;
        }
        let mut it = Activation {
            due: t,
            planned_end: Some(if self.is_instant(&spec) && !spec.is_triggered() {
                t
            } else {
                planned.hi
            }),
            start: Span::new(t, t.max(self.rules[r].last_input.hi)),
            end: Span::at(spec.until()),
            length: if planned.hi < NEVER { Span::at(planned.hi - t) } else { Span::NEVER },
            is_counted: spec.is_finite()
                || (self.rules[r].former_activations == 0
                    && self.rules[r]
                        .activations
                        .iter()
                        .all(|it| it.is_by_switch || (spec.is_triggered() && it.jobs.is_empty()))),
            ..Activation::default()
        };
        if !spec.is_plain() {
            let start = self.delayed(r, t);
            (it.start, it.roles) = self.bind(r, start.unwrap_or_default());
            // After its wait for a leader, it may wait for an undo that is under way.
            if it.start.hi < NEVER && start.is_some_and(|start| start.hi < it.start.hi) {
                let later = self.quiet_after(it.start.hi, |job| job.undo);
                if later > it.start.hi {
                    (it.start, it.roles) =
                        self.bind(r, Span::new(it.start.lo, later + self.margin));
                }
            }
            let next = spec.next_start(t + 1).map_or(spec.until(), |next| next.lo);
            let overlaps = next < NEVER && it.start.hi + self.margin >= next;
            let is_asleep = self.suspensions().any(|it| it.has(t));
            if start.is_none() || overlaps || is_asleep {
                return self.give_up(r, t);
            }
        }
        self.start(r, it);
    }

    /// When a start may come that has to wait for late activations.
    fn delayed(&self, r: usize, t: Ms) -> Option<Span> {
        let is_slow = |input: &Input| matches!(input, Input::Slow(..) | Input::Starve(_));
        let may_be_late = self.history.inputs.iter().any(|it| it.at <= t && is_slow(&it.input))
            || self.history.leaders.iter().any(|it| it.0 <= t && it.1.is_none());
        let (mut start, own) = (Span::at(t), &self.rules[r].spec);
        for (other, rule) in self.rules.iter().enumerate().filter(|it| !it.1.spec.is_plain()) {
            if other != r && own.has("every") && rule.spec.has("every") {
                continue;
            }
            let is_open = rule.spec.is_timed() && rule.unpredictable.iter().any(|it| it.has(t));
            if is_open && (may_be_late || rule.spec.is_triggered() || rule.spec.has("every")) {
                return None;
            }
            if rule.armed.as_ref().is_some_and(|it| it.0.start.hi > t + self.margin) {
                return None;
            }
            for it in &rule.activations {
                let Some(end) = it.planned_end.filter(|end| *end <= t) else { continue };
                if other == r && it.end.hi > t + 3 * self.margin {
                    return None;
                }
                let is_certain = it.due < t
                    && it.start.lo <= t
                    && !rule.spec.is_triggered()
                    && !own.is_triggered();
                let over = if end == it.due { it.start.lo } else { it.end.lo };
                start = start.max(Span::new(if is_certain { over } else { t }, it.end.hi));
            }
        }
        Some(Span::new(start.lo, self.quiet_after(start.hi, |job| job.undo) + self.margin))
    }

    /// The leaders that raftq may know during a span, and whether it may know none.
    pub(super) fn leaders(&self, when: Span) -> (Set, Truth) {
        let (all, mut leaders, mut is_missing) = (&self.history.leaders, 0, false);
        for (i, (since, leader)) in all.iter().enumerate() {
            // The report of an election may come later than that of the leader's end.
            let is_ended_at_once = all
                .get(i + 1)
                .is_some_and(|it| it.1.is_none() && it.0 < (*since).max(0) + self.margin);
            let next = all.get(i + 1 + usize::from(is_ended_at_once));
            let until = next.map_or(NEVER, |next| next.0 + self.margin);
            if when.meets(Span::new(*since, until)) {
                leaders |= leader.map_or(0, |node| 1 << node);
                is_missing |= leader.is_none();
            }
        }
        (leaders, Truth::of(is_missing, leaders == 0))
    }

    /// The last leader whose messages were sent before `t`.
    pub(super) fn last_leader(&self, t: Ms) -> Set {
        let earlier = self.history.leaders.iter().filter(|it| it.0 < t);
        earlier.rev().find_map(|it| it.1).map_or(0, |node| 1 << node)
    }

    /// Delays a start until a leader is known, if the rule needs one.
    pub(super) fn bind(&self, r: usize, mut start: Span) -> (Span, Roles) {
        if self.rules[r].spec.has_roles() {
            // The first one that lasts at least so long.
            let elected = |after: Ms, lasts: Ms| {
                let all = &self.history.leaders;
                let is_ended = |i: usize| {
                    all.get(i + 1).is_some_and(|it| it.1.is_none() && it.0 < all[i].0 + lasts)
                };
                let is_meant = |i: &usize| all[*i].0 >= after && all[*i].1.is_some();
                (0..all.len()).filter(is_meant).find(|i| !is_ended(*i)).map_or(NEVER, |i| all[i].0)
            };
            if self.leaders(Span::at(start.lo)).1 == Truth::Yes {
                start.lo = elected(start.lo, 0);
            }
            if self.leaders(Span::at(start.hi)).1 != Truth::No {
                // raftq may hear of a leader's end together with its election.
                let known = elected(start.hi - self.margin, self.margin) + self.margin;
                start.hi = start.hi.max(known).min(NEVER);
            }
        }
        (start, Roles { leader: self.leaders(start).0, ..Roles::default() })
    }

    /// The event of a client, or else an election.
    pub(super) fn on_event(&mut self, t: Ms, of_client: Option<&str>, node: usize) {
        for r in self.present() {
            let spec = &self.rules[r].spec;
            let is_meant = of_client.map_or(!spec.follows_client(), |it| spec.written["on"] == it);
            if spec.has("on") && is_meant {
                self.may_pick(r, Span::at(t + spec.after()));
                self.start_by_event(r, t, 1 << node);
                self.rules[r].last_event = t;
            }
        }
    }

    fn start_by_event(&mut self, r: usize, t: Ms, sender: Set) {
        let (rule, near) = (&self.rules[r], Span::at(t).wider(self.margin));
        let spec = Rc::clone(&rule.spec);
        let phase = Span::new(ms(spec.window.at), spec.until());
        if rule.last_input.meets(near)
            || near.has(rule.last_event)
            || near.has(phase.lo)
            || near.has(phase.hi)
            || self.awake(t) > t
            || near.hi >= self.forced_end().lo
        {
            return self.give_up(r, t);
        }
        let is_used_up = spec.times().is_some_and(|times| rule.events >= times);
        if rule.switch != To::Auto || is_used_up || !phase.has(t) || !rule.is_predictable() {
            return;
        }
        let leader = match spec.written["on"].as_str() {
            Some("leader_elected" | "first_entry") => sender,
            // An election in the same millisecond may be seen before or after the client.
            _ if spec.follows_client() && self.last_leader(t) != 0 => {
                self.last_leader(t) | self.last_leader(t + 1)
            }
            _ => self.last_leader(t),
        };
        let is_vague = leader == 0
            || self.history.leaders.iter().any(|it| it.0 != t && it.1.is_some() && near.has(it.0));
        let roles = Roles { leader, current: leader | sender, sender, ..Roles::default() };
        let start = Span::at(t + spec.after()).or_later(self.margin);
        let is_active = rule.active(t).next().is_some();
        if self.is_changing(r, near)
            || (is_vague && (spec.needs_leader() || spec.follows_leader))
            || (spec.follows_leader && spec.fault.is_some())
            || spec.links(roles).contains(&0)
            || start.hi >= phase.hi
            || rule.armed.is_some()
            || (is_active && (spec.has("after") || spec.is_triggered()))
        {
            return self.give_up(r, t);
        }
        if is_active {
            match self.counts_again(r, t, roles) {
                Truth::No => return,
                Truth::Maybe => return self.give_up(r, t),
                Truth::Yes => {}
            }
        }
        let rule = &mut self.rules[r];
        if is_active && spec.fault.is_none() {
            let is_short = rule.active(t).all(|it| it.end.lo > t + super::result::SHORT_MAX);
            rule.cut(start);
            let is_planned = spec.has("for") || spec.has("in");
            let truth = Truth::of(spec.is_finite() && is_planned, is_short && spec.has("for"));
            rule.falls_short(truth, "was cut short by its next event");
        }
        rule.events += 1;
        let is_counted = spec.is_finite() || rule.events == 1;
        let (due, end, length) = (t, Span::at(phase.hi), spec.length);
        self.start(
            r,
            Activation { due, start, end, length, roles, is_counted, ..Activation::default() },
        );
    }

    /// Whether an event counts during an activation.
    fn counts_again(&self, r: usize, t: Ms, roles: Roles) -> Truth {
        let (rule, spec) = (&self.rules[r], &self.rules[r].spec);
        if self.is_left_to_supervisor(spec) {
            return Truth::Yes;
        }
        if spec.follows_client() || spec.fault.is_none() || !spec.is_finite() {
            return Truth::of(!spec.follows_client() && spec.fault.is_none(), true);
        }
        let has = |node| {
            rule.active(t).flat_map(|it| &it.jobs).any(|it| self.history.jobs[*it].node == node)
        };
        let are_free: Vec<_> = spec.nodes(roles).iter().map(|it| !members(*it).any(has)).collect();
        Truth::of(are_free.contains(&true), !are_free.contains(&false))
    }

    /// Whether an activation is due, starting or ending during a span.
    pub(super) fn is_changing(&self, r: usize, when: Span) -> bool {
        let rule = &self.rules[r];
        let is_own = |action| rule.spec.action() == Some(action);
        let mut jobs = self.history.jobs.iter().filter(|job| is_own(job.action));
        let changes = |it: &Activation, end: Span| {
            when.meets(Span::new(it.due, it.start.hi)) || when.meets(end)
        };
        rule.activations.iter().any(|it| changes(it, it.end))
            || rule.armed.iter().any(|(it, end)| changes(it, *end))
            || jobs.any(|job| job.ordered < when.lo && when.lo <= job.done)
    }

    /// Starts an activation, whose `end` is the latest one so far.
    pub(super) fn start(&mut self, r: usize, mut it: Activation) {
        let spec = Rc::clone(&self.rules[r].spec);
        let end = (it.start + it.length).min(it.end);
        if spec.fault.is_none() {
            (it.links, it.end) = (spec.links(it.roles), end);
            // The next repetition may take over a moment early.
            if let Some(planned) = it.planned_end.filter(|_| spec.has("every")) {
                it.end.lo = end.lo.min(planned.max(end.lo - super::result::SHORT_MAX));
            }
            self.rules[r].activations.push(it);
        } else if spec.is_triggered() {
            it.links = spec.links(it.roles);
            // It waits until the next start, since `for` is the length of the fault.
            let end = match it.planned_end {
                Some(next) => Span::at(next).or_later(it.start.hi - it.due),
                None => Span::new(end.lo, it.end.hi),
            };
            it.length = if it.is_by_switch { it.length } else { spec.length };
            let rule = &mut self.rules[r];
            if let Some((former, end)) = rule.armed.replace((it, end)) {
                rule.activations.push(Activation { end, ..former });
            }
        } else if !self.inject(r, it.clone()) {
            self.give_up_rivals(r, it.start);
            self.blame(r, Property::MissingFault, it.start.hi, &format!("is due at {}", it.start));
            if it.start.hi < self.closing.lo {
                self.give_up(r, it.start.hi + self.margin + 1);
            }
            let end = if self.is_instant(&spec) { it.start } else { end };
            self.rules[r].activations.push(Activation { end, ..it });
        }
    }

    /// A trigger may have claimed the job of a rule that is due then. Neither is known any more.
    fn give_up_rivals(&mut self, r: usize, when: Span) {
        let (all, action) = (&self.history.jobs, self.rules[r].spec.action());
        let is_rival = |other: &usize| {
            let rule = &self.rules[*other];
            let mut jobs = rule.activations.iter().flat_map(|it| &it.jobs);
            rule.spec.is_triggered()
                && rule.spec.action() == action
                && jobs.any(|job| when.has(all[*job].ordered))
        };
        for rival in (0..self.rules.len()).filter(is_rival).collect::<Vec<_>>() {
            self.give_up(rival, when.lo);
            self.give_up(r, when.lo);
        }
    }

    /// Finds the jobs of a fault. Its length counts from when they are done.
    fn inject(&mut self, r: usize, mut it: Activation) -> bool {
        let (spec, latest) = (Rc::clone(&self.rules[r].spec), it.start.hi);
        let Some(jobs) = self.claim_fault(r, &spec.nodes(it.roles), it.start) else { return false };
        let all = || jobs.iter().map(|job| &self.history.jobs[*job]);
        let ordered = all().map(|job| job.ordered).min().unwrap_or(NEVER);
        let done = Span::at(all().map(|job| job.done).max().unwrap_or(NEVER));
        if let Some(end) = it.planned_end.filter(|_| done.lo + self.margin > it.due + LATE_MAX) {
            let is_quick = spec.fault.is_some_and(|it| it.1 == Harm::Impairs && it.0 != "command");
            let is_late =
                done.lo > (latest + LATE_MAX).max(latest + end - it.due) && !spec.is_triggered();
            let truth = Truth::of(
                done.lo > ordered + self.margin,
                is_quick && is_late && done.lo < self.closing.lo,
            );
            self.rules[r].falls_short(truth, "was late");
        }
        self.check_victims(r, &jobs);
        let length = if self.is_instant(&spec) { Span::at(0) } else { it.length };
        if it.end == Span::at(spec.until()) {
            it.end = it.end + Span::new(done.lo - ordered, done.hi - ordered + self.margin);
        }
        it.end = (done + length).min(it.end).max(done).or_later(self.margin);
        let (is_irregular, due) = (self.is_irregular(&jobs, it.start.wider(self.margin)), it.due);
        (it.start, it.jobs, it.has_acted) = (Span::new(ordered, done.hi), jobs, Truth::Yes);
        self.rules[r].activations.push(it);
        if is_irregular {
            self.give_up(r, due);
        }
        true
    }

    /// The first matching packet is lost, and triggers the fault.
    pub(super) fn try_triggers(&mut self, packet: &Packet) {
        for r in 0..self.rules.len() {
            let (spec, t) = (&self.rules[r].spec, packet.sent);
            let Some((armed, end)) = &self.rules[r].armed else { continue };
            let is_armed = self.time_of(packet).is_between(armed.start, *end);
            let matches = is_armed.min(self.selects(spec, armed, packet));
            if matches == Truth::No {
                continue;
            }
            let start = Span::new(t, self.awake(t) + self.margin);
            let roles = Roles { sender: 1 << packet.from, ..armed.roles };
            let it = Activation { start, roles, ..armed.clone() };
            let is_rival = |it: &&Rule| {
                it.spec.action() == spec.action() && (it.armed.is_some() || !it.is_predictable())
            };
            let has_rival = self.rules.iter().filter(is_rival).count() > 1;
            if has_rival || self.rules[r].active(t - self.margin).next().is_some() {
                self.give_up(r, t);
            } else if packet.arrived.is_none() && self.inject(r, Activation { due: t, ..it }) {
                self.rules[r].armed = None;
                self.update_deadline(t);
            } else if matches == Truth::Yes && self.is_undisturbed(packet) {
                self.blame(
                    r,
                    Property::MissingFault,
                    start.hi,
                    &format!("has to act on {packet:?}"),
                );
                self.give_up(r, start.hi + self.margin + 1);
            }
        }
    }

    /// Ends the activations whose packet has not come by `t`.
    pub(super) fn disarm(&mut self, t: Ms) {
        for rule in &mut self.rules {
            if let Some((it, end)) = rule.armed.take_if(|it| it.1.hi + 2 * self.history.jitter < t)
            {
                rule.activations.push(Activation { end, ..it });
            }
        }
    }
}
