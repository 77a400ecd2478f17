//! Reads events with their files, one at a time. A longer read drops an event whose file cannot be
//! opened, and reports that only if it is the first.

#![expect(unsafe_code, reason = "the kernel hands over a descriptor as a number")]

use libc::fanotify_event_metadata as Metadata;
use nix::errno::Errno;
use nix::sys::fanotify::{Fanotify, InitFlags, MaskFlags};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};

/// What a process has done to a file.
pub struct Event {
    /// What it has done.
    pub mask: MaskFlags,
    /// The process.
    pub pid: u32,
    /// Open for reading.
    pub file: File,
}

/// Creates a group whose events [`take`] reads.
pub fn group() -> io::Result<Fanotify> {
    super::group(InitFlags::empty())
}

/// The events that wait now. Later ones stay, since they may come as fast as they are read.
pub fn take(group: &Fanotify) -> impl Iterator<Item = io::Result<Event>> {
    let waiting = rustix::io::ioctl_fionread(group).unwrap_or(0) / size_of::<Metadata>() as u64;
    (0..waiting).filter_map(|_| next(group).transpose())
}

fn next(group: &Fanotify) -> io::Result<Option<Event>> {
    let mut event =
        Metadata { event_len: 0, vers: 0, reserved: 0, metadata_len: 0, mask: 0, fd: -1, pid: 0 };
    // SAFETY: the buffer has this size, and any bytes are a valid event.
    match Errno::result(unsafe {
        libc::read(group.as_raw_fd(), (&raw mut event).cast(), size_of::<Metadata>())
    }) {
        // A socket cannot be opened.
        Err(Errno::EAGAIN | Errno::ENXIO) => Ok(None),
        Err(e) => Err(io::Error::other(format!("one of them cannot be opened: {e}"))),
        Ok(_) if event.fd < 0 => Err(io::Error::other("too many of them were used at once")),
        Ok(_) => Ok(Some(Event {
            mask: MaskFlags::from_bits_truncate(event.mask),
            pid: event.pid.cast_unsigned(),
            // SAFETY: the kernel has just opened the descriptor for this event.
            file: unsafe { File::from_raw_fd(event.fd) },
        })),
    }
}
