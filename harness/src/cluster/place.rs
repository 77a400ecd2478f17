//! The namespace, address and ports of each node.

use crate::adapter::{Adapter, NodePlace};
use crate::netns::{BridgeOptions, Bridged, Namespace, Stack};
use crate::{Error, Result};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The distance between the port numbers of two nodes that share an address.
const PORT_STEP: u16 = 100;

/// How nodes are distributed over namespaces and addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topology {
    /// One namespace per node behind a bridge, with addresses from 10.77.0.1.
    Namespaces,
    /// One namespace, in which all nodes use 127.0.0.1, with ports 100 apart.
    Loopback,
    /// One namespace, in which the nodes use 127.0.0.1, 127.0.0.2 and so on.
    Addresses127,
}

/// The network of a cluster. Dropping it removes the network.
#[derive(Debug)]
pub(super) struct Net {
    topology: Topology,
    made: Built,
}

#[derive(Debug)]
enum Built {
    Bridged(Bridged),
    Stack(Stack),
    /// Nodes on other hosts, with their addresses and data directories. Clients run in this
    /// process's own namespace.
    Elsewhere(Namespace, Vec<(IpAddr, PathBuf)>),
}

impl Net {
    /// The network of nodes on other hosts.
    pub(super) fn elsewhere(places: Vec<(IpAddr, PathBuf)>) -> Self {
        let made = Built::Elsewhere(Namespace::own(), places);
        Self { topology: Topology::Namespaces, made }
    }

    pub(super) fn new(topology: Topology, nodes: usize) -> Result<Self> {
        let made = match topology {
            Topology::Namespaces => {
                Built::Bridged(Bridged::new("rqrun", nodes, BridgeOptions::default())?)
            }
            Topology::Loopback | Topology::Addresses127 => Built::Stack(Stack::new("rqrun")?),
        };
        Ok(Self { topology, made })
    }

    pub(super) fn places(
        &self,
        adapter: &Adapter,
        nodes: usize,
        data: &Path,
    ) -> Result<Vec<NodePlace>> {
        let place = |i: usize| {
            let number = u8::try_from(i + 1).expect("a cluster has a few nodes");
            let (address, step) = match self.topology {
                Topology::Namespaces => (Bridged::v4(i), 0),
                Topology::Loopback => {
                    (IpAddr::V4(Ipv4Addr::LOCALHOST), PORT_STEP * u16::from(number))
                }
                Topology::Addresses127 => (IpAddr::V4(Ipv4Addr::new(127, 0, 0, number)), 0),
            };
            let ports = adapter.ports_of(i, step)?;
            let name = format!("n{number}");
            let (address, data) = match &self.made {
                Built::Elsewhere(_, places) => places[i].clone(),
                _ => (address, data.join(&name)),
            };
            let netns = self.node(i).map(Namespace::path);
            Ok(NodePlace { name, address, ports, data, netns, url: None })
        };
        (0..nodes).map(place).collect()
    }

    /// Checks that no two nodes use the same port.
    pub(super) fn check_distinct(places: &[NodePlace]) -> Result<()> {
        let mut taken: BTreeMap<_, (&str, &str)> = BTreeMap::new();
        for place in places {
            for (name, port) in place.ports.iter().filter(|_| place.is_ours()) {
                let own = (place.name.as_str(), name.as_str());
                let before = taken.insert((place.address, *port), own);
                if let Some((node, other)) = before.filter(|it| it.0 != place.name) {
                    return Err(Error::new(format!(
                        "{}: its {name} port {}:{port} is in use: it is {node}'s {other} port; \
                         change node.ports in the adapter",
                        place.name, place.address
                    )));
                }
            }
        }
        Ok(())
    }

    /// Checks that the ports of a node are free. Otherwise the node would fail some seconds later,
    /// with an error of its own.
    pub(super) fn check_ports(&self, place: &NodePlace) -> Result<()> {
        // On another host, its agent checks them.
        let Some(space) = self.node_space(&place.name) else { return Ok(()) };
        let taken = space.inside(|| {
            let is_taken = |port: u16| {
                TcpListener::bind((place.address, port))
                    .is_err_and(|e| e.kind() == ErrorKind::AddrInUse)
            };
            place.ports.iter().filter(|(_, port)| is_taken(**port)).find(|(_, port)| {
                end_connections(SocketAddr::new(place.address, **port));
                is_taken(**port)
            })
        })?;
        taken.map_or(Ok(()), |(name, port)| {
            Err(Error::new(format!(
                "{}: its {name} port {}:{port} is in use; change node.ports in the adapter, or \
                 after a restart let the node set SO_REUSEADDR",
                place.name, place.address
            )))
        })
    }

    /// The namespace in which clients run.
    pub(super) fn clients(&self) -> &Namespace {
        match &self.made {
            Built::Bridged(net) => net.hub(),
            Built::Stack(stack) => stack.namespace(),
            Built::Elsewhere(own, _) => own,
        }
    }

    /// The namespace after those of so many nodes and its address, if there is one.
    pub(super) fn after_nodes(&self, nodes: usize) -> Option<(&Namespace, IpAddr)> {
        let Built::Bridged(net) = &self.made else { return None };
        Some((net.nodes().get(nodes)?, Bridged::v4(nodes)))
    }

    pub(super) fn all(&self) -> Vec<&Namespace> {
        match &self.made {
            Built::Bridged(net) => net.nodes().iter().chain([net.hub()]).collect(),
            Built::Stack(stack) => vec![stack.namespace()],
            Built::Elsewhere(own, _) => vec![own],
        }
    }

    /// The namespace of all nodes, if they share one.
    pub(super) fn shared(&self) -> Option<&Namespace> {
        match &self.made {
            Built::Bridged(_) | Built::Elsewhere(..) => None,
            Built::Stack(stack) => Some(stack.namespace()),
        }
    }

    /// The namespace of a node, if it is on this host.
    fn node(&self, i: usize) -> Option<&Namespace> {
        match &self.made {
            Built::Bridged(net) => Some(&net.nodes()[i]),
            Built::Stack(stack) => Some(stack.namespace()),
            Built::Elsewhere(..) => None,
        }
    }

    fn node_space(&self, name: &str) -> Option<&Namespace> {
        let number: usize = name.trim_start_matches('n').parse().unwrap_or(1);
        self.node(number.checked_sub(1)?)
    }
}

/// Ends the connections that a former process has left at a port of raftq's own namespace. Without
/// `SO_REUSEADDR` they would keep its successor from listening for a minute.
fn end_connections(at: SocketAddr) {
    let words = ["--kill", "--tcp", "state", "connected", "src", &at.to_string()];
    // The caller sees whether it has helped.
    let _ = Command::new("ss").args(words).output();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_nodes_may_share_a_port_or_an_address_but_not_both() {
        let adapter = Adapter::load("etcd").expect("it is built in");
        let places = |hosts: [u8; 2]| {
            let hosts = hosts.map(|host| (IpAddr::from([10, 0, 0, host]), PathBuf::from("/data")));
            Net::elsewhere(hosts.into()).places(&adapter, 2, Path::new("")).expect("ports")
        };
        assert_eq!(Net::check_distinct(&places([1, 2])), Ok(()));
        let error = Net::check_distinct(&places([1, 1])).expect_err("they collide");
        assert!(error.message.starts_with("n2: its client port 10.0.0.1:2379"), "{error}");
    }
}
