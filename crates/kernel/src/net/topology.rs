//! Finds where a cluster's peer packets can be queued, each exactly once.
//!
//! A packet is queued at its receiver: in `mangle INPUT` of the receiver's namespace, or in
//! `mangle PREROUTING` as it enters the bridge that it crosses. Every site takes only packets to
//! its own nodes, so two sites never take the same one. Mixtures in which some packets would pass
//! no site are refused, and a bridge's settings are never changed. Next: `chains.rs` for the rules
//! of a site, `iptables.rs` for their installation.

use super::links::{self, LinkAddr, addresses};
use super::netns::{self, NetNs};
use super::translations::Translated;
use raftq_common::{Error, clock};
use raftq_core::packet::NodeId;
use raftq_core::rules::table::{Node, Place};
use raftq_core::time::Nanos;
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

/// The least time between searches for nodes whose namespace no known path leads to.
const SEARCH_EVERY: Nanos = Nanos::from_secs(10);

/// How the nodes are connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    /// Nodes in namespaces of their own: addresses identify them.
    Namespaces,
    /// Nodes behind a bridge of the current namespace: addresses identify them.
    Bridge,
    /// Several nodes in one network stack: the owner of the socket identifies the sender.
    Loopback,
}

/// The chain of the mangle table that a site's packets pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hook {
    /// `INPUT`: the receiver lives in this namespace.
    Input,
    /// `PREROUTING`: the receiver is behind a bridge. In `FORWARD` it would be too late: a bridge
    /// that is promiscuous, or has not learnt an address, copies packets before that, and the
    /// kernel drops a queued copy of a new connection's packet without counting it
    /// (`nf_ct_drop_unconfirmed` in `nfnetlink_queue.c`).
    #[serde(alias = "BridgeForward")]
    Bridge,
}

/// An address family, as iptables divides the world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Family {
    /// IPv4: `iptables`.
    V4,
    /// IPv6: `ip6tables`.
    V6,
}

impl Family {
    /// The family of an address.
    #[must_use]
    pub fn of(addr: IpAddr) -> Self {
        if addr.is_ipv4() { Self::V4 } else { Self::V6 }
    }
}

/// One namespace in which packets are queued, and the nodes they are queued for.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Site {
    /// The namespace.
    pub ns: NetNs,
    /// The hook in it.
    pub hook: Hook,
    /// The nodes whose packets arrive here, in the order of the table.
    pub local: Vec<NodeId>,
    /// Several nodes share this stack: a sender in it is known only by its socket.
    pub shared: bool,
    /// The families in which these nodes have endpoints.
    pub families: Vec<Family>,
    /// Whether connections are tracked here, so that addresses may be translated between a bridge's
    /// entrance and its exit. If not, our rules must not start the tracking.
    pub translates: bool,
    /// Some nodes of the cluster are on other hosts.
    pub is_part: bool,
    /// Those hosts have no raftq, so packets to them are queued here, in `mangle OUTPUT`.
    pub queues_leaving: bool,
    /// The addresses from which responses of nodes arrive here, besides their own.
    pub dialled: Vec<Translated>,
}

/// All sites of a cluster.
#[derive(Clone, Debug)]
pub struct Plan {
    /// How the nodes are connected.
    pub topology: Topology,
    /// The sites; every node is local to exactly one.
    pub sites: Vec<Site>,
    /// One line for the user: what was found, and where packets are queued.
    pub reason: String,
}

impl Plan {
    /// The nodes that are on other hosts, of so many.
    #[must_use]
    pub fn elsewhere(&self, nodes: usize) -> Vec<NodeId> {
        let is_here = |id: &NodeId| self.sites.iter().any(|site| site.local.contains(id));
        (0..nodes).map(NodeId::at).filter(|id| !is_here(id)).collect()
    }
}

/// Finds out where the nodes are and where their packets are to be queued.
pub fn plan(nodes: &[Node]) -> Result<Plan, Error> {
    plan_part(nodes, &(0..nodes.len()).map(NodeId::at).collect::<Vec<_>>())
}

/// The same for the nodes of this host only. The others are on other hosts.
pub fn plan_part(nodes: &[Node], local: &[NodeId]) -> Result<Plan, Error> {
    let here = Here::look()?;
    let node = |id: NodeId| &nodes[usize::from(id.0)];
    let found = local.iter().map(|&id| Ok((id, here.find(node(id))?)));
    let found = found.collect::<Result<Vec<_>, Error>>()?;
    if found.iter().any(|(_, spot)| spot.is_behind()) {
        match here.bridge_plan(nodes, &found) {
            Ok(plan) => return Ok(plan),
            // If the bridge cannot be used, the nodes' own namespaces may be found.
            Err(refusal) => {
                let owners = found.into_iter().map(|(id, spot)| match spot {
                    NodeLocation::Behind(_) => {
                        let owner = here.search(node(id))?.ok_or(refusal.clone())?;
                        Ok((id, NodeLocation::In(owner)))
                    }
                    spot @ NodeLocation::In(_) => Ok((id, spot)),
                });
                return namespaces_plan(nodes, &owners.collect::<Result<Vec<_>, Error>>()?);
            }
        }
    }
    namespaces_plan(nodes, &found)
}

/// The same for the only node of this host, if no other host has a raftq.
pub fn plan_alone(nodes: &[Node], own: NodeId) -> Result<Plan, Error> {
    let mut plan = plan_part(nodes, &[own])?;
    for site in &mut plan.sites {
        site.queues_leaving = true;
    }
    plan.reason += "; packets to other hosts in mangle OUTPUT";
    Ok(plan)
}

/// How certain it is that a node is on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Nearness {
    /// A bridge of this host leads to its addresses. Other hosts may be behind it, too.
    Behind,
    /// A network namespace of this host has its addresses.
    Here,
}

/// Looks for nodes on this host. The result has an entry for each node: how certain it is, or why
/// it was not found.
pub fn look_for(nodes: &[Node]) -> Result<Vec<Result<Nearness, Error>>, Error> {
    let here = Here::look()?;
    let nearness =
        |spot: NodeLocation| if spot.is_behind() { Nearness::Behind } else { Nearness::Here };
    Ok(nodes.iter().map(|node| here.find(node).map(nearness)).collect())
}

/// The namespace with a node's own sockets, and the nodes that share it. For a node behind a bridge
/// it is searched for.
pub fn home(nodes: &[Node], id: NodeId, plan: &Plan) -> Result<(NetNs, Vec<NodeId>), Error> {
    let site = plan.sites.iter().find(|site| site.local.contains(&id));
    if let Some(site) = site.filter(|site| site.hook == Hook::Input) {
        return Ok((site.ns.clone(), site.local.clone()));
    }
    let node = &nodes[usize::from(id.0)];
    let hub = &plan.sites[0].ns;
    // Another bridge of this machine may lead to the same addresses.
    let owns = |ns: &NetNs| {
        let present = addresses(ns).unwrap_or_default();
        ips(node).all(|ip| present.iter().any(|a| a.addr == ip))
            && links::behind_bridge(hub, ns).unwrap_or(false)
    };
    let candidates = [NetNs::all_named, NetNs::all_of_processes];
    let ns = candidates.iter().find_map(|all| all().into_iter().find(owns)).ok_or_else(|| {
        Error::with_hint(
            format!("no network namespace has the addresses of node {}", node.name),
            "give it a `netns:`, `pid:` or `container:`",
        )
    })?;
    let present = addresses(&ns).map_err(|e| unread(&ns, &e))?;
    let is_here = |node: &Node| ips(node).all(|ip| present.iter().any(|a| a.addr == ip));
    let here = nodes.iter().enumerate().filter(|(_, node)| is_here(node));
    let here = here.map(|(i, _)| NodeId::at(i)).collect();
    Ok((ns, here))
}

/// Describes nodes that have left the namespace they were found in, as after a restart of a
/// container, or if a named namespace was deleted or created again: their packets pass no hook of
/// ours. A process that is gone proves nothing, because the node may only be down. Cheap while
/// nothing has changed; a search is made every ten seconds at most. Nodes behind a bridge are left
/// out: their packets are queued in whatever namespace they are.
#[must_use]
pub fn moved(nodes: &[Node], plan: &Plan) -> Vec<String> {
    let may_search = LazyCell::new(may_search);
    let apart = plan.sites.iter().filter(|site| site.hook == Hook::Input);
    let placed = apart.flat_map(|site| site.local.iter().map(move |id| (site, id)));
    let elsewhere = placed.filter_map(|(site, id)| {
        let node = &nodes[usize::from(id.0)];
        let hint = site.ns.reference().path.as_deref();
        if hint.is_some_and(netns::is_deleted_name) {
            return Some(format!("{}, whose {} was deleted", node.name, site.ns));
        }
        let now = match &node.place {
            Place::Netns(name) => netns::id_at(&netns::path_of_name(name)),
            Place::Pid(pid) => netns::id_at(&netns::path_of_pid(*pid)),
            Place::Container(_) | Place::Unit(_) | Place::Unsaid => {
                let as_before = hint.and_then(netns::id_at) == Some(site.ns.id());
                if as_before || !*may_search {
                    return None;
                }
                let found = match &node.place {
                    Place::Container(name) => Some(super::container::network_of(name).ok()?),
                    _ => Here::look().ok()?.search(node).ok()?,
                };
                found.map(|ns| ns.id())
            }
        };
        let left = now.is_some_and(|now| now != site.ns.id());
        left.then(|| format!("{}, which left {}, as it does when it restarts", node.name, site.ns))
    });
    elsewhere.collect()
}

/// Whether the last search was long enough ago. If so, the next interval begins.
fn may_search() -> bool {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let now = clock::now_ns();
    let may = now.0 >= NEXT.load(Ordering::Relaxed);
    if may {
        NEXT.store((now + SEARCH_EVERY).0, Ordering::Relaxed);
    }
    may
}

/// Where a node was found.
enum NodeLocation {
    /// Its network stack is in this namespace.
    In(NetNs),
    /// It is behind this bridge of the current namespace.
    Behind(String),
}

impl NodeLocation {
    fn is_behind(&self) -> bool {
        matches!(self, Self::Behind(_))
    }
}

/// The current namespace and its addresses.
struct Here {
    ns: NetNs,
    addrs: Vec<LinkAddr>,
}

impl Here {
    fn look() -> Result<Self, Error> {
        let ns = NetNs::current().map_err(|e| {
            Error::with_hint(
                format!("cannot open raftq's own network namespace ({e})"),
                "mount /proc",
            )
        })?;
        let addrs = addresses(&ns).map_err(|e| unread(&ns, &e))?;
        Ok(Self { ns, addrs })
    }

    fn find(&self, node: &Node) -> Result<NodeLocation, Error> {
        let ns = match &node.place {
            Place::Unsaid | Place::Unit(_) => return self.find_by_address(node),
            Place::Netns(name) => NetNs::named(name),
            Place::Pid(pid) => NetNs::of_pid(*pid),
            Place::Container(name) => super::container::network_of(name),
        }
        .map_err(|t| Error::with_hint(format!("node {}: {}", node.name, t.message), t.hint))?;
        let present = addresses(&ns).map_err(|e| unread(&ns, &e))?;
        match ips(node).find(|ip| !present.iter().any(|a| a.is_local(*ip))) {
            None => Ok(NodeLocation::In(ns)),
            Some(ip) => Err(Error::with_hint(
                format!("node {}: {ns} has no address {ip} ({})", node.name, list(&present)),
                "correct the address, or name the namespace that has it",
            )),
        }
    }

    fn find_by_address(&self, node: &Node) -> Result<NodeLocation, Error> {
        if ips(node).all(|ip| self.addrs.iter().any(|a| a.is_local(ip))) {
            return Ok(NodeLocation::In(self.ns.clone()));
        }
        if let Some(bridge) = self.bridge_to(node) {
            return Ok(NodeLocation::Behind(bridge));
        }
        self.search(node)?.map(NodeLocation::In).ok_or_else(|| {
            let ips: Vec<_> = ips(node).map(|ip| ip.to_string()).collect();
            Error::with_hint(
                format!(
                    "node {}: {} is not an address of this network namespace, nor behind a bridge \
                     in it, nor in another namespace that raftq could inspect",
                    node.name,
                    ips.join(" with ")
                ),
                "give the node a `netns:`, `pid:` or `container:`, or run raftq in the namespace \
                 that has the nodes' bridge",
            )
        })
    }

    /// The bridge that leads to all addresses of the node, by the longest prefix.
    fn bridge_to(&self, node: &Node) -> Option<String> {
        let mut bridges = ips(node).map(|ip| {
            let nearest = self.addrs.iter().filter(|a| a.reaches(ip)).max_by_key(|a| a.prefix)?;
            (nearest.bridge && nearest.addr != ip).then_some(&nearest.link)
        });
        let first = bridges.next()??;
        bridges.all(|b| b == Some(first)).then(|| first.clone())
    }

    /// The only namespace that has the node's addresses: a named one, or else one of a process.
    fn search(&self, node: &Node) -> Result<Option<NetNs>, Error> {
        // Every namespace has a loopback of its own, so those addresses identify none.
        if ips(node).any(|ip| ip.is_loopback()) {
            return Ok(None);
        }
        for candidates in [NetNs::all_named, NetNs::all_of_processes] {
            let mut owners = candidates().into_iter().filter(|ns| {
                let present = addresses(ns).unwrap_or_default();
                ns.id() != self.ns.id() && ips(node).all(|ip| present.iter().any(|a| a.addr == ip))
            });
            let first = owners.next();
            if let (Some(a), Some(b)) = (&first, owners.next()) {
                return Err(Error::with_hint(
                    format!("node {}: {a} and {b} both have its addresses", node.name),
                    "choose one with `netns:` or `pid:`",
                ));
            }
            if first.is_some() {
                return Ok(first);
            }
        }
        Ok(None)
    }

    fn bridge_plan(&self, nodes: &[Node], found: &[(NodeId, NodeLocation)]) -> Result<Plan, Error> {
        let mut bridges = BTreeSet::new();
        for (id, spot) in found {
            match spot {
                NodeLocation::Behind(bridge) => bridges.insert(bridge.clone()),
                NodeLocation::In(ns) => return Err(mixture(*id, ns, nodes, found)),
            };
        }
        if bridges.len() > 1 {
            return Err(Error::with_hint(
                format!("the nodes are behind several bridges ({bridges:?})"),
                "packets between bridges are routed, not bridged; give each node a `netns:`",
            ));
        }
        let bridge = bridges.into_iter().next().unwrap_or_default();
        let all: Vec<NodeId> = found.iter().map(|(id, _)| *id).collect();
        let families = families(nodes, &all);
        for family in &families {
            if let Some(why) = hidden_by_bridge(&self.ns, *family) {
                return Err(unbridged(&bridge, *family, &why));
            }
        }
        let reason = format!(
            "{} nodes behind bridge {bridge}: queued once in mangle PREROUTING as they enter it",
            all.len()
        );
        let hook = Hook::Bridge;
        let (ns, translates) = (self.ns.clone(), tracks_connections(&self.ns));
        let is_part = all.len() < nodes.len();
        let (shared, queues_leaving, dialled) = Default::default();
        let site = Site {
            ns,
            hook,
            local: all,
            shared,
            families,
            translates,
            is_part,
            queues_leaving,
            dialled,
        };
        Ok(Plan { topology: Topology::Bridge, sites: vec![site], reason })
    }
}

/// Whether a namespace tracks connections: the count is not 0 once its nodes talk to each other.
fn tracks_connections(ns: &NetNs) -> bool {
    let count = ns.enter(|| fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_count"));
    count.and_then(|read| read).is_ok_and(|count| count.trim() != "0")
}

/// The setting that makes iptables see what bridges forward. raftq never changes it: that would
/// put all bridged traffic under the user's FORWARD rules.
fn bridge_setting(family: Family) -> &'static str {
    match family {
        Family::V4 => "bridge-nf-call-iptables",
        Family::V6 => "bridge-nf-call-ip6tables",
    }
}

/// Why iptables does not see what the bridges of a namespace forward; `None` if it does.
pub(crate) fn hidden_by_bridge(ns: &NetNs, family: Family) -> Option<String> {
    let setting = bridge_setting(family);
    let path = format!("/proc/sys/net/bridge/{setting}");
    match ns.enter(|| fs::read_to_string(&path)).and_then(|read| read) {
        Ok(text) if text.trim() == "1" => None,
        Ok(text) => Some(format!("{setting} is {}", text.trim())),
        Err(_) => Some("the module br_netfilter is not loaded".to_owned()),
    }
}

fn unbridged(bridge: &str, family: Family, why: &str) -> Error {
    let setting = bridge_setting(family);
    Error::with_hint(
        format!("bridge {bridge} leads to the nodes, but iptables does not see its packets: {why}"),
        format!(
            "give each node a `netns:`, `pid:` or `container:`, so that packets are queued there; \
             or enable it: modprobe br_netfilter && sysctl net.bridge.{setting}=1 (all bridged \
             traffic then passes the FORWARD rules)"
        ),
    )
}

fn mixture(id: NodeId, ns: &NetNs, nodes: &[Node], found: &[(NodeId, NodeLocation)]) -> Error {
    let name = |id: NodeId| nodes[usize::from(id.0)].name.as_str();
    let behind = found.iter().find(|(_, spot)| spot.is_behind());
    let behind = behind.map_or("another", |(id, _)| name(*id));
    let node = name(id);
    Error::with_hint(
        format!(
            "node {node} is in {ns} and node {behind} behind a bridge: no single hook sees the \
             packets of both directions once"
        ),
        "give every node behind the bridge a `netns:`, `pid:` or `container:`",
    )
}

fn namespaces_plan(nodes: &[Node], found: &[(NodeId, NodeLocation)]) -> Result<Plan, Error> {
    let mut sites: Vec<Site> = Vec::new();
    for (id, spot) in found {
        let (id, NodeLocation::In(ns)) = (*id, spot) else { continue };
        match sites.iter_mut().find(|site| site.ns.id() == ns.id()) {
            Some(site) => site.local.push(id),
            None => sites.push(Site {
                ns: ns.clone(),
                hook: Hook::Input,
                local: vec![id],
                shared: false,
                families: Vec::new(),
                translates: false,
                is_part: found.len() < nodes.len(),
                queues_leaving: false,
                dialled: Vec::new(),
            }),
        }
    }
    for site in &mut sites {
        site.shared = site.local.len() > 1;
        site.families = families(nodes, &site.local);
    }
    unreachable_loopback(nodes, &sites)?;
    if let [only] = sites.as_slice()
        && only.shared
    {
        let reason = format!(
            "{} nodes in one network stack ({}): queued once in mangle INPUT, senders known by the \
             owner of the socket",
            found.len(),
            only.ns
        );
        return Ok(Plan { topology: Topology::Loopback, sites, reason });
    }
    let places: Vec<_> = sites.iter().map(|site| place(nodes, site)).collect();
    let reason = format!("queued once in mangle INPUT of the receiver: {}", places.join(", "));
    Ok(Plan { topology: Topology::Namespaces, sites, reason })
}

fn place(nodes: &[Node], site: &Site) -> String {
    let names: Vec<_> = site.local.iter().map(|n| nodes[usize::from(n.0)].name.as_str()).collect();
    format!("{} in {}", names.join(" and "), site.ns)
}

/// Returns an error if a node listens on loopback, but has peers in other namespaces.
fn unreachable_loopback(nodes: &[Node], sites: &[Site]) -> Result<(), Error> {
    if sites.len() < 2 {
        return Ok(());
    }
    let on_loopback = nodes.iter().find(|node| ips(node).all(|ip| ip.is_loopback()));
    on_loopback.map_or(Ok(()), |node| {
        Err(Error::with_hint(
            format!(
                "node {} has a loopback address, but the nodes are in {} network namespaces, so \
                 its peers cannot reach it",
                node.name,
                sites.len()
            ),
            "give the address at which its peers reach it",
        ))
    })
}

fn families(nodes: &[Node], local: &[NodeId]) -> Vec<Family> {
    let of = |id: &NodeId| ips(&nodes[usize::from(id.0)]).map(Family::of);
    local.iter().flat_map(of).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The addresses of a node, as written.
pub fn ips(node: &Node) -> impl Iterator<Item = IpAddr> + '_ {
    node.endpoints.iter().map(|e| e.socket_addr().ip())
}

fn list(present: &[LinkAddr]) -> String {
    let all: Vec<_> = present.iter().map(|a| a.addr.to_string()).collect();
    if all.is_empty() { "it has no addresses".into() } else { format!("it has {}", all.join(", ")) }
}

fn unread(ns: &NetNs, e: &io::Error) -> Error {
    let hint = match e.kind() {
        io::ErrorKind::PermissionDenied => "run as root; in a container CAP_SYS_ADMIN is needed",
        _ => "`raftq doctor` shows what is missing on this host",
    };
    Error::with_hint(format!("cannot read the addresses of {ns} ({e})"), hint)
}
