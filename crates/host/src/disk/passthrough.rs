//! The way of an operation from the layer to the file system below: through the faults, and past
//! the record of what is not synced.

use super::cache::Cache;
use super::faults::{Access, Fate, Faults};
use super::inodes::Inodes;
use super::names::Entry;
use crossbeam_channel::{Receiver, bounded};
use fuser::{FileAttr, FileType, INodeNo, Owner};
use nix::libc::S_ISGID;
use raftq_common::host_fault::Operation;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::{io, thread};

/// What an operation works on, in whichever thread.
pub(super) struct Backend {
    pub(super) inodes: Inodes,
    pub(super) cache: Cache,
    pub(super) faults: Arc<Faults>,
    /// The number of the device that the layer is mounted from.
    pub(super) device: u64,
    /// Where it is mounted.
    pub(super) mount: PathBuf,
    /// The next handle. Each `open` gets a higher one.
    pub(super) handles: AtomicU64,
    /// By their threads, the writes that are under way.
    pub(super) rests: Mutex<HashMap<u32, Rest>>,
    /// Whether pages were not written since the last `syncfs`.
    pub(super) has_unreported_error: AtomicBool,
    /// The files that were closed above, and not yet below.
    pub(super) closed: Mutex<Vec<Arc<File>>>,
}

/// What is still to come of a write that FUSE has split.
pub(super) struct Rest {
    pub(super) inode: INodeNo,
    pub(super) range: Range<u64>,
    pub(super) fate: Fate,
}

impl Backend {
    pub(super) fn new(
        root: File,
        cache: Cache,
        faults: Arc<Faults>,
        device: u64,
        mount: PathBuf,
    ) -> Self {
        let (inodes, (handles, rests, has_unreported_error, closed)) =
            (Inodes::new(root), Default::default());
        Self { inodes, cache, faults, device, mount, handles, rests, has_unreported_error, closed }
    }

    pub(super) fn new_handle(&self) -> u64 {
        self.handles.fetch_add(1, Ordering::SeqCst)
    }

    pub(super) fn decide(&self, access: Access, inode: INodeNo) -> Fate {
        self.faults.decide(access, || self.inodes.name(inode))
    }

    /// Calls `work` when an operation without data has passed the faults, and `done` when the node
    /// may have its result.
    pub(super) fn with_file<T>(
        self: &Arc<Self>,
        (operation, inode): (Operation, INodeNo),
        work: impl FnOnce(&Self, &File) -> io::Result<T> + Send + 'static,
        done: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        self.pass(
            self.decide(Access::of(operation, 0), inode),
            move |below, passed| work(below, &*passed.and(below.inodes.file(inode))?),
            done,
        );
    }

    /// The same for a change of an entry.
    pub(super) fn with_name<T>(
        self: &Arc<Self>,
        (operation, parent, name): (Operation, INodeNo, &OsStr),
        work: impl FnOnce(&Self, Entry) -> io::Result<T> + Send + 'static,
        done: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let (entry, path) = (self.entry(parent, name), || self.inodes.name(parent).join(name));
        let fate = self.faults.decide(Access::of(operation, 0), path);
        self.pass(fate, move |below, passed| work(below, passed.and(entry)?), done);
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
        // The file system below has applied the set-group-ID bit of the directory.
        let inherits = entry.directory.metadata()?.mode() & S_ISGID != 0;
        lchown(&path, Some(owner.uid), (!inherits).then_some(owner.gid))?;
        if let Some(mode) = mode {
            let inherited = if inherits && path.is_dir() { S_ISGID } else { 0 };
            fs::set_permissions(&path, Permissions::from_mode(mode | inherited))?;
        }
        let new = self.fresh(self.inodes.look_up(&path)?)?;
        self.cache.created(entry).map(|()| new)
    }

    /// A new file may have the inode of a former one.
    pub(super) fn fresh(&self, new: FileAttr) -> io::Result<FileAttr> {
        self.cache.renew(&*self.inodes.file(new.ino)?).map(|()| new)
    }

    /// An operation that has to wait does so in a thread of its own, and stops no other. A sync
    /// that fails waits for reads.
    pub(super) fn pass<T>(
        self: &Arc<Self>,
        fate: Fate,
        work: impl FnOnce(&Self, io::Result<()>) -> io::Result<T> + Send + 'static,
        done: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let (below, may_wait) = (Arc::clone(self), fate.is_delayed() || fate.fails);
        let job = move || {
            let result = work(&below, below.faults.wait(&fate).and(below.cache.catch_up()));
            let result = result.inspect_err(|error| below.faults.count_error(error));
            below.faults.wait_after(&fate);
            done(result);
        };
        if may_wait { aside(job) } else { job() }
    }
}

/// Does a job in a thread of its own.
pub(super) fn aside(job: impl FnOnce() + Send + 'static) {
    // If no thread can be started, the job is still in the channel.
    let (send, here) = bounded(1);
    let (_, there) = (send.send(job), here.clone());
    if thread::Builder::new().spawn(move || run(&there)).is_err() {
        run(&here);
    }
}

fn run(jobs: &Receiver<impl FnOnce()>) {
    jobs.try_iter().for_each(|job| job());
}
