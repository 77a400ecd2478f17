//! Single actions on a packet: chances, bottlenecks, slots, copies, damage.
//!
//! Each reads and updates its state for this direction of the flow, or for the link.

use super::random::{self, Draw};
use crate::rules::table::{Delay, Probability, Rate, Reorder, Slot};
use crate::time::Nanos;

/// How a payload is changed; everything random is drawn already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The first byte of the payload that is changed.
    pub from: u32,
    /// The byte after the last changed one.
    pub to: u32,
    /// With `one_bit` the number of the changed bit, counted from `from`; otherwise the seed for
    /// the changes to the bytes.
    pub bits: u64,
    /// Whether a single bit is changed.
    pub one_bit: bool,
    /// Whether the checksum is updated to match.
    pub fixes_checksum: bool,
}

/// Copies of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Copies {
    /// How many.
    pub count: u8,
    /// How long after the packet.
    pub after: Nanos,
}

/// Whether an action with this chance hits. `draw` is the draw for it.
pub(super) fn hits(lot: Probability, seed: u64, draw: Draw, memory: &mut [u64]) -> bool {
    if lot.share >= 1 << 32 {
        return true;
    }
    let bits = match memory.first_mut() {
        Some(last) if lot.correlation > 0 => random::correlated(draw, seed, lot.correlation, last),
        _ => draw.bits(seed),
    };
    random::happens(bits, lot.share)
}

/// Whether a packet overtakes, as in netem: after one that did, the next `gap - 1` packets never
/// do, and each one after them may.
pub(super) fn overtakes(reorder: &Reorder, seed: u64, draw: Draw, memory: &mut [u64]) -> bool {
    let [passed, last] = memory else { return hits(reorder.lot, seed, draw, &mut []) };
    let early = *passed + 1 < u64::from(reorder.gap);
    if early || !hits(reorder.lot, seed, draw, std::slice::from_mut(last)) {
        *passed += 1;
        return false;
    }
    *passed = 0;
    true
}

/// When a packet of `bytes` bytes that would leave at `at` has passed a bottleneck; `None` if it
/// would wait longer than the limit, and is dropped. `free` is when the bottleneck becomes idle.
///
/// This is the generic cell rate algorithm: with a burst, that many bytes may pass ahead of the
/// rate.
pub(super) fn passed(
    rate: &Rate,
    at: Nanos,
    bytes: u64,
    segments: u64,
    free: &mut u64,
) -> Option<Nanos> {
    let done = Nanos((*free).max(at.0)) + rate.takes(bytes, segments);
    let ahead = Nanos((u128::from(rate.burst) * 8_000_000_000 / u128::from(rate.bits)) as u64);
    let due = at.max(done.saturating_sub(ahead));
    if due.saturating_sub(at) > rate.limit {
        return None;
    }
    *free = done.0;
    Some(due)
}

/// When a packet that would leave at `at` is delivered in slots. Packets join a slot until it
/// begins; a later one opens the next slot, one interval from then.
pub(super) fn slot(
    slot: &Slot,
    at: Nanos,
    bytes: u64,
    memory: &mut [u64],
    mut draw: impl FnMut(u64, &Delay) -> Nanos,
) -> Option<Nanos> {
    let [begins, packets, left, number] = memory else { return None };
    let full = *packets == 0 || *left < bytes.min(slot.bytes);
    if *begins <= at.0 || full {
        *number += 1;
        let from = if *begins <= at.0 { at.0 } else { *begins };
        *begins = from.saturating_add(draw(*number, &slot.every).0.max(1));
        (*packets, *left) = (u64::from(slot.packets), slot.bytes);
    }
    *packets -= 1;
    *left = left.saturating_sub(bytes);
    Some(Nanos(*begins))
}
