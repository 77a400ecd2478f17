//! A FUSE file system that passes each operation on to the one that it is mounted over. The kernel
//! checks permissions, and keeps locks and mapped pages.

use super::cache::Cache;
use super::faults::Faults;
use super::files::identity;
use super::inodes::{Inodes, attributes};
use super::names::Entry;
use super::passthrough::{Backend, CHANGE};
use super::{nameless, path_of};
use crate::lock;
use fuser::{
    BsdFileFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    InitFlags, KernelConfig, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate,
    ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite,
    ReplyXattr, Request, TimeOrNow, WriteFlags,
};
use nix::libc::O_DIRECT;
use raftq_common::host_fault::Operation;
use rustix::fs::{AtFlags, CWD, FallocateFlags, Mode, XattrFlags};
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileTimes, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs as unix;
use std::os::unix::fs::{DirEntryExt, FileExt, PermissionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// How long the kernel keeps names and sizes. Damage changes them behind its back.
const TTL: Duration = Duration::from_millis(100);

type Listing = Vec<(u64, FileType, OsString)>;

pub(super) struct Layer {
    below: Arc<Backend>,
    /// The entries of open directories. They keep their places while a program removes some.
    listings: Mutex<HashMap<u64, Listing>>,
    opened: AtomicU64,
}

/// Sends the error of a result, or the response for its value.
macro_rules! reply {
    ($reply:ident, $result:expr) => {
        reply!($reply, $result, () => $reply.ok())
    };
    ($reply:ident, $result:expr, $value:pat => $answer:expr) => {{
        let result: io::Result<_> = $result;
        match result {
            Ok($value) => $answer,
            Err(e) => $reply.error(e.into()),
        }
    }};
}

fn entry(reply: ReplyEntry, found: io::Result<FileAttr>) {
    reply!(reply, found, found => reply.entry(&TTL, &found, Generation(0)));
}

fn created(reply: ReplyCreate, new: io::Result<FileAttr>) {
    let (handle, flags) = (FileHandle(0), FopenFlags::empty());
    reply!(reply, new, new => reply.created(&TTL, &new, Generation(0), handle, flags));
}

/// Sends what `read` puts into a buffer of this size. With 0, the kernel asks for the size.
fn xattr(reply: ReplyXattr, size: u32, read: impl FnOnce(&mut [u8]) -> io::Result<usize>) {
    let mut bytes = vec![0; size as usize];
    reply!(reply, read(&mut bytes), len => match size {
        0 => reply.size(len as u32),
        _ => reply.data(&bytes[..len]),
    });
}

impl Layer {
    pub(super) fn new(root: File, cache: Arc<Cache>, faults: Arc<Faults>) -> Self {
        let below = Arc::new(Backend { inodes: Inodes::new(root), cache, faults });
        Self { below, listings: Mutex::default(), opened: AtomicU64::new(0) }
    }

    fn remove(&self, parent: INodeNo, name: &OsStr, is_directory: bool, reply: ReplyEmpty) {
        let remove = move |below: &Backend, at| below.cache.remove(at, is_directory);
        self.below.with_name((Operation::Remove, parent, name), remove, |it| reply!(reply, it));
    }

    /// Creates an entry with this owner and mode.
    fn make(
        &self,
        (parent, name): (INodeNo, &OsStr),
        (owner, mode): (Owner, Option<u32>),
        make: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
        done: impl FnOnce(io::Result<FileAttr>) + Send + 'static,
    ) {
        let make = move |below: &Backend, at| below.make(at, owner, mode, make);
        self.below.with_name((Operation::Create, parent, name), make, done);
    }

    fn sync(&self, inode: INodeNo, only_data: bool, reply: ReplyEmpty) {
        let sync = move |cache: &Cache, file: &File, fails| cache.sync(file, only_data, fails);
        self.below.with_sync(inode, sync, |done| reply!(reply, done));
    }

    fn list(&self, inode: INodeNo) -> io::Result<Listing> {
        let mut all =
            Vec::from([".", ".."].map(|dots| (inode.0, FileType::Directory, dots.into())));
        for entry in fs::read_dir(self.below.inodes.path(inode)?)? {
            let entry = entry?;
            let kind = FileType::from_std(entry.file_type()?).unwrap_or(FileType::RegularFile);
            all.push((entry.ino(), kind, entry.file_name()));
        }
        Ok(all)
    }
}

impl Filesystem for Layer {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Otherwise the kernel asks for an extended attribute before each write, as old ones do.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        // Otherwise reads queue behind mapped pages that wait to be written.
        let _ = config.set_max_background(u16::MAX);
        let _ = config.set_congestion_threshold(u16::MAX);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let inodes = &self.below.inodes;
        let found = inodes.path(parent).and_then(|path| inodes.look_up(&path.join(name)));
        entry(reply, found.map(|found| self.below.shown(found)));
    }

    fn forget(&self, _: &Request, inode: INodeNo, lookups: u64) {
        self.below.inodes.forget(inode, lookups);
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let found = self.below.inodes.file(inode).and_then(|file| attributes(&file));
        reply!(reply, found, found => reply.attr(&TTL, &self.below.shown(found)));
    }

    fn setattr(
        &self,
        _: &Request,
        inode: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        accessed: Option<TimeOrNow>,
        modified: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        _: bool,
        reply: ReplyAttr,
    ) {
        #[expect(clippy::disallowed_methods, reason = "files have the time of day")]
        let time = |time| match time {
            TimeOrNow::SpecificTime(time) => time,
            TimeOrNow::Now => SystemTime::now(),
        };
        let set = move |below: &Backend, file: &File| {
            let path = path_of(file);
            if uid.or(gid).is_some() {
                unix::chown(&path, uid, gid)?;
            }
            mode.map_or(Ok(()), |mode| fs::set_permissions(&path, Permissions::from_mode(mode)))?;
            if let Some(size) = size {
                file.set_len(size)?;
                below.cache.truncated(file, size)?;
            }
            accessed
                .map_or(Ok(()), |at| file.set_times(FileTimes::new().set_accessed(time(at))))?;
            modified.map_or(Ok(()), |at| file.set_modified(time(at)))?;
            attributes(file).map(|it| below.shown(it))
        };
        let what = if size.is_some() { (Operation::Truncate, 0) } else { CHANGE };
        self.below.with_file(what, inode, set, |it| reply!(reply, it, it => reply.attr(&TTL, &it)));
    }

    fn readlink(&self, _: &Request, inode: INodeNo, reply: ReplyData) {
        let link = self.below.inodes.file(inode);
        let read = link.and_then(|link| Ok(nix::fcntl::readlinkat(&link, "")?));
        reply!(reply, read, target => reply.data(target.as_bytes()));
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        device: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let kind = rustix::fs::FileType::from_raw_mode(mode);
        let make =
            move |path: &Path| Ok(rustix::fs::mknodat(CWD, path, kind, Mode::RUSR, device.into())?);
        self.make((parent, name), (owner, Some(mode)), make, |it| entry(reply, it));
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let make = |path: &Path| fs::create_dir(path);
        self.make((parent, name), (owner, Some(mode)), make, |it| entry(reply, it));
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let target = target.to_owned();
        let make = |path: &Path| unix::symlink(target, path);
        self.make((parent, name), (owner, None), make, |it| entry(reply, it));
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        _: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let make = |path: &Path| File::create_new(path).map(drop);
        self.make((parent, name), (owner, Some(mode)), make, |it| created(reply, it));
    }

    fn tmpfile(
        &self,
        _: &Request,
        parent: INodeNo,
        mode: u32,
        _: u32,
        _: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let make = move |below: &Backend, directory: &File| {
            let file = nameless(&path_of(directory))?;
            unix::fchown(&file, Some(owner.uid), Some(owner.gid))?;
            file.set_permissions(Permissions::from_mode(mode))?;
            // The kernel takes this link away itself.
            below.fresh(below.inodes.add(file)?).map(|new| FileAttr { nlink: 1, ..new })
        };
        self.below.with_file(CHANGE, parent, make, |it| created(reply, it));
    }

    fn link(&self, _: &Request, inode: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let link = move |below: &Backend, to: Entry| {
            let from = below.inodes.path(inode)?;
            rustix::fs::linkat(CWD, from, CWD, to.path(), AtFlags::SYMLINK_FOLLOW)?;
            let found = below.inodes.look_up(&to.path())?;
            below.cache.created(to).map(|()| below.shown(found))
        };
        self.below.with_name((Operation::Create, parent, name), link, |it| entry(reply, it));
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(parent, name, false, reply);
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(parent, name, true, reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let flags = rustix::fs::RenameFlags::from_bits_retain(flags.bits());
        let from = self.below.entry(parent, name);
        let rename = move |below: &Backend, to| below.cache.rename(from?, to, flags);
        self.below
            .with_name((Operation::Rename, new_parent, new_name), rename, |it| reply!(reply, it));
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        at: u64,
        size: u32,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let read = move |below: &Backend, file: &File| {
            let mut bytes = vec![0; size as usize];
            let len = file.read_at(&mut bytes, at)?;
            bytes.truncate(len);
            if flags.0 & O_DIRECT != 0 {
                lock(&below.cache.unsynced).show_disk(identity(file)?, at, &mut bytes);
            }
            Ok(bytes)
        };
        self.below.with_file((Operation::Read, size as usize), inode, read, |read| {
            reply!(reply, read, bytes => reply.data(&bytes));
        });
    }

    fn write(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        at: u64,
        bytes: &[u8],
        flags: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let is_write_back = flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        self.below.write((inode, at, bytes.to_vec()), is_write_back, |written| {
            reply!(reply, written, len => reply.written(len as u32));
        });
    }

    fn fallocate(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        at: u64,
        len: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let mode = FallocateFlags::from_bits_retain(mode.cast_unsigned());
        let allocate = move |_: &Backend, it: &File| Ok(rustix::fs::fallocate(it, mode, at, len)?);
        self.below.with_file(CHANGE, inode, allocate, |it| reply!(reply, it));
    }

    fn fsync(&self, _: &Request, inode: INodeNo, _: FileHandle, data: bool, reply: ReplyEmpty) {
        self.sync(inode, data, reply);
    }

    fn fsyncdir(&self, _: &Request, inode: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.sync(inode, false, reply);
    }

    fn syncfs(&self, by: &Request, inode: INodeNo, reply: ReplyEmpty) {
        // A `sync` of any program on this host comes here. Faults are for those of the node.
        let mounts = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
        if mounts(by.pid()) != mounts(std::process::id()) {
            return reply.ok();
        }
        // The kernel has begun to write the marker, but this sync may yet fail.
        let skipped = self.below.cache.skip_marker();
        let sync = |cache: &Cache, _: &File, fails| skipped.and(cache.sync_all(fails));
        self.below.with_sync(inode, sync, |done| reply!(reply, done));
    }

    fn setxattr(
        &self,
        _: &Request,
        inode: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        let (name, value) = (name.to_owned(), value.to_vec());
        let flags = XattrFlags::from_bits_retain(flags.cast_unsigned());
        let set = move |_: &Backend, it: &File| {
            Ok(rustix::fs::setxattr(path_of(it), name, &value, flags)?)
        };
        self.below.with_file(CHANGE, inode, set, |it| reply!(reply, it));
    }

    fn removexattr(&self, _: &Request, inode: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.to_owned();
        let remove = move |_: &Backend, it: &File| Ok(rustix::fs::removexattr(path_of(it), name)?);
        self.below.with_file(CHANGE, inode, remove, |it| reply!(reply, it));
    }

    fn getxattr(&self, _: &Request, inode: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let path = self.below.inodes.path(inode);
        xattr(reply, size, |bytes| Ok(rustix::fs::getxattr(path?, name, bytes)?));
    }

    fn listxattr(&self, _: &Request, inode: INodeNo, size: u32, reply: ReplyXattr) {
        let path = self.below.inodes.path(inode);
        xattr(reply, size, |bytes| Ok(rustix::fs::listxattr(path?, bytes)?));
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(FileHandle(self.opened.fetch_add(1, Ordering::Relaxed)), FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        from: u64,
        mut reply: ReplyDirectory,
    ) {
        let mut listings = lock(&self.listings);
        let all = listings.entry(handle.0).or_default();
        let listed = if from == 0 { self.list(inode).map(|new| *all = new) } else { Ok(()) };
        for (next, (inode, kind, name)) in (from + 1..).zip(all.iter().skip(from as usize)) {
            if reply.add(INodeNo(*inode), next, *kind, name) {
                break;
            }
        }
        reply!(reply, listed);
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        lock(&self.listings).remove(&handle.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, inode: INodeNo, reply: ReplyStatfs) {
        let read = self.below.inodes.file(inode).and_then(|file| Ok(rustix::fs::fstatvfs(file)?));
        reply!(reply, read, it => {
            let [block, name, part] = [it.f_bsize, it.f_namemax, it.f_frsize].map(|n| n as u32);
            let (all, free, available) = (it.f_blocks, it.f_bfree, it.f_bavail);
            reply.statfs(all, free, available, it.f_files, it.f_ffree, block, name, part);
        });
    }
}
