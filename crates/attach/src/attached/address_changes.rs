//! Changes the firewall when a node leaves its address or comes back (`attach/node_locations/`). If
//! it starts again in another network namespace, as containers do, its queues and rules move there.
//!
//! ```text
//! the node is absent                  it is silenced: what its address exchanges with others is
//!                                     dropped at the hooks of the others
//! it is back in another namespace     queues and rules are put in there, and the silence ends
//! its address is vacated instead      packets of that address are no longer queued
//! it is a container or a pod          unknown addresses count as its own while it is absent, and
//!                                     it has those of its namespace when it is back
//! ```
//!
//! So no packet to or from the node's address bypasses the rules. The exception is a node that
//! starts again before its end was noticed. A connection may be open by then, which the counters
//! there show. Behind a bridge nothing has to move, and no silence is needed.

use super::Attached;
use crate::node_locations::{Absence, Arrival, Change, NodeNamespaces};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_core::engine::identity::Identity;
use raftq_core::packet::{Endpoint, NodeId};
use raftq_core::rules::table::{Node, Place};
use raftq_datapath::mailbox::{Order, Relocation, Report};
use raftq_datapath::socket_lookup;
use raftq_kernel::firewall::bypass_check::BypassCheck;
use raftq_kernel::firewall::chains::Spec;
use raftq_kernel::firewall::iptables::{self, Installed};
use raftq_kernel::net::links;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::topology::{Hook, Plan, Site};
use raftq_kernel::net::translations::Translations;
use raftq_kernel::packets::inject::Exits;
use raftq_kernel::queue::losses::LossReader;
use raftq_kernel::recovery::record;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::os::fd::AsFd as _;

/// Used instead of a fault's index for a silence that no fault has ordered.
pub const RESTART: u16 = u16::MAX;

/// The least time between two looks at the nodes.
pub const LOOK_EVERY: Nanos = Nanos::from_millis(20);

/// Opens the queues of a site again in another namespace, and replaces the former ones.
pub(crate) type Reopen = Box<dyn Fn(&Site) -> Result<Reopened, Error> + Send>;

/// The queues that were opened.
pub(crate) struct Reopened {
    /// The queue number that rules point at.
    pub(crate) number: u16,
    /// The number of the second queue.
    pub(crate) second: Option<u16>,
    pub(crate) losses: Vec<LossReader>,
}

/// Where the nodes are, and the sites that can follow theirs.
#[derive(Default)]
pub(crate) struct Following {
    /// The nodes with their present addresses.
    nodes: Vec<Node>,
    /// Addresses that are not taken for that of an absent container.
    strangers: Vec<IpAddr>,
    homes: NodeNamespaces,
    /// For each site.
    movers: Vec<Option<Mover>>,
    /// Absent nodes whose packets are dropped.
    silent: BTreeSet<NodeId>,
    /// Nodes whose addresses are left out of the firewall's rules.
    vacated: BTreeSet<NodeId>,
    /// The ports at which nodes serve the clients of a test, once a rule has named those.
    pub(super) client_ports: Option<BTreeMap<Endpoint, NodeId>>,
}

/// Moves a site whose only node may move.
struct Mover {
    reopen: Reopen,
    exits: Exits,
}

/// What happened to a node.
#[derive(Clone, Debug)]
pub enum Moved {
    /// It has ended, and its namespace with it.
    Gone(NodeId),
    /// It has started again.
    Back {
        /// The node.
        node: NodeId,
        /// Its new namespace.
        place: String,
        /// Whether a connection was open there before raftq's rules were in.
        was_connected: bool,
    },
    /// It has these addresses now; none while it is absent.
    Relocated(NodeId, Vec<IpAddr>),
    /// Rules no longer act on its address.
    Vacated(NodeId),
    /// It is absent, or was until this look.
    Absent(Absence),
    /// Some of its packets will not be observed, for this reason.
    Unobserved(NodeId, String),
}

impl fmt::Debug for Following {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Following").field("sites", &self.movers.len()).finish_non_exhaustive()
    }
}

/// Whether the node of a site may start again in another namespace. That is so if only a process
/// leads to its namespace (`/proc/PID`) and no other node shares it: a node that shares one starts
/// again in the same one.
pub(crate) fn may_move(nodes: &[Node], site: &Site) -> bool {
    let alone = site.hook == Hook::Input && !site.shared && !site.ns.is_current();
    let of_process = site.ns.reference().path.as_deref().is_some_and(|p| p.starts_with("/proc"));
    let place = |id: &NodeId| &nodes[usize::from(id.0)].place;
    let is_free = |id| matches!(place(id), Place::Container(_) | Place::Unit(_) | Place::Unsaid);
    alone && of_process && site.local.iter().all(is_free)
}

pub(super) fn translations(plan: &Plan, nodes: &[Node]) -> Translations {
    let site = plan.sites.iter().find(|site| !site.dialled.is_empty());
    site.map_or_default(|site| Translations::new(&site.dialled, nodes))
}

impl Following {
    /// `reopens` has a function for each site whose node may move. Also returns warnings.
    pub(crate) fn new(
        nodes: &[Node],
        plan: &Plan,
        reopens: Vec<Option<Reopen>>,
        exits: impl Fn(usize) -> Exits,
    ) -> (Self, Vec<String>) {
        let mover = |(i, reopen): (usize, Option<Reopen>)| {
            reopen.map(|reopen| Mover { reopen, exits: exits(i) })
        };
        let movers: Vec<_> = reopens.into_iter().enumerate().map(mover).collect();
        let (homes, warnings) =
            NodeNamespaces::find(nodes, plan, |i| movers[i].is_some(), clock::now_ns());
        (
            Self { strangers: NodeNamespaces::strangers(nodes), homes, movers, ..Self::of(nodes) },
            warnings,
        )
    }

    /// For nodes on other hosts.
    pub(crate) fn of(nodes: &[Node]) -> Self {
        Self { nodes: nodes.to_vec(), ..Self::default() }
    }

    /// The absent nodes whose packets are dropped.
    pub(crate) fn silent(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.silent.iter().copied()
    }

    /// Whether the node of this site is followed when it moves.
    pub(crate) fn has(&self, site: usize) -> bool {
        self.movers.get(site).is_some_and(Option::is_some)
    }

    /// The nodes as the firewall is to see them: without the addresses that are vacated.
    pub(crate) fn addressed(&self) -> Vec<Node> {
        let mut nodes = self.nodes.clone();
        for (port, node) in self.client_ports.iter().flatten() {
            nodes[usize::from(node.0)].endpoints.push(*port);
        }
        for node in &self.vacated {
            nodes[usize::from(node.0)].endpoints.clear();
        }
        nodes
    }

    /// Whether the address of some node is left out.
    pub(crate) fn has_vacated(&self) -> bool {
        !self.vacated.is_empty()
    }
}

impl Attached {
    /// The nodes with their present addresses. Those in a table are the first ones.
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        &self.following.nodes
    }

    /// Whether a container or pod may come back at any moment.
    #[must_use]
    pub fn is_expecting(&self) -> bool {
        self.following.homes.is_expecting()
    }

    /// The namespace of each node that is watched; `None` for a node that has none at present.
    #[must_use]
    pub fn homes(&self) -> BTreeMap<NodeId, Option<NetNs>> {
        self.following.homes.namespaces()
    }

    /// Finds nodes that have ended, left their addresses or come back, and adapts queues and rules.
    /// The `last` look leaves nothing for later.
    pub fn follow(&mut self, last: bool) -> Result<Vec<Moved>, Error> {
        let now = clock::now_ns();
        let is_due = last || now >= self.following.homes.looked() + LOOK_EVERY;
        if !self.complete || self.is_broken() || !is_due {
            return Ok(Vec::new());
        }
        let mut moved = Vec::new();
        for change in self.following.homes.look(&self.following.nodes, now, last) {
            match change {
                Change::Stopped(node) => self.report_replaced(node),
                Change::Left(node) if self.following.has(self.site_of(node)) => {
                    self.silence(node)?;
                }
                Change::Left(_) => {}
                Change::Gone(node) => moved.push(Moved::Gone(node)),
                Change::Vacated(node) => {
                    self.following.vacated.insert(node);
                    self.select_again()?;
                    self.end_silence(node)?;
                    self.births().inspect(|births| births.gone(clock::now_ns(), node));
                    moved.push(Moved::Vacated(node));
                }
                Change::Back(node, ns) => self.take_back(node, ns, &mut moved)?,
                Change::Unlocated(node) => {
                    self.relocate(node, &[])?;
                    moved.push(Moved::Relocated(node, Vec::new()));
                }
                Change::Relocated(node, arrival) => self.welcome(node, arrival, &mut moved)?,
            }
        }
        moved.extend(self.following.homes.absences().into_iter().map(Moved::Absent));
        Ok(moved)
    }

    /// A container or pod of any host has these addresses now. Without any it is silenced, and so
    /// is every unknown address.
    pub fn relocate(&mut self, node: NodeId, addresses: &[IpAddr]) -> Result<(), Error> {
        if self.is_elsewhere() {
            self.following.nodes[usize::from(node.0)].move_to(addresses);
            return Ok(());
        }
        if addresses.is_empty() && !self.following.silent.contains(&node) {
            self.silence(node)?;
        }
        self.recognize(node, addresses)?;
        self.select_again()?;
        if addresses.is_empty() { Ok(()) } else { self.end_silence(node) }
    }

    /// Has the threads that read packets recognize the addresses that stand for nodes.
    pub(crate) fn translate(&mut self) -> Result<(), Error> {
        if self.plan.sites.iter().all(|site| site.dialled.is_empty()) {
            return Ok(());
        }
        let shared = socket_lookup::shared_nodes(&self.plan);
        let relocation = Relocation {
            translations: translations(&self.plan, self.nodes()),
            identity: Identity::new(self.nodes(), |node| shared.contains(&node)),
            site: None,
            endpoints: Vec::new(),
        };
        self.copies.iter().for_each(|copies| copies.relocate(relocation.clone()));
        self.order(Order::Relocate(Box::new(relocation)))
    }

    /// Has the threads that read packets recognize a node by these addresses.
    fn recognize(&mut self, node: NodeId, addresses: &[IpAddr]) -> Result<(), Error> {
        let Following { nodes, strangers, .. } = &mut self.following;
        nodes[usize::from(node.0)].move_to(addresses);
        strangers.retain(|ip| !addresses.contains(ip));
        let shared = socket_lookup::shared_nodes(&self.plan);
        let own = nodes[usize::from(node.0)].endpoints.iter().copied();
        let mut relocation = Relocation {
            translations: translations(&self.plan, nodes),
            identity: Identity::new(nodes, |node| shared.contains(&node)),
            site: self.plan.sites.iter().position(|site| site.local == [node]),
            endpoints: own.filter(|end| end.is_known()).collect(),
        };
        self.copies.iter().for_each(|copies| copies.relocate(relocation.clone()));
        let absent = nodes.iter().position(|node| !node.is_located()).map(NodeId::at);
        relocation.identity = relocation.identity.expecting(absent, strangers);
        self.order(Order::Relocate(Box::new(relocation)))
    }

    /// A container or pod is back. It stays silent until raftq's rules are in its namespace.
    fn welcome(&mut self, node: NodeId, to: Arrival, moved: &mut Vec<Moved>) -> Result<(), Error> {
        let (i, Arrival { ns, addresses, was_expected }) = (self.site_of(node), to);
        // Other hosts learn of its absence a little later.
        let was_dropped = was_expected
            && !self.plan.sites[i].is_part
            && addresses.iter().all(|ip| !self.following.strangers.contains(ip));
        self.recognize(node, &addresses)?;
        let place =
            format!("{} at {}", ns.as_ref().unwrap_or(&self.plan.sites[i].ns), addresses[0]);
        let was_connected = if let Some(ns) = ns {
            self.report_replaced(node);
            self.move_to(i, ns, moved)
        } else {
            // The device may be another one.
            let site = self.plan.sites[i].clone();
            self.devices[i] = links::devices(&site.ns).unwrap_or_default();
            self.observe_again(i, &site).map(|()| true).map_err(|e| Error::new(e.to_string()))
        };
        match was_connected {
            Ok(was) => moved.push(Moved::Back { node, place, was_connected: was && !was_dropped }),
            Err(error) => self.following.homes.lose(node, format!("it is in {place}: {error}")),
        }
        self.select_again()?;
        moved.push(Moved::Relocated(node, addresses));
        self.end_silence(node)
    }

    fn site_of(&self, node: NodeId) -> usize {
        let found = self.plan.sites.iter().position(|site| site.local.contains(&node));
        found.expect("only nodes of this host are watched")
    }

    fn report_replaced(&self, node: NodeId) {
        self.births().inspect(|births| births.replaced(clock::now_ns(), node));
    }

    /// A node has its addresses again, in the same namespace or in this one.
    fn take_back(
        &mut self,
        node: NodeId,
        ns: Option<NetNs>,
        moved: &mut Vec<Moved>,
    ) -> Result<(), Error> {
        let i = self.site_of(node);
        let has_moved = ns.is_some();
        if let Some(ns) = ns {
            let place = ns.to_string();
            let result = match self.plan.sites[i].hook {
                Hook::Bridge => Ok(false),
                Hook::Input if self.following.has(i) => self.move_to(i, ns, moved),
                Hook::Input => Err(Error::new("raftq cannot move its rules there")),
            };
            if let Err(error) = &result {
                let why = format!("it has started again in {place}: {error}");
                self.following.homes.lose(node, why);
                self.following.movers[i] = None;
            }
            moved.push(Moved::Back { node, place, was_connected: result.unwrap_or(false) });
        }
        let was_vacated = self.following.vacated.remove(&node);
        if was_vacated {
            self.report_replaced(node);
        }
        // New rules have all addresses.
        if was_vacated || (has_moved && self.following.has_vacated()) {
            self.select_again()?;
        }
        self.end_silence(node)
    }

    /// Drops all packets to and from a node, including those that are held.
    fn silence(&mut self, node: NodeId) -> Result<(), Error> {
        self.select_node(node)?;
        self.order(Order::Silence(RESTART, 1 << node.0, true))?;
        let ours = |report: &Report| matches!(report, Report::Silenced(s) if s.fault == RESTART);
        self.following.silent.insert(node);
        self.await_report(ours).map(drop)
    }

    fn end_silence(&mut self, node: NodeId) -> Result<(), Error> {
        if !self.following.silent.remove(&node) {
            return Ok(());
        }
        self.order(Order::EndSilence(RESTART, node))
    }

    /// Moves queues and rules of a site to another namespace. Returns whether a connection was open
    /// there before.
    fn move_to(&mut self, i: usize, ns: NetNs, moved: &mut Vec<Moved>) -> Result<bool, Error> {
        let lock = record::lock()?;
        let old = self.plan.sites[i].clone();
        let site = Site { ns, ..old.clone() };
        let home = self.following.movers[i].as_mut().expect("only such sites move");
        let opened = (home.reopen)(&site)?;
        if let Err(e) = home.exits.move_to(&site) {
            log::warn!("raftq cannot send packets in {} ({e})", site.ns);
        }
        // Each site has the same number of readers. The counts of the former ones are kept.
        let count = opened.losses.len();
        let readers = i * count..(i + 1) * count;
        for former in self.losses.splice(readers, opened.losses) {
            self.lost_before = self.lost_before + former.read().unwrap_or_default();
        }
        self.record.queues[i] = opened.number;
        if let Some(second) = opened.second {
            let sites = self.plan.sites.len();
            self.record.queues[sites + i] = second;
        }
        let is_old = |installed: &Installed| installed.ns.id == old.ns.id();
        self.record.installed.retain(|installed| !is_old(installed));
        for place in self.record.namespaces.iter_mut().filter(|place| place.id == old.ns.id()) {
            *place = site.ns.reference().clone();
        }
        let others = record::installed();
        let (chain, queue) = (self.record.chain(), opened.number);
        let nodes = self.nodes().to_vec();
        let spec = Spec { site: &site, nodes: &nodes, chain: &chain, queue };
        let mut prepared = iptables::prepare(&spec, self.flavour)?;
        if let Err(e) = self.observe_again(i, &site) {
            let why = format!("copies of packets cannot be read in {} ({e})", site.ns);
            moved.push(Moved::Unobserved(site.local[0], why));
        }
        if let Some(links) = &self.selected {
            for prepared in &mut prepared {
                prepared.select(&spec, links);
            }
        }
        self.standing.retain(|standing| standing.ns_id() != old.ns.id());
        self.standing.extend(prepared.iter().map(|p| BypassCheck::new(&spec, &p.installed).0));
        self.record.intend(&mut prepared, &others);
        self.record.save()?;
        iptables::install_all_under(lock.as_fd(), &prepared)?;
        self.devices[i] = links::devices(&site.ns).unwrap_or_default();
        let was_connected = links::was_connected(&site.ns).unwrap_or(true);
        self.plan.sites[i] = site;
        Ok(was_connected)
    }
}
