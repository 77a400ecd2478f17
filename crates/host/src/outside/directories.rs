//! Watches each directory of a mount whose file system cannot be watched as a whole, such as the
//! overlay of a container.

use super::path_state::is_gone;
use nix::sys::fanotify::MaskFlags;
use raftq_common::mounts;
use raftq_common::not_data::NotData;
use raftq_kernel::fanotify::handles::{Event, Handle, NameEvents};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Each takes time at a node's first start, and keeps its inode in memory.
const DIRECTORIES_MAX: usize = 200_000;

pub(super) struct Directories {
    pub(super) events: NameEvents,
    paths: BTreeMap<Handle, PathBuf>,
    mount_points: BTreeSet<PathBuf>,
    not_data: NotData,
}

impl Directories {
    pub(super) fn below(top: &Path, not_data: &NotData, with_opens: bool) -> io::Result<Self> {
        let mount_points = mounts::own().into_iter().map(|mount| mount.at).collect();
        let (events, paths, not_data) =
            (NameEvents::new(with_opens)?, BTreeMap::new(), not_data.clone());
        let mut all = Self { events, paths, mount_points, not_data };
        all.add(top, drop).map(|()| all)
    }

    /// The path of an event. If that is a new directory, all that it already has follows.
    pub(super) fn paths(&mut self, event: &Event) -> io::Result<Vec<PathBuf>> {
        // A directory that was moved or removed while it was added has an event in its parent.
        let Some(directory) = self.paths.get(&event.directory) else { return Ok(Vec::new()) };
        let path: PathBuf = directory.join(&event.name).components().collect();
        let mut paths = vec![path.clone()];
        if event.mask.contains(MaskFlags::FAN_ONDIR)
            && event.mask.intersects(MaskFlags::FAN_CREATE | MaskFlags::FAN_MOVED_TO)
        {
            self.add(&path, |path| paths.push(path))?;
        }
        Ok(paths)
    }

    fn add(&mut self, top: &Path, mut found: impl FnMut(PathBuf)) -> io::Result<()> {
        let mut left = vec![top.to_owned()];
        while let Some(directory) = left.pop() {
            if self.not_data.has_all_below(&directory) {
                continue;
            }
            let watched = self.events.watch_directory(&directory);
            let (handle, entries) = match watched.and_then(|it| Ok((it, fs::read_dir(&directory)?)))
            {
                Err(e) if is_gone(&e) => continue,
                opened => opened?,
            };
            for entry in entries.flatten() {
                let path = entry.path();
                if entry.file_type().is_ok_and(|it| it.is_dir())
                    && !self.mount_points.contains(&path)
                {
                    left.push(path.clone());
                }
                found(path);
            }
            self.paths.insert(handle, directory);
            if self.paths.len() > DIRECTORIES_MAX {
                return Err(io::Error::other(format!("it has over {DIRECTORIES_MAX} directories")));
            }
        }
        Ok(())
    }
}
