//! What a failed sync leaves behind.
//!
//! Linux marks the pages as clean although they were not written. So reads see the new data, and
//! the next sync succeeds, but direct reads see the old data, and a power failure brings it back,
//! unless the page was changed again. The layer imitates this for writes that were made while
//! syncs were to fail.

use super::PAGE;
use super::files::{self, Identity, identity};
use std::collections::btree_map::{BTreeMap, Entry};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Pages by file and position.
#[derive(Default)]
pub(super) struct Unsynced(BTreeMap<Identity, BTreeMap<u64, Page>>);

struct Page {
    /// What the disk has.
    stored: Vec<u8>,
    /// Whether no sync will write it.
    is_lost: bool,
}

impl Unsynced {
    /// Called before a write. `may_fail` is whether the next sync may.
    pub(super) fn write(
        &mut self,
        inode: Identity,
        file: &File,
        at: u64,
        len: usize,
        may_fail: bool,
    ) -> io::Result<()> {
        if !may_fail && !self.0.contains_key(&inode) {
            return Ok(());
        }
        let pages = self.0.entry(inode).or_default();
        for at in (at - at % PAGE as u64..at + len as u64).step_by(PAGE) {
            match pages.entry(at) {
                Entry::Occupied(page) => page.into_mut().is_lost = false,
                Entry::Vacant(place) if may_fail => {
                    let mut stored = vec![0; PAGE];
                    file.read_at(&mut stored, at)?;
                    place.insert(Page { stored, is_lost: false });
                }
                Entry::Vacant(_) => {}
            }
        }
        Ok(())
    }

    /// A file is synced; `None`: all.
    pub(super) fn sync(&mut self, file: Option<Identity>, has_failed: bool) {
        self.0.retain(|identity, pages| {
            if file.is_none_or(|file| file == *identity) {
                pages.retain(|_, page| {
                    page.is_lost |= has_failed;
                    page.is_lost
                });
            }
            !pages.is_empty()
        });
    }

    /// Turns what was read from the page cache at this position into what the disk has.
    pub(super) fn show_disk(&self, file: Identity, at: u64, bytes: &mut [u8]) {
        let Some(pages) = self.0.get(&file) else { return };
        let end = at + bytes.len() as u64;
        for (start, page) in pages.range(at - at % PAGE as u64..end).filter(|it| it.1.is_lost) {
            let (from, to) = (at.max(*start), end.min(start + PAGE as u64));
            bytes[(from - at) as usize..(to - at) as usize]
                .copy_from_slice(&page.stored[(from - start) as usize..(to - start) as usize]);
        }
    }

    /// A file was cut to this size, or is new.
    pub(super) fn truncate(&mut self, inode: Identity, size: u64) {
        if let Some(pages) = self.0.get_mut(&inode) {
            pages.retain(|at, _| at + PAGE as u64 <= size);
        }
    }

    /// After a power failure, puts the old data back.
    pub(super) fn revert(&self, root: &Path) -> io::Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        files::each(root, |_, file| {
            let about = file.metadata()?;
            let pages = self.0.get(&identity(file)?).into_iter().flatten();
            pages.filter(|(_, page)| page.is_lost).try_for_each(|(at, page)| {
                let len = about.len().saturating_sub(*at).min(PAGE as u64);
                file.write_all_at(&page.stored[..len as usize], *at)
            })
        })
    }
}
