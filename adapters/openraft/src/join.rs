//! Lets an added node learn its ID from the cluster.
//!
//! It cannot take the ID from the first Raft message, whose sender may still use the old one.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use openraft::ReadPolicy;
use tokio::time::sleep;

use crate::http::Server;
use crate::id::Id;
use crate::network::Peer;

/// Asks the other nodes at their client addresses, until one knows the ID of `node`.
pub(crate) async fn ask(node: u64, clients: &BTreeMap<u64, SocketAddr>) -> Id {
    eprintln!("waiting until the cluster has added node {node}");
    loop {
        for (_, address) in clients.iter().filter(|(other, _)| **other != node) {
            if let Ok(Some(id)) = Peer::at(*address).request("/id", node).await {
                return id;
            }
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// The ID of `node`, if this server is certain that it is the current one.
pub(crate) async fn current_id(server: &Server, node: u64) -> Option<Id> {
    let members = server.metrics().membership_config;
    // The only other voter has no majority without the new node, but cannot have missed a change.
    let is_alone = members
        .membership()
        .get_joint_config()
        .iter()
        .all(|voters| voters.iter().filter(|id| id.node != node).eq([&server.id]));
    if is_alone {
        return Id::find(&members, node);
    }
    server.raft.ensure_linearizable(ReadPolicy::ReadIndex).await.ok()?;
    Id::find(&server.machine.applied().last_membership, node)
}
