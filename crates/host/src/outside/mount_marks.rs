//! Notices that a node changes a file on a mount whose names are not watched. The node has mount
//! namespaces of its own, so the changes of other programs are not reported.

use crate::{lock, status};
use crossbeam_channel::{Sender, bounded};
use nix::sys::fanotify::{Fanotify, MarkFlags, MaskFlags};
use raftq_common::mounts::Mount;
use raftq_common::text::quoted_path;
use rustix::fs::{CWD, Gid, Uid, fstatfs};
use rustix::thread::{
    CapabilitiesSecureBits, set_capabilities_secure_bits, set_thread_res_gid, set_thread_res_uid,
};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The types of NFS, CIFS, SMB2 and FUSE, by `statfs(2)`.
const REMOTE: [i128; 4] = [0x6969, 0xff53_4d42, 0xfe53_4d42, 0x6573_5546];

/// How long a mount is waited for. One whose server does not respond is watched from the moment
/// it does. The node cannot use it before then.
const RESPONDS_WITHIN: Duration = Duration::from_secs(1);

/// Changes of mapped memory have no event of their own.
pub(super) const CHANGES: MaskFlags = MaskFlags::FAN_MODIFY.union(MaskFlags::FAN_CLOSE_WRITE);

/// The user and group of a process. NFS and FUSE may let it in, and not root.
type Credentials = (u32, u32);

#[derive(Clone, Default)]
pub(super) struct MountMarks(Arc<Mutex<Marks>>);

#[derive(Default)]
struct Marks {
    /// By the number of the mount. They are made, or on their way.
    begun: BTreeSet<(u64, Credentials)>,
    error: Option<String>,
}

impl MountMarks {
    /// Watches those of these mounts, each of a process, that are new.
    pub(super) fn add(&self, events: &Arc<Fanotify>, mounts: Vec<(u32, Mount)>) {
        let (working, done) = bounded::<()>(0);
        for (pid, mount) in mounts {
            let id = |key| status(pid, key)?.try_into().ok();
            let Some(user) = id("Uid:").zip(id("Gid:")) else { continue };
            if lock(&self.0).begun.insert((mount.id, user)) {
                self.mark_aside(Arc::clone(events), (pid, user), mount, working.clone());
            }
        }
        drop(working);
        let _ = done.recv_timeout(RESPONDS_WITHIN);
    }

    /// Lets `add` take all other mounts for new.
    pub(super) fn forget_except(&self, lasting: &BTreeSet<u64>) {
        lock(&self.0).begun.retain(|(id, _)| lasting.contains(id));
    }

    /// Why a mount is not watched, if so.
    pub(super) fn error(&self) -> Option<String> {
        lock(&self.0).error.clone()
    }

    fn mark_aside(
        &self,
        events: Arc<Fanotify>,
        (pid, user): (u32, Credentials),
        mount: Mount,
        working: Sender<()>,
    ) {
        let marks = Arc::clone(&self.0);
        let job = move || {
            let mut path = OsString::from(format!("/proc/{pid}/root"));
            path.push(&mount.at);
            match mark(&events, Path::new(&path), user) {
                Ok(true) => {}
                Ok(false) => drop(lock(&marks).begun.remove(&(mount.id, user))),
                Err(e) => {
                    lock(&marks).error =
                        Some(format!("{} cannot be watched: {e}", quoted_path(&mount.at)));
                }
            }
            drop(working);
        };
        if let Err(e) = std::thread::Builder::new().spawn(job) {
            lock(&self.0).error = Some(format!("no thread can be started: {e}"));
        }
    }
}

/// Stops watching the mount of this file, if a server has it. That would keep a removed file under
/// another name while an event refers to it, and the node could not remove the directory.
pub(super) fn leave_if_remote(events: &Fanotify, file: &File) -> io::Result<bool> {
    let is_remote = REMOTE.contains(&(i128::from(fstatfs(file)?.f_type) & 0xffff_ffff));
    if is_remote {
        let how = MarkFlags::FAN_MARK_REMOVE | MarkFlags::FAN_MARK_MOUNT;
        // An earlier event may have removed the mark.
        let _ = events.mark(how, CHANGES, file, None::<&str>);
    }
    Ok(is_remote)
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
