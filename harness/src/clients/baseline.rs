//! How often the undisturbed system acknowledges writes, and the longest allowed period without one
//! that results from it. This module does no I/O.
//!
//! The measurement needs 20 writes, and extends the warm-up by up to 5 s to get them.

use super::window::Sample;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The limit is this many times as long as the gaps between writes on the undisturbed system, and
/// as the pause between two writes to a node.
const TIMES: u64 = 5;

/// The shortest limit, unless the scenario sets one. The pause is at least 50 ms, and elections
/// take longer.
pub const FLOOR: u64 = TIMES * 50_000_000;

/// The writes on the undisturbed system: the times between one acknowledged write and the next, on
/// any node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Baseline {
    /// The number of acknowledged writes.
    pub writes: u64,
    /// The median time between writes, in nanoseconds.
    pub median_ns: u64,
    /// The 90th percentile, in nanoseconds. A single outlier does not change it.
    pub p90_ns: u64,
    /// The longest time between writes, in nanoseconds.
    pub longest_ns: u64,
    /// The 90th percentile with the time in which the host was starved, which the others leave out.
    #[serde(default)]
    pub starved_p90_ns: u64,
}

/// The origin of a limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LimitFrom {
    /// The shortest possible limit, because the undisturbed system is fast.
    #[default]
    Floor,
    /// Derived from the undisturbed system, which is slow.
    Baseline,
    /// The scenario's `available_within`.
    Scenario,
}

/// The longest allowed time without a successful write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Limit {
    /// The limit in nanoseconds.
    pub ns: u64,
    /// The origin of the limit.
    pub from: LimitFrom,
    /// The pause between two writes to a node, in nanoseconds.
    pub every_ns: u64,
    /// The writes on the undisturbed system.
    pub undisturbed: Baseline,
}

impl Default for Limit {
    fn default() -> Self {
        Self::new(Baseline::default(), 0, None)
    }
}

impl Baseline {
    /// The baseline from the writes between two times of the run's clock. `starved` returns for how
    /// much of a period the host was short of CPU time, which is not a property of the
    /// system.
    #[must_use]
    pub fn of(
        samples: &[Sample],
        (from, to): (u64, u64),
        starved: impl Fn(u64, u64) -> u64,
    ) -> Self {
        let during = |sample: &&Sample| sample.ok && (from..=to).contains(&sample.known);
        let mut moments: Vec<u64> = samples.iter().filter(during).map(|s| s.known).collect();
        let writes = moments.len() as u64;
        if writes == 0 {
            return Self::default();
        }
        moments.extend([from, to]);
        moments.sort_unstable();
        let own = |pair: &[u64]| {
            let (from, to) = (pair[0], pair[1]);
            (to - from).saturating_sub(starved(from, to))
        };
        let percentile = |gap: &dyn Fn(&[u64]) -> u64, percent: usize| {
            let mut gaps: Vec<u64> = moments.windows(2).map(gap).collect();
            gaps.sort_unstable();
            gaps[(gaps.len() * percent / 100).min(gaps.len() - 1)]
        };
        let [median_ns, p90_ns, longest_ns] = [50, 90, 100].map(|it| percentile(&own, it));
        let starved_p90_ns = percentile(&|pair| pair[1] - pair[0], 90);
        Self { writes, median_ns, p90_ns, longest_ns, starved_p90_ns }
    }
}

impl Limit {
    /// The limit of the scenario, or the one that follows from the undisturbed system, where a
    /// write was sent every `every_ns`.
    #[must_use]
    pub fn new(undisturbed: Baseline, every_ns: u64, scenario: Option<u64>) -> Self {
        let mut limit = Self { ns: 0, from: LimitFrom::Floor, every_ns, undisturbed };
        (limit.ns, limit.from) = match (scenario, limit.measured()) {
            (Some(ns), _) => (ns, LimitFrom::Scenario),
            (None, FLOOR) => (FLOOR, LimitFrom::Floor),
            (None, measured) => (measured, LimitFrom::Baseline),
        };
        limit
    }

    fn measured(&self) -> u64 {
        self.undisturbed.p90_ns.max(self.every_ns).saturating_mul(TIMES).max(FLOOR)
    }

    /// Whether an outage is within the limit if the system was as slow in the warm-up by itself as
    /// it was on its starved host.
    #[must_use]
    pub fn may_allow(&self, outage_ns: u64) -> bool {
        self.from != LimitFrom::Scenario
            && outage_ns <= self.undisturbed.starved_p90_ns.saturating_mul(TIMES)
    }

    /// Whether there is neither a baseline nor a limit in the scenario.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        self.from != LimitFrom::Scenario && self.undisturbed.writes == 0
    }

    /// The shortest time without a write that is reported. A scenario with a higher limit does not
    /// hide gaps that clients noticed.
    #[must_use]
    pub fn reported(&self) -> u64 {
        self.ns.min(self.measured())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// A write acknowledged at each of these, in ms.
    fn acknowledged(at: impl IntoIterator<Item = u64>) -> Vec<Sample> {
        let one = |ms| Sample { sent: (ms - 1) * MS, known: ms * MS, node: 0, ok: true };
        at.into_iter().map(one).collect()
    }

    fn limit(samples: &[Sample]) -> Limit {
        Limit::new(Baseline::of(samples, (0, 1_000 * MS), |_, _| 0), 50 * MS, None)
    }

    #[test]
    fn a_fast_system_is_held_to_the_floor() {
        let fast = limit(&acknowledged((1..60).map(|i| i * 17)));
        assert_eq!((fast.ns, fast.from), (FLOOR, LimitFrom::Floor));
        assert_eq!((fast.undisturbed.writes, fast.undisturbed.median_ns), (58, 17 * MS));
    }

    #[test]
    fn a_slow_system_has_more_time() {
        let slow = limit(&acknowledged((1..10).map(|i| i * 100)));
        assert_eq!((slow.ns, slow.from), (500 * MS, LimitFrom::Baseline));
        let one = limit(&acknowledged([400]));
        assert_eq!((one.ns, one.undisturbed.writes), (3_000 * MS, 1));
    }

    #[test]
    fn one_hiccup_before_the_faults_hides_no_outage_among_them() {
        let hiccup = (1..60).map(|i| i * 10 + if i > 30 { 400 } else { 0 });
        let hiccup = limit(&acknowledged(hiccup));
        assert_eq!((hiccup.ns, hiccup.undisturbed.longest_ns), (FLOOR, 410 * MS));
    }

    #[test]
    fn a_starved_host_does_not_make_the_system_slow() {
        let samples = acknowledged((1..10).map(|i| i * 100));
        let starved = Baseline::of(&samples, (0, 1_000 * MS), |from, to| (to - from) * 9 / 10);
        assert_eq!((starved.median_ns, starved.longest_ns), (10 * MS, 10 * MS));
        let limit = Limit::new(starved, 50 * MS, None);
        assert_eq!([500, 501].map(|ms| limit.may_allow(ms * MS)), [true, false]);
    }

    #[test]
    fn the_scenario_has_the_last_word_and_without_writes_nothing_is_known() {
        let slow = Baseline::of(&acknowledged([400]), (0, 1_000 * MS), |_, _| 0);
        let given = Limit::new(slow, 50 * MS, Some(100 * MS));
        assert_eq!((given.ns, given.from), (100 * MS, LimitFrom::Scenario));
        assert_eq!(given.reported(), 100 * MS);
        assert_eq!(Limit::new(Baseline::default(), 50 * MS, Some(5_000 * MS)).reported(), FLOOR);
        assert_eq!(Baseline::of(&[], (0, 1_000 * MS), |_, _| 0), Baseline::default());
    }
}
