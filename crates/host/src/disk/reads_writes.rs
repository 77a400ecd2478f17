//! Reads, writes and syncs. The kernel keeps the page cache of the layer, but differs from ext4 in
//! what it passes on. This makes up for that.

use super::faults::{Access, Fate};
use super::files::identity;
use super::known_file::KnownFile;
use super::names::Entry;
use super::passthrough::{Backend, Rest, aside};
use super::{PAGE, WHOLE_FILE, caller, path_of};
use crate::lock;
use fuser::INodeNo;
use nix::errno::Errno;
use nix::libc::{O_DIRECT, O_DSYNC};
use raftq_common::host_fault::Operation;
use raftq_common::process::Stat;
use raftq_kernel::file_blocks::await_writes;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Who uses which descriptor.
#[derive(Clone, Copy)]
pub(super) struct Call {
    pub(super) inode: INodeNo,
    pub(super) handle: u64,
    /// 0 if it is not known.
    pub(super) thread: u32,
    /// Those of `open`.
    pub(super) flags: i32,
}

impl Backend {
    pub(super) fn read(
        self: &Arc<Self>,
        call: Call,
        (at, size): (u64, usize),
        done: impl FnOnce(io::Result<Vec<u8>>) + Send + 'static,
    ) {
        let (is_direct, inode) = (call.flags & O_DIRECT != 0, call.inode);
        let len = self.inodes.file(inode).and_then(|it| it.metadata()).map_or(0, |it| it.len());
        let range = at..len.clamp(at, at + size as u64);
        let missed = (!is_direct).then(|| self.inodes.known(inode, |it| it.read(&range)));
        let fate = if missed.as_ref().is_some_and(Vec::is_empty) {
            Fate::default()
        } else {
            self.decide(Access::of(Operation::Read, size), inode)
        };
        let read = move |below: &Self, passed: io::Result<()>| {
            let (file, mut bytes) = (passed.and(below.inodes.file(inode))?, vec![0; size]);
            lock(&below.cache.unsynced).evict(&file, &missed.unwrap_or_default())?;
            let len = file.read_at(&mut bytes, at)?;
            bytes.truncate(len);
            if is_direct {
                lock(&below.cache.unsynced).show_disk(identity(&file)?, at, &mut bytes);
            }
            Ok(bytes)
        };
        self.pass(fate, read, done);
    }

    /// A `write` of the node.
    pub(super) fn write(
        self: &Arc<Self>,
        call: Call,
        (at, bytes): (u64, Vec<u8>),
        done: impl FnOnce(io::Result<usize>) + Send + 'static,
    ) {
        let (range, below) = (at..at + bytes.len() as u64, Arc::clone(self));
        let write = move |below: &Self, passed: io::Result<()>| {
            let (part, file) =
                (at..at + bytes.len() as u64, passed.and(below.inodes.file(call.inode)));
            let len = file
                .and_then(|file| below.cache.write(&file, at, bytes))
                .inspect_err(|_| below.inodes.known(call.inode, |it| it.fail_write(&part)))?;
            below.inodes.known(call.inode, |it| {
                it.write(&(at..at + len as u64), call.flags & O_DIRECT != 0);
                if call.flags & O_DSYNC != 0 && call.thread != 0 {
                    it.expect_sync((call.handle, call.thread), at..at + len as u64);
                }
            });
            Ok(len)
        };
        if self.faults.disturb_writes() {
            aside(move || below.pass(below.fate_of_write(call, range), write, done));
        } else {
            let access = Access::of(Operation::Write, (range.end - at) as usize);
            self.pass(self.decide(access, call.inode), write, done);
        }
    }

    /// A fault meets a system call once, in however many parts it comes.
    fn fate_of_write(&self, call: Call, part: Range<u64>) -> Fate {
        let rest = lock(&self.rests).remove(&call.thread);
        let rest = rest.filter(|it| it.inode == call.inode && it.range.start == part.start);
        let Rest { range, mut fate, inode } = rest.unwrap_or_else(|| {
            let length = caller::length_of_write(call.thread).unwrap_or(0);
            let range = part.start..part.end.max(part.start.saturating_add(length));
            let mut access = Access::of(Operation::Write, (range.end - range.start) as usize);
            // FUSE has put the bytes into the cache already, where a mapping would show them.
            if self.faults.may_fail_writes() && self.is_mapped(call) {
                access.fails_as = Vec::new();
                self.inodes.known(call.inode, |it| it.has_mapped_changes = true);
            }
            Rest { inode: call.inode, range, fate: self.decide(access, call.inode) }
        });
        if part.end < range.end && !fate.fails {
            let rest = Rest { inode, range: part.end..range.end, fate: fate.split_off_end() };
            lock(&self.rests).insert(call.thread, rest);
        }
        fate
    }

    fn is_mapped(&self, call: Call) -> bool {
        let openers = self.inodes.known(call.inode, |it| it.openers.clone());
        let mut threads = std::iter::once(call.thread).chain(openers);
        call.flags & O_DIRECT == 0
            && threads.any(|thread| caller::has_mapped(thread, (self.device, call.inode.0)))
    }

    /// The kernel writes pages that the node has changed in memory. It does so far more often than
    /// for ext4, as for each `munmap`, so an error has to wait for the next sync.
    pub(super) fn write_back(
        self: &Arc<Self>,
        inode: INodeNo,
        (at, bytes): (u64, Vec<u8>),
        done: impl FnOnce(io::Result<usize>) + Send + 'static,
    ) {
        self.inodes.known(inode, |it| it.has_mapped_changes = true);
        let access = Access { fails_as: Vec::new(), ..Access::of(Operation::Write, bytes.len()) };
        let fate = Fate { is_write_back: true, ..self.decide(access, inode) };
        let write = move |below: &Self, passed: io::Result<()>| {
            let file = passed.and(below.inodes.file(inode))?;
            below.cache.make_room(&file, at, bytes.len())?;
            below.cache.write(&file, at, bytes)
        };
        self.pass(fate, write, done);
    }

    /// FUSE asks for the whole file, also for `O_DSYNC` and `msync`.
    pub(super) fn sync(
        self: &Arc<Self>,
        call: Call,
        only_data: bool,
        done: impl FnOnce(io::Result<()>) + Send + 'static,
    ) {
        self.finish_closes();
        let (expected, is_mapped) = self.inodes.known(call.inode, |it| {
            (it.take_expected_sync((call.handle, call.thread)), it.has_mapped_changes)
        });
        let mut access = Access::of(Operation::Sync, 0);
        access.fails_as.extend(is_mapped.then_some(Operation::Write));
        let (fate, below) = (self.decide(access, call.inode), Arc::clone(self));
        let pass = move |range: Option<Range<u64>>| {
            let sync = move |below: &Self, passed: io::Result<()>| {
                below.sync_range(call, range.unwrap_or(WHOLE_FILE), only_data, passed)
            };
            below.pass(fate, sync, done);
        };
        let is_scattered = || {
            let file = self.inodes.file(call.inode).and_then(|file| identity(&file));
            file.is_ok_and(|file| lock(&self.cache.unsynced).is_scattered(file))
        };
        if only_data && expected.is_none() && (is_mapped || is_scattered()) {
            let file = (self.device, call.inode.0);
            aside(move || pass(caller::range_of_msync(call.thread, file)));
        } else {
            pass(expected);
        }
    }

    fn sync_range(
        &self,
        call: Call,
        range: Range<u64>,
        only_data: bool,
        passed: io::Result<()>,
    ) -> io::Result<()> {
        let file = self.inodes.file(call.inode)?;
        match &passed {
            Err(e) if e.kind() == io::ErrorKind::Interrupted => return passed,
            Err(_) => self.fail_sync(call.inode, &file, &range).and(self.cache.keep_name(&file))?,
            Ok(()) => self.cache.sync(&file, &range, only_data)?,
        }
        let is_dirty = lock(&self.cache.unsynced).is_dirty_outside(identity(&file)?, &range);
        let has_error = self.inodes.known(call.inode, |it| {
            it.has_mapped_changes &= is_dirty;
            it.take_error(call.handle)
        });
        if has_error { Err(Errno::EIO.into()) } else { passed }
    }

    fn fail_sync(&self, inode: INodeNo, file: &File, range: &Range<u64>) -> io::Result<()> {
        let mut lost = self.cache.fail_sync(file, range)?;
        if !lost.is_empty() {
            self.inodes.known(inode, |it| it.fail(self.handles.load(Ordering::SeqCst)));
            self.has_unreported_error.store(true, Ordering::SeqCst);
        }
        // A page that is mapped may have changed again.
        let may_store = |it: &mut KnownFile, at| it.take_missing(at) || !it.has_mapped_changes;
        lost.retain(|at| self.inodes.known(inode, |it| may_store(it, *at)));
        self.store(inode, file, &lost)
    }

    /// Gives FUSE the lost pages that it has dropped by itself.
    pub(super) fn restore_cache(&self, inode: INodeNo) -> io::Result<()> {
        let file = self.inodes.file(inode)?;
        let mut lost = lock(&self.cache.unsynced).lost(identity(&file)?);
        lost.retain(|at| self.inodes.known(inode, |it| it.take_missing(*at)));
        self.store(inode, &file, &lost)
    }

    /// Puts pages into the cache of FUSE. From then on, a read of one shows that it was evicted.
    fn store(&self, inode: INodeNo, file: &File, pages: &[u64]) -> io::Result<()> {
        // A request that waits may have locked a page, and not even SIGKILL ends a wait for that.
        if self.faults.may_delay() {
            return Ok(());
        }
        pages.iter().try_for_each(|at| {
            let mut page = [0; PAGE];
            let len = file.read_at(&mut page, *at)?;
            self.kernel.get().map_or(Ok(()), |kernel| kernel.store(inode, *at, &page[..len]))
        })
    }

    /// A `close` makes a default ext4 write a file that was emptied. But the kill before a power
    /// failure closes files, too, so those of an ending process wait for a sign of life.
    pub(super) fn close(&self, inode: INodeNo, thread: u32) -> io::Result<()> {
        if self.inodes.known(inode, |it| std::mem::take(&mut it.was_emptied)) {
            lock(&self.closed).push(self.inodes.file(inode)?);
            if !Stat::of(thread).is_some_and(Stat::is_ending) {
                self.finish_closes();
            }
        }
        Ok(())
    }

    pub(super) fn finish_closes(&self) {
        let closed = std::mem::take(&mut *lock(&self.closed));
        for file in closed {
            // An error only leaves the data in the page cache, as it would on ext4.
            let _ = File::open(path_of(&file)).map(drop).and_then(|()| await_writes(&file));
        }
    }

    /// A default ext4 begins to write a file that replaces another one. On a busy host, a loop
    /// device would leave far more time than a disk for a commit of the rename without the data.
    pub(super) fn await_writes(&self, renamed: &Entry) -> io::Result<()> {
        let about = fs::symlink_metadata(renamed.path()).ok().filter(fs::Metadata::is_file);
        let file = about.and_then(|it| self.inodes.file(INodeNo(it.ino())).ok());
        file.map_or(Ok(()), |file| await_writes(&file))
    }

    /// A `syncfs` of the node.
    pub(super) fn sync_all(self: &Arc<Self>, done: impl FnOnce(io::Result<()>) + Send + 'static) {
        // The kernel has begun to write the marker, but this sync may yet fail.
        let skipped = self.cache.skip_marker();
        let sync = move |below: &Self, passed: io::Result<()>| {
            match skipped.map(|()| &passed)? {
                Err(e) if e.kind() == io::ErrorKind::Interrupted => return passed,
                Err(_) => below
                    .inodes
                    .all()
                    .into_iter()
                    .try_for_each(|(inode, file)| below.fail_sync(inode, &file, &WHOLE_FILE))?,
                Ok(()) => below.cache.sync_all()?,
            }
            let has_error = below.has_unreported_error.swap(false, Ordering::SeqCst);
            if has_error { Err(Errno::EIO.into()) } else { passed }
        };
        self.pass(self.decide(Access::of(Operation::Sync, 0), INodeNo::ROOT), sync, done);
    }
}
