//! Torn writes. After a power failure, some sectors of the unsynced writes are written again, as
//! far as the file system could have kept them.

use super::files::{self, identity};
use super::writes::{Change, Writes};
use super::{PAGE, SECTOR};
use fastrand::Rng;
use raftq_common::host_fault::FileSystem;
use raftq_kernel::file_blocks;
use std::collections::btree_map::{BTreeMap, Entry};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// One torn power failure.
pub(super) struct Tearing {
    rng: Rng,
    kind: FileSystem,
    /// Whether the journal is written just before it, with all names and truncations.
    pub(super) commits: bool,
}

/// What the writes have made of a sector. The last one of a file may be short.
struct Sector {
    last: Vec<u8>,
    /// What it was after one of the earlier writes, if there are any.
    earlier: Option<Vec<u8>>,
    writes: usize,
}

/// Sectors that survive together, with their positions.
type Unit = Vec<(u64, Sector)>;

impl Tearing {
    /// Without the layer, it is not known which files were truncated.
    pub(super) fn new(seed: u64, kind: FileSystem, has_layer: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let commits = kind != FileSystem::Own && (rng.bool() || !has_layer);
        Self { rng, kind, commits }
    }

    /// Returns how much was kept, for people.
    pub(super) fn keep_parts(mut self, root: &Path, mut writes: Writes) -> io::Result<String> {
        let (mut kept, mut all) = (0, 0);
        files::each(root, |_, file| {
            let identity = identity(file)?;
            let lost = self.lost_sectors(file, writes.take(identity))?;
            all += lost.len();
            // A journal puts such data into new blocks, to which the old file does not lead.
            let is_unreachable = writes.truncated.contains(&identity)
                && self.kind != FileSystem::Own
                && !self.commits;
            if !lost.is_empty() && !is_unreachable {
                kept += self.tear(file, lost)?;
            }
            Ok(())
        })?;
        let limit = if writes.is_incomplete { ", of the latest 32 MiB" } else { "" };
        Ok(format!("{kept} of {all} unsynced sectors were kept{limit}"))
    }

    /// Returns how many sectors were kept.
    fn tear(&mut self, file: &File, lost: BTreeMap<u64, Sector>) -> io::Result<usize> {
        let end = lost.last_key_value().map_or(0, |(at, it)| at + it.last.len() as u64);
        let mut units = self.units(file, lost)?;
        let (count, is_shuffled) = match self.rng.u8(..8) {
            0 => (0, false),
            1 => (units.len(), false),
            _ if units.len() < 2 => (self.rng.usize(..=units.len()), self.rng.bool()),
            _ => (self.rng.usize(1..units.len()), self.rng.bool()),
        };
        if is_shuffled {
            self.rng.shuffle(&mut units);
        }
        let size = file.metadata()?.len();
        let limit = if self.may_grow() { u64::MAX } else { size };
        for unit in &units[..count] {
            let is_earlier = is_shuffled && unit.len() == 1 && self.rng.u8(..3) == 0;
            for (at, Sector { last, earlier, .. }) in unit {
                let bytes = earlier.as_ref().filter(|_| is_earlier).unwrap_or(last);
                let len = limit.saturating_sub(*at).min(bytes.len() as u64);
                file.write_all_at(&bytes[..len as usize], *at)?;
            }
        }
        let has_zeros = matches!(self.kind, FileSystem::Own | FileSystem::Ext4Defaults);
        if has_zeros && self.may_grow() && end > size && self.rng.u8(..4) == 0 {
            file.set_len(end)?;
        }
        Ok(units[..count].iter().map(Vec::len).sum())
    }

    /// ext4 has the size of a file in its journal, and which of its new blocks are written.
    fn may_grow(&self) -> bool {
        self.kind != FileSystem::Ext4Defaults || self.commits
    }

    fn units(&self, file: &File, lost: BTreeMap<u64, Sector>) -> io::Result<Vec<Unit>> {
        let (mut units, size) = (BTreeMap::<u64, Unit>::new(), file.metadata()?.len());
        for (at, sector) in lost {
            let is_new =
                self.kind == FileSystem::Ext4Defaults && file_blocks::position(file, at)?.is_none();
            if self.may_grow() || (!is_new && at < size) {
                let first = if is_new { at - at % PAGE as u64 } else { at };
                units.entry(first).or_default().push((at, sector));
            }
        }
        Ok(units.into_values().collect())
    }

    /// The sectors that these writes would change, by their positions.
    fn lost_sectors(&mut self, file: &File, all: Vec<Change>) -> io::Result<BTreeMap<u64, Sector>> {
        let mut sectors = BTreeMap::new();
        for change in all {
            match change {
                Change::Written(at, bytes) => self.apply(file, &mut sectors, at, &bytes)?,
                Change::Settled(range) => {
                    let first = range.start - range.start % SECTOR as u64;
                    while let Some((&at, _)) = sectors.range(first..range.end).next() {
                        sectors.remove(&at);
                    }
                }
            }
        }
        let mut lost = BTreeMap::new();
        for (at, sector) in sectors {
            if sector.last != stored(file, at)? {
                lost.insert(at, sector);
            }
        }
        Ok(lost)
    }

    fn apply(
        &mut self,
        file: &File,
        sectors: &mut BTreeMap<u64, Sector>,
        mut at: u64,
        mut rest: &[u8],
    ) -> io::Result<()> {
        while !rest.is_empty() {
            let offset = at as usize % SECTOR;
            let (part, later) = rest.split_at(rest.len().min(SECTOR - offset));
            let sector = match sectors.entry(at - offset as u64) {
                Entry::Occupied(sector) => sector.into_mut(),
                Entry::Vacant(place) => {
                    let last = stored(file, *place.key())?;
                    place.insert(Sector { last, earlier: None, writes: 0 })
                }
            };
            // Each of the earlier writes has the same chance.
            if sector.writes > 0 && self.rng.usize(..sector.writes) == 0 {
                sector.earlier = Some(sector.last.clone());
            }
            sector.writes += 1;
            sector.last.resize(sector.last.len().max(offset + part.len()), 0);
            sector.last[offset..][..part.len()].copy_from_slice(part);
            (at, rest) = (at + part.len() as u64, later);
        }
        Ok(())
    }
}

fn stored(file: &File, at: u64) -> io::Result<Vec<u8>> {
    let mut sector = vec![0; SECTOR];
    let len = file.read_at(&mut sector, at)?;
    sector.truncate(len);
    Ok(sector)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// A file of 8 sectors of zeros after a power failure. Ones were written, and then `change`.
    fn torn(seed: u64, change: impl Fn(&mut Writes, files::Identity)) -> Vec<u8> {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("wal");
        std::fs::write(&path, [0; 8 * SECTOR]).expect("a file");
        let file = identity(&File::open(&path).expect("a file")).expect("its inode");
        let mut writes = Writes::default();
        writes.push(file, 0, vec![1; 8 * SECTOR]);
        change(&mut writes, file);
        let tearing = Tearing::new(seed, FileSystem::Own, true);
        tearing.keep_parts(directory.path(), writes).expect("it can be written");
        std::fs::read(&path).expect("a file")
    }

    #[test]
    fn none_some_or_all_whole_sectors_of_a_write_are_kept_as_the_seed_decides() {
        let kinds = (0..50).map(|seed| {
            let bytes = torn(seed, |_, _| {});
            assert!(bytes.chunks(SECTOR).all(|sector| sector.iter().all(|it| *it == sector[0])));
            assert_eq!(bytes, torn(seed, |_, _| {}));
            (bytes.contains(&0), bytes.contains(&1))
        });
        assert_eq!(kinds.collect::<BTreeSet<_>>().len(), 3);
    }

    #[test]
    fn a_sector_may_be_as_after_any_of_its_writes() {
        let twice = |writes: &mut Writes, file| writes.push(file, 0, vec![2; SECTOR]);
        assert_eq!((0..100).map(|seed| torn(seed, twice)[0]).collect::<BTreeSet<_>>().len(), 3);
    }

    #[test]
    fn what_was_truncated_away_does_not_come_back() {
        let truncate = |writes: &mut Writes, file| writes.truncate(file, 2 * SECTOR as u64);
        assert!((0..20).all(|seed| !torn(seed, truncate)[2 * SECTOR..].contains(&1)));
    }
}
