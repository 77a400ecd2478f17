//! Passes the events of one node's files to its changes.

use super::changes::Changes;
use super::mount_marks;
use super::mounts::Mounts;
use super::processes::Processes;
use super::uses::Uses;
use nix::sys::fanotify::{Fanotify, MaskFlags};
use raftq_common::not_data::NotData;
use raftq_common::text::quoted_paths;
use raftq_kernel::fanotify::descriptors::{self, Event};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

pub(super) struct Watcher {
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
    /// The same, but it has concerned a loss.
    pub(super) doubt: Option<String>,
    /// The changed names that have outlasted a loss.
    names: BTreeSet<PathBuf>,
}

impl Watcher {
    pub(super) fn new(not_data: NotData, mounts: Mounts) -> Self {
        Self {
            not_data,
            mounts,
            processes: Processes::default(),
            changes: Changes::default(),
            uses: Uses::default(),
            group: None,
            outputs: BTreeSet::new(),
            steps: 0,
            unseen: None,
            doubt: None,
            names: BTreeSet::new(),
        }
    }

    pub(super) fn start(&mut self, pids: &[u32], disk: Vec<u64>) -> io::Result<()> {
        let output = |pid| fs::read_link(format!("/proc/{pid}/fd/1")).ok();
        self.outputs.extend(pids.iter().filter_map(output));
        self.processes = Processes::new(pids, self.uses.needs_mappings())?;
        self.steps = 0;
        self.mounts.start(disk);
        self.search(false)
    }

    pub(super) fn begin_load(&mut self) {
        self.mounts.begin_load();
        self.attempt(|it| it.search(false));
        self.attempt(|it| it.changes.begin_load());
    }

    pub(super) fn lose(&mut self, with_start: bool) {
        self.attempt(|it| {
            let survivors = it.changes.lose(with_start)?;
            it.names.extend(survivors.names);
            let mut files = survivors.files.iter();
            files.try_for_each(|path| it.uses.await_use(&*group(&mut it.group)?, path))
        });
        let unseen = self.unseen.take().or_else(|| self.mounts.error());
        self.doubt = self.doubt.take().or(unseen);
    }

    pub(super) fn found(&self) -> Option<String> {
        let used = self.changes.used();
        let names = &(&self.names | &self.changes.kept_from_start()) - &used;
        let kinds = [(used, "changed, and used again afterwards"), (names, "made or removed")];
        let said = kinds.iter().filter_map(|(paths, what)| {
            Some(format!("{}, which the node had {what}", quoted_paths(paths)?))
        });
        said.reduce(|a, b| format!("{a}, or {b}")).map(|all| format!("did not reach {all}"))
    }

    /// After an error, a change or a use may have gone unnoticed.
    pub(super) fn attempt(&mut self, job: impl FnOnce(&mut Self) -> io::Result<()>) {
        if let Err(e) = job(self) {
            let why = if self.uses.are_awaited() { &mut self.doubt } else { &mut self.unseen };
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
            let mapped = it.processes.update()?;
            it.uses
                .mapped(&mapped)
                .for_each(|path| it.changes.note_use(path, MaskFlags::FAN_ACCESS));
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
        if let Some(path) = self.uses.path_of(file) {
            self.changes.note_use(path, *mask);
            return Ok(());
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
