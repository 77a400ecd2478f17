//! Settings of the C library's allocator (`mallopt(3)`).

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

/// Lets the calling thread allocate 24 MiB more without changing the address space. The pages take
/// no memory until they are used.
///
/// glibc grows a thread's heap page by page with `mprotect`, which waits for the lock of the
/// address space. An ordinary thread may hold that lock while it has no CPU: on a busy host for
/// seconds. A heap that has been large once stays accessible.
pub fn reserve_for_this_thread() {
    // Larger blocks would get mappings of their own.
    let blocks: Vec<Vec<u8>> = (0..256).map(|_| Vec::with_capacity(96 << 10)).collect();
    std::hint::black_box(blocks);
}

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    /// The number of accessible bytes after an address.
    fn accessible_after(address: usize) -> usize {
        let maps = std::fs::read_to_string("/proc/self/maps").expect("a process has mappings");
        let ranges = maps.lines().filter_map(|line| line.split(' ').next()?.split_once('-'));
        let number = |hex| usize::from_str_radix(hex, 16).expect("an address");
        let mut ends = ranges.map(|(start, end)| (number(start), number(end)));
        ends.find(|(start, end)| (*start..*end).contains(&address)).expect("mapped").1 - address
    }

    #[test]
    fn a_reserved_heap_need_not_grow() {
        let thread = std::thread::spawn(|| {
            super::reserve_for_this_thread();
            accessible_after(vec![1_u8; 64 << 10].as_ptr().addr())
        });
        assert!(thread.join().expect("it ends") > 16 << 20);
    }
}
