//! Draws that depend on the one before: one method for loss, duplicates, corruption, reordering and
//! delays.
//!
//! With probability rho the last value is used again, otherwise a new one is drawn. So each single
//! value is as evenly distributed as without a correlation. Everything calculated from it keeps its
//! exact distribution and rate, and the autocorrelation at lag k is rho^k for any distribution.
//!
//! netem blends instead, `new * (1 - rho) + last * rho`, which moves all values towards the middle
//! and so changes the rate. Packets lost in %, of 2,000,000 each:
//!
//! | asked for | 25 % correlation | 50 % | 75 % | here, any |
//! |---:|---:|---:|---:|---:|
//! | 1 % | 0.0002 | 0 | 0 | 1 |
//! | 10 % | 1.7 | 0.11 | 0 | 10 |
//! | 30 % | 23 | 13 | 3.2 | 30 |
//! | 50 % | 50 | 50 | 50 | 50 |
//!
//! This is no model of bursts: with few losses and a small rho, a burst is rarely longer than two.
//! `loss.rs` has models whose bursts are parameters.

use super::Draw;

/// Set in every value, so that a `memory` with a value is never 0.
const DRAWN: u64 = 1;

/// Returns 64 bits, the lowest of them always set. With probability `rho / 2^32` they are those of
/// the previous call with the same `memory`, which is 0 before the first call. Uses two draws:
/// `draw` for the value, and the next one for whether the last value is used again.
#[must_use]
pub fn correlated(draw: Draw, seed: u64, rho: u64, memory: &mut u64) -> u64 {
    let again = *memory != 0 && rho > 0 && draw.and(1).happens(seed, rho);
    if !again {
        *memory = draw.bits(seed) | DRAWN;
    }
    *memory
}
