//! A tap that is a BPF program (`program.rs`). It counts packets, or copies them into a ring
//! buffer, and never wakes the reader.

use super::Copied;
use super::filter::{Filter, SHORT_MAX};
use super::flows::Flows;
use super::program::{self, Maps, RECORD};
use super::socket;
use crate::bpf::{self, Shared};
use crate::process::capabilities;
use raftq_core::time::Nanos;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

const SOCKET_FILTER: u64 = 1;
const CLASSIFIER: u64 = 3;
const ETHERNET_HEADER: i32 = 14;
/// The result with which a classifier leaves the packet to the next one.
const NEXT: i32 = -1;
const SO_ATTACH_BPF: i32 = 50;

/// The most flows that are counted, and pairs of addresses. Of packets of further ones the headers
/// are copied.
const FLOWS_MAX: usize = 4_096;
const PAIRS_MAX: usize = 512;

/// The bytes of a ring for whole packets: the fewest and the most. And those of one for headers.
const RING: (usize, usize) = (1 << 20, 8 << 20);
const RING_HEADERS: usize = 1 << 20;

/// In the word before a record: the kernel still writes it. The lower bits are its length.
const BUSY: u64 = 1 << 31;

/// Room is given back in steps of this size, so that the cores seldom share that cache line.
const STEP: u64 = 32 << 10;

#[derive(Debug)]
pub(super) struct Ring {
    /// What keeps the program attached.
    _attached: OwnedFd,
    pub(super) flows: Flows,
    pub(super) is_whole: bool,
    lost: Shared,
    /// The position up to which the ring was read.
    consumer: Shared,
    /// A page with the position up to which it is written, and then its bytes, twice.
    producer: Shared,
    page: usize,
    size: u64,
    /// How far this process's monotonic clock is ahead of the one with which the program stamps.
    clock_ahead: i64,
    /// Both positions, as last seen.
    read: u64,
    written: u64,
}

impl Ring {
    /// Opens a tap in the namespace of this thread. `has_ethernet`: whether the frames of the
    /// device have the header of Ethernet.
    pub(super) fn open(
        filter: &Filter,
        (device, has_ethernet): (Option<u32>, bool),
        bytes: usize,
    ) -> io::Result<Self> {
        let is_whole = filter.is_whole();
        let (size, capacity) = if is_whole {
            (1 << bytes.clamp(RING.0, RING.1).ilog2(), SHORT_MAX)
        } else {
            (RING_HEADERS, if filter.by_address { PAIRS_MAX } else { FLOWS_MAX })
        };
        let (ring, lost) = (bpf::ring(size)?, bpf::array(8)?);
        let mut flows = Flows::new(filter.family, capacity)?;
        // The reader has no capabilities, and before Linux 5.19 it may need one for the table.
        let read = || capabilities::keep_only(capabilities::NONE).and_then(|()| flows.counted());
        std::thread::scope(|scope| scope.spawn(read).join())
            .map_err(|_| io::ErrorKind::Other)??;
        let maps = Maps { flows: flows.map(), ring: &ring, lost: &lost };
        let at_ingress = |device| {
            let code = program::assemble(filter, maps, ETHERNET_HEADER, NEXT);
            bpf::attach_to_ingress(&bpf::load(CLASSIFIER, &code).ok()?, device).ok()
        };
        // A socket costs each packet more. It receives nothing, because the program returns 0.
        let at_socket = || {
            let program = bpf::load(SOCKET_FILTER, &program::assemble(filter, maps, 0, 0))?;
            let socket = socket::open(filter.leaving)?;
            socket::set(&socket, libc::SOL_SOCKET, SO_ATTACH_BPF, &program.as_raw_fd())?;
            socket::bind(&socket, device).map(|()| socket)
        };
        let attached = device.filter(|_| has_ethernet && !filter.leaving).and_then(at_ingress);
        let page = rustix::param::page_size();
        Ok(Self {
            _attached: attached.map_or_else(at_socket, Ok)?,
            flows,
            is_whole,
            lost: Shared::map(&lost, 0, page, false)?,
            consumer: Shared::map(&ring, 0, page, true)?,
            producer: Shared::map(&ring, page, page + 2 * size, false)?,
            page,
            size: size as u64,
            clock_ahead: clock_ahead()?,
            read: 0,
            written: 0,
        })
    }

    /// The offset of the next record's first word in `producer`.
    fn offset(&self) -> usize {
        self.page + (self.read & (self.size - 1)) as usize
    }

    #[expect(unsafe_code, reason = "reads shared memory")]
    pub(super) fn peek(&mut self) -> Option<Copied<'_>> {
        let words = self.producer.words();
        if self.read == self.written {
            self.written = words[0].load(Acquire);
        }
        let offset = self.offset();
        let word = |i: usize| words[offset / 8 + i].load(Acquire);
        if self.read == self.written || word(0) & BUSY != 0 {
            return None;
        }
        let (at, lengths) = (Nanos(word(1).saturating_add_signed(self.clock_ahead)), word(2));
        // SAFETY: the record is complete, and its room is not given back while it is borrowed.
        let bytes = unsafe { self.producer.bytes(offset + 8 + RECORD, (lengths >> 40) as usize) };
        Some(Copied { at, bytes, len: lengths as u32, leaves: lengths >> 32 & 0xff != 0 })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.read == self.producer.words()[0].load(Acquire)
    }

    pub(super) fn is_quarter_full(&self) -> bool {
        self.producer.words()[0].load(Acquire) - self.read >= self.size / 4
    }

    pub(super) fn advance(&mut self) {
        let len = self.producer.words()[self.offset() / 8].load(Relaxed) & (BUSY - 1);
        let before = self.read;
        self.read += 8 + len.next_multiple_of(8);
        if before / STEP != self.read / STEP {
            self.consumer.words()[0].store(self.read, Release);
        }
    }

    pub(super) fn lost(&self) -> u64 {
        self.lost.words()[0].load(Relaxed)
    }
}

/// The offset of this process's time namespace in nanoseconds, which BPF programs do not have.
fn clock_ahead() -> io::Result<i64> {
    match std::fs::read_to_string("/proc/self/timens_offsets") {
        Ok(offsets) => monotonic_offset(&offsets)
            .ok_or_else(|| io::Error::other("the offset of the time namespace cannot be read")),
        // The kernel has no time namespaces.
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(e) => Err(e),
    }
}

fn monotonic_offset(offsets: &str) -> Option<i64> {
    let line = offsets.lines().find_map(|line| line.strip_prefix("monotonic"))?;
    let mut numbers = line.split_whitespace().map(|word| word.parse::<i64>().ok());
    numbers.next()??.checked_mul(1_000_000_000)?.checked_add(numbers.next()??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offset_of_a_time_namespace_has_a_sign() {
        let ahead = "monotonic        1000         0\nboottime            7         0\n";
        assert_eq!(monotonic_offset(ahead), Some(1_000_000_000_000));
        assert_eq!(monotonic_offset("monotonic -2 500000000\n"), Some(-1_500_000_000));
        assert_eq!(monotonic_offset("boottime 7 0\n"), None);
    }
}
