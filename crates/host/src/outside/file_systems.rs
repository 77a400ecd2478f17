//! Watches whole file systems, and finds the paths of their events.

use super::path_state::is_gone;
use crate::disk::path_of;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use raftq_common::mounts::Mount;
use raftq_kernel::fanotify::handles::{Event, Handle, NameEvents};
use rustix::fs::{major, minor};
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

pub(super) struct FileSystems {
    pub(super) events: NameEvents,
    /// The mount points of each, by its number in events.
    mounted_at: BTreeMap<u64, Vec<PathBuf>>,
}

impl FileSystems {
    pub(super) fn new(with_opens: bool) -> io::Result<Self> {
        Ok(Self { events: NameEvents::new(with_opens)?, mounted_at: BTreeMap::new() })
    }

    pub(super) fn watch(&mut self, mount: &Mount) -> io::Result<()> {
        let number = match self.events.watch_file_system(&mount.at) {
            Err(_) if mount.kind == "btrfs" => self.watch_all_subvolumes(mount),
            watched => watched,
        };
        self.mounted_at.entry(number?).or_default().push(mount.at.clone());
        Ok(())
    }

    /// Whether the file system of this path is watched.
    pub(super) fn has(&self, path: &Path) -> bool {
        let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
        let mut all = self.mounted_at.values().flatten();
        device(path).is_some_and(|own| all.any(|at| device(at) == Some(own)))
    }

    /// Btrfs can be watched only through its top volume. A thread mounts that for itself.
    fn watch_all_subvolumes(&self, subvolume: &Mount) -> io::Result<u64> {
        let watch = || {
            let (from, at) = (subvolume.source.as_path(), Path::new("/proc"));
            // The path may have come to name another device, whose log a mount would replay.
            if !is_of_mounted_btrfs(from) {
                return Err(io::Error::other("its device is not known"));
            }
            unshare(CloneFlags::CLONE_NEWNS)?;
            mount(None::<&str>, at, None::<&str>, MsFlags::MS_PRIVATE, None::<&str>)?;
            mount(Some(from), at, Some("btrfs"), MsFlags::MS_RDONLY, Some("subvolid=5"))?;
            let in_top = at.join(subvolume.root.strip_prefix("/").unwrap_or(&subvolume.root));
            if identity(&fs::metadata(in_top)?) != identity(&fs::metadata(&subvolume.at)?) {
                return Err(io::Error::other("its device has another file system"));
            }
            self.events.watch_file_system(at)
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, watch)?;
            thread.join().map_err(|_| io::Error::other("a thread has panicked"))?
        })
    }

    /// There is none if no mount shows the event's directory, or if that was removed, which has an
    /// event of its own.
    pub(super) fn path(&self, event: &Event) -> io::Result<Option<PathBuf>> {
        let all = self.mounted_at.get(&event.file_system).into_iter().flatten();
        let mut mounts = all.filter(|at| at.is_dir()).filter_map(|at| File::open(at).ok());
        let directory =
            mounts.find_map(|it| find(&event.directory, &it).transpose()).transpose()?;
        Ok(directory.map(|it| it.join(&event.name).components().collect()))
    }
}

fn is_of_mounted_btrfs(device: &Path) -> bool {
    let Some(device) = fs::metadata(device).ok().filter(|it| it.file_type().is_block_device())
    else {
        return false;
    };
    let number = format!("{}:{}", major(device.rdev()), minor(device.rdev()));
    let entries = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten();
    let mut all = entries("/sys/fs/btrfs".into()).flat_map(|it| entries(it.path().join("devices")));
    all.any(|it| fs::read_to_string(it.path().join("dev")).is_ok_and(|it| it.trim() == number))
}

fn identity(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

fn find(directory: &Handle, mount: &File) -> io::Result<Option<PathBuf>> {
    let directory = match directory.open(mount) {
        // ext4 reports an inode that it is just freeing as a lack of memory.
        Err(Errno::ESTALE | Errno::ENOENT | Errno::ENOMEM) => return Ok(None),
        opened => opened.map_err(|e| io::Error::other(format!("open_by_handle_at: {e}")))?,
    };
    let path = fs::read_link(path_of(&directory))?;
    match fs::metadata(&path) {
        Err(e) if is_gone(&e) => Ok(None),
        there => Ok((identity(&there?) == identity(&directory.metadata()?)).then_some(path)),
    }
}
