//! Finds the first panic, traceback or failed assertion in the log of a node.

use super::Cluster;
use crate::text::on_terminal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Limits: the bytes of a log that are searched, the lines of a traceback, and what is shown.
const SEARCHED_MAX: u64 = 16 << 20;
const LINES_MAX: usize = 200;
const SHOWN_MAX: usize = 300;

const TRACEBACK: &str = "Traceback (most recent call last)";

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

/// A panic, traceback or failed assertion in the log of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Panic {
    /// The name of the node.
    pub node: String,
    /// The number of its first line in the log, from 1.
    pub line: usize,
    /// The position of that line, in bytes.
    pub byte: u64,
    /// Its message and its place in the source, in one line.
    pub text: String,
}

impl Panic {
    /// The first one in the log of a node. `hide` removes secrets from its text.
    pub fn first_in(node: &str, log: &Path, hide: impl Fn(&str) -> String) -> Option<Self> {
        let mut bytes = Vec::new();
        File::open(log).ok()?.take(SEARCHED_MAX).read_to_end(&mut bytes).ok()?;
        let (line, text) = first(&String::from_utf8_lossy(&bytes))?;
        let byte = memchr::memchr_iter(b'\n', &bytes).take(line - 1).last().map_or(0, |at| at + 1);
        let text: String = hide(&text).chars().take(SHOWN_MAX).collect();
        let text = on_terminal(&text, false).into_owned();
        Some(Self { node: node.to_owned(), line, byte: byte as u64, text })
    }
}

impl fmt::Display for Panic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.log:{}: {}", self.node, self.line, self.text)
    }
}

impl Cluster {
    /// The first panic of node `i`.
    #[must_use]
    pub fn first_panic(&self, i: usize) -> Option<Panic> {
        Panic::first_in(self.name(i), &self.log(i), |text| self.adapter.secrets().hide(text))
    }
}

/// The number of its first line, and its message with its place in the source.
fn first(log: &str) -> Option<(usize, String)> {
    let of_mark = |mark: &&str| {
        memchr::memmem::find_iter(log.as_bytes(), mark).take(LINES_MAX).find_map(|at| {
            let start = log[..=at].rfind('\n').map_or(0, |end| end + 1);
            Some((start, summary(&log[start..].lines().take(LINES_MAX).collect::<Vec<_>>())?))
        })
    };
    let (start, text) = MARKS.iter().filter_map(of_mark).min()?;
    Some((log[..start].matches('\n').count() + 1, text))
}

fn summary(lines: &[&str]) -> Option<String> {
    let (first, rest) = lines.split_first()?;
    let (message, place) = if first.contains(TRACEBACK) {
        let end = rest.iter().position(|line| !line.starts_with(' '))?;
        // Several threads may write at once.
        let error = rest[end..].iter().find(|it| !it.starts_with(' ') && is_exception(it))?;
        if EXPECTED.iter().any(|word| error.contains(word)) {
            return None;
        }
        (error, rest[..end].iter().rfind(|line| line.contains("File \"")))
    } else if first.starts_with("Error: ") && EXPECTED.iter().any(|word| first.contains(word)) {
        return None;
    } else if first.contains(" panicked at ") {
        (first, rest.first())
    } else {
        let is_own = |line: &str| !line.contains("/runtime/") && !line.contains("/net/http/");
        let is_place = |line: &&&str| {
            line.trim_start().starts_with("at ") || (line.contains(".go:") && is_own(line))
        };
        (first, rest.iter().take(20).find(is_place))
    };
    Some(format!("{} {}", message.trim(), place.map_or("", |it| it.trim())).trim_end().to_owned())
}

/// Whether a line begins with the name of a class, as the last one of a traceback does.
fn is_exception(line: &str) -> bool {
    let name = line.split(':').next().unwrap_or_default();
    name.starts_with(char::is_alphabetic) && !name.contains(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_panic_is_shown_with_its_place() {
        let python = |error| format!("{TRACEBACK}:\n  File \"a.py\", line 1\n    f()\n{error}\n");
        for (log, expected) in [
            ("all is well\n".to_owned(), None),
            (python("BrokenPipeError: 32"), None),
            ("up\nError: read ECONNRESET\nError: no entry\n".into(), Some((3, "Error: no entry"))),
            (
                python("BrokenPipeError: 32") + &python("KeyError: 7") + "panic: later\n",
                Some((5, "KeyError: 7 File \"a.py\", line 1")),
            ),
            (
                "up\npanic: no entry\n\nmain.f()\n\t/go/runtime/panic.go:8\n\t/raft.go:40\n".into(),
                Some((2, "panic: no entry /raft.go:40")),
            ),
            (
                "thread 'a' panicked at node.rs:4:1:\nassertion failed: led\n".into(),
                Some((1, "thread 'a' panicked at node.rs:4:1: assertion failed: led")),
            ),
        ] {
            assert_eq!(first(&log), expected.map(|(line, text)| (line, text.to_owned())));
        }
    }
}
