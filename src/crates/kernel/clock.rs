//! The only clock: `CLOCK_MONOTONIC`, read in this layer and passed to the others. Also the date.

use nix::time::{ClockId, clock_gettime};
use raftq_core::time::Nanos;

/// Nanoseconds since boot, not counting suspend.
#[must_use]
pub fn now() -> Nanos {
    Nanos(raftq_common::clock::now_ns())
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

/// The difference between the wall clock's time since 1970 and [`now`].
#[must_use]
pub fn since_1970() -> Nanos {
    let t = clock_gettime(ClockId::CLOCK_REALTIME).expect("CLOCK_REALTIME exists on Linux");
    let wall = t.tv_sec().cast_unsigned() * 1_000_000_000 + t.tv_nsec().cast_unsigned();
    Nanos(wall).saturating_sub(now())
}
