//! The files that a node has found outside its data directory, and used. An earlier run may have
//! left them. Once the node has replaced one, the age of what is there does not show that.

use super::changed_paths::{ChangedPaths, is_log};
use super::left_files::is_marked;
use nix::sys::fanotify::MaskFlags as Mask;
use raftq_common::not_data::is_named_like_log;
use raftq_core::rules::host_faults::WrittenFiles;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const OF_SYSTEM: [&str; 6] = ["/bin", "/etc", "/lib", "/lib64", "/usr/lib", "/usr/share"];

const PATHS_MAX: usize = 100_000;

/// A new file may get the inode of a removed one.
type Identity = (u64, Option<SystemTime>);

#[derive(Default)]
pub(super) struct OlderFiles {
    /// What each was when the node first used it, unless it is known to be gone.
    used: BTreeMap<PathBuf, Option<Identity>>,
    /// Those that it has first made in the latest events. The kernel may have merged that with an
    /// earlier opening.
    made: BTreeSet<PathBuf>,
    /// Whether the node has opened a file in a directory that was gone before its path was known.
    has_lost_path: bool,
}

impl OlderFiles {
    /// Call it before `changes` has the event. Merged events have no order, and count in doubt.
    pub(super) fn note(
        &mut self,
        path: &Path,
        mask: Mask,
        changes: &ChangedPaths,
    ) -> io::Result<()> {
        let is_gone = mask.intersects(Mask::FAN_DELETE | Mask::FAN_MOVE);
        if let Some(used) = self.used.get_mut(path) {
            *used = used.filter(|_| !is_gone);
            return Ok(());
        }
        let (is_new, is_made) = (!changes.has_made(path), mask.contains(Mask::FAN_CREATE));
        if is_new && is_made && is_opened(mask) {
            self.made.insert(path.into());
        }
        let is_used = is_opened(mask)
            || mask & Mask::FAN_MOVE == Mask::FAN_MOVED_FROM
            || self.has_lost_path && mask.contains(Mask::FAN_DELETE | Mask::FAN_ONDIR);
        let is_back = mask.contains(Mask::FAN_DELETE) && self.made.contains(path) && path.exists();
        if is_new && !is_made && is_used && !has_no_name(path) || is_back {
            self.used.insert(path.into(), identity(path).filter(|_| !is_gone));
        }
        if self.used.len() > PATHS_MAX {
            self.used.clear();
            return Err(io::Error::other(format!("it has opened over {PATHS_MAX} files")));
        }
        Ok(())
    }

    /// No later event can have been merged with those so far.
    pub(super) fn end_batch(&mut self) {
        self.made.clear();
    }

    /// Takes an event whose directory is gone.
    pub(super) fn note_without_path(&mut self, mask: Mask) {
        self.has_lost_path |= is_opened(mask) && !mask.contains(Mask::FAN_CREATE);
    }

    /// Adds them to a report, without logs.
    pub(super) fn add_to(&self, mut files: WrittenFiles) -> WrittenFiles {
        let is_log = |path: &Path| is_log(path) || is_named_like_log(path) && !path.exists();
        for (path, was) in self.used.iter().filter(|(path, _)| !is_log(path)) {
            // JSON has only paths that are text.
            let text = PathBuf::from(path.to_string_lossy().as_ref());
            // The host replaces some of its own files at any time.
            let is_of_system = OF_SYSTEM.iter().any(|it| path.starts_with(it));
            if was.is_none() || !is_of_system && (*was != identity(path) || is_marked(path)) {
                files.older.insert(text);
            } else if !is_of_system {
                files.found.insert(text);
            }
        }
        files
    }
}

const fn is_opened(mask: Mask) -> bool {
    mask.contains(Mask::FAN_OPEN) && !mask.contains(Mask::FAN_ONDIR)
}

/// The kernel calls a file of `O_TMPFILE` by its inode, as in `#1234`.
fn has_no_name(path: &Path) -> bool {
    let name = path.file_name().and_then(|it| it.to_str()?.strip_prefix('#'));
    name.is_some_and(|it| it.parse::<u64>().is_ok())
}

fn identity(path: &Path) -> Option<Identity> {
    path.symlink_metadata().ok().map(|it| (it.ino(), it.created().ok()))
}
