//! Finds names outside a node's disk that may be its data: symbolic links, and empty files and
//! directories. No event shows that such a name is read, so it counts as soon as it is new.

use raftq_common::mounts::{self, Mount};
use raftq_common::process::lineage;
use raftq_kernel::new_names::{NewName, NewNames};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The file systems that can report names, and that no server can block.
const LOCAL: [&str; 8] = ["btrfs", "ext2", "ext3", "ext4", "f2fs", "tmpfs", "xfs", "zfs"];

/// What a node makes in these is temporary, unless it was there before the load.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];

/// The most reads of events at a time, since the host may add them as fast as they are read.
const READS_MAX: usize = 64;

/// From so many names on, those that are gone or have contents are forgotten.
const NAMES_MAX: usize = 4096;

pub(super) struct NamesOutside {
    events: Option<NewNames>,
    /// The devices of the watched file systems, by their numbers in events.
    devices: BTreeMap<u64, u64>,
    /// The processes of the node's last start.
    processes: BTreeSet<u32>,
    /// Since the load began.
    made: BTreeSet<PathBuf>,
    /// What the first start has made, with the targets of links. A later one may make it again.
    before_load: BTreeMap<PathBuf, Option<PathBuf>>,
}

impl NamesOutside {
    pub(super) fn new() -> Self {
        Self {
            events: NewNames::new().ok(),
            devices: BTreeMap::new(),
            processes: BTreeSet::new(),
            made: BTreeSet::new(),
            before_load: BTreeMap::new(),
        }
    }

    /// Watches the file system of a mount, which has this path, if the kernel can.
    pub(super) fn watch(&mut self, mount: &Mount, path: &Path) {
        if LOCAL.contains(&mount.kind.as_str())
            && let Some(Ok(number)) = self.events.as_ref().map(|events| events.watch(path))
        {
            self.devices.insert(number, mount.device);
        }
    }

    /// Whether names are watched on the root file system.
    pub(super) fn sees_root(&self) -> bool {
        let root = mounts::own().into_iter().rfind(|mount| mount.at == Path::new("/"));
        root.is_some_and(|root| {
            !root.is_writable || self.devices.values().any(|it| *it == root.device)
        })
    }

    /// The node is about to start, and the numbers of its former processes may be in use again.
    pub(super) fn forget_processes(&mut self) {
        self.processes.clear();
    }

    pub(super) fn add_processes(&mut self, processes: &[u32]) {
        self.processes.extend(processes);
    }

    pub(super) fn begin_load(&mut self) {
        let made = std::mem::take(&mut self.made).into_iter();
        self.before_load.extend(made.map(|path| (path.clone(), fs::read_link(path).ok())));
    }

    pub(super) fn collect(&mut self) {
        let Some(events) = &self.events else { return };
        let reads = (0..READS_MAX).map(|_| events.take()).take_while(|names| !names.is_empty());
        let mut is_of_node = BTreeMap::new();
        let names: Vec<NewName> = (reads.flatten())
            .filter(|name| {
                let descends = || lineage(name.pid).any(|pid| self.processes.contains(&pid));
                *is_of_node.entry(name.pid).or_insert_with(descends)
            })
            .collect();
        if names.is_empty() {
            return;
        }
        // A file system that only the node has mounted ends with it.
        let mounts = mounts::own();
        for name in names {
            let device = self.devices.get(&name.file_system);
            let mount = (mounts.iter().filter(|it| Some(&it.device) == device))
                .min_by_key(|it| it.root.as_os_str().len());
            self.made.extend(mount.and_then(|mount| name.path(&mount.at).ok()));
        }
        if self.made.len() > NAMES_MAX {
            self.made.retain(|path| has_only_name(path) || path.is_dir());
            self.made = std::mem::take(&mut self.made).into_iter().take(NAMES_MAX).collect();
        }
    }

    /// The names that may be data.
    pub(super) fn new_ones(&self) -> impl Iterator<Item = &Path> {
        let is_new = |path: &Path| {
            self.made.contains(path)
                && self.before_load.get(path) != Some(&fs::read_link(path).ok())
        };
        let is_temporary = move |path: &Path| {
            let is_top = |it: &&Path| TEMPORARY.iter().any(|top| it.parent() == Some(top.as_ref()));
            path.ancestors().find(is_top).is_some_and(|top| is_new(top) && !top.is_symlink())
        };
        let all = self.made.iter().map(PathBuf::as_path);
        all.filter(move |path| is_new(path) && !is_temporary(path) && has_only_name(path))
    }
}

/// A link to a file is left to the rules for that file: some logs have one to their latest part.
fn has_only_name(path: &Path) -> bool {
    match fs::symlink_metadata(path) {
        Ok(about) if about.is_symlink() => !path.is_file(),
        Ok(about) if about.is_dir() => fs::read_dir(path).is_ok_and(|mut it| it.next().is_none()),
        Ok(about) => about.is_file() && about.len() == 0,
        Err(_) => false,
    }
}
