//! The network namespace that has a node's addresses and sockets, and what changes in it.

use raftq_core::rules::table::Node;
use raftq_kernel::net::links::{self, AddressWatch};
use raftq_kernel::net::listeners::Sockets;
use raftq_kernel::net::netns::{self, NetNs};
use raftq_kernel::net::topology::ips;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

/// The namespace of a node. This keeps it alive.
pub(super) struct NodeNamespace {
    pub(super) ns: NetNs,
    addresses: AddressWatch,
    /// `None` if the kernel cannot list sockets.
    sockets: Option<Sockets>,
}

/// What happened to the addresses of a node since the last look.
#[derive(Default)]
pub(super) struct Changes {
    /// An address that was missing at some moment.
    pub(super) missing: Option<IpAddr>,
    /// Another one that the namespace had at such a moment.
    pub(super) instead: Option<IpAddr>,
    /// Whether an address is missing now.
    pub(super) is_missing: bool,
    /// Why some changes are not known.
    pub(super) unknown: Option<io::Error>,
}

/// A namespace and its addresses at one moment.
pub(super) struct Space {
    pub(super) ns: NetNs,
    pub(super) addresses: Vec<IpAddr>,
    /// Whether a process was seen in it.
    pub(super) is_used: bool,
}

impl NodeNamespace {
    pub(super) fn open(ns: NetNs) -> io::Result<Self> {
        Ok(Self { addresses: AddressWatch::open(&ns)?, sockets: Sockets::open(&ns).ok(), ns })
    }

    /// Whether a process or a name still leads to it.
    pub(super) fn exists(&mut self) -> bool {
        let at = self.ns.reference();
        if at.path.as_deref().and_then(netns::id_at) == Some(at.id) {
            return true;
        }
        NetNs::find(at).ok().flatten().map(|found| self.ns = found).is_some()
    }

    /// Its addresses as of the last [`NodeNamespace::changes`].
    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        self.addresses.addresses()
    }

    pub(super) fn changes(&mut self, node: &Node) -> Changes {
        let mut changes = Changes::default();
        let mut see = |present: &[IpAddr]| {
            changes.missing = changes.missing.or(missing(node, present));
            changes.instead = changes.instead.or(instead(node, present));
            changes.is_missing = missing(node, present).is_some();
        };
        let unknown = self.addresses.update(&mut see).err();
        see(&self.addresses.addresses());
        Changes { unknown, ..changes }
    }

    /// The inodes of the TCP sockets that listen at the node's addresses; `None` if not known.
    pub(super) fn listeners(&mut self, node: &Node) -> Option<BTreeSet<u32>> {
        self.sockets.as_mut()?.listening_at(&node.endpoints).ok()
    }

    /// The own and the other end of the TCP connections that use one of these ports.
    pub(super) fn connections(&mut self, ports: &BTreeSet<u16>) -> Vec<(SocketAddr, SocketAddr)> {
        let found = self.sockets.as_mut().map(|sockets| sockets.connected(ports));
        found.and_then(Result::ok).unwrap_or_default()
    }
}

impl Space {
    pub(super) fn of(ns: NetNs) -> Self {
        let found = links::addresses(&ns).unwrap_or_default();
        Self { addresses: found.iter().map(|at| at.addr).collect(), ns, is_used: false }
    }

    /// Every namespace that a name or a process leads to.
    pub(super) fn all() -> Vec<Self> {
        let mut seen = BTreeSet::new();
        let of_processes = NetNs::all_of_processes();
        let used: BTreeSet<_> = of_processes.iter().map(NetNs::id).collect();
        let all = NetNs::all_named().into_iter().chain(of_processes);
        let space = |ns: NetNs| Self { is_used: used.contains(&ns.id()), ..Self::of(ns) };
        all.filter(|ns| seen.insert(ns.id())).map(space).collect()
    }

    pub(super) fn has_all(&self, node: &Node) -> bool {
        self.has_any(node) && missing(node, &self.addresses).is_none()
    }

    pub(super) fn has_any(&self, node: &Node) -> bool {
        ips(node).any(|ip| !ip.is_loopback() && self.addresses.contains(&ip))
    }
}

/// An address of the node that is not present. Every namespace has the loopback addresses.
fn missing(node: &Node, present: &[IpAddr]) -> Option<IpAddr> {
    ips(node).find(|ip| !ip.is_loopback() && !present.contains(ip))
}

/// An address that the node could use in place of one that is missing.
pub(super) fn instead(node: &Node, present: &[IpAddr]) -> Option<IpAddr> {
    let missing = missing(node, present)?;
    let alike = present.iter().copied().filter(|ip| ip.is_ipv4() == missing.is_ipv4());
    links::only_reachable(alike).into_iter().find(|ip| ips(node).all(|own| own != *ip))
}
