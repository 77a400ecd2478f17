//! Connections that an earlier cluster has left behind. A socket outlives its process, and after a
//! partition it retransmits for minutes. Test suites start the next cluster at the same addresses.

use raftq_core::packet::Endpoint;
use raftq_core::rules::table::Node;
use raftq_kernel::net::listeners::{Closing, Sockets};
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::topology::{Plan, home};
use std::collections::BTreeMap;

/// The most that one host reports to the others.
pub const REPORTED_MAX: usize = 1_024;

/// The sending and the receiving end of a connection.
pub type Ends = [Endpoint; 2];

/// The closed connections from this host to any of these nodes.
#[must_use]
pub fn towards(nodes: &[Node]) -> Vec<Ends> {
    let orphans = NetNs::current().map(|ns| closing(&ns).unwrap_or_default().orphans);
    let is_of_node = |[_, to]: &Ends| nodes.iter().any(|node| has_address(node, *to));
    orphans.into_iter().flatten().filter(is_of_node).take(REPORTED_MAX).collect()
}

/// Those that lead to a node of this host, which has no socket to read them. `elsewhere` are the
/// closed connections of other hosts.
pub(super) fn find(plan: &Plan, nodes: &[Node], elsewhere: &[Ends]) -> Vec<Ends> {
    let local = plan.sites.iter().flat_map(|site| &site.local);
    let homes = local.filter_map(|id| home(nodes, *id, plan).ok());
    let homes: BTreeMap<_, _> = homes.map(|(ns, own)| (ns.id(), (ns, own))).collect();
    let all: Vec<_> = homes.values().filter_map(|(ns, own)| Some((closing(ns)?, own))).collect();
    let is_unread = |ends: &Ends| {
        all.iter().any(|(sockets, own)| {
            let is_here = if ends[1].socket_addr().ip().is_loopback() {
                sockets.orphans.contains(ends)
            } else {
                own.iter().any(|id| has_address(&nodes[usize::from(id.0)], ends[1]))
            };
            is_here && !sockets.read.contains(ends)
        })
    };
    let orphans = all.iter().flat_map(|(sockets, _)| &sockets.orphans).chain(elsewhere);
    orphans.copied().filter(is_unread).collect()
}

fn closing(ns: &NetNs) -> Option<Closing> {
    let all = Sockets::open(ns).and_then(|mut sockets| sockets.closing());
    all.inspect_err(|e| log::debug!("cannot list the closed sockets of {ns} ({e})")).ok()
}

fn has_address(node: &Node, end: Endpoint) -> bool {
    node.endpoints.iter().any(|own| own.addr == end.addr)
}
