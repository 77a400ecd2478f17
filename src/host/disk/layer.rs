//! A FUSE file system that passes each operation on to the one that it is mounted over. The kernel
//! checks permissions, and keeps locks and mapped pages.

use super::faults::Faults;
use super::inodes::{Inodes, attributes};
use crate::lock;
use fuser::{
    BackgroundSession, BsdFileFlags, Config, FileAttr, FileHandle, FileType, Filesystem,
    FopenFlags, Generation, INodeNo, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs,
    ReplyWrite, Request, Session, SessionACL, TimeOrNow, WriteFlags,
};
use nix::mount::MsFlags;
use raftq_common::host_fault::Operation;
use rustix::fs::{AtFlags, CWD, FallocateFlags, Mode};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileTimes, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{self as unix, DirEntryExt, FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// How long the kernel keeps names and sizes. Damage changes them behind its back.
const TTL: Duration = Duration::from_millis(100);

/// How many operations are carried out, or wait, at a time.
const THREADS: usize = 8;

type Listing = Vec<(u64, FileType, OsString)>;

struct Layer {
    inodes: Inodes,
    faults: Arc<Faults>,
    /// The entries of open folders. They keep their places while a program removes some.
    listings: Mutex<HashMap<u64, Listing>>,
    opened: AtomicU64,
}

/// Mounts the layer over a folder.
pub(super) fn mount(folder: &Path, faults: Arc<Faults>) -> io::Result<BackgroundSession> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    let inodes = Inodes::new(File::open(folder)?);
    let layer = Layer { inodes, faults, listings: Mutex::default(), opened: AtomicU64::new(0) };
    let device = File::options().read(true).write(true).open("/dev/fuse")?;
    let options = format!(
        "fd={},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions",
        device.as_raw_fd()
    );
    nix::mount::mount(Some("raftq"), folder, Some("fuse"), MsFlags::MS_NOATIME, Some(&*options))?;
    // fuser gives each thread a buffer of 16 MiB, of which little is used.
    raftq_kernel::heap::map_large_buffers();
    let mut config = Config::default();
    config.n_threads = Some(THREADS);
    Session::from_fd(layer, device.into(), SessionACL::All, config)?.spawn()
}

/// Sends the error of a result, or the answer for its value.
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

impl Layer {
    /// The file for an operation, once that has passed the faults.
    fn file(&self, operation: Operation, inode: INodeNo, bytes: usize) -> io::Result<Arc<File>> {
        self.faults.pass(operation, bytes, || self.inodes.name(inode))?;
        self.inodes.file(inode)
    }

    /// The path of an entry that is to be changed, once that has passed the faults.
    fn changed(&self, parent: INodeNo, name: &OsStr) -> io::Result<PathBuf> {
        self.faults.pass(Operation::Write, 0, || self.inodes.name(parent).join(name))?;
        Ok(self.inodes.path(parent)?.join(name))
    }

    /// Creates an entry that belongs to the caller.
    fn make(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Option<u32>,
        make: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<FileAttr> {
        let path = self.changed(parent, name)?;
        make(&path)?;
        unix::lchown(&path, by.uid(), by.gid())?;
        mode.map_or(Ok(()), |mode| fs::set_permissions(&path, Permissions::from_mode(mode)))?;
        self.inodes
            .look_up(parent, name)
            .inspect(|made| self.faults.unsynced().truncate(made.ino.0, 0))
    }

    fn sync(&self, inode: INodeNo, only_data: bool) -> io::Result<()> {
        let file = self.file(Operation::Sync, inode, 0);
        if !file.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::Interrupted) {
            self.faults.unsynced().sync(inode.0, file.is_err());
        }
        if only_data { file?.sync_data() } else { file?.sync_all() }
    }

    fn list(&self, inode: INodeNo) -> io::Result<Listing> {
        let mut all =
            Vec::from([".", ".."].map(|dots| (inode.0, FileType::Directory, dots.into())));
        for entry in fs::read_dir(self.inodes.path(inode)?)? {
            let entry = entry?;
            let kind = FileType::from_std(entry.file_type()?).unwrap_or(FileType::RegularFile);
            all.push((entry.ino(), kind, entry.file_name()));
        }
        Ok(all)
    }
}

impl Filesystem for Layer {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.inodes.look_up(parent, name));
    }

    fn forget(&self, _: &Request, inode: INodeNo, lookups: u64) {
        self.inodes.forget(inode, lookups);
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let found = self.inodes.file(inode).and_then(|file| attributes(&file));
        reply!(reply, found, found => reply.attr(&TTL, &found));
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
        let set = self.file(Operation::Write, inode, 0).and_then(|file| {
            let path = self.inodes.path(inode)?;
            if uid.or(gid).is_some() {
                unix::chown(&path, uid, gid)?;
            }
            mode.map_or(Ok(()), |mode| fs::set_permissions(&path, Permissions::from_mode(mode)))?;
            if let Some(size) = size {
                file.set_len(size)?;
                self.faults.unsynced().truncate(inode.0, size);
            }
            accessed
                .map_or(Ok(()), |at| file.set_times(FileTimes::new().set_accessed(time(at))))?;
            modified.map_or(Ok(()), |at| file.set_modified(time(at)))?;
            attributes(&file)
        });
        reply!(reply, set, set => reply.attr(&TTL, &set));
    }

    fn readlink(&self, _: &Request, inode: INodeNo, reply: ReplyData) {
        let read = self.inodes.file(inode).and_then(|link| Ok(nix::fcntl::readlinkat(&link, "")?));
        reply!(reply, read, target => reply.data(target.as_bytes()));
    }

    fn mknod(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        device: u32,
        _: Owner,
        reply: ReplyEntry,
    ) {
        let kind = rustix::fs::FileType::from_raw_mode(mode);
        let make =
            |path: &Path| Ok(rustix::fs::mknodat(CWD, path, kind, Mode::RUSR, device.into())?);
        entry(reply, self.make(by, parent, name, Some(mode), make));
    }

    fn mkdir(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        _: Owner,
        reply: ReplyEntry,
    ) {
        entry(reply, self.make(by, parent, name, Some(mode), |path| fs::create_dir(path)));
    }

    fn symlink(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        _: Owner,
        reply: ReplyEntry,
    ) {
        entry(reply, self.make(by, parent, name, None, |path| unix::symlink(target, path)));
    }

    fn create(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        _: i32,
        _: bool,
        _: Owner,
        reply: ReplyCreate,
    ) {
        let new = self.make(by, parent, name, Some(mode), |path| File::create_new(path).map(drop));
        let (handle, flags) = (FileHandle(0), FopenFlags::empty());
        reply!(reply, new, new => reply.created(&TTL, &new, Generation(0), handle, flags));
    }

    fn link(&self, _: &Request, inode: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let linked = self.changed(parent, name).and_then(|path| {
            rustix::fs::linkat(CWD, self.inodes.path(inode)?, CWD, path, AtFlags::SYMLINK_FOLLOW)?;
            self.inodes.look_up(parent, name)
        });
        entry(reply, linked);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply!(reply, self.changed(parent, name).and_then(fs::remove_file));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply!(reply, self.changed(parent, name).and_then(fs::remove_dir));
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
        let renamed = self.changed(new_parent, new_name).and_then(|to| {
            Ok(rustix::fs::renameat_with(self.inodes.file(parent)?, name, CWD, to, flags)?)
        });
        reply!(reply, renamed);
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        at: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut bytes = vec![0; size as usize];
        let file = self.file(Operation::Read, inode, bytes.len());
        let read = file.and_then(|file| file.read_at(&mut bytes, at));
        reply!(reply, read, len => reply.data(&bytes[..len]));
    }

    fn write(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        at: u64,
        bytes: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let written = self.file(Operation::Write, inode, bytes.len()).and_then(|file| {
            let may_fail = self.faults.may_sync_fail();
            self.faults.unsynced().write(inode.0, &file, at, bytes.len(), may_fail)?;
            file.write_at(bytes, at)
        });
        reply!(reply, written, len => reply.written(len as u32));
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
        let file = self.file(Operation::Write, inode, 0);
        reply!(reply, file.and_then(|file| Ok(rustix::fs::fallocate(file, mode, at, len)?)));
    }

    fn fsync(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        only_data: bool,
        reply: ReplyEmpty,
    ) {
        reply!(reply, self.sync(inode, only_data));
    }

    fn fsyncdir(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        only_data: bool,
        reply: ReplyEmpty,
    ) {
        reply!(reply, self.sync(inode, only_data));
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
        let read = self.inodes.file(inode).and_then(|file| Ok(rustix::fs::fstatvfs(file)?));
        reply!(reply, read, it => {
            let [block, name, part] = [it.f_bsize, it.f_namemax, it.f_frsize].map(|n| n as u32);
            let (all, free, available) = (it.f_blocks, it.f_bfree, it.f_bavail);
            reply.statfs(all, free, available, it.f_files, it.f_ffree, block, name, part);
        });
    }
}
