//! What a node has mounted. Neither a power failure nor a wipe reaches a mount in its data
//! directory, and a restart loses those of a namespace that raftq has made for it.

use raftq_common::mounts::{self, Mount, Table};
use raftq_common::not_data::NotData;
use raftq_common::text::quoted_paths;
use std::collections::BTreeSet;
use std::mem::take;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(super) struct NodeMounts {
    data: PathBuf,
    not_data: NotData,
    /// The process among whose mounts the node has started, until the node has ended.
    host: Option<u32>,
    /// The storage that raftq has given to the node for that start.
    given: Option<(u64, PathBuf)>,
    /// The node's namespace, after the mounts that it had at first. It would keep a disk mounted.
    namespace: Option<(Vec<Mount>, Table)>,
    in_data: BTreeSet<PathBuf>,
    /// They have ended with that namespace, though on a real host they would stay.
    vanished: BTreeSet<PathBuf>,
}

impl NodeMounts {
    pub(super) fn new(data: &Path, not_data: NotData) -> Self {
        let (host, given, namespace, in_data, vanished) = Default::default();
        Self { data: data.into(), not_data, host, given, namespace, in_data, vanished }
    }

    /// The node is about to start among the mounts of this process. Returns what it has lost.
    pub(super) fn start(&mut self, host: u32) -> Option<String> {
        self.release();
        self.data = mounts::resolved(&self.data).unwrap_or_else(|_| self.data.clone());
        self.host = Some(host);
        self.given = storage_of(&self.data, &mounts::of(host).unwrap_or_default());
        described(&take(&mut self.vanished))
    }

    /// This process has the mounts that raftq makes for the node.
    pub(super) fn adopt(&mut self, pid: u32) {
        self.namespace = Table::of(pid).and_then(|table| Ok((table.read()?, table))).ok();
    }

    /// Looks at the mounts that the node has started with, and at those of these processes.
    pub(super) fn search(&mut self, pids: &[u32]) {
        let at_start = self.namespace.as_ref().and_then(|(_, table)| table.read().ok());
        let of_processes = self.host.iter().chain(pids).filter_map(|pid| mounts::of(*pid));
        for all in of_processes.chain(at_start) {
            let is_replaced = storage_of(&self.data, &all) != self.given;
            let is_inner = |mount: &Mount| {
                mount.is_writable
                    && mount.at.starts_with(&self.data)
                    && (mount.at != self.data || is_replaced)
            };
            let inner = all.into_iter().filter(is_inner).map(|mount| mount.at);
            self.in_data.extend(inner.filter(|at| !self.not_data.has(at)));
        }
    }

    /// The node has ended, perhaps by itself.
    pub(super) fn release(&mut self) {
        self.search(&[]);
        let (host, namespace) = (self.host.take(), self.namespace.take());
        let Some((mut lasting, table)) = namespace else { return };
        lasting.extend(host.and_then(mounts::of).into_iter().flatten());
        let is_lost = |mount: &Mount| {
            let is_same = |it: &Mount| {
                it.id == mount.id
                    || (it.device, &it.root, &it.at) == (mount.device, &mount.root, &mount.at)
            };
            !lasting.iter().any(is_same) && !self.not_data.has(&mount.at)
        };
        let all = table.read().into_iter().flatten();
        self.vanished = all.filter(is_lost).map(|mount| mount.at).collect();
    }

    pub(super) fn in_data(&self) -> Option<String> {
        described(&self.in_data)
    }
}

fn described(mount_points: &BTreeSet<PathBuf>) -> Option<String> {
    Some(format!("what is mounted at {}", quoted_paths(mount_points)?))
}

/// The device of a directory, and its path there.
fn storage_of(directory: &Path, mounts: &[Mount]) -> Option<(u64, PathBuf)> {
    let above = mounts.iter().filter(|mount| directory.starts_with(&mount.at));
    let top = above.max_by_key(|mount| mount.at.as_os_str().len())?;
    Some((top.device, top.root.join(directory.strip_prefix(&top.at).ok()?)))
}
