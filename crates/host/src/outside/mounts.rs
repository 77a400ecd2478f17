//! Watches each mount of a node in the best way that its file system allows. Only the node and its
//! helper use these mounts: a mark on one of the host would hold the files of other programs.

use super::directories::Directories;
use super::file_systems::FileSystems;
use super::mount_marks::{MountMarks, leave_if_remote};
use crate::disk::{REMOVED, path_of};
use nix::sys::fanotify::Fanotify;
use raftq_common::mounts::{self, Mount};
use raftq_common::not_data::NotData;
use raftq_common::text::quoted_path;
use raftq_kernel::fanotify::handles::Event;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The file systems that store no files.
const OF_KERNEL: &str = "autofs binfmt_misc bpf cgroup cgroup2 configfs debugfs devpts \
    efivarfs fusectl hugetlbfs mqueue nfsd nsfs proc pstore rpc_pipefs securityfs selinuxfs sysfs \
    tracefs";

/// A server keeps their names, so neither a power failure nor a new disk of a real node would lose
/// one. Any call may block.
const SERVED: &str = "9p afs beegfs ceph cifs fakeowner fuse fuseblk gpfs lustre nfs nfs4 smb3 \
    vboxsf virtiofs";

/// Such a file system ends with the node, if only the node has mounted it.
const VOLATILE: &str = "overlay ramfs tmpfs";

/// The names under which runtimes mount the files of their containers.
const OF_CONTAINERS: [&str; 2] = ["merged", "rootfs"];

pub(super) struct Mounts {
    not_data: NotData,
    /// Whether the node is known to keep no data in names outside its data directory.
    is_known_inside: bool,
    /// The devices of the disk and of its layer.
    disk: Vec<u64>,
    file_systems: FileSystems,
    directories: Vec<Directories>,
    marks: MountMarks,
    /// Whether the names of this process's mounts are watched, by device and mount point.
    has_names: BTreeMap<(u64, PathBuf), bool>,
    /// The mounts that have had a mark since the node's last start.
    marked: BTreeSet<u64>,
    /// Why a mount with a mark may have data: of the load, and of the first start.
    changed: Option<String>,
    changed_at_start: Option<String>,
    /// Why a mount is not watched.
    error: Option<String>,
}

impl Mounts {
    pub(super) fn new(not_data: NotData, is_known_inside: bool) -> io::Result<Self> {
        Ok(Self {
            not_data,
            is_known_inside,
            disk: Vec::new(),
            file_systems: FileSystems::new(!is_known_inside)?,
            directories: Vec::new(),
            marks: MountMarks::default(),
            has_names: BTreeMap::new(),
            marked: BTreeSet::new(),
            changed: None,
            changed_at_start: None,
            error: None,
        })
    }

    /// The node starts with a disk on these devices. The mounts that it had made have ended.
    pub(super) fn start(&mut self, disk: Vec<u64>) {
        self.disk = disk;
        self.marked.clear();
        self.marks.forget_except(&mounts::own().iter().map(|mount| mount.id).collect());
    }

    /// Watches the new mounts of these processes; `group` is for those that show no names. If it
    /// `is_late`, the node has been running, and may have changed such a mount unnoticed.
    pub(super) fn search(
        &mut self,
        processes: &[u32],
        is_late: bool,
        group: impl FnOnce() -> io::Result<Arc<Fanotify>>,
    ) -> io::Result<()> {
        // The host may add and remove mounts meanwhile.
        let mut own = mounts::own();
        let of_process = |&pid| {
            let all = self.with_files(mounts::of(pid).unwrap_or_default());
            all.into_iter().map(move |mount| (pid, mount))
        };
        let mut of_node: Vec<(u32, Mount)> = processes.iter().flat_map(of_process).collect();
        if of_node.is_empty() {
            return Ok(());
        }
        let latest = mounts::own();
        own.extend(latest.iter().cloned());
        self.watch_own(latest);
        of_node.retain(|(_, mount)| self.needs_mark(mount, &own));
        for (_, mount) in &of_node {
            if self.marked.insert(mount.id) && is_late && own.iter().all(|it| it.id != mount.id) {
                self.changed
                    .get_or_insert(format!("it has mounted {} itself", quoted_path(&mount.at)));
            }
        }
        if !of_node.is_empty() {
            self.marks.add(&group()?, of_node);
        }
        Ok(())
    }

    /// Watches the names on the new ones of these mounts, which are this process's.
    pub(super) fn watch_own(&mut self, own: Vec<Mount>) {
        let mut own = self.with_files(own);
        own.sort_by_key(|mount| mount.kind == "overlay");
        for mount in own {
            let key = (mount.device, mount.at.clone());
            if !self.has_names.contains_key(&key) {
                let has_names = self.watch_names(&mount);
                self.has_names.insert(key, has_names);
            }
        }
    }

    /// A change may have ended a mark.
    pub(super) fn begin_load(&mut self) {
        self.changed_at_start = self.changed_at_start.take().or(self.changed.take());
        self.marks.forget_except(&BTreeSet::new());
    }

    /// The node has changed this file, on a mount that has a mark in `group`.
    pub(super) fn note(&mut self, group: &Fanotify, file: &File) -> io::Result<()> {
        let path = fs::read_link(path_of(file))?.to_string_lossy().into_owned();
        let path = Path::new(path.trim_end_matches(REMOVED).trim_end());
        if leave_if_remote(group, file)? || !self.not_data.has(path) && file.metadata()?.nlink() > 0
        {
            let place = "in a place that cannot be watched closely, such as NFS or FUSE";
            self.changed.get_or_insert(format!("it has changed {} {place}", quoted_path(path)));
        }
        Ok(())
    }

    /// Takes the events of names. Each comes with its source, for `paths`.
    pub(super) fn take(&self) -> io::Result<Vec<(Option<usize>, Event)>> {
        let whole = self.file_systems.events.take()?;
        let mut all: Vec<_> = whole.into_iter().map(|event| (None, event)).collect();
        for (number, directories) in self.directories.iter().enumerate() {
            all.extend(directories.events.take()?.into_iter().map(|event| (Some(number), event)));
        }
        Ok(all)
    }

    /// The paths of an event that `is_of_node`. Other events may show new directories to watch.
    pub(super) fn paths(
        &mut self,
        (source, event): &(Option<usize>, Event),
        is_of_node: bool,
    ) -> io::Result<Vec<PathBuf>> {
        let mut paths = match source {
            Some(number) => self.directories[*number].paths(event)?,
            None if is_of_node => Vec::from_iter(self.file_systems.path(event)?),
            None => Vec::new(),
        };
        paths.retain(|_| is_of_node);
        Ok(paths)
    }

    /// Why a loss may miss data. `with_start` says whether that of the first start counts.
    pub(super) fn doubt(&self, with_start: bool) -> Option<String> {
        let at_start = self.changed_at_start.as_ref().filter(|_| with_start);
        self.error.as_ref().or(self.changed.as_ref()).or(at_start).cloned().or(self.marks.error())
    }

    fn watch_names(&mut self, mount: &Mount) -> bool {
        if is_any(mount, SERVED) || !mount.at.is_dir() || self.is_container_on_watch(mount) {
            return false;
        }
        if self.file_systems.watch(mount).is_ok() {
            return true;
        }
        match Directories::below(&mount.at, &self.not_data, !self.is_known_inside) {
            Ok(directories) => {
                self.directories.push(directories);
                return true;
            }
            Err(_) if self.is_known_inside => {}
            Err(e) => {
                let (at, kind) = (quoted_path(&mount.at), &mount.kind);
                self.error.get_or_insert(format!("the {kind} at {at} cannot be watched: {e}"));
            }
        }
        false
    }

    /// Whether this is the root of a container, and the names that change in it have events in its
    /// upper directory. A host may have too many of them to watch their directories.
    fn is_container_on_watch(&self, mount: &Mount) -> bool {
        let is_of_container =
            mount.at.iter().any(|name| OF_CONTAINERS.iter().any(|it| name == *it));
        let upper = mount.options.iter().find_map(|it| it.strip_prefix("upperdir="));
        let upper = upper.map(Path::new).filter(|it| it.is_absolute());
        is_of_container && upper.is_some_and(|it| self.file_systems.has(it))
    }

    fn needs_mark(&mut self, mount: &Mount, own: &[Mount]) -> bool {
        // An event would open a device.
        if mount.kind == "devtmpfs" || mount.at == Path::new("/dev") {
            return false;
        }
        if let Some(has_names) = self.has_names.get(&(mount.device, mount.at.clone())) {
            return !has_names;
        }
        if is_any(mount, SERVED) || own.iter().any(|it| it.device == mount.device) {
            return !self.has_names.iter().any(|(key, has)| key.0 == mount.device && *has);
        }
        if !is_any(mount, VOLATILE) {
            self.error
                .get_or_insert(format!("only the node has mounted {}", quoted_path(&mount.at)));
        }
        false
    }

    /// The mounts on top that can have data.
    fn with_files(&self, all: Vec<Mount>) -> Vec<Mount> {
        let top: BTreeMap<_, _> = all.into_iter().map(|it| (it.at.clone(), it)).collect();
        let has_files = |mount: &Mount| {
            mount.is_writable
                && !is_any(mount, OF_KERNEL)
                && !self.disk.contains(&mount.device)
                && !self.not_data.has_all_below(&mount.at)
        };
        top.into_values().filter(has_files).collect()
    }
}

fn is_any(mount: &Mount, kinds: &str) -> bool {
    kinds.split_whitespace().any(|kind| mount.kind.split('.').next() == Some(kind))
}
