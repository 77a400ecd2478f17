//! Addresses that nodes dial, and that this host translates to a node, as kube-proxy does for the
//! Service of one pod.
//!
//! A request reaches its receiver with the real addresses. The response reaches the dialler from
//! the dialled address, so raftq has to know that one, too. It is in the kernel's table of tracked
//! connections (`linux/netfilter/nfnetlink_conntrack.h`).

use super::netlink::{self, DUMP, Message, attr};
use raftq_core::packet::{Endpoint, NodeId, PacketView};
use raftq_core::rules::table::Node;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

const NETLINK_NETFILTER: i32 = 12;
/// `NFNL_SUBSYS_CTNETLINK`, and `IPCTNL_MSG_CT_GET`.
const GET: u16 = 0x0101;
/// `struct nfgenmsg`, for all families.
const ANY_FAMILY: [u8; 4] = [0; 4];

/// `CTA_TUPLE_ORIG` and `CTA_TUPLE_REPLY`, and the two parts of each.
const ORIGINAL: u16 = 1;
const REPLY: u16 = 2;
const ADDRESSES: u16 = 1;
const PORTS: u16 = 2;

/// The most addresses that each packet is compared with.
const TRANSLATED_MAX: usize = 128;

/// A dialled address, and the node and the port that it leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Translated {
    /// What peers dial.
    pub dialled: Endpoint,
    /// The node.
    pub node: NodeId,
    /// Its peer port.
    pub port: u16,
}

/// The translations of the connections that nodes have opened. An address that leads to several
/// nodes is left out, and so is a connection whose source is translated, too.
#[must_use]
pub fn find(nodes: &[Node]) -> Vec<Translated> {
    // A request would load the kernel's module.
    let count = std::fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_count");
    if nodes.is_empty() || !count.is_ok_and(|count| count.trim() != "0") {
        return Vec::new();
    }
    let all = netlink::exchange(NETLINK_NETFILTER, vec![Message::new(GET, DUMP, &ANY_FAMILY)]);
    let all = all.inspect_err(|e| log::debug!("cannot list tracked connections ({e})"));
    let connection = |reply: netlink::Reply| {
        let attrs = reply.body.get(ANY_FAMILY.len()..)?;
        Some((tuple(attr(attrs, ORIGINAL)?)?, tuple(attr(attrs, REPLY)?)?))
    };
    among(nodes, all.unwrap_or_default().into_iter().filter_map(connection))
}

/// The source and the destination of one direction.
type Tuple = (Endpoint, Endpoint);

fn tuple(attrs: &[u8]) -> Option<Tuple> {
    let (addresses, ports) = (attr(attrs, ADDRESSES)?, attr(attrs, PORTS)?);
    // The destination follows the source, in `CTA_IP_V4_*`, `CTA_IP_V6_*` and `CTA_PROTO_*_PORT`.
    let end = |next: u16| {
        let v4 = || Some(IpAddr::from(*attr(addresses, 1 + next)?.first_chunk::<4>()?));
        let v6 = || Some(IpAddr::from(*attr(addresses, 3 + next)?.first_chunk::<16>()?));
        let port = u16::from_be_bytes(*attr(ports, 2 + next)?.first_chunk()?);
        Some(Endpoint::new(SocketAddr::new(v4().or_else(v6)?, port)))
    };
    end(0).zip(end(1))
}

fn among(nodes: &[Node], connections: impl Iterator<Item = (Tuple, Tuple)>) -> Vec<Translated> {
    let owner = |end: Endpoint| nodes.iter().position(|node| node.endpoints.contains(&end));
    let mut all = BTreeMap::<Endpoint, BTreeSet<(usize, u16)>>::new();
    for ((source, dialled), (real, back)) in connections {
        let is_of_node = nodes.iter().flat_map(|it| &it.endpoints).any(|it| it.addr == source.addr);
        if let Some(node) = owner(real)
            && is_of_node
            && back == source
            && owner(dialled).is_none()
        {
            all.entry(dialled).or_default().insert((node, real.port));
        }
    }
    let certain = all.into_iter().filter_map(|(dialled, to)| {
        let &(node, port) = to.first().filter(|_| to.len() == 1)?;
        Some(Translated { dialled, node: NodeId::at(node), port })
    });
    certain.take(TRANSLATED_MAX).collect()
}

/// Each dialled address, with the present endpoint of its node.
#[derive(Clone, Debug, Default)]
pub struct Translations(Vec<(Endpoint, Endpoint)>);

impl Translations {
    /// For nodes at these addresses.
    #[must_use]
    pub fn new(all: &[Translated], nodes: &[Node]) -> Self {
        let pair = |one: &Translated| {
            let is_v4 = |end: Endpoint| end.socket_addr().is_ipv4();
            let fits = |end: &&Endpoint| end.port == one.port && is_v4(**end) == is_v4(one.dialled);
            Some((one.dialled, *nodes.get(usize::from(one.node.0))?.endpoints.iter().find(fits)?))
        };
        Self(all.iter().filter_map(pair).collect())
    }

    /// The endpoint that this one leads to, or itself.
    #[inline]
    #[must_use]
    pub fn real(&self, end: Endpoint) -> Endpoint {
        self.0.iter().find(|(dialled, _)| *dialled == end).map_or(end, |(_, real)| *real)
    }

    /// A packet as the dialled node sees it, so that both directions belong to one flow.
    #[inline]
    #[must_use]
    pub fn apply(&self, view: &PacketView) -> PacketView {
        PacketView { src: self.real(view.src), dst: self.real(view.dst), ..*view }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::rules::table::Place;

    #[test]
    fn only_an_address_that_leads_to_one_node_stands_for_it() {
        let at = |last: u8, port: u16| Endpoint::new(([10, 0, 0, last], port).into());
        let node =
            |n| Node { name: String::new(), endpoints: vec![at(n, 7)], place: Place::Unsaid };
        let dial = |from, dialled, real, back| {
            ((at(from, 99), at(dialled, 7)), (at(real, 7), at(back, 99)))
        };
        let (single, direct) = (dial(1, 20, 2, 1), dial(1, 3, 3, 1));
        let balanced = [dial(1, 30, 2, 1), dial(1, 30, 3, 1)];
        let (masked, of_client) = (dial(1, 40, 2, 9), dial(8, 50, 2, 8));
        let all = [single, direct, masked, of_client].into_iter().chain(balanced);
        let expected = Translated { dialled: at(20, 7), node: NodeId(1), port: 7 };
        assert_eq!(among(&[1, 2, 3].map(node), all), [expected]);
    }
}
