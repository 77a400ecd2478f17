//! Copies of the packets that arrive at a network device, which are not delayed by it.
//!
//! A packet socket with a ring in shared memory (`TPACKET_V3` in `linux/if_packet.h`). The kernel
//! copies packets that pass the filter into blocks, and hands over a block when it is full, or
//! [`LATEST`] after its first packet. If all blocks are full, it counts what it leaves out.

mod filter;

use crate::net::links;
use crate::net::netns::NetNs;
use crate::net::topology::{Family, Hook, Site, ips};
use filter::Filter;
pub use filter::SHORT_MAX;
use libc::{sockaddr_ll, tpacket_block_desc, tpacket_req3, tpacket3_hdr};
use nix::errno::Errno;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use raftq_core::packet::{Endpoint, NodeId};
use raftq_core::rules::table::Node;
use raftq_core::time::Nanos;
use std::collections::BTreeSet;
use std::ffi::c_void;
use std::io;
use std::num::NonZeroUsize;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};

/// The longest that the kernel keeps a packet before it hands over its block.
pub const LATEST: Nanos = Nanos::from_millis(25);

/// How often the kernel looks for blocks to hand over, ms. A block waits for up to two such times.
const HAND_OVER_MS: u32 = 10;

/// Bytes of a block with whole packets, which has room for the largest, and of one with headers.
const BLOCK_WHOLE: usize = 128 << 10;
const BLOCK_HEADERS: usize = 16 << 10;

/// Memory of all taps of a cluster, if it has few.
const MEMORY: usize = 64 << 20;

/// The number of blocks of a tap: the fewest, and the most. A block is in use for some 40 ms, even
/// with one packet, and the next one begins after 10 ms. The rest is for a reader that is late.
const BLOCKS: (usize, usize) = (16, 64);

/// Enough bytes for the headers of any packet.
const HEADERS: u32 = 128;

/// Bytes of the largest packet.
const WHOLE: u32 = 1 << 16;

/// Reads copies of one address family at one device, or at all devices of a bridge.
#[derive(Debug)]
pub struct Tap {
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
    lost: u64,
}

#[expect(unsafe_code, reason = "a pointer to a mapping of its own")]
// SAFETY: the ring is shared memory that only this value and the kernel use.
unsafe impl Send for Tap {}

/// A copied packet.
#[derive(Clone, Copy, Debug)]
pub struct Copied<'a> {
    /// When it arrived.
    pub at: Nanos,
    /// Its first bytes, from the IP header on.
    pub bytes: &'a [u8],
    /// Length of the whole packet.
    pub len: u32,
    /// Whether it was leaving by a device. Packets that cross a bridge have two copies if their
    /// addresses may have been translated in between.
    pub leaves: bool,
}

/// Where the ring has a packet's sender (`sockaddr_ll`), behind its header (`TPACKET_ALIGN`).
const SENDER: usize = size_of::<tpacket3_hdr>().next_multiple_of(libc::TPACKET_ALIGNMENT);

/// Opens taps for all peer packets to the nodes of a site, one of `sites`. With `whole`, packets
/// are copied whole, to read their data. If some nodes are on other hosts, packets to them are then
/// copied, too, because answers can only be read after their questions.
pub fn open_all(site: &Site, sites: usize, nodes: &[Node], whole: bool) -> io::Result<Vec<Tap>> {
    let ports: BTreeSet<u16> =
        nodes.iter().flat_map(|node| &node.endpoints).map(|at| at.port).collect();
    let (copy, block) = if whole { (WHOLE, BLOCK_WHOLE) } else { (HEADERS, BLOCK_HEADERS) };
    let blocks = MEMORY / block / (sites * site.families.len()).max(1);
    let ring = (block, blocks.clamp(BLOCKS.0, BLOCKS.1));
    let mut taps = Vec::new();
    let devices = devices(site, nodes)?;
    for family in &site.families {
        for device in &devices {
            let except = device.except;
            let filter = Filter { family: *family, ports: ports.clone(), copy, except };
            let leaving = site.translates || (whole && device.leads_away);
            let open = || Tap::open(filter, device.index, ring, leaving);
            taps.push(site.ns.enter(open)??);
        }
    }
    Ok(taps)
}

/// Where to read the packets to the nodes of a site.
struct Device {
    /// Its index; `None`: at all devices.
    index: Option<u32>,
    /// A device that is left out.
    except: Option<u32>,
    /// Whether packets to nodes on other hosts leave by it.
    leads_away: bool,
}

/// The devices with the addresses of the nodes. Nodes that share a network stack reach each other
/// by its loopback device, whatever their addresses are. A bridge sees each packet at the port
/// where it enters; at the bridge itself, some would be seen again.
fn devices(site: &Site, nodes: &[Node]) -> io::Result<Vec<Device>> {
    let here = links::addresses(&site.ns)?;
    let of = |id: &NodeId| ips(&nodes[usize::from(id.0)]);
    let mut wanted: Vec<_> = site.local.iter().flat_map(of).collect();
    let mut names = BTreeSet::new();
    if site.shared {
        names.insert("lo");
        let is_alone = site.local.len() == nodes.len();
        wanted.retain(|ip| !is_alone && !ip.is_loopback());
    }
    for ip in wanted {
        let found = match site.hook {
            Hook::Input => here.iter().find(|at| at.addr == ip && !ip.is_loopback()),
            Hook::Bridge => here.iter().filter(|at| at.reaches(ip)).max_by_key(|at| at.prefix),
        };
        let found = found.ok_or_else(|| io::Error::other(format!("no device has {ip}")))?;
        names.insert(found.link.as_str());
    }
    let index = |name: &str| Ok(site.ns.enter(|| nix::net::if_::if_nametoindex(name))??);
    let device = |name| {
        let index: io::Result<u32> = index(name);
        index.map(|index| match site.hook {
            Hook::Input => {
                let leads_away = site.is_part && name != "lo";
                Device { index: Some(index), except: None, leads_away }
            }
            // What leaves a node behind it enters the bridge first.
            Hook::Bridge => Device { index: None, except: Some(index), leads_away: false },
        })
    };
    names.into_iter().map(device).collect()
}

impl Tap {
    /// Opens a tap in the namespace of this thread.
    #[expect(unsafe_code, reason = "nix knows no rings of packet sockets")]
    fn open(
        filter: Filter,
        device: Option<u32>,
        (size, blocks): (usize, usize),
        leaving: bool,
    ) -> io::Result<Self> {
        // Without a protocol no packet arrives until the socket is bound.
        let socket =
            socket(AddressFamily::Packet, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
        set(&socket, libc::SOL_PACKET, libc::PACKET_VERSION, &libc::tpacket_versions::TPACKET_V3)?;
        set(&socket, libc::SOL_PACKET, libc::PACKET_IGNORE_OUTGOING, &i32::from(!leaving))?;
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
        let tap = Self { socket, filter, ring, size, blocks, block: 0, next: None, lost: 0 };
        let kind = match (device, tap.filter.family) {
            // A bridge takes its packets before they are given to a single protocol.
            (None, _) => libc::ETH_P_ALL,
            (_, Family::V4) => libc::ETH_P_IP,
            (_, Family::V6) => libc::ETH_P_IPV6,
        };
        // SAFETY: all zeroes is a valid sockaddr_ll.
        let mut at: sockaddr_ll = unsafe { std::mem::zeroed() };
        at.sll_family = libc::AF_PACKET as u16;
        at.sll_protocol = (kind.cast_unsigned() as u16).to_be();
        at.sll_ifindex = device.unwrap_or(0).cast_signed();
        let len = size_of::<sockaddr_ll>() as u32;
        // SAFETY: a sockaddr_ll on this stack frame, with its size.
        let bound = unsafe { libc::bind(tap.socket.as_raw_fd(), (&raw const at).cast(), len) };
        Errno::result(bound)?;
        Ok(tap)
    }

    /// The next packet, if the kernel has handed it over. `arrival` converts a time of the wall
    /// clock, which the kernel uses, to the monotonic clock.
    #[must_use]
    #[expect(unsafe_code, reason = "reads shared memory")]
    pub fn peek(&mut self, arrival: impl FnOnce(Nanos) -> Nanos) -> Option<Copied<'_>> {
        let (offset, _) = loop {
            match self.next {
                Some((_, 0)) => self.give_back(),
                Some(next) => break next,
                None => {
                    let status = self.status().load(Ordering::Acquire);
                    if status & libc::TP_STATUS_USER == 0 {
                        return None;
                    }
                    // SAFETY: the kernel has handed over the block that begins here, and changes
                    // nothing in it until it is given back.
                    let header = unsafe { (*self.block()).hdr.bh1 };
                    self.next = Some((header.offset_to_first_pkt as usize, header.num_pkts));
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
        let wall = u64::from(header.tp_sec) * 1_000_000_000 + u64::from(header.tp_nsec);
        Some(Copied { at: arrival(Nanos(wall)), bytes, len: header.tp_len, leaves })
    }

    /// Goes on to the packet after that of [`Tap::peek`].
    #[expect(unsafe_code, reason = "reads shared memory")]
    pub fn advance(&mut self) {
        if let Some((offset, left @ 1..)) = self.next {
            // SAFETY: as in `peek`.
            let header = unsafe { &*self.block().byte_add(offset).cast::<tpacket3_hdr>() };
            self.next = Some((offset + header.tp_next_offset as usize, left - 1));
        }
    }

    /// From now on copies only the first bytes of packets from these senders to these receivers, at
    /// most [`SHORT_MAX`].
    pub fn shorten(&self, connections: &[(Endpoint, Endpoint)]) -> io::Result<()> {
        attach(&self.socket, &self.filter.program(connections))
    }

    /// How many packets were left out so far, because the ring was full.
    #[expect(unsafe_code, reason = "nix knows no statistics of packet sockets")]
    pub fn lost(&mut self) -> io::Result<u64> {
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
    #[expect(unsafe_code, reason = "an address in the ring")]
    fn block(&self) -> *const tpacket_block_desc {
        // SAFETY: `block` is less than the number of blocks that are mapped.
        unsafe { self.ring.as_ptr().byte_add(self.block * self.size).cast_const().cast() }
    }

    /// Who has the present block.
    #[expect(unsafe_code, reason = "the kernel and this process use it by turns")]
    fn status(&self) -> &AtomicU32 {
        // SAFETY: an aligned word of the mapped ring, which both sides only use atomically.
        unsafe { &*(&raw const (*self.block()).hdr.bh1.block_status).cast::<AtomicU32>() }
    }

    fn give_back(&mut self) {
        self.status().store(libc::TP_STATUS_KERNEL, Ordering::Release);
        self.block = (self.block + 1) % self.blocks;
        self.next = None;
    }
}

impl Drop for Tap {
    #[expect(unsafe_code, reason = "the counterpart of mmap")]
    fn drop(&mut self) {
        // SAFETY: the mapping was made with this length, and nothing borrows from it any more.
        let _ = unsafe { munmap(self.ring, self.size * self.blocks) };
    }
}

#[expect(unsafe_code, reason = "nix knows few options of packet sockets")]
fn set<T>(socket: &OwnedFd, level: i32, name: i32, value: &T) -> io::Result<()> {
    let (fd, len) = (socket.as_raw_fd(), size_of::<T>() as u32);
    // SAFETY: the value lives through the call, and its size is given.
    let result = unsafe { libc::setsockopt(fd, level, name, (&raw const *value).cast(), len) };
    Errno::result(result)?;
    Ok(())
}

/// Sets the filter of a socket, in one step.
fn attach(socket: &OwnedFd, filter: &[libc::sock_filter]) -> io::Result<()> {
    let len = u16::try_from(filter.len()).map_err(io::Error::other)?;
    let program = libc::sock_fprog { len, filter: filter.as_ptr().cast_mut() };
    set(socket, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program)
}

/// Whether taps can be opened in a namespace: the kernel may not support them, or forbid them.
pub fn check(ns: &NetNs) -> io::Result<()> {
    let ports = BTreeSet::new();
    let filter = Filter { family: Family::V4, ports, copy: HEADERS, except: None };
    ns.enter(|| Tap::open(filter, None, (BLOCK_HEADERS, 1), false))?.map(drop)
}
