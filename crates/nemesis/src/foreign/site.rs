//! Finds the processes of nodes that raftq did not start.
//!
//! A node's processes are those that hold its listening peer socket at the moment of the fault,
//! and their descendants. A supervisor is left out, and so is a descendant that is another node. A
//! container runtime's helper that publishes the node's port is refused.

use super::supervisors;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Node;
use raftq_kernel::family::Family;
use raftq_kernel::net::container::Proxy;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::owners::Owners;
use raftq_kernel::net::topology::{self, Plan};
use raftq_kernel::recovery::paused::Pidfd;
use raftq_kernel::recovery::undo::ProcessId;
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

/// What the processes of a node are found from.
#[derive(Default)]
pub(super) struct Processes {
    /// Those that hold its socket.
    pub(super) listeners: Vec<ProcessId>,
    /// Those of the other nodes, if this one has descendants.
    pub(super) spared: Vec<u32>,
}

impl Processes {
    pub(super) fn family(&self) -> Family {
        let mut family = Family::of(self.listeners.iter().copied());
        family.spare(&self.spared);
        family
    }
}

impl Site {
    /// The ids of the processes that hold a node's socket; none if they are not found.
    pub(super) fn pids(&self, node: usize) -> Vec<u32> {
        self.listeners(node).unwrap_or_default().iter().map(Pidfd::pid).collect()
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

    /// The processes of a node. Fails unless it listens.
    pub(super) fn processes(&self, node: usize) -> Result<Processes, String> {
        let listeners = self.listeners(node)?.iter().map(Pidfd::id).collect();
        let mut found = Processes { listeners, spared: Vec::new() };
        if found.family().search() != found.listeners {
            let others = (0..self.nodes.len()).filter(|other| *other != node);
            found.spared = others.filter_map(|other| self.holders(other)).flatten().collect();
        }
        Ok(found)
    }

    /// All holders of a node's socket, also those that raftq would not act on.
    fn holders(&self, node: usize) -> Option<Vec<u32>> {
        let id = NodeId::at(node);
        let found = self.owners(id).ok()?.1.refresh().ok()?;
        found.nodes.into_iter().find_map(|(of, pids)| (of == id).then_some(pids))
    }

    fn owners(&self, id: NodeId) -> Result<(NetNs, Owners), String> {
        let (home, here) = self.home(id)?;
        // A process that serves several nodes is recognized only if all these nodes are searched.
        let ends = |id: NodeId| self.nodes[usize::from(id.0)].endpoints.clone();
        let all = here.into_iter().map(|id| (id, ends(id))).collect();
        let unseen = |e: io::Error| format!("cannot find its process in {home} ({e})");
        let owners = home.enter(|| Owners::open(all)).and_then(|opened| opened).map_err(unseen)?;
        Ok((home, owners))
    }

    /// Each was seen to hold the node's socket after its pidfd was opened, so a signal reaches that
    /// process or none.
    fn listeners(&self, node: usize) -> Result<Vec<Pidfd>, String> {
        let id = NodeId::at(node);
        let (home, mut owners) = self.owners(id)?;
        let ports: Vec<u16> =
            self.nodes.iter().flat_map(|node| &node.endpoints).map(|end| end.port).collect();
        let opened: Vec<Pidfd> = pids(&mut owners, id, &ports)?
            .into_iter()
            .filter_map(|pid| Pidfd::open(pid).ok())
            .collect();
        let still = pids(&mut owners, id, &ports)?;
        let processes: Vec<Pidfd> =
            opened.into_iter().filter(|one| still.contains(&one.pid())).collect();
        if processes.is_empty() {
            return Err(format!("no process listens at its peer address in {home}"));
        }
        Ok(processes)
    }
}

/// The processes that hold a node's socket. Fails if one of them is not only the node.
fn pids(owners: &mut Owners, node: NodeId, ports: &[u16]) -> Result<Vec<u32>, String> {
    let found = owners.refresh().map_err(|e| format!("cannot find its process ({e})"))?;
    let of = |wanted: NodeId| found.nodes.iter().find(|(id, _)| *id == wanted);
    let mut own = of(node).map_or(Vec::new(), |(_, pids)| pids.clone());
    let supervisors = supervisors::among(&own, ports);
    own.retain(|pid| !supervisors.contains(pid));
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
