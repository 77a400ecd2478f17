//! Recognizes a supervisor that holds the listening socket of its node, as with socket activation.
//!
//! It has passed the socket to another program, and only that program has connections to peers. A
//! node whose child has merely inherited the socket has such connections itself.

use raftq_common::process::{self, Stat, lineage};
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// The supervisors among the holders of a node's socket. `ports` are the cluster's peer ports.
pub(super) fn among(holders: &[u32], ports: &[u16]) -> Vec<u32> {
    let supervises = |upper: u32, lower: u32| {
        let between = lineage(lower).take_while(|pid| *pid != upper);
        lineage(lower).skip(1).any(|pid| pid == upper)
            && between.filter_map(Stat::of).any(Stat::has_called_exec)
            && is_connected(lower, ports)
            && !is_connected(upper, ports)
    };
    let is_supervisor = |upper: &u32| holders.iter().any(|lower| supervises(*upper, *lower));
    holders.iter().copied().filter(is_supervisor).collect()
}

/// Whether a process has a TCP connection from or to one of these ports (`proc_net(5)`).
fn is_connected(pid: u32, ports: &[u16]) -> bool {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let files: BTreeSet<PathBuf> = files.filter_map(|fd| fs::read_link(fd.path()).ok()).collect();
    let is_peer = |end: &str| ports.iter().any(|port| end.ends_with(&format!(":{port:04X}")));
    let is_own = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, remote, state, _, _, _, _, _, inode, ..] => {
            state != LISTEN
                && (is_peer(local) || is_peer(remote))
                && files.contains(&PathBuf::from(format!("socket:[{inode}]")))
        }
        _ => false,
    };
    let mut tables =
        ["net/tcp", "net/tcp6"].into_iter().filter_map(|file| process::read(pid, file));
    tables.any(|table| table.lines().any(is_own))
}
