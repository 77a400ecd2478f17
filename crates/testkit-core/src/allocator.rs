//! An allocator that counts calls and bytes per thread. A test binary that needs it makes
//! [`Counting`] its `#[global_allocator]`.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

pub struct Counting;

thread_local! {
    static CALLS: Cell<Option<&'static AtomicU64>> = const { Cell::new(None) };
    /// The bytes that this thread has allocated, and their maximum.
    static BYTES: Cell<[isize; 2]> = const { Cell::new([0; 2]) };
}

fn count(change: isize) {
    if let Some(calls) = CALLS.get() {
        calls.fetch_add(1, Ordering::Relaxed);
    }
    let [now, most] = BYTES.get();
    BYTES.set([now + change, most.max(now + change)]);
}

#[expect(unsafe_code, reason = "an allocator is an unsafe trait")]
// SAFETY: every call is passed on unchanged to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed());
        // SAFETY: the caller's promise.
        unsafe { System.alloc(layout) }
    }
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed());
        // SAFETY: the caller's promise.
        unsafe { System.alloc_zeroed(layout) }
    }
    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        count(-layout.size().cast_signed());
        // SAFETY: the caller's promise.
        unsafe { System.dealloc(at, layout) }
    }
}

/// A new counter of calls, which other threads can read.
pub fn counter() -> &'static AtomicU64 {
    Box::leak(Box::default())
}

/// Counts the allocations and deallocations of this thread from now on.
pub fn watch_this_thread(calls: &'static AtomicU64) {
    CALLS.set(Some(calls));
}

/// The number of allocations and deallocations of this thread while `work` runs.
pub fn calls(work: impl FnOnce()) -> u64 {
    let calls = counter();
    watch_this_thread(calls);
    work();
    calls.load(Ordering::Relaxed)
}

/// The most additional memory that this thread had allocated while `work` ran, in bytes.
pub fn most(work: impl FnOnce()) -> isize {
    let [before, _] = BYTES.get();
    BYTES.set([before, before]);
    work();
    BYTES.get()[1] - before
}
