//! The pages that are not synced, and what a failed sync leaves behind.
//!
//! Linux marks the pages of a failed sync as clean although they were not written. So reads see the
//! new data while it is cached, and the next sync succeeds. The file system below does write such a
//! page, so the layer remembers what the device had, and puts that back.

use super::device::Device;
use super::files::{self, Identity, identity};
use super::{PAGE, WHOLE_FILE, pages};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The most bytes that the kernel may write together with one of them.
const FOLIO_MAX: u64 = 2 << 20;

#[derive(Default)]
pub(super) struct Unsynced(BTreeMap<Identity, Pages>);

/// The pages of a file, by their positions.
#[derive(Default)]
struct Pages {
    /// Those that the next sync writes.
    dirty: BTreeSet<u64>,
    /// What the device had when a sync of a page failed; `None` stands for zeros. Such a page is
    /// *lost* unless it is dirty again.
    stored: BTreeMap<u64, Option<Vec<u8>>>,
}

impl Pages {
    fn lost(&self, range: &Range<u64>) -> impl Iterator<Item = (u64, &[u8])> + use<'_> {
        let first = range.start - range.start % PAGE as u64;
        let lost = self.stored.range(first..range.end).filter(|it| !self.dirty.contains(it.0));
        lost.map(|(at, page)| (*at, contents(page.as_ref())))
    }

    fn take_dirty(&mut self, range: &Range<u64>) -> Vec<u64> {
        let first = range.start - range.start % PAGE as u64;
        let taken: Vec<u64> = self.dirty.range(first..range.end).copied().collect();
        for at in &taken {
            self.dirty.remove(at);
        }
        taken
    }
}

impl Unsynced {
    pub(super) fn has_dirty(&self) -> bool {
        self.0.values().any(|it| !it.dirty.is_empty())
    }

    pub(super) fn is_dirty_outside(&self, file: Identity, range: &Range<u64>) -> bool {
        let dirty = self.0.get(&file).and_then(|it| it.dirty.first().zip(it.dirty.last()));
        dirty.is_some_and(|(first, last)| first + PAGE as u64 <= range.start || *last >= range.end)
    }

    /// Whether a sync of a part of this file might leave out some of its pages.
    pub(super) fn is_scattered(&self, file: Identity) -> bool {
        let dirty = self.0.get(&file).and_then(|it| it.dirty.first().zip(it.dirty.last()));
        dirty.is_some_and(|(first, last)| first / FOLIO_MAX != last / FOLIO_MAX)
    }

    pub(super) fn write(&mut self, file: Identity, range: &Range<u64>) {
        self.0.entry(file).or_default().dirty.extend(pages(range));
    }

    /// Gives the device its old pages before they are discarded, which a power failure may undo.
    pub(super) fn restore_device(
        &self,
        file: &File,
        range: &Range<u64>,
        device: &Device,
    ) -> io::Result<()> {
        let Some(all) = self.0.get(&identity(file)?) else { return Ok(()) };
        let mut inside = all.stored.range(range.clone()).filter(|it| is_inside(*it.0, range));
        inside.try_for_each(|(at, page)| device.store(file, *at, contents(page.as_ref())))
    }

    /// These bytes were cut off, or replaced by a hole.
    pub(super) fn discard(&mut self, file: Identity, range: &Range<u64>) {
        let Some(all) = self.0.get_mut(&file) else { return };
        all.dirty.retain(|at| !is_inside(*at, range));
        all.stored.retain(|at, _| !is_inside(*at, range));
        // The zeros in a part of a page are a write.
        let edges = [range.start, range.end].into_iter().filter(|at| at % PAGE as u64 != 0);
        let edges = edges.map(|at| at - at % PAGE as u64);
        all.dirty.extend(edges.filter(|at| all.stored.contains_key(at)));
    }

    /// A sync saves this part of a file. Returns the last page that it writes.
    pub(super) fn save(&mut self, file: Identity, range: &Range<u64>) -> Option<u64> {
        let Entry::Occupied(mut entry) = self.0.entry(file) else { return None };
        let all = entry.get_mut();
        let written = all.take_dirty(range);
        for at in &written {
            all.stored.remove(at);
        }
        if all.dirty.is_empty() && all.stored.is_empty() {
            entry.remove();
        }
        written.last().copied()
    }

    pub(super) fn save_all(&mut self) {
        for file in self.0.keys().copied().collect::<Vec<_>>() {
            self.save(file, &WHOLE_FILE);
        }
    }

    /// A sync of this part of a file fails. Returns the pages that it had to write.
    pub(super) fn lose(
        &mut self,
        file: &File,
        range: &Range<u64>,
        device: &Device,
    ) -> io::Result<Vec<u64>> {
        let Some(all) = self.0.get_mut(&identity(file)?) else { return Ok(Vec::new()) };
        let lost = all.take_dirty(range);
        for at in &lost {
            if let Entry::Vacant(place) = all.stored.entry(*at) {
                place.insert(device.page(file, *at)?);
            }
        }
        Ok(lost)
    }

    /// Turns what was read from the page cache at this position into what the disk has.
    pub(super) fn show_disk(&self, file: Identity, at: u64, bytes: &mut [u8]) {
        let range = at..at + bytes.len() as u64;
        for (start, page) in self.0.get(&file).into_iter().flat_map(|it| it.lost(&range)) {
            let (from, to) = (at.max(start), range.end.min(start + PAGE as u64));
            bytes[(from - at) as usize..(to - at) as usize]
                .copy_from_slice(&page[(from - start) as usize..(to - start) as usize]);
        }
    }

    /// These pages have left the node's page cache, so the new data of lost ones is gone.
    pub(super) fn evict(&self, file: &File, pages: &[u64]) -> io::Result<()> {
        let Some(all) = self.0.get(&identity(file)?) else { return Ok(()) };
        let mut lost = pages.iter().flat_map(|at| all.lost(&(*at..at + 1)));
        lost.try_for_each(|(at, page)| put_back(file, at, page))
    }

    /// The positions of the lost pages of a file.
    pub(super) fn lost(&self, file: Identity) -> Vec<u64> {
        self.0.get(&file).into_iter().flat_map(|it| it.lost(&WHOLE_FILE)).map(|it| it.0).collect()
    }

    /// After a power failure, puts the old data back.
    pub(super) fn revert(&self, root: &Path) -> io::Result<()> {
        if self.0.values().all(|it| it.stored.is_empty()) {
            return Ok(());
        }
        files::each(root, |_, file| {
            let mut stored = self.0.get(&identity(file)?).into_iter().flat_map(|it| &it.stored);
            stored.try_for_each(|(at, page)| put_back(file, *at, contents(page.as_ref())))
        })
    }
}

fn is_inside(page: u64, range: &Range<u64>) -> bool {
    range.start <= page && page + PAGE as u64 <= range.end
}

fn contents(page: Option<&Vec<u8>>) -> &[u8] {
    page.map_or(&[0; PAGE], Vec::as_slice)
}

/// Writes a page, but not beyond the end of its file.
fn put_back(file: &File, at: u64, page: &[u8]) -> io::Result<()> {
    let len = file.metadata()?.len().saturating_sub(at).min(PAGE as u64);
    file.write_all_at(&page[..len as usize], at)
}
