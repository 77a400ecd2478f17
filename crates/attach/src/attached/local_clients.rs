//! The clients of a test, which share the network stack of its nodes.
//!
//! They have no address of their own. So they are whatever connects to a port of a node that is no
//! peer port. These ports are found and queued only when a rule names the clients.

use super::Attached;
use raftq_common::Error;
use raftq_core::engine::identity::Identity;
use raftq_core::packet::{Endpoint, NodeId};
use raftq_datapath::mailbox::{Order, Relocation};
use raftq_datapath::socket_lookup;

impl Attached {
    /// Lets rules on the clients act at all ports that the nodes have now. Returns the new ones.
    pub fn find_client_ports(&mut self) -> Result<Vec<(Endpoint, NodeId)>, Error> {
        let Some((clients, _)) = self.table.clients() else { return Ok(Vec::new()) };
        let is_theirs = |local: &[NodeId]| local.contains(&clients);
        let Some(site) = self.plan.sites.iter().find(|it| it.shared && is_theirs(&it.local)) else {
            return Ok(Vec::new());
        };
        let (found, mut new) = socket_lookup::open_owners(&self.table, site)
            .and_then(|mut owners| Ok((owners.refresh()?, owners.other_ports()?)))
            .map_err(|e| socket_lookup::unasked(site, &e))?;
        if !found.ambiguous.is_empty() {
            return Err(Error::with_hint(
                "nodes run in one process, so raftq cannot see which of them a client connects to",
                "for rules on `clients`, start each node as a process",
            ));
        }
        let is_first = self.following.client_ports.is_none();
        // A node that is down keeps its ports.
        let ports = self.following.client_ports.get_or_insert_default();
        new.retain(|(at, node)| ports.insert(*at, *node) != Some(*node));
        if is_first || !new.is_empty() {
            let ports = ports.clone().into_iter();
            let identity = Identity::new(self.nodes(), |node| site.local.contains(&node));
            let identity = identity.serving(clients, ports);
            let translations = super::address_changes::translations(&self.plan, self.nodes());
            let relocation =
                Relocation { identity, translations, site: None, endpoints: Vec::new() };
            self.order(Order::Relocate(Box::new(relocation)))?;
            self.select_again()?;
        }
        Ok(new)
    }
}
