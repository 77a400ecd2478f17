//! Marks the files that a node leaves outside its data directory. A later run could not tell them
//! from settings otherwise, as long as its nodes only read them.
//!
//! The mark is the fraction of the second in which a file was last changed. Unlike an extended
//! attribute, that exists on tmpfs and for links, and is gone once the user has changed the file.

use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::sys::stat::{UtimensatFlags, fstatat, utimensat};
use nix::sys::time::TimeSpec;
use raftq_common::time::Nanos;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use walkdir::cursor::Cursor;

const NANOSECONDS: i64 = 723_870_001;

/// Marks this file, or those below this directory, if they were changed after a time `since` 1970.
/// The node may have had another file at the same path, in a mount of its own.
pub(crate) fn mark(path: &Path, since: Nanos) {
    let mut walk = Cursor::builder().follow_root_links(false).same_file_system(true).build(path);
    while let Some(found) = walk.next() {
        let Ok(found) = found else { continue };
        let entry = found.dir_entry();
        // By its open directory, which nobody can exchange for a link in the meantime.
        let (parent, name) = match found.parent() {
            Some(parent) => (parent.as_fd(), Path::new(entry.file_name())),
            None => (AT_FDCWD, entry.path()),
        };
        if !entry.file_type().is_dir()
            && let Err(e) = mark_file(parent, name, since)
        {
            log::debug!("{} was not marked: {e}", entry.path().display());
        }
    }
}

fn mark_file(parent: BorrowedFd<'_>, name: &Path, since: Nanos) -> nix::Result<()> {
    let was = fstatat(parent, name, AtFlags::AT_SYMLINK_NOFOLLOW)?;
    // The times of files lag behind the clock.
    if Nanos::from_secs(was.st_ctime.unsigned_abs() + 2) < since {
        return Ok(());
    }
    let time =
        TimeSpec::new(was.st_mtime - i64::from(was.st_mtime_nsec < NANOSECONDS), NANOSECONDS);
    utimensat(parent, name, &TimeSpec::UTIME_OMIT, &time, UtimensatFlags::NoFollowSymlink)
}

pub(super) fn is_marked(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|it| it.mtime_nsec() == NANOSECONDS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_files_of_the_run_are_marked_and_only_until_they_change() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = |name: &str| directory.path().join(name);
        fs::create_dir_all(path("left/below")).expect("directories");
        let names = ["left/below/new", "old", "other"];
        for name in names {
            fs::write(path(name), "0").expect("it is written");
        }
        std::os::unix::fs::symlink(path("other"), path("link")).expect("a link");
        let (began, later) = (Nanos::ZERO, Nanos::MAX);
        for (name, since) in [("left", began), ("link", began), ("old", later)] {
            mark(&path(name), since);
        }
        assert_eq!(names.map(|it| is_marked(&path(it))), [true, false, false]);
        fs::write(path(names[0]), "1").expect("it is written");
        assert!(!is_marked(&path(names[0])));
    }
}
