//! Which scheduling class passes more packets.
//!
//! A real-time loop interrupts the cluster's processes for each packet. That is right beside busy
//! programs, and for packets that are due at a time. But on many busy connections more packets pass
//! if the loop lets others run first, and then answers several packets at once. Which of the two
//! applies depends on the machine, so the loop tries it now and then, while many packets come and
//! none is held. It stops trying at once if fewer packets pass.

use raftq_common::time::Nanos;

/// How long packets are counted at a time.
const PERIOD: Nanos = Nanos::from_millis(20);

/// The number of periods of a trial. A single one says little: its count varies by a quarter.
const TRIAL: u64 = 3;

/// How long a decision is valid.
const VALID: Nanos = Nanos::from_secs(3);

/// How soon a first failed trial is repeated. Each further failure doubles that time.
const REPEATED: Nanos = Nanos::from_millis(200);

/// The fewest packets per second for which it matters.
const BUSY: u64 = 20_000;

/// Chooses between real-time and ordinary scheduling.
#[derive(Debug)]
pub(crate) struct Priority {
    phase: Phase,
    since: Nanos,
    packets: u64,
    next_trial: Nanos,
    /// How long to wait after the next failed trial.
    wait: Nanos,
    /// Whether the last period was much too long.
    was_long: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Ordinary scheduling was requested, or nothing else was granted.
    Fixed,
    RealTime,
    /// Ordinary scheduling, to compare it with `before`.
    Trial {
        /// Packets per second with real-time scheduling.
        before: u64,
        /// The number of periods so far, and the sum of their rates.
        periods: u64,
        sum: u64,
    },
    Ordinary,
}

/// A scheduling class to change to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    ToRealTime,
    ToOrdinary,
}

impl Priority {
    /// `real_time`: whether the loop has real-time priority.
    pub(crate) fn new(real_time: bool) -> Self {
        let phase = if real_time { Phase::RealTime } else { Phase::Fixed };
        let (since, next_trial) = (Nanos::ZERO, Nanos::ZERO);
        Self { phase, since, packets: 0, next_trial, wait: REPEATED, was_long: false }
    }

    /// Call it regularly, with the number of packets so far. Returns a change that is due.
    #[inline]
    pub(crate) fn look(&mut self, now: Nanos, packets: u64, holds: bool) -> Option<Change> {
        match self.phase {
            Phase::Fixed => return None,
            Phase::Trial { .. } | Phase::Ordinary if holds => {
                self.next_trial = now + VALID;
                return self.enter(Phase::RealTime);
            }
            _ if now < self.since + PERIOD => return None,
            _ => {}
        }
        self.decide(now, packets, holds)
    }

    #[inline(never)]
    fn decide(&mut self, now: Nanos, packets: u64, holds: bool) -> Option<Change> {
        let passed = packets.saturating_sub(self.packets);
        let length = now.saturating_sub(self.since);
        let rate = passed * 1_000_000_000 / length.0.max(1);
        (self.since, self.packets) = (now, packets);
        // A single long period shows that the cluster or the host stood still, not which class is
        // better.
        let was_long = std::mem::replace(&mut self.was_long, length > PERIOD + PERIOD);
        if self.was_long && !was_long {
            return None;
        }
        match self.phase {
            Phase::RealTime if rate >= BUSY && !holds && now >= self.next_trial => {
                self.enter(Phase::Trial { before: rate, periods: 0, sum: 0 })
            }
            Phase::Trial { before, .. } if rate < before - before / 4 => self.fail(now),
            Phase::Trial { before, periods, sum } if periods + 1 < TRIAL => {
                self.enter(Phase::Trial { before, periods: periods + 1, sum: sum + rate })
            }
            // A change has to be worth it.
            Phase::Trial { before, sum, .. } if (sum + rate) / TRIAL > before + before / 20 => {
                (self.next_trial, self.wait) = (now + VALID, REPEATED);
                self.enter(Phase::Ordinary)
            }
            Phase::Trial { .. } => self.fail(now),
            Phase::Ordinary if rate < BUSY || now >= self.next_trial => self.enter(Phase::RealTime),
            _ => None,
        }
    }

    fn fail(&mut self, now: Nanos) -> Option<Change> {
        self.next_trial = now + self.wait;
        self.wait = VALID.min(self.wait + self.wait);
        self.enter(Phase::RealTime)
    }

    fn enter(&mut self, phase: Phase) -> Option<Change> {
        let former = std::mem::replace(&mut self.phase, phase);
        match (former, phase) {
            (Phase::RealTime, _) => Some(Change::ToOrdinary),
            (_, Phase::RealTime) => Some(Change::ToRealTime),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs for some periods. Each has as many packets as `rate` returns for its class, which is
    /// true for real-time. Returns the share of periods in ordinary scheduling, in percent.
    fn ordinary(rate: impl Fn(bool) -> u64, holds: bool) -> u64 {
        let mut priority = Priority::new(true);
        let (mut now, mut packets, mut real_time, mut ordinary) = (Nanos::ZERO, 0, true, 0);
        for _ in 0..1_000 {
            now = now + PERIOD;
            packets += rate(real_time) / 50;
            match priority.look(now, packets, holds) {
                Some(Change::ToRealTime) => real_time = true,
                Some(Change::ToOrdinary) => real_time = false,
                None => {}
            }
            ordinary += u64::from(!real_time);
        }
        ordinary / 10
    }

    #[test]
    fn the_class_that_passes_more_packets_is_used_most_of_the_time() {
        assert!(ordinary(|real_time| if real_time { 50_000 } else { 80_000 }, false) >= 90);
        assert!(ordinary(|real_time| if real_time { 50_000 } else { 30_000 }, false) <= 3);
        assert!(ordinary(|_| 50_000, false) <= 3, "no difference is no reason");
    }

    #[test]
    fn it_is_not_tried_with_few_packets_or_while_some_are_held() {
        assert_eq!(ordinary(|_| BUSY - 50, false), 0);
        assert_eq!(ordinary(|real_time| if real_time { 50_000 } else { 80_000 }, true), 0);
        let mut fixed = Priority::new(false);
        assert_eq!(fixed.look(Nanos::from_secs(9), 1_000_000, false), None);
    }

    #[test]
    fn one_standstill_changes_nothing_and_a_second_one_ends_ordinary_scheduling() {
        let (mut priority, mut now, mut packets) = (Priority::new(true), Nanos::ZERO, 0);
        let mut after = |length, more| {
            (now, packets) = (now + length, packets + more);
            priority.look(now, packets, false)
        };
        let standstill = Nanos::from_millis(100);
        assert_eq!(after(PERIOD, 1_000), Some(Change::ToOrdinary));
        for _ in 0..=TRIAL {
            assert_eq!([after(standstill, 0), after(PERIOD, 2_000)], [None; 2]);
        }
        assert_eq!([after(standstill, 0), after(standstill, 0)], [None, Some(Change::ToRealTime)]);
    }
}
