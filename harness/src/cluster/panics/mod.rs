//! Finds the panic, traceback or failed assertion that matters most in the log of a node: the first
//! that ended the node, or else the first that ended a thread, or else the first of all. raftq's
//! own lines in the log show where a process began, and whether it exited by itself.
//!
//! ```text
//! traces        the panics in the output of one process
//! frames        the place of one in the source
//! null_pointer  whether the one that ended a process was not intended
//! ```

mod frames;
pub(super) mod null_pointer;
#[cfg(test)]
mod tests;
mod traces;

use super::Cluster;
use crate::text::on_terminal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use traces::{Kind, Trace};

/// Begins the lines that raftq writes into a node's log.
pub(super) const NOTE: &str = "--- raftq:";

/// Begins the note about an exit, and ends it if a correct node may exit then.
pub const EXITED: &str = "exited by itself";
pub(super) const EXCUSED: &str = ", which a fault may excuse";

/// Limits: the bytes that are searched at a time, the number of such parts, and what is shown.
const PART: u64 = 16 << 20;
const PARTS_MAX: usize = 16;
const SHOWN_MAX: usize = 300;

/// The most lines that other threads log between an uncaught exception and the exit that it causes.
const LATER_LINES_MAX: usize = 10;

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
    /// Whether it ended the node, if the log shows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fatal: Option<bool>,
    /// Its file, and its function or line, if it ended the node and no fault excuses that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
}

impl Panic {
    /// The one that matters most in the log of a node. `hide` removes secrets from its text.
    pub fn first_in(node: &str, log: &Path, hide: impl Fn(&str) -> String) -> Option<Self> {
        let mut file = BufReader::new(File::open(log).ok()?);
        let (mut lines_before, mut bytes_before, mut shows_exits) = (0, 0, false);
        let mut all = Vec::new();
        for _ in 0..PARTS_MAX {
            let mut bytes = Vec::new();
            if file.by_ref().take(PART).read_to_end(&mut bytes).ok()? == 0 {
                break;
            }
            file.by_ref().take(PART).read_until(b'\n', &mut bytes).ok()?;
            let (part, ends) =
                (String::from_utf8_lossy(&bytes), || memchr::memchr_iter(b'\n', &bytes));
            shows_exits |= part.starts_with(&start_note());
            if let Some(Found { rank, fatal, trace }) = best(&part, shows_exits) {
                let lines = part[..trace.start].matches('\n').count();
                let byte = bytes_before + ends().take(lines).last().map_or(0, |at| at + 1);
                let text: String = hide(&trace.summary).chars().take(SHOWN_MAX).collect();
                let text = on_terminal(&text, false).into_owned();
                let place =
                    (rank == Rank::Fatal).then(|| frames::place(&hide(trace.text))).flatten();
                let (node, line) = (node.to_owned(), lines_before + lines + 1);
                all.push((rank, Self { node, line, byte: byte as u64, text, fatal, place }));
            }
            lines_before += ends().count();
            bytes_before += bytes.len();
        }
        all.into_iter().min_by_key(|it| it.0).map(|it| it.1)
    }

    /// A name for its place that is the same in each run, such as `server.py:apply` or `log.rs:23`.
    /// `None` unless it ended its node, or if a fault such as a disk error excuses that exit.
    #[must_use]
    pub fn place(&self) -> Option<String> {
        self.place.clone()
    }
}

impl fmt::Display for Panic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.log:{}: {}", self.node, self.line, self.text)?;
        if self.fatal == Some(false) {
            f.write_str(" (the node kept running; this may be unrelated)")?;
        }
        Ok(())
    }
}

impl Cluster {
    /// The panic of node `i` that matters most.
    #[must_use]
    pub fn first_panic(&self, i: usize) -> Option<Panic> {
        // This writes an exit that happened just now into the log.
        let _ = self.state(i);
        Panic::first_in(self.name(i), &self.log(i), |text| self.adapter.secrets().hide(text))
    }
}

/// The most important comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Fatal,
    /// The node exited soon after it.
    BeforeExit,
    /// It ended the node during a fault that may do so.
    Excused,
    Uncaught,
    Other,
}

struct Found<'l> {
    rank: Rank,
    fatal: Option<bool>,
    trace: Trace<'l>,
}

fn start_note() -> String {
    format!("{NOTE} start ")
}

/// The log of a node that raftq did not start shows no exits.
fn best(log: &str, shows_exits: bool) -> Option<Found<'_>> {
    let (note, mut from, mut all) = (start_note(), 0, Vec::new());
    for to in memchr::memmem::find_iter(log.as_bytes(), &note).chain([log.len()]) {
        if let Some(mut found) = of_process(&log[from..to], shows_exits) {
            found.trace.start += from;
            all.push(found);
        }
        from = to;
    }
    all.into_iter().min_by_key(|it| it.rank)
}

fn of_process(log: &str, shows_exits: bool) -> Option<Found<'_>> {
    let exit_at = memchr::memmem::find(log.as_bytes(), format!("{NOTE} {EXITED}").as_bytes());
    // No panic ends a process with SIGKILL.
    let exit = exit_at.and_then(|at| log[at..].lines().next()).filter(|it| !it.contains("SIGKILL"));
    let exits_within = |trace: &Trace<'_>, most: usize| {
        let later = exit_at.and_then(|at| log.get(trace.end()..at)).unwrap_or_default();
        exit.is_some() && later.lines().nth(most).is_none()
    };
    let is_cause = |trace: &Trace<'_>| match trace.kind {
        Kind::Fatal => exit.is_some() || !shows_exits,
        Kind::Uncaught => exits_within(trace, LATER_LINES_MAX),
        Kind::EndsThread | Kind::Logged if trace.is_expected => false,
        Kind::EndsThread | Kind::Logged => {
            exits_within(trace, 0) && exit.is_some_and(|it| !it.contains("SIGSEGV"))
        }
        Kind::Handled => false,
    };
    let mut all = traces::all(log);
    let causes = (0..all.len()).rev().filter(|i| is_cause(&all[*i]));
    if let Some(last) = causes.min_by_key(|i| all[*i].kind) {
        let is_origin = |it: &Trace<'_>| it.kind <= Kind::EndsThread && !it.follows_another();
        let origin =
            all[..last].iter().rposition(is_origin).filter(|_| all[last].follows_another());
        let is_excused = exit.is_some_and(|it| it.ends_with(EXCUSED));
        let rank = if is_excused { Rank::Excused } else { Rank::Fatal };
        return Some(Found { rank, fatal: Some(true), trace: all.remove(origin.unwrap_or(last)) });
    }
    let ranked = all.into_iter().filter(|it| it.has_mark && !it.is_expected).map(|trace| {
        let survived = shows_exits.then_some(false);
        let (rank, fatal) = match trace.kind {
            Kind::Handled => (Rank::Other, Some(false)),
            _ if exits_within(&trace, LATER_LINES_MAX) => (Rank::BeforeExit, None),
            Kind::Fatal => (Rank::Uncaught, None),
            Kind::Uncaught | Kind::EndsThread => (Rank::Uncaught, survived),
            Kind::Logged => (Rank::Other, survived),
        };
        Found { rank, fatal, trace }
    });
    ranked.min_by_key(|it| it.rank)
}
