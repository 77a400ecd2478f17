//! The schedule of faults, and of rules that depend on roles. Pure, on the rules' clock.

use crate::rules::Table;
use crate::rules::table::{Activation, Window};
use crate::time::Nanos;

/// An activation may always come into force this late, however short it is.
const LATE_MAX: Nanos = Nanos::from_secs(2);

/// Something that starts and ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// A rule, by its index in the table. The schedule has those that depend on roles.
    Rule(usize),
    /// A fault, by its index.
    Fault(usize),
}

/// Something that has to be done now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// This has to become active, for the n-th time, from 0.
    Start(Target, u64),
    /// This has to end.
    End(Target),
}

#[derive(Clone, Debug)]
struct Item {
    what: Target,
    window: Window,
    dynamic: bool,
    /// Whether a packet starts it, and not a time.
    by_packet: bool,
    /// The next activation according to the file, if there is one left.
    next: Option<Activation>,
    activation: u64,
    /// When the current activation ends, if there is one.
    ends: Option<Nanos>,
    /// When it would have ended if it had begun on time.
    planned_end: Nanos,
    /// From when its length counts.
    since: Nanos,
    /// When it could have begun: its time in the file, or the end of a wait.
    ready: Nanos,
    /// The end of its next activation, if that continues one from before a reload.
    kept_end: Option<Nanos>,
}

/// Everything that the verdict loop does not start by itself.
#[derive(Clone, Debug)]
pub struct Schedule {
    items: Vec<Item>,
}

impl Schedule {
    /// Creates the schedule of a table.
    pub(super) fn new(table: &Table) -> Self {
        let rules = table.rules.iter().enumerate().filter(|(_, rule)| rule.words.is_some());
        let rules = rules.map(|(i, rule)| (Target::Rule(i), rule.window, true));
        let faults = table.faults.iter().enumerate();
        let faults =
            faults.map(|(i, fault)| (Target::Fault(i), fault.window, fault.words.is_some()));
        let item = |(what, window, dynamic): (Target, Window, bool)| {
            let by_packet =
                matches!(what, Target::Fault(i) if table.rule_that_triggers(i).is_some());
            let next = start_after(window, Nanos::ZERO).filter(|_| !by_packet);
            let (planned_end, since, ready) = (Nanos::MAX, Nanos::ZERO, Nanos::ZERO);
            Item {
                what,
                window,
                dynamic,
                by_packet,
                next,
                activation: 0,
                ends: None,
                planned_end,
                since,
                ready,
                kept_end: None,
            }
        };
        Self { items: rules.chain(faults).map(item).collect() }
    }

    /// Adds what a table has after so many rules and faults.
    pub(super) fn extend(&mut self, table: &Table, rules: usize, faults: usize) {
        let is_new = |item: &Item| match item.what {
            Target::Rule(i) => i >= rules,
            Target::Fault(i) => i >= faults,
        };
        let new = Self::new(table).items.into_iter().filter(is_new);
        // Their first times may have passed before they were added.
        self.items.extend(new.map(|item| Item { ready: Nanos::MAX, ..item }));
    }

    /// Adapts the schedule to a table that comes into force at `t`. What would be active at `t`
    /// starts then, and what would have ended by then is skipped.
    pub(super) fn restart(&mut self, t: Nanos) {
        for item in self.items.iter_mut().filter(|item| !item.by_packet) {
            (item.next, item.ready) = (item.window.covering(t), t);
        }
    }

    /// Lets `what` go on at `t` where `old` was before a reload: if that was active, it keeps its
    /// end, and otherwise it does not repeat a start that has passed.
    pub(super) fn resume(&mut self, what: Target, t: Nanos, former: &Self, old: Target) {
        let Some(old) = former.items.iter().find(|item| item.what == old) else { return };
        let is_due = |item: &Item| item.next.is_some_and(|next| next.start <= t);
        if let Some(item) = self.items.iter_mut().find(|item| item.what == what && is_due(item)) {
            item.kept_end = old.ends;
            if old.ends.is_none() && !is_due(old) {
                item.next = start_after(item.window, t + Nanos(1));
            }
        }
    }

    /// Whether anything in it depends on roles.
    #[must_use]
    pub fn needs_roles(&self) -> bool {
        self.items.iter().any(|item| item.dynamic)
    }

    /// What is due at `t`, in the order of the times at which it became due.
    #[must_use]
    pub fn due(&self, t: Nanos) -> Vec<Due> {
        let mut due = Vec::new();
        for item in &self.items {
            match (item.ends, item.next) {
                (Some(ends), _) if ends <= t => due.push((ends, Due::End(item.what))),
                (None, Some(next)) if next.start <= t => {
                    due.push((next.start, Due::Start(item.what, item.activation)));
                }
                _ => {}
            }
        }
        due.sort_by_key(|(since, _)| *since);
        due.into_iter().map(|(_, due)| due).collect()
    }

    /// Records that `what` became active at `t`, maybe later than the file sets: its duration
    /// counts from `t`. Returns the window of this activation.
    pub(super) fn started(&mut self, what: Target, t: Nanos) -> Window {
        let Some(item) = self.items.iter_mut().find(|item| item.what == what) else {
            return Window::NEVER;
        };
        // Activations that a packet starts have no number in the file, so they are counted here.
        let number = item.next.map_or(item.activation, |next| next.number);
        let ends = item.kept_end.take().unwrap_or_else(|| item.window.end_of(number, t));
        let planned = item.next.filter(|next| next.start <= t);
        item.ready = planned.map_or(t, |it| it.start.max(item.ready).min(t));
        (item.planned_end, item.since) = (planned.map_or(Nanos::MAX, |it| it.end), t);
        item.activation += 1;
        item.ends = Some(ends);
        item.next = start_after(item.window, t + Nanos(1)).filter(|_| !item.by_packet);
        let lasts = (ends < Nanos::MAX).then(|| ends.saturating_sub(t));
        Window { at: t, lasts, ..Window::ALWAYS }
    }

    /// Records that `what` is in force since `t`, so that its length counts from there.
    pub(super) fn in_force(&mut self, what: Target, t: Nanos) {
        if let Some(item) = self.items.iter_mut().find(|item| item.what == what) {
            item.ends = item.length().map(|length| t + length).or(item.ends);
            item.since = t;
        }
    }

    /// Records that `what` still has to wait at `t`, for a leader or for another fault.
    pub(super) fn waits(&mut self, what: Target, t: Nanos) {
        self.items.iter_mut().filter(|item| item.what == what).for_each(|item| item.ready = t);
    }

    /// Whether something is still active that the file has ending before `what` begins. Two that
    /// repeat do not wait for each other: their delays would add up.
    #[must_use]
    pub fn would_overtake(&self, what: Target) -> bool {
        let Some(own) = self.items.iter().find(|item| item.what == what) else { return false };
        self.items.iter().any(|other| {
            other.length().is_some()
                && own.next.is_some_and(|next| other.planned_end <= next.start)
                && own.window.every.and(other.window.every).is_none()
        })
    }

    /// How late `what` is if it comes into force at `t`, if it should be over by then.
    #[must_use]
    pub fn missed_by(&self, what: Target, t: Nanos) -> Option<Nanos> {
        let item = self.items.iter().find(|item| item.what == what)?;
        let late = t.saturating_sub(item.ready);
        (item.planned_end < Nanos::MAX && late > item.length()?.max(LATE_MAX)).then_some(late)
    }

    /// What should be over at `t`, and has had less than half of its length: how much, of what.
    #[must_use]
    pub fn cut_short(&self, t: Nanos) -> Vec<(Target, Nanos, Nanos)> {
        let short = |item: &Item| {
            let (had, length) = (t.saturating_sub(item.since), item.length()?);
            let is_only = item.activation == 1;
            (is_only && item.planned_end <= t && had.0 < length.0 / 2)
                .then_some((item.what, had, length))
        };
        self.items.iter().filter_map(short).collect()
    }

    /// Skips the activation that is due at `t`.
    pub(super) fn passed(&mut self, what: Target, t: Nanos) {
        if let Some(item) = self.items.iter_mut().find(|item| item.what == what) {
            item.next = start_after(item.window, t + Nanos(1)).filter(|_| !item.by_packet);
            item.kept_end = None;
        }
    }

    /// Records that it started at `t`, and lasts until another time than the file sets.
    pub(super) fn started_until(&mut self, what: Target, t: Nanos, until: Option<Nanos>) {
        self.started(what, t);
        if let Some(item) = self.items.iter_mut().find(|item| item.what == what) {
            item.ends = Some(until.unwrap_or(Nanos::MAX));
        }
    }

    /// Lets its activation end at this time, if it would last longer.
    pub(super) fn end_by(&mut self, what: Target, until: Nanos) {
        if let Some(item) = self.items.iter_mut().find(|item| item.what == what) {
            item.ends = item.ends.map(|ends| ends.min(until));
        }
    }

    /// Number of activations so far, of all items together.
    pub(super) fn activations(&self) -> u64 {
        self.items.iter().map(|item| item.activation).sum()
    }

    /// Whether it has another start time.
    #[must_use]
    pub fn is_coming(&self, what: Target) -> bool {
        self.items.iter().any(|item| item.what == what && item.next.is_some())
    }

    /// Its times according to the file.
    #[must_use]
    pub fn window(&self, what: Target) -> Option<Window> {
        self.items.iter().find(|item| item.what == what).map(|item| item.window)
    }

    /// When its activation ends, if it is active and ends by itself.
    #[must_use]
    pub fn ends(&self, what: Target) -> Option<Nanos> {
        let item = self.items.iter().find(|item| item.what == what)?;
        item.ends.filter(|ends| *ends < Nanos::MAX)
    }

    /// Records that it ended.
    pub(super) fn ended(&mut self, what: Target) {
        if let Some(item) = self.items.iter_mut().find(|item| item.what == what) {
            item.ready = item.ends.take().filter(|ends| *ends < Nanos::MAX).unwrap_or(item.ready);
        }
    }

    /// Whether it is active now.
    #[must_use]
    pub fn is_active(&self, what: Target) -> bool {
        self.items.iter().any(|item| item.what == what && item.ends.is_some())
    }

    /// Whether it was ever active.
    #[must_use]
    pub fn has_started(&self, what: Target) -> bool {
        self.items.iter().any(|item| item.what == what && item.activation > 0)
    }

    /// When something is due next.
    #[must_use]
    pub fn poll_at(&self) -> Option<Nanos> {
        let at = |item: &Item| item.ends.or(item.next.map(|next| next.start));
        self.items.iter().filter_map(at).min()
    }

    /// Whether something has still to start, or is active and ends by itself.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        let lasting = |item: &Item| item.ends.is_some_and(|ends| ends < Nanos::MAX);
        let coming = |item: &Item| item.ends.is_none() && item.next.is_some();
        self.items.iter().any(|item| lasting(item) || coming(item))
    }
}

impl Item {
    /// The length of its current activation, if that ends by itself.
    fn length(&self) -> Option<Nanos> {
        Some(self.ends.filter(|ends| *ends < Nanos::MAX)?.saturating_sub(self.since))
    }
}

/// The first activation that starts at or after `t`.
fn start_after(window: Window, t: Nanos) -> Option<Activation> {
    let next = window.covering(t)?;
    if next.start >= t {
        return Some(next);
    }
    // `t` is within an activation: the next one starts after its end.
    if next.end == Nanos::MAX { None } else { window.covering(next.end) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packet::NodeId;
    use crate::rules::table::{Fault, OpenSet, ProcessAction};

    fn schedule(window: Window) -> Schedule {
        let fault = Fault {
            name: "f".into(),
            action: ProcessAction::Kill,
            host: None,
            nodes: vec![NodeId(0)],
            window,
            words: Some(OpenSet::default()),
            optional: false,
        };
        let text = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1 } }\nrules: []\n";
        let table = crate::rules::compile("one fault", text, &[]).expect("it is valid").table;
        Schedule::new(&Table { faults: vec![fault], ..table })
    }

    const IT: Target = Target::Fault(0);

    fn s(seconds: u64) -> Nanos {
        Nanos::from_secs(seconds)
    }

    #[test]
    fn an_activation_that_waits_lasts_as_long_as_the_file_says() {
        let window = Window { at: s(2), lasts: Some(s(3)), ..Window::ALWAYS };
        let mut schedule = schedule(window);
        assert_eq!(schedule.due(s(1)), []);
        assert_eq!(schedule.poll_at(), Some(s(2)));
        assert_eq!(schedule.due(s(2)), [Due::Start(IT, 0)]);
        assert_eq!(schedule.due(s(4)), [Due::Start(IT, 0)], "nobody has started it yet");
        schedule.started(IT, s(4));
        assert_eq!(schedule.due(s(6)), []);
        assert_eq!(schedule.due(s(7)), [Due::End(IT)]);
        schedule.ended(IT);
        assert!(!schedule.is_busy());
        assert_eq!(schedule.poll_at(), None);
    }

    #[test]
    fn a_length_counts_from_when_the_fault_is_in_force_and_a_missed_window_is_known() {
        let window = Window { at: s(2), lasts: Some(s(4)), ..Window::ALWAYS };
        let (mut late, mut waiting) = (schedule(window), schedule(window));
        late.started(IT, s(2));
        assert_eq!([5, 7].map(|t| late.missed_by(IT, s(t))), [None, Some(s(5))]);
        late.in_force(IT, s(5));
        assert_eq!(late.ends(IT), Some(s(9)));
        assert_eq!([5, 6, 8].map(|t| late.cut_short(s(t)).len()), [0, 1, 0]);
        waiting.waits(IT, s(9));
        waiting.started(IT, s(9));
        assert_eq!(waiting.missed_by(IT, s(9)), None);
    }

    #[test]
    fn every_activation_starts_again() {
        let (lasts, every) = (Some(s(1)), Some(s(5)));
        let window = Window { at: s(1), lasts, every, times: Some(2), ..Window::ALWAYS };
        let mut schedule = schedule(window);
        for (start, n) in [(1, 0), (6, 1)] {
            assert_eq!(schedule.due(s(start)), [Due::Start(IT, n)]);
            schedule.started(IT, s(start));
            assert_eq!(schedule.due(s(start + 1)), [Due::End(IT)]);
            schedule.ended(IT);
        }
        assert_eq!(schedule.poll_at(), None);
    }

    #[test]
    fn a_time_that_passes_is_not_made_up_for() {
        let window = Window {
            at: s(1),
            lasts: Some(s(1)),
            every: Some(s(5)),
            times: Some(2),
            ..Window::ALWAYS
        };
        let mut schedule = schedule(window);
        assert_eq!(schedule.due(s(1)), [Due::Start(IT, 0)]);
        schedule.passed(IT, s(1));
        assert_eq!((schedule.due(s(2)), schedule.poll_at()), (vec![], Some(s(6))));
        schedule.passed(IT, s(6));
        assert!(!schedule.is_coming(IT) && !schedule.has_started(IT));
    }

    #[test]
    fn what_is_switched_on_lasts_as_long_as_is_said() {
        let window = Window { at: Window::SWITCH, lasts: Some(s(3)), ..Window::ALWAYS };
        let mut schedule = schedule(window);
        assert_eq!((schedule.poll_at(), schedule.is_busy()), (None, false));
        for ends in [None, Some(s(12))] {
            schedule.started_until(IT, s(10), ends);
            assert!(schedule.is_active(IT));
            assert_eq!((schedule.ends(IT), schedule.is_busy()), (ends, ends.is_some()));
        }
        assert_eq!(schedule.due(s(12)), [Due::End(IT)]);
    }

    #[test]
    fn rules_that_come_later_begin_with_what_would_be_active_by_then() {
        let window = |at, lasts| Window { at: s(at), lasts, ..Window::ALWAYS };
        for (window, due) in [
            (window(5, None), true),
            (window(5, Some(s(20))), true),
            (window(5, Some(s(2))), false),
            (window(11, None), false),
        ] {
            let mut later = schedule(window);
            later.restart(s(10));
            assert_eq!(!later.due(s(10)).is_empty(), due, "{window:?}");
        }
    }

    #[test]
    fn what_has_no_end_is_not_waited_for() {
        let mut schedule = schedule(Window::ALWAYS);
        assert!(schedule.is_busy());
        schedule.started(IT, s(0));
        assert!(!schedule.is_busy());
    }
}
