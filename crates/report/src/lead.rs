//! What a result begins with, on the terminal and on the page: the earliest violation, the panics
//! of nodes, what came before, and the violations that followed.

use super::clocks::seconds;
use super::story::{Micros, Story, ViolationInfo};
use raftq_common::text::shown;
use raftq_kernel::terminal::color::TextStyle;
use raftq_kernel::terminal::output::Output;
use serde::Serialize;

/// The most later violations that are listed. The list of checks has all.
const LATER_MAX: usize = 8;

/// A line with a time.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    /// On the run's clock; -1 if it is not known.
    at: Micros,
    /// As it is shown.
    time: String,
    text: String,
}

/// The beginning of a result.
#[derive(Debug, Serialize)]
pub(super) struct Lead<'s> {
    pub(super) first: Option<&'s ViolationInfo>,
    /// The name and the time of the first violation.
    pub(super) title: String,
    panics: Vec<Row>,
    before: Vec<Row>,
    later: Vec<Row>,
}

impl<'s> Lead<'s> {
    pub(super) fn of(story: &'s Story) -> Self {
        let time = |at: Micros| {
            if at < 0 { "the end".to_owned() } else { seconds(at - story.run.origin) }
        };
        let row = |at, text| Row { at, time: time(at), text };
        let first = story.violations.first();
        let later = story.violations.iter().skip(1).take(LATER_MAX);
        let before = first.iter().flat_map(|first| &first.before);
        Self {
            first,
            title: first.map_or(String::new(), |it| format!("{} at {}", it.name(), time(it.at))),
            panics: story.panics.iter().map(|it| row(it.at, it.text.clone())).collect(),
            before: before.map(|step| row(step.at, step.text.clone())).collect(),
            later: later.map(|it| row(it.at, format!("{}: {}", it.name(), it.said))).collect(),
        }
    }
}

/// Writes it for a terminal, unless nothing is violated and no node has panicked. Only
/// `with_later` are the later violations listed.
pub fn write(story: &Story, output: &mut Output, with_later: bool) {
    let Lead { first, title, panics, before, mut later } = Lead::of(story);
    later.retain(|_| with_later);
    if let Some(first) = first {
        output.heading(&format!("First violation: {}", shown(&title)), TextStyle::Bad);
        for sentence in [&super::violations::gist(&first.said), &first.circumstances] {
            output.sentence(&shown(sentence));
        }
        // The line of any other check has its evidence.
        for message in first.evidence.iter().filter(|_| !first.invariant.is_empty()) {
            output.verbatim(&format!("    {}", shown(message)));
        }
    }
    for (head, rows) in [("In the logs:", panics), ("Before it:", before), ("After it:", later)] {
        if !rows.is_empty() {
            output.heading(head, TextStyle::Plain);
        }
        for row in rows {
            output.row(&format!("{:>9}", row.time), &shown(&row.text));
        }
    }
}
