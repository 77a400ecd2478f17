//! Torn writes. Files are read before a power failure and after it. Of the sectors that differ in a
//! file, a drawn number is written again, from the first one on.

use super::files;
use fastrand::Rng;
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::SystemTime;

/// A disk writes this many bytes completely or not at all.
const SECTOR: usize = 512;

/// A file, whatever its name is: the number of its inode, and when that was created.
type Identity = (u64, Option<SystemTime>);

/// The pages of all files, as the node saw them last.
pub(super) struct Cached {
    files: HashMap<Identity, Vec<(u64, Vec<u8>)>>,
    rng: Rng,
}

impl Cached {
    pub(super) fn read(root: &Path, seed: u64) -> io::Result<Self> {
        let mut all = HashMap::new();
        files::each(root, |_, file| {
            let mut pages = Vec::new();
            files::pages(file, |at, page| pages.push((at, page.to_vec())))?;
            all.insert(identity(file)?, pages);
            Ok(())
        })?;
        Ok(Self { files: all, rng: Rng::with_seed(seed) })
    }

    /// Returns how much was kept, for people.
    pub(super) fn keep_parts(mut self, root: &Path) -> io::Result<String> {
        let (mut kept, mut all) = (0, 0);
        files::each(root, |_, file| {
            let pages = self.files.remove(&identity(file)?).unwrap_or_default();
            let mut lost = Vec::new();
            for (at, page) in &pages {
                let mut stored = vec![0; page.len()];
                file.read_at(&mut stored, *at)?;
                let sectors = (*at..).step_by(SECTOR).zip(page.chunks(SECTOR));
                lost.extend(
                    sectors
                        .zip(stored.chunks(SECTOR))
                        .filter(|(new, old)| new.1 != *old)
                        .map(|(new, _)| new),
                );
            }
            let count = if lost.len() > 1 {
                self.rng.usize(1..lost.len())
            } else {
                self.rng.usize(..=lost.len())
            };
            (kept, all) = (kept + count, all + lost.len());
            lost[..count].iter().try_for_each(|(at, sector)| file.write_all_at(sector, *at))
        })?;
        Ok(format!("{kept} of {all} unsynced sectors were kept"))
    }
}

fn identity(file: &File) -> io::Result<Identity> {
    file.metadata().map(|about| (about.ino(), about.created().ok()))
}
