//! Finds data that a node keeps outside its data directory. No *loss* reaches it there: neither a
//! power failure nor a wipe.
//!
//! ```text
//! watcher.rs       collects the events
//! changed_paths.rs the paths that the node has touched, and which of them count (path_state.rs)
//! logs.rs          notices that it reads a log after a loss or a restart
//! older_files.rs   the files that it has found, and used
//! left_files.rs    marks those that it leaves, for later runs
//! processes.rs     separates its events from those of other programs
//! mounts.rs        chooses one of these for each mount:
//!   file_systems.rs, directories.rs, mount_marks.rs
//! tracer.rs        finds the written files without fanotify
//! ```

mod changed_paths;
mod directories;
mod file_systems;
pub(crate) mod left_files;
mod logs;
mod mount_marks;
mod mounts;
mod older_files;
mod path_state;
mod processes;
mod tracer;
mod watcher;

use crate::lock;
use crate::repeated::Repeated;
use mounts::Mounts;
use nix::sched::{CloneFlags, unshare};
use raftq_common::not_data::NotData;
use raftq_core::rules::host_faults::{Watch, WrittenFiles};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use watcher::Watcher;

pub(crate) use tracer::Tracer;

/// How often events are collected.
const STEP: Duration = Duration::from_millis(100);

pub(crate) struct DataOutside {
    /// Or why nothing is watched.
    watching: Result<(Arc<Mutex<Watcher>>, Repeated), String>,
    is_start_synced: bool,
    /// Why a mount of a node without a disk cannot be watched.
    pub(crate) unwatched_mount: Option<String>,
}

impl DataOutside {
    /// Moves this process into a new mount namespace, unless it `has_own_mounts`.
    pub(crate) fn new(watch: &Watch, has_own_mounts: bool) -> Self {
        let not_data = NotData::new(&watch.not_data, &watch.data);
        let mut unwatched_mount = None;
        let start = || {
            let mut mounts = Mounts::new(not_data.clone(), watch.is_known_inside)?;
            // Mounts still propagate to the host and back.
            if !has_own_mounts {
                unshare(CloneFlags::CLONE_NEWNS)?;
                mounts.watch_own(raftq_common::mounts::own());
                unwatched_mount = mounts.doubt(true);
            }
            let watcher = Arc::new(Mutex::new(Watcher::new(not_data, mounts)));
            let shared = Arc::clone(&watcher);
            let step = move || {
                lock(&shared).attempt(Watcher::step);
                Some(STEP)
            };
            io::Result::Ok((watcher, Repeated::start(STEP, step).map_err(io::Error::other)?))
        };
        let watching = start().map_err(|e| e.to_string());
        Self { watching, is_start_synced: watch.is_start_synced, unwatched_mount }
    }

    /// These processes are about to run the node's program, with a disk on these devices.
    pub(crate) fn start(&mut self, pids: &[u32], disk: Vec<u64>) {
        if let Some(Err(e)) = self.with_events(|watcher| watcher.start(pids, disk)) {
            self.watching = Err(e.to_string());
        }
    }

    /// What the node has written so far belongs to its start.
    pub(crate) fn begin_load(&self) {
        self.with_events(Watcher::begin_load);
    }

    /// The node has ended by a power failure.
    pub(crate) fn lose_power(&self) {
        self.with_events(|watcher| watcher.lose(!self.is_start_synced));
    }

    /// The node has ended, and its data directory is emptied.
    pub(crate) fn wipe(&self) {
        self.with_events(|watcher| watcher.lose(true));
    }

    /// Why a loss may have missed data, if so. It continues "the power failure" or "the wipe".
    pub(crate) fn doubt(&self) -> Option<String> {
        self.with_events(|it| it.found().or_else(|| it.doubt.as_deref().map(not_followed)))?
    }

    /// The same, if the node cannot be watched at all.
    pub(crate) fn unwatched(&self) -> Option<String> {
        self.watching.as_ref().err().map(|why| not_followed(why))
    }

    /// The files that the node has written, and that still exist.
    pub(crate) fn written_files(&self) -> WrittenFiles {
        let unseen = self.watching.as_ref().err().cloned();
        let none = WrittenFiles { unseen, ..WrittenFiles::default() };
        self.with_events(|watcher| watcher.written_files()).unwrap_or(none)
    }

    /// Does a job after the events so far.
    fn with_events<T>(&self, job: impl FnOnce(&mut Watcher) -> T) -> Option<T> {
        let mut watcher = lock(&self.watching.as_ref().ok()?.0);
        watcher.attempt(Watcher::collect);
        Some(job(&mut watcher))
    }
}

fn not_followed(why: &str) -> String {
    format!(
        "may not have reached all its data: raftq could not follow its other files ({why}; the \
         pattern `*` lists them all)"
    )
}
