//! Finds names outside a node's disk that may be its data. No event shows that a name is looked up
//! or a link is read, so each change of one counts.

use raftq_common::mounts::{self, Mount};
use raftq_common::process::lineage;
use raftq_kernel::new_names::{NewName, NewNames};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The file systems that can report names, and that no server can block.
const LOCAL: [&str; 8] = ["btrfs", "ext2", "ext3", "ext4", "f2fs", "tmpfs", "xfs", "zfs"];

/// An entry of these that comes or goes under the load is temporary, with all that it contains.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];

/// Parts of the paths of logs, which get new names when they rotate.
const LOGS: [&str; 3] = [".log", "/log/", "/logs/"];

/// The most reads of events at a time, since the host may add them as fast as they are read.
const READS_MAX: usize = 64;

/// From so many names on, those that are gone are forgotten.
const NAMES_MAX: usize = 16_384;

/// What a name stands for. A socket or a pipe counts as absent.
#[derive(PartialEq)]
enum Entry {
    Absent,
    Present,
    Link(PathBuf),
}

pub(super) struct NamesOutside {
    events: Option<NewNames>,
    /// The devices of the watched file systems, by their numbers in events.
    devices: BTreeMap<u64, u64>,
    /// The processes of the node's last start.
    processes: BTreeSet<u32>,
    /// Since the load began.
    made: BTreeSet<PathBuf>,
    /// What the first start has made. A later one may make it again.
    before_load: BTreeMap<PathBuf, Entry>,
    /// Whether the node has made too many names to keep.
    pub(super) is_incomplete: bool,
}

impl NamesOutside {
    pub(super) fn new() -> Self {
        Self {
            events: NewNames::new().ok(),
            devices: BTreeMap::new(),
            processes: BTreeSet::new(),
            made: BTreeSet::new(),
            before_load: BTreeMap::new(),
            is_incomplete: false,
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
        self.before_load.extend(made.map(|path| (path.clone(), Entry::at(&path))));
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
            let made = std::mem::take(&mut self.made).into_iter();
            let lasting = made.filter(|path| Entry::at(path) != Entry::Absent);
            let lasting: Vec<PathBuf> = lasting.collect();
            self.is_incomplete |= lasting.len() > NAMES_MAX / 2;
            self.made.extend(lasting.into_iter().take(NAMES_MAX / 2));
        }
    }

    /// The names that differ from those before the load, and may be data.
    pub(super) fn changed(&self) -> impl Iterator<Item = &Path> {
        let has_changed = |path: &Path| {
            let unknown = self.made.contains(path).then_some(&Entry::Absent);
            self.before_load.get(path).or(unknown).is_some_and(|it| *it != Entry::at(path))
        };
        let is_temporary = move |path: &Path| {
            let is_top = |it: &&Path| TEMPORARY.iter().any(|top| it.parent() == Some(top.as_ref()));
            path.ancestors().find(is_top).is_some_and(|top| has_changed(top) && !top.is_symlink())
        };
        let all = self.made.iter().chain(self.before_load.keys()).map(PathBuf::as_path);
        all.filter(move |path| has_changed(path) && !is_temporary(path) && !is_of_log(path))
    }
}

impl Entry {
    fn at(path: &Path) -> Self {
        match fs::symlink_metadata(path) {
            Ok(about) if about.is_symlink() => fs::read_link(path).map_or(Self::Absent, Self::Link),
            Ok(about) if about.is_file() || about.is_dir() => Self::Present,
            _ => Self::Absent,
        }
    }
}

/// Some logs have a link to their latest part.
fn is_of_log(path: &Path) -> bool {
    let matches = |path: &Path| {
        let path = format!("{}/", path.display());
        LOGS.iter().any(|part| path.contains(part))
    };
    matches(path) || fs::read_link(path).is_ok_and(|target| matches(&target))
}
