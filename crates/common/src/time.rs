//! Time in nanoseconds of one monotonic clock, always passed as an argument.
//!
//! Nothing on the lower floors reads a clock. The verdict loop reads it once for each batch, after
//! the batch was received (`clock.rs`), and passes the value down. So the same packets at
//! the same times give the same verdicts, and no delayed packet leaves early.

use serde::{Deserialize, Serialize};
use std::ops::{Add, Sub};

/// A point in time, or a duration, in nanoseconds of the monotonic clock.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Nanos(pub u64);

impl Nanos {
    /// The far future: never due.
    pub const MAX: Self = Self(u64::MAX);
    /// Zero duration, and the start of the clock.
    pub const ZERO: Self = Self(0);

    /// A duration of whole milliseconds.
    #[must_use]
    pub const fn from_millis(ms: u64) -> Self {
        Self(ms.saturating_mul(1_000_000))
    }

    /// A duration of whole microseconds.
    #[must_use]
    pub const fn from_micros(us: u64) -> Self {
        Self(us.saturating_mul(1_000))
    }

    /// A duration of whole seconds.
    #[must_use]
    pub const fn from_secs(s: u64) -> Self {
        Self(s.saturating_mul(1_000_000_000))
    }

    /// The duration in seconds, for output.
    #[must_use]
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// The seconds from `start` until this time, below 0 if it is earlier.
    #[must_use]
    pub fn seconds_since(self, start: Self) -> f64 {
        self.0.wrapping_sub(start.0).cast_signed() as f64 / 1e9
    }

    /// `self - other`, or zero if `other` is later.
    #[must_use]
    pub const fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }
}

impl Add for Nanos {
    type Output = Self;
    /// Saturates: a time past the end of the clock is "never", not a wrap to the past.
    fn add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl Sub for Nanos {
    type Output = Self;
    fn sub(self, other: Self) -> Self {
        Self(self.0 - other.0)
    }
}

impl From<Nanos> for std::time::Duration {
    fn from(nanos: Nanos) -> Self {
        Self::from_nanos(nanos.0)
    }
}

impl From<std::time::Duration> for Nanos {
    /// Saturates, as everything here does.
    fn from(duration: std::time::Duration) -> Self {
        Self(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
    }
}

/// A duration, as a regular expression.
pub const DURATION_PATTERN: &str = concat!(
    r"( *[0-9]+(\.[0-9]+)? *(",
    "([nN]([aA][nN][oO])?|[uUµμ]|[mM]([iI][cC][rR][oO]|[iI][lL][lL][iI])?)?",
    "[sS]([eE][cC]([oO][nN][dD])?[sS]?)?",
    "|m|[mM][iI][nN]([uU][tT][eE])?[sS]?",
    "|[hH]([oO][uU])?([rR][sS]?)?))+ *"
);

impl schemars::JsonSchema for Nanos {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Duration".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "description": "A number and its unit: ns, us, ms, s, m (minutes) or h, such as `10s`, \
                            `1.5s` or `1m30s`. `20 ms`, `5S` and `5 minutes` work as well.",
            "type": "string",
            "pattern": format!("^{DURATION_PATTERN}$"),
        })
    }
}
