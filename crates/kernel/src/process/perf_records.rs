//! Reports the forks and mappings of a process and all its descendants, through
//! `perf_event_open(2)`. Unlike `/proc`, it also shows those that have ended.

use crate::bpf::{Shared, descriptor, pair};
use nix::unistd::{SysconfVar, sysconf};
use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

/// `PERF_TYPE_SOFTWARE` and `PERF_COUNT_SW_DUMMY`, an event that counts nothing.
const DUMMY: (u64, u64) = (1, 9);

/// Bits of `perf_event_attr`: `inherit`, `exclude_kernel` and `task`; `mmap` and `mmap_data`.
const FORKS: u64 = 1 << 1 | 1 << 5 | 1 << 13;
const MAPPINGS: u64 = 1 << 8 | 1 << 17;

/// The bytes of each CPU's ring, without and with mappings.
const RING: [usize; 2] = [64 << 10, 512 << 10];

/// No record has more words. The longest one has a path.
const RECORD_MAX: u64 = 520;

/// The words `data_head` and `data_tail` of a ring's first page.
const HEAD: usize = 128;
const TAIL: usize = 129;

const RECORD_MMAP: u32 = 1;
const RECORD_FORK: u32 = 7;

/// What one of the processes has done.
#[derive(Debug, PartialEq, Eq)]
pub enum Record {
    /// It has made this process, or a thread of it.
    Fork(u32),
    /// It has mapped this file.
    Mapping(PathBuf),
    /// A ring was full, so records may be missing.
    Overflow,
}

/// A ring for each CPU, since the kernel maps no other event that children inherit.
pub struct Records(Vec<Shared>);

impl Records {
    /// Follows a process that has only one thread so far.
    #[expect(unsafe_code, reason = "libc has no wrapper")]
    pub fn of(pid: u32, with_mappings: bool) -> io::Result<Self> {
        const FD_CLOEXEC: u64 = 8;
        let bits = if with_mappings { FORKS | MAPPINGS } else { FORKS };
        let attributes = [pair(DUMMY.0, 64), DUMMY.1, 0, 0, 0, bits, 0, 0];
        let bytes = rustix::param::page_size() + RING[usize::from(with_mappings)];
        let ring = |cpu: libc::c_long| {
            let (call, no_group): (_, libc::c_long) = (libc::SYS_perf_event_open, -1);
            // SAFETY: the kernel reads the attributes, which live until it returns.
            let event = descriptor(unsafe {
                libc::syscall(call, attributes.as_ptr(), u64::from(pid), cpu, no_group, FD_CLOEXEC)
            })?;
            // The mapping keeps the event.
            Shared::map(&event, 0, bytes, true)
        };
        let cpus = sysconf(SysconfVar::_NPROCESSORS_CONF)?.unwrap_or(1);
        (0..cpus).map(ring).collect::<io::Result<_>>().map(Self)
    }

    /// Takes the records since the last call.
    #[must_use]
    pub fn take(&self) -> Vec<Record> {
        self.0.iter().flat_map(|ring| take(ring.words())).collect()
    }
}

fn take(ring: &[AtomicU64]) -> Vec<Record> {
    let (control, data) = ring.split_at(rustix::param::page_size() / 8);
    let [head, tail] = [HEAD, TAIL].map(|word| control[word].load(Ordering::Acquire) / 8);
    let word = |at: u64| data[at as usize % data.len()].load(Ordering::Relaxed);
    let (mut records, mut at) = (Vec::new(), tail);
    while at < head {
        let end = at + (word(at) >> 48).div_ceil(8).max(1);
        match word(at) as u32 {
            RECORD_FORK => records.push(Record::Fork(word(at + 1) as u32)),
            // The path follows the process, the address, the length and the offset.
            RECORD_MMAP => {
                let bytes = (at + 5..end).flat_map(|at| word(at).to_ne_bytes());
                let path = OsString::from_vec(bytes.take_while(|byte| *byte != 0).collect());
                records.push(Record::Mapping(path.into()));
            }
            _ => {}
        }
        at = end;
    }
    control[TAIL].store(head * 8, Ordering::Release);
    // The kernel reports a loss only with the next record, which may never come.
    let used = control[HEAD].load(Ordering::Acquire) / 8 - tail;
    records.extend((used + RECORD_MAX > data.len() as u64).then_some(Record::Overflow));
    records
}
