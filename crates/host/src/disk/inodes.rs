//! The files that the kernel knows of the layer. Each has the number of its inode below, and is
//! kept open there, so that renaming and removing it need no care.

use super::{PAGE, path_of};
use crate::lock;
use fuser::{FileAttr, FileType, INodeNo};
use nix::errno::Errno;
use nix::libc::{O_NOFOLLOW, O_PATH};
use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// Each with the number of lookups that the kernel has not forgotten.
pub(super) struct Inodes(Mutex<HashMap<u64, (Arc<File>, u64)>>);

impl Inodes {
    pub(super) fn new(root: File) -> Self {
        Self(Mutex::new(HashMap::from([(INodeNo::ROOT.0, (Arc::new(root), u64::MAX))])))
    }

    pub(super) fn file(&self, inode: INodeNo) -> io::Result<Arc<File>> {
        Ok(Arc::clone(&lock(&self.0).get(&inode.0).ok_or(Errno::ESTALE)?.0))
    }

    pub(super) fn path(&self, inode: INodeNo) -> io::Result<PathBuf> {
        self.file(inode).map(|file| path_of(&file))
    }

    /// Its path from the data directory, for patterns.
    pub(super) fn name(&self, inode: INodeNo) -> PathBuf {
        let whole = |inode| self.path(inode).and_then(fs::read_link).unwrap_or_default();
        whole(inode).strip_prefix(whole(INodeNo::ROOT)).unwrap_or(Path::new(super::REMOVED)).into()
    }

    pub(super) fn look_up(&self, path: &Path) -> io::Result<FileAttr> {
        let about = fs::symlink_metadata(path)?;
        let flags =
            if about.is_file() || about.is_dir() { O_NOFOLLOW } else { O_NOFOLLOW | O_PATH };
        let file =
            File::options().read(true).write(about.is_file()).custom_flags(flags).open(path)?;
        self.add(file)
    }

    /// Counts a lookup of this file.
    pub(super) fn add(&self, file: File) -> io::Result<FileAttr> {
        let found = attributes(&file)?;
        lock(&self.0).entry(found.ino.0).or_insert((Arc::new(file), 0)).1 += 1;
        Ok(found)
    }

    pub(super) fn forget(&self, inode: INodeNo, lookups: u64) {
        let mut all = lock(&self.0);
        if let Some((_, left)) = all.get_mut(&inode.0) {
            *left = left.saturating_sub(lookups);
            if *left == 0 {
                all.remove(&inode.0);
            }
        }
    }
}

pub(super) fn attributes(file: &File) -> io::Result<FileAttr> {
    let about = file.metadata()?;
    let mtime = about.modified()?;
    Ok(FileAttr {
        ino: INodeNo(about.ino()),
        size: about.len(),
        blocks: about.blocks(),
        atime: about.accessed()?,
        mtime,
        ctime: mtime,
        crtime: mtime,
        kind: FileType::from_std(about.file_type()).unwrap_or(FileType::RegularFile),
        perm: (about.mode() & 0o7777) as u16,
        nlink: about.nlink() as u32,
        uid: about.uid(),
        gid: about.gid(),
        rdev: about.rdev() as u32,
        blksize: PAGE as u32,
        flags: 0,
    })
}
