//! Finds members that the user has not named, by the connections that nodes open to them.
//!
//! No rule applies to such a member, so a node that is cut off from `rest` may keep its majority.

use super::attached::Attached;
use raftq_core::packet::{Endpoint, NodeId};
use raftq_core::rules::table::NodeBits;
use raftq_datapath::socket_lookup;
use raftq_kernel::net::listeners::Sockets;
use raftq_kernel::net::topology::{Hook, Site};
use raftq_results::gap::{Gap, Missing};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// The most that are reported.
const REPORTED_MAX: usize = 8;

/// What all looks together have shown.
#[derive(Debug, Default)]
pub struct UnlistedMembers {
    /// What nodes have dialled, and looks like a peer.
    dialled: BTreeSet<Endpoint>,
    /// The addresses of nodes, and those that are translated to them.
    of_nodes: BTreeSet<Endpoint>,
}

impl UnlistedMembers {
    /// Looks at the sockets of the nodes, as far as they are on this host and keep their addresses.
    pub fn look(&mut self, attached: &Attached) -> io::Result<()> {
        let (table, mut homes) = (&attached.table, attached.homes());
        let members = &attached.nodes()[..table.members().len()];
        let elsewhere = attached.plan.elsewhere(members.len());
        let here = (0..members.len()).map(NodeId::at).filter(|node| !elsewhere.contains(node));
        let homes = here.map(|node| homes.remove(&node).flatten());
        let homes: Option<BTreeMap<_, _>> = homes.map(|ns| ns.map(|ns| (ns.id(), ns))).collect();
        let is_waived = table.optional_nodes == NodeBits::MAX;
        let may_move = members.iter().any(|node| node.container().is_some());
        let Some(homes) = homes.filter(|_| !is_waived && !may_move) else { return Ok(()) };
        self.of_nodes.extend(members.iter().flat_map(|node| &node.endpoints));
        let ports: BTreeSet<u16> = self.of_nodes.iter().map(|end| end.port).collect();
        let (mut opened, mut accepted) = (Vec::new(), BTreeSet::new());
        for (id, ns) in homes {
            // On a host of several, other programs may use the same ports.
            let is_here = |it: &&Site| (it.shared || it.is_part) && it.ns.id() == id;
            let site = attached.plan.sites.iter().find(is_here).filter(|it| it.hook == Hook::Input);
            let mut owners = site.map(|it| socket_lookup::open_owners(table, it)).transpose()?;
            if let Some(owners) = &mut owners {
                owners.refresh()?;
            }
            if let Some(owners) = owners.as_mut().filter(|_| elsewhere.is_empty()) {
                // With a protocol, the messages of those that dial show them for certain.
                self.dialled.extend(owners.other_instances(table.protocol.is_none())?);
            }
            for ends in Sockets::open(&ns)?.connected(&ports)? {
                let [local, remote] = <[_; 2]>::from(ends).map(Endpoint::new);
                let owner = owners.as_mut().map(|it| it.known_node(local, remote)).transpose()?;
                match owner {
                    Some(None) => {}
                    _ if ports.contains(&local.port) => accepted.extend([remote]),
                    _ => opened.push((local, remote)),
                }
            }
        }
        // A translation keeps the source. But a connection to a known node may have the same.
        for (source, _) in opened.iter().filter(|it| self.of_nodes.contains(&it.1)) {
            accepted.remove(source);
        }
        for (source, remote) in opened {
            // So may one that an unlisted member on the same host has opened.
            let is_on_host = source.addr == remote.addr || remote.socket_addr().ip().is_loopback();
            let is_translated = accepted.contains(&source) && !is_on_host;
            let all = if is_translated { &mut self.of_nodes } else { &mut self.dialled };
            all.insert(remote);
        }
        Ok(())
    }

    /// A gap for each one that was found in so many seconds.
    #[must_use]
    pub fn gaps(&self, seconds: f64) -> Vec<Gap> {
        let gap = |at: &Endpoint| {
            let cause = format!(
                "a node is connected to {}, which looks like a member, and no rule applies to it; \
                 add each member to `cluster.nodes`, or set `cluster.optional` to `any`",
                at.socket_addr()
            );
            Gap::new(Missing::Node, cause, (0.0, seconds))
        };
        self.dialled.difference(&self.of_nodes).take(REPORTED_MAX).map(gap).collect()
    }
}
