//! The time of one command of a hunt, and why it takes longer than `--for`.

use crate::state::State;
use raftq_common::clock::{now, since};
use std::time::Duration;

/// A command may take this much longer than `--for` without an explanation.
const TOLERATED: Duration = Duration::from_secs(5);

pub(super) struct TimeSpent {
    began: Duration,
    /// The seconds of the earlier commands of the hunt.
    earlier: f64,
    /// What was done on top of `--for`, each as the end of "it has also ...".
    extras: Vec<&'static str>,
}

impl TimeSpent {
    pub(super) fn start(state: &State) -> Self {
        Self { began: now(), earlier: state.seconds, extras: Vec::new() }
    }

    pub(super) fn elapsed(&self) -> Duration {
        since(self.began)
    }

    /// Sets the time of the whole hunt.
    pub(super) fn update(&self, state: &mut State) {
        state.seconds = self.earlier + self.elapsed().as_secs_f64();
    }

    /// Notes work on top of `--for`. Returns whether that is new.
    pub(super) fn add_extra(&mut self, what: &'static str) -> bool {
        let is_new = !self.extras.contains(&what);
        self.extras.extend(is_new.then_some(what));
        is_new
    }

    /// Says why the command `took` longer than it `lasts`. Otherwise it is empty.
    pub(super) fn overrun(&self, took: Duration, lasts: Duration) -> String {
        if took <= lasts.saturating_add(TOLERATED) || self.extras.is_empty() {
            return String::new();
        }
        let (took, lasts, why) = (took.as_secs(), lasts.as_secs(), self.extras.join(", and "));
        format!("{took} s instead of {lasts} s: it has also {why}")
    }
}
