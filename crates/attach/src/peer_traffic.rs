//! Whether the packets of each node and each peer port were seen, in both directions.

use super::attached::Attached;
use super::peer_sockets::{PeerSockets, PortState};
use raftq_core::engine::counters::Counters;
use raftq_core::engine::port_use::{PortUse, port_bit};
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::Table;
use raftq_core::rules::table::Node;
use raftq_datapath::arrived::Arrived;
use raftq_results::obligations::{Declared, Obligations};
use std::collections::BTreeSet;

/// So many delivered segments get a response. Fewer may be the last ones of a connection.
const UNANSWERED_MIN: u64 = 8;

/// The packets between the nodes so far.
pub struct PeerTraffic<'a> {
    pub(crate) table: &'a Table,
    pub(crate) counters: &'a Counters,
    pub(crate) arrived: Option<&'a Arrived>,
}

impl<'a> PeerTraffic<'a> {
    /// The traffic that an attached raftq has counted.
    #[must_use]
    pub fn of(attached: &'a Attached) -> Self {
        let Attached { table, counters, arrived, .. } = attached;
        Self { table, counters, arrived: arrived.as_deref() }
    }

    /// The obligations of nodes and ports, with what was observed.
    #[must_use]
    pub fn obligations(&self, sockets: &PeerSockets) -> Obligations {
        let mut all = Obligations::default();
        for node in self.required() {
            let name = &self.node(node).name;
            let (seen, responds) =
                (Declared::Node(name.clone()), Declared::Responses(name.clone()));
            all.declare(seen.clone());
            // One gap is enough for a node without any packet.
            let Some(directions) = self.directions(node, sockets) else { continue };
            all.declare(responds.clone());
            all.observe(&responds, self.responses(node));
            all.observe(&seen, directions);
            self.ports(node).for_each(|port| all.observe(&seen, self.port(node, port, sockets)));
        }
        all
    }

    /// The nodes whose packets have to be seen.
    pub fn required(&self) -> impl Iterator<Item = NodeId> {
        let count = Some(self.table.members().len()).filter(|count| *count > 1);
        let all = 0..count.unwrap_or_default();
        all.filter(|node| self.table.optional_nodes & 1 << node == 0).map(NodeId::at)
    }

    /// Their ports that no packet has used, and all ports of a node that may be down.
    #[must_use]
    pub fn unused_ports(&self) -> Vec<(NodeId, u16)> {
        let all = self.required().flat_map(|node| self.ports(node).map(move |port| (node, port)));
        all.filter(|(node, port)| !self.is_used(*node, *port) || !self.has_run(*node)).collect()
    }

    /// `None` if nothing was seen.
    fn directions(&self, node: NodeId, sockets: &PeerSockets) -> Option<Result<(), String>> {
        let has_packets = |from, to| self.used(from, to).read() != [0; 4];
        let sent = self.peers(node).any(|peer| has_packets(node, peer));
        let received = self.peers(node).any(|peer| has_packets(peer, node));
        // Short connections on a shared stack have no known sender, unless a rule concerns them.
        let is_anonymous = self.arrived.is_some_and(|all| all.unidentified() > 0)
            && self.ports(node).all(|port| state(sockets, node, port).listens);
        let is_cut = |peer| self.undelivered(node, peer) + self.undelivered(peer, node) > 0;
        let name = &self.node(node).name;
        // Nothing is known of the sockets on other hosts.
        let listens =
            self.ports(node).filter_map(|port| Some(sockets.0.get(&(node, port))?.listens));
        let listens = listens.max();
        let may_run = listens.unwrap_or_else(|| !sent || self.peers(node).any(is_cut));
        match (sent, received) {
            _ if is_anonymous => Some(Ok(())),
            (false, false) => None,
            _ if !may_run && !self.has_run(node) => Some(Err(match listens {
                Some(_) => format!("{name} is down: nothing listened at its address"),
                None => format!("{name} may be down: it sent only acknowledgements and resets"),
            })),
            (true, true) => Some(Ok(())),
            _ if self.peers(node).any(is_cut) => Some(Ok(())),
            (true, false) => Some(Err(format!("packets from {name} were seen, but none to it"))),
            (false, true) => Some(Err(format!("packets to {name} were seen, but none from it"))),
        }
    }

    /// Behind a translated address, responses arrive from an address that is no node's.
    fn responses(&self, node: NodeId) -> Result<(), String> {
        for peer in self.peers(node) {
            let requests = self.used(peer, node).requests.get();
            let delivered = requests.saturating_sub(self.undelivered(peer, node));
            if delivered >= UNANSWERED_MIN && self.used(node, peer).from.get() == 0 {
                let [name, peer] = [node, peer].map(|id| &self.node(id).name);
                return Err(format!(
                    "{name} got {delivered} segments from {peer}, and no response was seen: if \
                     {peer} dials a translated address, as for a Service, responses pass the rules"
                ));
            }
        }
        Ok(())
    }

    fn port(&self, node: NodeId, port: u16, sockets: &PeerSockets) -> Result<(), String> {
        let PortState { listens, dialled_instead } = state(sockets, node, port);
        let is_dialled = self.ports(node).any(|port| self.is_used(node, port));
        let is_usual = self.peers(node).any(|peer| self.is_used(peer, port));
        let why = match dialled_instead.filter(|_| !is_dialled) {
            _ if self.is_used(node, port) || (listens && is_usual) => return Ok(()),
            None if listens || is_usual => return Ok(()),
            None => String::new(),
            Some(other) => format!(", whose peers connect to port {other}"),
        };
        Err(format!("no packet was seen at port {port} of {}{why}", self.node(node).name))
    }

    fn has_run(&self, node: NodeId) -> bool {
        self.peers(node).any(|peer| self.used(node, peer).has_process.get() > 0)
    }

    fn is_used(&self, node: NodeId, port: u16) -> bool {
        let bit = port_bit(self.node(node), port);
        let bits = |peer| self.used(peer, node).to.get() | self.used(node, peer).from.get();
        self.peers(node).any(|peer| bits(peer) & bit != 0)
    }

    /// At most so many segments were dropped by raftq, or are still held.
    fn undelivered(&self, from: NodeId, to: NodeId) -> u64 {
        let link = self.counters.link(LinkId::new(from, to, self.table.nodes.len()));
        let held = link.delayed.get().min(self.counters.totals.held_most.get());
        link.dropped.get() + link.trimmed.get() + held
    }

    fn used(&self, from: NodeId, to: NodeId) -> PortUse {
        let (link, both) = (LinkId::new(from, to, self.table.nodes.len()), PortUse::default());
        both.merge(self.counters.link(link).ports.read());
        self.arrived.iter().for_each(|copied| both.merge(copied.ports(link).read()));
        both
    }

    fn node(&self, node: NodeId) -> &Node {
        &self.table.nodes[usize::from(node.0)]
    }

    fn peers(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        (0..self.table.members().len()).map(NodeId::at).filter(move |peer| *peer != node)
    }

    fn ports(&self, node: NodeId) -> impl Iterator<Item = u16> {
        self.node(node).endpoints.iter().map(|end| end.port).collect::<BTreeSet<_>>().into_iter()
    }
}

fn state(sockets: &PeerSockets, node: NodeId, port: u16) -> PortState {
    sockets.0.get(&(node, port)).copied().unwrap_or_default()
}
