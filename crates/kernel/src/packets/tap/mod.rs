//! Counts or copies the packets that arrive at a network device, which are not delayed by it.
//!
//! ```text
//! filter.rs   what is taken
//! ring.rs     a tap that is a BPF program; program.rs: its code; flows.rs: its counters
//! blocks.rs   a tap without BPF, which copies headers to count packets
//! socket.rs   the packet socket that both may use
//! backlog.rs  copies that wait outside the ring during a burst
//! ```

mod backlog;
mod blocks;
mod filter;
mod flows;
mod program;
mod ring;
mod socket;
#[cfg(test)]
mod tests;

use crate::net::links;
use crate::net::netns::NetNs;
use crate::net::topology::{Family, Hook, Site, ips};
use backlog::Backlog;
use blocks::BlockRing;
pub use filter::SHORT_MAX;
use filter::{Filter, HEADERS, WHOLE};
use raftq_core::packet::{Endpoint, NodeId, Proto};
use raftq_core::rules::table::Node;
use raftq_core::time::Nanos;
use ring::Ring;
use std::collections::BTreeSet;
use std::io;

/// The longest that the kernel keeps a packet before it hands over its copy, unless it is late.
pub const LATEST: Nanos = Nanos::from_millis(25);

/// Memory of all taps of a cluster, if it has few.
const MEMORY: usize = 64 << 20;

/// Observes one address family at one device, or at all devices of a bridge.
#[derive(Debug)]
pub struct Tap {
    method: Method,
    /// Its copies are older than those in the ring.
    backlog: Backlog,
}

#[derive(Debug)]
enum Method {
    Ring(Ring),
    Blocks(BlockRing),
}

impl Method {
    fn peek(&mut self, arrival: impl FnOnce(Nanos) -> Nanos) -> Option<Copied<'_>> {
        match self {
            Self::Ring(ring) => ring.peek(),
            Self::Blocks(blocks) => blocks.peek(arrival),
        }
    }

    fn advance(&mut self) {
        match self {
            Self::Ring(ring) => ring.advance(),
            Self::Blocks(blocks) => blocks.advance(),
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Ring(ring) => ring.is_empty(),
            Self::Blocks(blocks) => blocks.is_empty(),
        }
    }

    fn is_quarter_full(&self) -> bool {
        match self {
            Self::Ring(ring) => ring.is_quarter_full(),
            Self::Blocks(blocks) => blocks.is_quarter_full(),
        }
    }
}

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

/// Packets in one direction of a flow that the kernel has counted, and not copied.
#[derive(Clone, Copy, Debug)]
pub struct Counted {
    /// The sender. A port that is no peer port may be 0, if addresses identify the nodes.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The transport.
    pub proto: Proto,
    /// As [`Copied::leaves`].
    pub leaves: bool,
    /// How many packets.
    pub packets: u64,
    /// Their segments.
    pub segments: u64,
    /// Their bytes, from the IP header on.
    pub bytes: u64,
}

/// Opens taps for all peer packets to the nodes of a site, one of `sites`. With `whole`, packets
/// are copied, to read their data. If some nodes are on other hosts, packets to them are then
/// copied, too, because answers can only be read after their questions.
pub fn open_all(site: &Site, sites: usize, nodes: &[Node], whole: bool) -> io::Result<Vec<Tap>> {
    let dialled = site.dialled.iter().map(|it| &it.dialled);
    let ports: BTreeSet<u16> =
        nodes.iter().flat_map(|node| &node.endpoints).chain(dialled).map(|at| at.port).collect();
    let copy = if whole { WHOLE } else { HEADERS };
    let bytes = MEMORY / (sites * site.families.len()).max(1);
    let mut taps = Vec::new();
    let (devices, ethernet) = (devices(site, nodes)?, links::ethernet_devices(&site.ns)?);
    for &family in &site.families {
        for &Device { index, except, leads_away } in &devices {
            let leaving = site.translates || (whole && leads_away);
            let by_address = !whole && !site.shared && !leaving;
            let filter = Filter { family, ports: ports.clone(), copy, except, leaving, by_address };
            let device = (index, index.is_some_and(|index| ethernet.contains(&index)));
            taps.push(site.ns.enter(|| Tap::open(filter, device, bytes))??);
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
    fn open(filter: Filter, device: (Option<u32>, bool), bytes: usize) -> io::Result<Self> {
        let with_bpf = Ring::open(&filter, device, bytes).map(Method::Ring);
        let without = |e: io::Error| {
            log::debug!("packets are observed without BPF ({e})");
            BlockRing::open(filter, device.0, bytes).map(Method::Blocks)
        };
        with_bpf.or_else(without).map(|method| Self { method, backlog: Backlog::default() })
    }

    /// The next packet, if the kernel has handed it over. `arrival` converts a time of the wall
    /// clock to the monotonic clock.
    #[must_use]
    pub fn peek(&mut self, arrival: impl FnOnce(Nanos) -> Nanos) -> Option<Copied<'_>> {
        self.backlog.first().or_else(|| self.method.peek(arrival))
    }

    /// Whether all copies are read, also those that the kernel has not handed over yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.backlog.first().is_none() && self.method.is_empty()
    }

    /// Goes on to the packet after the one that [`Tap::peek`] has returned.
    pub fn advance(&mut self) {
        if !self.backlog.pop() {
            self.method.advance();
        }
    }

    /// If the ring is filling up, moves its copies into at most `spare` more bytes of ordinary
    /// memory. That is much faster than decoding them. [`Tap::peek`] returns them as before.
    pub fn make_room(&mut self, spare: usize, arrival: impl Fn(Nanos) -> Nanos) {
        if !self.method.is_quarter_full() {
            return;
        }
        let limit = self.backlog.memory() + spare;
        while self.method.peek(&arrival).is_some_and(|copied| self.backlog.push(copied, limit)) {
            self.method.advance();
        }
    }

    /// The memory of the unread copies that [`Tap::make_room`] has moved.
    #[must_use]
    pub const fn backlog_bytes(&self) -> usize {
        self.backlog.memory()
    }

    /// The packets since the last call that were not copied, because nothing reads their data.
    pub fn counted(&mut self) -> io::Result<Vec<Counted>> {
        match &mut self.method {
            Method::Ring(ring) if !ring.is_whole => ring.flows.counted(),
            _ => Ok(Vec::new()),
        }
    }

    /// From now on copies only the first bytes of packets from these senders to these receivers, at
    /// most [`SHORT_MAX`].
    pub fn shorten(&mut self, connections: &[(Endpoint, Endpoint)]) -> io::Result<()> {
        match &mut self.method {
            Method::Ring(ring) => ring.flows.replace(connections),
            Method::Blocks(blocks) => blocks.shorten(connections),
        }
    }

    /// How many packets were left out so far, because there was no room for their copies.
    pub fn lost(&mut self) -> io::Result<u64> {
        match &mut self.method {
            Method::Ring(ring) => Ok(ring.lost()),
            Method::Blocks(blocks) => blocks.lost(),
        }
    }
}

/// Whether taps can be opened in a namespace: the kernel may not support them, or forbid them. If
/// so, returns whether they use BPF.
pub fn check(ns: &NetNs) -> io::Result<bool> {
    let ports = BTreeSet::from([1]);
    let (family, leaving, by_address) = (Family::V4, false, false);
    let filter = Filter { family, ports, copy: HEADERS, except: None, leaving, by_address };
    ns.enter(|| Tap::open(filter, (None, false), 0))?
        .map(|tap| matches!(tap.method, Method::Ring(_)))
}
