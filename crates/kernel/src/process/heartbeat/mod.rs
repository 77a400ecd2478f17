//! A heartbeat that another process can watch: one page of shared memory.
//!
//! The verdict loop writes the time into it. The guardian process reads it, and removes the rules
//! if it is too old. Both use only atomics, so neither side can ever wait for the other.
//! `stall.rs` explains why the loop has stopped, and `priority.rs` raises priorities.

pub mod priority;
mod schedstat;
mod stall;

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use raftq_common::clock;
use raftq_core::time::Nanos;
use stall::Pulse;
use std::io;
use std::num::NonZeroUsize;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

const PAGE: u16 = 4096;

/// What the guardian may expect of the loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum Phase {
    /// The rules are not installed, or were removed on purpose: no heartbeat is expected.
    Detached = 0,
    /// The rules are installed: the loop must beat.
    Attached = 1,
    /// The guardian has removed the rules.
    TakenAway = 2,
    /// raftq has cleaned up; the guardian may exit.
    Finished = 3,
}

#[repr(C)]
struct Page {
    beat: AtomicU64,
    phase: AtomicU32,
}

/// The shared page.
#[derive(Debug)]
pub struct Heartbeat {
    fd: OwnedFd,
    page: NonNull<Page>,
    /// When the loop last went to sleep.
    sleeps: AtomicU64,
    pulse: Mutex<Pulse>,
}

#[expect(unsafe_code, reason = "a shared page is raw memory")]
// SAFETY: the page contains only atomics and stays mapped as long as self lives.
unsafe impl Send for Heartbeat {}
#[expect(unsafe_code, reason = "a shared page is raw memory")]
// SAFETY: as above; every access is atomic.
unsafe impl Sync for Heartbeat {}

impl Heartbeat {
    /// A new page; its descriptor is closed on exec unless it is passed on on purpose.
    pub fn new() -> io::Result<Self> {
        let fd = memfd_create("raftq-heart", MFdFlags::MFD_CLOEXEC)?;
        nix::unistd::ftruncate(&fd, PAGE.into())?;
        Self::open(fd)
    }

    /// The page behind a descriptor that was passed on.
    #[expect(unsafe_code, reason = "maps shared memory")]
    pub fn open(fd: OwnedFd) -> io::Result<Self> {
        let len = NonZeroUsize::new(PAGE.into()).unwrap_or(NonZeroUsize::MIN);
        let prot = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        if nix::sys::stat::fstat(&fd)?.st_size < i64::from(PAGE) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "that is no heartbeat page"));
        }
        // SAFETY: a fresh mapping of a file that is at least a page long; zeroes, and any
        // other bytes, are valid for its atomics.
        let page = unsafe { mmap(None, len, prot, MapFlags::MAP_SHARED, &fd, 0) }?;
        Ok(Self { fd, page: page.cast(), sleeps: AtomicU64::new(0), pulse: Mutex::default() })
    }

    /// Makes the calling thread the one that is watched: it runs the verdict loop.
    pub fn belongs_here(&self) {
        *self.pulse() = Pulse::of_this_thread(clock::now_ns());
    }

    /// Records that the loop goes to sleep, for a tenth of a second at most.
    #[inline]
    pub fn sleeps(&self, now: Nanos) {
        self.sleeps.store(now.0, Ordering::Relaxed);
    }

    /// Records that the loop runs well, and how long it `slept` before. The loop calls this ten
    /// times a second, so that a standstill can be explained. Neither waits nor allocates.
    pub fn is_well(&self, now: Nanos, slept: Nanos) {
        if let Ok(mut pulse) = self.pulse.try_lock() {
            pulse.beat(now, slept);
        }
    }

    /// Why the loop has not beaten: a sentence for the user, with figures.
    #[must_use]
    pub fn why(&self) -> String {
        let (now, sleeps) = (clock::now_ns(), Nanos(self.sleeps.load(Ordering::Relaxed)));
        let sleeps = Some(sleeps).filter(|since| *since >= self.last_beat());
        self.pulse().why(now, sleeps.map_or(Nanos::ZERO, |since| now.saturating_sub(since)))
    }

    /// Gives the loop the highest priority for good if it is ready to run and gets no CPU.
    /// Used at the end, when packets wait for what the loop still has to do.
    pub fn hasten(&self) {
        self.pulse().hasten(clock::now_ns());
    }

    fn pulse(&self) -> MutexGuard<'_, Pulse> {
        self.pulse.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the loop runs, at `now`.
    #[inline]
    pub fn beat(&self, now: Nanos) {
        self.page().beat.store(now.0, Ordering::Relaxed);
    }

    /// The time of the last beat.
    #[must_use]
    pub fn last_beat(&self) -> Nanos {
        Nanos(self.page().beat.load(Ordering::Relaxed))
    }

    /// The current phase.
    #[must_use]
    pub fn phase(&self) -> Phase {
        match self.page().phase.load(Ordering::Acquire) {
            1 => Phase::Attached,
            2 => Phase::TakenAway,
            3 => Phase::Finished,
            _ => Phase::Detached,
        }
    }

    /// Changes the phase from `from` to `to`; returns `false` if it was another. raftq and the
    /// guardian decide by this which of them removes the rules, so that only one does.
    pub fn change(&self, from: Phase, to: Phase) -> bool {
        let phase = &self.page().phase;
        phase.compare_exchange(from as u32, to as u32, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    #[expect(unsafe_code, reason = "a shared page is raw memory")]
    fn page(&self) -> &Page {
        // SAFETY: mapped, aligned to a page, and all its contents are atomics.
        unsafe { self.page.as_ref() }
    }
}

impl AsFd for Heartbeat {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

impl Drop for Heartbeat {
    #[expect(unsafe_code, reason = "unmaps shared memory")]
    fn drop(&mut self) {
        // SAFETY: the mapping was made by open() with this length and is not used again.
        let result = unsafe { munmap(self.page.cast(), PAGE.into()) };
        debug_assert_eq!(result, Ok(()), "a page that was mapped can be unmapped");
    }
}
