//! Finds the peer port of each container of one system: the usual one, or else the one to which the
//! others are connected. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Two connected nodes may be a cluster whose third one is cut off.
const CLUSTER_MIN: usize = 3;

/// The sockets of one container.
#[derive(Debug)]
pub(super) struct Sockets {
    pub(super) addresses: Vec<IpAddr>,
    /// The ports at which it listens, except those that are known to have another purpose.
    pub(super) listening: BTreeSet<u16>,
    /// The own port and the other address of each connection that it has accepted.
    pub(super) accepted: Vec<(u16, IpAddr)>,
}

/// The peer port of each; `None` for a container that is no member, such as a client agent.
pub(super) fn find(all: &[Sockets], usual: u16) -> Vec<Option<u16>> {
    let certain = |i: usize| all[i].listening.get(&usual).copied().or_else(|| dialled(all, i));
    let certain: Vec<Option<u16>> = (0..all.len()).map(certain).collect();
    let known: BTreeSet<u16> = certain.iter().flatten().copied().collect();
    let has_own_ports = known.len() > 1 && known.len() == certain.iter().flatten().count();
    // A member may have opened all its connections itself.
    let likely = |one: &Sockets| {
        let distance = |port: &u16| known.iter().map(|it| it.abs_diff(*port)).min();
        let nearest = one.listening.iter().copied().min_by_key(distance);
        nearest.filter(|port| has_own_ports || known.contains(port))
    };
    let ports = certain.iter().zip(all).map(|(port, one)| port.or_else(|| likely(one)));
    without_strangers(all, ports.collect())
}

/// The same if `listening` has nothing but the peer port.
pub(super) fn known(all: &[Sockets]) -> Vec<Option<u16>> {
    without_strangers(all, all.iter().map(|one| one.listening.first().copied()).collect())
}

/// The port at which most pairs of containers are connected that both listen there.
pub(super) fn shared(all: &[Sockets]) -> Option<u16> {
    let mut pairs = BTreeMap::<u16, BTreeSet<(usize, usize)>>::new();
    for (i, one) in all.iter().enumerate() {
        for (port, from) in one.accepted.iter().filter(|it| one.listening.contains(&it.0)) {
            let is_peer = |it: &Sockets| it.addresses.contains(from) && it.listening.contains(port);
            if let Some(peer) = all.iter().position(is_peer).filter(|peer| *peer != i) {
                pairs.entry(*port).or_default().insert((i, peer));
            }
        }
    }
    pairs.into_iter().max_by_key(|(_, pairs)| pairs.len()).map(|(port, _)| port)
}

/// If most containers are connected at their peer ports, the others are servers of their own, such
/// as the Vault that unseals a cluster.
fn without_strangers(all: &[Sockets], ports: Vec<Option<u16>>) -> Vec<Option<u16>> {
    let mut connected = BTreeSet::new();
    for (i, one) in all.iter().enumerate() {
        for (_, from) in one.accepted.iter().filter(|it| Some(it.0) == ports[i]) {
            let is_peer = |j: &usize| *j != i && all[*j].addresses.contains(from);
            let peer = (0..all.len()).filter(|j| ports[*j].is_some()).find(is_peer);
            connected.extend(peer.into_iter().flat_map(|peer| [i, peer]));
        }
    }
    if connected.len() < CLUSTER_MIN || 2 * connected.len() <= ports.iter().flatten().count() {
        return ports;
    }
    ports.iter().enumerate().map(|(i, port)| port.filter(|_| connected.contains(&i))).collect()
}

/// The port of a container to which most of the others are connected, by most connections.
fn dialled(all: &[Sockets], i: usize) -> Option<u16> {
    let mut by_port = BTreeMap::<u16, (BTreeSet<usize>, usize)>::new();
    for (port, from) in all[i].accepted.iter().filter(|it| all[i].listening.contains(&it.0)) {
        let peer = all.iter().position(|other| other.addresses.contains(from));
        if let Some(peer) = peer.filter(|peer| *peer != i) {
            let (peers, count) = by_port.entry(*port).or_default();
            peers.insert(peer);
            *count += 1;
        }
    }
    by_port.into_iter().max_by_key(|(_, (peers, count))| (peers.len(), *count)).map(|it| it.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The container at 10.0.0.`own`, with connections from other such addresses.
    fn one(own: u8, listening: &[u16], accepted: &[(u16, u8)]) -> Sockets {
        let ip = |last| IpAddr::from([10, 0, 0, last]);
        Sockets {
            addresses: vec![ip(own)],
            listening: listening.iter().copied().collect(),
            accepted: accepted.iter().map(|(port, from)| (*port, ip(*from))).collect(),
        }
    }

    #[test]
    fn the_connections_of_peers_count_and_those_of_clients_do_not() {
        let all = [
            one(1, &[4000, 4245], &[(4000, 9), (4000, 8), (4000, 7), (4245, 2)]),
            one(2, &[4000, 4245], &[]),
            one(3, &[8600], &[(8600, 9)]),
        ];
        assert_eq!(find(&all, 6222), [Some(4245), Some(4245), None]);
        assert_eq!(find(&all[1..], 6222), [None, None]);
        assert_eq!((shared(&all), shared(&all[1..])), (Some(4245), None));
    }

    #[test]
    fn a_server_that_no_peer_is_connected_to_is_no_member() {
        let all = [
            one(1, &[8201], &[(8201, 2), (8201, 3)]),
            one(2, &[8201], &[]),
            one(3, &[8201], &[]),
            one(4, &[8200, 8201], &[(8200, 1)]),
        ];
        assert_eq!(find(&all, 8201), [Some(8201), Some(8201), Some(8201), None]);
        assert_eq!(find(&all[1..], 8201), [Some(8201); 3]);
    }

    #[test]
    fn each_member_may_have_a_port_of_its_own() {
        let all =
            [one(1, &[6222], &[]), one(2, &[4223, 6223], &[(6223, 3)]), one(3, &[4224, 6224], &[])];
        assert_eq!(find(&all, 6222), [Some(6222), Some(6223), Some(6224)]);
    }
}
