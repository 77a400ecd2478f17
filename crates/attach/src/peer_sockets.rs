//! What sockets show of peer ports without packets.
//!
//! Such a port may be right: in many systems a leader dials its followers, and is never dialled. It
//! is wrong if nothing listens there, or if the peers connect to another one.

use super::attached::Attached;
use raftq_core::packet::{Endpoint, NodeId};
use raftq_datapath::socket_lookup;
use raftq_kernel::net::listeners::Sockets;
use raftq_kernel::net::netns::NetNs;
use std::collections::BTreeMap;
use std::io;

/// The most connections of one network stack that are examined.
const CONNECTIONS_MAX: usize = 2_000;

/// What all looks together have shown of a port.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PortState {
    pub(crate) listens: bool,
    /// A port of the same node that is no peer port, and that a peer has connected to.
    pub(crate) dialled_instead: Option<u16>,
}

/// The ports that were looked at.
#[derive(Clone, Debug, Default)]
pub struct PeerSockets(pub(super) BTreeMap<(NodeId, u16), PortState>);

impl PeerSockets {
    /// Looks at these ports, as far as they are on this host.
    pub fn look(&mut self, attached: &Attached, ports: &[(NodeId, u16)]) {
        for &(node, port) in ports {
            if let Err(e) = self.look_at(attached, node, port) {
                log::debug!("cannot list the sockets at port {port} ({e})");
            }
        }
    }

    fn look_at(&mut self, attached: &Attached, node: NodeId, port: u16) -> io::Result<()> {
        let Some(ns) = attached.homes().remove(&node).flatten() else { return Ok(()) };
        let members = &attached.nodes()[..attached.table.members().len()];
        let own = &members[usize::from(node.0)].endpoints;
        let (mut sockets, state) = (Sockets::open(&ns)?, self.0.entry((node, port)).or_default());
        let ends: Vec<Endpoint> = own.iter().copied().filter(|end| end.port == port).collect();
        state.listens |= sockets.is_bound(&ends)?;
        let instead = at_other_ports(attached, &ns)?.into_iter().find(|it| it.to == node);
        state.dialled_instead = instead.map(|it| it.local.port).or(state.dialled_instead);
        Ok(())
    }
}

/// A connection from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Connection {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    /// The end that has accepted it.
    pub(super) local: Endpoint,
    remote: Endpoint,
}

/// The connections that nodes in a namespace have accepted from peers, but not at a peer port.
pub(super) fn at_other_ports(attached: &Attached, ns: &NetNs) -> io::Result<Vec<Connection>> {
    let members = &attached.nodes()[..attached.table.members().len()];
    let site = attached.plan.sites.iter().find(|it| it.shared && it.ns.id() == ns.id());
    let owners = site.map(|site| socket_lookup::open_owners(&attached.table, site));
    let mut owners = owners.transpose()?;
    owners.iter_mut().try_for_each(|owners| owners.refresh().map(drop))?;
    let mut holder = |end: Endpoint, other| {
        if let Some(owners) = &mut owners {
            return owners.known_node(end, other);
        }
        let mut all = members.iter().map(|member| &member.endpoints);
        Ok(all.position(|ends| ends.iter().any(|it| it.addr == end.addr)).map(NodeId::at))
    };
    let mut found = Vec::new();
    for (local, remote) in Sockets::open(ns)?.accepted()?.into_iter().take(CONNECTIONS_MAX) {
        let (local, remote) = (Endpoint::new(local), Endpoint::new(remote));
        if let Some(to) = holder(local, remote)?
            && let Some(node) = members.get(usize::from(to.0))
            && node.endpoints.iter().all(|end| end.port != local.port)
            && let Some(from) = holder(remote, local)?.filter(|from| *from != to)
        {
            found.push(Connection { from, to, local, remote });
        }
    }
    Ok(found)
}
