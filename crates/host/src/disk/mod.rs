//! The disk of a node.
//!
//! ```text
//! node -> FUSE layer, if a rule needs it -> ext4 or XFS -> loop device -> an image without a name
//!
//! device.rs     the loop device;  files.rs  the files on it, and damage to them
//! layer.rs      passes operations on to the file system below (mounted.rs, passthrough.rs,
//!               inodes.rs)
//!   reads_writes.rs, syncs.rs, auto_da_alloc.rs   behave as ext4 does (file_state.rs, caller.rs)
//! faults.rs     delays them, or lets them fail;  last_operations.rs  those before a hold
//! sweep.rs      the points of `hold: each`
//! cache.rs      what was changed through the layer, and not synced:
//!   names.rs      names, which a power failure undoes
//!   writes.rs     writes;  torn.rs  the parts of them that survive it
//!   unsynced.rs   pages, and those that a failed sync has not written
//!   syncfs.rs     notices `syncfs`
//! ```
//!
//! `hang` blocks operations in the layer and does not freeze the file system, which would stay
//! frozen and mounted if raftq and its helper were killed.

mod auto_da_alloc;
mod cache;
mod caller;
mod device;
mod faults;
mod file_state;
mod files;
mod inodes;
mod last_operations;
mod layer;
mod mounted;
mod names;
mod passthrough;
mod reads_writes;
mod sweep;
mod syncfs;
mod syncs;
mod torn;
mod unsynced;
mod writes;

use crate::lock;
use device::Device;
use faults::Faults;
use fuser::INodeNo;
use mounted::Mounted;
use names::Names;
use nix::libc::O_TMPFILE;
use nix::mount::{MntFlags, MsFlags, mount, umount, umount2};
use nix::sched::{CloneFlags, unshare};
use raftq_common::clock::{since, wait_for};
use raftq_common::disk_report::DiskReport;
use raftq_common::error::{Context, Error, Result};
use raftq_common::host_fault::{Damage, DiskPlan, FileSystem, IoFault};
use raftq_common::mounts;
use raftq_common::process::{self, Signal};
use raftq_core::rules::host_faults::Observed;
use raftq_kernel::loop_device;
use rustix::fs::{FallocateFlags, fallocate, syncfs};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use torn::Tearing;
use writes::Writes;

/// The size of a disk. Only what is written takes space.
const SIZE: u64 = 2 << 30;

/// The size of a block, and of the pages that faults are about.
const PAGE: usize = 4096;

/// A disk writes this many bytes completely or not at all.
const SECTOR: usize = 512;

const WHOLE_FILE: Range<u64> = 0..u64::MAX;

/// Below the layer, the directories for what the node sees, and for what it has removed.
const DIRECTORIES: [&str; 2] = ["data", "removed"];

/// How the path of an open file ends that has no name any more, as in `/proc`.
pub(crate) const REMOVED: &str = "(deleted)";

pub(crate) struct Disk {
    pub(crate) faults: Arc<Faults>,
    directory: PathBuf,
    plan: DiskPlan,
    device: Arc<Device>,
    /// The node's directory in the file system below the layer, while that is mounted.
    root: Option<File>,
    has_layer: bool,
    layer: Option<Mounted>,
    /// Whether the node has synced no directory since the disk was formatted.
    is_new: bool,
    /// A file without a name that takes all free space.
    filler: Option<Arc<File>>,
    /// The rules that fill it, each with the count of operations without space at its start.
    filled_by: BTreeMap<String, u64>,
    /// How many changes the layer had counted at the first power failure.
    changes_before_failure: Option<u64>,
}

impl Disk {
    /// Mounts an empty disk at `directory`, in a new mount namespace of this process.
    pub(crate) fn new(directory: PathBuf, plan: DiskPlan) -> Result<Self> {
        let attach = || {
            unshare(CloneFlags::CLONE_NEWNS)?;
            let none = None::<&str>;
            mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
            Device::new(&directory).map(Arc::new)
        };
        let device = attach()
            .context(|| "a disk of its own needs root, loop devices and Linux 5.8".into())?;
        let mut disk = Self {
            faults: Arc::default(),
            directory,
            plan,
            device,
            root: None,
            has_layer: plan.layer && mounted::device().is_ok(),
            layer: None,
            is_new: true,
            filler: None,
            filled_by: BTreeMap::new(),
            changes_before_failure: None,
        };
        disk.format().map(|()| disk)
    }

    /// Removes everything.
    pub(crate) fn format(&mut self) -> Result<()> {
        self.unmount()?;
        self.is_new = true;
        let (program, package, options) = match self.plan.kind {
            FileSystem::Xfs => ("mkfs.xfs", "xfsprogs", "-qf"),
            _ => ("mkfs.ext4", "e2fsprogs", "-qF -b4096 -m0 -Jsize=16 -Elazy_itable_init=1"),
        };
        let path = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default());
        let made = Command::new(program)
            .env("PATH", path)
            .args(options.split(' '))
            .arg(&self.device.path)
            .output();
        let made = made.context(|| format!("{program} of the package {package} is needed"))?;
        if !made.status.success() {
            return Err(Error::new(format!(
                "{program}: {}",
                String::from_utf8_lossy(&made.stderr).trim()
            )));
        }
        // Some systems refuse a data directory that is not empty.
        self.mount(|root| fs::remove_dir(root.join("lost+found")).or(Ok(())))
    }

    /// The directory of the file system below the layer.
    fn root(&self) -> Result<PathBuf> {
        self.root.as_ref().map(path_of).ok_or_else(|| Error::new("its disk is not mounted"))
    }

    /// Gets ready for a start of the node, which needs these files.
    pub(crate) fn prepare(&mut self, files: &[(PathBuf, String)]) -> io::Result<()> {
        let root = self.root().map_err(io::Error::other)?;
        self.faults.set_released(false);
        for (path, text) in files {
            let path = root.join(path.strip_prefix(&self.directory).unwrap_or(path));
            // The disk may be full by now.
            if !fs::read(&path).is_ok_and(|there| there == text.as_bytes()) {
                fs::create_dir_all(path.parent().unwrap_or(&root))?;
                fs::write(&path, text)?;
                let file = File::open(&path)?;
                file.sync_all().and_then(|()| self.note_change(&file))?;
            }
        }
        // Otherwise the fault would hardly meet a read.
        if let Some(layer) = self.layer.as_ref().filter(|_| self.faults.disturb_reads()) {
            for (inode, _) in layer.below.inodes.all() {
                layer.below.inodes.known(inode, |it| it.is_stale = true);
            }
        }
        Ok(())
    }

    /// Returns the places, if there are any.
    pub(crate) fn damage(&self, damage: &Damage, seed: u64) -> Result<Option<String>> {
        files::damage((&self.root()?, &self.device), (damage, seed), |file| self.note_change(file))
            .context(|| "damaging files".into())
    }

    /// A file was changed below the layer. The node sees that when it opens the file again.
    fn note_change(&self, file: &File) -> io::Result<()> {
        let inode = INodeNo(file.metadata()?.ino());
        self.layer.iter().for_each(|it| it.below.inodes.known(inode, |it| it.is_stale = true));
        Ok(())
    }

    /// Saves all that the node has written so far.
    pub(crate) fn sync(&self) -> io::Result<()> {
        match (&self.layer, &self.root) {
            (Some(layer), _) => layer.below.cache.sync_all(),
            (None, root) => root.iter().try_for_each(|root| Ok(syncfs(root)?)),
        }
    }

    /// Its own, and that of its layer.
    pub(crate) fn devices(&self) -> io::Result<Vec<u64>> {
        let layer = self.layer.as_ref().map(|it| it.below.device);
        Ok(layer.into_iter().chain([self.device.file.metadata()?.rdev()]).collect())
    }

    /// The count of its changes from the last call until a power failure, if one came.
    pub(crate) fn report_use(&mut self) -> Observed {
        self.faults.take_changes();
        let count = self.changes_before_failure.take().map(DiskReport::Affected);
        count.map_or(Observed::DONE, Observed::Disk)
    }

    /// Drops what was not synced, except for parts that this seed chooses. The node has ended.
    pub(crate) fn lose_power(
        &mut self,
        torn: Option<u64>,
        journal_commit: bool,
    ) -> Result<Option<String>> {
        let (root, failed) = (self.root()?, || "cutting the power".to_owned());
        let below = self.layer.as_ref().map(|layer| Arc::clone(&layer.below));
        let (mut remarks, mut writes) = (Vec::new(), Writes::default());
        if let Some(cache) = below.as_ref().map(|it| &it.cache) {
            self.changes_before_failure.get_or_insert(self.faults.take_changes());
            cache.catch_up().context(failed)?;
            if let Some(mut names) = cache.names() {
                remarks.extend(names.lose(&root, torn).context(failed)?);
                self.is_new = names.is_new;
            }
            remarks.extend(lock(&cache.saved_by_host).map(|at| {
                format!(
                    "a `sync` on this host had saved all changes until {:.1?} before",
                    since(at)
                )
            }));
        } else if torn.is_some() {
            writes = Writes::guess(&root).context(failed)?;
        }
        let (mut tearing, root) = (
            torn.map(|seed| Tearing::new(seed, self.plan.kind, below.is_some())),
            File::open(&root).context(failed)?,
        );
        if let Some(tearing) = &mut tearing {
            tearing.commits |= journal_commit;
        }
        if journal_commit || tearing.as_ref().is_some_and(|it| it.commits) {
            device::commit(&root).context(failed)?;
        }
        loop_device::shut_down(&{ root }, &self.device.file).context(failed)?;
        let unsynced = below.map(|below| {
            writes = std::mem::take(&mut *lock(&below.cache.writes));
            std::mem::take(&mut *lock(&below.cache.unsynced))
        });
        self.unmount()?;
        self.mount(|root| {
            unsynced.unwrap_or_default().revert(root)?;
            remarks.extend(tearing.map(|it| it.keep_parts(root, writes)).transpose()?);
            Ok(())
        })?;
        Ok((!remarks.is_empty()).then(|| remarks.join("; ")))
    }

    /// Takes all free space until this rule ends.
    pub(crate) fn fill(&mut self, rule: &str) -> Result<()> {
        self.filled_by.insert(rule.into(), self.faults.without_space());
        self.adjust_filler()
    }

    /// Ends the rule, if it has filled the disk.
    pub(crate) fn free(&mut self, rule: &str) -> Option<Result<Observed>> {
        let before = self.filled_by.remove(rule)?;
        let freed = self.adjust_filler();
        let observed = match (self.faults.without_space() - before, self.why_no_layer()) {
            (0, Some(why)) => Observed::Missed(format!("its operations cannot be seen: {why}")),
            (0, None) => Observed::Missed("no operation of the disk needed new space".into()),
            (failed, _) => Observed::Disk(DiskReport::Affected(failed)),
        };
        Some(freed.map(|()| observed))
    }

    fn adjust_filler(&mut self) -> Result<()> {
        let is_full = !self.filled_by.is_empty();
        let kept = self.filler.take().filter(|_| is_full);
        if let Some(mut names) = self.layer.as_ref().and_then(|layer| layer.below.cache.names()) {
            names.set_full(is_full).context(|| "freeing the space of removed files".into())?;
        }
        if is_full {
            let filler = match kept {
                Some(kept) => kept,
                None => Arc::new(nameless(&self.root()?).context(|| "filling the disk".into())?),
            };
            let (mut size, mut step) = (0, SIZE);
            while step >= PAGE as u64 {
                match fallocate(&filler, FallocateFlags::empty(), size, step) {
                    Ok(()) => size += step,
                    Err(rustix::io::Errno::NOSPC) => step /= 2,
                    Err(e) => return Err(e).context(|| "filling the disk".into()),
                }
            }
            let filler = self.filler.insert(filler);
            if let Some(layer) = &self.layer {
                *lock(&layer.below.cache.filler) = Arc::downgrade(filler);
            }
        }
        Ok(())
    }

    pub(crate) fn disturb(&self, rule: &str, fault: &IoFault, seed: u64) -> Result<()> {
        if let Some(why) = self.why_no_layer() {
            return Err(Error::new(why));
        }
        self.faults.begin(rule, fault, seed);
        Ok(())
    }

    /// Why the disk has no FUSE layer; `None` if it has one.
    pub(crate) fn why_no_layer(&self) -> Option<&'static str> {
        self.layer.is_none().then_some(if self.plan.layer {
            "this host needs FUSE, and /dev/fuse cannot be opened"
        } else {
            "the scenario needs such a rule from its start, for instance with `at: switch`"
        })
    }

    /// Mounts the disk. `change` is called before the node can see it.
    fn mount(&mut self, change: impl FnOnce(&Path) -> io::Result<()>) -> Result<()> {
        // The image does not outlive the run, so barriers would sync it for nothing.
        let (kind, options) = match self.plan.kind {
            FileSystem::Xfs => ("xfs", ""),
            FileSystem::Ext4Defaults => ("ext4", "nobarrier,noinit_itable"),
            // By default ext4 makes up for a missing sync before a rename, unlike other systems.
            _ => ("ext4", "noauto_da_alloc,nobarrier,dioread_lock,noinit_itable"),
        };
        let failed = || format!("mounting {kind}");
        mount(
            Some(&self.device.path),
            &self.directory,
            Some(kind),
            MsFlags::MS_NOATIME,
            Some(options),
        )
        .context(failed)?;
        let root = self.root.insert(File::open(&self.directory).context(failed)?);
        let mut hidden = None;
        if self.has_layer {
            let [data, removed] = DIRECTORIES.map(|name| {
                let path = self.directory.join(name);
                fs::create_dir_all(&path).and_then(|()| File::open(path)).context(failed)
            });
            (*root, hidden) = (data?, Some(removed?));
        }
        change(&path_of(root)).context(failed)?;
        syncfs(&*root).context(failed)?;
        if let Some(hidden) = hidden {
            let loses_names = self.plan.kind == FileSystem::Own;
            let names = loses_names.then(|| Names::new(root, hidden, self.is_new));
            let names = names.transpose().context(failed)?;
            let (below, faults) = ((&*root, Arc::clone(&self.device)), Arc::clone(&self.faults));
            let layer = Mounted::new(&self.directory, below, (self.plan.kind, names), faults);
            self.layer = Some(layer.context(|| "mounting the FUSE layer".into())?);
        }
        self.adjust_filler()
    }

    /// Removes what the node has mounted on its disk, as a restart of its host would.
    fn detach_mounts_of_node(&self) {
        let own = usize::from(self.root.is_some()) + usize::from(self.layer.is_some());
        for at in mounts::points_in(&self.directory).iter().flatten().skip(own) {
            // It may have gone with one above it.
            let _ = umount2(at, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW);
        }
    }

    fn unmount(&mut self) -> Result<()> {
        self.faults.set_released(true);
        self.detach_mounts_of_node();
        (self.layer, self.filler) = (None, None);
        if self.root.take().is_none() {
            return Ok(());
        }
        // The kernel closes the files of a killed process a little later.
        let (limit, step) = (Duration::from_secs(3), Duration::from_millis(2));
        wait_for("all files on its disk to be closed", limit, step, || umount(&self.directory).ok())
    }
}

impl Drop for Disk {
    /// Ends what is left of the node, which would keep the namespace and its mounts.
    fn drop(&mut self) {
        self.detach_mounts_of_node();
        let space = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
        let own = std::process::id();
        let Some(ours) = space(own) else { return };
        let is_inside = |pid: &u32| *pid != own && space(*pid).as_ref() == Some(&ours);
        for pid in process::all().filter(is_inside) {
            // Checked again, because the pid may have been used again before it was opened.
            if let Some(pidfd) = process::open(pid).ok().filter(|_| is_inside(&pid)) {
                let _ = process::send(&pidfd, Signal::KILL);
            }
        }
    }
}

/// A path that leads to an open file, whatever its name is and whatever is mounted above it.
pub(crate) fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// The positions of the pages that have these bytes.
fn pages(range: &Range<u64>) -> impl Iterator<Item = u64> + use<> {
    let first = if range.is_empty() { range.end } else { range.start - range.start % PAGE as u64 };
    (first..range.end).step_by(PAGE)
}

fn nameless(directory: &Path) -> io::Result<File> {
    File::options().read(true).write(true).mode(0o600).custom_flags(O_TMPFILE).open(directory)
}
