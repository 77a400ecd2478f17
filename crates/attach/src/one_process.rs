//! Rejects nodes inside one process whose packets cannot be distinguished.

use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::table::{CLIENTS, Node};
use raftq_kernel::net::owners::Owners;
use raftq_kernel::net::topology::Plan;
use raftq_kernel::poll;

/// How long a process that is ending may take to close its sockets.
const ENDING: Nanos = Nanos::from_millis(200);

/// Whether the requests of a cluster's protocol show which node has sent them.
#[must_use]
pub fn names_senders(table: &Table) -> bool {
    table.protocol.is_some_and(|protocol| protocol.member_at().is_some())
}

/// Fails if a process listens for several nodes, unless each has an address of its own and dials
/// from it.
pub fn check(nodes: &[Node], plan: &Plan) -> Result<(), Error> {
    for site in plan.sites.iter().filter(|site| site.shared) {
        let node = |id: NodeId| &nodes[usize::from(id.0)];
        let members = site.local.iter().filter(|id| node(**id).name != CLIENTS);
        let local: Vec<_> = members.map(|id| (*id, node(*id).endpoints.clone())).collect();
        let look = || site.ns.enter(|| Owners::open(local.clone())?.indistinct())?;
        // For a moment, the listener of a node that is being killed has no visible process.
        let found = look().or_else(|_| {
            poll::pause(ENDING);
            look()
        });
        let found = found.map_err(|e| raftq_datapath::socket_lookup::unasked(site, &e))?;
        let names: Vec<&str> = found.iter().map(|id| node(id).name.as_str()).collect();
        if !names.is_empty() {
            return Err(Error::with_hint(
                format!(
                    "{} run in one process, and raftq cannot see which of them has sent a packet",
                    names.join(", ")
                ),
                "give each node an address of its own from 127.0.0.2 up, and bind its outgoing \
                 connections to it; or start each node as a process. hashicorp/raft needs only \
                 `protocol: hashicorp`, under `raftq exec` or with --inline",
            ));
        }
    }
    Ok(())
}
