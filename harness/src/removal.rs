//! Removes a directory of raftq in which a node or a command may have mounted something.

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::geteuid;
use raftq_common::mounts;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

/// The files of those mounts are the user's. So they are unmounted first, or nothing is removed.
pub(crate) fn remove_directory(path: &Path) -> io::Result<()> {
    // A link is removed, and not followed.
    let path = mounts::resolved(path)?;
    let parent = path.parent().unwrap_or(&path);
    // Another user could exchange the directories below one of their own.
    let is_own =
        |path: &Path| path.symlink_metadata().is_ok_and(|it| it.uid() == geteuid().as_raw());
    let may_unmount = is_own(&path) || is_own(parent) && parent.metadata()?.mode() & 0o022 == 0;
    let all = mounts::points_in(&path)?;
    // Upper mounts take those below them along.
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
    let mut left = if all.is_empty() { all } else { mounts::points_in(&path)? };
    match left.pop() {
        Some(at) => Err(io::Error::other(format!("{} cannot be unmounted", at.display()))),
        None => fs::remove_dir_all(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::owner::Scratch;
    use nix::sched::{CloneFlags, unshare};

    #[test]
    fn live_nothing_is_removed_if_the_mounts_are_unknown() {
        let directory = Scratch::new("rqunit").expect("a directory");
        let remove_without_proc = || {
            let none = None::<&str>;
            unshare(CloneFlags::CLONE_NEWNS).expect("a namespace for this thread");
            mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none).expect("root");
            mount(none, "/proc", Some("tmpfs"), MsFlags::empty(), none).expect("root");
            remove_directory(directory.path())
        };
        let result = std::thread::scope(|scope| scope.spawn(remove_without_proc).join());
        let error = result.expect("no panic").expect_err("a refusal");
        assert!(error.kind() != io::ErrorKind::NotFound && directory.path().exists(), "{error}");
    }
}
