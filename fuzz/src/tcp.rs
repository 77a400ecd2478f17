//! Reassembly of one direction of a TCP connection.
//!
//! The bytes of every segment are computed from their sequence numbers, so that each output byte
//! shows whether it is in its place.

use raftq_common::number::to_u32;
use raftq_common::time::Nanos;
use raftq_core::wire::stream::{Arrival, HELD_MAX, PIECES_MAX, Piece, Stream};

/// The byte of a stream at this sequence number.
const fn byte_at(seq: u32) -> u8 {
    (seq.wrapping_mul(0x9e37_79b9) >> 24) as u8
}

/// Six bytes define a segment: the distance from the last sequence number, flags, a length, and the
/// time since the last segment.
pub fn tcp(data: &[u8]) {
    let mut stream = Stream::default();
    // The sequence number of the next output byte; unknown until the first segment.
    let mut position: Option<u32> = None;
    let (mut seq, mut at) = (0x7fff_ff00_u32, Nanos::ZERO);
    for chunk in data.as_chunks::<6>().0 {
        let step = i16::from_le_bytes([chunk[0], chunk[1]]);
        // Distances far outside the window are rare, but possible.
        let step = if chunk[2] & 0x80 == 0 { i32::from(step) } else { i32::from(step) << 16 };
        seq = seq.wrapping_add_signed(step);
        let (flags, whole) = (chunk[2] & 0x1f, chunk[2] & 0x40 == 0);
        let len = u32::from(chunk[3]) * 16 + u32::from(chunk[4] & 0xf);
        at = at + Nanos::from_millis(u64::from(chunk[5]) * 8);
        let first = seq.wrapping_add(u32::from(flags & 2 != 0));
        let payload: Vec<u8> = (0..len).map(|i| byte_at(first.wrapping_add(i))).collect();
        let was_placed = stream.is_placed();
        let arrival = Arrival { at, seq, flags, payload: &payload, whole };
        if chunk[4] & 0x10 != 0 {
            stream.acknowledge(seq);
        }
        if !was_placed {
            position = Some(first);
        }
        stream.take(&arrival, &mut |piece| {
            let next = position.as_mut().expect("a segment came");
            match piece {
                Piece::Gap(len) => *next = next.wrapping_add(to_u32(len)),
                Piece::Bytes { bytes, .. } => {
                    assert_ne!(bytes, b"");
                    for byte in bytes {
                        assert_eq!(*byte, byte_at(*next), "out of place at {next}");
                        *next = next.wrapping_add(1);
                    }
                }
            }
        });
        // A vector may have reserved twice the memory that it uses.
        assert!(stream.memory() <= 2 * (HELD_MAX + PIECES_MAX * 64) + 8_192);
    }
}
