//! Changes of names that were not synced: `creat`, `mkdir`, `link`, `rename`, `unlink` and others.
//!
//! POSIX saves a name only when its directory is synced, while ext4 and XFS commit it with any
//! file. So the layer logs each change until then, and undoes what is left when the power fails.
//! What a change removes waits in a directory that the node does not see.
//!
//! A change is saved or lost as a whole, and saving it also saves the earlier changes of its names.

use super::device::commit;
use super::path_of;
use fastrand::Rng;
use nix::errno::Errno;
use rustix::fs::{RenameFlags, renameat_with};
use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Above so many changes, or bytes of removed files, the older half of the changes is saved.
const CHANGES_MAX: usize = 10_000;
const REMOVED_MAX: u64 = 256 << 20;

/// The most lost changes that are named.
const SHOWN_MAX: usize = 4;

/// A name in a directory.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) directory: Arc<File>,
    /// The inode of the directory, and the name.
    key: (u64, OsString),
}

impl Entry {
    pub(super) fn new(directory: Arc<File>, name: &OsStr) -> io::Result<Self> {
        Ok(Self { key: (directory.metadata()?.ino(), name.to_owned()), directory })
    }

    pub(super) fn path(&self) -> PathBuf {
        path_of(&self.directory).join(&self.key.1)
    }

    pub(super) fn rename(&self, to: &Self, flags: RenameFlags) -> io::Result<()> {
        Ok(renameat_with(&self.directory, &self.key.1, &to.directory, &to.key.1, flags)?)
    }

    /// The inodes of its directory and of those above, up to one of `tops`. Above these is the
    /// layer itself, which must not be asked.
    fn parents(&self, tops: [u64; 2]) -> Vec<u64> {
        let (mut path, mut all) = (path_of(&self.directory), Vec::new());
        while let Some(about) = fs::metadata(&path).ok().filter(|it| !tops.contains(&it.ino())) {
            all.push(about.ino());
            path.push("..");
        }
        all
    }
}

/// The log of one mount.
pub(super) struct Names {
    log: Vec<Change>,
    /// Where removed files wait, each under a number.
    hidden: Arc<File>,
    numbers: u64,
    /// The inodes of that directory and of the node's.
    tops: [u64; 2],
    /// For each inode, how many of its links are there, and its bytes.
    hidden_files: HashMap<u64, (u32, u64)>,
    hidden_bytes: u64,
    saved_at_limit: usize,
    /// Whether no directory was synced since the disk was formatted.
    pub(super) is_new: bool,
    /// A full disk has to get the space of a removed file at once.
    is_full: bool,
}

struct Change {
    entry: Entry,
    kind: Kind,
    /// The inode that the entry has got, and that of the other entry of an exchange.
    inodes: [Option<u64>; 2],
    /// What it had before.
    former: Option<(Entry, Metadata)>,
    /// The directories that a file has moved into. If their names were lost, both of its were.
    needs: Vec<u64>,
}

enum Kind {
    Created,
    Removed,
    MovedFrom(Entry),
    ExchangedWith(Entry),
}

impl Names {
    pub(super) fn new(root: &File, hidden: File, is_new: bool) -> io::Result<Self> {
        Ok(Self {
            tops: [hidden.metadata()?.ino(), root.metadata()?.ino()],
            log: Vec::new(),
            hidden: Arc::new(hidden),
            numbers: 0,
            hidden_files: HashMap::new(),
            hidden_bytes: 0,
            saved_at_limit: 0,
            is_new,
            is_full: false,
        })
    }

    pub(super) fn created(&mut self, entry: Entry) -> io::Result<()> {
        self.push(entry, Kind::Created, None)
    }

    pub(super) fn remove(&mut self, entry: Entry) -> io::Result<()> {
        let former = self.hide(&entry)?;
        self.push(entry, Kind::Removed, former)
    }

    /// The kernel has checked that the types of the two fit.
    pub(super) fn rename(&mut self, from: Entry, to: Entry, flags: RenameFlags) -> io::Result<()> {
        let replaces = flags.is_empty() && fs::symlink_metadata(to.path()).is_ok();
        let former = if replaces { self.hide(&to)? } else { None };
        if let Err(e) = from.rename(&to, flags) {
            if let Some((hidden, about)) = &former {
                self.count(about, false);
                hidden.rename(&to, RenameFlags::NOREPLACE)?;
            }
            return Err(e);
        }
        let exchanges = flags.contains(RenameFlags::EXCHANGE);
        let kind = if exchanges { Kind::ExchangedWith(from) } else { Kind::MovedFrom(from) };
        self.push(to, kind, former)
    }

    /// How many links of this inode the node has removed.
    pub(super) fn hidden_links(&self, inode: u64) -> u32 {
        self.hidden_files.get(&inode).map_or(0, |it| it.0)
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.log.is_empty()
    }

    /// A file has changed its size.
    pub(super) fn note_size(&mut self, file: &File) -> io::Result<()> {
        if self.hidden_files.is_empty() {
            return Ok(());
        }
        let about = file.metadata()?;
        let Some((_, bytes)) = self.hidden_files.get_mut(&about.ino()) else { return Ok(()) };
        self.hidden_bytes -= std::mem::replace(bytes, about.blocks() * 512);
        self.hidden_bytes += *bytes;
        self.free_space()
    }

    /// A directory is synced. The first time saves all names: even careful programs, such as etcd,
    /// sync only one of the directories that they set up.
    pub(super) fn sync(&mut self, directory: u64) {
        let is_first = std::mem::take(&mut self.is_new);
        self.save(|_, change| is_first || change.entries().any(|it| it.key.0 == directory));
    }

    /// A sync of this file has failed. Its name is saved, as the journal of ext4 would, so that a
    /// power failure shows what is missing in it.
    pub(super) fn keep(&mut self, file: u64) -> io::Result<()> {
        self.save(|_, change| change.inodes.contains(&Some(file)));
        commit(&self.hidden)
    }

    pub(super) fn sync_all(&mut self) {
        self.save(|_, _| true);
    }

    pub(super) fn set_full(&mut self, is_full: bool) -> io::Result<()> {
        self.is_full = is_full;
        self.free_space()
    }

    /// Undoes the changes, except for those that `torn` chooses. Returns a remark if there were
    /// any, with paths from `root`.
    pub(super) fn lose(&mut self, root: &Path, torn: Option<u64>) -> io::Result<Option<String>> {
        if self.log.is_empty() {
            return Ok(None);
        }
        if let Some(mut rng) = torn.map(Rng::with_seed) {
            self.save(|_, _| rng.bool());
        }
        let (root, mut lost) = (fs::read_link(root)?, Vec::new());
        while let Some(change) = self.log.pop() {
            // This fails if a saved change has removed its directory. Then the change stays.
            if change.undo().is_ok() {
                lost.push(change.shown(&root));
            }
            self.discard(&change);
        }
        commit(&self.hidden)?;
        let count = lost.len();
        let first: Vec<_> = lost.into_iter().rev().take(SHOWN_MAX).collect();
        let more = if count > SHOWN_MAX { ", ..." } else { "" };
        let limit = match self.saved_at_limit {
            0 => String::new(),
            saved => format!(", and {saved} older ones were kept"),
        };
        Ok((count > 0).then(|| {
            format!(
                "changes of names that were lost, as their directory was not synced: {count} \
                 ({}{more}){limit}; `disk: ext4` loses fewer",
                first.join(", ")
            )
        }))
    }

    /// Takes an entry away. If there is no space to keep it, it is removed for good.
    fn hide(&mut self, entry: &Entry) -> io::Result<Option<(Entry, Metadata)>> {
        let about = fs::symlink_metadata(entry.path())?;
        if about.is_dir() && fs::read_dir(entry.path())?.next().is_some() {
            return Err(Errno::ENOTEMPTY.into());
        }
        self.numbers += 1;
        let hidden = Entry::new(Arc::clone(&self.hidden), self.numbers.to_string().as_ref())?;
        if entry.rename(&hidden, RenameFlags::NOREPLACE).is_err() {
            return delete(&entry.path()).map(|()| None);
        }
        self.count(&about, true);
        Ok(Some((hidden, about)))
    }

    fn count(&mut self, about: &Metadata, is_hidden: bool) {
        let (links, bytes) = self.hidden_files.remove(&about.ino()).unwrap_or_default();
        self.hidden_bytes -= bytes;
        let (links, bytes) =
            if is_hidden { (links + 1, about.blocks() * 512) } else { (links - 1, bytes) };
        if links > 0 {
            self.hidden_files.insert(about.ino(), (links, bytes));
            self.hidden_bytes += bytes;
        }
    }

    fn push(
        &mut self,
        entry: Entry,
        kind: Kind,
        former: Option<(Entry, Metadata)>,
    ) -> io::Result<()> {
        let inode = |it: &Entry| fs::symlink_metadata(it.path()).ok().map(|about| about.ino());
        let other = if let Kind::ExchangedWith(other) = &kind { inode(other) } else { None };
        let inodes = [inode(&entry), other];
        let needs = match &kind {
            Kind::MovedFrom(from) if from.key.0 != entry.key.0 => entry.parents(self.tops),
            Kind::ExchangedWith(other) => {
                [entry.parents(self.tops), other.parents(self.tops)].concat()
            }
            _ => Vec::new(),
        };
        // A removal that cannot be undone is saved.
        let is_final = matches!(kind, Kind::Removed) && former.is_none();
        self.log.push(Change { entry, kind, inodes, former, needs });
        if is_final {
            let last = self.log.len() - 1;
            self.save(|index, _| index == last);
            commit(&self.hidden)?;
        }
        self.free_space()
    }

    fn free_space(&mut self) -> io::Result<()> {
        let before = self.log.len();
        if self.is_full {
            self.save(|_, change| change.former.is_some());
        }
        while self.log.len() > CHANGES_MAX || self.hidden_bytes > REMOVED_MAX {
            let half = self.log.len() / 2;
            self.save(|index, _| index <= half);
        }
        self.saved_at_limit += before - self.log.len();
        if self.log.len() < before { commit(&self.hidden) } else { Ok(()) }
    }

    /// Takes the chosen changes out of the log, and those that they depend on.
    fn save(&mut self, mut is_chosen: impl FnMut(usize, &Change) -> bool) {
        let (mut names, mut directories, mut emptied) =
            (HashSet::new(), HashSet::new(), HashSet::new());
        for (index, change) in std::mem::take(&mut self.log).into_iter().enumerate().rev() {
            if is_chosen(index, &change)
                || change.entries().any(|it| names.contains(&it.key) || emptied.contains(&it.key.0))
                || change.inodes.iter().flatten().any(|inode| directories.contains(inode))
            {
                names.extend(change.entries().map(|entry| entry.key.clone()));
                directories.extend(change.needs.iter().copied());
                let removed = change.former.iter().filter(|(_, about)| about.is_dir());
                emptied.extend(removed.map(|(_, about)| about.ino()));
                self.discard(&change);
            } else {
                self.log.push(change);
            }
        }
        self.log.reverse();
    }

    fn discard(&mut self, change: &Change) {
        if let Some((hidden, about)) = &change.former {
            self.count(about, false);
            // It is not there if the change was undone.
            let _ = delete(&hidden.path());
        }
    }
}

impl Change {
    fn entries(&self) -> impl Iterator<Item = &Entry> {
        let other = match &self.kind {
            Kind::MovedFrom(other) | Kind::ExchangedWith(other) => Some(other),
            Kind::Created | Kind::Removed => None,
        };
        std::iter::once(&self.entry).chain(other)
    }

    fn undo(&self) -> io::Result<()> {
        match &self.kind {
            Kind::Created => delete(&self.entry.path())?,
            Kind::Removed => {}
            Kind::MovedFrom(from) => self.entry.rename(from, RenameFlags::NOREPLACE)?,
            Kind::ExchangedWith(other) => self.entry.rename(other, RenameFlags::EXCHANGE)?,
        }
        let Some((hidden, _)) = &self.former else { return Ok(()) };
        hidden.rename(&self.entry, RenameFlags::NOREPLACE)
    }

    fn shown(&self, root: &Path) -> String {
        let path = fs::read_link(path_of(&self.entry.directory)).unwrap_or_default();
        let path = path.strip_prefix(root).unwrap_or(Path::new("")).join(&self.entry.key.1);
        let what = match self.kind {
            Kind::Created => "creation of",
            Kind::Removed => "removal of",
            Kind::MovedFrom(_) | Kind::ExchangedWith(_) => "rename to",
        };
        format!("{what} {}", path.to_string_lossy().escape_debug())
    }
}

/// Removes a name, and all below it. Follows no symbolic link.
fn delete(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path))
}
