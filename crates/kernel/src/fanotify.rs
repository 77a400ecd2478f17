//! Reads the events of `fanotify(7)` one at a time. A longer read drops an event whose file cannot
//! be opened, and reports that only if it is the first.

#![expect(unsafe_code, reason = "the kernel hands over a descriptor as a number")]

use libc::fanotify_event_metadata as Event;
use nix::errno::Errno;
use nix::sys::fanotify::{Fanotify, MaskFlags};
use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd};

/// What has happened, and to which file. Without a file, the queue has overflowed. The group must
/// not report further information.
pub fn next_event(group: &Fanotify) -> nix::Result<(MaskFlags, Option<File>)> {
    let mut event =
        Event { event_len: 0, vers: 0, reserved: 0, metadata_len: 0, mask: 0, fd: -1, pid: 0 };
    // SAFETY: the buffer has this size, and any bytes are a valid event.
    Errno::result(unsafe {
        libc::read(group.as_raw_fd(), (&raw mut event).cast(), size_of::<Event>())
    })?;
    // SAFETY: the kernel has just opened the descriptor for this event.
    let file = (event.fd >= 0).then(|| unsafe { File::from_raw_fd(event.fd) });
    Ok((MaskFlags::from_bits_truncate(event.mask), file))
}
