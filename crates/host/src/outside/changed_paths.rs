//! The paths outside its data directory that a node has touched, and which of them may be its data.
//!
//! No event shows that a name is looked up, or a size is read. So each change counts, even if it
//! looks like settings or a cache. Only a log is excused, as long as the node does not read it.

use super::path_state::{Entry, checksum, open};
use nix::sys::fanotify::MaskFlags;
use raftq_common::not_data::{is_named_like_log, is_text_log};
use raftq_common::text::quoted_path;
use raftq_core::rules::host_faults::WrittenFiles;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// From so many paths on, those that have come and gone are forgotten.
const PATHS_MAX: usize = 32_768;

#[derive(Default)]
pub(super) struct ChangedPaths(BTreeMap<PathBuf, Touched>);

#[derive(Default)]
struct Touched {
    /// These two are as when the load began, if that is known.
    entry: Option<Entry>,
    checksum: Option<u64>,
    /// Otherwise the node has only set its attributes.
    is_written: bool,
    /// A directory brings its files along.
    is_renamed: bool,
}

/// The changes that have outlasted a loss.
#[derive(Default)]
pub(super) struct Survivors {
    pub(super) logs: Vec<PathBuf>,
    pub(super) others: Vec<PathBuf>,
}

impl ChangedPaths {
    /// The first event of a path shows what it has been before.
    pub(super) fn note(&mut self, path: PathBuf, mask: MaskFlags) -> io::Result<()> {
        let mask = mask - MaskFlags::FAN_OPEN;
        if (mask - MaskFlags::FAN_ONDIR).is_empty() {
            return Ok(());
        }
        // It is a file without a name, or its removal has another event.
        if mask == MaskFlags::FAN_CLOSE_WRITE && Entry::at(&path)? == Entry::Absent {
            return Ok(());
        }
        let is_made = mask.intersects(MaskFlags::FAN_CREATE | MaskFlags::FAN_MOVED_TO);
        let touched = (self.0.entry(path)).or_insert_with(|| Touched {
            entry: is_made.then_some(Entry::Absent),
            ..Touched::default()
        });
        touched.is_written |= is_made || mask.contains(MaskFlags::FAN_CLOSE_WRITE);
        touched.is_renamed |= mask.contains(MaskFlags::FAN_MOVED_TO);
        if self.0.len() > PATHS_MAX {
            let is_absent = |path: &Path| Entry::at(path).is_ok_and(|it| it == Entry::Absent);
            self.0.retain(|path, it| it.entry != Some(Entry::Absent) || !is_absent(path));
            if self.0.len() > PATHS_MAX / 2 {
                let last = std::mem::take(&mut self.0).pop_last().unwrap_or_default().0;
                let why = format!("it changed thousands, such as {}", quoted_path(&last));
                return Err(io::Error::other(why));
            }
        }
        Ok(())
    }

    /// Whether the node has written this path, or made a directory above it.
    pub(super) fn has_made(&self, path: &Path) -> bool {
        path.ancestors().any(|it| self.0.get(it).is_some_and(|touched| touched.is_written))
    }

    /// What the node has written so far belongs to its start, and a later start may write it again.
    pub(super) fn begin_load(&mut self) -> io::Result<()> {
        for (path, touched) in &mut self.0 {
            (touched.entry, touched.checksum) = (Some(Entry::at(path)?), checksum(path));
        }
        Ok(())
    }

    /// The files and links that the node has made or written, and the directories that it has
    /// renamed, if they still exist.
    pub(super) fn written(&self) -> impl Iterator<Item = &Path> {
        let counts = |(path, touched): &(&PathBuf, &Touched)| match Entry::at(path) {
            Ok(Entry::File(_) | Entry::Link(_)) => touched.is_written,
            Ok(Entry::Directory(_)) => touched.is_renamed,
            _ => false,
        };
        self.0.iter().filter(counts).map(|(path, _)| path.as_path())
    }

    /// Those, of a node that has read these logs after a restart.
    pub(super) fn written_files(&self, read_logs: &BTreeSet<PathBuf>) -> WrittenFiles {
        let mut files = WrittenFiles::default();
        self.written().for_each(|path| files.add(path, is_log(path) && !read_logs.contains(path)));
        files
    }

    /// The node's disk has lost what was not synced, or everything. `with_start` says whether that
    /// would have hit the files of the first start, too.
    pub(super) fn survivors(&self, with_start: bool) -> io::Result<Survivors> {
        let mut survivors = Survivors::default();
        for (path, touched) in &self.0 {
            let now = Entry::at(path)?;
            let is_file = matches!(now, Entry::File(_));
            let has_changed = with_start && touched.is_written && now != Entry::Absent
                || touched.entry.as_ref() != Some(&now)
                || is_file && touched.checksum.is_none_or(|it| checksum(path) != Some(it));
            let was_log = match &touched.entry {
                Some(before) => is_of_log(path, before),
                None => is_named_like_log(path),
            };
            match (has_changed, was_log && is_of_log(path, &now)) {
                (true, true) if is_file => survivors.logs.push(path.clone()),
                (true, false) => survivors.others.push(path.clone()),
                _ => {}
            }
        }
        Ok(survivors)
    }
}

/// Whether this is a log of text, or a link to a log.
pub(super) fn is_log(path: &Path) -> bool {
    match path.read_link() {
        Ok(target) => is_named_like_log(&target),
        Err(_) => open(path).is_some_and(|file| is_text_log(path, &file)),
    }
}

fn is_of_log(path: &Path, entry: &Entry) -> bool {
    match entry {
        Entry::Absent => true,
        Entry::File(_) => is_named_like_log(path),
        // Some logs have a link to their latest part.
        Entry::Link(target) => is_named_like_log(target),
        Entry::Directory(_) => path.ends_with("log") || path.ends_with("logs"),
    }
}
