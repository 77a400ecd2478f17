//! Where the nodes of this host are, while raftq is attached. Rules act on addresses, so they mean
//! a node only while it has its address.
//!
//! ```text
//! namespace.rs  the namespace of a node: its addresses and sockets
//! named.rs      a node that is a container or a pod, and is followed to any address
//! identity.rs   recognizes any other node in another namespace
//! ```
//!
//! Any other node is *absent* from the moment its namespace is gone or misses an address, until the
//! same node has all its addresses again. Meanwhile rules go on acting on its address, so a
//! container that is created again is cut off from its first packet. The address is *vacated*, and
//! no longer queued, once the node is seen at another address or a stranger has this one.
//!
//! This only observes. `attached/address_changes.rs` changes the firewall, and
//! `control/node_restarts.rs` decides what an absence means for the result.

mod identity;
mod named;
mod namespace;

use identity::Identity;
use named::Named;
use namespace::{NodeNamespace, Space};
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Node;
use raftq_kernel::net::container::Container;
use raftq_kernel::net::links;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::topology::{Hook, Plan, ips};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// How long a newcomer at a node's address may take to turn out to be the node.
const GRACE: Nanos = Nanos::from_secs(2);

/// Searches take about 1/`SHARE` of the time, but the next one comes after `SEARCH_EVERY` at the
/// latest.
const SHARE: u64 = 10;
const SEARCH_EVERY: Nanos = Nanos::from_millis(500);

/// How often the connections of all nodes are listed, once a node has ended.
const LIST_EVERY: Nanos = Nanos::from_secs(1);

/// A time in which a node may not have been at its address.
#[derive(Clone, Debug)]
pub struct Absence {
    /// The node.
    pub node: NodeId,
    /// The last moment at which it was known to be there.
    pub since: Nanos,
    /// What it did, after its name: `left its address 10.0.0.1`.
    pub what: String,
    /// Why it may have reached other nodes meanwhile, if there is a sign of that.
    pub doubt: Option<String>,
    /// Whether it is back.
    pub is_over: bool,
}

/// What a look has found.
#[derive(Debug)]
pub(crate) enum Change {
    /// A node's process has ended, or at least closed its listening socket.
    Stopped(NodeId),
    /// An absence has begun.
    Left(NodeId),
    /// The namespace of a node is gone.
    Gone(NodeId),
    /// Rules must no longer act on the address of a node.
    Vacated(NodeId),
    /// A node has its addresses again: in a new namespace, or in the same one.
    Back(NodeId, Option<NetNs>),
    /// A container or pod has left its addresses, and may come back at any.
    Unlocated(NodeId),
    /// It is back.
    Relocated(NodeId, Arrival),
}

/// Where a container or pod is now.
#[derive(Debug)]
pub(crate) struct Arrival {
    /// Its namespace, if that is another one.
    pub(crate) ns: Option<NetNs>,
    pub(crate) addresses: Vec<IpAddr>,
    /// Whether all its peers dropped the packets of unknown addresses before it had these.
    pub(crate) was_expected: bool,
}

/// The nodes of this host whose namespaces were found.
#[derive(Default)]
pub(crate) struct NodeNamespaces {
    nodes: Vec<Watched>,
    named: Vec<Named>,
    /// The namespace with the bridge, if the nodes are behind one.
    hub: Option<NetNs>,
    /// Addresses of no node that were connected to peer ports from the start. `None` if some nodes
    /// are on other hosts.
    clients: Option<BTreeSet<IpAddr>>,
    looked: Nanos,
    next_search: Nanos,
    next_list: Nanos,
}

struct Watched {
    id: NodeId,
    /// `None` while its namespace is gone.
    home: Option<NodeNamespace>,
    identity: Identity,
    listeners: BTreeSet<u32>,
    /// The last look before its process first ended, and whether no other one listens yet.
    stopped: Option<(Nanos, bool)>,
    away: Option<Departure>,
    /// A connection that bypasses the rules, although the node has its address.
    bypass: Option<Absence>,
}

struct Departure {
    absence: Absence,
    /// Since when a process in another namespace has its address.
    taken: Option<Nanos>,
    is_vacated: bool,
    /// Whether it is in a namespace to which raftq cannot follow it.
    is_lost: bool,
}

impl NodeNamespaces {
    /// Finds the namespaces of the nodes. `may_move` is true for sites whose queues can follow
    /// their node. Also returns warnings about nodes that cannot be watched.
    pub(crate) fn find(
        nodes: &[Node],
        plan: &Plan,
        may_move: impl Fn(usize) -> bool,
        now: Nanos,
    ) -> (Self, Vec<String>) {
        let hub = plan.sites.iter().find(|site| site.hook == Hook::Bridge);
        let mut homes = Self { hub: hub.map(|site| site.ns.clone()), ..Self::default() };
        let (spaces, mut warnings) = (LazyCell::new(Space::all), Vec::new());
        let containers = LazyCell::new(Container::all);
        for (i, site) in plan.sites.iter().enumerate() {
            for &id in &site.local {
                let node = &nodes[usize::from(id.0)];
                if may_move(i)
                    && node.container().is_some()
                    && let Some(named) = Named::find(id, node, &site.ns, &containers)
                {
                    homes.named.push(named);
                    continue;
                }
                let is_there = |space: &&Space| space.has_all(node) && homes.reaches(&space.ns);
                let ns = match site.hook {
                    Hook::Input => Some(&site.ns),
                    Hook::Bridge => spaces.iter().find(is_there).map(|space| &space.ns),
                };
                let opened =
                    ns.map(|ns| NodeNamespace::open(ns.clone()).map_err(|e| e.to_string()));
                match opened.unwrap_or_else(|| Err("no namespace here has its address".into())) {
                    Ok(home) => {
                        let is_followed = site.hook == Hook::Bridge || may_move(i);
                        homes.nodes.push(Watched::new(id, node, home, is_followed));
                    }
                    Err(why) => warnings.push(format!(
                        "raftq will not notice if {} restarts or leaves its address: {why}",
                        node.name
                    )),
                }
            }
        }
        if plan.sites.iter().all(|site| !site.is_part) {
            let connections = homes.connections(nodes);
            homes.clients = Some(connections.into_iter().map(|(_, _, other)| other).collect());
        }
        homes.looked = now;
        (homes, warnings)
    }

    /// The namespace of each node that is watched; `None` for one that has none at present.
    pub(crate) fn namespaces(&self) -> BTreeMap<NodeId, Option<NetNs>> {
        let ns = |one: &Watched| one.home.as_ref().map(|home| home.ns.clone());
        let named = self.named.iter().map(|one| (one.id, one.namespace()));
        self.nodes.iter().map(|one| (one.id, ns(one))).chain(named).collect()
    }

    /// The addresses of this host that belong to no container or pod of the cluster. Clients have
    /// them, and may use a peer port.
    pub(crate) fn strangers(nodes: &[Node]) -> Vec<IpAddr> {
        let is_needed = nodes.iter().any(|node| node.container().is_some());
        let spaces = if is_needed { Space::all() } else { Vec::new() };
        let others = spaces.into_iter().filter(|it| nodes.iter().all(|node| !it.has_any(node)));
        others.flat_map(|space| space.addresses).collect()
    }

    /// Whether a container or pod is expected back.
    pub(crate) fn is_expecting(&self) -> bool {
        self.named.iter().any(Named::is_sought)
    }

    /// When the last look began.
    pub(crate) const fn looked(&self) -> Nanos {
        self.looked
    }

    /// Looks at all nodes. The `last` look leaves nothing for later. Call
    /// [`NodeNamespaces::absences`] once the changes are dealt with.
    pub(crate) fn look(&mut self, nodes: &[Node], now: Nanos, last: bool) -> Vec<Change> {
        let (since, mut changes) = (std::mem::replace(&mut self.looked, now), Vec::new());
        for one in &mut self.nodes {
            one.look(&nodes[usize::from(one.id.0)], since, &mut changes);
        }
        for one in &mut self.named {
            one.look(&nodes[usize::from(one.id.0)], since, &mut changes);
        }
        if self.named.iter().filter(|one| one.is_away()).count() > 1 {
            self.named.iter_mut().for_each(Named::is_with_others);
        }
        // A search may be slow, and a node that has just left has to be silenced first.
        let has_left =
            changes.iter().any(|it| matches!(it, Change::Left(_) | Change::Unlocated(_)));
        let is_due = last || (now >= self.next_search && !has_left);
        if is_due && (self.is_expecting() || self.nodes.iter().any(Watched::is_sought)) {
            self.search(nodes, now, &mut changes);
            let end = raftq_common::clock::now_ns();
            self.next_search = end + Nanos(end.saturating_sub(now).0 * SHARE).min(SEARCH_EVERY);
        }
        let has_ended = |one: &Watched| one.stopped.is_some() || one.away.is_some();
        if self.nodes.iter().any(has_ended) && (last || now >= self.next_list) {
            self.next_list = now + LIST_EVERY;
            self.look_for_bypasses(nodes);
        }
        changes
    }

    /// Records that raftq cannot follow a node that is back.
    pub(crate) fn lose(&mut self, node: NodeId, why: String) {
        if let Some(named) = self.named.iter_mut().find(|one| one.id == node) {
            named.lose(why);
        } else if let Some(away) = self.away(node) {
            (away.is_lost, away.absence.is_over, away.absence.doubt) = (true, false, Some(why));
        }
    }

    fn away(&mut self, node: NodeId) -> Option<&mut Departure> {
        self.nodes.iter_mut().find(|one| one.id == node)?.away.as_mut()
    }

    /// The absences that last, and those that have ended since the last call.
    pub(crate) fn absences(&mut self) -> Vec<Absence> {
        let mut all: Vec<Absence> = self.named.iter_mut().filter_map(Named::absence).collect();
        for one in &mut self.nodes {
            all.extend(one.away.iter().map(|away| away.absence.clone()).chain(one.bypass.clone()));
            one.away.take_if(|away| away.absence.is_over);
        }
        all
    }

    /// Whether packets of this namespace pass raftq's hook, if that is at a bridge. Another bridge
    /// may lead to the same addresses.
    fn reaches(&self, ns: &NetNs) -> bool {
        self.hub.as_ref().is_none_or(|hub| links::behind_bridge(hub, ns).unwrap_or(false))
    }

    /// Searches all namespaces for the absent nodes and their addresses.
    fn search(&mut self, nodes: &[Node], now: Nanos, changes: &mut Vec<Change>) {
        let (spaces, containers) = (LazyCell::new(Space::all), LazyCell::new(Container::all));
        for one in self.named.iter_mut().filter(|one| one.is_sought()) {
            one.search(&containers, changes);
        }
        for i in 0..self.nodes.len() {
            if self.nodes[i].is_sought() {
                let node = &nodes[usize::from(self.nodes[i].id.0)];
                changes.extend(self.search_for(i, node, &spaces, now));
            }
        }
    }

    fn search_for(
        &mut self,
        i: usize,
        node: &Node,
        spaces: &[Space],
        now: Nanos,
    ) -> Option<Change> {
        let one = &self.nodes[i];
        let away = one.away.as_ref()?;
        let is_overdue = away.taken.is_some_and(|taken| now >= taken + GRACE) && !away.is_vacated;
        let located = one.identity.locate(node);
        let located = located.filter(|ns| !one.is_in(ns)).map(Space::of);
        let has_address = |space: &&Space| space.has_any(node) && self.reaches(&space.ns);
        let takers: Vec<&Space> =
            spaces.iter().filter(|space| !one.is_in(&space.ns)).filter(has_address).collect();
        let identities = || self.nodes.iter().map(|one| &one.identity);
        let is_other = |space: &Space| self.nodes.iter().any(|other| other.is_in(&space.ns));
        let is_node = |space: &&Space| {
            located.is_none() && !is_other(space) && one.identity.runs_in(&space.ns, identities())
        };
        let found = located.iter().find(has_address).or(takers.iter().copied().find(is_node));
        if let Some(space) = found.filter(|space| space.has_all(node)) {
            let ns = space.ns.clone();
            return self.nodes[i].arrive(node, ns);
        }
        let elsewhere = located.as_ref().and_then(|space| {
            let ip = namespace::instead(node, &space.addresses)?;
            Some(format!("{} has the address {ip} now", space.ns))
        });
        let stranger = takers.iter().find(|space| is_overdue || is_other(space));
        let stranger = stranger.map(|space| {
            format!("{} has its address now, and was not recognized as {}", space.ns, node.name)
        });
        let one = &mut self.nodes[i];
        let away = one.away.as_mut()?;
        // Runtimes set up the network of a container long before its first process starts.
        away.taken = takers.iter().any(|space| space.is_used).then(|| away.taken.unwrap_or(now));
        one.vacate(elsewhere.or(stranger)?)
    }

    /// The TCP connections at peer ports: the index of the node that has one end, the address of
    /// this end, and that of the other. Loopback addresses identify no node.
    fn connections(&mut self, nodes: &[Node]) -> Vec<(usize, IpAddr, IpAddr)> {
        let ports = nodes.iter().flat_map(|node| &node.endpoints).map(|at| at.port).collect();
        let (mut all, mut listed) = (Vec::new(), BTreeSet::new());
        for (i, one) in self.nodes.iter_mut().enumerate() {
            let Some(home) = one.home.as_mut().filter(|home| listed.insert(home.ns.id())) else {
                continue;
            };
            let ends = home.connections(&ports).into_iter();
            all.extend(ends.map(|(own, other)| (i, own.ip(), other.ip())));
        }
        all.retain(|(_, own, other)| own != other && !own.is_loopback() && !other.is_loopback());
        all
    }

    /// A node may start again at a new address while its former namespace keeps the old one. Then
    /// only connections show it.
    fn look_for_bypasses(&mut self, nodes: &[Node]) {
        let connections = self.connections(nodes);
        let is_listed = |ip: &IpAddr| nodes.iter().flat_map(ips).any(|listed| listed == *ip);
        let is_new = |ip: &IpAddr| self.clients.as_ref().is_some_and(|known| !known.contains(ip));
        let is_stranger = |(_, own, other): &&(usize, IpAddr, IpAddr)| {
            is_listed(own) && !is_listed(other) && is_new(other)
        };
        let stranger = connections.iter().find(is_stranger).map(|(_, own, other)| {
            format!("{own} has a new connection at a peer port with {other}, which is no node")
        });
        for (i, one) in self.nodes.iter_mut().enumerate() {
            let is_unlisted = |(of, own, other): &&(usize, IpAddr, IpAddr)| {
                *of == i && !is_listed(own) && is_listed(other)
            };
            let own = connections.iter().find(is_unlisted);
            let own = own.map(|(_, own, other)| format!("it is connected to {other} from {own}"));
            match (&mut one.away, one.stopped) {
                (Some(Departure { absence, .. }), _) if !absence.is_over => {
                    absence.doubt = absence.doubt.take().or(own).or(stranger.clone());
                }
                (_, Some((since, is_down))) => {
                    let doubt = own.or(stranger.clone().filter(|_| is_down));
                    let (node, what) = (one.id, "ended".to_owned());
                    let absence = Absence { node, since, what, doubt, is_over: false };
                    one.bypass = absence.doubt.is_some().then_some(absence);
                }
                _ => {}
            }
        }
    }
}

impl Watched {
    fn new(id: NodeId, node: &Node, mut home: NodeNamespace, is_followed: bool) -> Self {
        // Finding a process takes time, and is of no use if raftq cannot follow it.
        let identity = is_followed.then(|| Identity::of(id, node, &home.ns));
        Self {
            id,
            identity: identity.unwrap_or_else(|| Identity::of_name(&home.ns)),
            listeners: home.listeners(node).unwrap_or_default(),
            home: Some(home),
            stopped: None,
            away: None,
            bypass: None,
        }
    }

    fn is_in(&self, ns: &NetNs) -> bool {
        self.home.as_ref().is_some_and(|home| home.ns.id() == ns.id())
    }

    fn is_sought(&self) -> bool {
        self.away.as_ref().is_some_and(|away| !away.is_lost && !away.absence.is_over)
    }

    /// Looks at the node's own namespace. The look before was at `since`.
    fn look(&mut self, node: &Node, since: Nanos, changes: &mut Vec<Change>) {
        let Some(home) = &mut self.home else { return };
        let addresses = home.changes(node);
        let exists = home.exists();
        let listeners = if exists { home.listeners(node) } else { Some(BTreeSet::new()) };
        if let Some(listeners) = listeners {
            if !self.listeners.is_empty() && self.listeners.is_disjoint(&listeners) {
                self.stopped.get_or_insert((since, true));
                changes.push(Change::Stopped(self.id));
            }
            self.stopped = self.stopped.map(|(since, _)| (since, listeners.is_empty()));
            self.listeners = listeners;
        }
        if self.away.as_ref().is_some_and(|away| away.is_lost) {
            self.home.take_if(|_| !exists);
            return;
        }
        let left = match (exists, addresses.missing, &addresses.unknown) {
            (false, ..) => ips(node).next().map(|ip| format!("ended, and left its address {ip}")),
            (_, Some(ip), _) => Some(format!("left its address {ip}")),
            (_, _, Some(_)) => Some("may have left its address".to_owned()),
            _ => None,
        };
        if let Some(what) = left.filter(|_| self.away.is_none()) {
            let absence = Absence { node: self.id, since, what, doubt: None, is_over: false };
            self.away = Some(Departure { absence, taken: None, is_vacated: false, is_lost: false });
            changes.push(Change::Left(self.id));
        }
        let Some(away) = &mut self.away else { return };
        if !exists {
            self.home = None;
            return changes.push(Change::Gone(self.id));
        }
        let instead = addresses.instead.map(|ip| format!("it had the address {ip} instead"));
        if addresses.is_missing {
            return changes.extend(instead.and_then(|why| self.vacate(why)));
        }
        let unknown = addresses.unknown.map(|e| format!("changes of addresses were missed ({e})"));
        away.absence.doubt = away.absence.doubt.take().or(instead).or(unknown);
        (away.absence.is_over, away.is_vacated) = (true, false);
        changes.push(Change::Back(self.id, None));
    }

    fn vacate(&mut self, why: String) -> Option<Change> {
        let away = self.away.as_mut().filter(|away| !away.is_vacated)?;
        (away.is_vacated, away.absence.doubt) = (true, Some(why));
        Some(Change::Vacated(self.id))
    }

    /// The node has all its addresses in another namespace.
    fn arrive(&mut self, node: &Node, ns: NetNs) -> Option<Change> {
        let mut home = NodeNamespace::open(ns.clone()).ok()?;
        self.identity.renew(&ns);
        self.listeners = home.listeners(node).unwrap_or_default();
        self.home = Some(home);
        let away = self.away.as_mut()?;
        (away.absence.is_over, away.is_vacated) = (true, false);
        Some(Change::Back(self.id, Some(ns)))
    }
}
