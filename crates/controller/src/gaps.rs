//! What was planned and not done, as a function of the records.

use super::activation::{Activation, Cause, End, Shortfall, Target};
use super::faults::needs_time;
use super::record::{Missed, Origin, Presence, Record, Switch};
use super::{Controller, Ending, Mode};
use raftq_common::time::Nanos;
use raftq_results::gap::{Gap, Missing};

/// The next step that fits every shortfall.
const OPTIONAL: &str = "`optional: true` allows that";

/// A pause or a fault of a host that is shorter has tested nothing.
const MOMENT: Nanos = Nanos::from_millis(50);

impl Controller {
    /// The gaps so far. Those about what never came appear only once the run has ended.
    #[must_use]
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = [self.run_gaps.clone(), self.gaps_of_steps()].concat();
        for record in self.records.all() {
            gaps.extend(record.failures.iter().cloned());
            if !record.spec.is_optional {
                gaps.extend(self.crossed(record).or_else(|| self.gap_of(record)));
            } else if let Some(until) = record.totals.required_until {
                gaps.extend(self.crossed(record).or_else(|| self.flaw_before(record, until)));
            }
        }
        gaps
    }

    /// The rules that still wait for their first packet. [`Self::gaps`] leaves them to the result.
    #[must_use]
    pub fn untriggered(&self) -> Vec<String> {
        let waits = |it: &&Record| {
            let is_idle = !it.totals.has_acted && it.totals.counts.acted == 0;
            it.spec.is_triggered() && !it.spec.is_of_step && is_idle
        };
        self.records.visible().filter(waits).map(|it| it.name().to_owned()).collect()
    }

    /// The first way in which a rule has fallen short of its file.
    fn gap_of(&self, record: &Record) -> Option<Gap> {
        let by_activation = || record.closed.iter().find_map(|it| self.gap_in(record, it));
        let is_judged = !record.spec.is_of_step && record.presence != Presence::Replaced;
        if self.phase.ending().is_none() || !is_judged {
            return self.flaw_before(record, Nanos::MAX);
        }
        if !record.totals.has_acted && has_to_have_acted(record) {
            // The last counters of a fleet may yet show that a rule has acted at the very end.
            let is_last = |it: &Activation| {
                it.target == Target::Packets && matches!(it.end, Some((_, End::RunOver)))
            };
            let gap = self.never_acted(record);
            if gap.is_some() || !record.closed.last().is_some_and(is_last) {
                return gap;
            }
        }
        if record.totals.idle_additions > 0 {
            let (name, times) = (record.name(), record.totals.idle_additions);
            let cause = format!("`{name}` did not act {times} of the times that it was added");
            return Some(self.gap_of_run(Missing::Match, &cause));
        }
        by_activation()
            .or_else(|| self.began_at_the_end(record))
            .or_else(|| self.missed(record))
            .or_else(|| self.left_out(record))
    }

    /// A load that replaces a rule, or makes it optional, does not excuse what had gone wrong.
    fn flaw_before(&self, record: &Record, until: Nanos) -> Option<Gap> {
        let is_flawed = |it: &&Activation| {
            it.began < until
                && matches!(it.shortfall(), Some(Shortfall::Flawed(_) | Shortfall::Late(_)))
        };
        self.gap_in(record, record.closed.iter().find(is_flawed)?)
    }

    /// The gap of a fault without a length that got no time, and has left no trace.
    fn began_at_the_end(&self, record: &Record) -> Option<Gap> {
        let [only] = &record.closed[..] else { return None };
        let (since, (until, by)) = (only.since?, only.end?);
        let is_brief = by == End::RunOver && !only.is_finite() && until < since + MOMENT;
        let is_excused = record.origin == Origin::Client
            || self.is_interrupted()
            || self.setup.mode == Mode::Embedded;
        (is_brief && needs_time(record.spec.fault.as_ref()?.action) && !is_excused).then(|| {
            let what = "began only when the run ended, and has no `for`";
            self.counted_gap(record, Missing::Fault, what, (since.min(until), until))
        })
    }

    /// The gap of a partition that was not tight, because a hold came first.
    fn crossed(&self, record: &Record) -> Option<Gap> {
        // Steps release held messages into a `cut` on purpose, to order them.
        let is_meant = record.spec.is_of_step && record.spec.rule.as_ref()?.keeps_held;
        let (name, count) = (record.name(), record.totals.crossed);
        (count > 0 && !is_meant).then(|| {
            let cause = format!(
                "`{name}` did not stop {count} packets: a `hold` or `late` took them first, and \
                 released them during the partition; list the partition before that rule"
            );
            self.gap_of_run(Missing::Fault, &cause)
        })
    }

    /// By the user, or by the stop condition, which has a gap of its own.
    fn is_interrupted(&self) -> bool {
        matches!(self.phase.ending(), Some(Ending::Interrupted | Ending::Stopped))
    }

    fn never_acted(&self, record: &Record) -> Option<Gap> {
        let name = record.name();
        if !record.failures.is_empty() {
            return None;
        }
        if let Some(flawed) = record.closed.iter().find(|it| it.flaw.is_some()) {
            return self.gap_in(record, flawed);
        }
        if record.spec.rule.is_none() {
            let since = if record.origin == Origin::Edit { " since a load changed it" } else { "" };
            let cause = format!("`{name}` was never done{since}: {}", self.why_not_started(record));
            return Some(self.gap_of_run(Missing::Fault, &cause));
        }
        // The result has this gap already, from the last counters of all hosts.
        let is_in_table = matches!(record.presence, Presence::Listed | Presence::Hidden);
        if is_in_table && record.totals.counts.acted == 0 {
            return None;
        }
        let cause = match record.origin {
            Origin::Edit => format!(
                "the rule `{name}` acted on no packet after a reload had changed it; check its \
                 conditions, and its times, which count from the start of raftq"
            ),
            Origin::Client => format!("rule `{name}` never matched after it was last added"),
            Origin::File if is_in_table => format!("rule `{name}` never started its fault"),
            Origin::File => format!("rule `{name}` never matched before a load removed it"),
        };
        Some(self.gap_of_run(Missing::Match, &cause))
    }

    fn why_not_started(&self, record: &Record) -> &'static str {
        if matches!(record.presence, Presence::Removed(_)) {
            "a load removed it"
        } else if matches!(record.switch, Switch::Off { .. }) {
            "it was switched off"
        } else if record.agenda.waits_for_members {
            "the members did not come back"
        } else if record.agenda.waits_for_leader {
            "no leader was known"
        } else if record.window().by_switch() {
            "it was not switched on"
        } else if record.spec.on().is_some_and(|on| on.after > Nanos::ZERO) {
            "its event came too late, only during the `after` of an earlier one, or not at all"
        } else if record.spec.on().is_some()
            && record.spec.is_triggered()
            && record.totals.serials > 0
        {
            "its event or its packet did not come, or only while its fault was active"
        } else if record.spec.on().is_some() {
            "its event did not come"
        } else if record.awaits_trigger(self.t) {
            "its packet did not come"
        } else if let Some((.., why)) = record.totals.missed {
            why.text()
        } else if record.agenda.next.is_none() && record.was_switched {
            "its time passed while it was switched off"
        } else if record.agenda.next.is_some_and(|next| next.end <= self.t) {
            "raftq was too late"
        } else if record.closed.iter().any(|it| matches!(it.end, Some((_, End::RunOver)))) {
            "it had begun, but had not succeeded when the run ended"
        } else {
            "its time did not come"
        }
    }

    /// The gap of a closed activation, unless the user has caused it.
    fn gap_in(&self, record: &Record, it: &Activation) -> Option<Gap> {
        let seconds = |time: Nanos| format!("{:.1} s", time.as_secs_f64());
        let span = (it.since.unwrap_or(it.began).min(it.end?.0), it.end?.0);
        let (missing, what) = match it.shortfall()? {
            Shortfall::Flawed(flaw) => (Missing::Fault, flaw),
            _ if is_excused(record, it) => return None,
            Shortfall::Idle => {
                let (from, to) = (seconds(span.0), seconds(span.1));
                (Missing::Match, format!("acted on no packet from {from} to {to}"))
            }
            Shortfall::Late(late) => {
                (Missing::Fault, format!("missed its window: it began {} late", seconds(late)))
            }
            Shortfall::CutShort { had, length, by } => {
                let when = match by {
                    End::Superseded => "its event came again",
                    _ if self.is_interrupted() => return None,
                    End::Removed => "a load removed it",
                    _ => "the run ended",
                };
                let what = length.map_or_else(
                    || "was not yet in force".into(),
                    |length| {
                        format!("was in force for {} of its {}", seconds(had), seconds(length))
                    },
                );
                (Missing::Fault, format!("{what} when {when}"))
            }
        };
        Some(self.counted_gap(record, missing, &what, span))
    }

    fn missed(&self, record: &Record) -> Option<Gap> {
        let (_, at, why) = record.totals.missed?;
        // A load cannot tell these from the starts that a switch has skipped, or made up for.
        let is_switched = record.switch != Switch::Auto || record.has_switched_starts;
        if why == Missed::BeforeLoad && is_switched {
            return None;
        }
        let what = format!("did not start at {:.1} s: {}", at.as_secs_f64(), why.text());
        Some(self.counted_gap(record, Missing::Fault, &what, (at, at)))
    }

    fn left_out(&self, record: &Record) -> Option<Gap> {
        let spec = &record.spec;
        let has_timetable = spec.on().is_none() && !spec.is_triggered() && !spec.is_unlimited();
        let is_excused = record.origin == Origin::Client
            || record.switch != Switch::Auto
            || (record.has_switched_starts && !has_timetable)
            || self.is_interrupted();
        (self.starts_left(record) > 0 && !is_excused).then(|| {
            let what =
                if record.agenda.started == 0 { "was never done" } else { "came too seldom" };
            let what = format!("{what}: {}", self.why_not_started(record));
            self.counted_gap(record, Missing::Fault, &what, (record.totals.counted_end, self.t))
        })
    }

    fn starts_left(&self, record: &Record) -> u64 {
        match record.presence {
            Presence::Removed(left) => left,
            _ => record.starts_left(self.t),
        }
    }

    /// A gap that also says how many of the rule's activations were as planned.
    fn counted_gap(
        &self,
        record: &Record,
        missing: Missing,
        what: &str,
        span: (Nanos, Nanos),
    ) -> Gap {
        let [mut done, mut short] = record.totals.forgotten;
        for it in &record.closed {
            short += u64::from(it.shortfall().is_some());
            done += u64::from(it.shortfall().is_none() && it.target != Target::Trigger);
        }
        let missed = record.totals.missed.map_or(0, |(count, ..)| count);
        let planned = done + short + missed + self.starts_left(record);
        let counts = match planned {
            0 | 1 => String::new(),
            _ => format!(" ({done} of {planned} activations were as planned)"),
        };
        let cause = format!("`{}` {what}{counts}; {OPTIONAL}", record.name());
        Gap::new(missing, cause, (span.0.as_secs_f64(), span.1.as_secs_f64()))
    }

    fn gap_of_run(&self, missing: Missing, cause: &str) -> Gap {
        Gap::new(missing, format!("{cause}; {OPTIONAL}"), (0.0, self.t.as_secs_f64()))
    }
}

/// Whether the user has caused the shortfall of an activation that no switch has ended.
fn is_excused(record: &Record, activation: &Activation) -> bool {
    // `auto` may leave it no more than a moment.
    let is_remainder = activation.plan.is_partial
        && record.has_switched_starts
        && activation.shortfall() == Some(Shortfall::Idle);
    // The `--for` of a trigger only limits its wait.
    let is_wait = activation.target == Target::Trigger && activation.cause == Cause::Switch;
    record.origin == Origin::Client || is_remainder || is_wait
}

/// False for a rule that a load has removed before it could act: only its starts are missing.
fn has_to_have_acted(record: &Record) -> bool {
    let was_active = record.spec.rule.is_some() && record.totals.serials > 0;
    was_active || !matches!(record.presence, Presence::Removed(_))
}
