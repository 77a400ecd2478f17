//! The beginning of the latest entries, so that two copies that differ can be shown.
//!
//! Checks compare only hashes. Content leaves the decoding thread only if two hashes differ, and
//! all memory is reserved at the start.

use super::format::Format;
use super::message::{Entry, Group, Position};
use raftq_common::number::to_usize;
use xxhash_rust::xxh3::xxh3_64;

/// Limits: the entries that are kept, and the bytes of each.
const ENTRIES_MAX: u64 = 4_096;
const BYTES_MAX: usize = 512;

/// Limit of the pairs that are found in a run.
pub const PAIRS_MAX: usize = 128;

/// An entry with the beginning of its content.
#[derive(Clone, Copy, Debug)]
pub struct KeptEntry {
    pub(crate) entry: Entry,
    pub(crate) format: Format,
    /// The size of the whole content.
    pub(crate) len: usize,
    group: u64,
    bytes: [u8; BYTES_MAX],
}

impl KeptEntry {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len.min(BYTES_MAX)]
    }

    const fn place(&self) -> (u64, Position) {
        (self.group, self.entry.at)
    }
}

/// The first copy of each recent entry. Nothing is kept before [`RecentEntries::reserve`].
#[derive(Debug, Default)]
pub struct RecentEntries {
    /// Each with the last hash that differed from it, or else its own.
    slots: Vec<Option<(KeptEntry, u64)>>,
    pairs: Vec<[KeptEntry; 2]>,
    taken: usize,
}

impl RecentEntries {
    /// Begins to keep entries.
    pub fn reserve(&mut self) {
        self.slots = vec![None; to_usize(ENTRIES_MAX)];
        self.pairs.reserve(PAIRS_MAX);
    }

    /// The next two copies of an entry that differ, the earlier one first.
    #[inline]
    pub fn next_pair(&mut self) -> Option<&[KeptEntry; 2]> {
        self.pairs.get(self.taken).inspect(|_| self.taken += 1)
    }

    pub(super) fn see(&mut self, group: &Group, entry: Entry, format: Format, content: &[u8]) {
        let group = xxh3_64(group.bytes());
        let place = to_usize(group.wrapping_add(entry.at.index) % ENTRIES_MAX);
        let Some(slot) = self.slots.get_mut(place) else { return };
        let keep = || {
            let (mut bytes, kept) = ([0; BYTES_MAX], content.len().min(BYTES_MAX));
            bytes[..kept].copy_from_slice(&content[..kept]);
            KeptEntry { entry, format, len: content.len(), group, bytes }
        };
        match slot {
            Some((first, last)) if first.place() == (group, entry.at) => {
                let is_new = entry != first.entry && entry.hash != *last;
                if is_new && self.pairs.len() < PAIRS_MAX {
                    *last = entry.hash;
                    self.pairs.push([*first, keep()]);
                }
            }
            _ => *slot = Some((keep(), entry.hash)),
        }
    }
}
