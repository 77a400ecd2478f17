//! Passes the events of one node's files to its changes.

use super::changed_paths::ChangedPaths;
use super::logs::{Logs, READS};
use super::mount_marks;
use super::mounts::Mounts;
use super::older_files::OlderFiles;
use super::processes::Processes;
use nix::sys::fanotify::Fanotify;
use raftq_common::not_data::{NotData, is_named_like_log};
use raftq_common::text::quoted_paths;
use raftq_core::rules::host_faults::WrittenFiles;
use raftq_kernel::fanotify::descriptors::{self, Event};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

pub(super) struct Watcher {
    not_data: NotData,
    mounts: Mounts,
    processes: Processes,
    changes: ChangedPaths,
    older: OlderFiles,
    /// Those that have outlasted a loss, and those that have outlasted any restart.
    logs: Logs,
    earlier_logs: Logs,
    /// For `logs` and the marks of mounts. Made when needed, since a user may have only 128.
    group: Option<Arc<Fanotify>>,
    /// Where raftq keeps the node's output.
    outputs: BTreeSet<PathBuf>,
    /// Since the node's last start.
    steps: u64,
    /// Why `changes` may be incomplete.
    unseen: Option<String>,
    /// The same, but it has concerned a loss.
    pub(super) doubt: Option<String>,
    /// The changes that have outlasted a loss, except for logs.
    survivors: BTreeSet<PathBuf>,
}

impl Watcher {
    pub(super) fn new(not_data: NotData, mounts: Mounts) -> Self {
        Self {
            not_data,
            mounts,
            processes: Processes::default(),
            changes: ChangedPaths::default(),
            older: OlderFiles::default(),
            logs: Logs::default(),
            earlier_logs: Logs::default(),
            group: None,
            outputs: BTreeSet::new(),
            steps: 0,
            unseen: None,
            doubt: None,
            survivors: BTreeSet::new(),
        }
    }

    pub(super) fn start(&mut self, pids: &[u32], disk: Vec<u64>) -> io::Result<()> {
        let output = |pid| fs::read_link(format!("/proc/{pid}/fd/1")).ok();
        self.outputs.extend(pids.iter().filter_map(output));
        self.processes = Processes::new(pids, self.logs.are_watched())?;
        self.steps = 0;
        self.mounts.start(disk);
        for log in self.changes.written().filter(|path| is_named_like_log(path)) {
            // It may be a link, or be gone.
            let _ = group(&mut self.group).and_then(|it| self.earlier_logs.watch(&it, log));
        }
        self.search(false)
    }

    pub(super) fn begin_load(&mut self) {
        self.mounts.begin_load();
        self.attempt(|it| it.search(false));
        self.attempt(|it| it.changes.begin_load());
    }

    pub(super) fn lose(&mut self, with_start: bool) {
        self.attempt(|it| {
            let survivors = it.changes.survivors(with_start)?;
            it.survivors.extend(survivors.others);
            let mut logs = survivors.logs.iter();
            logs.try_for_each(|path| it.logs.watch(&*group(&mut it.group)?, path))
        });
        let unseen = self.unseen.take().or_else(|| self.mounts.doubt(with_start));
        self.doubt = self.doubt.take().or(unseen);
    }

    pub(super) fn found(&self) -> Option<String> {
        let paths = quoted_paths(&(&self.survivors | &self.logs.read))?;
        Some(format!("did not reach {paths}, which the node had made, changed or removed"))
    }

    pub(super) fn written_files(&self) -> WrittenFiles {
        let unseen = self.unseen.clone().or_else(|| self.mounts.doubt(true));
        let files = self.changes.written_files(&self.earlier_logs.read);
        let unseen = unseen.or_else(|| self.doubt.clone());
        self.older.add_to(WrittenFiles { unseen, ..files })
    }

    /// After an error, a change or a read may have gone unnoticed.
    pub(super) fn attempt(&mut self, job: impl FnOnce(&mut Self) -> io::Result<()>) {
        if let Err(e) = job(self) {
            let why = if self.logs.are_watched() { &mut self.doubt } else { &mut self.unseen };
            why.get_or_insert(e.to_string());
        }
    }

    pub(super) fn step(&mut self) -> io::Result<()> {
        self.collect()?;
        // A search takes time, and most mounts are made early.
        self.steps += 1;
        if self.steps.is_power_of_two() { self.search(true) } else { Ok(()) }
    }

    fn search(&mut self, is_late: bool) -> io::Result<()> {
        self.mounts.search(&self.processes.living(), is_late, || group(&mut self.group))
    }

    /// The kernel records a fork before any event of the new process, so forks are read last.
    pub(super) fn collect(&mut self) -> io::Result<()> {
        let (ended, group) = (self.processes.ended(), self.group.clone());
        let (of_names, of_files) = (self.mounts.take()?, group.as_deref().map(descriptors::take));
        self.attempt(|it| {
            it.processes.update()?.iter().for_each(|file| it.logs.note_mapping(file));
            Ok(())
        });
        let mut known = BTreeMap::new();
        let mut is_of_node =
            |it: &Self, pid| *known.entry(pid).or_insert_with(|| it.processes.contains(pid));
        for event in &of_names {
            let is_of_node = is_of_node(self, event.1.pid);
            self.attempt(|it| {
                let (mut paths, mask) = (it.mounts.paths(event, is_of_node)?, event.1.mask);
                if is_of_node && paths.is_empty() {
                    it.older.note_without_path(mask);
                }
                paths.retain(|path| !it.not_data.has(path) && !it.outputs.contains(path));
                paths.into_iter().try_for_each(|path| {
                    let noted = it.older.note(&path, mask, &it.changes);
                    it.changes.note(path, mask).and(noted)
                })
            });
        }
        self.older.end_batch();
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
        if mask.intersects(READS) {
            self.logs.note_read(file)?;
            self.earlier_logs.note_read(file)?;
        }
        match &self.group {
            Some(group) if mask.intersects(mount_marks::CHANGES) => self.mounts.note(group, file),
            _ => Ok(()),
        }
    }
}

fn group(made: &mut Option<Arc<Fanotify>>) -> io::Result<Arc<Fanotify>> {
    match made {
        Some(group) => Ok(Arc::clone(group)),
        None => Ok(Arc::clone(made.insert(Arc::new(descriptors::group()?)))),
    }
}
