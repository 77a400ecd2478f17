//! The loop device of a disk, and what it has stored of a file, whatever the page cache says.

use super::{PAGE, SIZE};
use raftq_kernel::{file_blocks, loop_device};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub(crate) struct Device {
    pub(super) file: File,
    pub(super) path: PathBuf,
    image: File,
}

impl Device {
    /// An empty one, whose image is a file without a name in this directory.
    pub(super) fn new(directory: &Path) -> io::Result<Self> {
        // Not `O_TMPFILE`, which overlayfs has only since Linux 6.10.
        let path = directory.join(format!("image-{}", std::process::id()));
        let image =
            File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        fs::remove_file(path)?;
        image.set_len(SIZE)?;
        let (file, path) = loop_device::attach(&image)?;
        Ok(Self { file, path, image })
    }

    /// The stored page of a file. `None` stands for zeros.
    pub(super) fn page(&self, file: &File, at: u64) -> io::Result<Option<Vec<u8>>> {
        let Some(position) = file_blocks::position(file, at)? else { return Ok(None) };
        let mut page = vec![0; PAGE];
        self.image.read_exact_at(&mut page, position)?;
        Ok(Some(page))
    }

    /// Changes bytes of one page of a file, in the cache and where they are stored. Unlike a sync,
    /// this saves nothing else.
    pub(super) fn write_through(&self, file: &File, at: u64, bytes: &[u8]) -> io::Result<()> {
        file.write_all_at(bytes, at).and_then(|()| self.store(file, at, bytes))
    }

    /// The same only where they are stored.
    pub(super) fn store(&self, file: &File, at: u64, bytes: &[u8]) -> io::Result<()> {
        file_blocks::position(file, at)?.map_or(Ok(()), |it| self.image.write_all_at(bytes, it))
    }
}

/// Lets the file system of a directory write its journal, which has names and sizes, but no data.
pub(super) fn commit(directory: &File) -> io::Result<()> {
    directory.set_permissions(directory.metadata()?.permissions())?;
    directory.sync_all()
}
