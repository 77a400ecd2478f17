//! Memory that the kernel can write packets to without a page fault.
//!
//! Such a fault waits for the lock of the address space, which an ordinary thread may hold while it
//! has no CPU: on a busy host for a second. Private memory faults again after every fork, so
//! with every start of a node. Shared memory does not.

#![expect(unsafe_code, reason = "a mapping of its own")]

use nix::sys::mman::{MapFlags, ProtFlags, mmap_anonymous, munmap};
use std::io;
use std::num::NonZeroUsize;
use std::ptr::NonNull;

/// How much of each slot has its pages from the start: enough for a packet of the usual MTU.
const READY: usize = 2048;

/// Slots of the same size, one after the other.
pub(crate) struct PacketSlots(NonNull<[u8]>);

impl PacketSlots {
    pub(crate) fn new(slots: usize, size: usize) -> io::Result<Self> {
        let len = NonZeroUsize::new(slots * size).ok_or(io::ErrorKind::InvalidInput)?;
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: a new mapping, at an address that the kernel chooses.
        let start = unsafe { mmap_anonymous(None, len, access, MapFlags::MAP_SHARED)? };
        let mut all = NonNull::slice_from_raw_parts(start.cast::<u8>(), len.get());
        // SAFETY: it is mapped with this length, and nothing else refers to it yet.
        for slot in unsafe { all.as_mut() }.chunks_mut(size) {
            slot[..size.min(READY)].fill(0);
        }
        Ok(Self(all))
    }

    pub(crate) fn as_mut_ptr(&mut self) -> *mut u8 {
        self.0.as_ptr().cast()
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        // SAFETY: it is mapped as long as self lives. A forked child does not touch it.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for PacketSlots {
    fn drop(&mut self) {
        // SAFETY: it was mapped with this length, and nothing borrows from it any more.
        let _ = unsafe { munmap(self.0.cast(), self.0.len()) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::CommandExt as _;

    /// The minor page faults of this thread, field 10 of its `stat`.
    fn faults() -> usize {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").expect("a thread has one");
        let field = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(7));
        field.expect("a field").parse().expect("a number")
    }

    #[test]
    fn slots_are_written_without_page_faults_after_a_fork() {
        let (slots, size) = (1000, 1 << 16);
        let mut memory = PacketSlots::new(slots, size).expect("memory");
        let mut command = std::process::Command::new("true");
        // SAFETY: the child does nothing here; it only makes the library use fork.
        unsafe { command.pre_exec(|| Ok(())) }.status().expect("it runs");
        let before = faults();
        for slot in 0..slots {
            // SAFETY: the first byte of a slot.
            unsafe { memory.as_mut_ptr().add(slot * size).write(1) };
        }
        // The stack and the heap have some.
        assert!(faults() - before < slots / 10);
    }
}
