//! Stores packet bytes that are sent later: those that replace a held packet that was trimmed or
//! damaged, and copies that are not due yet. The number of places is fixed. If none is free, there
//! is no replacement and no copy.

use raftq_common::number::{to_u16, to_u32};

/// Number of places.
const PLACES: usize = 4_096;

/// Size of a place, bytes: enough for the largest packet.
const PLACE: usize = 65_536;

/// The stored bytes. A place that was never used costs address space, but no memory.
#[derive(Debug)]
pub struct StoredPackets {
    memory: Vec<u8>,
    lens: Box<[u32]>,
    free: Vec<u16>,
    /// Bytes that replace a packet at once, without being stored.
    scratch: Vec<u8>,
    written: usize,
}

impl StoredPackets {
    /// Creates the storage, with all places free.
    #[must_use]
    pub fn new() -> Self {
        Self {
            memory: vec![0; PLACES * PLACE],
            lens: vec![0; PLACES].into(),
            free: (0..to_u16(PLACES)).rev().collect(),
            scratch: vec![0; PLACE],
            written: 0,
        }
    }

    /// Stores what `write` writes and returns its place. `None` if it writes nothing or no place is
    /// free.
    pub fn put(&mut self, write: impl FnOnce(&mut [u8]) -> Option<usize>) -> Option<u16> {
        let slot = *self.free.last()?;
        let at = usize::from(slot) * PLACE;
        let len = write(&mut self.memory[at..at + PLACE])?;
        self.lens[usize::from(slot)] = to_u32(len);
        self.free.pop();
        Some(slot)
    }

    /// Writes bytes that replace a packet at once; [`StoredPackets::written`] has them until the
    /// next call. `None` if nothing is written.
    pub fn write(&mut self, write: impl FnOnce(&mut [u8]) -> Option<usize>) -> Option<()> {
        self.written = write(&mut self.scratch)?;
        Some(())
    }

    /// What was written last.
    #[must_use]
    pub fn written(&self) -> &[u8] {
        &self.scratch[..self.written]
    }

    /// The bytes in a place.
    #[must_use]
    pub fn get(&self, slot: u16) -> &[u8] {
        let at = usize::from(slot) * PLACE;
        &self.memory[at..at + self.lens[usize::from(slot)] as usize]
    }

    /// Frees a place.
    pub fn free(&mut self, slot: Option<u16>) {
        self.free.extend(slot);
    }
}

impl Default for StoredPackets {
    fn default() -> Self {
        Self::new()
    }
}
