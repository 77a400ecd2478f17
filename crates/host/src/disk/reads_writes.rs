//! Reads and writes. The kernel keeps the page cache of the layer, but differs from ext4 in what it
//! passes on. This makes up for that.

use super::caller;
use super::faults::{Access, Fate};
use super::files::identity;
use super::passthrough::{Backend, Rest, aside};
use crate::lock;
use fuser::INodeNo;
use nix::libc::{O_DIRECT, O_DSYNC};
use raftq_common::host_fault::Operation;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// Who uses which descriptor.
#[derive(Clone, Copy)]
pub(super) struct Call {
    pub(super) inode: INodeNo,
    pub(super) handle: u64,
    /// 0 if it is not known.
    pub(super) thread: u32,
    /// Those of `open`.
    pub(super) flags: i32,
}

impl Backend {
    pub(super) fn read(
        self: &Arc<Self>,
        call: Call,
        (at, size): (u64, usize),
        done: impl FnOnce(io::Result<Vec<u8>>) + Send + 'static,
    ) {
        let (is_direct, inode) = (call.flags & O_DIRECT != 0, call.inode);
        let len = self.inodes.file(inode).and_then(|it| it.metadata()).map_or(0, |it| it.len());
        let range = at..len.clamp(at, at + size as u64);
        let missed = (!is_direct).then(|| self.inodes.known(inode, |it| it.read(&range)));
        let fate = if missed.as_ref().is_some_and(Vec::is_empty) {
            Fate::default()
        } else {
            self.decide(Access::of(Operation::Read, size), inode)
        };
        let read = move |below: &Self, passed: io::Result<()>| {
            let (file, mut bytes) = (passed.and(below.inodes.file(inode))?, vec![0; size]);
            lock(&below.cache.unsynced).evict(&file, &missed.unwrap_or_default())?;
            let len = file.read_at(&mut bytes, at)?;
            bytes.truncate(len);
            if is_direct {
                lock(&below.cache.unsynced).show_disk(identity(&file)?, at, &mut bytes);
            }
            Ok(bytes)
        };
        self.pass(fate, read, done);
    }

    /// A `write` of the node.
    pub(super) fn write(
        self: &Arc<Self>,
        call: Call,
        (at, bytes): (u64, Vec<u8>),
        done: impl FnOnce(io::Result<usize>) + Send + 'static,
    ) {
        let (range, below) = (at..at + bytes.len() as u64, Arc::clone(self));
        let write = move |below: &Self, passed: io::Result<()>| {
            let (part, file) =
                (at..at + bytes.len() as u64, passed.and(below.inodes.file(call.inode)));
            let len = file
                .and_then(|file| below.cache.write(&file, (at, bytes), below.refuses(call.inode)))
                .inspect_err(|_| below.inodes.known(call.inode, |it| it.fail_write(&part)))?;
            below.inodes.known(call.inode, |it| {
                it.write(&(at..at + len as u64), call.flags & O_DIRECT != 0);
                if call.flags & O_DSYNC != 0 && call.thread != 0 {
                    it.expect_sync((call.handle, call.thread), at..at + len as u64);
                }
            });
            Ok(len)
        };
        if self.faults.disturb_writes() {
            aside(move || below.pass(below.fate_of_write(call, range), write, done));
        } else {
            let access = Access::of(Operation::Write, (range.end - at) as usize);
            self.pass(self.decide(access, call.inode), write, done);
        }
    }

    /// A fault meets a system call once, in however many parts it comes.
    fn fate_of_write(&self, call: Call, part: Range<u64>) -> Fate {
        let rest = lock(&self.rests).remove(&call.thread);
        let rest = rest.filter(|it| it.inode == call.inode && it.range.start == part.start);
        let Rest { range, mut fate, inode } = rest.unwrap_or_else(|| {
            let length = caller::length_of_write(call.thread).unwrap_or(0);
            let range = part.start..part.end.max(part.start.saturating_add(length));
            let mut access = Access::of(Operation::Write, (range.end - range.start) as usize);
            // FUSE has put the bytes into the cache already, where a mapping would show them.
            if self.faults.may_fail_writes() && self.is_mapped(call) {
                access.fails_as = Vec::new();
                self.inodes.known(call.inode, |it| it.has_mapped_changes = true);
            }
            Rest { inode: call.inode, range, fate: self.decide(access, call.inode) }
        });
        if part.end < range.end && !fate.fails {
            let rest = Rest { inode, range: part.end..range.end, fate: fate.split_off_end() };
            lock(&self.rests).insert(call.thread, rest);
        }
        fate
    }

    /// Whether a write to this file passes only because its error has to wait for the next sync.
    fn refuses(&self, inode: INodeNo) -> bool {
        self.faults.may_fail_writes() && self.inodes.known(inode, |it| it.has_mapped_changes)
    }

    fn is_mapped(&self, call: Call) -> bool {
        let openers = self.inodes.known(call.inode, |it| it.openers.clone());
        let mut threads = std::iter::once(call.thread).chain(openers);
        call.flags & O_DIRECT == 0
            && threads.any(|thread| caller::has_mapped(thread, (self.device, call.inode.0)))
    }

    /// The kernel writes pages that the node has changed in memory. It does so far more often than
    /// for ext4, as for each `munmap`, so an error has to wait for the next sync.
    pub(super) fn write_back(
        self: &Arc<Self>,
        inode: INodeNo,
        (at, bytes): (u64, Vec<u8>),
        done: impl FnOnce(io::Result<usize>) + Send + 'static,
    ) {
        self.inodes.known(inode, |it| it.has_mapped_changes = true);
        let access = Access { fails_as: Vec::new(), ..Access::of(Operation::Write, bytes.len()) };
        let fate = Fate { is_write_back: true, ..self.decide(access, inode) };
        let write = move |below: &Self, passed: io::Result<()>| {
            let file = passed.and(below.inodes.file(inode))?;
            below.cache.make_room(&file, at, bytes.len())?;
            below.cache.write(&file, (at, bytes), below.refuses(inode))
        };
        self.pass(fate, write, done);
    }
}
