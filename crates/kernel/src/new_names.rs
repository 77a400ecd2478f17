//! Reports the names that any process makes on a file system, through `fanotify(7)`. The kernel has
//! no such events for a single mount.

#![expect(unsafe_code, reason = "no library wraps `open_by_handle_at`")]

use libc::fanotify_event_metadata as Event;
use nix::errno::Errno;
use nix::sys::fanotify::{EventFFlags, Fanotify, InitFlags, MarkFlags, MaskFlags};
use rustix::fs::{CWD, statvfs};
use std::ffi::{CStr, OsStr};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The most bytes of one read.
const READ_MAX: usize = 256 << 10;

/// The events of the file systems that are watched.
pub struct NewNames(Fanotify);

/// A file, link or directory was made or renamed.
pub struct NewName {
    /// The process that did it.
    pub pid: u32,
    /// The number that [`NewNames::watch`] has returned.
    pub file_system: u64,
    /// The `file_handle` of the directory.
    directory: Vec<u32>,
    name: PathBuf,
}

impl NewNames {
    /// Needs Linux 5.9.
    pub fn new() -> io::Result<Self> {
        let flags = InitFlags::FAN_CLOEXEC
            | InitFlags::FAN_NONBLOCK
            | InitFlags::FAN_UNLIMITED_QUEUE
            | InitFlags::from_bits_retain(libc::FAN_REPORT_DFID_NAME);
        Ok(Self(Fanotify::init(flags, EventFFlags::O_RDONLY)?))
    }

    /// Watches the file system of this path, and returns its number.
    pub fn watch(&self, path: &Path) -> io::Result<u64> {
        let how = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_FILESYSTEM;
        let events = MaskFlags::FAN_CREATE | MaskFlags::FAN_MOVED_TO | MaskFlags::FAN_ONDIR;
        self.0.mark(how, events, CWD, Some(path))?;
        Ok(statvfs(path)?.f_fsid)
    }

    /// Takes the next events, if there are any.
    #[must_use]
    pub fn take(&self) -> Vec<NewName> {
        if rustix::io::ioctl_fionread(&self.0) == Ok(0) {
            return Vec::new();
        }
        let mut buffer = vec![0; READ_MAX];
        let length = nix::unistd::read(&self.0, &mut buffer).unwrap_or(0);
        let mut rest = &buffer[..length];
        let events = std::iter::from_fn(|| rest.split_off(..word(rest, 0)? as usize));
        events.filter_map(NewName::parse).collect()
    }
}

impl NewName {
    /// After the metadata come a header, the file system's two words, the handle and the name.
    fn parse(event: &[u8]) -> Option<Self> {
        let record = event.get(size_of::<Event>()..)?;
        let file_system = u64::from(word(record, 4)?) | u64::from(word(record, 8)?) << 32;
        let (handle, name) = record.get(12..)?.split_at_checked(8 + word(record, 12)? as usize)?;
        let mut handle = handle.to_vec();
        handle.resize(handle.len().next_multiple_of(4), 0);
        Some(Self {
            pid: word(event, std::mem::offset_of!(Event, pid))?,
            file_system,
            directory: handle.as_chunks().0.iter().copied().map(u32::from_ne_bytes).collect(),
            name: OsStr::from_bytes(CStr::from_bytes_until_nul(name).ok()?.to_bytes()).into(),
        })
    }

    /// Its path through this mount of its file system. Fails if its directory is gone.
    pub fn path(mut self, mount: &Path) -> io::Result<PathBuf> {
        let (mount, flags) = (File::open(mount)?, libc::O_PATH | libc::O_CLOEXEC);
        // SAFETY: the handle is aligned, and as long as its first word says.
        let opened = Errno::result(unsafe {
            libc::open_by_handle_at(mount.as_raw_fd(), self.directory.as_mut_ptr().cast(), flags)
        })?;
        // SAFETY: the descriptor is new.
        let directory = unsafe { File::from_raw_fd(opened) };
        Ok(fs::read_link(format!("/proc/self/fd/{}", directory.as_raw_fd()))?.join(self.name))
    }
}

fn word(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().copied().map(u32::from_ne_bytes)
}
