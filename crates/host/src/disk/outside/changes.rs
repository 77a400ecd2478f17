//! The paths outside its disk that a node has touched, and which of them may be its data.
//!
//! Each is compared with its state when the load began. No event shows that a name is looked up, so
//! a changed name always counts. Changed contents count if the node uses them afterwards.

use super::state::{Entry, checksum};
use nix::sys::fanotify::MaskFlags;
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use wildmatch::WildMatch;

/// From so many paths on, those that have come and gone are forgotten.
const PATHS_MAX: usize = 32_768;

/// The names of logs, which change when they rotate.
const LOGS: [&str; 3] = ["*.log", "*.log.*", "*.log-*"];

pub(super) struct Changes {
    paths: BTreeMap<PathBuf, Touched>,
    first_start: SystemTime,
    /// Whether a power failure could not have lost the files of the first start even on the disk.
    is_start_synced: bool,
}

#[derive(Default)]
struct Touched {
    /// These two are as when the load began, if that is known.
    entry: Option<Entry>,
    checksum: Option<u64>,
    /// Whether it has outlasted a power failure with other contents.
    has_changed: bool,
    /// Whether the node has used it after a power failure.
    is_used: bool,
}

/// What has outlasted a power failure.
#[derive(Default)]
pub(super) struct Survivors {
    /// They may be data.
    pub(super) names: Vec<PathBuf>,
    /// They may be data if the node uses them.
    pub(super) files: Vec<PathBuf>,
}

impl Changes {
    pub(super) const fn new(first_start: SystemTime, is_start_synced: bool) -> Self {
        Self { paths: BTreeMap::new(), first_start, is_start_synced }
    }

    /// The first event of a path tells what it has been before.
    pub(super) fn note(&mut self, path: PathBuf, mask: MaskFlags) -> io::Result<()> {
        if self.paths.contains_key(&path) {
            return Ok(());
        }
        let mut touched = Touched::default();
        if mask.intersects(MaskFlags::FAN_CREATE | MaskFlags::FAN_MOVED_TO) {
            touched.entry = Some(Entry::Absent);
        } else if mask == MaskFlags::FAN_CLOSE_WRITE {
            touched.entry = Some(Entry::at(&path)?);
            touched.checksum = self.is_old(&path).then(|| checksum(&path)).flatten();
        }
        self.paths.insert(path, touched);
        if self.paths.len() > PATHS_MAX {
            let is_absent = |path: &Path| Entry::at(path).is_ok_and(|it| it == Entry::Absent);
            self.paths.retain(|path, it| it.entry != Some(Entry::Absent) || !is_absent(path));
            if self.paths.len() > PATHS_MAX / 2 {
                let last = self.paths.pop_last().unwrap_or_default().0;
                self.paths.clear();
                let why = format!("it changed thousands, such as {}", super::quoted(&last));
                return Err(io::Error::other(why));
            }
        }
        Ok(())
    }

    /// What the node has written so far belongs to its start, and a later start may write it again.
    pub(super) fn begin_load(&mut self) -> io::Result<()> {
        for (path, touched) in &mut self.paths {
            (touched.entry, touched.checksum) = (Some(Entry::at(path)?), checksum(path));
        }
        Ok(())
    }

    pub(super) fn lose_power(&mut self) -> io::Result<Survivors> {
        let mut survivors = Survivors::default();
        for (path, touched) in &mut self.paths {
            let now = Entry::at(path)?;
            if touched.has_other_name(path, &now) {
                survivors.names.push(path.clone());
            } else if let Entry::File(_) = now {
                touched.has_changed |= touched.has_other_contents(path);
                // Unlike settings that each start writes, it is data if it changes later.
                if touched.has_changed || !self.is_start_synced {
                    survivors.files.push(path.clone());
                }
            }
        }
        Ok(survivors)
    }

    pub(super) fn note_use(&mut self, path: &Path) {
        self.paths.entry(path.into()).or_default().is_used = true;
    }

    /// The files that the node has used after a power failure, and that have changed at any time.
    pub(super) fn used(&self) -> impl Iterator<Item = &Path> {
        let is_data = |(path, it): &(&PathBuf, &Touched)| {
            it.is_used && (it.has_changed || it.has_other_contents(path))
        };
        self.paths.iter().filter(is_data).map(|(path, _)| path.as_path())
    }

    /// The names of the first start that a power failure could have lost, and that have changed.
    pub(super) fn renamed_since_start(&self) -> impl Iterator<Item = &Path> {
        let is_data = |(path, it): &(&PathBuf, &Touched)| {
            !self.is_start_synced
                && it.entry.as_ref().is_some_and(|entry| *entry != Entry::Absent)
                && Entry::at(path).is_ok_and(|now| it.has_other_name(path, &now))
        };
        self.paths.iter().filter(is_data).map(|(path, _)| path.as_path())
    }

    /// On tmpfs, a change of mapped memory need not set the file's time.
    fn is_old(&self, path: &Path) -> bool {
        path.metadata().and_then(|it| it.modified()).is_ok_and(|at| at < self.first_start)
            && statfs(path).is_ok_and(|it| it.filesystem_type() != TMPFS_MAGIC)
    }
}

impl Touched {
    fn has_other_name(&self, path: &Path, now: &Entry) -> bool {
        let is_of_log = |entry: &Entry| match entry {
            Entry::Absent => true,
            Entry::File(_) => is_named_like_log(path),
            // Some logs have a link to their latest part.
            Entry::Link(target) => is_named_like_log(target),
            Entry::Directory(_) => false,
        };
        match &self.entry {
            Some(before) => before != now && !(is_of_log(before) && is_of_log(now)),
            None => !(is_named_like_log(path) && is_of_log(now)),
        }
    }

    fn has_other_contents(&self, path: &Path) -> bool {
        self.checksum.is_none_or(|before| checksum(path) != Some(before))
    }
}

pub(super) fn is_named_like_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    LOGS.iter().any(|pattern| WildMatch::new(pattern).matches(&name))
}
