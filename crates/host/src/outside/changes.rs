//! The paths outside its data directory that a node has touched, and which of them may be its data.
//!
//! Each is compared with its state when the load began. No event shows that a name is looked up, so
//! a changed name always counts. Changed contents count if the node uses them afterwards.

use super::state::{Entry, checksum};
use super::uses::READS;
use nix::sys::fanotify::MaskFlags;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use wildmatch::WildMatch;

/// From so many paths on, those that have come and gone are forgotten.
const PATHS_MAX: usize = 32_768;

/// The names of logs, which change when they rotate.
const LOGS: [&str; 3] = ["*.log", "*.log.*", "*.log-*"];

#[derive(Default)]
pub(super) struct Changes {
    paths: BTreeMap<PathBuf, Touched>,
}

#[derive(Default)]
struct Touched {
    /// These two are as when the load began, if that is known.
    entry: Option<Entry>,
    checksum: Option<u64>,
    is_made_by_node: bool,
    /// Whether it has outlasted a loss with other contents.
    has_changed: bool,
    /// If it is of the first start, and has outlasted a loss unchanged: when it was written.
    written_at: Option<(i64, i64)>,
    /// What the node has done with it after a loss: at all, and first.
    is_used: bool,
    is_read_first: Option<bool>,
}

/// What has outlasted a loss.
#[derive(Default)]
pub(super) struct Survivors {
    /// They may be data.
    pub(super) names: Vec<PathBuf>,
    /// They may be data if the node uses them.
    pub(super) files: Vec<PathBuf>,
}

impl Changes {
    /// The first event of a path shows what it has been before.
    pub(super) fn note(&mut self, path: PathBuf, mask: MaskFlags) -> io::Result<()> {
        if self.paths.contains_key(&path) {
            return Ok(());
        }
        let mut touched = Touched::default();
        if mask.intersects(MaskFlags::FAN_CREATE | MaskFlags::FAN_MOVED_TO) {
            (touched.entry, touched.is_made_by_node) = (Some(Entry::Absent), true);
        } else if mask == MaskFlags::FAN_CLOSE_WRITE {
            touched.entry = Some(Entry::at(&path)?);
        }
        self.paths.insert(path, touched);
        if self.paths.len() > PATHS_MAX {
            let is_absent = |path: &Path| Entry::at(path).is_ok_and(|it| it == Entry::Absent);
            self.paths.retain(|path, it| it.entry != Some(Entry::Absent) || !is_absent(path));
            if self.paths.len() > PATHS_MAX / 2 {
                let last = self.paths.pop_last().unwrap_or_default().0;
                self.paths.clear();
                let why = format!(
                    "it changed thousands, such as {}",
                    raftq_common::text::quoted_path(&last)
                );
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

    /// The node's disk has lost what was not synced, or everything. `with_start` says whether that
    /// would have hit the files of the first start, too.
    pub(super) fn lose(&mut self, with_start: bool) -> io::Result<Survivors> {
        let mut survivors = Survivors::default();
        for (path, touched) in &mut self.paths {
            let now = Entry::at(path)?;
            let is_of_start = with_start && touched.is_made_by_node && !is_of_log(path, &now);
            if touched.has_other_name(path, &now) || is_of_start && is_only_a_name(path, &now) {
                survivors.names.push(path.clone());
            } else if let Entry::File(_) = now {
                touched.has_changed |= touched.has_other_contents(path);
                if is_of_start && !touched.has_changed {
                    touched.written_at = touched.written_at.or_else(|| written_at(path));
                }
                if touched.has_changed || with_start {
                    survivors.files.push(path.clone());
                }
            }
        }
        Ok(survivors)
    }

    /// The node has done this to one of the surviving files.
    pub(super) fn note_use(&mut self, path: &Path, mask: MaskFlags) {
        let touched = self.paths.entry(path.into()).or_default();
        touched.is_used |= mask.intersects(READS | MaskFlags::FAN_OPEN);
        if mask.intersects(READS | MaskFlags::FAN_MODIFY) {
            touched.is_read_first.get_or_insert(mask.intersects(READS));
        }
    }

    /// The files that the node has used after a loss, and that have changed at any time.
    pub(super) fn used(&self) -> BTreeSet<PathBuf> {
        self.select(|path, it| it.is_used && (it.has_changed || it.has_other_contents(path)))
    }

    /// The files of the first start, except for settings: each start writes those before it reads.
    pub(super) fn kept_from_start(&self) -> BTreeSet<PathBuf> {
        self.select(|path, it| {
            it.written_at.is_some()
                && (it.is_read_first == Some(true) || it.written_at == written_at(path))
        })
    }

    fn select(&self, is_meant: impl Fn(&Path, &Touched) -> bool) -> BTreeSet<PathBuf> {
        let meant = self.paths.iter().filter(|(path, touched)| is_meant(path, touched));
        meant.map(|(path, _)| path.clone()).collect()
    }
}

impl Touched {
    fn has_other_name(&self, path: &Path, now: &Entry) -> bool {
        let is_of_log = |entry| is_of_log(path, entry);
        match &self.entry {
            Some(before) => before != now && !(is_of_log(before) && is_of_log(now)),
            None => !(is_named_like_log(path) && is_of_log(now)),
        }
    }

    fn has_other_contents(&self, path: &Path) -> bool {
        self.checksum.is_none_or(|before| checksum(path) != Some(before))
    }
}

fn is_of_log(path: &Path, entry: &Entry) -> bool {
    match entry {
        Entry::Absent => true,
        Entry::File(_) => is_named_like_log(path),
        // Some logs have a link to their latest part.
        Entry::Link(target) => is_named_like_log(target),
        Entry::Directory(_) => false,
    }
}

fn is_only_a_name(path: &Path, entry: &Entry) -> bool {
    match entry {
        Entry::Absent => false,
        Entry::Link(_) => true,
        Entry::File(_) => path.metadata().is_ok_and(|about| about.len() == 0),
        Entry::Directory(_) => path.read_dir().is_ok_and(|mut all| all.next().is_none()),
    }
}

fn written_at(path: &Path) -> Option<(i64, i64)> {
    path.symlink_metadata().ok().map(|about| (about.ctime(), about.ctime_nsec()))
}

pub(super) fn is_named_like_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    LOGS.iter().any(|pattern| WildMatch::new(pattern).matches(&name))
}
