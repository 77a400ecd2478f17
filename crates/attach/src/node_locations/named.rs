//! A node that is a container or a pod, at whatever address that has.
//!
//! When it leaves, the other nodes drop what any unknown address sends to their peer ports. Once a
//! container with its name has an address, raftq's rules are put in there, and only then does the
//! node reach its peers again.

use super::namespace::NodeNamespace;
use super::{Absence, Arrival, Change, GRACE};
use raftq_common::clock::now_ns;
use raftq_common::process::Stat;
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Node;
use raftq_kernel::net::container::{self, Container};
use raftq_kernel::net::links;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::topology::ips;
use std::collections::BTreeSet;
use std::net::IpAddr;

pub(super) struct Named {
    pub(super) id: NodeId,
    container: Container,
    /// When the container started. An older one with its name is a predecessor that still ends.
    started: u64,
    /// `None` while its namespace is gone.
    home: Option<NodeNamespace>,
    /// Its addresses at the start, whose families the firewall has rules for.
    first: Vec<IpAddr>,
    /// Those that it had when it was last at home.
    addresses: Vec<IpAddr>,
    listeners: BTreeSet<u32>,
    /// Since when no process listens, after one has.
    stopped: Option<Nanos>,
    away: Option<Away>,
}

struct Away {
    absence: Absence,
    /// Whether it was seen without an address after the others had begun to drop.
    is_expected: bool,
    /// Whether another node was away, too. Nothing drops what two such nodes send each other.
    is_with_others: bool,
    is_lost: bool,
    /// Since when it has some addresses, but fewer than before.
    partial: Option<Nanos>,
}

impl Away {
    /// Whether it has joined all its networks. A runtime adds and removes them one at a time.
    fn is_complete(&mut self, present: &[IpAddr], before: &[IpAddr]) -> bool {
        present.len() >= before.len() || now_ns() >= *self.partial.get_or_insert(now_ns()) + GRACE
    }
}

fn start_time(container: &Container) -> u64 {
    Stat::of(container.pid).map_or(0, |stat| stat.start_time)
}

impl Named {
    /// `None` unless the node is given by a container that can be recognized by its name.
    pub(super) fn find(id: NodeId, node: &Node, ns: &NetNs, all: &[Container]) -> Option<Self> {
        let name = container::bare(node.container()?);
        let is_there = |one: &&Container| one.network().is_some_and(|own| own.id() == ns.id());
        let is_meant = |one: &&Container| one.name == name || one.id.starts_with(name);
        let container = all.iter().filter(is_there).max_by_key(is_meant)?.clone();
        let mut home = NodeNamespace::open(ns.clone()).ok()?;
        let mut named = Self {
            id,
            started: start_time(&container),
            container,
            listeners: home.listeners(node).unwrap_or_default(),
            home: Some(home),
            first: ips(node).collect(),
            addresses: Vec::new(),
            stopped: None,
            away: None,
        };
        named.addresses = named.usable(links::reachable(ns));
        Some(named).filter(|named| !named.addresses.is_empty())
    }

    pub(super) fn namespace(&self) -> Option<NetNs> {
        self.home.as_ref().map(|home| home.ns.clone())
    }

    pub(super) fn is_away(&self) -> bool {
        self.away.as_ref().is_some_and(|away| !away.absence.is_over)
    }

    /// A pod that was deleted by force may have a successor before it loses its address.
    pub(super) fn is_sought(&self) -> bool {
        (self.is_away() || self.stopped.is_some()) && !self.away.iter().any(|away| away.is_lost)
    }

    pub(super) fn is_with_others(&mut self) {
        self.away.iter_mut().for_each(|away| away.is_with_others = true);
    }

    /// Records that raftq cannot follow it.
    pub(super) fn lose(&mut self, why: String) {
        if let Some(away) = &mut self.away {
            (away.is_lost, away.absence.is_over, away.absence.doubt) = (true, false, Some(why));
        }
    }

    /// Its absence, if that lasts or has ended since the last call.
    pub(super) fn absence(&mut self) -> Option<Absence> {
        let absence = self.away.as_ref()?.absence.clone();
        self.away.take_if(|away| away.absence.is_over);
        Some(absence)
    }

    fn usable(&self, mut addresses: Vec<IpAddr>) -> Vec<IpAddr> {
        addresses.retain(|ip| self.first.iter().any(|first| first.is_ipv4() == ip.is_ipv4()));
        addresses
    }

    /// Looks at its own namespace. The look before was at `since`.
    pub(super) fn look(&mut self, node: &Node, since: Nanos, changes: &mut Vec<Change>) {
        let Some(home) = &mut self.home else { return };
        let (seen, exists) = (home.changes(node), home.exists());
        let listeners = if exists { home.listeners(node) } else { Some(BTreeSet::new()) };
        let present = links::only_reachable(home.addresses());
        let present = self.usable(present);
        if let Some(listeners) = listeners.filter(|_| !self.is_away()) {
            if !self.listeners.is_empty() && self.listeners.is_disjoint(&listeners) {
                self.stopped = Some(since);
                changes.push(Change::Stopped(self.id));
            }
            self.stopped.take_if(|_| !listeners.is_empty());
            self.listeners = listeners;
        }
        match &mut self.away {
            None if !exists || seen.missing.is_some() || present != self.addresses => {
                self.leave(since, changes);
            }
            Some(away) if exists && !away.is_lost && !present.is_empty() => {
                if !away.is_complete(&present, &self.addresses) {
                    return;
                }
                away.is_expected |= present.iter().all(|ip| self.addresses.contains(ip));
                self.arrive(None, present, changes);
            }
            _ => {}
        }
        if !exists {
            self.away.iter_mut().for_each(|away| away.partial = None);
            self.home = None;
            changes.push(Change::Gone(self.id));
        }
    }

    fn leave(&mut self, since: Nanos, changes: &mut Vec<Change>) {
        let what = format!("left its address {}", self.addresses[0]);
        let absence = Absence { node: self.id, since, what, doubt: None, is_over: false };
        let (is_expected, is_with_others, is_lost) = (false, false, false);
        self.away = Some(Away { absence, is_expected, is_with_others, is_lost, partial: None });
        changes.push(Change::Unlocated(self.id));
    }

    /// Looks for its successor among all containers.
    pub(super) fn search(&mut self, all: &[Container], changes: &mut Vec<Change>) {
        let home = self.home.as_ref().map(|home| home.ns.id());
        let found = all.iter().find_map(|one| {
            let is_same = (&one.name, one.owner) == (&self.container.name, self.container.owner);
            let is_successor = is_same && start_time(one) >= self.started && one.has_own_network();
            let ns = is_successor.then(|| one.network())?.filter(|ns| Some(ns.id()) != home)?;
            let addresses = self.usable(links::reachable(&ns));
            (!addresses.is_empty()).then_some((one, NodeNamespace::open(ns).ok()?, addresses))
        });
        let Some((container, home, addresses)) = found else {
            return self.away.iter_mut().for_each(|away| away.is_expected = true);
        };
        if let Some(since) = self.stopped.filter(|_| self.away.is_none()) {
            self.leave(since, changes);
        }
        if self.away.as_mut().is_some_and(|away| !away.is_complete(&addresses, &self.addresses)) {
            return;
        }
        let ns = home.ns.clone();
        (self.container, self.started) = (container.clone(), start_time(container));
        (self.home, self.listeners, self.stopped) = (Some(home), BTreeSet::new(), None);
        self.arrive(Some(ns), addresses, changes);
    }

    fn arrive(&mut self, ns: Option<NetNs>, addresses: Vec<IpAddr>, changes: &mut Vec<Change>) {
        let Some(away) = &mut self.away else { return };
        away.absence.is_over = true;
        self.addresses.clone_from(&addresses);
        let was_expected = away.is_expected && !away.is_with_others;
        changes.push(Change::Relocated(self.id, Arrival { ns, addresses, was_expected }));
    }
}
