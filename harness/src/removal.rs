//! Removes a directory of raftq in which a node or a command may have mounted something.

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::geteuid;
use raftq_common::mounts;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The files of those mounts are the user's. So they are unmounted first, or nothing is removed.
pub(crate) fn remove_directory(path: &Path) -> io::Result<()> {
    // A link is removed, and not followed.
    let parent = path.parent().unwrap_or(path).canonicalize()?;
    let path = parent.join(path.file_name().ok_or(io::ErrorKind::InvalidInput)?);
    // Another user could exchange the directories below one of their own.
    let is_own =
        |path: &Path| path.symlink_metadata().is_ok_and(|it| it.uid() == geteuid().as_raw());
    let may_unmount = is_own(&path) || is_own(&parent) && parent.metadata()?.mode() & 0o022 == 0;
    let mut all = mounted_in(&path);
    // Upper mounts come first, and take those below them along.
    all.sort();
    for at in all.iter().filter(|_| may_unmount) {
        // The original of a recursive bind mount would lose its own mounts, too.
        if mount(
            None::<&str>,
            at,
            None::<&str>,
            MsFlags::MS_REC | MsFlags::MS_PRIVATE,
            None::<&str>,
        )
        .is_ok()
        {
            let _ = umount2(at, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW);
        }
    }
    match all.first().and_then(|_| mounted_in(&path).pop()) {
        Some(at) => Err(io::Error::other(format!("{} cannot be unmounted", at.display()))),
        None => fs::remove_dir_all(path),
    }
}

fn mounted_in(directory: &Path) -> Vec<PathBuf> {
    mounts::own().into_iter().map(|mount| mount.at).filter(|at| at.starts_with(directory)).collect()
}
