//! Finds further instances of the nodes' program that talk to the nodes.

use super::{Owners, procfs};
use crate::net::sock_diag::{Sock, StateFlags};
use raftq_core::packet::{Endpoint, Proto};
use rustc_hash::{FxHashMap, FxHashSet};
use std::{fs, io};

impl Owners {
    /// Where nodes have dialled a process that is no node, runs their program, and has itself
    /// dialled a peer port. Call [`Owners::refresh`] first.
    pub fn other_instances(&mut self) -> io::Result<Vec<Endpoint>> {
        let (mut listening, mut open) = (FxHashSet::default(), FxHashMap::default());
        self.diag.all(Proto::Tcp, &StateFlags::LISTEN, |it| listening.extend([it.local.port]))?;
        self.diag.all(Proto::Tcp, &StateFlags::ESTABLISHED, |it| open.extend([(it.inode, it)]))?;
        let program = |pid: &u32| fs::read_link(format!("/proc/{pid}/exe")).ok();
        let programs: Vec<_> = self.known.iter().filter_map(program).collect();
        let (mut found, mut fds) = (Vec::new(), Vec::new());
        for pid in procfs::pids()? {
            if self.known.contains(&pid) || program(&pid).is_none_or(|it| !programs.contains(&it)) {
                continue;
            }
            procfs::sockets_of(pid, &mut fds)?;
            let own: Vec<&Sock> = fds.iter().filter_map(|fd| open.get(&fd.inode)).collect();
            if own.iter().any(|it| self.endpoints.contains_key(&it.remote)) {
                for sock in own.iter().filter(|it| listening.contains(&it.local.port)) {
                    found.extend(self.known_node(sock.remote, sock.local)?.map(|_| sock.local));
                }
            }
        }
        Ok(found)
    }
}
