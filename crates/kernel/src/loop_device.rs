//! Loop devices (`loop(4)`), and cutting a file system off from its device.

#![expect(unsafe_code, reason = "ioctls")]

use nix::errno::Errno;
use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

/// From `linux/loop.h`. The second needs Linux 5.8.
const LOOP_CTL_GET_FREE: libc::Ioctl = 0x4c82;
const LOOP_CONFIGURE: libc::Ioctl = 0x4c0a;
const LO_FLAGS_AUTOCLEAR: u32 = 4;

/// `EXT4_IOC_SHUTDOWN`, which is also `XFS_IOC_GOINGDOWN`, and its flag for writing nothing more.
const SHUTDOWN: libc::Ioctl = nix::request_code_read!('X', 125, 4);
const NOLOGFLUSH: u32 = 2;

/// `struct loop_config`, with the fields that are not zero.
#[repr(C, align(8))]
struct Config {
    fd: i32,
    before: [u32; 14],
    flags: u32,
    after: [u32; 60],
}

/// Puts a loop device over an image. The kernel removes it when it is neither open nor mounted.
pub fn attach(image: &File) -> io::Result<(File, PathBuf)> {
    let control = File::open("/dev/loop-control")?;
    let config = Config {
        fd: image.as_raw_fd(),
        before: [0; 14],
        flags: LO_FLAGS_AUTOCLEAR,
        after: [0; 60],
    };
    // Another program may take the same free device first.
    for _ in 0..1_000 {
        // SAFETY: this ioctl has no argument.
        let free = Errno::result(unsafe { libc::ioctl(control.as_raw_fd(), LOOP_CTL_GET_FREE) })?;
        let path = PathBuf::from(format!("/dev/loop{free}"));
        if !path.exists() {
            make_file(&path, free)?;
        }
        let device = File::options().read(true).write(true).open(&path)?;
        // SAFETY: the kernel reads a `loop_config`, whose size `Config` has.
        match Errno::result(unsafe {
            libc::ioctl(device.as_raw_fd(), LOOP_CONFIGURE, &raw const config)
        }) {
            Err(Errno::EBUSY) => {}
            done => return Ok(done.map(|_| (device, path))?),
        }
    }
    Err(Errno::EBUSY.into())
}

/// A container's `/dev` has files only for the devices that existed at its start.
fn make_file(path: &Path, index: i32) -> io::Result<()> {
    let numbers = std::fs::read_to_string(format!("/sys/block/loop{index}/dev"))?;
    let numbers = numbers.trim().split_once(':');
    let device = numbers.and_then(|it| Some(makedev(it.0.parse().ok()?, it.1.parse().ok()?)));
    let mode = Mode::RUSR | Mode::WUSR;
    match mknodat(CWD, path, FileType::BlockDevice, mode, device.ok_or(Errno::ENODEV)?) {
        Err(rustix::io::Errno::EXIST) => Ok(()),
        result => Ok(result?),
    }
}

/// Stops the ext4 or XFS of `root`, without writing its journal or its page cache. Refuses unless
/// that is on `device`: any other one would lose data that is not a node's.
pub fn shut_down(root: &File, device: &File) -> io::Result<()> {
    use std::os::unix::fs::MetadataExt as _;
    if root.metadata()?.dev() != device.metadata()?.rdev() {
        return Err(io::Error::other("the directory is not on the node's own disk"));
    }
    // SAFETY: the kernel reads one 32-bit number.
    Errno::result(unsafe { libc::ioctl(root.as_raw_fd(), SHUTDOWN, &NOLOGFLUSH) })?;
    Ok(())
}
