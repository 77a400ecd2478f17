//! The blocks of a file on its device: where they are, and writing only some of them.

#![expect(unsafe_code, reason = "system calls, and a mapping that is never touched")]

use nix::errno::Errno;
use nix::sys::mman::{MapFlags, MsFlags, ProtFlags, mmap, msync, munmap};
use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::os::fd::AsRawFd;

/// `FS_IOC_FIEMAP` of `linux/fs.h`.
const FIEMAP: libc::Ioctl = nix::request_code_readwrite!('f', 11, 32);

/// `FIEMAP_EXTENT_UNKNOWN` and `FIEMAP_EXTENT_UNWRITTEN`: the device does not have the data.
const NOT_STORED: u32 = 0x2 | 0x800;

/// `struct fiemap` of `linux/fiemap.h`, with room for one extent.
#[derive(Default)]
#[repr(C)]
struct Fiemap {
    start: u64,
    length: u64,
    flags: u32,
    found: u32,
    room: u32,
    reserved: u32,
    logical: u64,
    physical: u64,
    extent_length: u64,
    extent_reserved: [u64; 2],
    extent_flags: u32,
    extent_padding: [u32; 3],
}

/// Where the device has this byte of a file. `None` if it has a hole there, or if the block was
/// never written. Nothing is synced for this.
pub fn position(file: &File, at: u64) -> io::Result<Option<u64>> {
    let mut map = Fiemap { start: at, length: 1, room: 1, ..Fiemap::default() };
    // SAFETY: the kernel fills in a `fiemap`, and no more extents than `room` says.
    Errno::result(unsafe { libc::ioctl(file.as_raw_fd(), FIEMAP, &raw mut map) })?;
    let is_stored = map.found == 1 && map.extent_flags & NOT_STORED == 0;
    Ok(at.checked_sub(map.logical).filter(|_| is_stored).map(|offset| map.physical + offset))
}

/// `fdatasync` for a part of a file that is open for writing. Only `msync` offers that.
pub fn sync_range(file: &File, range: &Range<u64>) -> io::Result<()> {
    let start = range.start - range.start % rustix::param::page_size() as u64;
    let Some(len) = NonZeroUsize::new(range.end.saturating_sub(start) as usize) else {
        return Ok(());
    };
    // SAFETY: the kernel chooses the address, and the memory is neither read nor written.
    unsafe {
        let flags = MapFlags::MAP_SHARED;
        let address = mmap(None, len, ProtFlags::PROT_NONE, flags, file, start.cast_signed())?;
        let synced = msync(address, len.get(), MsFlags::MS_SYNC);
        Ok(munmap(address, len.get()).and(synced)?)
    }
}

/// Waits for the writes of a file that the kernel has begun. It begins no further one.
pub fn await_writes(file: &File) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE;
    // SAFETY: the call takes no memory.
    Errno::result(unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, flags) })?;
    Ok(())
}
