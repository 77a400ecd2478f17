//! Converts the times of copies to the monotonic clock. The kernel stamps them with the wall clock,
//! which may be stepped while they wait in the ring. Pure.

use raftq_common::time::Nanos;
use raftq_kernel::packets::tap::LATEST;

/// How long copies from before a step are expected after it was noticed.
const EXPECTED: Nanos = Nanos::from_secs(1);

/// The difference between the two clocks, now and before the last step.
#[derive(Clone, Copy, Debug)]
pub struct WallClock {
    now: Nanos,
    since_1970: Nanos,
    /// The difference before a recent step, and when that was noticed.
    former: Option<(Nanos, Nanos)>,
}

impl WallClock {
    /// At `now`, the wall clock is `since_1970` ahead of the monotonic clock.
    #[must_use]
    pub const fn new(now: Nanos, since_1970: Nanos) -> Self {
        Self { now, since_1970, former: None }
    }

    /// The same at a later time.
    pub fn update(&mut self, now: Nanos, since_1970: Nanos) {
        // Smaller steps delay copies no longer than the kernel does.
        if since_1970.0.abs_diff(self.since_1970.0) > LATEST.0 {
            self.former = Some((self.since_1970, now));
        } else {
            self.former.take_if(|(_, noticed)| self.now > *noticed + EXPECTED);
        }
        (self.now, self.since_1970) = (now, since_1970);
    }

    /// When a copy with this stamp arrived; `present` reads the monotonic clock. A stamp that fits
    /// no known difference counts as due, so that no copy is ever waited for.
    #[must_use]
    pub fn arrival(&self, stamp: Nanos, present: impl FnOnce() -> Nanos) -> Nanos {
        let mut at = stamp.saturating_sub(self.since_1970);
        if let Some((former, _)) = self.former {
            let before = stamp.saturating_sub(former);
            if before.0.abs_diff(self.now.0) < at.0.abs_diff(self.now.0) {
                at = before;
            }
        }
        let is_future = at > self.now + LATEST && at > present() + LATEST;
        if is_future { self.now.saturating_sub(LATEST) } else { at }
    }
}
