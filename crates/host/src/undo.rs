//! Undoes a change that a killed helper has recorded (`kernel/recovery/undo.rs`).

use crate::{cgroup, clock, command, open_files};
use raftq_common::error::{Context, Result};
use raftq_kernel::recovery::undo::{Change, put_back};
use std::path::Path;

/// Returns what was done, if anything was left to do.
pub(crate) fn undo(change: Change) -> Result<Option<String>> {
    Ok(match change {
        Change::Cgroup(path) => remove(&path, path.parent().unwrap_or(&path))?,
        Change::CgroupOutside(path, home) => remove(&path, &home)?,
        Change::Controller(group, name) => cgroup::release(&group, &name)?
            .then(|| format!("disabled the controller `{name}` below {}", group.display())),
        Change::Setting { path, inode, former } => put_back(&path, inode, &former)
            .context(|| format!("cannot set {}", path.display()))?
            .then(|| format!("set {} back to {}", path.display(), former.trim())),
        Change::Files(process, soft) => open_files::restore(process, soft)?
            .map(|pid| format!("set the limit of open files of process {pid} back to {soft}")),
        Change::Clocks { mark, processes } => match clock::reset(mark, &processes)? {
            0 => None,
            count => Some(format!("set the clocks right in {count} of its processes")),
        },
        Change::Command(undo) => command::finish(&undo)?,
    })
}

fn remove(group: &Path, home: &Path) -> Result<Option<String>> {
    Ok(cgroup::remove(group, home)?.then(|| format!("removed the cgroup {}", group.display())))
}
