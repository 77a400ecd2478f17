//! Copies that were moved out of a tap's ring before they were read, to make room for a burst.

use super::Copied;
use raftq_core::time::Nanos;
use std::collections::VecDeque;

/// A queue of copies, which takes memory only while it has some.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    packets: VecDeque<Packet>,
    memory: usize,
}

/// A [`Copied`] that owns its bytes.
#[derive(Debug)]
struct Packet {
    at: Nanos,
    bytes: Box<[u8]>,
    len: u32,
    leaves: bool,
}

const fn memory_of(bytes: &[u8]) -> usize {
    size_of::<Packet>() + bytes.len()
}

impl Backlog {
    /// Appends a copy, unless all would then take more than `limit` bytes. Returns whether it did.
    pub(super) fn push(&mut self, copied: Copied<'_>, limit: usize) -> bool {
        let Copied { at, bytes, len, leaves } = copied;
        let memory = self.memory + memory_of(bytes);
        if memory > limit {
            return false;
        }
        self.memory = memory;
        self.packets.push_back(Packet { at, bytes: bytes.into(), len, leaves });
        true
    }

    pub(super) fn first(&self) -> Option<Copied<'_>> {
        let Packet { at, ref bytes, len, leaves } = *self.packets.front()?;
        Some(Copied { at, bytes, len, leaves })
    }

    /// Removes the first copy. Returns whether there was one.
    pub(super) fn pop(&mut self) -> bool {
        let Some(packet) = self.packets.pop_front() else { return false };
        self.memory -= memory_of(&packet.bytes);
        if self.packets.is_empty() {
            self.packets.shrink_to_fit();
        }
        true
    }

    pub(super) const fn memory(&self) -> usize {
        self.memory
    }
}
