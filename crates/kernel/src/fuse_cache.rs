//! Lets the server of a FUSE mount bring pages into the page cache of that mount.
//!
//! Each way to do so may wait for a request of the same mount, and not even SIGKILL ends such a
//! wait. It ends when `/dev/fuse` is closed, so the thread that waits must not have that open.
//! This rules out `FUSE_NOTIFY_STORE`: a thread without the server's descriptors reads the pages.

#![expect(unsafe_code, reason = "system calls that no library offers")]

use nix::errno::Errno;
use nix::sched::{CloneFlags, unshare};
use rustix::fs::{Advice, fadvise};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// `FILEID_INO64_GEN` of `linux/exportfs.h`.
const INO64_GEN: libc::c_int = 0x81;

/// `struct file_handle` of `open_by_handle_at(2)`, with the contents that FUSE gives to NFS.
#[repr(C)]
struct Handle {
    bytes: u32,
    kind: libc::c_int,
    inode_high: u32,
    inode_low: u32,
    generation: u32,
}

/// Reads the pages at these positions of a file of generation 0, which needs no name. After
/// `limit`, the error is `TimedOut`, and the reading goes on.
pub fn load(mount: PathBuf, inode: u64, pages: Vec<u64>, limit: Duration) -> io::Result<()> {
    let (done, result) = crossbeam_channel::bounded(1);
    std::thread::Builder::new().spawn(move || {
        let _ = match drop_descriptors().and_then(|()| open(&mount, inode)) {
            // Closing may wait for the caller's request, so it comes last.
            Ok(file) => done.send(read(&file, &pages)),
            Err(e) => done.send(Err(e)),
        };
    })?;
    result.recv_timeout(limit).unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Whether a request comes from this process, and so from [`load`].
#[must_use]
pub fn is_loader(thread: u32) -> bool {
    // SAFETY: the call takes only numbers, and the signal 0 is not sent.
    unsafe { libc::syscall(libc::SYS_tgkill, std::process::id(), thread, 0) == 0 }
}

/// Leaves a new thread, which has no value with a descriptor, only the standard streams.
fn drop_descriptors() -> io::Result<()> {
    // SAFETY: this closes only the thread's own copies.
    if unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_UNSHARE) } == 0
    {
        return Ok(());
    }
    // Linux 5.8 does not have that call.
    unshare(CloneFlags::CLONE_FILES)?;
    let all: Vec<_> = fs::read_dir("/proc/thread-self/fd")?.collect::<io::Result<_>>()?;
    let numbers: Vec<libc::c_int> =
        all.into_iter().filter_map(|it| it.file_name().to_str()?.parse().ok()).collect();
    for number in numbers.into_iter().filter(|it| *it > 2) {
        // SAFETY: as above. That of the listing is closed already, which is only an error.
        unsafe { libc::close(number) };
    }
    Ok(())
}

fn open(mount: &Path, inode: u64) -> io::Result<File> {
    let (mount, inode_high, inode_low) = (File::open(mount)?, (inode >> 32) as u32, inode as u32);
    let handle = Handle { bytes: 12, kind: INO64_GEN, inode_high, inode_low, generation: 0 };
    let flags = libc::O_RDONLY | libc::O_CLOEXEC;
    // SAFETY: the kernel reads the handle, which has as many bytes as it says.
    let opened = Errno::result(unsafe {
        libc::syscall(libc::SYS_open_by_handle_at, mount.as_raw_fd(), &raw const handle, flags)
    })?;
    // SAFETY: the descriptor is new.
    Ok(unsafe { File::from_raw_fd(opened as libc::c_int) })
}

fn read(file: &File, pages: &[u64]) -> io::Result<()> {
    // No other page may be read ahead.
    fadvise(file, 0, None, Advice::Random)?;
    pages.iter().try_for_each(|at| file.read_at(&mut [0], *at).map(drop))
}
