//! What FUSE does not tell of the system call behind a request. Its thread waits for the response,
//! so `/proc` shows it.
//!
//! Reading a process's mappings can wait for another request of that process. So none of this may
//! be called in the threads that take requests.

use nix::libc::{self, c_long};
use raftq_common::clock::wait_for;
use raftq_common::{mounts, process};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::time::Duration;

/// How long a thread may take from sending its request to waiting for the response.
const ASLEEP_WITHIN: Duration = Duration::from_millis(100);
const STEP: Duration = Duration::from_micros(50);

/// A file of the layer as a process sees it: the device of the mount, and the inode.
pub(super) type MappedFile = (u64, u64);

/// A part of a file in memory.
struct Mapping {
    addresses: Range<u64>,
    offset: u64,
}

/// The length of the `write` or a relative that a thread is in. FUSE may split it.
pub(super) fn length_of_write(thread: u32) -> Option<u64> {
    match system_call(thread)? {
        (libc::SYS_write | libc::SYS_pwrite64, [_, _, length]) => Some(length),
        (libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2, [_, address, count]) => {
            // Each `iovec` is an address and a length.
            let mut vectors = vec![0; 16 * count.min(libc::UIO_MAXIOV as u64) as usize];
            let memory = File::open(format!("/proc/{thread}/mem")).ok()?;
            memory.read_exact_at(&mut vectors, address).ok()?;
            let lengths = vectors.as_chunks().0.iter().skip(1).step_by(2);
            Some(lengths.map(|it| u64::from_ne_bytes(*it)).fold(0, u64::saturating_add))
        }
        _ => None,
    }
}

/// The part of a file that a thread syncs, if it is in `msync`.
pub(super) fn range_of_msync(thread: u32, file: MappedFile) -> Option<Range<u64>> {
    let (libc::SYS_msync, [from, length, _]) = system_call(thread)? else { return None };
    let in_file = |Mapping { addresses, offset }| {
        let (start, end) =
            (addresses.start.max(from), addresses.end.min(from.saturating_add(length)));
        (start < end).then(|| start - addresses.start + offset..end - addresses.start + offset)
    };
    let parts = mappings(thread, file).into_iter().filter_map(in_file);
    parts.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end))
}

pub(super) fn has_mapped(thread: u32, file: MappedFile) -> bool {
    !mappings(thread, file).is_empty()
}

/// Whether a process has a mount of this device.
pub(super) fn has_mounted(thread: u32, device: u64) -> bool {
    mounts::of(thread).unwrap_or_default().iter().any(|mount| mount.device == device)
}

/// Its number and its first arguments, by `proc_pid_syscall(5)`.
fn system_call(thread: u32) -> Option<(c_long, [u64; 3])> {
    let read = || Some(process::read(thread, "syscall").unwrap_or_default());
    let asleep = || read().filter(|text| !text.starts_with("running"));
    let text = wait_for("the caller to wait", ASLEEP_WITHIN, STEP, asleep).ok()?;
    let mut words = text.split_whitespace();
    let number = words.next()?.parse().ok()?;
    let mut argument = || hex(words.next()?.strip_prefix("0x")?);
    Some((number, [argument()?, argument()?, argument()?]))
}

/// By `proc_pid_maps(5)`.
fn mappings(thread: u32, (device, inode): MappedFile) -> Vec<Mapping> {
    let device = format!("{:02x}:{:02x}", libc::major(device), libc::minor(device));
    let parse = |line: &str| {
        let mut words = line.split(' ');
        let ((start, end), offset) = (words.next()?.split_once('-')?, words.nth(1)?);
        let is_meant = words.next()? == device && words.next()?.parse() == Ok(inode);
        is_meant.then_some(Mapping { addresses: hex(start)?..hex(end)?, offset: hex(offset)? })
    };
    process::read(thread, "maps").unwrap_or_default().lines().filter_map(parse).collect()
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}
