//! A control group for the processes of a node, in version 1 or 2 (`cgroups(7)`).
//!
//! In version 1 it is made below their present group. Version 2 allows no processes in a group
//! whose children have limits. There it is made next to their group; or if they are alone in that,
//! as in a container or a service, its limits are changed for the time.

use raftq_common::error::{Context, Error, Result};
use std::fs;
use std::path::{Path, PathBuf};

/// A mounted hierarchy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Hierarchy {
    mount: PathBuf,
    /// One of its controllers in version 1; empty in version 2.
    controller: &'static str,
}

impl Hierarchy {
    /// The one that has this controller.
    pub(crate) fn of(controller: &'static str) -> Result<Self> {
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let mut all: Vec<Self> = mounts
            .lines()
            .filter_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
                [_, at, "cgroup2", ..] => Some(Self { mount: at.into(), controller: "" }),
                [_, at, "cgroup", options, ..] if options.split(',').any(|it| it == controller) => {
                    Some(Self { mount: at.into(), controller })
                }
                _ => None,
            })
            .collect();
        // Version 2 can always freeze, and its frozen processes can be killed.
        all.sort_by_key(|one| one.is_v2() != (controller == "freezer"));
        let missing =
            || Error::new(format!("no cgroup with the controller `{controller}` is mounted"));
        all.into_iter().next().ok_or_else(missing)
    }

    pub(crate) fn is_v2(&self) -> bool {
        self.controller.is_empty()
    }

    fn group_of(&self, pid: u32) -> Option<PathBuf> {
        fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            controllers.split(',').any(|it| it == self.controller).then(|| self.mount.join(path))
        })
    }
}

/// Dropping it puts the processes and the limits back.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) path: PathBuf,
    pub(crate) is_v2: bool,
    /// Where the processes were, if they were moved.
    pub(crate) home: Option<PathBuf>,
    former: Vec<(PathBuf, String)>,
}

impl Group {
    /// `None` if the processes have ended.
    pub(crate) fn new(hierarchy: &Hierarchy, processes: &[u32]) -> Result<Option<Self>> {
        let Some(home) = processes.iter().find_map(|pid| hierarchy.group_of(*pid)) else {
            return Ok(None);
        };
        let is_v2 = hierarchy.is_v2();
        let is_leaf = is_v2 && home != hierarchy.mount;
        let members = members(&home);
        if is_leaf && !members.is_empty() && members.iter().all(|pid| processes.contains(pid)) {
            return Ok(Some(Self { path: home, is_v2, home: None, former: Vec::new() }));
        }
        let parent = home.parent().filter(|_| is_leaf).unwrap_or(&home);
        let path = parent.join(format!("raftq-{:08x}", fastrand::u32(..)));
        fs::create_dir(&path).context(|| format!("this needs root and {}", parent.display()))?;
        let group = Self { path, is_v2, home: Some(home), former: Vec::new() };
        for pid in processes {
            match fs::write(group.path.join("cgroup.procs"), pid.to_string()) {
                Err(e) if e.raw_os_error() == Some(nix::libc::ESRCH) => {}
                moved => moved.context(|| format!("moving {pid} to {}", group.path.display()))?,
            }
        }
        Ok(Some(group))
    }

    pub(crate) fn set(&mut self, file: &str, value: &str) -> Result<()> {
        let path = self.path.join(file);
        if !path.exists()
            && let Some((controller, _)) = file.split_once('.')
        {
            // systemd enables a controller only where a unit has asked for it.
            for above in self.path.ancestors().skip(1).collect::<Vec<_>>().into_iter().rev() {
                let control = above.join("cgroup.subtree_control");
                if control.exists() {
                    let _ = fs::write(control, format!("+{controller}"));
                }
            }
        }
        let failed = || format!("cannot set {}", path.display());
        self.former.push((path.clone(), fs::read_to_string(&path).context(failed)?));
        fs::write(&path, value).context(failed)
    }

    /// How many of its processes the OOM killer has ended.
    pub(crate) fn oom_kills(&self) -> u64 {
        let file = if self.is_v2 { "memory.events" } else { "memory.oom_control" };
        let text = fs::read_to_string(self.path.join(file)).unwrap_or_default();
        crate::number_after(&text, "oom_kill").unwrap_or(0)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        for (path, value) in self.former.iter().rev() {
            // The group of a container ends with it.
            let _ = fs::write(path, value);
        }
        let Some(home) = &self.home else { return };
        // Processes may fork meanwhile, and those that are exiting cannot be moved.
        let (limit, step) =
            (std::time::Duration::from_secs(2), std::time::Duration::from_millis(1));
        let removed = raftq_common::clock::wait_for("an empty cgroup", limit, step, || {
            for pid in members(&self.path) {
                let _ = fs::write(home.join("cgroup.procs"), pid.to_string());
            }
            fs::remove_dir(&self.path).ok()
        });
        if removed.is_err() {
            log::warn!("{} could not be removed", self.path.display());
        }
    }
}

fn members(group: &Path) -> Vec<u32> {
    let text = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    text.lines().filter_map(|line| line.parse().ok()).collect()
}
