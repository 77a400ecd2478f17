//! Torn writes. After a power failure, some sectors of the latest unsynced writes are written
//! again: in each file either the first ones, or any, as a disk may reorder them.

use super::files::{self, Identity, identity};
use fastrand::Rng;
use std::collections::btree_map::{BTreeMap, Entry};
use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// A disk writes this many bytes completely or not at all.
const SECTOR: usize = 512;

/// The most bytes of writes that are remembered. Older ones are lost as a whole.
const BYTES_MAX: usize = 32 << 20;

/// The unsynced writes of a disk.
#[derive(Default)]
pub(super) struct Writes {
    /// By their numbers, which give the order.
    all: BTreeMap<u64, Write>,
    of_file: HashMap<Identity, VecDeque<u64>>,
    numbers: u64,
    bytes: usize,
    is_incomplete: bool,
}

struct Write {
    file: Identity,
    at: u64,
    bytes: Vec<u8>,
}

impl Write {
    /// Its memory, here and when its sectors are put together.
    fn cost(&self) -> usize {
        self.bytes.capacity() + SECTOR
    }
}

impl Writes {
    /// Without the layer the writes are unknown. This takes the ends of the files that were changed
    /// last for them; what of that was synced makes no difference later.
    pub(super) fn guess(root: &Path) -> io::Result<Self> {
        let (mut paths, mut writes) = (Vec::new(), Self::default());
        files::each(root, |path, file| {
            file.metadata()?.modified().map(|time| paths.push((time, root.join(path))))
        })?;
        paths.sort();
        for (_, path) in paths.iter().rev() {
            let (file, mut latest) = (File::open(path)?, VecDeque::new());
            let most = BYTES_MAX.saturating_sub(writes.bytes) / (super::PAGE + SECTOR);
            for at in files::positions(&file)? {
                latest.push_back(at);
                if latest.len() > most {
                    latest.pop_front();
                    writes.is_incomplete = true;
                }
            }
            for at in latest {
                let mut page = vec![0; super::PAGE];
                let len = file.read_at(&mut page, at)?;
                page.truncate(len);
                writes.push(identity(&file)?, at, page);
            }
        }
        Ok(writes)
    }

    pub(super) fn push(&mut self, file: Identity, at: u64, bytes: Vec<u8>) {
        let write = Write { file, at, bytes };
        (self.numbers, self.bytes) = (self.numbers + 1, self.bytes + write.cost());
        self.all.insert(self.numbers, write);
        self.of_file.entry(file).or_default().push_back(self.numbers);
        while self.bytes > BYTES_MAX
            && let Some((_, oldest)) = self.all.pop_first()
        {
            (self.bytes, self.is_incomplete) = (self.bytes - oldest.cost(), true);
            let numbers = self.of_file.entry(oldest.file).or_default();
            numbers.pop_front();
            if numbers.is_empty() {
                self.of_file.remove(&oldest.file);
            }
        }
    }

    /// Forgets the writes of a file, and returns them.
    pub(super) fn forget(&mut self, file: Identity) -> Vec<(u64, Vec<u8>)> {
        let numbers = self.of_file.remove(&file).unwrap_or_default();
        let writes = numbers.iter().filter_map(|number| self.all.remove(number));
        writes.inspect(|it| self.bytes -= it.cost()).map(|it| (it.at, it.bytes)).collect()
    }

    pub(super) fn truncate(&mut self, file: Identity, size: u64) {
        for (at, mut bytes) in self.forget(file).into_iter().filter(|(at, _)| *at < size) {
            bytes.truncate((size - at) as usize);
            self.push(file, at, bytes);
        }
    }

    /// Returns how much was kept, for people.
    pub(super) fn keep_parts(mut self, root: &Path, seed: u64) -> io::Result<String> {
        let (mut rng, mut kept, mut all) = (Rng::with_seed(seed), 0, 0);
        files::each(root, |_, file| {
            let mut lost = lost_sectors(file, &self.forget(identity(file)?))?;
            if lost.is_empty() {
                return Ok(());
            }
            let count = if lost.len() > 1 { rng.usize(1..lost.len()) } else { rng.usize(..=1) };
            if rng.bool() {
                rng.shuffle(&mut lost);
            }
            (kept, all) = (kept + count, all + lost.len());
            lost[..count].iter().try_for_each(|(at, sector)| file.write_all_at(sector, *at))
        })?;
        let limit = if self.is_incomplete { ", of the latest 32 MiB" } else { "" };
        Ok(format!("{kept} of {all} unsynced sectors were kept{limit}"))
    }
}

/// The sectors that these writes would change, in the order of their positions.
fn lost_sectors(file: &File, writes: &[(u64, Vec<u8>)]) -> io::Result<Vec<(u64, Vec<u8>)>> {
    let stored = |at| {
        let mut sector = vec![0; SECTOR];
        let len = file.read_at(&mut sector, at)?;
        sector.truncate(len);
        io::Result::Ok(sector)
    };
    let mut sectors = BTreeMap::new();
    for (at, bytes) in writes {
        let (mut at, mut rest) = (*at, &bytes[..]);
        while !rest.is_empty() {
            let offset = at as usize % SECTOR;
            let (part, later) = rest.split_at(rest.len().min(SECTOR - offset));
            let sector = match sectors.entry(at - offset as u64) {
                Entry::Occupied(sector) => sector.into_mut(),
                Entry::Vacant(place) => place.insert(stored(at - offset as u64)?),
            };
            sector.resize(sector.len().max(offset + part.len()), 0);
            sector[offset..][..part.len()].copy_from_slice(part);
            (at, rest) = (at + part.len() as u64, later);
        }
    }
    let mut lost = Vec::new();
    for (at, sector) in sectors {
        if sector != stored(at)? {
            lost.push((at, sector));
        }
    }
    Ok(lost)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file of 8 sectors after a power failure, of which a write of ones was not synced.
    fn torn(seed: u64, truncated_to: u64) -> Vec<u8> {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("wal");
        std::fs::write(&path, [0; 8 * SECTOR]).expect("a file");
        let file = identity(&File::open(&path).expect("a file")).expect("its inode");
        let mut writes = Writes::default();
        writes.push(file, 0, vec![1; 8 * SECTOR]);
        writes.truncate(file, truncated_to);
        writes.keep_parts(directory.path(), seed).expect("it can be written");
        std::fs::read(&path).expect("a file")
    }

    #[test]
    fn some_whole_sectors_of_a_write_are_kept_as_the_seed_decides() {
        for seed in 0..20 {
            let bytes = torn(seed, u64::from(u32::MAX));
            assert!(bytes.chunks(SECTOR).all(|sector| sector.iter().all(|it| *it == sector[0])));
            assert!(bytes.contains(&0) && bytes.contains(&1), "seed {seed}");
            assert_eq!(bytes, torn(seed, u64::from(u32::MAX)));
        }
    }

    #[test]
    fn what_was_truncated_away_does_not_come_back() {
        assert!((0..20).all(|seed| !torn(seed, 2 * SECTOR as u64)[2 * SECTOR..].contains(&1)));
    }
}
