//! What a node has mounted in its data directory. Neither a power failure nor a wipe reaches that.

use raftq_common::mounts::{self, Mount};
use raftq_common::not_data::NotData;
use raftq_common::text::quoted_paths;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[derive(Debug, Default)]
pub(super) struct InnerMounts {
    /// The storage that raftq has given to the node for its last start.
    given: Option<(u64, PathBuf)>,
    found: BTreeSet<PathBuf>,
}

impl InnerMounts {
    /// The node is about to start among the mounts of this process.
    pub(super) fn start(&mut self, pid: u32, data: &Path) {
        self.given = storage_of(&resolved(data), &mounts::of(pid).unwrap_or_default());
    }

    /// Looks at the mounts of the node's processes. `not_data` are the adapter's patterns.
    pub(super) fn search(&mut self, pids: &[u32], data: &Path, not_data: &[String]) {
        let (data, not_data) = (resolved(data), NotData::listing(not_data));
        for all in pids.iter().filter_map(|pid| mounts::of(*pid)) {
            let is_replaced = storage_of(&data, &all) != self.given;
            let is_inner = |mount: &Mount| {
                mount.is_writable
                    && mount.at.starts_with(&data)
                    && (mount.at != data || is_replaced)
            };
            let inner = all.into_iter().filter(is_inner).map(|mount| mount.at);
            self.found.extend(inner.filter(|at| !not_data.has(at)));
        }
    }

    pub(super) fn found(&self) -> Option<String> {
        Some(format!("what is mounted at {}", quoted_paths(&self.found)?))
    }
}

/// As `mountinfo` has it. The directory itself may be a disk that hangs.
fn resolved(data: &Path) -> PathBuf {
    let parent = data.parent().and_then(|parent| parent.canonicalize().ok());
    parent.zip(data.file_name()).map_or_else(|| data.into(), |(parent, name)| parent.join(name))
}

/// The device of a directory, and its path there.
fn storage_of(directory: &Path, mounts: &[Mount]) -> Option<(u64, PathBuf)> {
    let above = mounts.iter().filter(|mount| directory.starts_with(&mount.at));
    let top = above.max_by_key(|mount| mount.at.as_os_str().len())?;
    Some((top.device, top.root.join(directory.strip_prefix(&top.at).ok()?)))
}
