//! What a result begins with, on the terminal and on the page: the earliest violation, the panics
//! of nodes, what came before, and the violations that followed.

use super::clocks::seconds;
use super::story::{Micros, Story, ViolationInfo};
use raftq_common::text::shown;
use raftq_kernel::terminal::color::{TextStyle, paint};
use serde::Serialize;
use std::fmt::Write as _;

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

/// The text for a terminal. It is empty if nothing is violated, and no node has panicked.
#[must_use]
pub fn text(story: &Story, color: bool) -> String {
    let Lead { first, title, panics, before, later } = Lead::of(story);
    let mut text = String::new();
    if let Some(first) = first {
        let head = paint("First violation:", TextStyle::Bad, color);
        let _ = writeln!(text, "\n{head} {}", shown(&title));
        for sentence in [&first.said, &first.circumstances].iter().filter(|it| !it.is_empty()) {
            let _ = writeln!(text, "  {}", shown(sentence));
        }
    }
    for (head, rows) in [("In the logs", panics), ("Before it", before), ("After it", later)] {
        if !rows.is_empty() {
            let _ = writeln!(text, "{}{head}:", if text.is_empty() { "\n" } else { "" });
        }
        for row in rows {
            let _ = writeln!(text, "  {:>9}  {}", row.time, shown(&row.text));
        }
    }
    text
}
