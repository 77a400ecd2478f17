//! The only place where the time is read.

use std::time::{Instant, SystemTime};

/// The current time of a monotonic clock.
#[expect(clippy::disallowed_methods, reason = "the node's one clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// The time of day. Only a deliberate bug relies on it.
#[expect(clippy::disallowed_methods, reason = "the bug is to use this clock")]
pub(crate) fn day() -> SystemTime {
    SystemTime::now()
}
