//! Finds a small set of operations that is still a contradiction, and describes it in words.
//!
//! The evidence is a violation by itself, and proves one in the whole history. The history is
//! reduced only in ways that make it easier to explain, and each reduction is checked again. Reads
//! are removed. The history is cut off at a time, and operations that were pending then count as
//! unknown. Answered changes become unknown. A change is removed only if it is unknown and no read
//! can have observed it, since removing one that was observed would create a false contradiction.
//! A contradiction that `sources` has found comes with its own few operations.

use super::budget::{Budget, BudgetExhausted, Meter};
use super::operation::{Object, Operation};
use super::search::{decide, without_unseen};
use super::sources::{self, Impossible};
use super::state::{Action, State};
use crate::history::{Call, Function, Kind};
use crate::number::to_usize;
use crate::text::{is_hidden, shown};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The most searches that are made to reduce the evidence.
const TRIES: usize = 600;

/// The most operations and elements that these searches copy together.
const COPIES: usize = 30_000_000;

/// The budget of each search, in configurations. All searches together have a budget, too, so more
/// operations than needed may be shown for a large history.
const SMALL: usize = 20_000;

/// The budget for showing that a contradiction which needed no search is the first one.
const EARLIER: usize = 200_000;

/// The most calls that are shown.
const SHOWN: usize = 200;

/// The evidence that a promise was broken.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// The object, such as `key r3.0`.
    pub object: String,
    /// The kind of violation: the name of an anomaly of transactions, such as `G1a`, or else the
    /// function of the blamed operation, such as `read`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub anomaly: String,
    /// The violation in one or two sentences.
    pub summary: String,
    /// The operations that prove the violation, in order of their start.
    pub lines: Vec<Line>,
}

/// One operation of the evidence.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Line {
    /// The calling process.
    pub process: u64,
    /// The called node.
    pub node: Option<String>,
    /// The operation and its response, as text.
    pub text: String,
    /// When the operation started, in nanoseconds since the start of the run.
    pub begin: u64,
    /// When the response arrived. None if the evidence does not need the response.
    pub end: Option<u64>,
    /// Whether this is the operation that fits into no order.
    pub blamed: bool,
}

impl Evidence {
    /// Shows these operations, and marks the last one.
    pub(super) fn of_calls(object: &str, summary: &str, calls: &[&Call], text: Describe) -> Self {
        let line = |(i, call): (usize, &&Call)| Line {
            process: call.process,
            node: call.node.as_deref().map(|node| shown(node).into_owned()),
            text: match call.kind {
                Kind::Fail => text(call, true) + " (failed)",
                kind => text(call, kind == Kind::Ok),
            },
            begin: call.begin,
            end: call.end,
            blamed: i == 0,
        };
        let mut lines: Vec<Line> = calls.iter().rev().take(SHOWN).enumerate().map(line).collect();
        lines.sort_by_key(|line| (line.begin, line.process));
        lines.dedup_by_key(|line| (line.begin, line.process));
        let anomaly = calls.last().map_or_default(|call| call.f.word().to_owned());
        let [object, summary] = [object, summary].map(|it| shown(it).into_owned());
        Self { object, anomaly, summary, lines }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", wrapped(&format!("{}: {}", self.object, self.summary)))?;
        self.table(f, Clock::of(&self.lines))
    }
}

impl Evidence {
    /// As text for the result of a run: the summary in one line, and times in seconds since
    /// `origin`, which is in nanoseconds since the start of the run.
    #[must_use]
    pub fn text(&self, origin: u64) -> String {
        let mut text = format!("{}: {}\n", self.object, self.summary);
        let _ = self.table(&mut text, Clock::Seconds(origin));
        text
    }

    fn table(&self, f: &mut dyn fmt::Write, clock: Clock) -> fmt::Result {
        let (from, to) = span(&self.lines);
        let width = self.lines.iter().map(|line| line.text.chars().count()).max().unwrap_or(0);
        let times = if matches!(clock, Clock::Seconds(_)) { 12 } else { 9 };
        for line in &self.lines {
            let mark = if line.blamed { '>' } else { ' ' };
            let node = line.node.as_deref().unwrap_or("");
            let end = line.end.map_or("?".to_owned(), |end| clock.shown(end));
            writeln!(
                f,
                "  {mark} {:>times$} .. {end:>times$}  {:>5} {node:3} {:width$}  {}",
                clock.shown(line.begin),
                format!("p{}", line.process),
                line.text,
                bar(line, from, to),
            )?;
        }
        if let Clock::Since(begin) = clock {
            let begin = begin as f64 / 1e9;
            writeln!(
                f,
                "  times in ms since the first of these operations, at {begin:.6} s of the run"
            )?;
        }
        if self.lines.iter().any(|line| line.end.is_none()) {
            writeln!(f, "  ?: no response came, or the result is the same whenever it came")?;
        }
        Ok(())
    }
}

/// How times are shown.
#[derive(Debug, Clone, Copy)]
enum Clock {
    /// As line numbers, for histories without times.
    Lines,
    /// Relative to this time, in nanoseconds since the start of the run.
    Since(u64),
    /// The same in seconds, for a clock that other parts of a result use, too.
    Seconds(u64),
}

impl Clock {
    fn of(lines: &[Line]) -> Self {
        let (from, to) = span(lines);
        if to < 10_000_000 { Self::Lines } else { Self::Since(from) }
    }

    fn shown(self, t: u64) -> String {
        match self {
            Self::Lines => t.to_string(),
            Self::Since(from) => format!("{:.3}", t.saturating_sub(from) as f64 / 1e6),
            Self::Seconds(origin) => format!("{:.6} s", (t as f64 - origin as f64) / 1e9),
        }
    }
}

/// Wraps a text to lines of about 96 columns. All lines but the first are indented.
fn wrapped(text: &str) -> String {
    let (mut lines, mut column) = (String::new(), 0);
    for word in text.split(' ') {
        let width = word.chars().count() + 1;
        if column > 0 {
            let breaks = column + width > 94;
            lines.push_str(if breaks { "\n  " } else { " " });
            column = if breaks { 0 } else { column };
        }
        lines.push_str(word);
        column += width;
    }
    lines
}

fn span(lines: &[Line]) -> (u64, u64) {
    let from = lines.iter().map(|line| line.begin).min().unwrap_or(0);
    let to = lines.iter().map(|line| line.end.unwrap_or(line.begin)).max().unwrap_or(0);
    (from, to.max(from + 1))
}

/// The duration of the operation as a bar of 24 columns.
fn bar(line: &Line, from: u64, to: u64) -> String {
    const COLUMNS: u64 = 24;
    let at =
        |t: u64| (u128::from(t - from) * u128::from(COLUMNS - 1) / u128::from(to - from)) as usize;
    let (begin, end) = (at(line.begin), line.end.map_or(to_usize(COLUMNS) - 1, at));
    let mut bar = " ".repeat(begin);
    bar.push('|');
    bar.extend(std::iter::repeat_n('-', end.saturating_sub(begin)));
    bar.push(if line.end.is_some() { '|' } else { '>' });
    bar
}

/// The evidence that no order explains the judged operations of this object.
pub(super) fn of(object: &Object<'_>, meter: &mut Meter<'_>) -> Evidence {
    let all: Vec<Operation<'_>> = object.judged().into_iter().cloned().collect();
    let direct = sources::find(&object.judged(), &object.initial);
    let Prefix { operations: few, blamed, is_shortest } =
        meter.explain(all.len(), |meter| reduced(&all, &object.initial, direct.as_ref(), meter));
    let these = match few.len() {
        1 => "It is wrong whatever the other operations did:".to_owned(),
        n => {
            let all = object.operations.len();
            let shown =
                if n > SHOWN { format!(" (the last {SHOWN} are shown)") } else { String::new() };
            format!("These {n} of {all} operations are enough to show the contradiction{shown}:")
        }
    };
    let blame = said(blamed.call);
    let summary = if is_shortest {
        format!(
            "{blame} is impossible. Some order of the operations explains every response before \
             it, and none explains this one, too. {} {these}",
            expected(object, &blamed),
        )
    } else if let Some(Impossible { why, .. }) = direct {
        format!("{blame} is impossible. {why} {these}")
    } else {
        format!(
            "No order of the operations explains every response until {blame}; finding the first \
             wrong response would take too long. {these}"
        )
    };
    let first = few.len().saturating_sub(SHOWN);
    let is_shown = |(i, operation): &(usize, &Operation<'_>)| {
        *i >= first || std::ptr::eq(operation.call, blamed.call)
    };
    let shown = few.iter().enumerate().filter(is_shown);
    let lines = shown.map(|(_, operation)| Line {
        process: operation.call.process,
        node: operation.call.node.as_deref().map(str::to_owned),
        text: text(operation.call, operation.end.is_some()),
        begin: operation.begin,
        end: operation.end,
        blamed: std::ptr::eq(operation.call, blamed.call),
    });
    let anomaly = blamed.call.f.word().to_owned();
    Evidence { object: object.name.clone(), anomaly, summary, lines: lines.collect() }
}

/// The operations that show the first wrong response. If finding that takes too long, they are
/// those of `direct`, if there is one.
fn reduced<'c>(
    all: &[Operation<'c>],
    initial: &State,
    direct: Option<&Impossible<'_, 'c>>,
    meter: &mut Meter<'_>,
) -> Prefix<'c> {
    let of_direct = |direct: &Impossible<'_, 'c>, is_shortest| Prefix {
        operations: direct.shown.iter().copied().cloned().collect(),
        blamed: direct.blamed.clone(),
        is_shortest,
    };
    if let Some(direct) = direct {
        let before = direct.blamed.end.and_then(|end| end.checked_sub(1));
        let earlier = before.map_or_default(|end| upto(all, end));
        let earlier: Vec<_> = earlier.iter().collect();
        let budget = Budget { configurations: EARLIER + earlier.len() };
        let has_order = meter.within(budget, |meter| decide(&earlier, initial, meter));
        if has_order != Ok(false) {
            return of_direct(direct, has_order.is_ok());
        }
    }
    let Prefix { operations, blamed, is_shortest } = shortest_prefix(all, initial, meter);
    if let Some(direct) = direct.filter(|_| !is_shortest) {
        return of_direct(direct, false);
    }
    let size = |operation: &Operation<'_>| match &operation.action {
        Action::ReadSet(elements) | Action::ReadList(elements) => 1 + elements.len() / 16,
        _ => 1,
    };
    let tries = TRIES.min(COPIES / operations.iter().map(size).sum::<usize>());
    let operations = Shrink { initial, tries, meter }.run(operations, &blamed);
    Prefix { operations, blamed, is_shortest }
}

/// An operation and its caller, for a sentence.
fn said(call: &Call) -> String {
    let node = call.node.as_deref().map_or(String::new(), |node| format!(" at {node}"));
    format!("process {}'s \"{}\"{node}", call.process, text(call, true))
}

/// The correct response, as far as one sentence can describe it: usually the result of the last
/// change before it.
fn expected(object: &Object<'_>, blamed: &Operation<'_>) -> String {
    let is_listing = blamed.call.f == Function::List;
    let about = |o: &&Operation<'_>| {
        let key = &o.call.key;
        !o.action.only_reads()
            && (*key == blamed.call.key || is_listing && key.starts_with(&*blamed.call.key))
    };
    let changes = || object.operations.iter().filter(about);
    if let Action::Read(Some(value)) = blamed.action
        && !changes()
            .any(|o| matches!(o.action, Action::Write(v) | Action::Cas(_, v) if v == Some(value)))
    {
        return "This value was never written, unless by an operation that was rejected.".into();
    }
    let before = changes().filter(|o| o.end.is_some_and(|end| end < blamed.begin));
    let Some(last) = before.max_by_key(|o| o.end) else {
        return "No change was acknowledged before it began.".into();
    };
    let end = last.end.unwrap_or(last.begin);
    let when = if blamed.begin < 10_000_000 {
        format!("at {end}")
    } else {
        format!("{:.3} ms earlier", (blamed.begin - end) as f64 / 1e6)
    };
    format!("The last change acknowledged before it began: {}, {when}.", said(last.call))
}

/// The beginning of a history.
struct Prefix<'c> {
    operations: Vec<Operation<'c>>,
    /// The operation whose response ends the prefix.
    blamed: Operation<'c>,
    /// Whether an order explains everything before that response. If not, the budget was used up
    /// before the shortest prefix was found.
    is_shortest: bool,
}

/// The shortest prefix of the history that has no order. Operations that were pending at its end
/// count as unknown.
fn shortest_prefix<'c>(
    all: &[Operation<'c>],
    initial: &State,
    meter: &mut Meter<'_>,
) -> Prefix<'c> {
    let mut ends: Vec<u64> = all.iter().filter_map(|operation| operation.end).collect();
    ends.sort_unstable();
    // A longer history is never easier to explain, so binary search finds the first prefix without
    // an order.
    let mut is_shortest = true;
    let at = ends.partition_point(|end| {
        let prefix = upto(all, *end);
        decide(&prefix.iter().collect::<Vec<_>>(), initial, meter).unwrap_or_else(
            |BudgetExhausted| {
                is_shortest = false;
                true
            },
        )
    });
    let end = ends[at.min(ends.len() - 1)];
    let operations = upto(all, end);
    // If several operations end at that time, blame a read, because changes contradict nothing.
    let ended = operations.iter().filter(|operation| operation.end == Some(end));
    let blamed = ended.max_by_key(|operation| operation.action.only_reads());
    let blamed = blamed.expect("an operation ends then").clone();
    Prefix { operations, blamed, is_shortest }
}

/// The history as it was at a time.
fn upto<'c>(all: &[Operation<'c>], end: u64) -> Vec<Operation<'c>> {
    let begun = all.iter().filter(|operation| operation.begin <= end).cloned();
    let cut =
        begun.map(|operation| Operation { end: operation.end.filter(|e| *e <= end), ..operation });
    cut.filter(|operation| operation.end.is_some() || !operation.action.only_reads()).collect()
}

struct Shrink<'a, 'w> {
    initial: &'a State,
    tries: usize,
    meter: &'a mut Meter<'w>,
}

impl Shrink<'_, '_> {
    fn run<'c>(
        mut self,
        mut few: Vec<Operation<'c>>,
        blamed: &Operation<'c>,
    ) -> Vec<Operation<'c>> {
        self.leave_out_reads(&mut few, blamed);
        self.forget_answers(&mut few, blamed);
        self.leave_out_reads(&mut few, blamed);
        few
    }

    fn still(&mut self, operations: &[Operation<'_>]) -> bool {
        if self.tries == 0 {
            return false;
        }
        self.tries -= 1;
        let operations: Vec<&Operation<'_>> = operations.iter().collect();
        let decide = |meter: &mut Meter<'_>| decide(&operations, self.initial, meter);
        let budget = Budget { configurations: SMALL.max(operations.len()) };
        self.meter.within(budget, decide) == Ok(false)
    }

    /// Removes reads that are not needed: in halves, quarters and so on, then one by one.
    fn leave_out_reads(&mut self, few: &mut Vec<Operation<'_>>, blamed: &Operation<'_>) {
        let may_go =
            |o: &Operation<'_>| o.action.only_reads() && !std::ptr::eq(o.call, blamed.call);
        let mut size = few.len().max(1);
        loop {
            let reads: Vec<usize> = (0..few.len()).filter(|&i| may_go(&few[i])).collect();
            for chunk in reads.chunks(size).rev().take(self.tries) {
                let rest: Vec<Operation<'_>> = few
                    .iter()
                    .enumerate()
                    .filter(|(i, _)| chunk.binary_search(i).is_err())
                    .map(|(_, operation)| operation.clone())
                    .collect();
                if self.still(&rest) {
                    *few = rest;
                }
            }
            if size == 1 || self.tries == 0 {
                return;
            }
            size /= 2;
        }
    }

    /// Makes answered changes unknown, and removes unknown ones that no read has observed.
    fn forget_answers(&mut self, few: &mut Vec<Operation<'_>>, blamed: &Operation<'_>) {
        for i in 0..few.len() {
            if self.tries == 0 {
                return;
            }
            let operation = &few[i];
            let is_change = !operation.action.only_reads();
            if !is_change || operation.end.is_none() || std::ptr::eq(operation.call, blamed.call) {
                continue;
            }
            let mut rest = few.clone();
            rest[i].end = None;
            if self.still(&rest) {
                *few = rest;
            }
        }
        let seen: Vec<Operation<'_>> = {
            let all: Vec<&Operation<'_>> = few.iter().collect();
            without_unseen(&all).into_iter().cloned().collect()
        };
        if self.still(&seen) {
            *few = seen;
        }
    }
}

/// Describes an operation, with its response or as unknown.
pub(crate) type Describe = fn(&Call, bool) -> String;

/// The key of an operation after a space, or nothing.
pub(crate) fn key_text(call: &Call) -> String {
    if call.key.is_empty() {
        String::new()
    } else {
        format!(" {}", shortened(call.key.to_string()))
    }
}

/// A value in the description of an operation.
pub(crate) fn value_text(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::Null => "nothing".to_owned(),
        serde_json::Value::String(text) => shortened(text.clone()),
        other => shortened(other.to_string()),
    }
}

/// An operation as text. Without a response, its result is called unknown.
#[must_use]
pub fn text(call: &Call, answered: bool) -> String {
    let (of, value) = (key_text(call), value_text);
    let unknown = if answered { "" } else { " (unknown)" };
    let not = |what: &str| if call.done { String::new() } else { format!(": {what}") };
    match call.f {
        Function::OfWorkload(f) => {
            format!("{f}{of}, {}{}{unknown}", value(&call.asked), not("refused"))
        }
        Function::Read => format!("read{of}: {}", value(&call.answer)),
        Function::List => format!("list{of}: {}", value(&call.answer)),
        Function::Write => format!("write{of} = {}{unknown}", value(&call.asked)),
        Function::Append => format!("append{of} + {}{unknown}", value(&call.asked)),
        Function::Add => format!("add{of} + {}{unknown}", value(&call.asked)),
        Function::Make => format!("make{of}{}{unknown}", not("it exists")),
        Function::Remove => format!("remove{of}{}{unknown}", not("it does not exist")),
        Function::Cas => format!(
            "set{of} from {} to {}{}{unknown}",
            value(&call.asked[0]),
            value(&call.asked[1]),
            not("it has another value")
        ),
    }
}

/// Shortens a long list to its two ends. The whole list is in the history.
#[must_use]
pub fn shortened(text: String) -> String {
    const SHOWN: usize = 28;
    let text = if text.chars().any(is_hidden) { shown(&text).into_owned() } else { text };
    let n = text.chars().count();
    if n <= 2 * SHOWN {
        return text;
    }
    let begin: String = text.chars().take(SHOWN).collect();
    let end: String = text.chars().skip(n - SHOWN).collect();
    format!("{begin}...{end}")
}
