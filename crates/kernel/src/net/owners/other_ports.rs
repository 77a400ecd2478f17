//! Finds the further ports at which the processes of nodes listen.

use super::Owners;
use crate::net::sock_diag::StateFlags;
use raftq_core::packet::{Endpoint, NodeId, Proto};
use std::io;

impl Owners {
    /// The TCP endpoints at which one node listens besides its peer ports, each with that node.
    /// Call [`Owners::refresh`] first.
    pub fn other_ports(&mut self) -> io::Result<Vec<(Endpoint, NodeId)>> {
        let (mut socks, mut found) = (Vec::new(), Vec::new());
        self.diag.all(Proto::Tcp, &StateFlags::LISTEN, |sock| socks.push(sock))?;
        for sock in socks.iter().filter(|it| !self.listeners.by_inode.contains_key(&it.inode)) {
            let holder = self.held.get(&sock.inode).and_then(|held| held.nodes.only());
            if let Some((node, own)) = self.nodes.iter().find(|(node, _)| Some(*node) == holder) {
                found.extend(sock.reached_at(own).into_iter().map(|end| (end, *node)));
            }
        }
        Ok(found)
    }
}
