//! Syncs, and what a failed one leaves in the page cache.

use super::faults::Access;
use super::files::identity;
use super::passthrough::{Backend, aside};
use super::reads_writes::Call;
use super::{WHOLE_FILE, caller};
use crate::lock;
use fuser::INodeNo;
use nix::errno::Errno;
use raftq_common::host_fault::Operation;
use raftq_kernel::fuse_cache;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a request waits for pages to be cached. A read that hangs may have locked one.
const LOAD_MAX: Duration = Duration::from_secs(2);

impl Backend {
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
        let lost = self.cache.fail_sync(file, range)?;
        if !lost.is_empty() {
            self.inodes.known(inode, |it| it.fail(self.handles.load(Ordering::SeqCst)));
            self.has_unreported_error.store(true, Ordering::SeqCst);
            self.load(inode, lost);
        }
        Ok(())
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

    /// The lost pages that FUSE has dropped by itself.
    pub(super) fn uncached_lost_pages(&self, inode: INodeNo) -> io::Result<Vec<u64>> {
        let file = identity(&*self.inodes.file(inode)?)?;
        let mut lost = lock(&self.cache.unsynced).lost(file);
        self.inodes.known(inode, |it| lost.retain(|at| !it.is_in_fuse(*at)));
        Ok(lost)
    }

    /// Brings pages into the cache of FUSE. From then on, a read of one shows that it was evicted.
    /// This waits for other requests.
    pub(super) fn load(&self, inode: INodeNo, pages: Vec<u64>) {
        let mut cached = pages.clone();
        self.inodes.known(inode, |it| {
            cached.retain(|at| it.is_in_fuse(*at));
            it.set_in_fuse(&pages, false);
        });
        match fuse_cache::load(self.mount.clone(), inode.0, pages.clone(), LOAD_MAX) {
            Ok(()) => cached = pages,
            Err(e) => log::warn!("the pages of a failed sync were not read into the cache: {e}"),
        }
        self.inodes.known(inode, |it| it.set_in_fuse(&cached, true));
    }
}
