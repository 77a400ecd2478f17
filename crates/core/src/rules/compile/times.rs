//! Computes the [`Window`] of an entry: times are checked, drawn from the seed, cut to its phase.

use super::phases::Phases;
use crate::rules::file::{At, Range, RuleEntry, Times};
use crate::rules::table::window::{Draws, Part, TIME_MIN, Window, drawn, key};
use crate::rules::values::scalar::show;
use crate::time::Nanos;
use crate::yaml::diagnostic::Diagnostic;

/// The seed for random times, and the phases that times are relative to.
#[derive(Clone, Copy)]
pub(crate) struct Clock<'a> {
    pub(crate) seed: u64,
    pub(crate) phases: &'a Phases,
}

/// When the rule of this name is active. For a rule that follows an event: when events count, and
/// the random part of its length.
pub(crate) fn window(
    entry: &RuleEntry,
    name: &str,
    clock: Clock<'_>,
    push: &mut impl FnMut(Diagnostic),
) -> Window {
    lengths(entry, push);
    let key = key(name, clock.seed);
    let (at, lasts, every) = (entry.at, entry.r#for, entry.every);
    let more = |range: Option<At<Range>>| range.map_or(Nanos::ZERO, |range| range.value.width());
    let least = |range: Option<At<Range>>| range.map(|range| range.value.low);
    let draws = Draws { key, lasts: more(lasts), every: more(every), whole: false };
    let draws = Some(draws).filter(|it| it.lasts > Nanos::ZERO || it.every > Nanos::ZERO);
    let (from, until) = clock.phases.of(entry, push);
    if entry.on.is_some() {
        // `messages.rs` checks the other fields together with the event.
        return Window { at: from, until, draws, ..Window::ALWAYS };
    }
    if at.is_some_and(|at| at.value.low == Window::SWITCH) {
        by_switch(entry, push);
        let lasts = least(lasts);
        return Window { at: Window::SWITCH, lasts, draws, ..Window::ALWAYS };
    }
    repeats(entry, push);
    let start =
        at.map_or(Nanos::ZERO, |at| at.value.low + drawn(key, Part::At, 0, at.value.width()));
    let window = Window {
        at: from + start,
        lasts: least(lasts),
        every: least(every),
        times: match entry.times.as_ref().map(|times| times.value) {
            Some(Times::Number(n)) => Some(n),
            Some(Times::Unlimited) | None => None,
        },
        draws,
        until,
    };
    warn_of_starts_after_phase(entry, &window, push);
    window
}

/// Warns if the phase of a rule ends before the rule has had its `times`.
fn warn_of_starts_after_phase(
    entry: &RuleEntry,
    window: &Window,
    push: &mut impl FnMut(Diagnostic),
) {
    if let (Some(times), Some(written), Some(_)) = (window.times, entry.times, window.every)
        && window.until < Nanos::MAX
        && let Some(last) = window.covering(window.end().saturating_sub(Nanos(1)))
        && last.number + 1 < times.into()
    {
        let message = format!("only {} of these {times} starts are in its phase", last.number + 1);
        let help = "a rule ends with its phase: make that longer, or write fewer times";
        push(Diagnostic::warning(message).at(written.span).field("times").help(help));
    }
}

/// The earliest and the latest first start, if the rule has `at` or `in`.
pub(crate) fn stated_start(entry: &RuleEntry, clock: Clock<'_>) -> Option<(Nanos, Nanos)> {
    let (from, _) = clock.phases.of(entry, &mut |_| {});
    let at = entry.at.map(|at| (from + at.value.low, from + at.value.high));
    at.or(entry.r#in.as_ref().map(|_| (from, from)))
}

/// Reports times that are wrong by themselves.
fn lengths(entry: &RuleEntry, push: &mut impl FnMut(Diagnostic)) {
    let mut wrong = |span, field: &str, message: String, help: &str| {
        push(Diagnostic::error(message).at(span).field(field).help(help));
    };
    if let Some(lasts) = entry.r#for.filter(|lasts| lasts.value.low == Nanos::ZERO) {
        let message = "a rule that lasts 0s can never match".to_owned();
        wrong(lasts.span, "for", message, "leave `for` out to keep it active until the end");
    }
    for (written, field) in [(entry.r#for, "for"), (entry.every, "every")] {
        let short = |time: &At<Range>| time.value.low > Nanos::ZERO && time.value.low < TIME_MIN;
        if let Some(time) = written.filter(short) {
            let message = format!("{} is shorter than 1ms", show(time.value.low));
            let help = "so short an activation keeps raftq busy with nothing else: write at least \
                        1ms";
            wrong(time.span, field, message, help);
        }
    }
    if let Some(times) = entry.times.filter(|times| times.value == Times::Number(0)) {
        let message = "a rule that starts 0 times can never match".to_owned();
        wrong(times.span, "times", message, "leave the rule out, or write at least 1");
    }
}

/// Reports times that do not fit together.
fn repeats(entry: &RuleEntry, push: &mut impl FnMut(Diagnostic)) {
    let mut wrong = |span, field: &str, message: String, help: &str| {
        push(Diagnostic::error(message).at(span).field(field).help(help));
    };
    match (entry.every, entry.r#for, entry.times.filter(|t| t.value != Times::Unlimited)) {
        (None, _, Some(times)) => {
            let help = "write how often it starts, such as every: 30s";
            wrong(times.span, "times", "`times` needs `every` or `on`".to_owned(), help);
        }
        (Some(every), None, _) => {
            let help = "say how long each activation lasts, such as for: 5s";
            wrong(every.span, "every", "`every` needs `for`".to_owned(), help);
        }
        (Some(every), Some(lasts), _) if every.value.low < lasts.value.high => {
            let shown = [every.value.low, lasts.value.high].map(show);
            let is_drawn = every.value.is_drawn() || lasts.value.is_drawn();
            let message = if is_drawn {
                format!("it may start again after {}, and may last {}", shown[0], shown[1])
            } else {
                format!("it would start again after {}, but lasts {}", shown[0], shown[1])
            };
            let help = if is_drawn {
                "`every` counts from start to start: make its smallest value at least the largest \
                 of `for`"
            } else {
                "`every` counts from start to start: make it at least as long as `for`"
            };
            wrong(every.span, "every", message, help);
        }
        _ => {}
    }
}

/// Reports fields that cannot be used with `at: switch`.
fn by_switch(entry: &RuleEntry, push: &mut impl FnMut(Diagnostic)) {
    let others = [
        (entry.every.map(|at| at.span), "every", "whenever it is switched on"),
        (entry.times.map(|at| at.span), "times", "whenever it is switched on"),
        (entry.r#in.as_ref().map(|at| at.span), "in", "when it is switched on, and not in a phase"),
    ];
    for (span, field, when) in others {
        let Some(span) = span else { continue };
        let wrong = Diagnostic::error(format!("`{field}` cannot be combined with `at: switch`"));
        push(wrong.at(span).field(field).help(format!("it becomes active {when}")));
    }
}

/// When a rule that triggers a fault is armed: from each start until the next one, since `for`
/// determines when the fault is undone.
pub(crate) fn armed(entry: &RuleEntry, name: &str, clock: Clock<'_>) -> Window {
    let window = window(entry, name, clock, &mut |_| {});
    if entry.on.is_some() {
        return Window { draws: None, ..window };
    }
    let draws = window.draws.filter(|it| it.every > Nanos::ZERO);
    let draws = draws.map(|it| Draws { lasts: Nanos::ZERO, whole: true, ..it });
    Window { lasts: window.every, draws, ..window }
}
