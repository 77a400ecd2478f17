//! Watches whole file systems, and finds the paths of their events.

use super::state::is_gone;
use crate::disk::path_of;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use raftq_common::mounts::Mount;
use raftq_kernel::fanotify::handles::{Event, Handle, NameEvents};
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

pub(super) struct FileSystems {
    pub(super) events: NameEvents,
    /// The mount points of each, by its number in events.
    mounted_at: BTreeMap<u64, Vec<PathBuf>>,
}

impl FileSystems {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { events: NameEvents::new()?, mounted_at: BTreeMap::new() })
    }

    pub(super) fn watch(&mut self, mount: &Mount) -> io::Result<()> {
        let number = match self.events.watch_file_system(&mount.at) {
            Err(_) if mount.kind == "btrfs" => self.watch_all_subvolumes(mount),
            watched => watched,
        };
        self.mounted_at.entry(number?).or_default().push(mount.at.clone());
        Ok(())
    }

    /// Btrfs can be watched only through its top volume. A thread mounts that for itself.
    fn watch_all_subvolumes(&self, subvolume: &Mount) -> io::Result<u64> {
        let watch = || {
            let (from, at) = (subvolume.source.as_path(), "/proc");
            unshare(CloneFlags::CLONE_NEWNS)?;
            mount(None::<&str>, at, None::<&str>, MsFlags::MS_PRIVATE, None::<&str>)?;
            mount(Some(from), at, Some("btrfs"), MsFlags::empty(), Some("subvolid=5"))?;
            self.events.watch_file_system(at.as_ref())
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

fn find(directory: &Handle, mount: &File) -> io::Result<Option<PathBuf>> {
    let directory = match directory.open(mount) {
        // ext4 reports an inode that it is just freeing as a lack of memory.
        Err(Errno::ESTALE | Errno::ENOENT | Errno::ENOMEM) => return Ok(None),
        opened => opened.map_err(|e| io::Error::other(format!("open_by_handle_at: {e}")))?,
    };
    let (path, id) = (fs::read_link(path_of(&directory))?, |it: Metadata| (it.dev(), it.ino()));
    match fs::metadata(&path) {
        Err(e) if is_gone(&e) => Ok(None),
        there => Ok((id(there?) == id(directory.metadata()?)).then_some(path)),
    }
}
