//! Questions to the nodes of a running cluster about the cluster itself.

use super::{ANSWER_MAX, Found};
use raftq_common::Error;
use raftq_core::membership::NodeBits;
use raftq_harness::adapter::{Adapter, Inspector, ListedMember};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};

impl Found {
    /// The adapter by which the nodes are asked.
    #[must_use]
    pub const fn adapter(&self) -> &Adapter {
        &self.adapter
    }

    /// Fails if the responses come from more than one cluster.
    pub(crate) fn check_one_cluster(&self) -> Result<(), Error> {
        let Some(url) = self.claims().stranger() else { return Ok(()) };
        let place = &self.asked_places[url];
        let at = SocketAddr::new(place.address, place.ports["client"]);
        Err(Error::with_hint(
            format!("the node at {at} is no member of the cluster of {}", self.names()),
            "name one cluster with --attach, and leave out a --client-port of another one",
        ))
    }

    /// Whether a node has a URL of its own, so that its silence means something.
    pub(crate) fn is_asked(&self, node: usize) -> bool {
        self.places[node].is_some()
    }

    /// The nodes at whose peer address nothing listens, as far as this host shows that.
    pub(crate) fn closed(&self) -> NodeBits {
        raftq_discover::listening::closed(self.members.iter().map(|it| vec![it.peer]))
    }

    /// A connection to each URL that is asked, with its node if only one names that URL.
    pub(crate) fn inspectors(&self) -> Result<Vec<(Option<usize>, Inspector)>, Error> {
        let connect = |(url, named_by): (usize, &Vec<usize>)| {
            let node = named_by.first().copied().filter(|_| named_by.len() == 1);
            Ok((node, self.adapter.inspector(&self.asked_places, url)?))
        };
        self.asked.iter().enumerate().map(connect).collect()
    }

    /// The bytes that the fullest node can still store, for each limit that the adapter can read.
    /// That fails if no node reports them.
    #[must_use]
    pub fn free_space(&self) -> Vec<Result<u64, String>> {
        let all = match self.inspectors() {
            Ok(all) => all.into_iter().map(|(_, mut it)| it.free_space(ANSWER_MAX)),
            Err(error) => return vec![Err(error.message)],
        };
        // A number is less than an error.
        let least = |a: Vec<_>, b| a.into_iter().zip(b).map(|(a, b)| Ord::min(a, b)).collect();
        all.reduce(least).unwrap_or_default()
    }

    /// The same by the disks of the nodes that run on this host.
    #[must_use]
    pub fn free_disk_space(&self) -> Option<u64> {
        raftq_discover::disks::free_space(self.members.iter().map(|it| it.peer))
    }

    /// The node that has the id or the address of a member.
    pub(crate) fn node_of(&self, member: &ListedMember) -> Option<usize> {
        let has_id = |&node: &usize| {
            member.id.is_some()
                && (member.id == self.members[node].id || member.id == self.view(node).member)
        };
        (0..self.members.len()).find(has_id).or_else(|| {
            let (host, port) = member.peer.as_ref()?;
            self.node_at((host.parse::<IpAddr>().ok()?, *port).into())
        })
    }

    /// The node that the host name of a member means for its peers, or else on this host.
    pub(crate) fn node_by_host_name(&self, member: &ListedMember) -> Option<usize> {
        let ((host, port), asked) = member.peer.as_ref().zip(self.asked_places.first())?;
        let asked = (asked.address, asked.ports["client"]).into();
        match self.names.resolve(asked, self.nodes().unwrap_or_default(), host, *port) {
            Some(ip) => self.node_at((ip, *port).into()),
            // The name of a stopped container means nothing outside of its network.
            None if !self.followed.is_empty() => None,
            None => (host.as_str(), *port).to_socket_addrs().ok()?.find_map(|at| self.node_at(at)),
        }
    }

    fn node_at(&self, peer: SocketAddr) -> Option<usize> {
        (0..self.members.len()).find(|&i| {
            let member = &self.members[i];
            let moved =
                self.adapter.address_of(&member.name).map(|ip| (ip, member.peer.port()).into());
            let mut known = self.nodes().into_iter().flat_map(|all| &all[i].endpoints);
            match moved.filter(|at| known.clone().all(|it| it.socket_addr() != *at)) {
                Some(now) => now == peer,
                None => member.peer == peer || known.any(|it| it.socket_addr() == peer),
            }
        })
    }
}
