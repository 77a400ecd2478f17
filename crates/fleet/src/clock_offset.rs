//! How far the clocks of two hosts are apart. Pure.
//!
//! As in NTP (RFC 5905, 8): the other clock is read between a question and its response. If both
//! took equally long, the offset is exact; the error is half of what both took together at most.
//! The best of the latest measurements counts. It becomes less certain with its age, because clocks
//! run at different rates.
//!
//! The controller measures twice a second, and the error grows by 0.5 ms for each second of age.

use raftq_common::time::Nanos;
use std::collections::VecDeque;

/// How much two clocks may drift apart, per second. Computers' clocks are within 50 us of the right
/// time after a second, and NTP corrects them by 500 us at most.
const DRIFT_PPM: u64 = 500;

/// How many measurements are kept.
const KEPT: usize = 64;

/// The times of a question and its response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exchange {
    /// When it was asked, and when the response came, on this clock.
    pub(super) here: (Nanos, Nanos),
    /// When the question came, on the other clock.
    pub(super) there: Nanos,
}

/// What has to be added to this clock to get the other one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offset {
    /// Nanoseconds.
    pub(super) ns: i64,
    /// The largest error of that.
    pub(super) error: Nanos,
}

/// The latest measurements of another clock.
#[derive(Clone, Debug, Default)]
pub(super) struct Offsets {
    /// When each was made, on this clock.
    all: VecDeque<(Nanos, Offset)>,
}

impl Offsets {
    pub(super) fn add(&mut self, exchange: &Exchange) {
        let Exchange { here, there } = exchange;
        let apart = |other: Nanos, own: Nanos| i128::from(other.0) - i128::from(own.0);
        let ns = i128::midpoint(apart(*there, here.0), apart(*there, here.1));
        let took = here.1.saturating_sub(here.0);
        if self.all.len() == KEPT {
            self.all.pop_front();
        }
        let error = Nanos(took.0.div_ceil(2));
        let ns = i64::try_from(ns).unwrap_or(if ns < 0 { i64::MIN } else { i64::MAX });
        self.all.push_back((here.1, Offset { ns, error }));
    }

    /// The best estimate at `now`; `None` before the first measurement.
    pub(super) fn at(&self, now: Nanos) -> Option<Offset> {
        let aged = self.all.iter().map(|(at, offset)| {
            let drift = now.saturating_sub(*at).0 / 1_000_000 * DRIFT_PPM;
            Offset { error: offset.error + Nanos(drift), ..*offset }
        });
        aged.min_by_key(|offset| offset.error)
    }
}

impl Offset {
    /// A time of this clock on the other one.
    pub(super) fn there(self, here: Nanos) -> Nanos {
        Nanos(here.0.saturating_add_signed(self.ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn exchange(sent: u64, way: u64, back: u64, ahead: i64) -> Exchange {
        let there = |here: u64| Nanos(here.saturating_add_signed(ahead));
        Exchange { here: (Nanos(sent), Nanos(sent + way + back)), there: there(sent + way) }
    }

    #[test]
    fn the_error_is_never_larger_than_stated() {
        for ahead in [-5_000_000_000_i64, 0, 7_000_000_123] {
            for (way, back) in [(MS, MS), (5 * MS, 0), (0, 9 * MS), (MS / 7, 3 * MS)] {
                let mut offsets = Offsets::default();
                offsets.add(&exchange(6_000_000_000, way, back, ahead));
                let offset = offsets.at(Nanos(6_000_000_000)).expect("it was measured");
                assert!(offset.ns.abs_diff(ahead) <= offset.error.0, "{offset:?} {ahead}");
                assert_eq!(offset.error.0, (way + back).div_ceil(2));
            }
        }
    }

    #[test]
    fn the_fastest_answer_counts_until_it_is_old() {
        let mut offsets = Offsets::default();
        assert_eq!(offsets.at(Nanos(0)), None);
        offsets.add(&exchange(0, MS / 10, MS / 10, 50));
        offsets.add(&exchange(1_000 * MS, MS, MS, 900));
        let error = |at: u64| offsets.at(Nanos(at * 1_000 * MS)).expect("measured").error;
        // 0.1 ms, and 0.5 ms more for each second since then.
        assert!(error(1) <= Nanos(6 * MS / 10), "{:?}", error(1));
        assert!(error(60) > Nanos(5 * MS), "{:?}", error(60));
        assert_eq!(offsets.at(Nanos(0)).expect("measured").there(Nanos(7)), Nanos(57));
    }
}
