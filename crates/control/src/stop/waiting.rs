//! How long a commit has been expected. Pure.

use raftq_common::time::Nanos;
use std::collections::VecDeque;

/// The most periods that are kept. Forgetting one only brings a stop earlier.
const PERIODS_MAX: usize = 1_024;

/// The periods in which no commit was expected, in order.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    excused: VecDeque<(Nanos, Nanos)>,
}

impl Waiting {
    /// No commit was expected between these times, which follow all earlier ones.
    pub(super) fn excuse(&mut self, from: Nanos, to: Nanos) {
        match self.excused.back_mut() {
            Some(last) if last.1 >= from => last.1 = to,
            _ => self.excused.push_back((from, to)),
        }
        if self.excused.len() > PERIODS_MAX {
            self.excused.pop_front();
        }
    }

    /// Whether a commit was expected all the time since then.
    pub(super) fn is_unbroken_since(&self, at: Nanos) -> bool {
        self.excused.back().is_none_or(|(_, to)| *to <= at)
    }

    /// The time since the `last` commit in which another one was expected.
    pub(super) fn since(&self, last: Nanos, now: Nanos) -> Nanos {
        let later = self.excused.iter().rev().take_while(|(_, to)| *to > last);
        let excused = later.map(|(from, to)| to.saturating_sub(last.max(*from)));
        excused.fold(now.saturating_sub(last), Nanos::saturating_sub)
    }
}
