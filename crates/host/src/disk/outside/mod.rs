//! Finds data that a node keeps outside its disk, where no power failure reaches it.
//!
//! ```text
//! changes.rs       the paths that the node has touched, and which of them count (state.rs)
//! uses.rs          notices that it uses a file after a power failure
//! processes.rs     tells its events from those of other programs
//! mounts.rs        chooses one of these for each mount:
//!   file_systems.rs, directories.rs, mount_marks.rs
//! ```

mod changes;
mod directories;
mod file_systems;
mod mount_marks;
mod mounts;
mod processes;
mod state;
mod uses;

use super::{REMOVED, path_of};
use crate::lock;
use crate::repeated::Repeated;
use changes::Changes;
use mounts::Mounts;
use nix::sys::fanotify::Fanotify;
use processes::Processes;
use raftq_common::clock::{now_ns, since_1970};
use raftq_common::not_data::NotData;
use raftq_common::text::shown;
use raftq_kernel::fanotify::descriptors::{self, Event};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};
use uses::Uses;

/// How often events are collected.
const STEP: Duration = Duration::from_millis(100);

/// The most paths that a result names.
const NAMED_MAX: usize = 3;

pub(super) struct DataOutside {
    watcher: Arc<Mutex<Watcher>>,
    _thread: Repeated,
}

struct Watcher {
    not_data: NotData,
    mounts: Mounts,
    processes: Processes,
    changes: Changes,
    uses: Uses,
    /// For `uses` and the marks of mounts. Made when needed, since a user may have only 128.
    group: Option<Arc<Fanotify>>,
    /// Where raftq keeps the node's output.
    outputs: BTreeSet<PathBuf>,
    /// Since the node's last start.
    steps: u64,
    /// Why `changes` may be incomplete.
    unseen: Option<String>,
    /// The same, but it has concerned a power failure.
    doubt: Option<String>,
    /// The changed names that have outlasted a power failure.
    names: BTreeSet<PathBuf>,
}

impl DataOutside {
    pub(super) fn new(
        not_data: NotData,
        is_shipped: bool,
        is_start_synced: bool,
    ) -> io::Result<Self> {
        let watcher = Arc::new(Mutex::new(Watcher {
            mounts: Mounts::new(not_data.clone(), is_shipped)?,
            not_data,
            processes: Processes::default(),
            changes: Changes::new(UNIX_EPOCH + (since_1970() + now_ns()).into(), is_start_synced),
            uses: Uses::default(),
            group: None,
            outputs: BTreeSet::new(),
            steps: 0,
            unseen: None,
            doubt: None,
            names: BTreeSet::new(),
        }));
        let shared = Arc::clone(&watcher);
        let step = move || {
            lock(&shared).attempt(Watcher::step);
            Some(STEP)
        };
        Ok(Self { watcher, _thread: Repeated::start(STEP, step).map_err(io::Error::other)? })
    }

    /// These processes are about to run the node's program, with a disk on these devices.
    pub(super) fn start(&self, pids: &[u32], disk: Vec<u64>) -> io::Result<()> {
        let watcher = &mut *lock(&self.watcher);
        watcher.attempt(Watcher::collect);
        let output = |pid| fs::read_link(format!("/proc/{pid}/fd/1")).ok();
        watcher.outputs.extend(pids.iter().filter_map(output));
        watcher.processes = Processes::new(pids, watcher.uses.needs_mappings())?;
        watcher.steps = 0;
        watcher.mounts.start(disk);
        watcher.search().map(drop)
    }

    /// What the node has written so far belongs to its start.
    pub(super) fn begin_load(&self) {
        let watcher = &mut *lock(&self.watcher);
        watcher.attempt(Watcher::collect);
        // What was missed is missing from the state to compare with, so it counts as changed.
        watcher.unseen = None;
        watcher.mounts.marks.forget_except(&BTreeSet::new());
        watcher.attempt(|it| it.search().and_then(|_| it.changes.begin_load()));
    }

    /// The node has ended by a power failure.
    pub(super) fn lose_power(&self) {
        let watcher = &mut *lock(&self.watcher);
        watcher.attempt(Watcher::collect);
        watcher.attempt(|watcher| {
            let survivors = watcher.changes.lose_power()?;
            watcher.names.extend(survivors.names);
            survivors
                .files
                .iter()
                .try_for_each(|path| watcher.uses.await_use(&*group(&mut watcher.group)?, path))
        });
        let unseen = watcher.unseen.take().or_else(|| watcher.mounts.error());
        watcher.doubt = watcher.doubt.take().or(unseen);
    }

    /// Why the power failures may have missed data, if so. It continues "the power failure".
    pub(super) fn doubt(&self) -> Option<String> {
        let watcher = &mut *lock(&self.watcher);
        watcher.attempt(Watcher::collect);
        let Watcher { changes, names, doubt, .. } = watcher;
        let names = names.iter().map(PathBuf::as_path).chain(changes.renamed_since_start());
        let used = listed(&changes.used().collect()).map(|files| {
            format!("did not reach {files}, which the node had changed, and used again afterwards")
        });
        let names = listed(&names.collect())
            .map(|names| format!("did not reach {names}, which the node had made or removed"));
        let all: Vec<String> =
            [used, names, doubt.as_deref().map(not_watched)].into_iter().flatten().collect();
        (!all.is_empty()).then(|| all.join(", and "))
    }
}

impl Watcher {
    /// After an error, a change or a use may have gone unnoticed.
    fn attempt(&mut self, job: impl FnOnce(&mut Self) -> io::Result<()>) {
        if let Err(e) = job(self) {
            let why = if self.uses.are_awaited() { &mut self.doubt } else { &mut self.unseen };
            why.get_or_insert(e.to_string());
        }
    }

    fn step(&mut self) -> io::Result<()> {
        self.collect()?;
        // A search takes time, and most mounts are made early.
        self.steps += 1;
        if self.steps.is_power_of_two()
            && let Some(at) = self.search()?
        {
            self.unseen.get_or_insert(format!("it has made its own mount of {}", quoted(&at)));
        }
        Ok(())
    }

    fn search(&mut self) -> io::Result<Option<PathBuf>> {
        self.mounts.search(&self.processes.living(), || group(&mut self.group))
    }

    /// The kernel records a fork before any event of the new process, so forks are read last.
    fn collect(&mut self) -> io::Result<()> {
        let (ended, group) = (self.processes.ended(), self.group.clone());
        let (of_names, of_files) = (self.mounts.take()?, group.as_deref().map(descriptors::take));
        self.attempt(|it| {
            let mapped = it.processes.update()?;
            it.uses.mapped(&mapped).for_each(|path| it.changes.note_use(path));
            Ok(())
        });
        let mut known = BTreeMap::new();
        let mut is_of_node =
            |it: &Self, pid| *known.entry(pid).or_insert_with(|| it.processes.contains(pid));
        for event in &of_names {
            let is_of_node = is_of_node(self, event.1.pid);
            self.attempt(|it| {
                let mut paths = it.mounts.paths(event, is_of_node)?;
                paths.retain(|path| !it.not_data.has(path) && !it.outputs.contains(path));
                paths.into_iter().try_for_each(|path| it.changes.note(path, event.1.mask))
            });
        }
        for event in of_files.into_iter().flatten() {
            self.attempt(|it| {
                let event = event?;
                if is_of_node(it, event.pid) { it.note_file(&event) } else { Ok(()) }
            });
        }
        self.processes.forget(&ended);
        Ok(())
    }

    fn note_file(&mut self, Event { mask, file, .. }: &Event) -> io::Result<()> {
        if let Some(path) = self.uses.used(*mask, file)? {
            self.changes.note_use(path);
        }
        if let Some(group) = self.group.as_ref().filter(|_| mask.intersects(mount_marks::CHANGES)) {
            let path = fs::read_link(path_of(file))?.to_string_lossy().into_owned();
            let path = Path::new(path.trim_end_matches(REMOVED).trim_end());
            if mount_marks::leave_if_remote(group, file)? || !self.not_data.has(path) {
                let why = "where it cannot see more than that, such as on NFS, FUSE or an overlay";
                self.unseen.get_or_insert(format!("it has changed {}, {why}", quoted(path)));
            }
        }
        Ok(())
    }
}

fn group(made: &mut Option<Arc<Fanotify>>) -> io::Result<Arc<Fanotify>> {
    match made {
        Some(group) => Ok(Arc::clone(group)),
        None => Ok(Arc::clone(made.insert(Arc::new(descriptors::group()?)))),
    }
}

pub(super) fn not_watched(why: &str) -> String {
    format!("may not have reached all its data: raftq could not follow its other files ({why})")
}

/// A directory stands for its contents.
fn listed(paths: &BTreeSet<&Path>) -> Option<String> {
    let is_top = |path: &&&Path| path.parent().is_none_or(|above| !paths.contains(above));
    let tops: Vec<&&Path> = paths.iter().filter(is_top).collect();
    let named: Vec<String> = tops.iter().take(NAMED_MAX).map(|path| quoted(path)).collect();
    match tops.len() {
        0 => None,
        count if count <= NAMED_MAX => Some(named.join(", ")),
        count => Some(format!("{} and {} more", named.join(", "), count - NAMED_MAX)),
    }
}

fn quoted(path: &Path) -> String {
    format!("`{}`", shown(&path.to_string_lossy()))
}
