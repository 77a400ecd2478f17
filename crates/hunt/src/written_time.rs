//! A time as a scenario has it.

use super::yaml;
use raftq_core::rules::duration;
use raftq_harness::history::shape::text;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A duration, a range, or a word such as `switch`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Time(pub(super) String);

impl Time {
    pub(super) fn of(ms: u64) -> Self {
        Self(text(&yaml::millis(ms)))
    }

    /// To the microsecond.
    pub(super) fn exactly(time: Duration) -> Self {
        match u64::try_from(time.as_micros()) {
            Ok(us) if us.is_multiple_of(1000) => Self::of(us / 1000),
            _ => Self(format!("{}us", time.as_micros())),
        }
    }

    /// Of a range, its middle.
    pub(super) fn ms(&self) -> Option<u64> {
        let (low, high) = self.0.split_once("..").unwrap_or((&self.0, &self.0));
        Some(duration(low).ok()?.0.midpoint(duration(high).ok()?.0) / 1_000_000)
    }

    /// Changes a duration, or both ends of a range. A word stays.
    pub(super) fn change(&mut self, change: impl Fn(Duration) -> Duration) {
        let end = |text: &str| Some(Self::exactly(change(duration(text.trim()).ok()?.into())).0);
        if let Some(ends) = self.0.split("..").map(end).collect::<Option<Vec<_>>>() {
            self.0 = ends.join("..");
        }
    }
}
