//! What the layer knows of the kernel's state of a file above it: its cached pages, and the errors
//! that its descriptors have yet to get.

use super::{PAGE, pages};
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ops::Range;

/// How many of the threads that have opened a file are remembered.
const OPENERS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct FileState {
    /// The pages that ext4 would have cached, and whether FUSE has. It keeps no page of which it
    /// has seen only a part, or whose write has failed, and none after a truncation.
    cached: BTreeMap<u64, bool>,
    /// Whether the next `open` has to empty the cache.
    pub(super) is_stale: bool,
    /// Whether it has unsynced changes that no fault of writes could fail, since it is mapped.
    pub(super) has_mapped_changes: bool,
    /// Whether it was truncated to nothing, and not closed since.
    pub(super) was_emptied: bool,
    /// The latest threads that have opened it.
    pub(super) openers: VecDeque<u32>,
    /// Descriptors with a lower handle were open when a sync has last failed.
    failed_before: u64,
    /// Those of them that have got the error.
    informed: HashSet<u64>,
    /// By handle and thread, what a write with `O_DSYNC` is about to sync.
    to_sync: HashMap<(u64, u32), Range<u64>>,
}

impl FileState {
    /// Returns whether the kernel may keep its cache.
    pub(super) fn open(&mut self, thread: u32) -> bool {
        self.openers.retain(|it| *it != thread);
        self.openers.push_front(thread);
        self.openers.truncate(OPENERS_MAX);
        let is_stale = std::mem::take(&mut self.is_stale);
        if is_stale {
            self.cached.clear();
        }
        !is_stale
    }

    /// The kernel reads these bytes into its cache. Returns the pages that ext4 would have read.
    pub(super) fn read(&mut self, range: &Range<u64>) -> Vec<u64> {
        pages(range).filter(|at| self.cached.insert(*at, true) != Some(false)).collect()
    }

    pub(super) fn fail_write(&mut self, range: &Range<u64>) {
        for at in pages(range) {
            self.cached.entry(at).and_modify(|it| *it = false);
        }
    }

    pub(super) fn write(&mut self, range: &Range<u64>, is_direct: bool) {
        for at in pages(range) {
            if is_direct {
                self.cached.remove(&at);
            } else {
                *self.cached.entry(at).or_default() |=
                    range.start <= at && at + PAGE as u64 <= range.end;
            }
        }
    }

    pub(super) fn resize(&mut self, size: u64) {
        self.cached.split_off(&size);
        self.cached.values_mut().for_each(|it| *it = false);
    }

    /// Whether FUSE has this page, unless it was evicted.
    pub(super) fn is_in_fuse(&self, at: u64) -> bool {
        self.cached.get(&at) == Some(&true)
    }

    /// ext4 would have these pages cached.
    pub(super) fn set_in_fuse(&mut self, pages: &[u64], is_in_fuse: bool) {
        self.cached.extend(pages.iter().map(|at| (*at, is_in_fuse)));
    }

    pub(super) fn expect_sync(&mut self, caller: (u64, u32), range: Range<u64>) {
        let all = self.to_sync.entry(caller).or_insert_with(|| range.clone());
        *all = all.start.min(range.start)..all.end.max(range.end);
    }

    pub(super) fn take_expected_sync(&mut self, caller: (u64, u32)) -> Option<Range<u64>> {
        self.to_sync.remove(&caller)
    }

    /// Pages were not written. No descriptor has `next_handle` yet.
    pub(super) fn fail(&mut self, next_handle: u64) {
        self.failed_before = next_handle;
        self.informed.clear();
    }

    /// Whether a descriptor has yet to get an error. By fsync(2), it gets it once.
    pub(super) fn take_error(&mut self, handle: u64) -> bool {
        handle < self.failed_before && self.informed.insert(handle)
    }
}
