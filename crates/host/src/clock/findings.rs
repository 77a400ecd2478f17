//! How a program has used its wrong clocks, and what that means for the result of a fault.

use super::shift::{MONOTONIC, WALL};
use raftq_common::error::{Error, Result};
use std::collections::BTreeSet;

/// How many different misses are kept. One is enough to make the result undecided.
const MISSES_MAX: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    /// It has read this clock.
    Read(usize),
    /// In place of this clock, it has read one that no fault changes.
    ReadOther(usize, &'static str),
    /// This system call was corrected.
    Corrected(&'static str),
    /// Not all of its readings were seen.
    Unwatched,
    /// Why it has met the right time.
    Missed(String),
}

impl Finding {
    pub(super) fn hidden(call: &str, why: &str) -> Self {
        Self::Missed(format!("a deadline of {call} may have been left uncorrected: {why}"))
    }

    pub(super) fn wall_timer(call: &str) -> Self {
        Self::Missed(format!(
            "it has set a timer to a time of the wall clock ({call}), and raftq cannot move a \
             timer when that clock jumps"
        ))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Findings(BTreeSet<Finding>);

impl Findings {
    pub(super) fn add(&mut self, finding: Finding) {
        if !matches!(finding, Finding::Missed(_)) || self.misses().count() < MISSES_MAX {
            self.0.insert(finding);
        }
    }

    pub(super) fn extend(&mut self, more: impl IntoIterator<Item = Finding>) {
        more.into_iter().for_each(|finding| self.add(finding));
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.extend(other.0.iter().cloned());
    }

    /// Fails if the program has met the right time.
    pub(super) fn check(&self) -> Result<()> {
        let misses: Vec<_> = self.misses().collect();
        if misses.is_empty() { Ok(()) } else { Err(Error::new(misses.join("; "))) }
    }

    /// The remark on a fault of these clocks, or why it has not reached the program.
    pub(super) fn remark(&self, clocks: [bool; 2]) -> Result<Option<String>> {
        self.check()?;
        let mut remarks = Vec::new();
        for (clock, name) in [(WALL, "wall"), (MONOTONIC, "monotonic")] {
            let other = self.0.iter().find_map(|finding| match finding {
                Finding::ReadOther(of, other) if *of == clock => Some(other),
                _ => None,
            });
            let has_read =
                [Finding::Read(clock), Finding::Unwatched].iter().any(|it| self.0.contains(it));
            match (clocks[clock], has_read, other) {
                (false, ..) | (true, true, None) => {}
                (true, false, None) => remarks.push(format!("it has not read the {name} clock")),
                (true, true, Some(other)) => {
                    remarks.push(format!("it has also read {other}, which no fault changes"));
                }
                (true, false, Some(other)) => {
                    return Err(Error::new(format!(
                        "the fault has not reached it: in place of the {name} clock it reads \
                         {other}, which raftq does not change"
                    )));
                }
            }
        }
        let corrected = self.0.iter().filter_map(|finding| match finding {
            Finding::Corrected(call) => Some(*call),
            _ => None,
        });
        let corrected = corrected.collect::<Vec<_>>().join(", ");
        remarks
            .extend((!corrected.is_empty()).then(|| format!("raftq had to correct {corrected}")));
        Ok((!remarks.is_empty()).then(|| remarks.join("; ")))
    }

    fn misses(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|finding| match finding {
            Finding::Missed(why) => Some(why.as_str()),
            _ => None,
        })
    }
}
