//! When a run ends by itself: after its time, or when nothing is left to wait for.

use super::active_rules::{ActiveRules, Adopted};
use super::context::Context;
use super::failover_waits::Recovery;
use super::steps::Sequence;
use super::{Run, SETTLING, WAITING_MAX};
use crate::nemesis::allowed_faults::Reach;
use crate::rules::Table;
use crate::rules::table::ProcessAction::{Crash, Kill, Stop};
use crate::rules::table::{Fault, Rule};
use crate::time::Nanos;

/// How long the fault phase continues after the last start of a rule, if rules have no end.
const LASTS: Nanos = Nanos::from_secs(10);

/// The end of a run, in times of the host's clock.
pub(super) struct Deadline {
    at: Option<Nanos>,
    /// The same, according to the file alone.
    written: Option<Nanos>,
    /// Whether the file has a rule that may be switched on at any time.
    has_switch: bool,
    recovery: Recovery,
}

impl Deadline {
    /// For rules that end after this time.
    pub(super) fn new(cx: &Context<'_>, written: Option<Nanos>) -> Self {
        let at = written.map(|end| cx.attached.start + end);
        let has_switch = has_switch(&cx.attached.table);
        Self { at, written: at, has_switch, recovery: Recovery::default() }
    }

    /// When the rules end, if that is known.
    pub(super) fn at(&self) -> Option<Nanos> {
        self.at
    }

    /// When to look again.
    pub(super) fn poll_at(&self) -> Option<Nanos> {
        self.at.filter(|_| self.recovery.over_since.is_none())
    }

    /// Sets the end to that of the last rule, including those that were switched on. A rule that
    /// was switched off may be switched on again, so it does not make the run shorter.
    pub(super) fn adopted(&mut self, cx: &Context<'_>, rules: &ActiveRules<'_>, table: &Adopted) {
        // An experiment ends by its phases, and a run whose time was given ends after that time.
        if cx.lasts.is_some() || cx.run.beside.is_some() {
            return;
        }
        let start = cx.attached.start;
        if let Some((_, end)) = table.replaced {
            self.written = end.map(|end| start + end);
            self.has_switch = has_switch(rules.nemesis.file());
        }
        self.at = match (self.written, rules.nemesis.rules().end_of_switches()) {
            (Some(_), Some(Nanos::MAX)) | (None, _) => None,
            (Some(until), Some(end)) => Some(until.max(start + end)),
            (until, None) => until,
        };
    }

    /// Whether the rules are over, and nothing is waited for any more.
    pub(super) fn has_come(
        &mut self,
        cx: &mut Context<'_>,
        rules: &ActiveRules<'_>,
        steps: &Sequence,
        now: Nanos,
    ) -> bool {
        if steps.has_stopped() {
            return true;
        }
        let continues = cx.lasts.is_none() && (cx.run.behind.is_some() || !steps.is_done());
        if continues || !self.are_rules_over(cx, rules, now) {
            self.recovery.over_since = None;
            return false;
        }
        // An experiment has its own phases for this, and `--for` is the time until raftq detaches.
        let waits = cx.run.beside.is_none() && cx.lasts.is_none();
        cx.run.failovers.filter(|_| waits).is_none_or(|it| self.recovery.is_over(cx, it, now))
    }

    /// Whether their time has passed and, unless that was given, no delayed packet is held and no
    /// rule or fault is waited for.
    fn are_rules_over(&self, cx: &Context<'_>, rules: &ActiveRules<'_>, now: Nanos) -> bool {
        let (table, t) = (&cx.attached.table, now.saturating_sub(cx.attached.start));
        let is_given = cx.lasts.is_some();
        // The verdict loop and other hosts report a little later that their rules have ended.
        let is_recent = self.at.is_some_and(|until| now < until + SETTLING);
        let may_end =
            |rule: &Rule| rule.window.end() <= t || (cx.attached.is_elsewhere() && !is_given);
        if is_recent && rules.active(table).any(may_end) {
            return false;
        }
        let is_busy = cx.attached.counters.totals.held.get() > 0
            || rules.nemesis.is_busy()
            || rules.awaited.is_busy(table, t);
        let Some(until) = self.at else {
            let is_over = rules.awaited.is_over(table, t) || has_only_final_faults(cx, rules, t);
            return !is_busy && is_over && (!self.has_switch || cx.run.beside.is_some());
        };
        // Waiting for a leader has a limit, and is in vain if only messages could show one.
        let is_in_vain = || cx.has_no_messages() && !rules.nemesis.can_ask();
        now >= until && (is_given || !is_busy || now >= until + WAITING_MAX || is_in_vain())
    }
}

impl Run<'_> {
    /// The time that was given, or that of an experiment whose rules have no end.
    pub(super) fn length(&self, table: &Table) -> Option<Nanos> {
        let is_endless =
            end_of(table, None).is_none_or(|end| end == Nanos::ZERO && table.steps.is_empty());
        self.lasts.or((self.beside.is_some() && is_endless).then(|| last_start(table) + LASTS))
    }

    /// As [`end_of`]. But without `for`, raftq does not start again a process that it did not
    /// start, so a fault that ends such a process is over at once.
    pub(super) fn end_of(&self, table: &Table, lasts: Option<Nanos>) -> Option<Nanos> {
        if !self.only_signals() {
            return end_of(table, lasts);
        }
        let mut once = table.clone();
        for (i, fault) in once.faults.iter_mut().enumerate() {
            // A packet or an event is waited for as long as it takes.
            if is_final(fault) && table.rule_that_triggers(i).is_none() {
                fault.window.lasts = Some(Nanos(1));
            }
        }
        end_of(&once, lasts)
    }

    fn only_signals(&self) -> bool {
        let is_foreign = |reach| matches!(reach, Reach::Signals | Reach::Containers);
        // An experiment starts them again when it heals the cluster.
        self.beside.is_none() && self.host.as_ref().is_some_and(|hosted| is_foreign(hosted.reach))
    }
}

/// Whether the run had no end only because packets or events trigger such faults, and nothing
/// else is left at `t`. The caller knows whether they are still waited for.
fn has_only_final_faults(cx: &Context<'_>, rules: &ActiveRules<'_>, t: Nanos) -> bool {
    let table = &cx.attached.table;
    let is_triggered = |i: usize| table.rule_that_triggers(i).is_some_and(|by| !by.optional);
    let ends = |fault: &Fault| is_final(fault) || fault.window.end_of_fault(fault.action) <= t;
    let is_over = |rule: &Rule| {
        let by_time = rule.words.is_some() || rule.window.end() <= t;
        let is_over = if rule.on.is_some() { rules.awaited.is_used_up(rule) } else { by_time };
        !rule.window.by_switch() && (is_over || rule.trigger().is_some())
    };
    cx.run.only_signals()
        && table.faults.iter().enumerate().any(|(i, fault)| is_final(fault) && is_triggered(i))
        && table.faults.iter().all(|fault| ends(fault) && !fault.window.by_switch())
        && table.rules.iter().all(is_over)
        && rules.active(table).all(|rule| rule.trigger().is_some())
}

fn last_start(table: &Table) -> Nanos {
    let rules = table.rules.iter().map(|rule| &rule.window);
    let windows = rules.chain(table.faults.iter().map(|fault| &fault.window));
    let timed = windows.filter(|window| !window.by_switch());
    timed.map(|window| window.at).max().unwrap_or(Nanos::ZERO)
}

fn has_switch(table: &Table) -> bool {
    table.own_rules().iter().any(|rule| rule.window.by_switch())
        || table.own_faults().iter().any(|fault| fault.window.by_switch())
}

fn is_final(fault: &Fault) -> bool {
    matches!(fault.action, Kill | Crash | Stop) && !fault.window.is_bounded()
}

/// When a run ends by itself, counted from its start: after `lasts`, or when its last rule has
/// ended. `None` if a rule never ends, or there is none.
pub(crate) fn end_of(table: &Table, lasts: Option<Nanos>) -> Option<Nanos> {
    if lasts.is_some() {
        return lasts;
    }
    // A rule that triggers a fault or waits for an event is armed for as long as it takes.
    let rules = table.own_rules().iter().filter(|it| it.trigger().is_none() && it.on.is_none());
    let rules = rules.map(|rule| rule.window.end());
    let faults = table.own_faults().iter().map(|fault| fault.window.end_of_fault(fault.action));
    let ends = rules.chain(faults);
    if !table.steps.is_empty() {
        // The steps are waited for, and rules without an end last as long as they do.
        return Some(ends.filter(|end| *end < Nanos::MAX).max().unwrap_or_default());
    }
    ends.max().filter(|end| *end < Nanos::MAX)
}
