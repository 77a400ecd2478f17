//! Packets that rules hold until a condition is met, and the later packets of their flows.
//!
//! They are among the other held packets, and never due. The end of a hold makes them due at once.
//! Later packets of their flow are due at their own time, but not before them.

use super::flows::Flows;
use super::held::Held;
use super::layout::Step;
use super::matching::matches;
use super::{Engine, Prepared, order};
use crate::rules::table::{Action, Event, Until};
use crate::time::Nanos;
use std::cmp::Reverse;

impl Engine {
    /// Ends the holds whose time has come, whose rule has ended, or whose other rule has ended.
    /// Called when rules start and end.
    pub(super) fn end_holds(&mut self, now: Nanos, t: Nanos) {
        for i in 0..self.plan.holding.len() {
            let rule = self.plan.holding[i];
            let Some(hold) = self.plan.layout.steps[usize::from(rule)].hold() else { continue };
            let over = match hold.until {
                Until::Time(time) => time <= t,
                Until::Rule(other) => {
                    let endings = self.plan.layout.steps[usize::from(other)].endings;
                    self.plan.layout.steps[usize::from(rule)].has_seen_end(endings)
                }
                Until::End | Until::Event(_) => false,
            };
            if over && self.plan.layout.steps[usize::from(rule)].active {
                self.plan.layout.end_hold(rule);
            }
        }
        if self.held.has_rules() {
            self.let_holds_go(now);
        }
    }

    /// Ends the holds that wait for this event.
    pub(super) fn end_holds_by(&mut self, event: Event) {
        for i in 0..self.plan.holding.len() {
            let rule = self.plan.holding[i];
            let step = &self.plan.layout.steps[usize::from(rule)];
            let waits = step.hold().is_some_and(|hold| hold.until == Until::Event(event));
            if waits && step.active {
                self.plan.layout.end_hold(rule);
                self.plan.just_adopted = true;
            }
        }
    }

    /// Makes packets due that no rule holds any more, and updates each flow's order.
    fn let_holds_go(&mut self, now: Nanos) {
        let (plan, flows) = (&self.plan, &mut self.flows);
        // A rule that has ended may have become active again at once.
        let has_ended = |rule: u16| {
            let step = plan.layout.steps.get(usize::from(rule));
            step.and_then(Step::holds).is_none() || plan.ended.binary_search(&rule).is_ok()
        };
        // The packet that shows an event belongs to the activation that the event begins.
        let is_current = |rule: u16, held: &Held| {
            let step = plan.layout.steps.get(usize::from(rule)).filter(|it| it.holds().is_some());
            step.and_then(|it| it.special.as_ref()?.began_after).is_some_and(|seq| seq < held.seq)
        };
        // A reload may have given the rule other links.
        let ended = |held: &Held| {
            held.by.is_some_and(|rule| {
                (has_ended(rule) && !is_current(rule, held))
                    || !plan.layout.covers(rule, held.facts.link)
            })
        };
        if !self.held.iter().any(ended) {
            return;
        }
        let start = self.start.unwrap_or_default();
        for held in self.held.iter().filter(|held| ended(held)) {
            for rule in crossed_partitions(plan, held, flows, start) {
                plan.counters.rules[usize::from(rule)].crossed.add(held.facts.segments.into());
            }
        }
        let layout = &plan.layout;
        self.held.rearrange(|all| {
            for &rule in &plan.holding {
                let step = &layout.steps[usize::from(rule)];
                let reversed = step.hold().is_some_and(|hold| hold.reversed);
                if reversed && has_ended(rule) {
                    reverse(all, |Reverse(held)| held.by == Some(rule) && !is_current(rule, held));
                }
            }
            all.sort_unstable_by_key(|Reverse(held)| held.seq);
            for Reverse(held) in all.iter_mut() {
                if ended(held) {
                    (held.by, held.due, held.own) = (None, now, now);
                }
                if let Some((flow, to)) = order(flows, held) {
                    flow.last_due[to] = Nanos::ZERO;
                }
            }
            for Reverse(held) in all.iter_mut() {
                if let Some((flow, to)) = order(flows, held) {
                    let own = if held.by.is_some() { Nanos::MAX } else { held.own };
                    held.due = own.max(flow.last_due[to]);
                    flow.last_due[to] = held.due;
                } else if held.by.is_none() && held.due == Nanos::MAX {
                    // Another flow has taken the place of its flow: it no longer waits for earlier
                    // packets.
                    held.due = held.own.max(now);
                }
            }
        });
    }
}

/// The active rules that were meant to drop a packet on arrival, if no rule had held it.
fn crossed_partitions(
    plan: &Prepared,
    held: &Held,
    flows: &Flows,
    start: Nanos,
) -> impl Iterator<Item = u16> {
    let (layout, facts) = (&plan.layout, &held.facts);
    let mut at = layout.begin(facts);
    let step = |rule: u16| &layout.steps[usize::from(rule)];
    let is_partition = move |index: u16| {
        let rule = &plan.table.rules[usize::from(index)];
        let filter = &rule.filter;
        let takes_all = filter.chance.is_none()
            && filter.message.is_none()
            && filter.first.is_none()
            && filter.every_nth.is_none();
        let rejects = matches!(rule.actions.last(), Some(Action::Reject(_)));
        takes_all && (rejects || layout.drops(index, facts))
    };
    std::iter::from_fn(move || layout.next_open(facts, &mut at))
        .filter(move |rule| matches(step(*rule), facts, flows, start))
        .take_while(move |rule| !step(*rule).accepts)
        .filter(move |rule| is_partition(*rule) && start + step(*rule).since <= held.arrived)
}

/// Reverses the order in which a rule's packets leave. `all` is in order of arrival.
fn reverse(all: &mut [Reverse<Held>], of_rule: impl Fn(&Reverse<Held>) -> bool + Copy) {
    let (mut front, mut back) = (0, all.len());
    loop {
        let Some(first) = all[front..back].iter().position(of_rule) else { return };
        let Some(last) = all[front..back].iter().rposition(of_rule) else { return };
        let (first, last) = (front + first, front + last);
        if first == last {
            return;
        }
        let seq = all[first].0.seq;
        all[first].0.seq = all[last].0.seq;
        all[last].0.seq = seq;
        (front, back) = (first + 1, last);
    }
}
