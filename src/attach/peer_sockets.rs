//! What sockets show of peer ports without packets.
//!
//! Such a port may be right: in many systems a leader dials its followers, and is never dialled. It
//! is wrong if nothing listens there, or if the peers connect to another one.

use super::attached::Attached;
use crate::datapath::socket_lookup;
use crate::kernel::net::listeners::Sockets;
use crate::packet::{Endpoint, NodeId};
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
    pub(crate) fn look(&mut self, attached: &Attached, ports: &[(NodeId, u16)]) {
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
        let site = attached.plan.sites.iter().find(|it| it.shared && it.local.contains(&node));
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
        for (local, remote) in sockets.accepted()?.into_iter().take(CONNECTIONS_MAX) {
            let (local, remote) = (Endpoint::new(local), Endpoint::new(remote));
            if own.iter().all(|end| end.port != local.port)
                && holder(local, remote)? == Some(node)
                && holder(remote, local)?.is_some_and(|peer| peer != node)
            {
                state.dialled_instead = Some(local.port);
                break;
            }
        }
        Ok(())
    }
}
