//! A FUSE file system that passes each operation on to the one that it is mounted over. The kernel
//! checks permissions, and keeps locks and mapped pages.

use super::inodes::attributes;
use super::names::Entry;
use super::passthrough::{Backend, aside};
use super::reads_writes::Call;
use super::{caller, nameless, path_of};
use crate::lock;
use fuser::{
    FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr,
    Request, SecurityContext, SetAttr, TimeOrNow, WriteFlags,
};
use nix::errno::Errno;
use nix::libc::{S_ISGID, UTIME_NOW, UTIME_OMIT};
use raftq_common::host_fault::{FileSystem, Operation};
use raftq_kernel::fuse_cache::is_loader;
use rustix::fs::{AtFlags, CWD, FallocateFlags, Mode, Timespec, Timestamps, XattrFlags};
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs as unix;
use std::os::unix::fs::{DirEntryExt, MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

/// How long the kernel keeps names and sizes. Damage changes them behind its back.
const TTL: Duration = Duration::from_millis(100);

type Listing = Vec<(u64, FileType, OsString)>;

pub(super) struct Layer {
    below: Arc<Backend>,
    /// The entries of open directories. They keep their places while a program removes some.
    listings: Mutex<HashMap<u64, Listing>>,
    kind: FileSystem,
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

/// Returns the handle of a new descriptor. By default, FUSE empties the page cache at each `open`.
fn open(below: &Backend, inode: INodeNo, thread: u32) -> (FileHandle, FopenFlags) {
    let keeps = below.inodes.known(inode, |it| it.open(thread));
    let flags = if keeps { FopenFlags::FOPEN_KEEP_CACHE } else { FopenFlags::empty() };
    (FileHandle(below.new_handle()), flags)
}

/// As `utimensat` takes it.
fn timespec(time: Option<TimeOrNow>) -> io::Result<Timespec> {
    let of = |it: Duration| Timespec::try_from(it).map_err(io::Error::other);
    match time {
        None => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT }),
        Some(TimeOrNow::Now) => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_NOW }),
        Some(TimeOrNow::SpecificTime(time)) => {
            time.duration_since(UNIX_EPOCH).map_or_else(|it| of(it.duration()).map(|it| -it), of)
        }
    }
}

/// As `mknodat` takes it.
fn node_type(kind: FileType) -> rustix::fs::FileType {
    use rustix::fs::FileType as Type;
    match kind {
        FileType::NamedPipe => Type::Fifo,
        FileType::CharDevice => Type::CharacterDevice,
        FileType::BlockDevice => Type::BlockDevice,
        FileType::Directory => Type::Directory,
        FileType::RegularFile => Type::RegularFile,
        FileType::Symlink => Type::Symlink,
        FileType::Socket => Type::Socket,
    }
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
    pub(super) fn new(below: Arc<Backend>, kind: FileSystem) -> Self {
        Self { below, listings: Mutex::default(), kind }
    }

    /// What responds when a file was created and opened.
    fn created(
        &self,
        by: &Request,
        ttl: Duration,
        reply: ReplyCreate,
    ) -> impl FnOnce(io::Result<FileAttr>) + use<> {
        let (below, thread) = (Arc::clone(&self.below), by.pid());
        move |new| {
            reply!(reply, new, new => {
                let (handle, flags) = open(&below, new.ino, thread);
                reply.created(&ttl, &new, Generation(0), handle, flags);
            });
        }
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
        // Otherwise a short direct write fails with EIO, and the parts of a long one are reordered.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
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
        let found = self.below.inodes.file(inode).and_then(|file| attributes(&file.metadata()?));
        reply!(reply, found, found => reply.attr(&TTL, &self.below.shown(found)));
    }

    fn setattr(
        &self,
        _: &Request,
        inode: INodeNo,
        SetAttr { mode, uid, gid, size, atime: accessed, mtime: modified, .. }: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let set = move |below: &Backend, file: &File| {
            let path = path_of(file);
            if uid.or(gid).is_some() {
                unix::chown(&path, uid, gid)?;
            }
            if let Some(mode) = mode {
                fs::set_permissions(&path, Permissions::from_mode(mode.bits().into()))?;
            }
            if let Some(size) = size {
                if size != file.metadata()?.len() {
                    below.inodes.known(inode, |it| it.resize(size));
                }
                below.cache.resize(file, size)?;
                below.inodes.known(inode, |it| it.was_emptied |= size == 0);
            }
            let (last_access, last_modification) = (timespec(accessed)?, timespec(modified)?);
            let times = Timestamps { last_access, last_modification };
            rustix::fs::utimensat(CWD, &path, &times, AtFlags::empty())?;
            attributes(&file.metadata()?).map(|it| below.shown(it))
        };
        let what = if size.is_some() { Operation::Truncate } else { Operation::Write };
        self.below.with_file(
            (what, inode),
            set,
            |it| reply!(reply, it, it => reply.attr(&TTL, &it)),
        );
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
        kind: FileType,
        mode: fuser::Mode,
        _: fuser::Mode,
        device: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let kind = node_type(kind);
        let make =
            move |path: &Path| Ok(rustix::fs::mknodat(CWD, path, kind, Mode::RUSR, device.into())?);
        self.make((parent, name), (owner, Some(mode.bits().into())), make, |it| entry(reply, it));
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
        _: fuser::Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let make = |path: &Path| fs::create_dir(path);
        self.make((parent, name), (owner, Some(mode.bits().into())), make, |it| entry(reply, it));
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let target = target.to_owned();
        let make = |path: &Path| unix::symlink(target, path);
        self.make((parent, name), (owner, None), make, |it| entry(reply, it));
    }

    fn create(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
        _: fuser::Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let make = |path: &Path| File::create_new(path).map(drop);
        self.make(
            (parent, name),
            (owner, Some(mode.bits().into())),
            make,
            self.created(by, TTL, reply),
        );
    }

    fn tmpfile(
        &self,
        by: &Request,
        parent: INodeNo,
        mode: fuser::Mode,
        _: fuser::Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let make = move |below: &Backend, directory: &File| {
            let file = nameless(&path_of(directory))?;
            let inherits = directory.metadata()?.mode() & S_ISGID != 0;
            unix::fchown(&file, Some(owner.uid), (!inherits).then_some(owner.gid))?;
            file.set_permissions(Permissions::from_mode(mode.bits().into()))?;
            // Some kernels take this link away themselves, and the others ask again.
            below.fresh(below.inodes.add(file)?).map(|new| FileAttr { nlink: 1, ..new })
        };
        self.below.with_file(
            (Operation::Write, parent),
            make,
            self.created(by, Duration::ZERO, reply),
        );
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
        let may_write = self.kind == FileSystem::Ext4Defaults;
        let rename = move |below: &Backend, to: Entry| {
            below.cache.rename(from?, to.clone(), flags)?;
            if may_write { below.await_writes(&to) } else { Ok(()) }
        };
        self.below
            .with_name((Operation::Rename, new_parent, new_name), rename, |it| reply!(reply, it));
    }

    fn open(&self, by: &Request, inode: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        if is_loader(by.pid()) {
            let flags = FopenFlags::FOPEN_KEEP_CACHE | FopenFlags::FOPEN_NOFLUSH;
            return reply.opened(FileHandle(self.below.new_handle()), flags);
        }
        self.below.finish_closes();
        let (below, (handle, flags)) =
            (Arc::clone(&self.below), open(&self.below, inode, by.pid()));
        reply!(reply, below.uncached_lost_pages(inode), pages => if pages.is_empty() {
            reply.opened(handle, flags);
        } else {
            aside(move || {
                below.load(inode, pages);
                reply.opened(handle, flags);
            });
        });
    }

    fn flush(&self, by: &Request, inode: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        if is_loader(by.pid()) {
            reply.ok();
        } else if self.kind == FileSystem::Ext4Defaults {
            reply!(reply, self.below.close(inode, by.pid()));
        } else {
            // The kernel does not ask again.
            reply.error(io::Error::from(Errno::ENOSYS).into());
        }
    }

    fn read(
        &self,
        by: &Request,
        inode: INodeNo,
        FileHandle(handle): FileHandle,
        at: u64,
        size: u32,
        OpenFlags(flags): OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let call = Call { inode, handle, thread: by.pid(), flags };
        self.below.read(call, (at, size as usize), |it| reply!(reply, it, it => reply.data(&it)));
    }

    fn write(
        &self,
        by: &Request,
        inode: INodeNo,
        FileHandle(handle): FileHandle,
        at: u64,
        bytes: &[u8],
        how: WriteFlags,
        OpenFlags(flags): OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let done =
            |written: io::Result<usize>| reply!(reply, written, len => reply.written(len as u32));
        if how.contains(WriteFlags::FUSE_WRITE_CACHE) {
            self.below.write_back(inode, (at, bytes.to_vec()), done);
        } else {
            let call = Call { inode, handle, thread: by.pid(), flags };
            self.below.write(call, (at, bytes.to_vec()), done);
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        at: u64,
        len: u64,
        mode: fuser::FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let mode = FallocateFlags::from_bits_retain(mode.bits().cast_unsigned());
        let allocate =
            move |below: &Backend, it: &File| below.cache.allocate(it, mode, at..at + len);
        self.below.with_file((Operation::Write, inode), allocate, |it| reply!(reply, it));
    }

    fn fsync(&self, by: &Request, inode: INodeNo, file: FileHandle, data: bool, reply: ReplyEmpty) {
        let call = Call { inode, handle: file.0, thread: by.pid(), flags: 0 };
        self.below.sync(call, data, |done| reply!(reply, done));
    }

    fn fsyncdir(&self, by: &Request, inode: INodeNo, file: FileHandle, _: bool, reply: ReplyEmpty) {
        self.fsync(by, inode, file, false, reply);
    }

    fn syncfs(&self, by: &Request, _: INodeNo, reply: ReplyEmpty) {
        // A `sync` of any program on this host comes here. Faults are for those of the node.
        if caller::has_mounted(by.pid(), self.below.device) {
            self.below.sync_all(|done| reply!(reply, done));
        } else {
            reply.ok();
        }
    }

    fn setxattr(
        &self,
        _: &Request,
        inode: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: fuser::XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let (name, value) = (name.to_owned(), value.to_vec());
        let flags = XattrFlags::from_bits_retain(flags.bits().cast_unsigned());
        let set = move |_: &Backend, it: &File| {
            Ok(rustix::fs::setxattr(path_of(it), name, &value, flags)?)
        };
        self.below.with_file((Operation::Write, inode), set, |it| reply!(reply, it));
    }

    fn removexattr(&self, _: &Request, inode: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.to_owned();
        let remove = move |_: &Backend, it: &File| Ok(rustix::fs::removexattr(path_of(it), name)?);
        self.below.with_file((Operation::Write, inode), remove, |it| reply!(reply, it));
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
        reply.opened(FileHandle(self.below.new_handle()), FopenFlags::empty());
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
