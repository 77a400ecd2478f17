//! Notices that a node uses a file which has outlasted a power failure or a wipe. A log is not used by
//! opening it for writing, but any other file is.

use super::changes::is_named_like_log;
use super::state::open;
use crate::disk::REMOVED;
use nix::sys::fanotify::{Fanotify, MarkFlags, MaskFlags};
use raftq_common::not_data::is_text;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) const READS: MaskFlags = MaskFlags::FAN_ACCESS.union(MaskFlags::FAN_CLOSE_NOWRITE);

#[derive(Default)]
pub(super) struct Uses {
    /// By device and inode.
    awaited: BTreeMap<(u64, u64), PathBuf>,
    /// By their last component, since the node may see them under other paths.
    logs: BTreeMap<OsString, Vec<PathBuf>>,
}

impl Uses {
    pub(super) fn await_use(&mut self, group: &Fanotify, path: &Path) -> io::Result<()> {
        let why = || {
            io::Error::other(format!("{} cannot be opened", raftq_common::text::quoted_path(path)))
        };
        let file = open(path).ok_or_else(why)?;
        let (about, is_log) = (file.metadata()?, is_named_like_log(path) || is_text(&file));
        let uses = if is_log {
            MaskFlags::FAN_MODIFY
        } else {
            MaskFlags::FAN_MODIFY | MaskFlags::FAN_OPEN
        };
        group.mark(MarkFlags::FAN_MARK_ADD, READS | uses, &file, None::<&str>)?;
        self.awaited.insert((about.dev(), about.ino()), path.into());
        if let Some(name) = path.file_name().filter(|_| is_log) {
            self.logs.entry(name.into()).or_default().push(path.into());
        }
        Ok(())
    }

    pub(super) fn are_awaited(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// fanotify has no event for a mapping.
    pub(super) fn needs_mappings(&self) -> bool {
        !self.logs.is_empty()
    }

    /// The path under which this file is awaited, if it is.
    pub(super) fn path_of(&self, file: &File) -> Option<&Path> {
        let about = file.metadata().ok()?;
        self.awaited.get(&(about.dev(), about.ino())).map(PathBuf::as_path)
    }

    /// The logs among these mapped files.
    pub(super) fn mapped(&self, files: &[PathBuf]) -> impl Iterator<Item = &PathBuf> {
        let logs = files.iter().filter_map(|file| {
            let name = file.file_name()?;
            let removed = name.to_str().and_then(|it| it.strip_suffix(REMOVED));
            self.logs.get(removed.map_or(name, |it| it.trim_end().as_ref()))
        });
        logs.flatten()
    }
}
