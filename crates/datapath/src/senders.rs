//! Finds out between which nodes a copied packet was sent.
//!
//! On a shared network stack the owner of a socket has to be looked up, as for queued packets
//! (`socket_lookup.rs`). But a copy is read some 40 ms after its packet arrived. If the socket is
//! closed by then, the sender stays unknown, and the packet counts for no link.

use super::socket_lookup::{self, Stacks};
use raftq_common::time::Nanos;
use raftq_core::engine::Question;
use raftq_core::engine::flows::{Dialler, FLOWS_MAX, FlowKey, Flows};
use raftq_core::engine::identity::{Ends, Identity};
use raftq_core::packet::{Endpoint, LinkId, NodeId, PacketView, Proto};
use raftq_core::rules::Table;
use rustc_hash::FxHashSet;

/// The ends of a copied packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Between {
    /// Two nodes.
    Nodes(LinkId),
    /// A node and a process that was not found, and may be a node.
    Unknown,
    /// A node and a process that is no node.
    Stranger,
}

impl Between {
    pub(super) fn link(self) -> Option<LinkId> {
        if let Self::Nodes(link) = self { Some(link) } else { None }
    }
}

/// The directions of connections whose packets were seen where they enter a bridge. Only those
/// whose addresses were translated behind that, as for a published port of the host, are read where
/// they leave it.
pub(super) struct Entered {
    seen: Option<FxHashSet<(Endpoint, Endpoint, Proto)>>,
}

impl Entered {
    /// `watches_exits`: whether there are copies of packets that leave a bridge.
    pub(super) fn new(watches_exits: bool) -> Self {
        Self { seen: watches_exits.then(FxHashSet::default) }
    }

    /// Whether this is the only copy of its packet that has these addresses.
    #[inline]
    pub(super) fn is_new(&mut self, view: &PacketView, leaves: bool) -> bool {
        let Some(seen) = &mut self.seen else { return true };
        let direction = (view.src, view.dst, view.proto);
        if leaves {
            return !seen.contains(&direction);
        }
        // A packet enters before it leaves, so that this needs to remember only the latest.
        if seen.len() >= FLOWS_MAX {
            seen.clear();
        }
        seen.insert(direction);
        true
    }
}

/// What is known of the cluster's connections.
pub(super) struct Senders {
    identity: Identity,
    nodes: usize,
    stacks: Stacks,
    flows: Flows,
}

impl Senders {
    /// `shared` are the nodes that share a network stack with others, and `stacks` their stacks.
    pub(super) fn new(table: &Table, shared: &[NodeId], stacks: Stacks) -> Self {
        let limit = if shared.is_empty() { 0 } else { FLOWS_MAX };
        Self {
            identity: Identity::new(&table.nodes, |node| shared.contains(&node)),
            nodes: table.nodes.len(),
            stacks,
            flows: Flows::new(limit),
        }
    }

    pub(super) fn relocate(&mut self, identity: Identity) {
        self.identity = identity;
    }

    /// The number of nodes.
    pub(super) fn nodes(&self) -> usize {
        self.nodes
    }

    /// The ends of a packet that arrived at `at`, in the site with this index, and the node that
    /// sent it, if it is known. `None` if neither end is a node.
    #[inline]
    pub(super) fn of(
        &mut self,
        at: Nanos,
        view: &PacketView,
        site: u16,
    ) -> Option<(Between, Option<NodeId>)> {
        let (peer, sends) = match self.identity.ends(view) {
            Ends::Known(from, to) => {
                return Some((Between::Nodes(LinkId::new(from, to, self.nodes)), Some(from)));
            }
            Ends::Foreign => return None,
            Ends::ToNode(peer) => (peer, true),
            Ends::FromNode(peer) => (peer, false),
        };
        let between = match self.dialler(at, view, site, sends) {
            Dialler::Node(other) => {
                let (from, to) = if sends { (other, peer) } else { (peer, other) };
                return Some((Between::Nodes(LinkId::new(from, to, self.nodes)), Some(from)));
            }
            Dialler::Stranger(_) => Between::Stranger,
            _ => Between::Unknown,
        };
        Some((between, (!sends).then_some(peer)))
    }

    /// Who opened the connection of a packet, which has it as its sender or receiver.
    fn dialler(&mut self, at: Nanos, view: &PacketView, queue: u16, sends: bool) -> Dialler {
        let (key, _) = FlowKey::of(view.src, view.dst, view.proto);
        let flow = self.flows.touch(at, key, view).id;
        let known = self.flows.get(flow);
        match known.dialler {
            Dialler::Node(_) => return known.dialler,
            Dialler::Stranger(until) | Dialler::Unfound(until) | Dialler::Closed(until)
                if at < until =>
            {
                return known.dialler;
            }
            _ => {}
        }
        let (local, remote) = if sends { (view.src, view.dst) } else { (view.dst, view.src) };
        let (generation, proto) = (known.generation, view.proto);
        let question = Question { flow, generation, proto, local, remote, queue };
        let found = socket_lookup::answer(&mut self.stacks, &question).dialler(at);
        self.flows.get_mut(flow).dialler = found;
        found
    }
}
