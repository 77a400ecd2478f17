//! Switches, the single rules of tests, Ctrl-Z, and the replies to requests.

use super::span::{Span, Truth};
use super::spec::{Spec, is_allowed};
use super::{Activation, Model, Origin, Property, Rule};
use crate::history::{JobEnd, NEVER, Sent};
use crate::script::{Input, Ms};
use crate::vocabulary::Harm;
use raftq_control::api::To;
use serde_json::{Value, json};
use std::rc::Rc;

/// The longest that a reply waits for an action on a node.
const REPLY_MAX: Ms = 3_000;

/// The longest that a single rule waits for its first packet before it ends.
pub(super) const EVIDENCE_MAX: Ms = 2_500;

impl Model<'_> {
    /// Returns whether the request was carried out.
    pub(super) fn check_reply(&mut self, sent: &Sent, expected: Truth) -> Truth {
        let (t, input, is_list) = (sent.at, &sent.input, sent.input == Input::List);
        let (awake, quiet) = (self.awake(t), self.quiet_after(t, |_| true));
        let earlier =
            self.history.inputs.iter().filter(|it| (t - self.margin..=awake).contains(&it.at));
        let latest = match input {
            Input::Hangup(_) if awake + self.margin < self.closing.lo => return expected,
            Input::Hangup(_) => return expected.min(Truth::Maybe),
            Input::Remove(_) => self.quiet_after(awake + EVIDENCE_MAX + 100, |_| true).max(quiet),
            Input::Add(_) => quiet,
            _ => self.awake(quiet.min(awake + REPLY_MAX)),
        } + earlier.map(|_| self.margin).sum::<Ms>();
        let (count, is_disturbed) =
            (if is_list { 3 } else { 1 }, latest >= self.closing.lo || awake > t);
        let in_time = sent.replies.iter().filter(|it| it.at <= latest).count();
        if sent.replies.len() > count || (in_time < count && !is_disturbed) {
            self.fail(Property::Reply, t, format!("`{input}` has {in_time} replies by {latest}"));
        }
        let Some(reply) = sent.replies.first() else { return Truth::Maybe };
        let mut failed = self.history.jobs.iter().filter(|job| job.result != JobEnd::Done);
        let has_failed = failed.any(|job| (t - self.margin..=reply.at).contains(&job.done));
        if !reply.is_ok && (has_failed || is_disturbed) {
            return Truth::Maybe;
        }
        if expected == Truth::of(!reply.is_ok, true) {
            self.fail(Property::Reply, t, format!("`{input}` gets {}", reply.text.trim()));
        }
        Truth::of(reply.is_ok, t + 2 * self.margin < self.forced_end().lo)
    }

    /// The rule that a request names. Checks the reply if there is none.
    fn named(&mut self, sent: &Sent, name: &str) -> Option<usize> {
        let found = self.present().into_iter().find(|r| self.rules[*r].name() == name);
        if found.is_none() {
            let may_be_meant = |it: &Rule| {
                let is_there = it.removed.is_none_or(|it| it.hi >= sent.at);
                is_there && it.name() == "rule " && name.starts_with("rule ")
            };
            let is_vague = self.rules.iter().any(may_be_meant) || self.is_crowded(sent);
            if self.check_reply(sent, Truth::of(is_vague, false)) != Truth::No {
                self.give_up_all(sent.at);
            }
        }
        found
    }

    /// Whether an input may overtake another one, or be overtaken by it.
    pub(super) fn is_crowded(&self, sent: &Sent) -> bool {
        let span = |it: &Sent| match it.input {
            Input::Hangup(_) => Some(Span::new(it.at, self.awake(it.at)).wider(self.margin)),
            Input::Remove(_) => {
                Some(Span::new(it.at, it.replies.first().map_or(NEVER, |it| it.at)))
            }
            _ => None,
        };
        let others = self.history.inputs.iter().filter(|it| !std::ptr::eq(*it, sent));
        let is_related = |other: &&Sent| match (&other.input, &sent.input) {
            (Input::Remove(a), Input::Remove(b) | Input::Switch(_, b, _)) => a == b,
            (Input::Remove(name), Input::Add(rule)) => rule["name"] == **name,
            _ => true,
        };
        let own = Span::new(sent.at, self.awake(sent.at));
        self.is_lost(sent.at) || others.filter(is_related).filter_map(span).any(|it| it.meets(own))
    }

    /// An input concerns a rule. That is unpredictable if the rule changes at the same time.
    pub(super) fn touch(&mut self, r: usize, when: Span) {
        let (rule, near) = (&self.rules[r], when.wider(self.margin));
        let mut packets = self.history.packets.iter().filter(|it| near.has(it.sent));
        let races = self.is_changing(r, near)
            || rule.spec.schedule(near.lo).take(2).any(|it| near.has(it.lo) || near.has(it.hi))
            || near.has(rule.last_event)
            || (rule.armed.is_some() && packets.any(|it| it.arrived.is_none()))
            || self.awake(when.lo) > when.lo;
        let is_late =
            rule.active(when.lo).any(|it| it.planned_end.is_some_and(|end| end < when.hi));
        self.rules[r].last_input = when;
        if races || !self.rules[r].is_predictable() {
            self.give_up(r, when.lo);
        }
        if is_late {
            self.give_up_waiting_rules(when.lo);
        }
    }

    pub(super) fn switch(
        &mut self,
        sent: &Sent,
        when: Span,
        (to, lasts): (To, Option<Ms>),
        name: &str,
    ) {
        let Some(r) = self.named(sent, name) else { return };
        if self.is_crowded(sent) {
            return self.give_up_all(when.lo);
        }
        let expected = if to == To::On { self.can_switch_on(r, when, lasts) } else { Truth::Yes };
        let is_done = self.check_reply(sent, expected);
        if is_done == Truth::No {
            return;
        }
        let to = if is_done == Truth::Yes { to } else { To::On };
        let rule = &mut self.rules[r];
        let (before, spec) = (std::mem::replace(&mut rule.switch, to), Rc::clone(&rule.spec));
        let is_awaited = to == To::On && spec.is_triggered() && when.hi < self.closing.lo;
        rule.on_until = lasts.filter(|_| is_awaited).map(|it| when + Span::at(it));
        rule.was_switched |= to != To::Auto;
        rule.allowance += u64::from(to == To::On);
        if to != To::Off && (spec.has("on") || spec.is_triggered()) {
            rule.allowance += Rule::allowance_of(&spec);
        }
        self.touch(r, when);
        if is_done == Truth::Maybe || !self.rules[r].is_predictable() {
            return self.give_up(r, when.lo);
        }
        match to {
            To::On => self.switch_on(r, when, lasts),
            To::Off => {
                self.rules[r].cut(when);
                self.rules[r].was_loaded_while_off = false;
            }
            To::Auto
                if before == To::Auto
                    || self.rules[r].active(when.lo).any(|it| !it.is_by_switch) => {}
            To::Auto => self.switch_to_auto(r, when, before),
        }
    }

    fn can_switch_on(&self, r: usize, when: Span, lasts: Option<Ms>) -> Truth {
        let (rule, spec, near) = (&self.rules[r], &self.rules[r].spec, when.wider(self.margin));
        let is_active = rule.active(when.lo).next().is_some() || self.is_changing(r, near);
        let is_due = spec.next_start(near.lo).is_some_and(|it| near.has(it.lo));
        let is_open = (spec.has_roles() && (self.leaders(when).1 != Truth::No || near.lo < 0))
            || spec.what.contains("candidate")
            || spec.links(self.bind(r, when).1).contains(&0)
            || (lasts.is_some() && self.is_instant(spec))
            || (spec.fault.is_some() && (is_active || is_due || !rule.is_predictable()))
            || rule.armed.is_some();
        Truth::of(spec.fault.is_none() || !spec.has("on"), !is_open)
    }

    fn switch_on(&mut self, r: usize, when: Span, lasts: Option<Ms>) {
        let (rule, t) = (&self.rules[r], when.lo);
        let spec = Rc::clone(&rule.spec);
        let (start, roles) = self.bind(r, when);
        let is_active = spec.fault.is_some() && rule.active(t).next().is_some();
        let has_other_length =
            lasts.is_none() && (spec.has("in") || (spec.has("every") && !spec.has("for")));
        if is_active || has_other_length || start != when || spec.what.contains("candidate") {
            return self.give_up(r, t);
        }
        self.rules[r].cut(when);
        let (mut length, mut end) = (lasts.map_or(spec.length, Span::at), Span::NEVER);
        if spec.is_triggered() {
            (end, length.lo) = (when + length, length.lo.min(spec.length.lo));
            end.hi = if lasts.is_some() { end.hi } else { NEVER };
        }
        let it = Activation { due: t, start, end, length, roles, ..Activation::default() };
        self.start(r, Activation { is_by_switch: true, is_counted: true, ..it });
    }

    fn switch_to_auto(&mut self, r: usize, when: Span, before: To) {
        let rule = &mut self.rules[r];
        rule.cut(when);
        let has_fired =
            rule.spec.fault.is_some() && rule.activations.iter().any(|it| !it.jobs.is_empty());
        let is_finished = has_fired && (before == To::On || rule.was_loaded_while_off);
        if rule.spec.has("on") {
            match before {
                To::Off if !is_finished => rule.events = 0,
                _ if rule.events == 0 || (is_finished && rule.spec.times() == Some(1)) => {}
                _ => self.give_up(r, when.lo),
            }
        } else if rule.spec.is_triggered() {
            // The manual does not say for how long it is armed again.
            if !is_finished || rule.spec.has("every") {
                self.give_up(r, when.lo);
            }
        } else if rule.spec.fault.is_none() {
            self.start_for_the_rest(r, when);
        }
    }

    /// A rule is active for what is left of its time.
    pub(super) fn start_for_the_rest(&mut self, r: usize, when: Span) {
        let spec = Rc::clone(&self.rules[r].spec);
        let Some(planned) = spec.covering(when.lo) else { return };
        let latest = if spec.is_plain() { when } else { when.or_later(self.margin) };
        let (start, roles) = self.bind(r, latest);
        let is_late = |it: &Activation| it.planned_end.is_some_and(|end| end <= planned.lo);
        let is_behind = self.rules.iter().any(|it| it.active(when.lo).any(is_late));
        if start != latest || (is_behind && !spec.is_plain()) {
            return self.give_up(r, when.lo);
        }
        let (due, planned_end, length) = (when.lo, Some(planned.hi), Span::NEVER);
        // A fault may last for what is left, or for its whole length.
        let in_force = self.quiet_after(when.hi, |job| Some(job.action) == spec.action());
        let more = if spec.fault.is_some() { in_force - planned.lo } else { 0 };
        let rule = &self.rules[r];
        // `auto` goes on with the first activation, whereas new times begin another one.
        let goes_on =
            !rule.was_edited && spec.schedule(0).next().is_some_and(|it| it.lo == planned.lo);
        let is_first = rule.former_activations == 0
            && (goes_on || rule.activations.iter().all(|it| it.is_by_switch));
        let (end, is_counted) =
            (Span::at(planned.hi).or_later(more + self.margin), spec.is_finite() || is_first);
        let it =
            Activation { due, planned_end, start, end, length, roles, ..Activation::default() };
        self.start(r, Activation { is_counted, ..it });
    }

    pub(super) fn add(&mut self, sent: &Sent, when: Span, written: &Value) {
        let mut rule = written.clone();
        if rule["on"].is_null() {
            rule["at"] = "switch".into();
        }
        let spec = Spec::all(&json!({ "rules": [rule] })).and_then(|mut all| all.pop());
        let Some(spec) = spec.filter(|_| is_allowed(self.script.mode, written)) else {
            self.check_reply(sent, Truth::No);
            return;
        };
        let (r, has_event) = (self.rules.len(), spec.has("on"));
        let is_new = self.present().iter().all(|it| self.rules[*it].name() != spec.name);
        self.rules.push(Rule::new(spec, Origin::Client, when.lo));
        if self.is_crowded(sent) {
            return self.give_up_all(when.lo);
        }
        let can_start = if has_event { Truth::Yes } else { self.can_switch_on(r, when, None) };
        let expected = can_start.min(Truth::of(is_new, true)).min(self.may_load(written, when));
        match self.check_reply(sent, expected) {
            Truth::No => return self.rules.truncate(r),
            Truth::Maybe => return self.give_up_all(when.lo),
            Truth::Yes => self.files.last_mut().expect("there is a first file").1.push(r),
        }
        self.rules[r].last_event = self.last_event(when.lo);
        self.touch(r, when);
        if !has_event {
            (self.rules[r].switch, self.rules[r].allowance) = (To::On, 1);
            if self.rules[r].is_predictable() {
                self.switch_on(r, when, None);
            }
        }
    }

    pub(super) fn remove(&mut self, sent: &Sent, when: Span, name: &str) {
        let Some(r) = self.named(sent, name) else { return };
        if self.is_crowded(sent) || self.check_reply(sent, Truth::Yes) != Truth::Yes {
            return self.give_up_all(when.lo);
        }
        let rule = &mut self.rules[r];
        (rule.removed, rule.was_switched) = (Some(when), true);
        if rule.spec.has("on") && self.last_event(when.hi) >= when.lo {
            self.rules[r].last_event = when.lo;
        }
        self.touch(r, when);
        self.rules[r].cut(when);
    }

    /// Ctrl-Z undoes all faults. Rules on packets go on afterwards.
    pub(super) fn suspend(&mut self, t: Ms) {
        let stop = self.history.stops.iter().find(|stop| stop.0 >= t);
        let latest = self.starvations().map(|it| it.hi).fold(t, Ms::max) + 10_000;
        if stop.is_none() && latest < self.history.end {
            self.fail(Property::Undo, t, "raftq does not stop".into());
        }
        let when = Span::new(t, stop.map_or(NEVER, |it| it.0));
        let pause = Span::new(t, stop.map_or(NEVER, |it| it.1)).wider(2 * self.margin);
        for r in self.present() {
            let spec = Rc::clone(&self.rules[r].spec);
            let mut planned = spec.schedule(pause.lo).take_while(|it| it.lo <= pause.hi);
            let is_at_edge = |t: Ms| {
                pause.has(t) && (t < when.hi + self.margin || t > pause.hi - 4 * self.margin)
            };
            let races =
                self.is_changing(r, when.wider(self.margin)) || planned.any(|it| is_at_edge(it.lo));
            let rule = &mut self.rules[r];
            let is_active =
                rule.active(when.hi + self.margin).any(|it| it.start.hi < t && it.end.lo > when.hi);
            self.was_active_at_stop |= is_active
                && !races
                && !spec.is_optional()
                && spec.fault.is_none_or(|it| it.1 != Harm::Ends);
            let is_open =
                spec.is_triggered() || spec.has("every") || (spec.has("after") && is_active);
            if (races || is_open) && (!spec.is_plain() || spec.has("on")) {
                self.give_up(r, t);
            } else if spec.fault.is_some() {
                rule.cut(when);
                rule.cursor = pause.hi;
            }
        }
    }
}
