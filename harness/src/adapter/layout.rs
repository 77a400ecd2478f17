//! Where the nodes of an adapter can run: their ports, their addresses and their number.

use super::connect::given_port;
use super::ports::Port;
use super::{Adapter, NodePlace};
use crate::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};

/// The size of a cluster, unless something else is asked for.
const USUAL_SIZE: usize = 3;

impl Adapter {
    /// The ports of the first node by name, if it has its own address. The user may give others.
    #[must_use]
    pub fn ports(&self) -> BTreeMap<String, u16> {
        let mut all = self.ports_of(0, 0).expect("checked when it was read");
        for (name, port) in &mut all {
            *port = given_port(name).unwrap_or(*port);
        }
        all
    }

    /// The ports of node `i`. `offset` is added to those that are the same for all nodes.
    pub(crate) fn ports_of(&self, i: usize, offset: u16) -> Result<BTreeMap<String, u16>> {
        let mut all = BTreeMap::new();
        for (name, port) in &self.inner.file.node.ports {
            let missing = || Error::input(format!("node.ports.{name} has no port for n{}", i + 1));
            all.insert(name.clone(), port.of(i, offset).ok_or_else(missing)?);
        }
        let peer = all["peer"];
        all.entry("client".into()).or_insert(peer);
        Ok(all)
    }

    /// The names of the ports at which nodes reach each other, beginning with `peer`.
    #[must_use]
    pub fn peer_ports(&self) -> Vec<&str> {
        let more = self.inner.file.node.peer_ports.iter().map(String::as_str);
        let more: BTreeSet<&str> = more.filter(|name| *name != "peer").collect();
        std::iter::once("peer").chain(more).collect()
    }

    /// Whether the nodes reach each other only on localhost.
    #[must_use]
    pub fn needs_localhost(&self) -> bool {
        let node = &self.inner.file.node;
        node.localhost.unwrap_or_else(|| node.ports["peer"].differs())
    }

    /// The size of a cluster that the adapter allows, and that is nearest to this one.
    #[must_use]
    pub fn size_near(&self, wanted: usize) -> usize {
        let node = &self.inner.file.node;
        let listed = node.ports.values().filter_map(|port| match port {
            Port::Each(all) => Some(all.len()),
            Port::Same(_) | Port::Calculated(_) => None,
        });
        let written = node.sizes.iter().map(|size| usize::from(*size));
        written.min_by_key(|size| size.abs_diff(wanted)).or(listed.min()).unwrap_or(wanted)
    }

    /// The size of a cluster that raftq chooses by itself.
    #[must_use]
    pub fn usual_size(&self) -> usize {
        self.size_near(USUAL_SIZE)
    }

    /// Adds the ports that a member of a running cluster does not report. If it has the adapter's
    /// client port, it has the other ports too. Otherwise only its client URL leads to it.
    pub(super) fn with_all_ports(&self, place: &NodePlace) -> NodePlace {
        let (usual, mut place) = (&self.ports(), place.clone());
        let own = place.ports.get("client").copied().filter(|it| Some(it) != usual.get("client"));
        for (name, port) in usual {
            place.ports.entry(name.clone()).or_insert(own.unwrap_or(*port));
        }
        place
    }
}
