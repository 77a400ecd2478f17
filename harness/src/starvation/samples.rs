//! Measurements of starvation over time. This module does no I/O, so that recorded samples can be
//! evaluated again.

use super::sources::Reading;
use crate::number::{to_u16, to_u32};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The number of threads that sleep and measure how late they wake up.
pub(super) const WATCHERS: usize = 2;

/// In the place of such a thread: that of any node which has waited longest.
pub(super) const NODES: usize = WATCHERS;

/// The resolution in time.
const SLOT: Duration = Duration::from_millis(20);

/// The most slots that are stored: two days.
const SLOTS_MAX: usize = 8_640_000;

/// A thread that waits at most one time slice of another process is not counted as late, since this
/// is normal on a busy host. Such waits during one write add up to less than the shortest limit.
const SLICE: Duration = Duration::from_millis(4);

/// Starvation is reported from this share of the time.
const NOTABLE: f64 = 0.1;

/// One slot. It takes only twelve bytes, because a run may take days.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Slot {
    /// For how much of the slot each thread was late, in microseconds.
    late_us: [u16; NODES + 1],
    /// The highest total delay of a thread that was late in this slot, in milliseconds.
    latest_ms: u32,
}

/// How short of CPU time the host was, since the start of the measurement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoadHistory {
    /// When the measurement started, on the monotonic clock.
    start: Duration,
    /// The start of the run's clock. Times in nanoseconds count from it.
    epoch: Duration,
    slots: Vec<Slot>,
    readings: Vec<(Duration, Reading)>,
    /// Whether CPU pressure counts as starvation.
    pub(super) counts_pressure: bool,
}

/// How short of CPU time the host was in a period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Starved {
    /// The length of the period, in nanoseconds.
    pub of_ns: u64,
    /// For how much of the period threads that were ready to run waited for a CPU, in
    /// nanoseconds.
    pub starved_ns: u64,
    /// The longest delay of a thread that should have woken up, in nanoseconds.
    pub latest_ns: u64,
    /// Pressure stall information: how long any thread of the host, or of raftq's control group,
    /// waited for a CPU, in nanoseconds. None if the kernel does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pressure_ns: Option<u64>,
    /// The time that the hypervisor took away, over all CPUs, in nanoseconds.
    pub stolen_ns: u64,
}

impl LoadHistory {
    /// Creates an empty measurement.
    #[must_use]
    pub fn starting_at(start: Duration) -> Self {
        Self { start, ..Self::default() }
    }

    /// Sets the start of the run's clock.
    #[must_use]
    pub fn counted_from(self, epoch: Duration) -> Self {
        Self { epoch, ..self }
    }

    /// Records that a thread should have woken up at `due`, and did at `woken`.
    pub fn woken(&mut self, watcher: usize, due: Duration, woken: Duration) {
        let late = woken.saturating_sub(due);
        if late <= SLICE {
            return;
        }
        let (first, last) = (self.slot(due), self.slot(woken).min(SLOTS_MAX - 1));
        if self.slots.len() <= last {
            self.slots.resize(last + 1, Slot::default());
        }
        for i in first..=last {
            let begin = self.start + SLOT * to_u32(i);
            let within = woken.min(begin + SLOT).saturating_sub(due.max(begin));
            let slot = &mut self.slots[i];
            let sum = &mut slot.late_us[watcher];
            *sum = sum.saturating_add(to_u16(within.as_micros())).min(to_u16(SLOT.as_micros()));
            slot.latest_ms = slot.latest_ms.max(to_u32(late.as_millis()));
        }
    }

    /// Records the kernel's counters.
    pub(super) fn read(&mut self, at: Duration, reading: Reading) {
        if self.readings.len() < SLOTS_MAX / 10 {
            self.readings.push((at, reading));
        }
    }

    /// Whether the kernel's counters were read at least once.
    #[cfg(test)]
    pub(super) fn has_readings(&self) -> bool {
        !self.readings.is_empty()
    }

    /// How short of CPU time the host was between two times of the run's clock, in
    /// nanoseconds.
    #[must_use]
    pub fn within(&self, from: u64, to: u64) -> Starved {
        let at = |ns| self.epoch + Duration::from_nanos(ns);
        self.between(at(from), at(to))
    }

    /// The same between two times of the monotonic clock.
    pub(super) fn between(&self, from: Duration, to: Duration) -> Starved {
        let of = to.saturating_sub(from);
        let end = (self.slot(to) + 1).min(self.slots.len());
        let slots = self.slots.get(self.slot(from)..end).unwrap_or_default();
        let late = |i: usize| slots.iter().map(|slot| u64::from(slot.late_us[i])).sum::<u64>();
        let late = (0..=NODES).map(late).max().map_or(Duration::ZERO, Duration::from_micros);
        let latest = slots.iter().map(|slot| slot.latest_ms).max().unwrap_or_default();
        let grown = |of: fn(&Reading) -> Option<Duration>| {
            let (before, after) = (self.counter(from, of)?, self.counter(to, of)?);
            Some(after.saturating_sub(before))
        };
        let pressure = grown(|r| r.host).max(grown(|r| r.group));
        let late = late.max(pressure.filter(|_| self.counts_pressure).unwrap_or_default());
        Starved {
            of_ns: nanos(of),
            starved_ns: nanos(late.min(of)),
            latest_ns: u64::from(latest) * 1_000_000,
            pressure_ns: pressure.map(|waited| nanos(waited.min(of))),
            stolen_ns: grown(|r| Some(r.stolen)).map_or(0, nanos),
        }
    }

    /// The value of a counter at a time, interpolated between two readings.
    fn counter(&self, at: Duration, of: fn(&Reading) -> Option<Duration>) -> Option<Duration> {
        let behind = self.readings.partition_point(|(read, _)| *read < at);
        let after = self.readings.get(behind).or(self.readings.last())?;
        let before = self.readings.get(behind.saturating_sub(1)).unwrap_or(after);
        let (low, high) = (of(&before.1)?, of(&after.1)?);
        let span = after.0.saturating_sub(before.0).as_secs_f64();
        let share = at.saturating_sub(before.0).as_secs_f64() / span.max(1e-9);
        Some(low + high.saturating_sub(low).mul_f64(share.clamp(0.0, 1.0)))
    }

    fn slot(&self, at: Duration) -> usize {
        let slots = at.saturating_sub(self.start).as_nanos() / SLOT.as_nanos();
        usize::try_from(slots).unwrap_or(usize::MAX - 1)
    }
}

impl Starved {
    /// Whether a cluster that took `took` for something may have exceeded `limit` only because of
    /// the host. With free CPUs it might have been in time.
    #[must_use]
    pub fn explains(&self, took: u64, limit: u64) -> bool {
        took <= limit.saturating_add(self.starved_ns)
    }

    /// Whether some thread was waiting for a CPU nearly all the time. A scheduler still wakes
    /// sleeping threads soon then, so `starved_ns` may be small.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.pressure_ns.is_some_and(|it| it > self.of_ns / 10 * 9)
            || self.starved_ns > self.of_ns / 3
    }

    /// Whether the host was starved for long enough to report it.
    #[must_use]
    pub fn is_notable(&self) -> bool {
        self.starved_ns as f64 > self.of_ns as f64 * NOTABLE
    }
}

impl fmt::Display for Starved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let s = |ns: u64| ns as f64 / 1e9;
        let (starved, of, latest) = (s(self.starved_ns), s(self.of_ns), self.latest_ns / 1_000_000);
        write!(f, "the host was starved for {starved:.1} s of these {of:.1} s: ")?;
        write!(f, "threads woke up to {latest} ms late")?;
        match self.pressure_ns {
            Some(waited) if self.of_ns > 0 => {
                write!(f, ", CPU pressure {:.0} %", 100.0 * waited as f64 / self.of_ns as f64)?;
            }
            _ => write!(f, ", this kernel reports no CPU pressure")?,
        }
        if self.stolen_ns >= 100_000_000 {
            write!(f, ", the hypervisor took {:.1} s", s(self.stolen_ns))?;
        }
        Ok(())
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
