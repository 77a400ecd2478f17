//! Reports of invented runs: small ones to look at, one of the largest size, and one with hostile
//! names.

#![allow(
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    reason = "numbers of stories are small and of the sign that they need"
)]

mod stories;
mod traffic;

pub(crate) use stories::{big, holding, hostile, undecided, untraced, violated};

/// Pseudorandom numbers that are the same on every machine.
pub(crate) struct Dice(u64);

impl Dice {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(2) | 1)
    }

    /// A number below `n`.
    pub(crate) fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963);
        (self.0 >> 33) % n.max(1)
    }

    /// A number around `middle`, mostly below it, sometimes far above, as latencies are.
    pub(crate) fn latency(&mut self, middle: i64) -> i64 {
        let tail = if self.below(50) == 0 { 12 } else { 1 };
        middle / 2 + self.below(middle.unsigned_abs() * tail) as i64
    }
}

pub(crate) const MS: i64 = 1_000;
pub(crate) const S: i64 = 1_000_000;
