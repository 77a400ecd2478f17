//! One direction of a TCP connection: its bytes in order, each once.
//!
//! Segments may be sent again, overlap, arrive in any order, or be 64 KB large. The first copy of a
//! byte counts: a second one is never passed on, even if it differs. If nothing is out of order, a
//! segment is passed on as the slice in which it arrived.
//!
//! Early bytes are kept after a hole, up to [`HELD_MAX`] bytes in [`PIECES_MAX`] pieces. A hole is
//! given up, and its length reported as a gap, when
//!
//! * the copy of its packet was truncated, and later bytes arrived: the receiver has the whole
//!   packet, so it will not be sent again;
//! * either limit is reached;
//! * it has been open for longer than [`TIMEOUT`], and the receiver has acknowledged it: only raftq
//!   has missed these bytes.
//!
//! A hole that is not acknowledged is the receiver's, too. It cannot use what follows either.

use crate::packet::tcp_flags::{FIN, SYN};
use crate::time::Nanos;
use raftq_common::number::to_usize;

/// Limit of bytes that are kept after holes.
pub const HELD_MAX: usize = 256 << 10;

/// Limit of pieces that are kept after holes.
pub const PIECES_MAX: usize = 64;

/// How long an acknowledged hole may stay open. Acknowledgements may be seen before their bytes.
pub const TIMEOUT: Nanos = Nanos::from_secs(3);

/// No byte of a stream can be farther from its present position: no TCP window is larger (RFC
/// 7323).
const FAR: u64 = 1 << 30;

/// A segment of this direction.
#[derive(Clone, Copy, Debug)]
pub struct Arrival<'a> {
    /// When it arrived.
    pub at: Nanos,
    /// Sequence number of its SYN, or else of its first byte.
    pub seq: u32,
    /// TCP flags.
    pub flags: u8,
    /// Its bytes, or the first of them.
    pub payload: &'a [u8],
    /// Whether that is all of its bytes.
    pub whole: bool,
}

/// What the stream passes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// The next bytes.
    Bytes {
        /// Never empty.
        bytes: &'a [u8],
        /// Whether the first of them was the first of its segment.
        starts: bool,
    },
    /// This many bytes are missing, and will not arrive.
    Gap(u64),
}

/// Bytes that arrived early.
#[derive(Clone, Copy, Debug)]
struct Held {
    /// The position of the first byte.
    at: u64,
    /// Where they begin in the store.
    from: usize,
    len: usize,
    starts: bool,
    /// Whether the copy of their segment was truncated after them.
    cut: bool,
}

impl Held {
    const fn end(&self) -> u64 {
        self.at + self.len as u64
    }
}

/// The state of one direction.
#[derive(Debug, Default)]
pub struct Stream {
    /// The position of the next byte. The low half of a position is its sequence number; 0 means
    /// that nothing was seen yet.
    next: u64,
    /// The position after the last byte seen.
    highest: u64,
    /// The position after the last byte that the receiver has acknowledged.
    acknowledged: u64,
    /// The position at which it began, if that was seen.
    first: Option<u64>,
    /// The position at which it ends, once that is known.
    last: Option<u64>,
    /// The position after a truncated copy.
    cut: Option<u64>,
    /// In the order of their positions, and without overlap.
    held: Vec<Held>,
    store: Vec<u8>,
    /// Since when the hole at `next` is open; only while something is held.
    open_since: Nanos,
}

/// Receives what the stream passes on.
type Sink<'a> = &'a mut dyn FnMut(Piece<'_>);

/// The sequence number that belongs to a position.
#[expect(clippy::cast_possible_truncation, reason = "it is the lower half")]
const fn sequence(position: u64) -> u32 {
    position as u32
}

impl Stream {
    /// Whether a segment of it was seen.
    #[must_use]
    pub const fn is_placed(&self) -> bool {
        self.next != 0
    }

    /// The sequence number of its SYN, if that was seen.
    #[must_use]
    pub fn syn(&self) -> Option<u32> {
        self.first.map(|first| sequence(first).wrapping_sub(1))
    }

    /// Whether no byte of it was seen yet.
    #[must_use]
    pub fn is_untouched(&self) -> bool {
        !self.is_placed() || self.first == Some(self.highest)
    }

    /// Whether all of its bytes up to its FIN were passed on, or given up.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.last.is_some_and(|last| self.next >= last)
    }

    /// Whether a segment with this sequence number could end the stream: it is between what was
    /// passed on and what was seen, including a FIN.
    #[must_use]
    pub fn could_end_at(&self, seq: u32) -> bool {
        !self.is_placed() || (self.next..=self.highest + 1).contains(&self.position(seq))
    }

    /// Takes an acknowledgement number of the receiver. Returns whether bytes wait after a hole.
    pub fn acknowledge(&mut self, ack: u32) -> bool {
        if self.is_placed() {
            self.acknowledged = self.acknowledged.max(self.position(ack));
        }
        !self.held.is_empty()
    }

    /// Whether the receiver has the next byte, which raftq has not seen.
    const fn has_missed(&self) -> bool {
        self.acknowledged > self.next
    }

    /// The bytes after a hole that only raftq has, and one for the rest of a truncated copy, whose
    /// length is unknown.
    pub(super) fn waiting(&self) -> u64 {
        let usable = if self.has_missed() { &self.held[..] } else { &[] };
        let held: usize = usable.iter().map(|held| held.len).sum();
        held as u64 + u64::from(self.cut == Some(self.next))
    }

    /// How far the bytes of a segment reach beyond all that were taken.
    pub(super) fn beyond(&self, arrival: &Arrival<'_>) -> u64 {
        let len = arrival.payload.len() as u64;
        if len == 0 || !self.is_placed() {
            return len;
        }
        (self.position(arrival.seq) + len).saturating_sub(self.highest)
    }

    /// Bytes of memory that it uses.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.store.capacity() + self.held.capacity() * size_of::<Held>()
    }

    /// Forgets held bytes and frees their memory. The hole before them becomes larger.
    pub fn release(&mut self) {
        self.held = Vec::new();
        self.store = Vec::new();
    }

    /// Takes a segment, and passes on what is in order now.
    pub fn take(&mut self, arrival: &Arrival<'_>, sink: Sink<'_>) {
        let Arrival { at, seq, flags, payload, whole } = *arrival;
        let seq = if flags & SYN == 0 { seq } else { seq.wrapping_add(1) };
        if !self.is_placed() {
            if flags & (SYN | FIN) == 0 && payload.is_empty() {
                return;
            }
            self.place(seq);
            self.first = (flags & SYN != 0).then_some(self.next);
        }
        let mut start = self.position(seq);
        if start.abs_diff(self.next) > FAR {
            // The RST that refuses a repeated SYN has the number 0.
            if payload.is_empty() && flags & FIN == 0 {
                return;
            }
            // Too many bytes were missed to know whether this is earlier or later: continues here.
            self.release();
            sink(Piece::Gap(u64::from(seq.wrapping_sub(sequence(self.next)))));
            self.place(seq);
            start = self.next;
        }
        let end = start + payload.len() as u64;
        self.highest = self.highest.max(end);
        if flags & FIN != 0 && whole {
            self.last = Some(end);
        }
        // A bare acknowledgement shows how far its sender is, but fills no hole.
        if end > self.next || end == self.next && !whole || self.cut == Some(self.next) {
            self.place_bytes(at, start, payload, whole, sink);
        }
        if self.has_missed() && at.saturating_sub(self.open_since) > TIMEOUT {
            self.give_up(at, sink);
        }
    }

    fn place(&mut self, seq: u32) {
        self.next = (1 << 32) | u64::from(seq);
        (self.highest, self.acknowledged) = (self.next, self.next);
        (self.first, self.last, self.cut) = (None, None, None);
    }

    /// The position with this sequence number that is nearest to the next byte.
    fn position(&self, seq: u32) -> u64 {
        let ahead = seq.wrapping_sub(sequence(self.next)).cast_signed();
        self.next.wrapping_add_signed(i64::from(ahead))
    }

    fn place_bytes(&mut self, at: Nanos, start: u64, bytes: &[u8], whole: bool, sink: Sink<'_>) {
        let end = start + bytes.len() as u64;
        let mut early = Held { at: start, from: 0, len: bytes.len(), starts: true, cut: !whole };
        while early.at > self.next && self.cut != Some(self.next) {
            if bytes.is_empty() || self.keep(at, early, bytes) {
                return;
            }
            // No room. Held bytes are after the same hole, or before this segment.
            if self.held.first().is_none_or(|held| held.at > early.at) {
                break;
            }
            self.give_up(at, sink);
        }
        if early.at > self.next {
            sink(Piece::Gap(early.at - self.next));
            self.next = early.at;
        }
        // From here on its first byte is in order, or was passed on already.
        while self.next < end {
            early.starts &= early.at == self.next;
            let until = self.held.first().map_or(end, |held| held.at.min(end));
            if until > self.next {
                let slice = &bytes[to_usize(self.next - start)..to_usize(until - start)];
                sink(Piece::Bytes { bytes: slice, starts: early.starts });
                self.next = until;
            }
            self.hand_on(at, end, sink);
        }
        if self.next == end && !whole {
            self.cut = Some(end);
            self.hand_on(at, end, sink);
        }
    }

    /// Keeps the bytes of a segment that are not held yet; `false` if there is no room.
    fn keep(&mut self, now: Nanos, new: Held, bytes: &[u8]) -> bool {
        let total: usize = self.held.iter().map(|held| held.len).sum();
        // Held pieces may split a new one, but not into more pieces than it has bytes.
        if total + bytes.len() > HELD_MAX || self.held.len() >= PIECES_MAX {
            return false;
        }
        if self.held.is_empty() {
            self.store.clear();
            self.open_since = now;
        } else if self.store.len() + bytes.len() > HELD_MAX {
            self.pack();
        }
        let (mut at, mut i) = (new.at, 0);
        while at < new.end() {
            let next = self.held.get(i).map_or(u64::MAX, |held| held.at);
            if at < next {
                if self.held.len() >= PIECES_MAX {
                    return true; // The rest is a hole that a retransmission may fill.
                }
                let until = next.min(new.end());
                let slice = &bytes[to_usize(at - new.at)..to_usize(until - new.at)];
                let piece = Held {
                    at,
                    from: self.store.len(),
                    len: slice.len(),
                    starts: at == new.at,
                    cut: false,
                };
                self.store.extend_from_slice(slice);
                self.held.insert(i, piece);
                at = until;
            } else {
                at = at.max(self.held[i].end());
            }
            i += 1;
        }
        // Its end may have arrived with another segment.
        for held in self.held.iter_mut().filter(|held| held.end() == new.end()) {
            held.cut |= new.cut;
        }
        true
    }

    /// Removes unused space from the store.
    fn pack(&mut self) {
        let mut filled = 0;
        let mut behind = 0;
        while let Some(held) =
            self.held.iter_mut().filter(|held| held.from >= behind).min_by_key(|held| held.from)
        {
            behind = held.from + held.len;
            self.store.copy_within(held.from..behind, filled);
            held.from = filled;
            filled += held.len;
        }
        self.store.truncate(filled);
    }

    /// Passes on held bytes that are in order now; bytes before `at_hand` will follow at once.
    fn hand_on(&mut self, now: Nanos, at_hand: u64, sink: Sink<'_>) {
        let mut done = 0;
        while let Some(held) = self.held.get(done) {
            if held.at > self.next {
                if self.cut != Some(self.next) || self.next < at_hand {
                    break;
                }
                sink(Piece::Gap(held.at - self.next));
                self.next = held.at;
            }
            // None begins before `next`: overlapping bytes were left out when it was kept.
            let bytes = &self.store[held.from..held.from + held.len];
            sink(Piece::Bytes { bytes, starts: held.starts });
            self.next = held.end();
            if held.cut {
                self.cut = Some(self.next);
            }
            done += 1;
        }
        if done > 0 {
            self.held.drain(..done);
            self.open_since = now;
        }
    }

    /// Continues after the first hole.
    fn give_up(&mut self, now: Nanos, sink: Sink<'_>) {
        if let Some(held) = self.held.first() {
            sink(Piece::Gap(held.at - self.next));
            self.next = held.at;
            self.hand_on(now, self.next, sink);
        }
    }
}
