//! What the active faults add to each clock. Times are nanoseconds.

use nix::libc;
use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};
use raftq_common::host_fault::{Skew, WHOLE};
use std::collections::BTreeMap;

/// The places of the clocks in all arrays. Faults of the monotonic clock also change the raw one,
/// which counts from another base.
pub(super) const WALL: usize = 0;
pub(super) const MONOTONIC: usize = 1;
const RAW: usize = 2;

/// The place of the clock with this id, if faults change it.
pub(super) fn clock_of(id: i32) -> Option<usize> {
    match id {
        // Programs compute the time of an alarm from the wall clock.
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM => {
            Some(WALL)
        }
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE => Some(MONOTONIC),
        libc::CLOCK_MONOTONIC_RAW => Some(RAW),
        _ => None,
    }
}

/// The right time on all clocks.
pub(super) fn real() -> [i64; 3] {
    [ClockId::CLOCK_REALTIME, ClockId::CLOCK_MONOTONIC, ClockId::CLOCK_MONOTONIC_RAW]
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
    active: BTreeMap<String, (Skew, [i64; 3])>,
    /// Without strobes.
    steady: [Shift; 3],
}

impl Skews {
    pub(super) fn begin(&mut self, rule: &str, skew: Skew, now: [i64; 3]) {
        self.active.insert(rule.to_owned(), (skew, now));
        self.renew(now, if skew.clocks[MONOTONIC] { skew.jump } else { 0 });
    }

    pub(super) fn end(&mut self, rule: &str, now: [i64; 3]) {
        self.active.remove(rule);
        self.renew(now, 0);
    }

    pub(super) fn is_right(&self) -> bool {
        self.active.is_empty() && self.steady[MONOTONIC].is_right()
    }

    pub(super) fn at(&self, now: [i64; 3]) -> [Shift; 3] {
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

    /// Whether a clock is wrong, or will be at the next step of a strobe.
    pub(super) fn affects(&self, clock: usize) -> bool {
        self.of(clock).next().is_some() || !self.steady[clock].is_right()
    }

    fn of(&self, clock: usize) -> impl Iterator<Item = &(Skew, [i64; 3])> {
        self.active.values().filter(move |(skew, _)| skew.clocks[clock.min(MONOTONIC)])
    }

    /// The wall clock is set right when a fault ends. The monotonic one only gets its speed back,
    /// because it must not go back.
    fn renew(&mut self, now: [i64; 3], leap: i64) {
        let ahead = |(skew, began): &(Skew, [i64; 3])| {
            Shift { base: began[WALL], rate: skew.drift, offset: skew.jump }.shown(now[WALL])
                - now[WALL]
        };
        let kept = |clock: usize| self.steady[clock].shown(now[clock]) - now[clock] + leap;
        let wall = self.of(WALL).map(ahead).sum::<i64>().max(-now[WALL]);
        let offsets = [wall, kept(MONOTONIC), kept(RAW)];
        self.steady = [WALL, MONOTONIC, RAW].map(|clock| Shift {
            base: now[clock],
            rate: self.of(clock).map(|(skew, _)| skew.drift).sum::<i64>().max(1 - WHOLE),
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
        let shown = |skews: &Skews, t| skews.at([t; 3]).map(|shift| shift.shown(t));
        let mut skews = Skews::default();
        skews.begin("fast", skew(0, WHOLE / 2), [100; 3]);
        skews.begin("ahead", skew(1_000, 0), [200; 3]);
        assert_eq!(shown(&skews, 300), [1_400; 3]);
        assert_eq!(skews.at([300; 3])[WALL].when(1_400), 300);
        skews.end("fast", [300; 3]);
        assert_eq!(shown(&skews, 400), [1_400, 1_500, 1_500]);
        skews.end("ahead", [400; 3]);
        assert_eq!(shown(&skews, 500), [500, 1_600, 1_600]);
        assert!(!skews.is_right());
    }
}
