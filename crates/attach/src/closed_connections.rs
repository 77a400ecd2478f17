//! Connections that an earlier cluster has left behind. A socket outlives its process, and after a
//! partition it retransmits for minutes. Test suites start the next cluster at the same addresses.

use raftq_core::packet::Endpoint;
use raftq_core::rules::table::Node;
use raftq_kernel::net::listeners::Sockets;
use raftq_kernel::net::topology::Plan;

/// Both ends of each such connection. Only within one network stack are both sockets visible.
pub(super) fn find(plan: &Plan, nodes: &[Node]) -> Vec<[Endpoint; 2]> {
    let mut found = Vec::new();
    for site in &plan.sites {
        let peers = || site.local.iter().flat_map(|node| &nodes[usize::from(node.0)].endpoints);
        let is_here = |end: &Endpoint| {
            end.socket_addr().ip().is_loopback()
                || (site.shared && peers().any(|peer| peer.addr == end.addr))
        };
        match Sockets::open(&site.ns).and_then(|mut sockets| sockets.orphaned()) {
            Ok(all) => found.extend(all.into_iter().filter(|ends| ends.iter().all(is_here))),
            Err(e) => log::debug!("cannot list the closed sockets of {} ({e})", site.ns),
        }
    }
    found
}
