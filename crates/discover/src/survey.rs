//! The clusters that seem to run on this host: containers and pods with the program of a shipped
//! adapter, and a peer port. No request is sent to any of them.

use super::kafka;
use super::kubernetes::Pod;
use super::names;
use super::peer_ports::{self, Sockets};
use raftq_common::Error;
use raftq_core::packet::Endpoint;
use raftq_core::rules::locator::{Deployment, Located};
use raftq_core::rules::table::{Node, Place};
use raftq_harness::adapter::{self, Adapter};
use raftq_kernel::net::container::{self, Container, Runtime};
use serde_json::{Map, Value, json};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// Programs whose name does not begin with that of their adapter.
const PROGRAMS: [(&str, &str); 7] = [
    ("bao", "vault:openbao"),
    ("openbao", "vault:openbao"),
    ("raftq-hashicorp", "hashicorp"),
    ("raftq-openraft", "openraft"),
    ("raftq", "embedded"),
    ("weed", "seaweedfs"),
    ("beam", "rabbitmq"),
];

/// A cluster that was seen.
#[derive(Clone, Debug)]
pub struct Seen {
    /// The adapter that fits it.
    pub adapter: &'static str,
    /// Its Compose project or `StatefulSet`, if it has one.
    pub deployment: Option<Deployment>,
    containers: Vec<Container>,
    /// The peer port of each container.
    pub ports: Vec<u16>,
    /// Whether its deployment has further clusters.
    has_neighbours: bool,
    /// The containers of the same system that listen at its peer port, and have no peer.
    unconnected: Vec<String>,
}

/// The shipped adapter for a program or an image.
fn adapter_of(program: &str) -> Option<&'static str> {
    let mut all = adapter::shipped().map(|name| (name, name)).chain(PROGRAMS);
    all.find(|(start, _)| program.starts_with(start)).map(|(_, adapter)| adapter)
}

fn adapters_of(programs: &BTreeSet<String>) -> Vec<&'static str> {
    Vec::from_iter(programs.iter().filter_map(|it| adapter_of(it)).collect::<BTreeSet<_>>())
}

/// The adapters that fit a container, and the peer port of its controller of Kafka.
fn adapters_in(one: &Container) -> (Vec<&'static str>, Option<u16>) {
    let (mut all, controller) = (adapters_of(&one.programs()), kafka::controller_port(one));
    // Brokers and tools have that name, too.
    all.retain(|it| *it != kafka::ADAPTER);
    all.extend(controller.and(Some(kafka::ADAPTER)));
    (all, controller)
}

fn deployment(one: &Container) -> Option<Deployment> {
    if let Some(service) = &one.service {
        return Some(Deployment::Compose(service.project.clone()));
    }
    let (namespace, pod) =
        one.name.split_once('/').filter(|_| one.runtime == Runtime::Kubernetes)?;
    let (name, _) = pod.rsplit_once('-').filter(|(_, number)| number.parse::<u16>().is_ok())?;
    Some(Deployment::StatefulSet { name: name.into(), namespace: Some(namespace.into()) })
}

/// Whether the current directory belongs to a Compose project. No other cluster is taken then.
#[must_use]
pub fn is_in_project() -> bool {
    names::of_this_directory().is_some()
}

/// The clusters of the current directory's Compose project; without a project, all clusters.
#[must_use]
pub fn all() -> Vec<Seen> {
    among(names::of_this_directory().unwrap_or_else(Container::all))
}

/// Outside of a project: the URL at which a program of this host listens at etcd's port for
/// clients, or at the one that the user has set.
#[must_use]
pub fn etcd() -> Option<String> {
    let adapter = Adapter::load("etcd").ok().filter(|_| !is_in_project())?;
    let at = raftq_kernel::net::listeners::at_port(adapter.ports()["client"])?;
    Some(format!("{}://{at}", adapter.scheme()))
}

fn sockets(one: &Container) -> Sockets {
    let accepted = one.accepted().into_iter().map(|(own, other)| (own.port(), other.ip()));
    Sockets { addresses: one.addresses(), listening: one.ports(), accepted: accepted.collect() }
}

/// The peer port and the nodes of a cluster of any system in a Compose project: the largest group
/// of containers that listen at one port, and are connected to each other there.
#[must_use]
pub fn peers_in_project(name: &str) -> Option<(u16, Vec<String>)> {
    let all = names::project(name).ok()?.into_iter().filter(Container::has_own_network);
    let (containers, sockets): (Vec<_>, Vec<_>) = all.map(|it| (it.clone(), sockets(&it))).unzip();
    let port = peer_ports::shared(&sockets)?;
    let nodes = containers.into_iter().filter(|it| it.owns_port(port)).collect::<Vec<_>>();
    Some((port, names::named_apart(&nodes).into_iter().map(|it| it.name).collect()))
}

fn among(containers: Vec<Container>) -> Vec<Seen> {
    let ports = |name| Adapter::load(name).map_or_default(|it| it.ports());
    let known = adapter::shipped().chain(PROGRAMS.map(|(_, name)| name));
    let usual = known.map(|name| (name, LazyCell::new(move || ports(name))));
    let usual: BTreeMap<_, _> = usual.collect();
    let (mut groups, mut all) = (Vec::<(_, Vec<_>)>::new(), Vec::new());
    for one in containers.into_iter().filter(Container::has_own_network) {
        let (adapters, controller) = adapters_in(&one);
        // A container may run several systems, such as Nomad and a Consul agent.
        let taken = adapters.iter().flat_map(|it| usual[it].values().copied());
        let taken: BTreeSet<u16> = taken.collect();
        for adapter in adapters {
            let Some(&peer) = usual[adapter].get("peer") else { continue };
            let mut sockets = sockets(&one);
            sockets.listening.retain(|port| match adapter {
                kafka::ADAPTER => Some(*port) == controller,
                _ => *port == peer || !taken.contains(port),
            });
            let (key, member) = ((adapter, peer, deployment(&one)), (one.clone(), sockets));
            match groups.iter_mut().find(|it| it.0 == key) {
                Some((_, members)) => members.push(member),
                None => groups.push((key, vec![member])),
            }
        }
    }
    // `--compose` takes the first, and Kafka mostly runs beside the cluster that is meant.
    groups.sort_by_key(|((adapter, ..), _)| *adapter == kafka::ADAPTER);
    for ((adapter, peer, deployment), members) in groups {
        let (containers, sockets): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        let ports = match adapter {
            kafka::ADAPTER => peer_ports::known(&sockets),
            _ => peer_ports::find(&sockets, peer),
        };
        let is_unconnected =
            |i: &usize| ports[*i].is_none() && sockets[*i].listening.contains(&peer);
        let unconnected = (0..ports.len()).filter(is_unconnected);
        let unconnected = unconnected.map(|i| containers[i].name.clone()).collect();
        let ports = containers.into_iter().zip(ports);
        let nodes = names::one_per_network(ports.filter_map(|it| Some((it.0, it.1?))).collect());
        let (containers, ports) = nodes.into_iter().unzip();
        all.push(Seen {
            adapter,
            deployment,
            containers,
            ports,
            has_neighbours: false,
            unconnected,
        });
    }
    // A single server beside a cluster is not what the user means.
    let least = if all.iter().any(|it| it.containers.len() > 1) { 2 } else { 1 };
    all.retain(|it| it.containers.len() >= least);
    for i in 0..all.len() {
        all[i].has_neighbours =
            all.iter().filter(|it| it.deployment == all[i].deployment).count() > 1;
    }
    all
}

/// The clusters of a Compose project.
pub fn of_project(name: &str) -> Result<Vec<Seen>, Error> {
    Ok(among(names::project(name)?))
}

/// The shipped adapter that fits a Compose project or some pods, if one does.
pub fn adapter_for(deployment: &Deployment) -> Result<Option<&'static str>, Error> {
    Ok(match deployment {
        Deployment::Compose(name) => of_project(name)?.first().map(|seen| seen.adapter),
        _ => {
            Pod::all(deployment)?.iter().flat_map(|pod| &pod.programs).find_map(|it| adapter_of(it))
        }
    })
}

/// The shipped adapter that fits a node, if that is a container or a pod.
#[must_use]
pub fn adapter_of_node(node: &Node) -> Option<&'static str> {
    let name = node.container()?;
    let adapters = match container::by_name(name).ok()? {
        Some(one) => adapters_in(&one).0,
        None if name.contains('/') => {
            adapters_of(&Pod::named(name).ok()?.programs.into_iter().collect())
        }
        None => return None,
    };
    let has_port = |name: &&str| {
        let port = Adapter::load(name).ok().map(|adapter| adapter.ports()["peer"]);
        node.endpoints.iter().any(|at| Some(at.port) == port)
    };
    match adapters[..] {
        [only] => Some(only),
        ref several => several.iter().copied().find(has_port),
    }
}

impl Seen {
    /// Whether this is the name of its adapter, with or without its variant.
    #[must_use]
    pub fn fits(&self, name: &str) -> bool {
        self.adapter == name || self.adapter.split(':').next() == Some(name)
    }

    /// Its nodes, as they are written in `cluster`. Warns of servers that may be members, too.
    #[must_use]
    pub fn nodes(&self) -> Map<String, Value> {
        for name in &self.unconnected {
            log::warn!(
                "no node is connected to the container {}, so no fault or check includes it; if it \
                 is a member, wait until it has joined, or list it in `cluster.nodes`",
                raftq_common::text::shown(name)
            );
        }
        let key =
            if self.containers[0].runtime == Runtime::Kubernetes { "pod" } else { "container" };
        let named = names::named_apart(&self.containers).into_iter();
        let node = |place, port: u16| match place {
            Place::Container(name) => json!({ key: name, "at": port }),
            _ => Value::Null,
        };
        named.zip(&self.ports).map(|(one, port)| (one.name, node(one.place, *port))).collect()
    }

    /// Its nodes, at their present addresses.
    #[must_use]
    pub fn located(&self) -> Vec<Node> {
        let node = |(one, port): (Located, &u16)| Node {
            endpoints: Endpoint::all(&one.addresses, [*port]),
            name: one.name,
            place: one.place,
        };
        names::named_apart(&self.containers).into_iter().zip(&self.ports).map(node).collect()
    }

    /// The options that name it on a command line.
    #[must_use]
    pub fn options(&self) -> String {
        match &self.deployment {
            Some(Deployment::Compose(project)) if self.has_neighbours => {
                format!("--compose {project} --adapter {}", self.adapter)
            }
            Some(Deployment::Compose(project)) => format!("--compose {project}"),
            Some(Deployment::StatefulSet { name, namespace: Some(namespace) }) => {
                format!("--statefulset {name} --namespace {namespace}")
            }
            _ => {
                let client = Adapter::load(self.adapter).map_or(0, |it| it.ports()["client"]);
                let first = self.containers[0].addresses().into_iter().next();
                let at = first.map(|ip| std::net::SocketAddr::new(ip, client).to_string());
                format!("--adapter {} --attach http://{}", self.adapter, at.unwrap_or_default())
            }
        }
    }
}

impl std::fmt::Display for Seen {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (adapter, count) = (self.adapter, self.containers.len());
        let place = self.deployment.as_ref().map_or("containers".into(), ToString::to_string);
        let text = format!("{count} nodes of {adapter} in {place}");
        f.write_str(&raftq_common::text::shown(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_known_program_has_an_adapter_that_can_be_loaded() {
        assert_eq!(["bao", "vault"].map(adapter_of), [Some("vault:openbao"), Some("vault")]);
        for (program, name) in PROGRAMS {
            assert!(Adapter::load(name).is_ok(), "{program}");
        }
    }
}
