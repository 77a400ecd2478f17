//! Finds the files of a disk and their data, and damages them.

use super::PAGE;
use super::device::{Device, commit};
use fastrand::Rng;
use raftq_common::host_fault::{Damage, FileDamage};
use rustix::fs::{SeekFrom, seek};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use wildmatch::WildMatch;

/// The most places of damage that are named.
const SHOWN_MAX: usize = 8;

/// A file, whatever its name is: the number of its inode, and when that was created.
pub(super) type Identity = (u64, Option<SystemTime>);

pub(super) fn identity(file: &File) -> io::Result<Identity> {
    file.metadata().map(|about| (about.ino(), about.created().ok()))
}

/// Whether a pattern matches the name of a file, or its path from the data directory.
pub(super) fn matches(pattern: &str, path: &Path) -> bool {
    let both = [path.as_os_str(), path.file_name().unwrap_or_default()];
    both.iter().any(|text| WildMatch::new(pattern).matches(&text.to_string_lossy()))
}

/// Calls `visit` for each regular file with its path from `root`, in the order of their paths.
/// What the node has mounted there is not part of the disk.
pub(super) fn each(
    root: &Path,
    mut visit: impl FnMut(&Path, &File) -> io::Result<()>,
) -> io::Result<()> {
    let (mut directories, mut files) = (vec![PathBuf::new()], Vec::new());
    let device = fs::metadata(root)?.dev();
    while let Some(directory) = directories.pop() {
        // A running node may remove things meanwhile.
        for entry in fs::read_dir(root.join(&directory)).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(about) if about.dev() != device => {}
                Ok(about) if about.is_dir() => directories.push(directory.join(entry.file_name())),
                Ok(about) if about.is_file() => files.push(directory.join(entry.file_name())),
                _ => {}
            }
        }
    }
    files.sort();
    files.iter().try_for_each(|path| {
        match File::options().read(true).write(true).open(root.join(path)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
            file => visit(path, &file?),
        }
    })
}

/// The positions of the pages of a file that are not holes.
pub(super) fn positions(file: &File) -> io::Result<impl Iterator<Item = u64>> {
    // Pages that were read ahead would count as data.
    rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::Random)?;
    let data = move |from| seek(file, SeekFrom::Data(from)).ok();
    Ok(std::iter::successors(data(0), move |at| data(at + PAGE as u64)))
}

/// Damages each file that matches, and calls `damaged` for it. Returns the places, if there are
/// any.
pub(super) fn damage(
    (root, device): (&Path, &Device),
    (damage, seed): (&Damage, u64),
    damaged: impl Fn(&File) -> io::Result<()>,
) -> io::Result<Option<String>> {
    let (mut rng, mut places) = (Rng::with_seed(seed), Vec::new());
    each(root, |path, file| {
        if damage.files.as_ref().is_none_or(|pattern| matches(pattern, path)) {
            let at = harm(file, device, damage, &mut rng)?;
            places.extend(at.iter().map(|at| format!("{} at byte {at}", path.display())));
            damaged(file)?;
        }
        Ok(())
    })?;
    if damage.how == FileDamage::Truncate {
        commit(&File::open(root)?)?;
    }
    if let Some(more @ 1..) = places.len().checked_sub(SHOWN_MAX) {
        places.truncate(SHOWN_MAX);
        places.push(format!("{more} more"));
    }
    Ok((!places.is_empty()).then(|| places.join(", ")))
}

fn harm(file: &File, device: &Device, damage: &Damage, rng: &mut Rng) -> io::Result<Vec<u64>> {
    // Logs are often much longer than their data, and damage to the zeros would test little.
    let (mut used, mut page) = (Vec::new(), [0; PAGE]);
    for at in positions(file)? {
        let read = file.read_at(&mut page, at)?;
        if page[..read] != [0; PAGE][..read] {
            used.extend(
                page[..read].iter().rposition(|byte| *byte != 0).map(|last| (at, last + 1)),
            );
        }
    }
    let Some(end) = used.last().map(|(at, len)| at + *len as u64) else { return Ok(Vec::new()) };
    if damage.how == FileDamage::Truncate {
        let left = damage.count.map_or_else(|| rng.u64(..end), |count| end.saturating_sub(count));
        return file.set_len(left).map(|()| vec![left]);
    }
    let once = |_| {
        let (mut at, len) = used[rng.usize(..used.len())];
        let mut bytes = vec![0; if damage.how == FileDamage::Flip { 1 } else { len }];
        if damage.how == FileDamage::Flip {
            at += rng.u64(..len as u64);
            file.read_exact_at(&mut bytes, at)?;
            bytes[0] ^= 1 << rng.u8(..8);
        } else {
            rng.fill(&mut bytes);
        }
        device.write_through(file, at, &bytes).map(|()| at)
    };
    (0..damage.count.unwrap_or(1)).map(once).collect()
}
