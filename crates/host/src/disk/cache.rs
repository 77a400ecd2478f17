//! What a node has changed through the layer, and not synced.
//!
//! The data waits in the page cache of the file system below, also if the node wrote it with
//! `O_DIRECT` or asked for `sync_file_range`: only a sync is passed on.

use super::PAGE;
use super::files::identity;
use super::names::{Entry, Names};
use super::syncfs::Marker;
use super::torn::Writes;
use super::unsynced::Unsynced;
use crate::lock;
use rustix::fs::{FallocateFlags, RenameFlags, fallocate, syncfs};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Mutex, MutexGuard, Weak};

pub(super) struct Cache {
    root: File,
    marker: Mutex<Marker>,
    /// `None` leaves names to the file system below.
    names: Option<Mutex<Names>>,
    pub(super) writes: Mutex<Writes>,
    pub(super) unsynced: Mutex<Unsynced>,
    /// The file that has all free space, while the disk is full.
    pub(super) filler: Mutex<Weak<File>>,
}

impl Cache {
    pub(super) fn new(root: File, marker: Marker, names: Option<Names>) -> Self {
        Self {
            root,
            marker: Mutex::new(marker),
            names: names.map(Mutex::new),
            writes: Mutex::default(),
            unsynced: Mutex::default(),
            filler: Mutex::default(),
        }
    }

    pub(super) fn names(&self) -> Option<MutexGuard<'_, Names>> {
        self.names.as_ref().map(lock)
    }

    /// Performs a `syncfs` that FUSE has not passed on. Comes before each change.
    pub(super) fn catch_up(&self) -> io::Result<()> {
        let mut marker = lock(&self.marker);
        if marker.was_synced()? { self.sync_all(false) } else { Ok(()) }
    }

    /// For a `syncfs` that FUSE has passed on.
    pub(super) fn skip_marker(&self) -> io::Result<()> {
        lock(&self.marker).skip()
    }

    /// Gives changed pages of mapped memory their space on a full disk. A file system reserves it
    /// at the change, or sends SIGBUS then. FUSE hides that moment, and an error now would lose
    /// data unnoticed.
    pub(super) fn make_room(&self, file: &File, at: u64, len: usize) -> io::Result<()> {
        let Some(filler) = lock(&self.filler).upgrade() else { return Ok(()) };
        loop {
            let taken = filler.metadata()?.len();
            match fallocate(file, FallocateFlags::KEEP_SIZE, at, len as u64) {
                Err(Errno::NOSPC) if taken > 0 => {
                    filler.set_len(taken.saturating_sub(len.max(PAGE) as u64))?;
                }
                result => return Ok(result?),
            }
        }
    }

    /// `may_fail` is whether the next sync may.
    pub(super) fn write(
        &self,
        file: &File,
        at: u64,
        mut bytes: Vec<u8>,
        may_fail: bool,
    ) -> io::Result<usize> {
        let identity = identity(file)?;
        lock(&self.unsynced).write(identity, file, at, bytes.len(), may_fail)?;
        let len = file.write_at(&bytes, at)?;
        bytes.truncate(len);
        lock(&self.writes).push(identity, at, bytes);
        Ok(len)
    }

    /// A file was cut to this size, or is new.
    pub(super) fn truncated(&self, file: &File, size: u64) -> io::Result<()> {
        let identity = identity(file)?;
        lock(&self.unsynced).truncate(identity, size);
        lock(&self.writes).truncate(identity, size);
        Ok(())
    }

    /// Syncs a file or directory. A sync that `fails` saves no data.
    pub(super) fn sync(&self, file: &File, only_data: bool, fails: bool) -> io::Result<()> {
        let identity = identity(file)?;
        lock(&self.unsynced).sync(Some(identity), fails);
        lock(&self.writes).forget(identity);
        match (self.names(), file.metadata()?.is_dir(), fails) {
            (Some(mut names), true, false) => names.sync(identity.0),
            (Some(mut names), false, true) => names.keep(identity.0)?,
            _ => {}
        }
        if fails {
            return Ok(());
        }
        if only_data { file.sync_data() } else { file.sync_all() }
    }

    pub(super) fn sync_all(&self, fails: bool) -> io::Result<()> {
        lock(&self.unsynced).sync(None, fails);
        *lock(&self.writes) = Writes::default();
        if fails {
            return Ok(());
        }
        if let Some(mut names) = self.names() {
            names.sync_all();
        }
        Ok(syncfs(&self.root)?)
    }

    pub(super) fn created(&self, entry: Entry) -> io::Result<()> {
        self.names().map_or(Ok(()), |mut names| names.created(entry))
    }

    pub(super) fn remove(&self, entry: Entry, is_directory: bool) -> io::Result<()> {
        match self.names() {
            Some(mut names) => names.remove(entry),
            None if is_directory => fs::remove_dir(entry.path()),
            None => fs::remove_file(entry.path()),
        }
    }

    pub(super) fn rename(&self, from: Entry, to: Entry, flags: RenameFlags) -> io::Result<()> {
        match self.names() {
            Some(mut names) => names.rename(from, to, flags),
            None => from.rename(&to, flags),
        }
    }
}
