//! A tap for hosts on which raftq may not load BPF programs.
//!
//! A packet socket with a ring in shared memory (`TPACKET_V3` in `linux/if_packet.h`). The kernel
//! copies packets that pass the filter into blocks, and hands over a block when it is full, or some
//! time after its first packet. If all blocks are full, it counts what it leaves out.

use super::Copied;
use super::filter::Filter;
use super::socket::{self, set};
use libc::{sockaddr_ll, tpacket_block_desc, tpacket_req3, tpacket3_hdr};
use nix::errno::Errno;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use raftq_core::packet::Endpoint;
use raftq_core::time::Nanos;
use std::ffi::c_void;
use std::io;
use std::num::NonZeroUsize;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};

/// How often the kernel looks for blocks to hand over, ms. A block waits for up to two such times.
const HAND_OVER_MS: u32 = 10;

/// Bytes of a block with whole packets, which has room for the largest, and of one with headers.
const BLOCK_WHOLE: usize = 128 << 10;
const BLOCK_HEADERS: usize = 16 << 10;

/// The number of blocks of a tap: the fewest, and the most. A block is in use for some 40 ms, even
/// with one packet, and the next one begins after 10 ms. The rest is for a reader that is late.
const BLOCKS: (usize, usize) = (16, 256);

/// The socket and its ring.
#[derive(Debug)]
pub(super) struct BlockRing {
    socket: OwnedFd,
    filter: Filter,
    ring: NonNull<c_void>,
    /// Bytes of a block, and the number of blocks.
    size: usize,
    blocks: usize,
    /// The block that is read, or comes next.
    block: usize,
    /// Offset of the next packet in it, and how many are left. `None` before it was handed over.
    next: Option<(usize, u32)>,
    /// The times of its packets, the last one first, each with whether the kernel had stamped the
    /// packet before it reached this socket.
    stamps: Vec<(u64, bool)>,
    lost: u64,
}

#[expect(unsafe_code, reason = "a pointer to a mapping of its own")]
// SAFETY: the ring is shared memory that only this value and the kernel use.
unsafe impl Send for BlockRing {}

/// Where the ring has a packet's sender (`sockaddr_ll`), behind its header (`TPACKET_ALIGN`).
const SENDER: usize = size_of::<tpacket3_hdr>().next_multiple_of(libc::TPACKET_ALIGNMENT);

impl BlockRing {
    /// Opens a tap in the namespace of this thread.
    #[expect(unsafe_code, reason = "nix knows no rings of packet sockets")]
    pub(super) fn open(filter: Filter, device: Option<u32>, bytes: usize) -> io::Result<Self> {
        let size = if filter.is_whole() { BLOCK_WHOLE } else { BLOCK_HEADERS };
        let blocks = (bytes / size).clamp(BLOCKS.0, BLOCKS.1);
        let socket = socket::open(filter.leaving)?;
        set(&socket, libc::SOL_PACKET, libc::PACKET_VERSION, &libc::tpacket_versions::TPACKET_V3)?;
        attach(&socket, &filter.program(&[]))?;
        let frame = 2_048;
        let request = tpacket_req3 {
            tp_block_size: size as u32,
            tp_block_nr: blocks as u32,
            tp_frame_size: frame,
            tp_frame_nr: (size * blocks) as u32 / frame,
            tp_retire_blk_tov: HAND_OVER_MS,
            tp_sizeof_priv: 0,
            tp_feature_req_word: 0,
        };
        set(&socket, libc::SOL_PACKET, libc::PACKET_RX_RING, &request)?;
        let len = NonZeroUsize::new(size * blocks).expect("there are blocks");
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: a new mapping of the ring that was just made, with its length.
        let ring = unsafe { mmap(None, len, access, MapFlags::MAP_SHARED, &socket, 0)? };
        let (block, next, stamps) = (0, None, Vec::new());
        let tap = Self { socket, filter, ring, size, blocks, block, next, stamps, lost: 0 };
        socket::bind(&tap.socket, device)?;
        Ok(tap)
    }

    /// The next packet, if the kernel has handed it over. `arrival` converts a time of the wall
    /// clock, which the kernel uses, to the monotonic clock.
    #[expect(unsafe_code, reason = "reads shared memory")]
    pub(super) fn peek(&mut self, arrival: impl FnOnce(Nanos) -> Nanos) -> Option<Copied<'_>> {
        let (offset, left) = loop {
            match self.next {
                Some((_, 0)) => self.give_back(),
                Some(next) => break next,
                None => {
                    if !self.is_handed_over(0) {
                        return None;
                    }
                    // SAFETY: the kernel has handed over the block that begins here, and changes
                    // nothing in it until it is given back.
                    let header = unsafe { (*self.block()).hdr.bh1 };
                    self.begin(header.offset_to_first_pkt as usize, header.num_pkts);
                }
            }
        };
        // SAFETY: the kernel wrote a header at this offset of a block that is ours now.
        let header = unsafe { &*self.block().byte_add(offset).cast::<tpacket3_hdr>() };
        let at = offset + usize::from(header.tp_net);
        let len = (header.tp_snaplen as usize).min(self.size.saturating_sub(at));
        // SAFETY: the packet's bytes, within the same block.
        let bytes = unsafe { std::slice::from_raw_parts(self.block().byte_add(at).cast(), len) };
        // SAFETY: the kernel wrote the sender behind the header, in the same block.
        let sender = unsafe { &*self.block().byte_add(offset + SENDER).cast::<sockaddr_ll>() };
        let leaves = sender.sll_pkttype == libc::PACKET_OUTGOING;
        let wall = Nanos(self.stamps[left as usize - 1].0);
        Some(Copied { at: arrival(wall), bytes, len: header.tp_len, leaves })
    }

    /// Begins a block that was handed over, with so many packets from this offset on.
    #[expect(unsafe_code, reason = "reads shared memory")]
    fn begin(&mut self, mut offset: usize, count: u32) {
        self.next = Some((offset, count));
        self.stamps.clear();
        for _ in 0..count {
            // SAFETY: as in `peek`.
            let header = unsafe { &*self.block().byte_add(offset).cast::<tpacket3_hdr>() };
            let stamp = u64::from(header.tp_sec) * 1_000_000_000 + u64::from(header.tp_nsec);
            self.stamps.push((stamp, header.tp_status & libc::TP_STATUS_TS_SOFTWARE != 0));
            offset += header.tp_next_offset as usize;
        }
        last_first(&mut self.stamps);
    }

    /// Whether the present block has no packet yet.
    #[expect(unsafe_code, reason = "the kernel counts while it fills the block")]
    pub(super) fn is_empty(&self) -> bool {
        // SAFETY: an aligned word of the mapped ring, which the kernel writes as a whole.
        let count = unsafe { &*(&raw const (*self.block()).hdr.bh1.num_pkts).cast::<AtomicU32>() };
        count.load(Ordering::Acquire) == 0
    }

    pub(super) fn is_quarter_full(&self) -> bool {
        self.is_handed_over(self.blocks / 4)
    }

    /// Goes on to the packet after that of [`Self::peek`].
    #[expect(unsafe_code, reason = "reads shared memory")]
    pub(super) fn advance(&mut self) {
        if let Some((offset, left @ 1..)) = self.next {
            // SAFETY: as in `peek`.
            let header = unsafe { &*self.block().byte_add(offset).cast::<tpacket3_hdr>() };
            self.next = Some((offset + header.tp_next_offset as usize, left - 1));
        }
    }

    pub(super) fn shorten(&self, connections: &[(Endpoint, Endpoint)]) -> io::Result<()> {
        attach(&self.socket, &self.filter.program(connections))
    }

    #[expect(unsafe_code, reason = "nix knows no statistics of packet sockets")]
    pub(super) fn lost(&mut self) -> io::Result<u64> {
        let mut counts = libc::tpacket_stats_v3 { tp_packets: 0, tp_drops: 0, tp_freeze_q_cnt: 0 };
        let mut len = size_of_val(&counts) as u32;
        let (fd, level, name) =
            (self.socket.as_raw_fd(), libc::SOL_PACKET, libc::PACKET_STATISTICS);
        // SAFETY: the counts live on this stack frame, and `len` is their size.
        let result =
            unsafe { libc::getsockopt(fd, level, name, (&raw mut counts).cast(), &raw mut len) };
        Errno::result(result)?;
        // The kernel counts from the last call.
        self.lost += u64::from(counts.tp_drops);
        Ok(self.lost)
    }

    /// The present block.
    fn block(&self) -> *const tpacket_block_desc {
        self.block_ahead(0)
    }

    /// The block that comes so many after the present one.
    #[expect(unsafe_code, reason = "an address in the ring")]
    fn block_ahead(&self, ahead: usize) -> *const tpacket_block_desc {
        let block = (self.block + ahead) % self.blocks;
        // SAFETY: `block` is less than the number of blocks that are mapped.
        unsafe { self.ring.as_ptr().byte_add(block * self.size).cast_const().cast() }
    }

    /// Who has that block.
    #[expect(unsafe_code, reason = "the kernel and this process use it by turns")]
    fn status(&self, ahead: usize) -> &AtomicU32 {
        let block = self.block_ahead(ahead);
        // SAFETY: an aligned word of the mapped ring, which both sides only use atomically.
        unsafe { &*(&raw const (*block).hdr.bh1.block_status).cast::<AtomicU32>() }
    }

    fn is_handed_over(&self, ahead: usize) -> bool {
        self.status(ahead).load(Ordering::Acquire) & libc::TP_STATUS_USER != 0
    }

    fn give_back(&mut self) {
        self.status(0).store(libc::TP_STATUS_KERNEL, Ordering::Release);
        self.block = (self.block + 1) % self.blocks;
        self.next = None;
    }
}

impl Drop for BlockRing {
    #[expect(unsafe_code, reason = "the counterpart of mmap")]
    fn drop(&mut self) {
        // SAFETY: the mapping was made with this length, and nothing borrows from it any more.
        let _ = unsafe { munmap(self.ring, self.size * self.blocks) };
    }
}

/// Reverses the stamps of a block, and makes none later than that of a packet behind it. The kernel
/// reads its clock after it has given a packet its place, and may be interrupted in between. A
/// packet that was stamped earlier, and then waited, says nothing about those before it.
fn last_first(stamps: &mut [(u64, bool)]) {
    stamps.reverse();
    let mut earliest = u64::MAX;
    for (stamp, is_brought) in stamps {
        *stamp = earliest.min(*stamp);
        if !*is_brought {
            earliest = *stamp;
        }
    }
}

/// Sets the filter of a socket, in one step.
fn attach(socket: &OwnedFd, filter: &[libc::sock_filter]) -> io::Result<()> {
    let len = u16::try_from(filter.len()).map_err(io::Error::other)?;
    let program = libc::sock_fprog { len, filter: filter.as_ptr().cast_mut() };
    set(socket, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_stamp_holds_up_no_packet_behind_it() {
        let mut stamps = [1, 9, 3, 4, 12, 10].map(|stamp| (stamp, false));
        last_first(&mut stamps);
        assert_eq!(stamps.map(|it| it.0), [10, 10, 4, 3, 3, 1]);
    }

    #[test]
    fn a_packet_that_has_waited_with_its_stamp_makes_no_other_one_earlier() {
        let mut stamps = [(50, false), (1, true), (60, false)];
        last_first(&mut stamps);
        assert_eq!(stamps.map(|it| it.0), [60, 1, 50]);
    }
}
