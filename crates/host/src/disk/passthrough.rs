//! The way of an operation from the layer to the file system below: through the faults, and past
//! the record of what is not synced.

use super::cache::Cache;
use super::faults::{Fate, Faults};
use super::inodes::Inodes;
use super::names::Entry;
use crossbeam_channel::{Receiver, bounded};
use fuser::{FileAttr, FileType, INodeNo, Owner};
use raftq_common::host_fault::Operation;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, lchown};
use std::path::Path;
use std::sync::Arc;
use std::{io, thread};

/// A write that transfers no data.
pub(super) const CHANGE: (Operation, usize) = (Operation::Write, 0);

/// What an operation works on, in whichever thread.
pub(super) struct Backend {
    pub(super) inodes: Inodes,
    pub(super) cache: Arc<Cache>,
    pub(super) faults: Arc<Faults>,
}

impl Backend {
    /// Calls `work` when an operation on so many bytes of a file has passed the faults, and `done`
    /// when the node may have its result.
    pub(super) fn with_file<T>(
        self: &Arc<Self>,
        (operation, bytes): (Operation, usize),
        inode: INodeNo,
        work: impl FnOnce(&Self, &File) -> io::Result<T> + Send + 'static,
        done: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let fate = self.faults.decide(operation, bytes, || self.inodes.name(inode));
        self.pass(
            fate,
            move |below, passed| work(below, &*passed.and(below.inodes.file(inode))?),
            done,
        );
    }

    /// The same for a write of data at an offset.
    pub(super) fn write(
        self: &Arc<Self>,
        (inode, at, bytes): (INodeNo, u64, Vec<u8>),
        is_write_back: bool,
        done: impl FnOnce(io::Result<usize>) + Send + 'static,
    ) {
        let mut fate =
            self.faults.decide(Operation::Write, bytes.len(), || self.inodes.name(inode));
        fate.is_write_back = is_write_back;
        let write = move |below: &Self, passed: io::Result<()>| {
            let file = passed.and(below.inodes.file(inode))?;
            if is_write_back {
                below.cache.make_room(&file, at, bytes.len())?;
            }
            below.cache.write(&file, at, bytes, below.faults.may_sync_fail())
        };
        self.pass(fate, write, done);
    }

    /// The same for a change of an entry.
    pub(super) fn with_name<T>(
        self: &Arc<Self>,
        (operation, parent, name): (Operation, INodeNo, &OsStr),
        work: impl FnOnce(&Self, Entry) -> io::Result<T> + Send + 'static,
        done: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let entry = self.entry(parent, name);
        let fate = self.faults.decide(operation, 0, || self.inodes.name(parent).join(name));
        self.pass(fate, move |below, passed| work(below, passed.and(entry)?), done);
    }

    /// The same for a sync. `sync` gets whether it fails.
    pub(super) fn with_sync(
        self: &Arc<Self>,
        inode: INodeNo,
        sync: impl FnOnce(&Cache, &File, bool) -> io::Result<()> + Send + 'static,
        done: impl FnOnce(io::Result<()>) + Send + 'static,
    ) {
        let work = move |below: &Self, passed: io::Result<()>| {
            if passed.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::Interrupted) {
                return passed;
            }
            let file = below.inodes.file(inode);
            let synced = file.and_then(|file| sync(&below.cache, &file, passed.is_err()));
            passed.and(synced)
        };
        self.pass(self.faults.decide(Operation::Sync, 0, || self.inodes.name(inode)), work, done);
    }

    pub(super) fn entry(&self, parent: INodeNo, name: &OsStr) -> io::Result<Entry> {
        Entry::new(self.inodes.file(parent)?, name)
    }

    /// Leaves out the links that only wait for a power failure.
    pub(super) fn shown(&self, mut found: FileAttr) -> FileAttr {
        match self.cache.names().map_or(0, |names| names.hidden_links(found.ino.0)) {
            1.. if found.kind == FileType::Directory => found.nlink = 0,
            hidden => found.nlink = found.nlink.saturating_sub(hidden),
        }
        found
    }

    /// Creates an entry.
    pub(super) fn make(
        &self,
        entry: Entry,
        owner: Owner,
        mode: Option<u32>,
        make: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<FileAttr> {
        let path = entry.path();
        make(&path)?;
        lchown(&path, Some(owner.uid), Some(owner.gid))?;
        mode.map_or(Ok(()), |mode| fs::set_permissions(&path, Permissions::from_mode(mode)))?;
        let new = self.fresh(self.inodes.look_up(&path)?)?;
        self.cache.created(entry).map(|()| new)
    }

    /// A new file may have the inode of a former one.
    pub(super) fn fresh(&self, new: FileAttr) -> io::Result<FileAttr> {
        self.cache.truncated(&*self.inodes.file(new.ino)?, 0).map(|()| new)
    }

    /// An operation that has to wait does so in a thread of its own, and stops no other.
    fn pass<T>(
        self: &Arc<Self>,
        fate: Fate,
        work: impl FnOnce(&Self, io::Result<()>) -> io::Result<T> + Send + 'static,
        done: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let (below, is_delayed) = (Arc::clone(self), fate.is_delayed());
        let job = move || {
            let result = work(&below, below.faults.wait(&fate).and(below.cache.catch_up()));
            let result = result.inspect_err(|error| below.faults.count_error(error));
            below.faults.wait_after(&fate);
            done(result);
        };
        if !is_delayed {
            return job();
        }
        // If no thread can be started, the job is still in the channel.
        let (send, here) = bounded(1);
        let (_, there) = (send.send(job), here.clone());
        if thread::Builder::new().spawn(move || run(&there)).is_err() {
            run(&here);
        }
    }
}

fn run(jobs: &Receiver<impl FnOnce()>) {
    jobs.try_iter().for_each(|job| job());
}
