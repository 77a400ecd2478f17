//! Finds further instances of the nodes' program that talk to the nodes.

use super::{Owners, procfs};
use crate::net::sock_diag::{Sock, StateFlags};
use raftq_core::packet::{Endpoint, Proto};
use rustc_hash::{FxHashMap, FxHashSet};
use std::{fs, io};

impl Owners {
    /// Where nodes have dialled a process that is no node, runs their program, and was started as
    /// they were. With `or_dialling`, it is enough that it has itself dialled a peer port. Call
    /// [`Owners::refresh`] first.
    pub fn other_instances(&mut self, or_dialling: bool) -> io::Result<Vec<Endpoint>> {
        let (mut listening, mut open) = (FxHashSet::default(), FxHashMap::default());
        self.diag.all(Proto::Tcp, &StateFlags::LISTEN, |it| listening.extend([it.local.port]))?;
        self.diag.all(Proto::Tcp, &StateFlags::ESTABLISHED, |it| open.extend([(it.inode, it)]))?;
        let program = |pid: &u32| fs::read_link(format!("/proc/{pid}/exe")).ok();
        let programs: Vec<_> = self.known.iter().filter_map(program).collect();
        let commands: Vec<_> = self.known.iter().filter_map(|pid| command_shape(*pid)).collect();
        let (mut found, mut fds) = (Vec::new(), Vec::new());
        for pid in procfs::pids()? {
            if self.known.contains(&pid) || program(&pid).is_none_or(|it| !programs.contains(&it)) {
                continue;
            }
            procfs::sockets_of(pid, &mut fds)?;
            let own: Vec<&Sock> = fds.iter().filter_map(|fd| open.get(&fd.inode)).collect();
            let dials = or_dialling && own.iter().any(|it| self.endpoints.contains_key(&it.remote));
            if dials || command_shape(pid).is_some_and(|it| commands.contains(&it)) {
                for sock in own.iter().filter(|it| listening.contains(&it.local.port)) {
                    found.extend(self.known_node(sock.remote, sock.local)?.map(|_| sock.local));
                }
            }
        }
        Ok(found)
    }
}

/// The number of words of a command line, and the first ones without their values and numbers. It
/// distinguishes the scripts of one interpreter.
fn command_shape(pid: u32) -> Option<(usize, Vec<Vec<u8>>)> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let words = line.split(|byte| *byte == 0);
    let stem = |word: &[u8]| {
        word.iter()
            .copied()
            .take_while(|it| *it != b'=')
            .filter(|it| !it.is_ascii_digit())
            .collect()
    };
    Some((words.clone().count(), words.take(3).map(stem).collect()))
}
