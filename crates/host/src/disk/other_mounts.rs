//! Lets fanotify report the changes of files on all mounts of a node, except its disk. The node
//! has mount namespaces of its own, so the changes of other programs are not reported.

use super::names_outside::NamesOutside;
use crate::{lock, status};
use crossbeam_channel::{Sender, bounded};
use nix::sys::fanotify::{Fanotify, MarkFlags, MaskFlags};
use raftq_common::mounts::{self, Mount};
use raftq_common::text::shown;
use rustix::fs::{CWD, Gid, Uid, fstatfs};
use rustix::thread::{
    CapabilitiesSecureBits, set_capabilities_secure_bits, set_thread_res_gid, set_thread_res_uid,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The file systems that store no files.
const OF_KERNEL: &str = "autofs binfmt_misc bpf cgroup cgroup2 configfs debugfs devpts devtmpfs \
    efivarfs fusectl mqueue nfsd nsfs proc pstore rpc_pipefs securityfs selinuxfs sysfs tracefs";

/// The types of NFS, CIFS, SMB2 and FUSE, by `statfs(2)`.
const REMOTE: [i128; 4] = [0x6969, 0xff53_4d42, 0xfe53_4d42, 0x6573_5546];

/// How long a mount is waited for. One whose server does not respond is watched from the moment
/// it does. The node cannot use it before then.
const RESPONDS_WITHIN: Duration = Duration::from_secs(1);

/// Changes of mapped memory have no event of their own.
pub(super) const CHANGES: MaskFlags = MaskFlags::FAN_MODIFY.union(MaskFlags::FAN_CLOSE_WRITE);

/// The user and group of a process. NFS and FUSE may let it in, and not root.
type Credentials = (u32, u32);

pub(super) struct OtherMounts {
    events: Arc<Fanotify>,
    names: Arc<Mutex<NamesOutside>>,
    /// The devices of the disk and of its layer.
    disk: Vec<u64>,
    marks: Arc<Mutex<Marks>>,
}

#[derive(Default)]
struct Marks {
    /// By the number of the mount. They are made, or on their way.
    begun: BTreeSet<(u64, Credentials)>,
    error: Option<String>,
}

impl OtherMounts {
    pub(super) fn new(events: Arc<Fanotify>, names: Arc<Mutex<NamesOutside>>) -> Self {
        Self { events, names, disk: Vec::new(), marks: Arc::default() }
    }

    /// The node starts with a disk on these devices. The mounts that it had made have ended.
    pub(super) fn start(&mut self, disk: Vec<u64>) {
        self.disk = disk;
        let lasting: BTreeSet<u64> = mounts::own().iter().map(|mount| mount.id).collect();
        lock(&self.marks).begun.retain(|(id, _)| lasting.contains(id));
    }

    /// Watches the mounts of these processes that are new.
    pub(super) fn add(&self, processes: &[u32]) {
        let (working, done) = bounded::<()>(0);
        for &pid in processes {
            let id = |key| status(pid, key)?.try_into().ok();
            let Some(user) = id("Uid:").zip(id("Gid:")) else { continue };
            for mount in with_files(mounts::of(pid).unwrap_or_default(), &self.disk) {
                if lock(&self.marks).begun.insert((mount.id, user)) {
                    self.mark_aside((pid, user), mount, working.clone());
                }
            }
        }
        drop(working);
        let _ = done.recv_timeout(RESPONDS_WITHIN);
    }

    /// Stops watching the mount of this file, if a server has it. That would keep a removed file
    /// under another name while raftq refers to it, and the node could not remove the directory.
    pub(super) fn leave_if_remote(&self, file: &File) -> io::Result<bool> {
        let is_remote = REMOTE.contains(&(i128::from(fstatfs(file)?.f_type) & 0xffff_ffff));
        if is_remote {
            let how = MarkFlags::FAN_MARK_REMOVE | MarkFlags::FAN_MARK_MOUNT;
            // An earlier event may have removed the mark.
            let _ = self.events.mark(how, CHANGES, file, None::<&str>);
        }
        Ok(is_remote)
    }

    /// Lets `add` take all mounts for new.
    pub(super) fn forget(&self) {
        lock(&self.marks).begun.clear();
    }

    /// Why a mount is not watched, if so.
    pub(super) fn error(&self) -> Option<String> {
        lock(&self.marks).error.clone()
    }

    fn mark_aside(&self, (pid, user): (u32, Credentials), mount: Mount, working: Sender<()>) {
        let (events, marks) = (Arc::clone(&self.events), Arc::clone(&self.marks));
        let names = Arc::clone(&self.names);
        let job = move || {
            let mut path = OsString::from(format!("/proc/{pid}/root"));
            path.push(&mount.at);
            match mark(&events, Path::new(&path), user) {
                Ok(true) => lock(&names).watch(&mount, Path::new(&path)),
                Ok(false) => drop(lock(&marks).begun.remove(&(mount.id, user))),
                Err(e) => {
                    let at = mount.at.to_string_lossy();
                    lock(&marks).error = Some(format!("`{}` cannot be watched: {e}", shown(&at)));
                }
            }
            drop(working);
        };
        if let Err(e) = std::thread::Builder::new().spawn(job) {
            lock(&self.marks).error = Some(format!("no thread can be started: {e}"));
        }
    }
}

/// Returns whether the process can use the mount. May block, and changes the user of its thread.
fn mark(events: &Fanotify, path: &Path, (user, group): Credentials) -> io::Result<bool> {
    if user != 0 {
        let (user, group) = (Uid::from_raw(user), Gid::from_raw(group));
        set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)?;
        set_thread_res_gid(group, group, group)?;
        set_thread_res_uid(user, user, user)?;
    }
    let how = MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_MOUNT;
    match events.mark(how, CHANGES, CWD, Some(path)) {
        Ok(()) => Ok(true),
        // The process has ended or may not enter, or the server is gone.
        Err(_) if fs::metadata(path.join(".")).is_err() => Ok(false),
        Err(e) => Err(e.into()),
    }
}

/// The mounts on top that can have data.
fn with_files(all: Vec<Mount>, disk: &[u64]) -> impl Iterator<Item = Mount> {
    let top: BTreeMap<PathBuf, Mount> = all.into_iter().map(|it| (it.at.clone(), it)).collect();
    top.into_values().filter(|mount| {
        // An event would open a device.
        let has_devices = mount.at == Path::new("/dev");
        let is_of_kernel = OF_KERNEL.split_whitespace().any(|kind| kind == mount.kind);
        mount.is_writable && !has_devices && !is_of_kernel && !disk.contains(&mount.device)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_file_system_is_watched_except_the_disk_and_those_of_the_kernel() {
        let all = mounts::parse(
            b"1 0 254:0 / / rw shared:1 - ext4 /dev/vda rw
2 1 0:5 / /proc rw - proc proc rw
3 1 7:3 / /data rw - ext4 /dev/loop3 rw
4 1 0:6 / /home rw - xfs /dev/vdb rw
5 4 0:7 / /home rw - nfs4 server:/home rw
6 1 0:8 / /snap ro - squashfs /dev/loop0 ro
7 1 0:9 / /srv rw - never-heard-of none rw",
        );
        let disk = [rustix::fs::makedev(7, 3)];
        assert_eq!(with_files(all, &disk).map(|it| it.id).collect::<Vec<_>>(), [1, 5, 7]);
    }
}
