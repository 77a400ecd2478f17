//! Finds the processes of nodes that raftq did not start.
//!
//! A node's processes are those that hold its listening peer socket at the moment of the fault,
//! including forks and supervisors, but never a container runtime's helper that publishes its port.

use raftq_core::packet::NodeId;
use raftq_core::rules::table::Node;
use raftq_kernel::net::container::Proxy;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::owners::Owners;
use raftq_kernel::net::topology::{self, Plan};
use raftq_kernel::recovery::paused::Pidfd;
use std::collections::BTreeMap;
use std::io;

/// Where the cluster's nodes are.
pub(super) struct Site {
    /// With their present addresses.
    pub(super) nodes: Vec<Node>,
    pub(super) plan: Plan,
    /// The namespace of each node that is watched; `None` if it has none at present.
    pub(super) homes: BTreeMap<NodeId, Option<NetNs>>,
}

impl Site {
    /// The ids of a node's processes; none if they are not found.
    pub(super) fn pids(&self, node: usize) -> Vec<u32> {
        self.processes(node).unwrap_or_default().iter().map(Pidfd::pid).collect()
    }

    /// The namespace of a node, and all nodes in it. It is not searched by address, if that can be
    /// avoided: another container may have the address by now.
    pub(super) fn home(&self, id: NodeId) -> Result<(NetNs, Vec<NodeId>), String> {
        let Some(known) = self.homes.get(&id) else {
            return topology::home(&self.nodes, id, &self.plan).map_err(|t| t.to_string());
        };
        let home = known.clone().ok_or("it has ended, and was not found at its address again")?;
        let is_here = |ns: &Option<NetNs>| ns.as_ref().is_some_and(|ns| ns.id() == home.id());
        let here = self.homes.iter().filter(|(_, ns)| is_here(ns)).map(|(id, _)| *id).collect();
        Ok((home, here))
    }

    /// The processes of a node. Each was seen to hold the node's socket after its pidfd was opened,
    /// so a signal reaches that process or none.
    pub(super) fn processes(&self, node: usize) -> Result<Vec<Pidfd>, String> {
        let id = NodeId::at(node);
        let (home, here) = self.home(id)?;
        // A process that serves several nodes is recognized only if all these nodes are searched.
        let ends = |id: NodeId| self.nodes[usize::from(id.0)].endpoints.clone();
        let all = here.into_iter().map(|id| (id, ends(id))).collect();
        let unseen = |e: io::Error| format!("cannot find its process in {home} ({e})");
        let mut owners =
            home.enter(|| Owners::open(all)).and_then(|opened| opened).map_err(unseen)?;
        let opened: Vec<Pidfd> =
            pids(&mut owners, id)?.into_iter().filter_map(|pid| Pidfd::open(pid).ok()).collect();
        let still = pids(&mut owners, id)?;
        let processes: Vec<Pidfd> =
            opened.into_iter().filter(|one| still.contains(&one.pid())).collect();
        if processes.is_empty() {
            return Err(format!("no process listens at its peer address in {home}"));
        }
        Ok(processes)
    }
}

/// The processes that hold a node's socket. Fails if one of them is not only the node.
fn pids(owners: &mut Owners, node: NodeId) -> Result<Vec<u32>, String> {
    let found = owners.refresh().map_err(|e| format!("cannot find its process ({e})"))?;
    let of = |wanted: NodeId| found.nodes.iter().find(|(id, _)| *id == wanted);
    let own = of(node).map_or(Vec::new(), |(_, pids)| pids.clone());
    let others = found.nodes.iter().filter(|(id, _)| *id != node).flat_map(|(_, pids)| pids);
    let others: Vec<u32> = others.copied().collect();
    for pid in &own {
        if *pid == 1 || *pid == std::process::id() {
            return Err(format!("process {pid} owns its socket, and raftq never acts on that one"));
        }
        // Killing a proxy would harm the container and leave the node alive.
        if let Some(proxy) = Proxy::of(*pid) {
            let hint = proxy.hint();
            return Err(format!(
                "process {pid} at its address is {proxy}, and not the node: {hint}"
            ));
        }
        if others.contains(pid) {
            return Err(format!("process {pid} also owns the socket of another node"));
        }
    }
    Ok(own)
}
