//! Events of files, through `fanotify(7)`.
//!
//! ```text
//! descriptors  events that come with the open file; any file system has them
//! handles      events that come with a directory and a name; only these show changes of names
//! ```

pub mod descriptors;
pub mod handles;

use nix::errno::Errno;
use nix::sys::fanotify::{EventFFlags, Fanotify, InitFlags};
use std::io;

fn group(flags: InitFlags) -> io::Result<Fanotify> {
    let always = InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK | InitFlags::FAN_UNLIMITED_MARKS;
    let files = EventFFlags::O_RDONLY | EventFFlags::O_NONBLOCK | EventFFlags::O_CLOEXEC;
    Fanotify::init(flags | always, files).map_err(|e| match e {
        Errno::EMFILE => io::Error::other("the sysctl `fs.fanotify.max_user_groups` is too low"),
        Errno::EPERM => io::Error::other("fanotify needs root"),
        _ => io::Error::other(format!("fanotify: {e}")),
    })
}
