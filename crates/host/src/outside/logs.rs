//! Notices that a node reads or maps a log which has outlasted a restart.

use super::path_state::open;
use crate::disk::REMOVED;
use nix::sys::fanotify::{Fanotify, MarkFlags, MaskFlags};
use raftq_common::text::quoted_path;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) const READS: MaskFlags = MaskFlags::FAN_ACCESS.union(MaskFlags::FAN_CLOSE_NOWRITE);

#[derive(Default)]
pub(super) struct Logs {
    /// By device and inode.
    by_id: BTreeMap<(u64, u64), PathBuf>,
    /// By their last component, since the node may map them under other paths.
    by_name: BTreeMap<OsString, BTreeSet<PathBuf>>,
    pub(super) read: BTreeSet<PathBuf>,
}

impl Logs {
    pub(super) fn watch(&mut self, group: &Fanotify, path: &Path) -> io::Result<()> {
        let why = || io::Error::other(format!("{} cannot be opened", quoted_path(path)));
        let file = open(path).ok_or_else(why)?;
        let (about, name) = (file.metadata()?, path.file_name().unwrap_or_default());
        group.mark(MarkFlags::FAN_MARK_ADD, READS, &file, None::<&str>)?;
        self.by_id.insert((about.dev(), about.ino()), path.into());
        self.by_name.entry(name.into()).or_default().insert(path.into());
        Ok(())
    }

    pub(super) fn are_watched(&self) -> bool {
        !self.by_id.is_empty()
    }

    pub(super) fn note_read(&mut self, file: &File) -> io::Result<()> {
        let about = file.metadata()?;
        self.read.extend(self.by_id.get(&(about.dev(), about.ino())).cloned());
        Ok(())
    }

    /// fanotify has no event for this.
    pub(super) fn note_mapping(&mut self, file: &Path) {
        let name = file.file_name().unwrap_or_default();
        let removed = name.to_str().and_then(|it| it.strip_suffix(REMOVED));
        let logs = self.by_name.get(removed.map_or(name, |it| it.trim_end().as_ref()));
        self.read.extend(logs.into_iter().flatten().cloned());
    }
}
