//! The data that a default ext4 writes without a sync: that of a file which replaces another one.

use super::names::Entry;
use super::passthrough::Backend;
use super::path_of;
use crate::lock;
use fuser::INodeNo;
use raftq_common::process::Stat;
use raftq_kernel::file_blocks::await_writes;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;

impl Backend {
    /// A `close` makes a default ext4 write a file that was emptied. But the kill before a power
    /// failure closes files, too, so those of an ending process wait for a sign of life.
    pub(super) fn close(&self, inode: INodeNo, thread: u32) -> io::Result<()> {
        if self.inodes.known(inode, |it| std::mem::take(&mut it.was_emptied)) {
            lock(&self.closed).push(self.inodes.file(inode)?);
            if !Stat::of(thread).is_some_and(Stat::is_ending) {
                self.finish_closes();
            }
        }
        Ok(())
    }

    pub(super) fn finish_closes(&self) {
        let closed = std::mem::take(&mut *lock(&self.closed));
        for file in closed {
            // An error only leaves the data in the page cache, as it would on ext4.
            let _ = File::open(path_of(&file)).map(drop).and_then(|()| await_writes(&file));
        }
    }

    /// A default ext4 begins to write a file that replaces another one. On a busy host, a loop
    /// device would leave far more time than a disk for a commit of the rename without the data.
    pub(super) fn await_writes(&self, renamed: &Entry) -> io::Result<()> {
        let about = fs::symlink_metadata(renamed.path()).ok().filter(fs::Metadata::is_file);
        let file = about.and_then(|it| self.inodes.file(INodeNo(it.ino())).ok());
        file.map_or(Ok(()), |file| await_writes(&file))
    }
}
