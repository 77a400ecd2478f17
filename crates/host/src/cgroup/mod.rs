//! A control group for the processes of a node, in version 1 or 2 (`cgroups(7)`).
//!
//! It is made below their present group, whose limits stay in force. If they are alone in a group
//! of version 2, as in a container or a service, its limits are lowered for the time instead.
//! systemd stops a whole unit after an OOM kill anywhere below it (`OOMPolicy=`). So for processes
//! in a unit that is not theirs, such as a terminal or a CI job, the group is made in its slice.
//! `tree.rs` makes and removes what several nodes share.

mod tree;

pub(crate) use tree::{release, remove};

use raftq_common::error::{Context, Error, Result};
use raftq_common::mounts::{self, Mount};
use raftq_common::process::Stat;
use raftq_kernel::net::container;
use raftq_kernel::recovery::undo::{Change, ProcessId, Recorded, put_back};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A mounted hierarchy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hierarchy {
    mount: PathBuf,
    /// One of its controllers in version 1; empty in version 2.
    controller: &'static str,
}

impl Hierarchy {
    /// The one that has this controller.
    pub fn of(controller: &'static str) -> Result<Self> {
        let hierarchy = |Mount { at, kind, options, .. }| match kind.as_str() {
            "cgroup2" => Some(Self { mount: at, controller: "" }),
            "cgroup" if options.iter().any(|it| it == controller) => {
                Some(Self { mount: at, controller })
            }
            _ => None,
        };
        let mut all: Vec<Self> = mounts::own().into_iter().filter_map(hierarchy).collect();
        // Version 2 can always freeze, and its frozen processes can be killed.
        all.sort_by_key(|one| one.is_v2() != (controller == "freezer"));
        let missing =
            || Error::new(format!("no cgroup with the controller `{controller}` is mounted"));
        all.into_iter().next().ok_or_else(missing)
    }

    /// Whether it is of version 2.
    #[must_use]
    pub fn is_v2(&self) -> bool {
        self.controller.is_empty()
    }

    fn group_of(&self, pid: u32) -> Option<PathBuf> {
        fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            controllers.split(',').any(|it| it == self.controller).then(|| self.mount.join(path))
        })
    }

    /// The slice to which a process has to be moved from its `home`, if that is in a unit of
    /// systemd with other purposes: a scope that is no container, or the service that runs raftq.
    fn refuge<'h>(&self, home: &'h Path, pid: u32) -> Option<&'h Path> {
        let is = |group: &Path, kind: &str| group.extension().is_some_and(|it| it == kind);
        let unit = home.ancestors().find(|it| is(it, "scope") || is(it, "service"))?;
        let is_callers = self.group_of(std::process::id()).is_some_and(|it| it.starts_with(unit));
        let is_shared = container::id_of(pid).is_none() && (is_callers || is(unit, "scope"));
        unit.ancestors().find(|it| is(it, "slice")).filter(|_| self.is_v2() && is_shared)
    }
}

/// Dropping it puts the processes, the limits and the controllers back.
#[derive(Debug)]
pub struct Group {
    /// Its directory.
    pub path: PathBuf,
    pub(crate) is_v2: bool,
    /// The processes that it is for.
    processes: Vec<ProcessId>,
    inode: u64,
    hierarchy: Hierarchy,
    /// If raftq has made it: where its processes come from, and its record.
    made: Option<(PathBuf, Recorded)>,
    /// The OOM kills that it had before, and those of the whole host.
    earlier_kills: [u64; 2],
    settings: BTreeMap<PathBuf, Setting>,
    /// The groups above in which it needs a controller, from the root down.
    needs: Vec<(PathBuf, String, Option<File>, Recorded)>,
}

#[derive(Debug)]
struct Setting {
    former: String,
    /// What the kernel has shown after the change; `None` if that does not stay the same.
    shown: Option<String>,
    _record: Recorded,
}

impl Group {
    /// One for each group that has some of these processes.
    pub fn all(hierarchy: &Hierarchy, processes: &[u32]) -> Result<Vec<Self>> {
        // Dropping a group takes the lock, so after an error this is dropped last.
        let mut all = Vec::new();
        let _lock = tree::lock(&hierarchy.mount);
        let mut homes: BTreeMap<PathBuf, Vec<u32>> = BTreeMap::new();
        for &pid in processes.iter().filter(|pid| ProcessId::of(**pid).is_some()) {
            let Some(mut home) = hierarchy.group_of(pid) else { continue };
            if home.ends_with(tree::OTHERS) {
                home.pop();
            }
            homes.entry(home).or_default().push(pid);
        }
        for (home, pids) in homes {
            let members = tree::members(&home);
            let is_alone = hierarchy.is_v2()
                && home != hierarchy.mount
                && tree::children(&home).is_empty()
                && !members.is_empty()
                && members.iter().all(|pid| pids.contains(pid));
            let (mut path, mut made) = (home.clone(), None);
            let failed = || format!("cannot make a cgroup below {}", home.display());
            if !is_alone {
                let (slice, id) = (hierarchy.refuge(&home, pids[0]), fastrand::u32(..));
                path = slice.unwrap_or(&home).join(format!("raftq-{id:08x}"));
                let change = match slice {
                    Some(_) => Change::CgroupOutside(path.clone(), home.clone()),
                    None => Change::Cgroup(path.clone()),
                };
                made = Some((home.clone(), crate::record(&change)?));
                fs::create_dir(&path).context(failed)?;
            }
            all.push(Self {
                inode: path.metadata().context(failed)?.ino(),
                path: path.clone(),
                is_v2: hierarchy.is_v2(),
                processes: pids.iter().filter_map(|pid| ProcessId::of(*pid)).collect(),
                hierarchy: hierarchy.clone(),
                made,
                earlier_kills: [oom_kills(&path, hierarchy.is_v2()), oom_kills_of_host()],
                settings: BTreeMap::new(),
                needs: Vec::new(),
            });
            for pid in pids.iter().filter(|_| !is_alone) {
                match fs::write(path.join("cgroup.procs"), pid.to_string()) {
                    Err(e) if e.raw_os_error() == Some(nix::libc::ESRCH) => {}
                    moved => moved.context(|| format!("moving {pid} to {}", path.display()))?,
                }
            }
        }
        Ok(all)
    }

    /// Whether it is still there. A runtime removes the group of a node that has ended.
    pub(crate) fn exists(&self) -> bool {
        self.path.metadata().is_ok_and(|about| about.ino() == self.inode)
    }

    /// Whether a process is in it, or is ending.
    pub(crate) fn covers(&self, pid: u32) -> bool {
        self.hierarchy.group_of(pid).is_none_or(|group| group.starts_with(&self.path))
            || Stat::of(pid).is_none_or(Stat::is_ending)
    }

    /// Moves a process into it that is where its other processes were. Returns whether it did.
    pub(crate) fn admit(&self, pid: u32) -> bool {
        let group = self.hierarchy.group_of(pid);
        self.made.as_ref().is_some_and(|(home, _)| group.as_ref() == Some(home))
            && fs::write(self.path.join("cgroup.procs"), pid.to_string()).is_ok()
    }

    /// The bytes that its processes had before they were moved, which their former group counts.
    pub(crate) fn uncharged_memory(&self) -> u64 {
        let moved = self.processes.iter().filter(|_| self.made.is_some());
        let used: u64 = moved.filter_map(|process| crate::status(process.pid()?, "RssAnon:")).sum();
        let stat = fs::read_to_string(self.path.join("memory.stat")).unwrap_or_default();
        let charged = crate::number_after(&stat, if self.is_v2 { "anon" } else { "rss" });
        (used << 10).saturating_sub(charged.unwrap_or(0))
    }

    /// The number in one of its files, or 0.
    pub(crate) fn number(&self, file: &str) -> u64 {
        fs::read_to_string(self.path.join(file)).unwrap_or_default().trim().parse().unwrap_or(0)
    }

    /// Puts the settings of one controller back.
    pub(crate) fn lift(&mut self, controller: &str) {
        // Version 2 has `cgroup.freeze`.
        let prefix = if self.is_v2 && controller == "freezer" { "cgroup" } else { controller };
        self.put_back(&format!("{prefix}."));
    }

    /// Puts back the settings whose names begin with this.
    fn put_back(&mut self, prefix: &str) {
        self.settings.retain(|path, setting| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with(prefix)
                && !setting.is_replaced(path)
                && let Err(e) = put_back(path, self.inode, &setting.former)
            {
                log::warn!("{} was not set back ({e})", path.display());
            }
            !name.starts_with(prefix)
        });
    }

    /// Sets a limit, which is a number and maybe a period. A lower one that the group has stays.
    pub fn limit(&mut self, file: &str, value: &str) -> Result<()> {
        let path = self.path.join(file);
        if self.is_v2
            && let Some((controller, _)) = file.split_once('.')
        {
            self.need(controller)?;
        }
        let setting = self.keep(file)?;
        let is_lower = amount(&setting.former).is_some_and(|it| Some(it) <= amount(value));
        if !is_lower || setting.shown.is_some() {
            let value = if is_lower { &setting.former } else { value };
            fs::write(&path, value).context(|| format!("cannot set {}", path.display()))?;
        }
        setting.shown = fs::read_to_string(&path).ok();
        Ok(())
    }

    /// Returns the path of a file that the caller may change. Its content is put back at the end.
    pub(crate) fn borrow(&mut self, file: &str) -> Result<PathBuf> {
        self.keep(file)?;
        Ok(self.path.join(file))
    }

    /// Fails if another program has undone a limit.
    pub fn verify(&self) -> Result<()> {
        let undone = |what: String| {
            Err(Error::new(format!(
                "another program has undone the fault: {what}; systemd does that when it reloads a \
                 unit without Delegate=yes"
            )))
        };
        let mut runs = false;
        for process in &self.processes {
            let group = process.pid().and_then(|pid| self.hierarchy.group_of(pid));
            // An exiting process is shown in the root.
            let stays = |pid: &u32| Stat::of(*pid).is_some_and(|stat| !stat.is_ending());
            let Some((group, pid)) = group.zip(process.pid().filter(stays)) else { continue };
            if !group.starts_with(&self.path) {
                return undone(format!("process {pid} was moved to {}", group.display()));
            }
            runs = true;
        }
        // The group of a container ends with it.
        match self.settings.iter().find(|(path, setting)| runs && setting.is_replaced(path)) {
            Some((path, _)) => undone(format!("{} was changed", path.display())),
            None => Ok(()),
        }
    }

    fn keep(&mut self, file: &str) -> Result<&mut Setting> {
        let path = self.path.join(file);
        if !self.settings.contains_key(&path) {
            let former = fs::read_to_string(&path);
            let former = former.context(|| format!("cannot set {}", path.display()))?;
            let change =
                Change::Setting { path: path.clone(), inode: self.inode, former: former.clone() };
            let setting = Setting { former, shown: None, _record: crate::record(&change)? };
            self.settings.insert(path.clone(), setting);
        }
        Ok(self.settings.get_mut(&path).expect("it was inserted"))
    }

    /// systemd enables a controller only where a unit has asked for it.
    fn need(&mut self, controller: &str) -> Result<()> {
        let _lock = tree::lock(&self.path);
        for above in tree::lineage(self.path.parent().unwrap_or(&self.path)) {
            let is_held = self.needs.iter().any(|it| it.0 == above && it.1 == controller);
            if is_held || tree::provides(above, controller) {
                continue;
            }
            let record = crate::record(&Change::Controller(above.into(), controller.into()))?;
            let (held, result) = match tree::enable(above, controller) {
                Ok(held) => (Some(held), Ok(())),
                Err(e) => (None, Err(e)),
            };
            self.needs.push((above.into(), controller.into(), held, record));
            result.context(|| {
                format!("cannot enable the controller `{controller}` below {}", above.display())
            })?;
        }
        Ok(())
    }

    /// How many of its processes the OOM killer has ended. A runtime removes the group of a node
    /// that has ended, with its count. Then a kill on the host counts as the effect of its limit.
    pub(crate) fn oom_kills(&self) -> u64 {
        let ([own, of_host], now) = (self.earlier_kills, oom_kills(&self.path, self.is_v2));
        if self.exists() {
            return now.saturating_sub(own);
        }
        let is_limited = self.settings.keys().any(|it| it.file_stem() == Some("memory".as_ref()));
        u64::from(is_limited && oom_kills_of_host() > of_host)
    }
}

impl Setting {
    fn is_replaced(&self, path: &Path) -> bool {
        self.shown.is_some() && fs::read_to_string(path).ok() != self.shown
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.put_back("");
        if let Some(Err(e)) = self.made.take().map(|(home, _record)| remove(&self.path, &home)) {
            log::warn!("a cgroup was not removed: {e}");
        }
        while let Some((above, controller, held, _record)) = self.needs.pop() {
            drop(held);
            if let Err(e) = release(&above, &controller) {
                log::warn!("the controller `{controller}` was not released: {e}");
            }
        }
    }
}

fn oom_kills(group: &Path, is_v2: bool) -> u64 {
    let file = if is_v2 { "memory.events" } else { "memory.oom_control" };
    let text = fs::read_to_string(group.join(file)).unwrap_or_default();
    crate::number_after(&text, "oom_kill").unwrap_or(0)
}

fn oom_kills_of_host() -> u64 {
    let text = fs::read_to_string("/proc/vmstat").unwrap_or_default();
    crate::number_after(&text, "oom_kill").unwrap_or(0)
}

/// The number of a limit, divided by its period if it has one. `None` for no limit: `max`, or -1.
fn amount(limit: &str) -> Option<f64> {
    let mut numbers = limit.split_whitespace().map(|it| it.parse::<u64>().ok());
    Some(numbers.next()?? as f64 / numbers.next().unwrap_or(Some(1))? as f64)
}
