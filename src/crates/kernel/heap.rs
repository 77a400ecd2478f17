//! A setting of the C library's allocator (`mallopt(3)`).

#![expect(unsafe_code, reason = "a call of the C library")]

/// Gives each large buffer a mapping of its own, so that only the pages in use take memory.
///
/// By default glibc stops doing so once such a buffer was freed, and writes to all pages of one
/// that it uses again.
pub fn map_large_buffers() {
    // SAFETY: it takes two numbers, and locks what it changes.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 4 << 20);
        // Without this, smaller buffers would be given back and fetched again all the time.
        libc::mallopt(libc::M_TRIM_THRESHOLD, 8 << 20);
    }
}
