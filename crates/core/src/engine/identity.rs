//! Which nodes are the sender and the receiver of a packet.
//!
//! If each node has its own address, the packet's addresses are enough. If several nodes share a
//! network stack, only the end that uses a peer endpoint is known. The other end opened the
//! connection from some port of a shared address, and the owner of that socket has to be looked up.

use crate::packet::{Endpoint, NodeId, PacketView, mapped, tcp_flags};
use crate::rules::table::{CLIENTS, Dialled, Node};
use rustc_hash::FxBuildHasher;
use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv6Addr};

/// The two ends of a packet, as far as its addresses identify them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ends {
    /// Both are nodes.
    Known(NodeId, NodeId),
    /// The receiver is a node; a process on its network stack opened the connection.
    ToNode(NodeId),
    /// The sender is a node; a process on its network stack opened the connection.
    FromNode(NodeId),
    /// Not traffic between nodes.
    Foreign,
}

/// The endpoints and addresses of a cluster.
#[derive(Clone, Debug)]
pub struct Identity {
    endpoints: HashMap<Endpoint, NodeId, FxBuildHasher>,
    /// Addresses that belong to exactly one node, with its own network stack.
    owned: HashMap<u128, NodeId, FxBuildHasher>,
    /// Addresses of network stacks that several nodes share.
    shared: HashSet<u128, FxBuildHasher>,
    /// The address of the clients, if rules apply to them.
    clients: Option<u128>,
    /// The clients, if they share the network stack of the nodes, and the nodes' ports for them.
    local_clients: Option<(NodeId, HashMap<Endpoint, NodeId, FxBuildHasher>)>,
    /// A node whose address is not known, and the addresses that are not taken for it.
    absent: Option<(NodeId, HashSet<u128, FxBuildHasher>)>,
}

impl Identity {
    /// `shares_stack(node)` returns whether other nodes use the same network stack.
    #[must_use]
    pub fn new(nodes: &[Node], shares_stack: impl Fn(NodeId) -> bool) -> Self {
        let mut identity = Self {
            endpoints: HashMap::default(),
            owned: HashMap::default(),
            shared: HashSet::default(),
            clients: None,
            local_clients: None,
            absent: None,
        };
        for (i, node) in nodes.iter().enumerate() {
            let id = NodeId(i as u16);
            for &endpoint in node.endpoints.iter().filter(|end| end.is_known()) {
                if node.name == CLIENTS {
                    identity.clients = Some(endpoint.addr);
                } else {
                    identity.endpoints.insert(endpoint, id);
                }
                if shares_stack(id) {
                    identity.shared.insert(endpoint.addr);
                } else {
                    identity.owned.insert(endpoint.addr, id);
                }
            }
        }
        identity
    }

    /// Takes every unknown address, except those of `strangers`, for that of a node that has left
    /// its own. So the node cannot come back unseen.
    #[must_use]
    pub fn expecting(self, absent: Option<NodeId>, strangers: &[IpAddr]) -> Self {
        let strangers = strangers.iter().copied().map(mapped).collect();
        Self { absent: absent.map(|node| (node, strangers)), ..self }
    }

    /// Takes for `clients` every connection to one of these `ports` of the nodes, and those of
    /// other processes than nodes to a peer port.
    #[must_use]
    pub fn serving(self, clients: NodeId, ports: impl Iterator<Item = (Endpoint, NodeId)>) -> Self {
        Self { local_clients: Some((clients, ports.collect())), ..self }
    }

    /// The clients of [`Identity::serving`].
    #[inline]
    #[must_use]
    pub fn local_clients(&self) -> Option<NodeId> {
        self.local_clients.as_ref().map(|(clients, _)| *clients)
    }

    /// Whether an endpoint is one of the ports of [`Identity::serving`].
    #[inline]
    #[must_use]
    pub fn serves_at(&self, end: &Endpoint) -> bool {
        self.local_clients.as_ref().is_some_and(|(_, ports)| ports.contains_key(end))
    }

    /// Whether some senders can only be found by looking up the owner of a socket.
    #[must_use]
    pub fn asks(&self) -> bool {
        !self.shared.is_empty()
    }

    /// Finds the ends of a packet by its addresses.
    #[inline]
    #[must_use]
    pub fn ends(&self, view: &PacketView) -> Ends {
        let to = self.endpoints.get(&view.dst).copied();
        let from = self.endpoints.get(&view.src).copied();
        match (from, to) {
            (Some(from), Some(to)) => Ends::Known(from, to),
            (None, Some(to)) => match self.owned.get(&view.src.addr) {
                Some(&from) => Ends::Known(from, to),
                None if self.is_shared(view.src.addr) => Ends::ToNode(to),
                None => self.of_absent(view),
            },
            (Some(from), None) => match self.owned.get(&view.dst.addr) {
                Some(&to) => Ends::Known(from, to),
                None if self.is_shared(view.dst.addr) => Ends::FromNode(from),
                None => self.of_absent(view),
            },
            (None, None) => self.of_client(view).unwrap_or_else(|| self.of_absent(view)),
        }
    }

    /// The ends of a packet between a node and an unknown address.
    fn of_absent(&self, view: &PacketView) -> Ends {
        let Some((absent, strangers)) = &self.absent else { return Ends::Foreign };
        let (src, dst) = (&view.src.addr, &view.dst.addr);
        match (self.owned.get(src), self.owned.get(dst)) {
            (None, Some(&to)) if !strangers.contains(src) => Ends::Known(*absent, to),
            (Some(&from), None) if !strangers.contains(dst) => Ends::Known(from, *absent),
            _ => Ends::Foreign,
        }
    }

    /// The ends of a packet between a client and a node.
    fn of_client(&self, view: &PacketView) -> Option<Ends> {
        if let Some((clients, ports)) = &self.local_clients {
            let request = ports.get(&view.dst).map(|node| Ends::Known(*clients, *node));
            return request.or_else(|| Some(Ends::Known(*ports.get(&view.src)?, *clients)));
        }
        self.clients.filter(|clients| [view.src.addr, view.dst.addr].contains(clients))?;
        Some(Ends::Known(*self.owned.get(&view.src.addr)?, *self.owned.get(&view.dst.addr)?))
    }

    /// Which end opened a packet's connection: the one that does not use its peer endpoint. If both
    /// or neither do, only a SYN or SYN-ACK shows it.
    #[must_use]
    pub fn dialled(&self, view: &PacketView) -> Option<Dialled> {
        let listens = |end: &Endpoint| self.endpoints.contains_key(end) || self.serves_at(end);
        let (from, to) = (listens(&view.src), listens(&view.dst));
        let synack = tcp_flags::SYN | tcp_flags::ACK;
        match (from, to) {
            _ if self.clients == Some(view.src.addr) => Some(Dialled::BySender),
            _ if self.clients == Some(view.dst.addr) => Some(Dialled::ByReceiver),
            (false, true) => Some(Dialled::BySender),
            (true, false) => Some(Dialled::ByReceiver),
            _ if view.is_dial() => Some(Dialled::BySender),
            _ if view.flags & synack == synack => Some(Dialled::ByReceiver),
            _ => None,
        }
    }

    fn is_shared(&self, addr: u128) -> bool {
        !self.shared.is_empty() && (self.shared.contains(&addr) || is_loopback(addr))
    }
}

fn is_loopback(addr: u128) -> bool {
    // 127.0.0.0/8 in its mapped form, or ::1.
    const NET: u128 = 0xffff_7f00_0000;
    addr & !0x00ff_ffff == NET || addr == mapped(IpAddr::V6(Ipv6Addr::LOCALHOST))
}
