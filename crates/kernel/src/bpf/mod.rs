//! The system call for BPF: maps, programs, and memory that is shared with them. Everything here
//! belongs to a file descriptor, so it ends with raftq, however that ends.

pub(crate) mod code;

use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use std::io;
use std::num::NonZeroUsize;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::ptr::NonNull;
use std::sync::atomic::AtomicU64;

const MAP_CREATE: u64 = 0;
const MAP_LOOKUP: u64 = 1;
const MAP_UPDATE: u64 = 2;
const MAP_DELETE: u64 = 3;
const PROG_LOAD: u64 = 5;
const MAP_LOOKUP_BATCH: u64 = 24;
const LINK_CREATE: u64 = 28;

/// Two fields of 32 bits as they follow each other in memory.
pub(crate) const fn pair(first: u64, second: u64) -> u64 {
    first | second << 32
}

fn number(fd: &OwnedFd) -> u64 {
    fd.as_raw_fd().cast_unsigned().into()
}

/// Takes over the result of a system call that creates a descriptor.
#[expect(unsafe_code, reason = "the descriptor is new")]
pub(crate) fn descriptor(result: libc::c_long) -> io::Result<OwnedFd> {
    let fd =
        RawFd::try_from(result).ok().filter(|fd| *fd >= 0).ok_or_else(io::Error::last_os_error)?;
    // SAFETY: the kernel has just created it, so nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

#[expect(unsafe_code, reason = "libc has no wrapper")]
fn bpf(command: u64, attributes: &mut [u64]) -> libc::c_long {
    // SAFETY: the kernel uses these bytes, and what pointers in them lead to. The callers in this
    // file pass live pointers, to as much memory as the map's types take.
    unsafe {
        libc::syscall(libc::SYS_bpf, command, attributes.as_mut_ptr(), size_of_val(attributes))
    }
}

fn done(result: libc::c_long) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Creates an array with one value of this size, which can be mapped.
pub(crate) fn array(bytes: usize) -> io::Result<OwnedFd> {
    const MMAPABLE: u64 = 1 << 10;
    descriptor(bpf(MAP_CREATE, &mut [pair(2, 4), pair(bytes as u64, 1), MMAPABLE]))
}

/// Creates a ring buffer. Its size is a power of two.
pub(crate) fn ring(bytes: usize) -> io::Result<OwnedFd> {
    descriptor(bpf(MAP_CREATE, &mut [pair(27, 0), pair(0, bytes as u64)]))
}

/// Loads a program of this type.
pub(crate) fn load(kind: u64, code: &[u64]) -> io::Result<OwnedFd> {
    // The kernel lets only programs under this licence read the memory of a process.
    let licence = c"Dual MIT/GPL";
    let header = pair(kind, code.len() as u64);
    descriptor(bpf(PROG_LOAD, &mut [header, code.as_ptr() as u64, licence.as_ptr() as u64]))
}

/// Runs a program for each packet that arrives at a device of this thread's namespace, before other
/// programs there. Needs Linux 6.6.
pub(crate) fn attach_to_ingress(program: &OwnedFd, device: u32) -> io::Result<OwnedFd> {
    const TCX_INGRESS: u64 = 46;
    const BEFORE: u64 = 1 << 3;
    let mut link = [pair(number(program), device.into()), pair(TCX_INGRESS, BEFORE)];
    descriptor(bpf(LINK_CREATE, &mut link))
}

/// A hash table whose values are two words.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) fd: OwnedFd,
    key_len: usize,
    keys: Vec<u8>,
    values: Vec<[u64; 2]>,
}

impl Table {
    pub(crate) fn new(key_len: usize, capacity: usize) -> io::Result<Self> {
        let mut attributes = [pair(1, key_len as u64), pair(16, capacity as u64)];
        let fd = descriptor(bpf(MAP_CREATE, &mut attributes))?;
        Ok(Self { fd, key_len, keys: vec![0; key_len * capacity], values: vec![[0; 2]; capacity] })
    }

    /// Does a command for one entry, and returns the value.
    fn entry(&self, command: u64, key: &[u8], has_value: bool) -> io::Result<[u64; 2]> {
        assert_eq!(key.len(), self.key_len);
        let mut value = [0; 2];
        let at = if has_value { value.as_mut_ptr() as u64 } else { 0 };
        done(bpf(command, &mut [number(&self.fd), key.as_ptr() as u64, at])).map(|()| value)
    }

    pub(crate) fn insert(&self, key: &[u8]) -> io::Result<()> {
        self.entry(MAP_UPDATE, key, true).map(drop)
    }

    /// Removes a key, and returns its value.
    pub(crate) fn remove(&self, key: &[u8]) -> io::Result<[u64; 2]> {
        let value = self.entry(MAP_LOOKUP, key, true)?;
        self.entry(MAP_DELETE, key, false).map(|_| value)
    }

    /// All entries.
    pub(crate) fn read(&mut self) -> io::Result<impl Iterator<Item = (&[u8], [u64; 2])>> {
        let (keys, values) = (self.keys.as_mut_ptr() as u64, self.values.as_mut_ptr() as u64);
        let (mut next, room) = (0_u64, pair(self.values.len() as u64, number(&self.fd)));
        let mut attributes = [0, (&raw mut next) as u64, keys, values, room];
        match done(bpf(MAP_LOOKUP_BATCH, &mut attributes)) {
            // That is the end of the table.
            Err(e) if e.raw_os_error() != Some(libc::ENOENT) => return Err(e),
            _ => {}
        }
        let count = attributes[4] as u32 as usize;
        Ok(self.keys.chunks(self.key_len).zip(self.values.iter().copied()).take(count))
    }
}

/// Memory that is shared with the kernel.
#[derive(Debug)]
pub(crate) struct Shared {
    memory: NonNull<AtomicU64>,
    bytes: usize,
}

// SAFETY: the mapping is this value's own, and lives as long as it.
#[expect(unsafe_code, reason = "it owns a mapping")]
unsafe impl Send for Shared {}
// SAFETY: it is only changed through atomics.
#[expect(unsafe_code, reason = "it owns a mapping")]
unsafe impl Sync for Shared {}

impl Shared {
    /// Maps a part of a map.
    #[expect(unsafe_code, reason = "it maps shared memory")]
    pub(crate) fn map(fd: &OwnedFd, from: usize, bytes: usize, writes: bool) -> io::Result<Self> {
        let len = NonZeroUsize::new(bytes).expect("no map is empty");
        let write = if writes { ProtFlags::PROT_WRITE } else { ProtFlags::PROT_NONE };
        let from = from.try_into().map_err(io::Error::other)?;
        // SAFETY: a new mapping at an address that the kernel chooses.
        let memory = unsafe {
            mmap(None, len, ProtFlags::PROT_READ | write, MapFlags::MAP_SHARED, fd, from)
        };
        Ok(Self { memory: memory?.cast(), bytes })
    }

    /// Its words. Unless it was mapped for writing, they may only be loaded.
    #[expect(unsafe_code, reason = "it reads a mapping")]
    pub(crate) fn words(&self) -> &[AtomicU64] {
        // SAFETY: the mapping has this size, is aligned to a page, and lives as long as `self`.
        unsafe { std::slice::from_raw_parts(self.memory.as_ptr(), self.bytes / 8) }
    }

    /// Some of its bytes.
    ///
    /// # Safety
    /// The kernel must not change them while they are borrowed.
    #[expect(unsafe_code, reason = "it reads a mapping")]
    pub(crate) unsafe fn bytes(&self, from: usize, len: usize) -> &[u8] {
        assert!(from + len <= self.bytes, "they are within the mapping");
        // SAFETY: as asserted, and as the caller promises.
        unsafe { std::slice::from_raw_parts(self.memory.as_ptr().byte_add(from).cast(), len) }
    }
}

impl Drop for Shared {
    #[expect(unsafe_code, reason = "it owns a mapping")]
    fn drop(&mut self) {
        // SAFETY: no reference into the mapping outlives `self`.
        let _ = unsafe { munmap(self.memory.cast(), self.bytes) };
    }
}
