//! Brings together packets that were judged, and copies of all packets, for a capture of everything
//! while only some packets are queued.
//!
//! A judged packet has a copy as well, which is left out. Copies are read some 40 ms after their
//! packets arrived, so everything waits a little before it is written, in order of time.

use super::Record;
use super::pcap::{FRAME, KEPT_MAX};
use raftq_common::time::Nanos;
use raftq_core::packet::PacketView;
use rustc_hash::{FxHashMap, FxHasher};
use std::collections::VecDeque;
use std::hash::{Hash as _, Hasher as _};

/// How long records wait for earlier ones from the other side.
const WAIT: Nanos = Nanos::from_millis(200);

/// How long a judged packet is remembered, if its copy does not come.
const REMEMBERED: Nanos = Nanos::from_secs(2);

/// A record, with its bytes if it has any.
type Recorded = (Record, Option<Vec<u8>>);

/// Identifies a packet among those of the last seconds: the same for its copy, although the kernel
/// fills in checksums in between. Never 0.
pub(super) fn fingerprint(view: &PacketView, bytes: &[u8]) -> u64 {
    let mut hasher = FxHasher::default();
    (view.src, view.dst, view.proto, view.seq, view.ack, view.flags, view.len).hash(&mut hasher);
    // The identification of IPv4, and the beginning of the data.
    let data = bytes.get(usize::from(view.header_len)..).unwrap_or_default();
    (bytes.get(4..6), &data[..data.len().min(16)]).hash(&mut hasher);
    hasher.finish().max(1)
}

fn memory(bytes: Option<&Vec<u8>>) -> usize {
    bytes.map_or(0, Vec::len) + FRAME
}

/// Records from both sides that wait.
#[derive(Default)]
pub(super) struct Merge {
    judged: VecDeque<Recorded>,
    copies: VecDeque<Recorded>,
    /// Judged packets whose copies were not left out yet: how many, and the time of the last.
    known: FxHashMap<u64, (u32, Nanos)>,
    forgotten: Nanos,
    /// Memory of all that waits.
    kept: usize,
}

impl Merge {
    /// Takes a record of the verdict loop.
    pub(super) fn judged(&mut self, record: Record, bytes: Option<Vec<u8>>) {
        if record.fingerprint != 0 {
            let known = self.known.entry(record.fingerprint).or_default();
            *known = (known.0 + 1, record.at);
        }
        self.kept += memory(bytes.as_ref());
        self.judged.push_back((record, bytes));
    }

    /// Takes a copy.
    pub(super) fn copied(&mut self, record: Record, bytes: Option<Vec<u8>>) {
        self.kept += memory(bytes.as_ref());
        self.copies.push_back((record, bytes));
    }

    /// Whether so much waits that no more is to be added.
    pub(super) fn is_full(&self) -> bool {
        self.kept > KEPT_MAX
    }

    /// The next record to write; `None` if it has to wait. Without `now` nothing waits any more.
    pub(super) fn next(&mut self, now: Option<Nanos>) -> Option<Recorded> {
        loop {
            let at = |side: &VecDeque<Recorded>| side.front().map(|(record, _)| record.at);
            let (judged, copied) = (at(&self.judged), at(&self.copies));
            let is_copy = judged.is_none_or(|judged| copied.is_some_and(|copied| copied < judged));
            let first = if is_copy { copied } else { judged }?;
            if now.is_some_and(|now| first + WAIT > now) && !self.is_full() {
                return None;
            }
            let side = if is_copy { &mut self.copies } else { &mut self.judged };
            let (record, bytes) = side.pop_front()?;
            self.kept -= memory(bytes.as_ref());
            if !is_copy || !self.was_judged(&record) {
                return Some((record, bytes));
            }
        }
    }

    /// Whether a copy is that of a judged packet, which is then forgotten.
    fn was_judged(&mut self, copy: &Record) -> bool {
        if copy.at > self.forgotten + REMEMBERED {
            self.forgotten = copy.at;
            self.known.retain(|_, (_, last)| *last + REMEMBERED > copy.at);
        }
        let Some((count, _)) = self.known.get_mut(&copy.fingerprint) else { return false };
        *count -= 1;
        if *count == 0 {
            self.known.remove(&copy.fingerprint);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Fate, Tracer};
    use super::*;
    use raftq_core::engine::Token;

    fn record(ms: u64, fingerprint: u64) -> Record {
        let token = Token { queue: 0, id: 0 };
        Record {
            fingerprint,
            ..Tracer::record_of(0, Nanos::from_millis(ms), token, Fate::Accepted)
        }
    }

    fn times(merge: &mut Merge, now: Option<u64>) -> Vec<u64> {
        let next = || merge.next(now.map(Nanos::from_millis));
        std::iter::from_fn(next).map(|(record, _)| record.at.0 / 1_000_000).collect()
    }

    #[test]
    fn each_packet_is_there_once_in_order_of_time() {
        let mut merge = Merge::default();
        merge.judged(record(3, 7), None);
        merge.judged(record(9, 8), None);
        for (ms, fingerprint) in [(1, 5), (2, 7), (4, 7), (8, 8), (10, 5)] {
            merge.copied(record(ms, fingerprint), None);
        }
        assert_eq!(times(&mut merge, Some(200)), [] as [u64; 0]);
        assert_eq!(times(&mut merge, Some(204)), [1, 3, 4], "that of 2 ms is the one judged at 3");
        assert_eq!(times(&mut merge, None), [9, 10]);
    }
}
