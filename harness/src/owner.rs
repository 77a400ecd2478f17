//! Names that identify their owner process, so that objects left by a killed process can be
//! distinguished from those that a living one still uses.

use crate::Result;
use crate::error::Context;
use crate::removal::remove_directory;
use nix::sys::statvfs::statvfs;
use raftq_common::process::Stat;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

/// The start of every name that this package creates.
pub const PREFIX: &str = "rq";

/// An environment variable of a node's processes. Its value is a name that identifies their owner.
/// Children inherit it, even if their parents end.
pub(crate) const MARK: &str = "RAFTQ_NODE";

/// A tmpfs that every Linux machine mounts.
const TMPFS: &str = "/dev/shm";

/// The space needed on tmpfs in bytes: five etcd nodes with two preallocated log files of 64 MB
/// each, and some reserve.
const SCRATCH_MIN_BYTES: u64 = 1 << 30;

/// The process that created an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Owner {
    pid: u32,
    start: u64,
}

impl Owner {
    /// The current process.
    #[must_use]
    pub fn this() -> Self {
        let pid = std::process::id();
        let start = start_time(pid).expect("a process that runs has a start time in /proc");
        Self { pid, start }
    }

    /// The owner in a name, or `None` if this package did not create the name.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        if !parts.next()?.starts_with(PREFIX) {
            return None;
        }
        let pid = parts.next()?.parse().ok()?;
        let start = parts.next()?.parse().ok()?;
        parts.next()?.parse::<u32>().ok()?;
        Some(Self { pid, start })
    }

    /// Whether the owner still runs. A zombie does not count: it will not clean up any more.
    #[must_use]
    pub fn lives(self) -> bool {
        start_time(self.pid) == Some(self.start)
    }
}

/// Creates a new name that identifies this process: `<prefix>-<pid>-<start>-<k>`.
#[must_use]
pub fn unique(prefix: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    assert!(
        prefix.starts_with(PREFIX) && !prefix.contains('-'),
        "a prefix begins with {PREFIX} and has no dash, or clean-host would not know it: {prefix}"
    );
    let Owner { pid, start } = Owner::this();
    format!("{prefix}-{pid}-{start}-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// A directory of this process, removed on drop. It is on tmpfs if `/dev/shm` has enough space,
/// because a delay of the disk looks like a fault of the network. (Containers often have only 64 MB
/// there.)
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
}

impl Scratch {
    /// Creates the directory. `prefix` must begin with `rq`.
    pub fn new(prefix: &str) -> Result<Self> {
        let path = scratch_root().join(unique(prefix));
        fs::create_dir(&path).context(|| format!("making {}", path.display()))?;
        Ok(Self { path })
    }

    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = remove_directory(&self.path);
    }
}

/// Removes the directories of owners that have ended, and returns a description of each.
#[must_use]
pub fn clean_scratch() -> Vec<String> {
    let roots = [PathBuf::from(TMPFS), std::env::temp_dir()];
    let entries = roots.iter().filter_map(|root| fs::read_dir(root).ok()).flatten().flatten();
    let dead = entries.filter(|entry| {
        let name = entry.file_name();
        name.to_str().and_then(Owner::of).is_some_and(|owner| !owner.lives())
    });
    let gone = dead.filter(|entry| remove_directory(&entry.path()).is_ok());
    gone.map(|entry| format!("directory {}", entry.path().display())).collect()
}

fn scratch_root() -> PathBuf {
    let has_room = statvfs(TMPFS).is_ok_and(|fs| {
        fs.blocks_available().saturating_mul(fs.fragment_size()) >= SCRATCH_MIN_BYTES
    });
    if has_room { PathBuf::from(TMPFS) } else { std::env::temp_dir() }
}

/// Whether a process with this pid runs. A zombie does not count.
#[must_use]
pub fn runs(pid: u32) -> bool {
    start_time(pid).is_some()
}

/// The start time of a process, or `None` for a zombie.
fn start_time(pid: u32) -> Option<u64> {
    Stat::of(pid).filter(|stat| stat.lives()).map(|stat| stat.start_time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_contain_their_owner() {
        let name = unique("rqunit");
        assert_eq!(Owner::of(&name), Some(Owner::this()));
        assert_eq!(Owner::of(&format!("{name}-n1")), Some(Owner::this()));
        assert!(Owner::this().lives());
        assert_ne!(name, unique("rqunit"));
    }

    #[test]
    fn other_peoples_names_have_no_owner_here() {
        for name in ["blue", "rq", "rq-1", "rq-1-2", "rq-x-2-3", "cni-1-2-3", ""] {
            assert_eq!(Owner::of(name), None, "{name}");
        }
    }

    #[test]
    fn the_same_pid_started_at_another_time_is_another_process() {
        let this = Owner::this();
        assert!(!Owner { start: this.start + 1, ..this }.lives());
    }
}
