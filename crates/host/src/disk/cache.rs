//! What a node has changed through the layer, and not synced.
//!
//! The data waits in the page cache of the file system below, also if the node wrote it with
//! `O_DIRECT` or asked for `sync_file_range`: only a sync is passed on.

use super::device::{Device, commit};
use super::files::identity;
use super::names::{Entry, Names};
use super::syncfs::{Marker, Written};
use super::unsynced::Unsynced;
use super::writes::Writes;
use super::{PAGE, WHOLE_FILE};
use crate::lock;
use raftq_common::clock::now;
use raftq_kernel::file_blocks;
use rustix::fs::{FallocateFlags, RenameFlags, fallocate, syncfs};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

pub(super) struct Cache {
    root: File,
    device: Arc<Device>,
    marker: Mutex<Marker>,
    /// When a `sync` on this host was last found to have saved changes.
    pub(super) saved_by_host: Mutex<Option<Duration>>,
    /// `None` leaves names to the file system below.
    names: Option<Mutex<Names>>,
    pub(super) writes: Mutex<Writes>,
    pub(super) unsynced: Mutex<Unsynced>,
    /// The file that has all free space, while the disk is full.
    pub(super) filler: Mutex<Weak<File>>,
}

impl Cache {
    pub(super) fn new(
        root: File,
        device: Arc<Device>,
        marker: Marker,
        names: Option<Names>,
    ) -> Self {
        Self {
            root,
            device,
            marker: Mutex::new(marker),
            saved_by_host: Mutex::default(),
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
        let Some(written) = marker.written(now())? else { return Ok(()) };
        let has_names = self.names().is_some_and(|names| names.has_changes());
        if written == Written::BySync && (has_names || lock(&self.unsynced).has_dirty()) {
            *lock(&self.saved_by_host) = Some(now());
        }
        self.sync_all()
    }

    /// For a `syncfs` that FUSE has passed on.
    pub(super) fn skip_marker(&self) -> io::Result<()> {
        lock(&self.marker).skip(now())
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

    /// With `is_refused`, the disk is failing its writes, so no torn power failure keeps this one.
    pub(super) fn write(
        &self,
        file: &File,
        (at, mut bytes): (u64, Vec<u8>),
        is_refused: bool,
    ) -> io::Result<usize> {
        let identity = identity(file)?;
        // No eviction may come between the write and its record.
        let mut unsynced = lock(&self.unsynced);
        let len = file.write_at(&bytes, at)?;
        unsynced.write(identity, &(at..at + len as u64));
        drop(unsynced);
        if !is_refused {
            bytes.truncate(len);
            lock(&self.writes).push(identity, at, bytes);
        }
        self.note_size(file).map(|()| len)
    }

    pub(super) fn allocate(
        &self,
        file: &File,
        mode: FallocateFlags,
        range: Range<u64>,
    ) -> io::Result<()> {
        let discards = mode.intersects(FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE);
        if discards {
            lock(&self.unsynced).restore_device(file, &range, &self.device)?;
        }
        fallocate(file, mode, range.start, range.end - range.start)?;
        if discards {
            let identity = identity(file)?;
            lock(&self.unsynced).discard(identity, &range);
            lock(&self.writes).settle(identity, &range);
        }
        self.note_size(file)
    }

    /// A file that the node has removed may still grow.
    fn note_size(&self, file: &File) -> io::Result<()> {
        self.names().map_or(Ok(()), |mut names| names.note_size(file))
    }

    pub(super) fn resize(&self, file: &File, size: u64) -> io::Result<()> {
        let (identity, former) = (identity(file)?, file.metadata()?.len());
        lock(&self.unsynced).restore_device(file, &(size..u64::MAX), &self.device)?;
        file.set_len(size)?;
        if size < former {
            lock(&self.unsynced).discard(identity, &(size..u64::MAX));
            lock(&self.writes).truncate(identity, size);
        }
        Ok(())
    }

    /// A file is new, and may have the inode of a former one.
    pub(super) fn renew(&self, file: &File) -> io::Result<()> {
        let identity = identity(file)?;
        lock(&self.unsynced).discard(identity, &WHOLE_FILE);
        lock(&self.writes).settle(identity, &WHOLE_FILE);
        Ok(())
    }

    /// Syncs a directory, or this part of a file.
    pub(super) fn sync(&self, file: &File, range: &Range<u64>, only_data: bool) -> io::Result<()> {
        let identity = identity(file)?;
        let mut unsynced = lock(&self.unsynced);
        let is_partial = unsynced.is_dirty_outside(identity, range);
        let last = unsynced.save(identity, range);
        drop(unsynced);
        lock(&self.writes).settle(identity, if is_partial { range } else { &WHOLE_FILE });
        if file.metadata()?.is_dir()
            && let Some(mut names) = self.names()
        {
            names.sync(identity.0);
        }
        if let Some(last) = last.filter(|_| is_partial) {
            // Without a new block, ext4 would not store the size that this page needs. If there is
            // no space for one, the sync says so.
            let before = file.metadata()?;
            let end = before.len().min(last + PAGE as u64);
            let _ = fallocate(file, FallocateFlags::empty(), last, end.saturating_sub(last));
            file.set_modified(before.modified()?)?;
        }
        match (is_partial, only_data) {
            (true, _) => file_blocks::sync_range(file, range),
            (false, true) => file.sync_data(),
            (false, false) => file.sync_all(),
        }
    }

    /// The same sync fails, and saves no data. Returns the pages that it had to write.
    pub(super) fn fail_sync(&self, file: &File, range: &Range<u64>) -> io::Result<Vec<u64>> {
        // If the truncation were lost, the pages of the new blocks would be put into the old ones.
        if lock(&self.writes).truncated.contains(&identity(file)?) {
            commit(&self.root)?;
        }
        let lost = lock(&self.unsynced).lose(file, range, &self.device)?;
        lock(&self.writes).settle(identity(file)?, range);
        Ok(lost)
    }

    /// Saves the name of a file whose sync has failed.
    pub(super) fn keep_name(&self, file: &File) -> io::Result<()> {
        let about = file.metadata()?;
        self.names().filter(|_| !about.is_dir()).map_or(Ok(()), |mut names| names.keep(about.ino()))
    }

    pub(super) fn sync_all(&self) -> io::Result<()> {
        lock(&self.unsynced).save_all();
        *lock(&self.writes) = Writes::default();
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
