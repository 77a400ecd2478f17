//! The free space on the disks of running nodes.

use nix::sys::statvfs::statvfs;
use raftq_kernel::net::listeners::processes_at;
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;

/// In the mode of a link in `/proc/PID/fd`: the file is open for writing.
const WRITES: u32 = 0o200;

/// The bytes that each of the nodes with these peer addresses can still store. Nodes on one file
/// system share its space. `None` if this host shows the files of no node.
pub fn free_space(peers: impl Iterator<Item = SocketAddr>) -> Option<u64> {
    let mut disks = BTreeMap::<u64, (u64, u64)>::new();
    for (device, free) in peers.filter_map(disk) {
        disks.entry(device).or_insert((free, 0)).1 += 1;
    }
    disks.values().map(|(free, nodes)| free / nodes).min()
}

/// The device of the largest file that a node has open for writing, and its free bytes.
fn disk(peer: SocketAddr) -> Option<(u64, u64)> {
    let descriptors = |pid| fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let data = |descriptor: fs::DirEntry| {
        let (link, file) = (descriptor.metadata().ok()?, fs::metadata(descriptor.path()).ok()?);
        let is_output = ["1", "2"].iter().any(|it| descriptor.file_name() == *it);
        let is_data = link.mode() & WRITES != 0 && file.is_file() && file.nlink() > 0 && !is_output;
        is_data.then(|| (file.len(), file.dev(), descriptor.path()))
    };
    let all = processes_at(peer)?.into_iter().flat_map(descriptors);
    let (_, device, path) = all.filter_map(data).max()?;
    let space = statvfs(&path).ok().filter(|it| it.blocks() > 0)?;
    Some((device, space.blocks_available().saturating_mul(space.fragment_size())))
}
