//! The monotonic clock, and waiting for conditions instead of fixed times. Every wait has a limit,
//! and its error names the condition.

use crate::time::Nanos;
use crate::{Error, Result, virtual_time};
use nix::poll::{PollTimeout, poll};
use nix::time::{ClockId, clock_gettime};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Set by [`interrupt_waits`] and never cleared.
static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Time since boot, the same in every process of this host.
#[must_use]
pub fn now() -> Duration {
    now_ns().into()
}

/// The same in nanoseconds.
#[must_use]
#[inline]
pub fn now_ns() -> Nanos {
    if let Some(now) = virtual_time::now() {
        return now;
    }
    let t = clock_gettime(ClockId::CLOCK_MONOTONIC).expect("CLOCK_MONOTONIC exists on Linux");
    Nanos(t.tv_sec().cast_unsigned() * 1_000_000_000 + t.tv_nsec().cast_unsigned())
}

/// The date and time in UTC, in the form that is used in names: `20261124T155012Z`.
#[must_use]
pub fn stamp() -> String {
    let t = clock_gettime(ClockId::CLOCK_REALTIME).expect("CLOCK_REALTIME exists on Linux");
    jiff::Timestamp::from_second(t.tv_sec())
        .map_or_else(|_| t.tv_sec().to_string(), |at| at.strftime("%Y%m%dT%H%M%SZ").to_string())
}

/// The UTC date and time at a moment of [`now`]'s clock, in RFC 3339 format with milliseconds.
#[must_use]
pub fn day_at(moment: Nanos) -> String {
    let then = i128::from(moment.0) + i128::from(since_1970().0);
    jiff::Timestamp::from_nanosecond(then)
        .map_or_else(|_| String::new(), |at| at.strftime("%Y-%m-%dT%H:%M:%S%.3fZ").to_string())
}

/// The time since 1970 of a date and time in the format of RFC 3339.
#[must_use]
pub fn parse_day(text: &str) -> Option<Nanos> {
    u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_nanosecond()).ok().map(Nanos)
}

/// The difference between the wall clock's time since 1970 and [`now`].
#[must_use]
pub fn since_1970() -> Nanos {
    let t = clock_gettime(ClockId::CLOCK_REALTIME).expect("CLOCK_REALTIME exists on Linux");
    let wall = t.tv_sec().cast_unsigned() * 1_000_000_000 + t.tv_nsec().cast_unsigned();
    Nanos(wall).saturating_sub(now_ns())
}

/// The time since `start`, a value of [`now`].
#[must_use]
pub fn since(start: Duration) -> Duration {
    now().saturating_sub(start)
}

/// The time at which a wait gives up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(Duration);

impl Deadline {
    /// The deadline `limit` from now.
    #[must_use]
    pub fn after(limit: Duration) -> Self {
        Self(now() + limit)
    }

    /// The remaining time; zero after the deadline.
    #[must_use]
    pub fn left(self) -> Duration {
        self.0.saturating_sub(now())
    }

    /// Whether the deadline has passed.
    #[must_use]
    pub fn passed(self) -> bool {
        self.left().is_zero()
    }

    /// The remaining time, rounded up to the milliseconds of `poll` so that a wait never ends
    /// early.
    #[must_use]
    pub fn poll_timeout(self) -> PollTimeout {
        let ms = self.left().as_micros().div_ceil(1000);
        PollTimeout::try_from(u32::try_from(ms).unwrap_or(u32::MAX)).unwrap_or(PollTimeout::MAX)
    }
}

/// Makes every [`wait_for`] of this process fail from now on, so that an interrupted program
/// returns through its guards and cleans up. The guards do not use `wait_for`, and still work.
pub fn interrupt_waits() {
    INTERRUPTED.store(true, Ordering::Relaxed);
}

/// Whether [`interrupt_waits`] was called.
#[must_use]
pub fn interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// Calls `ready` at the interval `every` until it returns a value. After `limit` it fails with an
/// error that names `what`.
pub fn wait_for<T>(
    what: &str,
    limit: Duration,
    every: Duration,
    mut ready: impl FnMut() -> Option<T>,
) -> Result<T> {
    let deadline = Deadline::after(limit);
    loop {
        if interrupted() {
            return Err(Error::interruption(format!("interrupted while waiting for {what}")));
        }
        if let Some(answer) = ready() {
            return Ok(answer);
        }
        if deadline.passed() {
            return Err(Error::new(format!("waited {limit:?} in vain for {what}")));
        }
        pause(every.min(deadline.left()));
    }
}

/// Sleeps for `duration`. Use this only for the interval of a poll or the rate of a sender, never
/// as a guess at how long something else takes.
pub fn pause(duration: Duration) {
    if virtual_time::wait(duration.into(), || false) {
        return;
    }
    let deadline = Deadline::after(duration);
    while !deadline.passed() {
        // A signal may end the poll early, so the loop checks the clock and ignores the result.
        let _ = poll(&mut [], deadline.poll_timeout());
    }
}
