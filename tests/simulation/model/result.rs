//! The gaps and the exit code: the section "Planned against done" of the manual.

use super::span::{Span, Truth};
use super::starts::LATE_MAX;
use super::switches::EVIDENCE_MAX;
use super::{Activation, Model, Origin, Property, Rule};
use crate::history::{JobEnd, NEVER, Sent};
use crate::script::{Input, Ms};
use crate::vocabulary::{Effect, Harm, Selects};
use raftq_control::api::To;
use raftq_results::gap::{Gap, Missing};

/// An activation that misses less of its time may count as whole.
pub(super) const SHORT_MAX: Ms = 150;

/// Whether the result may or must have a gap, and why.
type Reason = (Truth, &'static str);

const NEVER_ACTED: &str = "has never acted";
const IDLE: &str = "has an activation that met no packet";

impl Model<'_> {
    pub(super) fn check_result(&mut self) {
        let (history, interrupted) = (self.history, self.interrupted_at());
        let is_first =
            self.script.lasts.is_none_or(|it| self.awake(interrupted) + self.margin < it)
                && interrupted < self.deadline - 2 * LATE_MAX;
        let is_interrupted = Truth::of(
            interrupted <= history.end,
            is_first && self.halted_at() == NEVER && !self.has_steps(),
        );
        for r in self.present() {
            self.note_unfinished(r, self.closing, is_interrupted.not());
        }
        let gaps: Vec<&Gap> =
            history.gaps.iter().filter(|it| it.missing != Missing::Messages).collect();
        let reasons: Vec<Reason> = (0..self.rules.len()).map(|r| self.reason(r)).collect();
        let (of_steps, of_run) = (self.reason_of_steps(is_interrupted), self.reason_of_run());
        let hasty =
            self.rules.iter().filter(|it| self.was_removed_too_soon(it) && of_run.0 == Truth::No);
        let mut wrong: Vec<_> = hasty
            .map(|it| (Property::Reply, format!("`{}` has to wait for a packet", it.spec.name)))
            .collect();
        for (r, (_, why)) in reasons.iter().enumerate().filter(|it| it.1.0 == Truth::Yes) {
            let is_named = gaps.iter().any(|gap| self.names(gap, r)) || of_run.0 != Truth::No;
            if !is_named || history.exit_code == 0 {
                wrong.push((Property::MissingGap, format!("`{}` {why}", self.rules[r].spec.name)));
            } else if *why == IDLE
                && gaps.len() == 1
                && history.exit_code != 3
                && self.rules[r].gaps.iter().all(|it| it.0 == Truth::No)
                && self.is_crossed(&self.rules[r]) == Truth::No
                && of_run.0 == Truth::No
            {
                wrong.push((Property::MissingGap, "the exit code has to be 3".into()));
            }
        }
        for (truth, why) in [of_steps, of_run] {
            if truth == Truth::Yes && history.exit_code == 0 {
                wrong.push((Property::MissingGap, why.into()));
            }
        }
        for gap in gaps.iter().filter(|_| of_run.0 == Truth::No) {
            let has_reason =
                (0..reasons.len()).any(|r| reasons[r].0 != Truth::No && self.names(gap, r));
            if !has_reason && (of_steps.0 == Truth::No || !gap.cause.contains("step")) {
                wrong.push((Property::FalseAlarm, gap.cause.clone()));
            }
        }
        for (property, what) in wrong {
            self.fail(property, history.end, what);
        }
    }

    /// A single rule waits for its first packet before it is removed.
    fn was_removed_too_soon(&self, rule: &Rule) -> bool {
        let limit = rule.since + EVIDENCE_MAX.min(rule.spec.length.lo) - self.margin;
        let is_meant = |it: &Sent| {
            rule.last_input.lo == it.at && it.input == Input::Remove(rule.spec.name.clone())
        };
        (rule.origin, rule.switch, rule.spec.fault) == (Origin::Client, To::On, None)
            && rule.removed.is_some_and(|it| it.hi < limit)
            && self.history.inputs.iter().any(is_meant)
            && rule.activations.len() == 1
            && !rule.spec.is_optional()
            && self.has_ever_acted(rule) == Truth::No
    }

    fn names(&self, gap: &Gap, r: usize) -> bool {
        let has = |name: &String| {
            let mut words = gap.cause.split('`').map(|it| it.split(" (").next().unwrap_or(it));
            words.any(|it| it == name || (name == "rule " && it.starts_with(name)))
        };
        self.rules[r].names.iter().any(has)
            || self.rules[r].successor.is_some_and(|r| self.names(gap, r))
    }

    /// The run or a load ends a rule. `counts` is whether that is not excused.
    pub(super) fn note_unfinished(&mut self, r: usize, when: Span, counts: Truth) {
        let (rule, spec) = (&self.rules[r], &self.rules[r].spec);
        let is_removed = rule.removed.is_some();
        let is_forced = is_removed || self.forced_end().lo <= when.hi || self.has_steps();
        let is_short = |it: &Activation| {
            let has_grace = self.script.lasts.is_some_and(|lasts| {
                it.planned_end.is_some_and(|end| end <= lasts)
                    && it.end.hi < lasts + LATE_MAX
                    && it.start.hi < lasts
                    && !spec.is_triggered()
            });
            let may_be_cut = is_forced && (is_removed || !has_grace || self.has_steps());
            let is_cut = it.end.lo < NEVER && it.end.hi > when.lo && may_be_cut;
            let is_possible = is_cut || (it.start.hi > when.lo && it.jobs.is_empty());
            let is_certain = it.end.lo > when.hi + SHORT_MAX && (is_cut || it.start.lo > when.hi);
            Truth::of(
                is_possible && !it.is_cut && (it.is_counted || is_removed),
                is_certain && it.is_counted,
            )
        };
        let cut = rule.activations.iter().map(is_short).max().unwrap_or_default();
        let is_counted = spec.is_finite() || rule.activations.is_empty();
        let left = if spec.has("on") {
            rule.events < spec.times().unwrap_or(1)
        } else {
            spec.next_start(rule.cursor).is_some()
        };
        let has_timetable = spec.is_timed() && spec.is_finite() && !spec.is_triggered();
        let is_owed = match rule.switch {
            To::Auto => Truth::of(true, has_timetable || !rule.was_switched),
            // A fault follows its file again after `on`.
            To::On => Truth::of(spec.fault.is_some(), false),
            To::Off => Truth::No,
        };
        let left = Truth::of((left && is_counted) || rule.armed.is_some(), left && is_counted);
        let is_certain = Truth::of(
            true,
            rule.origin == Origin::File && self.interrupted_at() > self.history.end,
        );
        self.rules[r].falls_short(cut.min(counts).min(is_certain), "was cut short");
        self.rules[r]
            .falls_short(left.min(is_owed).min(counts).min(is_certain), "has activations left");
    }

    fn has_acted(&self, rule: &Rule, it: &Activation) -> Truth {
        let holds = |it: &Rule| {
            matches!(it.spec.effect, Some(Effect::Hold | Effect::Delay(1..) | Effect::Unknown))
        };
        let drops = matches!(rule.spec.effect, Some(Effect::Drop | Effect::Lose | Effect::Unknown));
        let may_drop_held =
            drops && rule.spec.selects != Selects::Nothing && self.rules.iter().any(holds);
        let is_ending = rule.spec.fault.is_some() && it.start.hi >= self.forced_end().lo;
        it.has_acted.max(Truth::of(may_drop_held, false)).min(Truth::of(true, !is_ending))
    }

    fn has_ever_acted(&self, rule: &Rule) -> Truth {
        let ever = rule.activations.iter().map(|it| self.has_acted(rule, it)).max();
        let ever = ever.unwrap_or_default().max(Truth::of(!rule.is_predictable(), false));
        ever.min(Truth::of(true, rule.spec.effect != Some(Effect::Lose)))
    }

    /// Whether another job has ended one of its faults, or kept it from taking effect.
    fn is_overlapped(&self, rule: &Rule) -> Truth {
        let all = rule.activations.iter().filter(|_| !self.is_instant(&rule.spec));
        let each = all.flat_map(|Activation { jobs, end, .. }| {
            let jobs = jobs.iter().map(|job| &self.history.jobs[*job]);
            jobs.map(|job| self.overlaps(job, *end).max(self.stays_down(job, *end)))
        });
        each.max()
            .unwrap_or_default()
            .min(Truth::of(true, rule.spec.has("for") && !rule.was_edited))
    }

    /// Whether one of its faults was ordered while a `stop` was ending the same node.
    fn meets_stop(&self, rule: &Rule) -> bool {
        let all = &self.history.jobs;
        let mut own = rule.activations.iter().flat_map(|it| &it.jobs).map(|job| &all[*job]);
        own.any(|job| {
            let mut stops = all.iter().filter(|it| it.action == "stop" && !it.undo);
            ["kill", "crash", "power_failure"].contains(&job.action)
                && stops
                    .any(|it| it.node == job.node && (it.ordered..=it.done).contains(&job.ordered))
        })
    }

    fn reason(&self, r: usize) -> Reason {
        let (rule, spec) = (&self.rules[r], &self.rules[r].spec);
        if !rule.is_predictable() || (spec.fault.is_some() && self.may_confuse(r, NEVER - 1)) {
            return (Truth::of(true, self.has_too_few_jobs(rule)), "has done less than it says");
        }
        let is_restored =
            |it: &Rule| it.successor == Some(r) && it.removed.is_some_and(|it| it.lo < rule.since);
        let has_past = self.rules.iter().any(|it| {
            is_restored(it)
                || (it.successor.is_some() && it.since < rule.since && it.spec.what == spec.what)
        });
        if spec.is_optional() || rule.origin == Origin::Step {
            return (Truth::of(rule.successor.is_some() || has_past, false), "");
        }
        let is_plain = rule.successor.is_none() && !has_past;
        let was_due = rule.removed.is_none() || !rule.activations.is_empty();
        let mut all = vec![
            (
                self.has_ever_acted(rule).not().min(Truth::of(true, is_plain && was_due)),
                NEVER_ACTED,
            ),
            (self.is_overlapped(rule), "was ended by another fault"),
            (Truth::of(self.meets_stop(rule), false), "has met a `stop`"),
            (self.is_crossed(rule), "was crossed by held packets"),
            (Truth::of(rule.was_edited || !is_plain, false), "was changed by a load"),
        ];
        if rule.origin == Origin::File {
            let limit = Truth::of(true, is_plain && self.history.stops.is_empty());
            all.extend(rule.gaps.iter().map(|it| (it.0.min(limit), it.1)));
            let is_edit = self.rules.iter().any(|it| it.successor == Some(r));
            if spec.is_finite()
                && !spec.is_triggered()
                && rule.removed.is_none()
                && !is_edit
                && !rule.was_switched
            {
                let passed = spec.schedule(0).filter(|it| it.lo < rule.cursor).count();
                let truth = Truth::of(passed > rule.activations.len(), true).min(limit);
                all.push((truth, "has starts that a load has moved into the past"));
            }
            for it in &rule.activations {
                let is_whole = !it.is_cut
                    && it.end.hi < self.closing.lo.max(self.forced_end().lo.min(self.history.end));
                let is_remainder = !it.is_by_switch
                    && spec.covering(it.due).is_some_and(|planned| planned.lo < it.due);
                let is_excusable = rule.was_switched && (is_remainder || spec.is_triggered());
                let counts = Truth::of(
                    it.is_counted || it.end.lo <= self.history.end + SHORT_MAX,
                    is_whole && it.is_counted && !is_excusable,
                );
                all.push((self.has_acted(rule, it).not().min(counts).min(limit), IDLE));
                let is_clipped =
                    spec.has("in") && (it.start + it.length).hi > spec.until() + 2 * self.margin;
                all.push((Truth::of(is_clipped, false), "was cut short by its phase"));
                let needs_time = matches!(spec.fault, Some((_, Harm::Pauses | Harm::Impairs)));
                let is_last = it.end.hi == NEVER && it.start.hi + SHORT_MAX > self.closing.lo;
                all.push((Truth::of(needs_time && is_last, false), "began when the run ended"));
            }
        }
        all.into_iter().rev().max_by_key(|it| it.0).expect("there are some")
    }

    /// What the jobs show even of an unpredictable rule, if no input has changed it.
    fn has_too_few_jobs(&self, rule: &Rule) -> bool {
        let (spec, history) = (&rule.spec, self.history);
        let is_alone =
            self.rules.iter().filter(|it| it.spec.action() == spec.action()).count() == 1;
        let is_as_written =
            rule.last_input.hi < 0 && rule.origin == Origin::File && self.files.len() == 1;
        let is_excused = spec.is_optional()
            || spec.has("in")
            || self.interrupted_at() <= history.end
            || self.is_lost(history.end);
        let Some(times) = spec
            .times()
            .filter(|_| spec.fault.is_some() && is_alone && is_as_written && !is_excused)
        else {
            return false;
        };
        let jobs: Vec<_> =
            history.jobs.iter().filter(|it| Some(it.action) == spec.action()).collect();
        let is_short = |i: usize| {
            let undo = jobs[i..].iter().find(|it| it.undo && it.node == jobs[i].node);
            spec.has("for")
                && undo.map_or(history.end, |it| it.ordered) + SHORT_MAX
                    < jobs[i].done + spec.length.lo
        };
        let faults: Vec<usize> = (0..jobs.len()).filter(|i| !jobs[*i].undo).collect();
        (faults.len() as u64) < times
            || (!self.is_instant(spec) && faults.into_iter().any(is_short))
    }

    fn reason_of_steps(&self, is_interrupted: Truth) -> Reason {
        if self.steps.lost_at < NEVER || self.steps.are_stopped {
            return (Truth::of(true, self.steps.are_stopped), "a step has waited in vain");
        }
        let rules = || self.steps.rules.iter().map(|r| &self.rules[*r]);
        let is_required =
            |it: &&Rule| !it.spec.is_optional() && self.script.file["optional_steps"] != true;
        let is_cut = Truth::of(
            self.steps.end.hi >= self.forced_end().lo,
            self.steps.end.lo > self.history.end,
        );
        let idle = rules().filter(is_required).map(|it| self.has_ever_acted(it).not()).max();
        let none = rules().map(|it| self.has_ever_acted(it).not()).min();
        let is_odd = rules().any(|rule| {
            !rule.is_predictable()
                || self.is_overlapped(rule).max(self.is_crossed(rule)) != Truth::No
                || (rule.spec.fault.is_some()
                    && rule.activations.iter().any(|it| it.has_acted != Truth::Yes))
        });
        let all = [
            (is_cut.min(Truth::of(true, is_interrupted == Truth::No)), "the steps were cut short"),
            (
                idle.max(none).unwrap_or_default().min(Truth::of(true, is_cut == Truth::No)),
                "a step has not acted",
            ),
            (Truth::of(is_odd, false), ""),
        ];
        all.into_iter().max_by_key(|it| it.0).expect("there are some")
    }

    fn reason_of_run(&self) -> Reason {
        let history = self.history;
        if history
            .jobs
            .iter()
            .any(|it| it.result != JobEnd::Done && it.done + self.margin < history.end)
        {
            return (Truth::Yes, "an action has failed");
        }
        let is_odd =
            history.jobs.iter().any(|it| it.result != JobEnd::Done || it.done > history.end);
        let is_open = is_odd || self.suspensions().next().is_some() || self.is_lost(history.end);
        (Truth::of(is_open, self.was_active_at_stop), "a rule was active at Ctrl-Z")
    }
}
