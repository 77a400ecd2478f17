//! Finds the panics, tracebacks and failed assertions in the output of one process.

use memchr::memmem;
use std::collections::BTreeSet;

/// How many lines with each mark are looked at, from both ends of the output.
const MARKS_MAX: usize = 200;

/// How many lines of a trace are searched for its message.
const LINES_MAX: usize = 200;

pub(super) const TRACEBACK: &str = "Traceback (most recent call last)";

/// How Rust reports an error that `main` returns, and Node.js one that is thrown.
const RETURNED: &str = "\nError: ";

/// How Python, Rust, Go, Java, Node.js, .NET, C and C++ report one.
const MARKS: [&str; 17] = [
    TRACEBACK,
    RETURNED,
    " panicked at ",
    "panic: ",
    "panic serving ",
    "fatal error: ",
    "Exception in thread \"",
    "NullPointerException",
    "OutOfBoundsException",
    "AssertionError",
    "TypeError: ",
    "ReferenceError: ",
    "Unhandled exception",
    ": Assertion `",
    "Assertion failed",
    "Check failed: ",
    "terminate called ",
];

/// Errors that faults and clients that give up cause in any server.
const EXPECTED: [&str; 7] = [
    "BrokenPipe",
    "Connection",
    "ECONN",
    "TimeoutError",
    "timed out",
    "RpcError",
    "KeyboardInterrupt",
];

/// How Node.js and Java begin a frame, whatever the name of the exception is.
const FRAMES: [&str; 2] = ["\n    at ", "\n\tat "];

/// Lines of a trace that are not indented begin with one of these.
const PARTS: [&str; 8] = [
    "goroutine ",
    "runtime stack:",
    "[signal ",
    "stack backtrace:",
    "note: ",
    "Caused by:",
    "}",
    "Node.js v",
];

/// What the servers and the runtime of Python print before a traceback that they survive.
const HANDLED: [&str; 3] = ["during processing of request", "Exception ignored", "Exception on /"];

/// What the text of a trace shows about its effect. The most certain cause of an exit comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// The runtime ends the process.
    Fatal,
    /// It ends the main thread, or may abort the process.
    Uncaught,
    /// It ends another thread.
    EndsThread,
    /// The program has printed it, and may or may not go on.
    Logged,
    /// The program goes on.
    Handled,
}

/// A message with its frames.
pub(super) struct Trace<'l> {
    /// Its position in the output, in bytes.
    pub(super) start: usize,
    pub(super) text: &'l str,
    /// Its message and its place in the source, in one line.
    pub(super) summary: String,
    pub(super) kind: Kind,
    /// Whether its first line looks like a bug. Otherwise it was found only by its frames.
    pub(super) has_mark: bool,
    /// Whether faults cause such an error in any server.
    pub(super) is_expected: bool,
}

/// The traces in order.
pub(super) fn all(log: &str) -> Vec<Trace<'_>> {
    let bytes = log.as_bytes();
    let line_of = |at: usize| memchr::memrchr(b'\n', &bytes[..at]).map_or(0, |end| end + 1);
    let mut starts = BTreeSet::new();
    for mark in MARKS {
        let first: Vec<_> = memmem::find_iter(bytes, mark).take(MARKS_MAX).collect();
        let more = if first.len() == MARKS_MAX { MARKS_MAX } else { 0 };
        let last = memmem::rfind_iter(bytes, mark).take(more);
        starts.extend(first.into_iter().chain(last).map(|at| line_of(at + 1)));
    }
    for frame in FRAMES {
        let before = memmem::rfind_iter(bytes, frame).map(line_of);
        starts.extend(before.filter(|at| !bytes[*at].is_ascii_whitespace()).take(MARKS_MAX));
    }
    let mut all: Vec<Trace<'_>> = Vec::new();
    for start in starts {
        if all.last().is_none_or(|last| last.end() <= start) {
            all.extend(Trace::at(log, start));
        }
    }
    all
}

impl<'l> Trace<'l> {
    fn at(log: &'l str, start: usize) -> Option<Self> {
        let text = &log[start..start + length(&log[start..])];
        let lines: Vec<_> = log[start..].lines().take(LINES_MAX).collect();
        let (first, (message, place)) = (*lines.first()?, message_and_place(&lines)?);
        let is_returned = first.starts_with(RETURNED.trim_start());
        let has_mark = is_returned || MARKS.iter().any(|mark| first.contains(mark));
        let may_be_expected = first.contains(TRACEBACK) || is_returned || !has_mark;
        Some(Self {
            start,
            text,
            summary: format!("{} {}", message.trim(), place.trim()).trim_end().to_owned(),
            kind: kind(log[..start].lines().next_back().unwrap_or_default(), first, text),
            has_mark,
            is_expected: may_be_expected && EXPECTED.iter().any(|word| message.contains(word)),
        })
    }

    pub(super) fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// Whether it only reports that another thread of Rust has panicked.
    pub(super) fn follows_another(&self) -> bool {
        ["PoisonError", "JoinError::Panic", "Any { .. }"].iter().any(|it| self.summary.contains(it))
    }
}

/// The bytes of the trace with which a text begins.
fn length(text: &str) -> usize {
    let mut lines = text.split_inclusive('\n').peekable();
    let first = lines.next().unwrap_or_default();
    let mut length = first.len();
    let mut awaits_message = first.contains(TRACEBACK)
        || first.contains(" panicked at ") && first.trim_end().ends_with(':');
    if first.starts_with("panic: ") || first.contains("[ERR_ASSERTION]") {
        // These messages of Go and Node.js may have several lines.
        let is_stack = |it: &str| it.starts_with("goroutine ") || it.starts_with("    at ");
        let more = lines.clone().take(LINES_MAX).position(is_stack).unwrap_or(0);
        length += lines.by_ref().take(more).map(str::len).sum::<usize>();
    }
    while let Some(line) = lines.next() {
        let is_part = line.starts_with(char::is_whitespace)
            || PARTS.iter().any(|it| line.starts_with(it))
            // A function of Go.
            || lines.peek().is_some_and(|it| it.starts_with('\t') && it.contains(".go:"));
        let is_next = line.contains(" panicked at ") || line.contains(TRACEBACK);
        if is_next || !is_part && !std::mem::take(&mut awaits_message) {
            break;
        }
        length += line.len();
    }
    length
}

/// `before` is the line before the trace, and `first` its own first line.
fn kind(before: &str, first: &str, text: &str) -> Kind {
    let has = |words: &[&str]| words.iter().any(|it| first.contains(it));
    let is_of_go = ["panic: ", "fatal error: "].iter().any(|it| first.starts_with(it));
    // A program of Go that recovers prints the stack itself.
    if is_of_go && text.contains("\ngoroutine ") && !text.contains("runtime/debug.Stack")
        || has(&[": Assertion `", "terminate called ", "] Check failed: "])
        || text.contains("\nNode.js v")
    {
        Kind::Fatal
    } else if has(&["panic serving "]) || HANDLED.iter().any(|it| before.contains(it)) {
        Kind::Handled
    } else if has(&[
        " panicked at ",
        "in thread \"main\"",
        "Unhandled exception",
        "Assertion failed",
    ]) || text.contains(", in <module>\n")
    {
        Kind::Uncaught
    } else if has(&["Exception in thread "]) || before.contains("Exception in thread ") {
        Kind::EndsThread
    } else {
        Kind::Logged
    }
}

fn message_and_place<'l>(lines: &[&'l str]) -> Option<(&'l str, &'l str)> {
    let (first, rest) = lines.split_first()?;
    let (message, place) = if first.contains(TRACEBACK) {
        let end = rest.iter().position(|line| !line.starts_with(' '))?;
        // Several threads may write at once.
        let error = rest[end..].iter().find(|it| !it.starts_with(' ') && is_exception(it))?;
        (error, rest[..end].iter().rfind(|line| line.contains("File \"")))
    } else if first.contains(" panicked at ") {
        (first, rest.first())
    } else {
        let is_own = |line: &str| !line.contains("/runtime/") && !line.contains("/net/http/");
        let is_place = |line: &&&str| {
            line.trim_start().starts_with("at ") || (line.contains(".go:") && is_own(line))
        };
        (first, rest.iter().take(20).find(is_place))
    };
    Some((message, place.copied().unwrap_or_default()))
}

/// Whether a line begins with the name of a class, as the last one of a traceback does.
fn is_exception(line: &str) -> bool {
    let name = line.split(':').next().unwrap_or_default();
    name.starts_with(char::is_alphabetic) && !name.contains(' ')
}
