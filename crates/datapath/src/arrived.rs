//! The counts of all peer packets, including those that were not queued.

use super::senders::Between;
use raftq_core::engine::counters::Count;
use raftq_core::engine::port_use::PortUse;
use raftq_core::packet::{LinkId, PacketView, Proto};
use raftq_core::rules::table::Node;

/// The traffic of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Segments that have arrived.
    pub segments: u64,
    /// Their bytes, from the IP header on.
    pub bytes: u64,
    /// The segments that were queued and judged. `None`: all of them.
    pub judged: Option<u64>,
}

/// What the taps have shown.
#[derive(Debug)]
pub struct Arrived {
    /// For each link id, the segments that have arrived and their bytes.
    links: Box<[(Count, Count)]>,
    /// For each link id, the peer ports that were used.
    ports: Box<[PortUse]>,
    /// Packets from and to nodes.
    packets: Count,
    /// Those from or to a process that is no node.
    foreign: Count,
    /// Those whose sender was not found.
    unidentified: Count,
    /// Packets that were not copied, because there was no room.
    pub(super) missed: Count,
}

impl Arrived {
    /// Zeroes for so many link ids.
    #[must_use]
    pub fn new(links: usize) -> Self {
        let ports = (0..links).map(|_| PortUse::default()).collect();
        let links = (0..links).map(|_| Default::default()).collect();
        let (packets, foreign, unidentified, missed) = Default::default();
        Self { links, ports, packets, foreign, unidentified, missed }
    }

    /// Counts packets, with their segments and bytes.
    #[inline]
    pub(super) fn count(&self, between: Between, [packets, segments, bytes]: [u64; 3]) {
        self.packets.add(packets);
        match between {
            Between::Nodes(link) => {
                let counts = &self.links[usize::from(link.0)];
                counts.0.add(segments);
                counts.1.add(bytes);
            }
            Between::Unknown => self.unidentified.add(packets),
            Between::Stranger => self.foreign.add(packets),
        }
    }

    /// Notes the ports of segments, whether or not rules apply.
    #[inline]
    pub(super) fn note_ports(
        &self,
        nodes: &[Node],
        link: LinkId,
        view: &PacketView,
        [segments, bytes]: [u64; 2],
    ) {
        let ports = self.ports(link);
        ports.note(nodes, link, view.proto, [view.src.port, view.dst.port], segments);
        // Counts have no flags, but resets and acknowledgements have only headers and a timestamp.
        let bare = if view.src.socket_addr().is_ipv4() { 52 } else { 72 };
        ports.note_process(view.proto == Proto::Udp || bytes > segments * bare);
    }

    /// The peer ports that were used on a link.
    #[must_use]
    pub fn ports(&self, link: LinkId) -> &PortUse {
        &self.ports[usize::from(link.0)]
    }

    /// The segments of a link and their bytes.
    #[must_use]
    pub fn link(&self, link: LinkId) -> [&Count; 2] {
        let (segments, bytes) = &self.links[usize::from(link.0)];
        [segments, bytes]
    }

    /// The counts over all links.
    #[must_use]
    pub fn totals(&self) -> [&Count; 4] {
        [&self.packets, &self.foreign, &self.unidentified, &self.missed]
    }

    /// The traffic of a link, of which this was judged. The others are counted a little later.
    #[must_use]
    pub fn with(&self, link: LinkId, judged: Traffic) -> Traffic {
        let (segments, bytes) = &self.links[usize::from(link.0)];
        Traffic {
            segments: segments.get().max(judged.segments),
            bytes: bytes.get().max(judged.bytes),
            judged: Some(judged.segments),
        }
    }

    /// Packets from and to nodes.
    #[must_use]
    pub fn packets(&self) -> u64 {
        self.packets.get()
    }

    /// Packets between a node and a process that is no node, on network stacks that nodes share.
    #[must_use]
    pub fn foreign(&self) -> u64 {
        self.foreign.get()
    }

    /// Packets whose connection was closed before its process was looked up, on network stacks that
    /// nodes share.
    #[must_use]
    pub fn unidentified(&self) -> u64 {
        self.unidentified.get()
    }

    /// Packets that were not copied, because there was no room.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.missed.get()
    }
}
