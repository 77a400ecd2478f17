//! The files that the kernel knows of the layer. Each has the number of its inode below, and is
//! kept open there, so that renaming and removing it need no care.

use super::file_state::FileState;
use super::{PAGE, REMOVED, path_of};
use crate::lock;
use fuser::{FileAttr, FileType, INodeNo};
use nix::errno::Errno;
use nix::libc::{O_NOFOLLOW, O_PATH};
use std::collections::HashMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

pub(super) struct Inodes(Mutex<HashMap<u64, Inode>>);

struct Inode {
    file: Arc<File>,
    /// How many the kernel has not forgotten.
    lookups: u64,
    known: FileState,
}

impl Inodes {
    pub(super) fn new(root: File) -> Self {
        let root = Inode { file: Arc::new(root), lookups: u64::MAX, known: FileState::default() };
        Self(Mutex::new(HashMap::from([(INodeNo::ROOT.0, root)])))
    }

    pub(super) fn file(&self, inode: INodeNo) -> io::Result<Arc<File>> {
        Ok(Arc::clone(&lock(&self.0).get(&inode.0).ok_or(Errno::ESTALE)?.file))
    }

    pub(super) fn all(&self) -> Vec<(INodeNo, Arc<File>)> {
        lock(&self.0).iter().map(|(inode, it)| (INodeNo(*inode), Arc::clone(&it.file))).collect()
    }

    /// Uses the kernel's state of a file. One that it has forgotten has none.
    pub(super) fn known<T>(&self, inode: INodeNo, work: impl FnOnce(&mut FileState) -> T) -> T {
        match lock(&self.0).get_mut(&inode.0) {
            Some(it) => work(&mut it.known),
            None => work(&mut FileState::default()),
        }
    }

    pub(super) fn path(&self, inode: INodeNo) -> io::Result<PathBuf> {
        self.file(inode).map(|file| path_of(&file))
    }

    /// Its path from the data directory, for patterns.
    pub(super) fn name(&self, inode: INodeNo) -> PathBuf {
        let whole = |inode| self.path(inode).and_then(fs::read_link).unwrap_or_default();
        whole(inode).strip_prefix(whole(INodeNo::ROOT)).unwrap_or(Path::new(REMOVED)).into()
    }

    pub(super) fn look_up(&self, path: &Path) -> io::Result<FileAttr> {
        let about = fs::symlink_metadata(path)?;
        // Closing a further descriptor would make ext4 write a truncated file (`auto_da_alloc`).
        let has_name = !self
            .name(INodeNo(about.ino()))
            .as_os_str()
            .as_encoded_bytes()
            .ends_with(REMOVED.as_bytes());
        if let Some(known) = lock(&self.0).get_mut(&about.ino()).filter(|_| has_name) {
            let found = attributes(&about)?;
            known.lookups += 1;
            return Ok(found);
        }
        let flags =
            if about.is_file() || about.is_dir() { O_NOFOLLOW } else { O_NOFOLLOW | O_PATH };
        let file =
            File::options().read(true).write(about.is_file()).custom_flags(flags).open(path)?;
        self.add(file)
    }

    /// Counts a lookup of this file, which is known by its name from now on.
    pub(super) fn add(&self, file: File) -> io::Result<FileAttr> {
        let (found, file) = (attributes(&file.metadata()?)?, Arc::new(file));
        let new = Inode { file: Arc::clone(&file), lookups: 0, known: FileState::default() };
        let mut all = lock(&self.0);
        let inode = all.entry(found.ino.0).or_insert(new);
        (inode.file, inode.lookups) = (file, inode.lookups + 1);
        Ok(found)
    }

    pub(super) fn forget(&self, inode: INodeNo, lookups: u64) {
        let mut all = lock(&self.0);
        if let Some(Inode { lookups: left, .. }) = all.get_mut(&inode.0) {
            *left = left.saturating_sub(lookups);
            if *left == 0 {
                all.remove(&inode.0);
            }
        }
    }
}

pub(super) fn attributes(about: &Metadata) -> io::Result<FileAttr> {
    let changed = Duration::new(
        about.ctime().max(0).cast_unsigned(),
        about.ctime_nsec().cast_unsigned() as u32,
    );
    let mtime = about.modified()?;
    Ok(FileAttr {
        ino: INodeNo(about.ino()),
        size: about.len(),
        blocks: about.blocks(),
        atime: about.accessed()?,
        mtime,
        ctime: UNIX_EPOCH + changed,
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
