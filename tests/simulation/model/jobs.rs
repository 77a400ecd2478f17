//! Each job belongs to an activation, and each fault is undone at its time.

use super::span::{Span, Truth};
use super::spec::{Set, members};
use super::{Model, Origin, Property, Rule};
use crate::history::{JobEnd, JobRecord, Process};
use crate::script::{Mode, Ms};
use crate::vocabulary::{Harm, harm};

impl Model<'_> {
    /// The first time from `t` on at which raftq runs, and none of these jobs is under way.
    pub(super) fn quiet_after(&self, t: Ms, counts: impl Fn(&JobRecord) -> bool) -> Ms {
        let jobs = self.history.jobs.iter().filter(|job| counts(job));
        jobs.fold(self.awake(t), |t, job| {
            if job.ordered <= t + self.margin && job.done > t { self.awake(job.done) } else { t }
        })
    }

    fn unclaimed(&self, action: &str, node: usize, undo: bool, when: Span) -> Option<usize> {
        let when = when.wider(self.history.jitter);
        self.history.jobs.iter().zip(&self.claimed).position(|(job, is_claimed)| {
            !is_claimed
                && when.has(job.ordered)
                && (job.action, job.node, job.undo) == (action, node, undo)
        })
    }

    /// The earliest jobs that do a rule's fault to one of these sets of nodes.
    pub(super) fn claim_fault(&mut self, r: usize, sets: &[Set], when: Span) -> Option<Vec<usize>> {
        let action = self.rules[r].spec.action()?;
        let jobs =
            |set: &Set| members(*set).map(|it| self.unclaimed(action, it, false, when)).collect();
        let jobs: Vec<usize> = sets.iter().filter(|set| **set != 0).filter_map(jobs).min()?;
        for job in &jobs {
            self.claimed[*job] = true;
        }
        Some(jobs)
    }

    /// Whether jobs of this rule up to `t` may be those of an unpredictable one.
    pub(super) fn may_confuse(&self, r: usize, t: Ms) -> bool {
        let mut alike =
            self.rules.iter().filter(|it| it.spec.action() == self.rules[r].spec.action());
        self.is_lost(t) || alike.any(|it| it.unpredictable.iter().any(|it| it.lo <= t))
    }

    /// Whether an activation's job has failed, or may be that of another rule.
    pub(super) fn is_irregular(&self, jobs: &[usize], when: Span) -> bool {
        let all = &self.history.jobs;
        let is_rival = |(i, job): (usize, &JobRecord)| {
            !jobs.contains(&i)
                && !job.undo
                && job.action == all[jobs[0]].action
                && when.has(job.ordered)
        };
        jobs.iter().any(|job| all[*job].result != JobEnd::Done)
            || all.iter().enumerate().any(is_rival)
    }

    pub(super) fn check_jobs(&mut self) {
        let history = self.history;
        let mut faults = Vec::new();
        for (r, rule) in self.rules.iter().enumerate().filter(|it| !self.is_instant(&it.1.spec)) {
            for it in &rule.activations {
                faults.extend(it.jobs.iter().map(|job| (r, *job, it.end)));
            }
        }
        // Of two that are alike, the one that ends first takes the first undo.
        faults.sort_by_key(|(.., end)| end.hi);
        for (r, job, end) in faults {
            self.check_undo(r, job, end);
        }
        for (i, job) in history.jobs.iter().enumerate() {
            if !self.claimed[i] && !self.is_lost(job.ordered) {
                self.check_unclaimed(job);
            }
            let is_alike = |it: &&JobRecord| (it.action, it.node) == (job.action, job.node);
            let count = |undo| {
                history.jobs[..=i].iter().filter(is_alike).filter(|it| it.undo == undo).count()
                    as u64
            };
            let rules = self.rules.iter().filter(|it| it.spec.action() == Some(job.action));
            let is_extra =
                count(false) > rules.map(|it| it.allowance).sum() && !self.is_lost(job.ordered);
            if is_extra || count(true) > count(false) {
                self.fail(Property::ExtraFault, job.ordered, format!("`{job}` comes too often"));
            }
            if !job.undo && job.ordered > self.forced_end().hi {
                self.fail(
                    Property::ExtraFault,
                    job.ordered,
                    format!("`{job}` comes after the end"),
                );
            }
        }
        for (at, node, what) in &history.left {
            let mut jobs = history.jobs.iter().filter(|job| job.node == *node && job.undo);
            let is_reported = jobs
                .any(|it| it.result != JobEnd::Done || (it.ordered + 5_000 < *at && it.done > *at))
                && history.exit_code != 0;
            if !is_reported {
                self.fail(Property::Undo, *at, format!("n{} is left with `{what}`", node + 1));
            }
        }
    }

    /// A node is down until the last fault has ended that keeps it down, and else paused until the
    /// last pause has. This follows its jobs until one fails, or ends these faults early.
    pub(super) fn check_process(&mut self, node: usize) {
        let (history, mut kills, mut pauses) = (self.history, 0, 0);
        let jobs = || {
            history.jobs.iter().filter(|job| job.node == node && harm(job.action) != Harm::Impairs)
        };
        // A removal does not wait for the jobs of a pause.
        let removed = jobs().filter(|job| job.action == "remove").map(|job| job.done).min();
        for job in jobs() {
            let count = match harm(job.action) {
                _ if !self.keeps_out(job) || removed.is_some_and(|at| at <= job.done) => return,
                Harm::Pauses => &mut pauses,
                _ => &mut kills,
            };
            // A kill that has lost its `for` is left to the runtime, and `rules on` replaces it.
            let has_lost_length = |it: &Rule| {
                it.spec.action() == Some(job.action)
                    && (it.was_edited && it.was_switched && !it.spec.has("for"))
            };
            let is_further = *count > 0 && !job.undo && job.keeps_down;
            if is_further && self.rules.iter().any(has_lost_length) {
                return;
            }
            *count += if job.undo { -1 } else { 1 };
            let is_suspending = self.suspensions().any(|span| span.has(job.ordered));
            let expected = match (kills, pauses) {
                (1.., _) => Process::Down,
                (_, 1..) if is_suspending || job.ordered >= self.closing.lo => continue,
                (_, 1..) => Process::Paused,
                _ => Process::Runs,
            };
            if let Some(state) = job.leaves.filter(|state| *state != expected) {
                let what = format!("after `{job}` the process is {state:?}, not {expected:?}");
                self.fail(Property::Undo, job.done, what);
            }
        }
    }

    /// Whether a job belongs to a fault that keeps its node down or paused until it is undone.
    pub(super) fn keeps_out(&self, job: &JobRecord) -> bool {
        self.needs_undo(job) && harm(job.action) != Harm::Impairs && job.action != "remove"
    }

    /// Whether the node of a pause was down from its start until its `end`.
    pub(super) fn stays_down(&self, pause: &JobRecord, end: Span) -> Truth {
        let end = end.min(self.closing).wider(self.margin);
        let is_back_by = |t: Ms| {
            self.history.jobs.iter().any(|job| {
                job.node == pause.node
                    && (pause.ordered..=t).contains(&job.ordered)
                    && job.done > pause.done
                    && job.leaves != Some(Process::Down)
            })
        };
        let was_down = pause.action == "pause" && pause.leaves == Some(Process::Down);
        Truth::of(was_down && !is_back_by(end.lo), !is_back_by(self.awake(end.hi)))
    }

    fn check_undo(&mut self, r: usize, job: usize, end: Span) {
        let own = &self.history.jobs[job];
        let when =
            Span::new(end.lo.min(self.closing.lo), self.awake(end.hi.max(own.done)) + self.margin);
        let earliest = if end.lo <= own.done { own.ordered } else { when.lo.max(own.ordered) };
        let when = Span::new(earliest, when.hi);
        if let Some(undo) = self.unclaimed(own.action, own.node, true, when) {
            self.claimed[undo] = true;
        } else if self.needs_undo(own)
            && self.overlaps(own, end) == Truth::No
            && self.awake(end.lo) == end.lo
        {
            self.blame(r, Property::Undo, when.hi, &format!("has to undo `{own}` at {when}"));
        }
    }

    fn needs_undo(&self, job: &JobRecord) -> bool {
        job.result == JobEnd::Done
            && match harm(job.action) {
                Harm::Pauses | Harm::Impairs => true,
                Harm::Ends => self.script.mode == Mode::Run || job.keeps_down,
                Harm::Instant => false,
            }
    }

    /// Whether another job has ended this fault before its `end`.
    pub(super) fn overlaps(&self, own: &JobRecord, end: Span) -> Truth {
        let end = end.min(self.closing);
        let ends = |job: &JobRecord| {
            let is_own = std::ptr::eq(job, own)
                || (job.undo
                    && job.action == own.action
                    && job.ordered >= end.lo - self.history.jitter);
            let meets = job.node == own.node
                && job.done >= own.ordered - self.margin
                && job.ordered <= end.hi;
            let is_inside = job.ordered > own.done + self.margin
                && job.done + super::result::SHORT_MAX < end.lo;
            let revives = match (harm(own.action), harm(job.action)) {
                (Harm::Impairs, _) => false,
                _ if own.action == "remove" || job.action == "remove" => false,
                (own, other) if own == other => false,
                (Harm::Pauses, _) => ["resume", "restart", "wipe"].contains(&job.action),
                _ => ["start", "restart", "wipe"].contains(&job.action),
            };
            let may_end = (harm(job.action) != Harm::Impairs || job.action == own.action)
                && !(self.keeps_out(own) && self.keeps_out(job));
            Truth::of(
                meets && !is_own && may_end,
                is_inside && revives && job.result == JobEnd::Done,
            )
        };
        self.history.jobs.iter().map(ends).max().unwrap_or_default()
    }

    /// It has to belong to an unpredictable rule, and to be undone when that ends.
    fn check_unclaimed(&mut self, job: &JobRecord) {
        let is_alike = |it: &&Rule| it.spec.action() == Some(job.action);
        let rules: Vec<&Rule> = self.rules.iter().filter(is_alike).collect();
        let has_given_up = |it: &Rule| {
            it.activations.iter().any(|it| {
                it.jobs.is_empty()
                    && (it.start.has(job.ordered) || (job.undo && it.end.hi >= job.ordered))
            })
        };
        let end = |rule: &&Rule| {
            let spans =
                rule.unpredictable.iter().filter(|it| it.has(job.ordered) || has_given_up(rule));
            spans.map(|it| it.hi).max()
        };
        let Some(mut end) = rules.iter().filter_map(end).max() else {
            let property = if job.undo { Property::Undo } else { Property::ExtraFault };
            if rules.len() < 2 || rules.iter().all(|it| it.is_predictable()) {
                self.fail(property, job.ordered, format!("no rule has `{job}` now"));
            }
            return;
        };
        let is_as_written =
            |it: &&Rule| !it.was_switched && !it.was_edited && it.origin != Origin::Step;
        if rules.iter().all(is_as_written) {
            let length = rules.iter().map(|it| it.spec.length.hi).max().unwrap_or(0);
            end = end.min(self.quiet_after(job.ordered, |_| true) + length + self.margin);
        }
        let end = self.quiet_after(end, |_| true) + self.margin;
        let is_undo = |it: &JobRecord| {
            it.undo
                && (it.action, it.node) == (job.action, job.node)
                && (job.ordered..=end).contains(&it.ordered)
        };
        let is_due =
            !job.undo && self.needs_undo(job) && end < self.closing.lo && !self.is_lost(end);
        let is_alone = rules.len() == 1
            && self.overlaps(job, Span::at(end)) == Truth::No
            && self.history.stops.is_empty();
        if is_due && is_alone && !self.history.jobs.iter().any(is_undo) {
            self.fail(Property::Undo, end, format!("`{job}` at {} is not undone", job.ordered));
        }
    }
}
