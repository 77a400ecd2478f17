//! Marks the files that a node leaves outside its data directory. A later run could not tell them
//! from settings otherwise, as long as its nodes only read them.
//!
//! The mark is the fraction of the second in which a file was last changed. Unlike an extended
//! attribute, that exists on tmpfs and for links, and is gone once the user has changed the file.

use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use raftq_common::time::Nanos;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use walkdir::WalkDir;

const NANOSECONDS: i64 = 723_870_001;

/// Marks this file, or those below this directory, if they were changed after a time `since` 1970.
/// The node may have had another file at the same path, in a mount of its own.
pub(crate) fn mark(path: &Path, since: Nanos) {
    for entry in WalkDir::new(path).follow_root_links(false).same_file_system(true) {
        let Ok(entry) = entry else { continue };
        let Ok(was) = entry.metadata() else { continue };
        // The times of files lag behind the clock.
        let changed_by = Nanos::from_secs(was.ctime().unsigned_abs() + 2);
        if was.is_dir() || changed_by < since {
            continue;
        }
        let seconds = was.mtime() - i64::from(was.mtime_nsec() < NANOSECONDS);
        let (time, flags) = (TimeSpec::new(seconds, NANOSECONDS), UtimensatFlags::NoFollowSymlink);
        if let Err(e) = utimensat(AT_FDCWD, entry.path(), &TimeSpec::UTIME_OMIT, &time, flags) {
            log::debug!("{} was not marked: {e}", entry.path().display());
        }
    }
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
