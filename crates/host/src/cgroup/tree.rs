//! Changes of the tree of cgroups, which the helpers of all nodes share.
//!
//! In version 2 a group has a controller only if all groups above it enable that, and those may
//! have no processes. So their processes wait in a child, within the same limits.
//!
//! ```text
//! container/                 its limits stay in force
//!   raftq-1a2b3c4d/          the node
//!   raftq-others/            the other processes of the container
//!   raftq-enabled-memory/    empty: raftq has enabled `memory` here
//! ```
//!
//! Each helper that needs the controller holds a shared lock on the last one. The last helper to
//! release it disables the controller, and moves the other processes back.

use raftq_common::clock::wait_for;
use raftq_common::error::{Context, Result};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(super) const OTHERS: &str = "raftq-others";
const ENABLED: &str = "raftq-enabled-";
const CONTROL: &str = "cgroup.subtree_control";

/// How long a step is tried again: processes may fork, and exiting ones cannot be moved.
const LIMIT: Duration = Duration::from_secs(2);
const STEP: Duration = Duration::from_millis(1);

/// Keeps other helpers from changing the tree of this group. Any user can hold this lock, so the
/// work goes on without it after a while.
pub(super) fn lock(group: &Path) -> Option<File> {
    let root = File::open(lineage(group).first()?).ok()?;
    wait_for("the cgroups", LIMIT, STEP, || root.try_lock().ok()).ok().map(|()| root)
}

/// The groups from the root down to this one.
pub(super) fn lineage(group: &Path) -> Vec<&Path> {
    let mut all: Vec<_> = group.ancestors().filter(|it| it.join("cgroup.procs").exists()).collect();
    all.reverse();
    all
}

/// Whether the controller is enabled below this group without raftq.
pub(super) fn provides(group: &Path, controller: &str) -> bool {
    is_enabled(group, controller) && !marker(group, controller).exists()
}

/// Enables a controller below a group. It stays enabled while the result is open.
pub(super) fn enable(group: &Path, controller: &str) -> io::Result<File> {
    let marker = marker(group, controller);
    DirBuilder::new().recursive(true).mode(0o700).create(&marker)?;
    let held = File::open(marker)?;
    held.lock_shared()?;
    let (others, control) = (group.join(OTHERS), format!("+{controller}"));
    let mut result = Ok(());
    let _ = wait_for("a controller", LIMIT, STEP, || {
        // Only the real root has no type. It may have processes.
        if group.join("cgroup.type").exists() && !members(group).is_empty() {
            let _ = fs::create_dir(&others);
            move_all(group, &others);
        }
        result = fs::write(group.join(CONTROL), &control);
        (!result.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::ResourceBusy)).then_some(())
    });
    result.map(|()| held)
}

/// Disables a controller that raftq has enabled, unless it is still needed. Returns whether it did.
pub(crate) fn release(group: &Path, controller: &str) -> Result<bool> {
    let (_lock, marker) = (lock(group), marker(group, controller));
    let is_needed_below = children(group).iter().any(|it| self::marker(it, controller).exists());
    if is_needed_below || !File::open(&marker).is_ok_and(|it| it.try_lock().is_ok()) {
        return Ok(false);
    }
    // Another program may have begun to use it. If that is further down, the kernel refuses.
    let has_limit = |child: &PathBuf| {
        let limit = fs::read_to_string(child.join(format!("{controller}.max")));
        limit.is_ok_and(|limit| !limit.starts_with("max"))
    };
    let is_disabled = !children(group).iter().any(has_limit)
        && fs::write(group.join(CONTROL), format!("-{controller}")).is_ok();
    fs::remove_dir(&marker).context(|| format!("removing {}", marker.display()))?;
    if !has_controllers(group) {
        dissolve(&group.join(OTHERS), group)?;
    }
    Ok(is_disabled)
}

/// Removes a group that raftq has made, and moves its processes back to their `home`, unless that
/// has ended. Returns whether the group existed.
pub(crate) fn remove(group: &Path, home: &Path) -> Result<bool> {
    let _lock = lock(group);
    if fs::remove_dir(group).is_ok() {
        return Ok(true);
    }
    let home = if home.exists() { home } else { group.parent().unwrap_or(group) };
    let others = home.join(OTHERS);
    if has_controllers(home) && home.join("cgroup.type").exists() && group.exists() {
        let _ = fs::create_dir(&others);
    }
    dissolve(group, if others.exists() { &others } else { home })
}

/// Processes of other pid namespaces are listed as 0.
pub(super) fn members(group: &Path) -> Vec<u32> {
    let text = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    text.lines().filter_map(|line| line.parse().ok()).collect()
}

pub(super) fn children(group: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(group).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}

fn dissolve(group: &Path, into: &Path) -> Result<bool> {
    if !group.exists() {
        return Ok(false);
    }
    wait_for(&format!("{} to become empty", group.display()), LIMIT, STEP, || {
        move_all(group, into);
        (fs::remove_dir(group).is_ok() || !group.exists()).then_some(true)
    })
}

fn move_all(from: &Path, to: &Path) {
    // Writing 0 would move this process.
    for pid in members(from).into_iter().filter(|pid| *pid != 0) {
        let _ = fs::write(to.join("cgroup.procs"), pid.to_string());
    }
}

fn marker(group: &Path, controller: &str) -> PathBuf {
    group.join(format!("{ENABLED}{controller}"))
}

fn is_enabled(group: &Path, controller: &str) -> bool {
    enabled(group).split_whitespace().any(|it| it == controller)
}

fn has_controllers(group: &Path) -> bool {
    !enabled(group).trim().is_empty()
}

fn enabled(group: &Path) -> String {
    fs::read_to_string(group.join(CONTROL)).unwrap_or_default()
}
