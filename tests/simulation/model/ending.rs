//! When the run has to end: the section "When the rules end" of the manual.

use super::span::{Span, Truth};
use super::starts::LATE_MAX;
use super::switches::EVIDENCE_MAX;
use super::{Model, Property, Rule};
use crate::history::{JobEnd, NEVER, ms};
use crate::script::{Input, Mode, Ms};
use crate::vocabulary::{Effect, Harm};
use raftq_control::api::To;

/// How long a required event, packet or leader is awaited.
pub(super) const WAITING_MAX: Ms = 30_000;

/// How long the faults of an experiment go on after the last first start, if they have no end.
const ENDLESS: Ms = 10_000;

/// How long raftq may take to notice that nothing is left.
const NOTICING: Ms = 400;

/// What a rule asks of the length of the run.
#[derive(Default)]
struct Needs {
    /// The end of what the file counts, and of `rules on --for`.
    counted: Span,
    is_timed: Truth,
    awaits: Truth,
    is_endless: Truth,
    /// Whether it is `optional` or `unlimited`, and may still be triggered.
    may_come: Truth,
    first_start: Span,
}

impl Model<'_> {
    /// Before it releases the cluster, raftq waits for jobs, and for the packets of single rules.
    pub(super) fn find_closing(&self) -> Span {
        let (history, mut t) = (self.history, self.history.end - self.margin);
        let jobs = history.jobs.iter().map(|job| Span::new(job.ordered, job.done));
        let added = history.inputs.iter().filter(|it| matches!(it.input, Input::Add(_)));
        let waits: Vec<Span> = jobs.chain(self.starvations()).chain(self.suspensions()).collect();
        while let Some(wait) = waits.iter().find(|it| it.lo - self.margin < t && t <= it.hi) {
            t = wait.lo - self.margin;
        }
        let forced = self.forced_end().lo;
        let added = added.filter(|it| it.at + EVIDENCE_MAX + NOTICING >= t && forced == NEVER);
        // An activation that is over ends before the run does.
        let t = if self.script.mode == Mode::Exec || self.script.lasts.is_some() {
            t.max(forced.min(history.end) - self.margin)
        } else {
            t
        };
        Span::new(added.map(|it| it.at).fold(t.min(forced - self.margin), Ms::min), history.end)
    }

    pub(super) fn interrupted_at(&self) -> Ms {
        self.history.inputs.iter().find(|it| it.input == Input::Interrupt).map_or(NEVER, |it| it.at)
    }

    /// When an undo has failed.
    pub(super) fn halted_at(&self) -> Ms {
        self.history
            .jobs
            .iter()
            .filter(|it| it.result == JobEnd::Left)
            .map(|it| it.done)
            .fold(NEVER, Ms::min)
    }

    /// When something other than the rules ends the run.
    pub(super) fn forced_end(&self) -> Span {
        let given = self.script.lasts.map_or(Span::NEVER, |it| Span::at(it).or_later(LATE_MAX));
        let end = given.min(Span::at(self.interrupted_at().min(self.halted_at())));
        Span::new(end.lo, self.awake(end.hi) + self.margin)
    }

    /// Something has happened at `t`. An end that is overdue stays so.
    pub(super) fn update_deadline(&mut self, t: Ms) {
        if self.deadline >= t {
            let latest = self.expected_end(t).hi;
            let delays = self
                .rules
                .iter()
                .map(|it| if let Some(Effect::Delay(by)) = it.spec.effect { by } else { 0 });
            self.deadline = self
                .quiet_after(latest.max(t) + delays.sum::<Ms>() + NOTICING, |_| true)
                + self.margin;
        }
    }

    pub(super) fn check_end(&mut self) {
        let (end, forced) = (self.history.end, self.forced_end());
        let expected = self.expected_end(end);
        let is_stopped = self.steps.are_stopped || self.steps.lost_at < NEVER;
        let earliest = expected.lo.min(self.interrupted_at()).min(self.halted_at());
        if end + self.history.jitter < earliest && !is_stopped {
            self.fail(Property::EndsEarly, end, format!("the run has to end at {expected}"));
        }
        let has_added = self.history.inputs.iter().any(|it| matches!(it.input, Input::Add(_)));
        let latest = self.quiet_after(self.deadline.min(forced.hi), |_| true)
            + if has_added { EVIDENCE_MAX } else { 0 };
        if end > self.quiet_after(latest, |_| true) + NOTICING + self.margin {
            self.fail(Property::EndsLate, latest, format!("the run goes on until {end}"));
        }
    }

    /// When the run ends if no further input comes after `t`.
    fn expected_end(&self, t: Ms) -> Span {
        let rules: Vec<&Rule> = self.present().into_iter().map(|r| &self.rules[r]).collect();
        let activations = || rules.iter().flat_map(|it| &it.activations);
        if self.steps.are_stopped && self.steps.end.lo <= t {
            return self.steps.end;
        }
        if let Some(lasts) = self.script.lasts {
            let is_required = |it: &&&Rule| {
                !it.spec.is_optional() && !it.spec.is_triggered() && it.spec.is_finite()
            };
            let late = rules.iter().filter(is_required).flat_map(|it| &it.activations);
            let late = late
                .filter(|it| it.planned_end.is_some_and(|end| end <= lasts) && it.start.hi < lasts);
            let earliest = late
                .map(|it| it.end.lo)
                .filter(|end| *end <= lasts + LATE_MAX)
                .fold(lasts, Ms::max);
            let may_be_late = self.is_lost(t)
                || activations().any(|it| {
                    (it.due <= lasts && it.start.hi > lasts)
                        || (it.due + it.length.lo <= lasts && it.end.hi > lasts)
                })
                || rules.iter().any(|it| !it.is_predictable() || it.armed.is_some())
                || activations()
                    .any(|it| it.planned_end.is_some_and(|end| end <= lasts) && it.end.hi > lasts);
            return Span::new(earliest, lasts + if may_be_late { LATE_MAX } else { 0 });
        }
        if self.script.mode == Mode::Exec {
            return Span::NEVER;
        }
        if self.is_lost(t) {
            return Span::new(0, NEVER);
        }
        let needs: Vec<Needs> = rules.iter().map(|rule| self.needs(rule, t)).collect();
        let mut end = Span::new(
            self.end_for(&rules, &needs, Truth::Yes).lo,
            self.end_for(&rules, &needs, Truth::Maybe).hi,
        );
        let first = end;
        for it in activations().filter(|it| it.end.hi < NEVER && it.due <= first.hi + self.margin) {
            let has_begun = it.start.hi + self.margin < first.lo
                && it.planned_end.is_some()
                && !self.has_steps()
                && needs.iter().all(|it| it.awaits == Truth::No);
            end = end.max(Span::new(
                if has_begun && it.has_acted == Truth::Yes { it.end.lo } else { 0 },
                it.end.hi,
            ));
        }
        end
    }

    /// The end if all needs count that are at least so certain.
    fn end_for(&self, rules: &[&Rule], needs: &[Needs], least: Truth) -> Span {
        let is_experiment = self.script.mode == Mode::Run;
        let counted =
            needs.iter().fold(self.steps.end.max(Span::at(0)), |end, it| end.max(it.counted));
        let (loaded, _) = self.files.last().expect("there is a first file");
        let changed = Span::new(
            0,
            self.rules.iter().map(|it| it.last_input.hi).fold(loaded.hi.max(0), Ms::max),
        );
        let is_timed = needs
            .iter()
            .map(|it| it.is_timed)
            .fold(Truth::of(self.has_steps() && self.files.len() == 1, true), Truth::max);
        let has_no_times = is_timed.not() >= least;
        let last_start = needs.iter().fold(changed, |end, it| end.max(it.first_start));
        // A rule that was due while raftq was stopped starts when that goes on.
        let last_start = Span::new(last_start.lo, self.awake(last_start.hi));
        let endless = if is_experiment { last_start + Span::at(ENDLESS) } else { Span::NEVER };
        let is_added = |it: &Rule| it.origin == super::Origin::Client;
        let is_empty = rules.iter().copied().all(is_added)
            && (least == Truth::Maybe
                || self.rules.iter().all(is_added)
                || loaded.hi >= changed.hi);
        let planned = |it: &Rule| {
            it.spec.schedule(0).all(|it| it.lo == 0)
                && self.is_instant(&it.spec)
                && it.spec.is_timed()
        };
        let timed = || rules.iter().filter(|it| it.spec.is_timed() && !it.spec.is_triggered());
        let is_instant = is_experiment && timed().next().is_some() && timed().all(|it| planned(it));
        let has_steps = self.has_steps() && self.files.len() == 1;
        let mut end = counted;
        if (is_empty || is_instant) && !has_steps {
            end = end.max(Span::new(if is_experiment { ENDLESS } else { endless.lo }, endless.hi));
        }
        for (rule, needs) in rules.iter().zip(needs) {
            let phase = Span::at(rule.spec.until());
            if needs.awaits >= least {
                // An activation is over when it is undone.
                let undone = self.quiet_after(counted.hi, |job| job.undo);
                let limit = counted.max(Span::new(0, last_start.hi.max(undone)))
                    + Span::at(WAITING_MAX).or_later(rule.spec.after());
                end =
                    end.max(if has_no_times && !is_experiment { phase } else { limit.min(phase) });
            }
            let is_switched_on = rule.switch == To::On && least == Truth::Maybe;
            if needs.is_endless >= least && (!has_steps || is_switched_on) {
                end = end.max(endless);
            }
            if needs.may_come >= least && has_no_times {
                end = end.max(endless.min(phase));
            }
        }
        end
    }

    fn needs(&self, rule: &Rule, t: Ms) -> Needs {
        let (spec, mut needs) = (&rule.spec, Needs::default());
        let is_final =
            self.script.mode != Mode::Run && spec.fault.is_some_and(|it| it.1 == Harm::Ends);
        let is_over_at_once = |end: Ms| self.is_instant(spec) || (is_final && end == NEVER);
        let is_as_written =
            rule.is_predictable() && !rule.was_switched && self.history.stops.is_empty();
        let at = if spec.window.by_switch() { 0 } else { ms(spec.window.at) };
        // A triggered fault starts with its packet, which may come in a later period.
        let injected = rule.activations.iter().find(|it| !it.jobs.is_empty());
        // `auto` lets a rule start for the first time again.
        let plain =
            if rule.was_switched { rule.activations.last() } else { rule.activations.first() };
        // A load may have come after the first start of its schedule.
        let next = spec.next_start(rule.cursor).map_or(at, |it| it.lo);
        let first = injected.or(plain).map_or(next, |it| it.start.hi);
        needs.first_start = Span::new(
            if spec.is_timed() && !rule.was_edited { at } else { 0 },
            at.max(first.min(self.history.end)),
        );
        needs.is_endless = Truth::of(spec.window.by_switch(), rule.origin == super::Origin::File);
        for planned in spec.schedule(0).take(if spec.is_finite() { usize::MAX } else { 1 }) {
            let end = if is_over_at_once(planned.hi) || planned.hi == NEVER {
                planned.lo
            } else {
                planned.hi
            };
            let is_kept = !spec.is_triggered()
                && (spec.is_finite() || (is_as_written && !rule.was_edited))
                && (spec.fault.is_none() || (!rule.was_edited && self.history.stops.is_empty()));
            let latest = if planned.hi < NEVER
                && (spec.is_triggered() || spec.has("in") || spec.has("every"))
            {
                planned.hi
            } else {
                end
            };
            needs.counted = needs.counted.max(Span::new(
                if is_kept && (planned.hi < NEVER || is_over_at_once(NEVER)) { end } else { 0 },
                latest.max(if spec.has("for") && spec.is_triggered() {
                    planned.lo + spec.length.hi
                } else {
                    0
                }),
            ));
            let is_endless = !spec.is_finite()
                || (planned.hi == NEVER && !spec.has("for") && !is_over_at_once(NEVER));
            (needs.is_timed, needs.is_endless) = (
                Truth::of(true, !spec.is_triggered() && !is_endless),
                Truth::of(is_endless, is_kept && !rule.was_switched),
            );
        }
        self.add_activations(rule, is_final, &mut needs);
        let is_required = !spec.is_optional() && rule.events < spec.times().unwrap_or(1);
        let is_left = spec.has("on") && spec.times().is_none_or(|times| rule.events < times);
        let is_armed = rule.armed.as_ref().is_some_and(|it| it.1.hi > t);
        needs.awaits = needs.awaits.max(Truth::of(
            (is_left && is_required) || is_armed,
            is_left && is_required && is_as_written,
        ));
        needs.may_come = Truth::of(
            is_left
                || is_armed
                || (rule.was_switched
                    && (spec.has("on")
                        || (spec.is_triggered() && spec.schedule(t).next().is_some()))),
            is_left && is_as_written,
        );
        if let Some((it, end)) = &rule.armed {
            let is_required =
                !spec.is_optional() && is_as_written && it.is_counted && !it.is_by_switch;
            needs.counted =
                needs.counted.max(Span::new(0, if end.hi < NEVER { end.hi } else { it.start.hi }));
            needs.awaits = needs.awaits.max(Truth::of(is_required && end.lo == NEVER, true));
            needs.is_endless = needs.is_endless.max(Truth::of(it.is_by_switch, false));
        }
        if !rule.is_predictable() {
            // Even so, a rule that is timed and finite ends.
            let is_bounded = spec.is_timed() && !spec.is_triggered() && rule.switch != To::On;
            needs.counted.hi = if is_bounded {
                2 * needs.counted.hi.max(t) + WAITING_MAX + ENDLESS
            } else {
                NEVER
            };
        }
        needs
    }

    /// Adds what the activations of `rule` need. `is_final`: its fault cannot be undone.
    fn add_activations(&self, rule: &Rule, is_final: bool, needs: &mut Needs) {
        let spec = &rule.spec;
        if let Some(end) = rule.on_until.filter(|_| rule.is_predictable()) {
            needs.counted = needs.counted.max(end);
        }
        for it in &rule.activations {
            if it.start.hi > self.history.end.min(it.due + WAITING_MAX) && it.planned_end.is_some()
            {
                needs.awaits = Truth::of(
                    true,
                    it.start.lo > self.history.end
                        && !spec.is_optional()
                        && it.is_counted
                        && !it.is_cut,
                );
                needs.is_timed = needs.is_timed.min(Truth::Maybe);
                needs.counted.hi =
                    needs.counted.hi.max(if it.start.hi < NEVER { it.end.hi } else { 0 });
            } else if it.end.hi == NEVER {
                needs.counted = needs.counted.max(Span::new(0, it.start.hi));
                needs.is_endless = needs.is_endless.max(Truth::of(
                    !is_final,
                    it.end.lo == NEVER
                        && it.due < self.closing.lo
                        && !(spec.is_optional() && it.start.hi >= self.closing.lo)
                        && (!it.is_by_switch || self.script.mode != Mode::Run),
                ));
            } else {
                let is_awaited = it.is_counted
                    && (spec.has("for") || rule.is_predictable())
                    && !(spec.is_triggered() && it.jobs.is_empty())
                    && it.due < self.closing.lo
                    && !(spec.is_optional() && it.start.hi >= self.closing.lo);
                needs.counted = needs.counted.max(Span::new(
                    if is_awaited { it.end.lo } else { 0 },
                    if it.is_counted || spec.has("on") { it.end.hi } else { 0 },
                ));
            }
        }
    }
}
