//! Finds data that a node keeps outside its disk, where no power failure reaches it: a file that it
//! has changed, and reads or maps after a restart. A log file is only written.

use super::caller::has_mapped;
use super::path_of;
use crate::lock;
use crate::repeated::Repeated;
use nix::errno::Errno;
use nix::libc::{major, minor};
use nix::sys::fanotify::{EventFFlags, Fanotify, FanotifyEvent, InitFlags, MarkFlags, MaskFlags};
use raftq_common::clock::{now_ns, since_1970};
use raftq_common::process;
use rustix::fs::CWD;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The file systems that are watched. Others have no data, or may block.
const LOCAL: [&str; 10] =
    ["bcachefs", "btrfs", "ext2", "ext3", "ext4", "f2fs", "overlay", "tmpfs", "xfs", "zfs"];

/// The most changed files that are watched.
const FILES_MAX: usize = 256;

/// How often changes are collected. Until then, an event keeps the space of a removed file.
const STEP: Duration = Duration::from_millis(100);

/// By device and inode. Open files keep their numbers.
type Files = BTreeMap<(u64, u64), File>;

pub(super) enum Outside {
    /// Until the node's first restart. Later starts may write and read files of their own.
    Changing(Arc<Mutex<Changes>>, Repeated),
    /// What was changed, and the reads of that.
    Restarted(Files, Fanotify),
}

pub(super) struct Changes {
    events: Fanotify,
    began: SystemTime,
    files: Files,
    error: Option<io::Error>,
}

impl Outside {
    /// Watches for changes on the mounts of these processes, except on the device of their `disk`.
    pub(super) fn watch(processes: &[u32], disk: u64) -> io::Result<Self> {
        let (events, began) = (new_group()?, UNIX_EPOCH + (since_1970() + now_ns()).into());
        let how = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_MOUNT;
        // Changes of mapped memory have no event of their own.
        let mask = MaskFlags::FAN_MODIFY | MaskFlags::FAN_CLOSE_WRITE;
        for pid in processes {
            let mounts = process::read(*pid, "mountinfo").unwrap_or_default();
            for mount in local_mounts(&mounts, disk) {
                let path = PathBuf::from(format!("/proc/{pid}/root{mount}"));
                match events.mark(how, mask, CWD, Some(&path)) {
                    // The process has ended, or cannot reach that mount either.
                    Ok(()) | Err(Errno::ENOENT | Errno::ENOTDIR | Errno::EACCES | Errno::ESRCH) => {
                    }
                    Err(e) => return Err(e.into()),
                }
            }
        }
        let all = Arc::new(Mutex::new(Changes { events, began, files: Files::new(), error: None }));
        let shared = Arc::clone(&all);
        let collect = move || {
            let mut changes = lock(&shared);
            changes.error = changes.collect().err();
            changes.error.is_none().then_some(STEP)
        };
        let thread = Repeated::start(STEP, collect).map_err(io::Error::other)?;
        Ok(Self::Changing(all, thread))
    }

    /// The node is about to start again.
    pub(super) fn restart(self) -> io::Result<Self> {
        let Self::Changing(changes, thread) = self else { return Ok(self) };
        drop(thread);
        let (mut changes, reads) = (lock(&changes), new_group()?);
        changes.error.take().map_or_else(|| changes.collect(), Err)?;
        for file in changes.files.values() {
            reads.mark(MarkFlags::FAN_MARK_ADD, MaskFlags::FAN_ACCESS, file, None::<&str>)?;
        }
        Ok(Self::Restarted(std::mem::take(&mut changes.files), reads))
    }

    /// A changed file that the node has used again. It now consists of these processes.
    pub(super) fn data(&self, processes: &[u32]) -> io::Result<Option<PathBuf>> {
        let Self::Restarted(changed, reads) = self else { return Ok(None) };
        let mut read = None;
        drain(reads, |event, file| {
            // A process that has ended may have been one of the node.
            let pid = event.pid().cast_unsigned();
            if processes.contains(&pid) || (pid != 0 && !fs::exists(format!("/proc/{pid}"))?) {
                read.get_or_insert(file);
            }
            Ok(())
        })?;
        let is_mapped = |file| processes.iter().any(|pid| has_mapped(*pid, file));
        let mapped = || changed.iter().find(|(it, _)| is_mapped(**it)).map(|(_, file)| file);
        read.as_ref().or_else(mapped).map(|file| fs::read_link(path_of(file))).transpose()
    }
}

impl Changes {
    fn collect(&mut self) -> io::Result<()> {
        self.files.retain(|_, file| file.metadata().is_ok_and(|about| about.nlink() > 0));
        drain(&self.events, |event, file| {
            let about = file.metadata()?;
            let is_changed =
                event.mask().contains(MaskFlags::FAN_MODIFY) || about.modified()? >= self.began;
            if is_changed && about.is_file() && about.nlink() > 0 && self.files.len() < FILES_MAX {
                self.files.insert((about.dev(), about.ino()), file);
            }
            Ok(())
        })
    }
}

fn new_group() -> io::Result<Fanotify> {
    let flags = EventFFlags::O_RDONLY | EventFFlags::O_NONBLOCK | EventFFlags::O_CLOEXEC;
    Ok(Fanotify::init(InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK, flags)?)
}

fn drain(
    events: &Fanotify,
    mut take: impl FnMut(&FanotifyEvent, File) -> io::Result<()>,
) -> io::Result<()> {
    loop {
        let all = match events.read_events() {
            Err(Errno::EAGAIN) => return Ok(()),
            // The kernel could not open the file of one event.
            Err(Errno::ENOENT | Errno::ENXIO | Errno::EACCES | Errno::ESTALE) => continue,
            all => all?,
        };
        for event in &all {
            if let Some(file) = event.fd() {
                take(event, file.try_clone_to_owned()?.into())?;
            }
        }
    }
}

/// The mount points of `proc_pid_mountinfo(5)` at which a local file system is on top.
fn local_mounts(mountinfo: &str, disk: u64) -> Vec<String> {
    let disk = format!("{}:{}", major(disk), minor(disk));
    let parse = |line: &str| {
        let (mount, system) = line.split_once(" - ")?;
        let (device, path) = (mount.split(' ').nth(2)?, mount.split(' ').nth(4)?);
        let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
        let path = escapes.iter().fold(path.to_owned(), |path, (from, to)| path.replace(from, to));
        // An event would open a device.
        let is_local = path != "/dev" && LOCAL.contains(&system.split(' ').next()?);
        Some((path, is_local && device != disk))
    };
    let top: BTreeMap<String, bool> = mountinfo.lines().filter_map(parse).collect();
    top.into_iter().filter_map(|(path, is_local)| is_local.then_some(path)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_the_disk_nor_a_remote_file_system_is_watched() {
        let mountinfo = "\
1 0 254:0 / / rw shared:1 - ext4 /dev/vda rw
2 1 0:5 / /my\\040files rw - tmpfs tmpfs rw
3 1 7:3 / /data rw - ext4 /dev/loop3 rw
4 1 0:6 / /home rw - xfs /dev/vdb rw
5 4 0:7 / /home rw - nfs4 server:/home rw";
        assert_eq!(local_mounts(mountinfo, nix::libc::makedev(7, 3)), ["/", "/my files"]);
    }
}
