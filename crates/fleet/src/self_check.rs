//! The fleet's own traffic must never be disturbed: refuses clusters whose rules would do so.

use raftq_bus::{Access, ServerAddr};
use raftq_common::Error;
use raftq_core::rules::Table;
use raftq_kernel::net::topology::ips;
use std::net::{SocketAddr, ToSocketAddrs};

/// The usual port for clients of NATS.
const NATS_PORT: u16 = 4222;

/// Whether a fleet can be controlled through this server while its rules act on these nodes.
/// `is_clustered` is what the server reports, if raftq is connected to it.
pub fn check(table: &Table, access: &Access, is_clustered: Option<bool>) -> Result<(), Error> {
    let servers = access.servers().map_err(|e| Error::new(e.to_string()))?;
    let refuse = |server: &ServerAddr, why: &str| {
        Error::with_hint(
            format!(
                "the rules would disturb raftq itself: {}:{} {why}",
                server.host(),
                server.port()
            ),
            "use another NATS server for --fleet than the one under test",
        )
    };
    for server in &servers {
        // A name that is unknown here is reported when raftq connects.
        let places = (server.host(), server.port()).to_socket_addrs();
        let places: Vec<SocketAddr> = places.map_or_default(Iterator::collect);
        for node in &table.nodes {
            if node.endpoints.iter().any(|end| places.contains(&end.socket_addr())) {
                return Err(refuse(server, &format!("is the address of node {}", node.name)));
            }
            // An agent on a node's host dials from the node's address.
            let is_peer_port = table
                .nodes
                .iter()
                .flat_map(|node| &node.endpoints)
                .any(|end| end.socket_addr().port() == server.port());
            let is_there = ips(node).any(|ip| places.iter().any(|at| at.ip() == ip));
            if is_there && is_peer_port {
                return Err(refuse(
                    server,
                    &format!("is a peer port on the host of {}", node.name),
                ));
            }
            // Such a node serves clients at another port.
            let usual = table.protocol.and_then(|protocol| protocol.usual_ports);
            let is_nats = usual.is_some_and(|ports| ports.clients == NATS_PORT);
            let is_member = is_clustered.unwrap_or(server.port() == NATS_PORT);
            if is_nats && is_member && is_there {
                return Err(refuse(server, &format!("belongs to node {}", node.name)));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_that_is_no_node_is_accepted() {
        let checked = |protocol: &str, url: &str| {
            let nodes = "{ a: 10.0.0.1:6222, b: 10.0.0.2:6222 }";
            let text = format!("cluster: {{ protocol: {protocol}, nodes: {nodes} }}\nrules: []\n");
            let table = raftq_core::rules::compile("rules", &text, &[]).expect("it is right").table;
            let access = Access { urls: vec![url.into()], ..Access::default() };
            check(&table, &access, None).map_err(|error| error.to_string())
        };
        assert_eq!(checked("nats", "nats://10.0.0.9:4222"), Ok(()));
        assert_eq!(checked("etcd", "nats://10.0.0.1:4222"), Ok(()), "another program there");
        let said = checked("nats", "nats://10.0.0.1:4222").expect_err("it is under test");
        assert!(said.contains("10.0.0.1:4222 belongs to node a"), "{said}");
        let said = checked("etcd", "nats://10.0.0.2:6222").expect_err("it is a node");
        assert!(said.contains("10.0.0.2:6222 is the address of node b"), "{said}");
    }
}
