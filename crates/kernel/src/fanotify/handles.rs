//! Reports the names that any process makes, removes or has opened for writing, each with the
//! handle of its directory. The kernel has such events for a whole file system or for a single
//! directory, but not for a mount.

#![expect(unsafe_code, reason = "no library wraps the calls for file handles")]

use libc::fanotify_event_metadata as Metadata;
use nix::NixPath;
use nix::errno::Errno;
use nix::sys::fanotify::{Fanotify, InitFlags, MarkFlags, MaskFlags};
use rustix::fs::{CWD, statvfs};
use std::ffi::{CStr, OsStr};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The most bytes of one read.
const READ_MAX: usize = 256 << 10;

/// The most reads at a time, since the host may add events as fast as they are read.
const READS_MAX: usize = 1024;

/// An event for each `write` would slow down all programs of the host.
const EVENTS: MaskFlags = MaskFlags::FAN_CREATE
    .union(MaskFlags::FAN_DELETE)
    .union(MaskFlags::FAN_MOVE)
    .union(MaskFlags::FAN_ATTRIB)
    .union(MaskFlags::FAN_CLOSE_WRITE)
    .union(MaskFlags::FAN_ONDIR);

/// The events of the file systems and directories that are watched.
pub struct NameEvents(Fanotify, MaskFlags);

/// The words of a `file_handle`: its length, its type and its bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Handle(Vec<u32>);

/// What a process has done to a name.
pub struct Event {
    /// What it has done. The kernel merges events of the same process and name.
    pub mask: MaskFlags,
    /// The process.
    pub pid: u32,
    /// The number that [`NameEvents::watch_file_system`] has returned.
    pub file_system: u64,
    /// The directory of the name.
    pub directory: Handle,
    /// `.` stands for the directory itself.
    pub name: PathBuf,
}

impl NameEvents {
    /// Needs Linux 5.9. Each opening of a file is an event, too, if it is `with_opens`.
    pub fn new(with_opens: bool) -> io::Result<Self> {
        let events = if with_opens { EVENTS | MaskFlags::FAN_OPEN } else { EVENTS };
        let names = InitFlags::from_bits_retain(libc::FAN_REPORT_DFID_NAME);
        super::group(names | InitFlags::FAN_UNLIMITED_QUEUE).map(|group| Self(group, events))
    }

    /// Watches the file system of this path, and returns its number.
    pub fn watch_file_system(&self, path: &Path) -> io::Result<u64> {
        let how = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_FILESYSTEM;
        self.0.mark(how, self.1, CWD, Some(path))?;
        Ok(statvfs(path)?.f_fsid)
    }

    /// Watches the entries of one directory. That works on more file systems: on an overlay from
    /// Linux 6.6 on, and on most others from 6.8 on. Use a group for only one of them.
    pub fn watch_directory(&self, path: &Path) -> io::Result<Handle> {
        const ONLY_TO_COMPARE: libc::c_int = 0x200;
        let how = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_ONLYDIR;
        let events = self.1 | MaskFlags::FAN_EVENT_ON_CHILD;
        self.0.mark(how | MarkFlags::FAN_MARK_DONT_FOLLOW, events, CWD, Some(path))?;
        let (room, mut mount) = (libc::MAX_HANDLE_SZ.cast_unsigned(), 0);
        let mut words = vec![0; 2 + room as usize / 4];
        words[0] = room;
        // SAFETY: the handle is aligned, and has as much room as its first word says.
        Errno::result(path.with_nix_path(|path| unsafe {
            let (path, handle) = (path.as_ptr(), words.as_mut_ptr().cast());
            libc::name_to_handle_at(libc::AT_FDCWD, path, handle, &raw mut mount, ONLY_TO_COMPARE)
        })?)?;
        words.truncate(2 + words[0].div_ceil(4) as usize);
        Ok(Handle(words))
    }

    /// Takes the events that wait.
    pub fn take(&self) -> io::Result<Vec<Event>> {
        let mut events = Vec::new();
        for _ in 0..READS_MAX {
            if rustix::io::ioctl_fionread(&self.0)? == 0 {
                return Ok(events);
            }
            let mut buffer = vec![0; READ_MAX];
            let length = nix::unistd::read(&self.0, &mut buffer)?;
            let mut rest = &buffer[..length];
            let records = std::iter::from_fn(|| rest.split_off(..word(rest, 0)? as usize));
            events.extend(records.filter_map(Event::parse));
            if length < READ_MAX / 2 {
                return Ok(events);
            }
        }
        Err(io::Error::other("this host changes files faster than raftq can follow"))
    }
}

impl Event {
    /// After the metadata come a header, the file system's two words, the handle and the name.
    fn parse(event: &[u8]) -> Option<Self> {
        let record = event.get(size_of::<Metadata>()..)?;
        let file_system = u64::from(word(record, 4)?) | u64::from(word(record, 8)?) << 32;
        let (handle, name) = record.get(12..)?.split_at_checked(8 + word(record, 12)? as usize)?;
        let mut handle = handle.to_vec();
        handle.resize(handle.len().next_multiple_of(4), 0);
        let mask = event.get(std::mem::offset_of!(Metadata, mask)..)?.first_chunk()?;
        let words = handle.as_chunks().0.iter().copied().map(u32::from_ne_bytes);
        Some(Self {
            mask: MaskFlags::from_bits_truncate(u64::from_ne_bytes(*mask)),
            pid: word(event, std::mem::offset_of!(Metadata, pid))?,
            file_system,
            directory: Handle(words.collect()),
            name: OsStr::from_bytes(CStr::from_bytes_until_nul(name).ok()?.to_bytes()).into(),
        })
    }
}

impl Handle {
    /// Opens it with `O_PATH`, through a mount of its file system.
    pub fn open(&self, mount: &File) -> nix::Result<File> {
        let (mut words, flags) = (self.0.clone(), libc::O_PATH | libc::O_CLOEXEC);
        // SAFETY: the handle is aligned, and as long as its first word says.
        let opened = Errno::result(unsafe {
            libc::open_by_handle_at(mount.as_raw_fd(), words.as_mut_ptr().cast(), flags)
        })?;
        // SAFETY: the descriptor is new.
        Ok(unsafe { File::from_raw_fd(opened) })
    }
}

fn word(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().copied().map(u32::from_ne_bytes)
}
