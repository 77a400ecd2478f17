//! Keeps a body that arrives in pieces. All buffers of the process share one limit.

use crate::wire::decoder::KEPT_MAX;
use crate::wire::reader::KEPT_ALL_MAX;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The capacity of all buffers.
static USED: AtomicUsize = AtomicUsize::new(0);

/// A buffer that has grown beyond this is freed after its message.
const REUSED_MAX: usize = 128 << 10;

/// The first bytes of a body, up to [`KEPT_MAX`].
#[derive(Debug, Default)]
pub(super) struct Buffer {
    bytes: Vec<u8>,
    is_cut: bool,
}

impl Buffer {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether later bytes were left out.
    pub(super) const fn is_cut(&self) -> bool {
        self.is_cut
    }

    pub(super) fn push(&mut self, more: &[u8]) {
        let before = self.bytes.capacity();
        let limit = if USED.load(Ordering::Relaxed) < KEPT_ALL_MAX { KEPT_MAX } else { before };
        let room = if self.is_cut { 0 } else { limit.saturating_sub(self.bytes.len()) };
        self.is_cut |= more.len() > room;
        self.bytes.extend_from_slice(&more[..more.len().min(room)]);
        if self.bytes.capacity() > before {
            USED.fetch_add(self.bytes.capacity() - before, Ordering::Relaxed);
        }
    }

    pub(super) fn remove_front(&mut self, len: usize) {
        self.bytes.drain(..len);
        if self.bytes.is_empty() {
            self.clear();
        }
    }

    pub(super) fn clear(&mut self) {
        if self.bytes.capacity() > REUSED_MAX {
            *self = Self::default();
        }
        self.bytes.clear();
        self.is_cut = false;
    }
}

impl std::io::Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.push(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        USED.fetch_sub(self.bytes.capacity(), Ordering::Relaxed);
    }
}
