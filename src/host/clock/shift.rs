//! What the active faults add to each clock. Times are nanoseconds.

use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};
use raftq_common::host_fault::{Skew, WHOLE};
use std::collections::BTreeMap;

/// The places of the clocks in all pairs.
pub(super) const WALL: usize = 0;
pub(super) const MONOTONIC: usize = 1;

/// The right time on both clocks.
pub(super) fn real() -> [i64; 2] {
    [ClockId::CLOCK_REALTIME, ClockId::CLOCK_MONOTONIC]
        .map(|id| clock_gettime(id).expect("Linux has this clock").num_nanoseconds())
}

/// A clock that is `offset` ahead at the time `base`, and runs faster by the share `rate`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Shift {
    pub(super) base: i64,
    pub(super) rate: i64,
    pub(super) offset: i64,
}

impl Shift {
    pub(super) fn is_right(self) -> bool {
        (self.rate, self.offset) == (0, 0)
    }

    /// What the clock shows at a time.
    pub(super) fn shown(self, real: i64) -> i64 {
        real + self.offset + ((i128::from(real - self.base) * i128::from(self.rate)) >> 32) as i64
    }

    /// When the clock shows a time.
    pub(super) fn when(self, shown: i64) -> i64 {
        let since = i128::from(shown) - i128::from(self.base + self.offset);
        let real = i128::from(self.base) + (since << 32) / i128::from(WHOLE + self.rate);
        real.clamp(1, i64::MAX.into()) as i64
    }
}

/// The active faults, each with the times when it began.
#[derive(Clone, Debug, Default)]
pub(super) struct Skews {
    active: BTreeMap<String, (Skew, [i64; 2])>,
    /// Without strobes.
    steady: [Shift; 2],
}

impl Skews {
    pub(super) fn begin(&mut self, rule: &str, skew: Skew, now: [i64; 2]) {
        self.active.insert(rule.to_owned(), (skew, now));
        self.renew(now, if skew.clocks[MONOTONIC] { skew.jump } else { 0 });
    }

    pub(super) fn end(&mut self, rule: &str, now: [i64; 2]) {
        self.active.remove(rule);
        self.renew(now, 0);
    }

    pub(super) fn is_right(&self) -> bool {
        self.active.is_empty() && self.steady[MONOTONIC].is_right()
    }

    pub(super) fn at(&self, now: [i64; 2]) -> [Shift; 2] {
        let mut shifts = self.steady;
        for (skew, began) in self.active.values() {
            if let Some((by, every)) = skew.strobe
                && (now[MONOTONIC] - began[MONOTONIC]) / every.as_nanos() as i64 % 2 == 0
            {
                shifts[WALL].offset += by;
            }
        }
        shifts
    }

    /// The wall clock is set right when a fault ends. The monotonic one only gets its speed back,
    /// because it must not go back.
    fn renew(&mut self, now: [i64; 2], leap: i64) {
        let of = |clock: usize| self.active.values().filter(move |(skew, _)| skew.clocks[clock]);
        let ahead = |(skew, began): &(Skew, [i64; 2])| {
            Shift { base: began[WALL], rate: skew.drift, offset: skew.jump }.shown(now[WALL])
                - now[WALL]
        };
        let kept = self.steady[MONOTONIC].shown(now[MONOTONIC]) - now[MONOTONIC];
        let offsets = [of(WALL).map(ahead).sum::<i64>().max(-now[WALL]), kept + leap];
        self.steady = [WALL, MONOTONIC].map(|clock| Shift {
            base: now[clock],
            rate: of(clock).map(|(skew, _)| skew.drift).sum::<i64>().max(1 - WHOLE),
            offset: offsets[clock],
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_add_up_and_only_the_wall_clock_goes_back() {
        let skew = |jump, drift| Skew { clocks: [true; 2], jump, drift, strobe: None };
        let shown = |skews: &Skews, t| skews.at([t; 2]).map(|shift| shift.shown(t));
        let mut skews = Skews::default();
        skews.begin("fast", skew(0, WHOLE / 2), [100; 2]);
        skews.begin("ahead", skew(1_000, 0), [200; 2]);
        assert_eq!(shown(&skews, 300), [1_400; 2]);
        assert_eq!(skews.at([300; 2])[WALL].when(1_400), 300);
        skews.end("fast", [300; 2]);
        assert_eq!(shown(&skews, 400), [1_400, 1_500]);
        skews.end("ahead", [400; 2]);
        assert_eq!(shown(&skews, 500), [500, 1_600]);
        assert!(!skews.is_right());
    }
}
