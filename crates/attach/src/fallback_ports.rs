//! Finds nodes that have gone around a fault by another port, as etcd does with a second peer URL.
//!
//! Nodes also have connections that are not for Raft, so one counts only if it lasts, if its link
//! had a fault, and if no node was connected to such a port at the start.

use super::attached::Attached;
use super::peer_sockets::{Connection, at_other_ports};
use raftq_common::time::Nanos;
use raftq_core::packet::LinkId;
use raftq_core::rules::table::NodeBits;
use raftq_kernel::poll;
use raftq_results::gap::{Gap, Missing};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// A connection for a single request is over by then.
const LASTING: Nanos = Nanos::from_millis(200);

/// The ports besides the peer ports at which nodes were connected to each other at the start.
#[derive(Debug)]
pub struct FallbackPorts(BTreeSet<u16>);

impl FallbackPorts {
    /// Looks at the sockets of the nodes, before a fault has made them try another port.
    pub fn at_start(attached: &Attached) -> io::Result<Self> {
        Ok(Self(connections(attached)?.iter().map(|it| it.local.port).collect()))
    }

    /// Looks again after so many seconds.
    pub fn gap(&self, attached: &Attached, seconds: f64) -> io::Result<Option<Gap>> {
        let had_fault = |from, to| {
            let link = LinkId::new(from, to, attached.table.nodes.len());
            let counts = &attached.counters.links[usize::from(link.0)];
            counts.dropped.get() + counts.trimmed.get() > 0
        };
        let mut new = connections(attached)?;
        new.retain(|it| {
            !self.0.contains(&it.local.port)
                && (had_fault(it.from, it.to) || had_fault(it.to, it.from))
        });
        if !new.is_empty() {
            poll::pause(LASTING);
            let later = connections(attached)?;
            new.retain(|it| later.contains(it));
        }
        Ok(new.first().map(|it| {
            let [from, to] = [it.from, it.to].map(|id| &attached.nodes()[usize::from(id.0)].name);
            let cause = format!(
                "{from} has connected to {to} at {}, where no rule applies, so a fault may have \
                 been bypassed; list all peer addresses of a node as `at: [A, B]`, or set \
                 `cluster.optional` to `any`",
                it.local.socket_addr()
            );
            Gap::new(Missing::Node, cause, (0.0, seconds))
        }))
    }
}

fn connections(attached: &Attached) -> io::Result<Vec<Connection>> {
    let mut all = Vec::new();
    if attached.table.optional_nodes != NodeBits::MAX {
        let homes = attached.homes().into_values().flatten();
        for ns in homes.map(|ns| (ns.id(), ns)).collect::<BTreeMap<_, _>>().values() {
            all.extend(at_other_ports(attached, ns)?);
        }
    }
    Ok(all)
}
