//! Finds the addresses of containers, Compose services, pods and host names.

use super::forward::Forward;
use super::kubernetes::{self, Pod};
use super::pinned;
use raftq_common::Error;
use raftq_core::packet::{Endpoint, NodeId};
use raftq_core::rules::locator::{Deployment, Located, Locator, Wanted};
use raftq_core::rules::table::{Node, Place};
use raftq_kernel::net::container::{self, Container, Proxy};
use raftq_kernel::net::owners::Owners;
use raftq_kernel::net::{links, topology, translations};
use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

/// The name of the Compose project of the current directory.
pub const THIS_PROJECT: &str = ".";

/// The files that Compose looks for.
const COMPOSE_FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// Finds nodes on this host, or with a fleet through the API of Kubernetes.
#[derive(Debug, Default)]
pub struct Names {
    /// Whether the nodes are on other hosts.
    is_remote: bool,
    known: Mutex<HashMap<Wanted, Vec<Located>>>,
    forwards: Mutex<HashMap<(String, u16), Forward>>,
}

impl Locator for Names {
    fn locate(&self, wanted: &Wanted) -> Result<Vec<Located>, Error> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = known.get(wanted) {
            return Ok(found.clone());
        }
        let found = match wanted {
            Wanted::Container(name) if self.is_remote => vec![self.of_pod(Pod::named(name)?)?],
            Wanted::Container(name) => vec![of_name(name)?],
            Wanted::Unit(name, port) => vec![super::units::locate(name, *port, self.is_remote)?],
            Wanted::Host(name, port) => vec![self.of_host(name, *port)?],
            Wanted::All(Deployment::Compose(project), port) => of_project(project, *port)?,
            Wanted::All(deployment, _) => {
                let pods = Pod::all(deployment)?.into_iter().map(|pod| self.of_pod(pod));
                let pods: Vec<Located> = pods.collect::<Result<_, _>>()?;
                if pods.is_empty() {
                    let hint = "check the labels and the namespace with `kubectl get pods`";
                    return Err(Error::with_hint(format!("found none of {deployment}"), hint));
                }
                pods
            }
        };
        Ok(known.entry(wanted.clone()).or_insert(found).clone())
    }
}

impl Names {
    /// For nodes on this host, or on those of a fleet.
    #[must_use]
    pub fn new(is_remote: bool) -> Arc<Self> {
        Arc::new(Self { is_remote, ..Self::default() })
    }

    fn of_pod(&self, Pod { name, addresses, host, .. }: Pod) -> Result<Located, Error> {
        if !self.is_remote && Container::named(&name).is_empty() {
            return Err(Error::with_hint(
                format!("the pod {name} runs on {host}, and raftq does not find it on this host"),
                "run raftq as root there; or install agents with `raftq fleet up --kubernetes`, \
                 and add --fleet kubernetes",
            ));
        }
        let short = name.rsplit('/').next().unwrap_or_default().to_owned();
        Ok(Located { name: short, addresses, place: Place::Container(name) })
    }

    /// The container that the others reach by this name; or else what this host's resolver says.
    fn of_host(&self, name: &str, port: u16) -> Result<Located, Error> {
        let all = if self.is_remote { Vec::new() } else { listening_at(port) };
        match resolved_among(&all, &all, name)[..] {
            [] => {}
            [one] => return Ok(located(one)),
            ref several => {
                let names: Vec<&str> = several.iter().map(|one| one.name.as_str()).collect();
                let why = format!("`{name}` means {}, in different networks", names.join(" and "));
                return Err(Error::with_hint(why, "name the one you mean with `container:`"));
            }
        }
        let found = (name, port).to_socket_addrs().into_iter().flatten().map(|at| at.ip());
        let addresses: Vec<IpAddr> = found.collect::<BTreeSet<_>>().into_iter().collect();
        if addresses.is_empty() {
            return Err(Error::with_hint(
                format!("neither this host nor a container with the port {port} resolves `{name}`"),
                as_root("write its address, or name its `container`, `service` or `pod`"),
            ));
        }
        Ok(Located { name: name.to_owned(), addresses, place: Place::Unsaid })
    }

    /// The address of a name that the node at `asked` advertises for a peer, as it resolves it.
    #[must_use]
    pub fn resolve(
        &self,
        asked: SocketAddr,
        nodes: &[Node],
        name: &str,
        port: u16,
    ) -> Option<IpAddr> {
        if self.is_remote {
            // The DNS name of a pod begins with its own name.
            let is_meant = |node: &&Node| {
                node.container().and_then(|it| it.rsplit('/').next()) == name.split('.').next()
            };
            return topology::ips(nodes.iter().find(is_meant)?).next();
        }
        let (all, at) = (listening_at(port), behind_proxy(asked));
        let own = all.iter().find(|one| one.addresses().contains(&at));
        let askers = own.map_or(&all[..], std::slice::from_ref);
        let [one] = resolved_among(askers, &all, name)[..] else {
            // The address of a Service is no container's.
            let (known, mut said) =
                (translations::find(nodes), askers.iter().flat_map(|it| it.resolve(name)));
            let is_dialled =
                |ip: &IpAddr| known.iter().any(|it| it.dialled.socket_addr().ip() == *ip);
            return said.find(is_dialled);
        };
        let (own, mut said) = (one.addresses(), askers.iter().flat_map(|it| it.resolve(name)));
        said.find(|ip| own.contains(ip))
    }

    /// The node that is the container of this host with this address, if there is one.
    #[must_use]
    pub fn container_at(&self, name: &str, at: SocketAddr) -> Option<Node> {
        let all = if self.is_remote { Vec::new() } else { listening_at(at.port()) };
        let mut found = all.iter().filter(|one| one.addresses().contains(&at.ip()));
        let Located { addresses, place, .. } =
            located(found.next().filter(|_| found.next().is_none())?);
        Some(Node {
            name: name.to_owned(),
            endpoints: Endpoint::all(&addresses, [at.port()]),
            place,
        })
    }

    /// The same for a service of systemd.
    #[must_use]
    pub fn unit_at(&self, name: &str, at: SocketAddr) -> Option<Node> {
        if self.is_remote { None } else { super::units::node_at(name, at) }
    }

    /// Whether pods are reached through ports of this host, since their addresses cannot be.
    #[must_use]
    pub fn forwards(&self) -> bool {
        self.is_remote && !kubernetes::is_inside()
    }

    /// Where clients on this host reach a node that is a container or a pod: at the first of these
    /// ports that it has, in a network in which it listens there.
    pub fn client_address(&self, node: &Node, ports: &[u16]) -> Result<Option<SocketAddr>, Error> {
        let Some((name, ip)) = node.container().zip(topology::ips(node).next()) else {
            return Ok(None);
        };
        if !self.is_remote {
            let Some(one) = container::by_name(name)? else { return Ok(None) };
            let at = |&port: &u16| topology::ips(node).map(move |ip| SocketAddr::new(ip, port));
            return Ok(ports.iter().flat_map(at).find(|at| one.listens_at(*at)));
        }
        let Some(((namespace, pod), &port)) = name.split_once('/').zip(ports.first()) else {
            return Ok(None);
        };
        if !self.forwards() {
            return Ok(Some((ip, port).into()));
        }
        let mut all = self.forwards.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(&(name.to_owned(), port)) {
            return Ok(Some(known.at));
        }
        let forward = Forward::start(namespace, &format!("pod/{pod}"), port)?;
        Ok(Some(all.entry((name.to_owned(), port)).or_insert(forward).at))
    }
}

/// Whether the process of a node listens at a port. `None` if this host does not show that.
#[must_use]
pub fn owns_port(node: &Node, port: u16) -> Option<bool> {
    let peers = node.endpoints.iter().map(|at| at.socket_addr());
    let pairs = peers.flat_map(|peer| topology::ips(node).map(move |ip| (peer, (ip, port).into())));
    pairs.filter_map(|(peer, other)| crate::listening::is_same_process(peer, other)).max()
}

/// The port for clients of a node's process, if that is not the `usual` one: its only port
/// besides the peer port, or one close to the usual, as when the nodes have 4222, 4223 and 4224.
#[must_use]
pub fn likely_client_port(node: &Node, usual: u16) -> Option<u16> {
    const NEAR: u16 = 20;
    let mut ports = container::by_name(node.container()?).ok()??.ports();
    ports.retain(|port| node.endpoints.iter().all(|at| at.port != *port));
    let is_only = ports.len() == 1;
    let nearest = ports.into_iter().min_by_key(|port| port.abs_diff(usual))?;
    let is_likely = is_only || nearest.abs_diff(usual) <= NEAR;
    (is_likely && (nearest == usual || owns_port(node, nearest) != Some(false))).then_some(nearest)
}

/// A hint, after the one that an ordinary user needs first.
pub(super) fn as_root(hint: &str) -> String {
    let is_root = nix::unistd::geteuid().is_root();
    if let Err(denial) = raftq_kernel::process::apparmor::sees_host() {
        denial.to_string()
    } else if is_root {
        hint.to_owned()
    } else {
        format!("only root sees the names of containers, so run this with sudo; or {hint}")
    }
}

fn located(one: &Container) -> Located {
    let mut addresses = one.addresses();
    if !one.has_own_network() {
        addresses.push(Ipv4Addr::LOCALHOST.into());
    }
    Located { name: one.short_name().into(), addresses, place: Place::Container(one.name.clone()) }
}

fn with_address(found: Located) -> Result<Located, Error> {
    let why =
        || Error::with_hint(format!("{} has no address", found.name), "connect it to a network");
    if found.addresses.is_empty() { Err(why()) } else { Ok(found) }
}

fn of_name(name: &str) -> Result<Located, Error> {
    if let Some(one) = container::by_name(name)? {
        return with_address(located(&one));
    }
    let addresses = links::reachable(&container::network_of(name)?);
    with_address(Located { name: name.into(), addresses, place: Place::Container(name.into()) })
}

/// The containers that Compose has started from the current directory, or else from the nearest
/// one with a Compose file. `None` if there is no such directory.
pub(super) fn of_this_directory() -> Option<Vec<Container>> {
    let (here, mut all) = (std::env::current_dir().ok()?, Container::all());
    let origin = |one: &Container| one.service.as_ref()?.directory.canonicalize().ok();
    let runs_here = all.iter().any(|one| origin(one).as_ref() == Some(&here));
    let has_file = |directory: &Path| COMPOSE_FILES.iter().any(|it| directory.join(it).exists());
    let directory = here.ancestors().find(|it| runs_here || has_file(it))?;
    all.retain(|one| origin(one).as_deref() == Some(directory));
    Some(all)
}

/// The containers of a Compose project.
pub(super) fn project(name: &str) -> Result<Vec<Container>, Error> {
    let known = pinned::lock().project.clone().filter(|_| name == THIS_PROJECT);
    let name = known.as_deref().unwrap_or(name);
    let is_meant = |one: &Container| one.service.as_ref().is_some_and(|it| it.project == name);
    let all = match name {
        THIS_PROJECT => of_this_directory().unwrap_or_default(),
        _ => Container::all().into_iter().filter(is_meant).collect(),
    };
    let projects: BTreeSet<&str> =
        all.iter().flat_map(|it| &it.service).map(|it| &*it.project).collect();
    let projects: Vec<&str> = projects.into_iter().collect();
    let (why, hint) = match (projects.len(), name) {
        (1, THIS_PROJECT) => {
            pinned::lock().project = Some(projects[0].to_owned());
            return Ok(all);
        }
        (1, _) => return Ok(all),
        (0, THIS_PROJECT) => ("no Compose project of this directory runs".into(), "start it"),
        (0, _) => {
            (format!("no container of a Compose project {name} runs"), "see `docker compose ls`")
        }
        _ => (format!("this directory has the projects {}", projects.join(" and ")), "name one"),
    };
    Err(Error::with_hint(why, as_root(hint)))
}

fn of_project(name: &str, port: u16) -> Result<Vec<Located>, Error> {
    let mut all = project(name)?;
    let ports: BTreeSet<u16> = all.iter().flat_map(Container::ports).collect();
    all.retain(|one| one.ports().contains(&port));
    if all.is_empty() {
        let why = format!("no container of the Compose project listens at the port {port}");
        return Err(Error::with_hint(why, format!("give the peer port; they listen at {ports:?}")));
    }
    named_apart(&with_port(all, port)).into_iter().map(with_address).collect()
}

/// The number of nodes that `{ compose: name, port }` has.
#[must_use]
pub fn count_in_project(name: &str, port: u16) -> usize {
    of_project(name, port).map_or(0, |all| all.len())
}

/// Of containers that share a network, and so their ports, keeps the one that owns its port.
pub(super) fn one_per_network(mut all: Vec<(Container, u16)>) -> Vec<(Container, u16)> {
    let network = |one: &Container| one.network().map(|it| it.id());
    let ids: Vec<_> = all.iter().map(|(one, _)| network(one)).collect();
    all.sort_by_cached_key(|(one, port)| {
        let own = network(one);
        let is_shared = ids.iter().filter(|id| **id == own).count() > 1;
        (is_shared && !one.owns_port(*port), one.pid)
    });
    let mut networks = BTreeSet::new();
    all.retain(|(one, _)| networks.insert(network(one)) || !one.has_own_network());
    all.sort_by(|one, other| one.0.name.cmp(&other.0.name));
    all
}

/// The same for containers that all have this port.
fn with_port(all: Vec<Container>, port: u16) -> Vec<Container> {
    let all = one_per_network(all.into_iter().map(|one| (one, port)).collect());
    all.into_iter().map(|(one, _)| one).collect()
}

/// These containers, by the names of their services if those differ.
pub(super) fn named_apart(all: &[Container]) -> Vec<Located> {
    let is_shared = |name: &str| all.iter().filter(|one| one.short_name() == name).count() > 1;
    let name = |one: &Container| match one.short_name() {
        short if is_shared(short) => one.name.replace('/', "."),
        short => short.to_owned(),
    };
    all.iter().map(|one| Located { name: name(one), ..located(one) }).collect()
}

fn listening_at(port: u16) -> Vec<Container> {
    let is_node = |one: &Container| one.has_own_network() && one.ports().contains(&port);
    with_port(Container::all().into_iter().filter(is_node).collect(), port)
}

/// Those of `all` whose address one of `askers` gets for this name.
fn resolved_among<'a>(
    askers: &[Container],
    all: &'a [Container],
    name: &str,
) -> Vec<&'a Container> {
    let said: BTreeSet<IpAddr> = askers.iter().flat_map(|one| one.resolve(name)).collect();
    all.iter().filter(|one| one.addresses().iter().any(|ip| said.contains(ip))).collect()
}

/// The address of the container if this one is a published port.
fn behind_proxy(at: SocketAddr) -> IpAddr {
    let owners = Owners::open(vec![(NodeId(0), vec![Endpoint::new(at)])]);
    let pids = owners.and_then(|mut it| it.refresh()).into_iter().flat_map(|found| found.nodes);
    pids.flat_map(|(_, pids)| pids).find_map(|pid| Proxy::of(pid)?.address()).unwrap_or(at.ip())
}
