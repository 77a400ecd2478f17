//! Converts the clocks of a run's files to one: whole microseconds since the start of the run.
//!
//! Histories, `unavailable`, `recovery`, `faults_ns`, `logs.jsonl` and `run_ns` of events count
//! from the start of the run. `wire.jsonl`, the trace, `t_ns` of events and the results of rules
//! count from the start of the rules' clock. That is also the only clock that people are shown.

use super::story::Micros;

/// When the rules' clock started, if known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Clocks {
    rules_start_ns: Option<u64>,
}

impl Clocks {
    /// Sets the start of the rules' clock, in nanoseconds since the start of the run. Only the
    /// first operation has an effect.
    pub(super) fn learn(&mut self, rules_start_ns: u64) {
        self.rules_start_ns.get_or_insert(rules_start_ns);
    }

    /// Whether the start of the rules' clock is known.
    pub(super) fn are_known(&self) -> bool {
        self.rules_start_ns.is_some()
    }

    /// Converts a moment on the rules' clock.
    pub(super) fn of_rules(&self, ns: u64) -> Micros {
        of_run(ns.saturating_add(self.rules_start_ns.unwrap_or(0)))
    }

    /// Converts a moment on the rules' clock that may be before its start.
    pub(super) fn of_rules_signed(&self, ns: i64) -> Micros {
        of_run(self.rules_start_ns.unwrap_or(0).saturating_add_signed(ns))
    }

    /// Converts a moment on the rules' clock in seconds, which may be negative.
    pub(super) fn of_rules_s(&self, seconds: f64) -> Micros {
        of_run(self.rules_start_ns.unwrap_or(0)) + micros(seconds)
    }
}

/// Converts seconds, which may be negative, to whole microseconds.
#[expect(clippy::cast_possible_truncation, reason = "beyond the range it is the range's end")]
pub(super) fn micros(seconds: f64) -> Micros {
    (seconds * 1e6).round() as Micros
}

/// A time on the rules' clock, for people.
pub(super) fn seconds(at: Micros) -> String {
    format!("{:.3} s", at as f64 / 1e6)
}

/// Converts an index or a count to a signed number, so that -1 can mean none.
pub(super) fn signed(n: impl TryInto<i64>) -> i64 {
    n.try_into().unwrap_or(i64::MAX)
}

/// Converts a moment on the run's clock.
pub(super) fn of_run(ns: u64) -> Micros {
    Micros::try_from(ns / 1_000).unwrap_or(Micros::MAX)
}
