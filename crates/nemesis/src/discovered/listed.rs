//! Joins the nodes of a file with the members that a cluster reports. A cluster may leave out a
//! member that it cannot reach at the moment, so the file decides. Pure.

use raftq_core::packet::Endpoint;
use raftq_core::rules::table::{Node, Place};
use raftq_harness::adapter::{Adapter, Member};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// The node that has the peer address of a member.
pub(super) fn node_of<'n>(member: &Member, nodes: &'n [Node]) -> Option<&'n Node> {
    nodes.iter().find(|node| node.endpoints.iter().any(|at| at.socket_addr() == member.peer))
}

/// One member for each node, with its name. A node that is not `reported` is asked at the URL with
/// its position, if there are as many `urls` as nodes; or else at the `client` port of its address,
/// if that is its own. Otherwise its URL is empty.
pub(super) fn members(
    nodes: &[Node],
    reported: &[Member],
    urls: &[String],
    client: Option<u16>,
) -> Vec<Member> {
    let peer = |node: &Node| node.endpoints[0].socket_addr();
    let member = |(i, node): (usize, &Node)| {
        let name = node.name.clone();
        if let Some(known) = reported.iter().find(|one| node_of(one, nodes) == Some(node)) {
            return Member { name, ..known.clone() };
        }
        let ip = peer(node).ip();
        let is_own = nodes.iter().filter(|other| peer(other).ip() == ip).count() == 1;
        let usual = client.filter(|_| is_own).map(|port| SocketAddr::new(ip, port).to_string());
        let given = urls.get(i).filter(|_| urls.len() == nodes.len()).cloned();
        let url = given.or(usual).unwrap_or_default();
        Member { name, id: None, peer: peer(node), other_peers: vec![], is_peer_tls: false, url }
    };
    nodes.iter().enumerate().map(member).collect()
}

/// The further ports at which the adapter's nodes reach each other, such as one for gossip. `None`
/// if they are not known: members that share an address cannot all have the adapter's.
pub(super) fn more_ports(adapter: &Adapter, members: &[Member]) -> Option<Vec<u16>> {
    let port = |name: &&str| adapter.ports().get(*name).copied();
    let mut ports: BTreeSet<u16> = adapter.peer_ports()[1..].iter().filter_map(port).collect();
    ports.retain(|port| members.iter().all(|it| it.peer.port() != *port));
    let addresses: BTreeSet<_> = members.iter().map(|it| it.peer.ip()).collect();
    (ports.is_empty() || addresses.len() == members.len()).then(|| Vec::from_iter(ports))
}

/// Adds these ports to each address of a node.
pub(super) fn with_ports(mut node: Node, ports: &[u16]) -> Node {
    let addresses: Vec<_> = node.endpoints.iter().map(|at| at.socket_addr().ip()).collect();
    for endpoint in Endpoint::all(&addresses, ports.iter().copied()) {
        if !node.endpoints.contains(&endpoint) {
            node.endpoints.push(endpoint);
        }
    }
    node
}

/// Adds the further addresses that its member reports.
pub(super) fn with_other_peers(mut node: Node, member: &Member) -> Node {
    for endpoint in member.other_peers.iter().copied().map(Endpoint::new) {
        if !node.endpoints.contains(&endpoint) {
            node.endpoints.push(endpoint);
        }
    }
    node
}

/// The node of a member of which only the address is known.
pub(super) fn node(member: &Member) -> Node {
    let endpoints = vec![Endpoint::new(member.peer)];
    Node { name: member.name.clone(), endpoints, place: Place::Unsaid }
}

/// Whether a URL has a loopback address.
pub(super) fn is_of_this_host(url: &str) -> bool {
    let host = url.split_once("://").map_or(url, |(_, host)| host);
    ["localhost:", "127.", "[::1]:"].iter().any(|start| host.starts_with(start))
}

/// A node as it is written in `cluster.nodes`. JSON is also YAML.
pub(super) fn written(node: &Node) -> Value {
    let at: Vec<String> = node.endpoints.iter().map(|at| at.socket_addr().to_string()).collect();
    match &node.place {
        Place::Unsaid => json!({ "at": at }),
        Place::Netns(name) => json!({ "at": at, "netns": name }),
        Place::Pid(pid) => json!({ "at": at, "pid": pid }),
        Place::Container(name) => json!({ "at": at, "container": name }),
        Place::Unit(name) => json!({ "at": at, "unit": name }),
    }
}
