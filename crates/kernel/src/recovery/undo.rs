//! Records what the helper of a node changes on its host, so that it can be undone after a SIGKILL.
//!
//! Each change has a file in the run directory, written before the change and deleted after it was
//! undone. The helper holds a lock on the file, so a file without a lock belongs to a dead one.
//! A record may contain a command for root, so it is trusted only if no other user can have written
//! it. `host/undo.rs` undoes the changes.

use super::record::{boot_id, directory, make_directory, unwritable};
use crate::net::netns::{NetNs, NsRef};
use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;
use raftq_common::Error;
use raftq_common::clock::{Deadline, now_ns};
use raftq_common::process::{self, Stat};
use raftq_core::rules::host_faults::Response;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const ENDING: &str = "undo";

/// How long undoing one change may take, besides the timeout of a command.
const UNDO_MAX: Duration = Duration::from_secs(20);

/// The environment variables that say where binaries, runtimes and clusters are. Others may be
/// secrets, so they are not recorded for raftq's own commands.
const RECORDED: [&str; 11] = [
    "PATH",
    "HOME",
    "KUBECONFIG",
    "DOCKER_HOST",
    "DOCKER_CONTEXT",
    "DOCKER_CONFIG",
    "CONTAINER_HOST",
    "CONTAINERS_CONF",
    "CONTAINERS_STORAGE_CONF",
    "CONTAINERD_ADDRESS",
    "CONTAINERD_NAMESPACE",
];

/// A change of the host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    /// A cgroup was made at this path, for processes of its parent.
    Cgroup(PathBuf),
    /// A cgroup was made at the first path, for processes of the second.
    CgroupOutside(PathBuf, PathBuf),
    /// A controller is needed below a cgroup of version 2.
    Controller(PathBuf, String),
    /// A file of a cgroup was changed.
    Setting {
        /// The file.
        path: PathBuf,
        /// The inode of its cgroup: a restarted service gets a new one at the same path.
        inode: u64,
        /// What it contained.
        former: String,
    },
    /// A process had this soft limit of open files.
    Files(ProcessId, u64),
    /// Clocks were made wrong.
    Clocks {
        /// It is in the vDSO of all processes with these clocks.
        mark: u32,
        /// The first of them.
        processes: Vec<ProcessId>,
    },
    /// A command of the user was started.
    Command(Box<Undo>),
}

/// How to undo a command of the user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Undo {
    /// The name of its rule.
    pub rule: String,
    /// It is in the environment of all processes of the command.
    pub mark: String,
    /// The program of `undo`, with its arguments.
    pub words: Option<Vec<String>>,
    /// How long that may take.
    pub timeout: Duration,
    /// The first process of the node.
    pub node: Option<ProcessId>,
    /// The namespace of the node.
    pub net: Network,
    /// The working directory.
    pub directory: PathBuf,
    /// The whole environment: without a variable, a command may do something else.
    pub environment: Vec<(OsString, OsString)>,
    /// Whether `environment` is only a part, and the rest is that of the raftq that undoes it.
    #[serde(default)]
    pub inherits: bool,
}

/// What identifies a process: its number, and when it started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessId {
    /// Its number, which another process may have by now.
    pub pid: u32,
    pub(crate) start_time: u64,
}

impl ProcessId {
    /// The process that has this number now, unless it has ended.
    #[must_use]
    pub fn of(pid: u32) -> Option<Self> {
        let stat = Stat::of(pid).filter(|stat| stat.lives())?;
        Some(Self { pid, start_time: stat.start_time })
    }

    /// Its number, while it runs.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        (Self::of(self.pid) == Some(*self)).then_some(self.pid)
    }
}

/// What identifies a network namespace. Its inode is used again, its cookie (Linux 5.14) is not.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Network(NsRef, Option<u64>);

impl Network {
    /// The identity of this one.
    #[must_use]
    pub fn of(net: &NetNs) -> Self {
        let socket = net.enter(UnixDatagram::unbound).ok().and_then(Result::ok);
        Self(net.reference().clone(), socket.as_ref().and_then(cookie))
    }

    /// Finds it again; `None` if it is gone.
    pub fn find(&self) -> io::Result<Option<NetNs>> {
        Ok(NetNs::find(&self.0)?.filter(|found| Self::of(found).1 == self.1))
    }
}

#[expect(unsafe_code, reason = "nix does not have this socket option")]
fn cookie(socket: &UnixDatagram) -> Option<u64> {
    const SO_NETNS_COOKIE: i32 = 71;
    let (fd, mut cookie, mut size) = (socket.as_raw_fd(), 0_u64, 8);
    let value = (&raw mut cookie).cast();
    // SAFETY: the kernel writes at most `size` bytes.
    let result =
        unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, SO_NETNS_COOKIE, value, &raw mut size) };
    (result == 0).then_some(cookie)
}

/// The content of a record.
#[derive(Debug, Serialize, Deserialize)]
pub struct Content {
    boot_id: String,
    /// The change.
    pub change: Change,
}

/// The record of a change. Dropping it deletes it.
#[derive(Debug)]
pub struct Recorded {
    path: PathBuf,
    _locked: File,
}

impl Recorded {
    /// Records a change that is about to be made.
    pub fn new(change: &Change) -> Result<Self, Error> {
        Self::write(change).map_err(|e| unwritable(&directory(), &e))
    }

    /// Records a change that this command undoes, in the directory and the network namespace of
    /// this process. `rule` names the change in messages.
    pub fn until_run(rule: &str, words: Vec<String>, timeout: Duration) -> Result<Self, Error> {
        let net = NetNs::current().map_err(|e| unwritable(&directory(), &e))?;
        Self::new(&Change::Command(Box::new(Undo {
            rule: rule.to_owned(),
            mark: format!("{:016x}", fastrand::u64(..)),
            words: Some(words),
            timeout,
            node: None,
            net: Network::of(&net),
            directory: std::env::current_dir().unwrap_or_else(|_| "/".into()),
            environment: RECORDED
                .iter()
                .filter_map(|name| Some((name.into(), std::env::var_os(name)?)))
                .collect(),
            inherits: true,
        })))
    }

    /// Leaves the record for `raftq clean`, because the change could not be undone.
    pub fn leave(mut self) {
        self.path = PathBuf::new();
    }

    fn write(change: &Change) -> io::Result<Self> {
        make_directory()?;
        let text = serde_json::to_vec(&Content { boot_id: boot_id()?, change: change.clone() })?;
        // Changes are undone by their names, from the last one. Controllers are shared, so they
        // have to wait for the limits of all helpers.
        let rank = u8::from(!matches!(change, Change::Controller(..)));
        loop {
            let name = format!("{rank}-{:020}-{}.{ENDING}", now_ns().0, std::process::id());
            let path = directory().join(name);
            let mut file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
            file.lock()?;
            // Before it was locked, it may have been taken for that of a dead helper.
            if file.metadata()?.nlink() > 0 {
                let recorded = Self { path, _locked: file.try_clone()? };
                return file.write_all(&text).map(|()| recorded);
            }
        }
    }
}

impl Drop for Recorded {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Undoes the changes of dead helpers, the latest first. Returns a sentence for each thing that was
/// done or has failed. A record stays after a failure, unless it has a command: that runs once.
#[must_use]
pub fn all() -> Vec<Result<String, String>> {
    let one = |path: PathBuf| {
        let failed = |why: String| format!("the record {}: {why}", path.display());
        let (file, change) = match take(&path) {
            Ok(taken) => taken?,
            Err(e) => return Some(Err(failed(format!("{e}; check it, then delete it")))),
        };
        let (limit, once) = match change {
            Change::Command(undo) => (UNDO_MAX.saturating_add(undo.timeout), true),
            _ => (UNDO_MAX, false),
        };
        let done = undo(&file, limit).unwrap_or_else(|e| Err(e.to_string()));
        if done.is_ok() || once {
            let _ = fs::remove_file(&path);
        }
        done.inspect(|done| done.iter().for_each(|it| log::info!("{it}")))
            .map_err(failed)
            .transpose()
    };
    thaw();
    paths().into_iter().filter_map(one).collect()
}

/// Thaws the cgroups that dead helpers have left frozen. This needs no capability.
pub(crate) fn thaw() {
    thaw_all(paths().iter().map(|record| take(record)));
}

/// The same for the living helpers of the raftq with this pid, which does not respond.
pub fn thaw_for(raftq: u32) {
    let is_own = |record: &&PathBuf| {
        let helper = record.file_stem().and_then(|name| name.to_str()?.rsplit('-').next());
        helper.and_then(|pid| Stat::of(pid.parse().ok()?)).is_some_and(|it| it.parent == raftq)
    };
    thaw_all(paths().iter().filter(is_own).map(|record| read(record, false)));
}

fn thaw_all(records: impl Iterator<Item = io::Result<Option<(File, Change)>>>) {
    for record in records {
        if let Ok(Some((_, Change::Setting { path, inode, former }))) = record
            && (path.ends_with("cgroup.freeze") || path.ends_with("freezer.state"))
        {
            // `all` reports what fails.
            let _ = put_back(&path, inode, &former);
        }
    }
}

/// Undoes a [`Change::Setting`]. Returns whether its cgroup still exists.
pub fn put_back(path: &Path, inode: u64, former: &str) -> io::Result<bool> {
    let group = path.parent().filter(|_| path.exists()).and_then(|it| it.metadata().ok());
    let exists = group.is_some_and(|group| group.ino() == inode);
    if exists { fs::write(path, former).map(|()| true) } else { Ok(false) }
}

fn paths() -> Vec<PathBuf> {
    let entries = fs::read_dir(directory()).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|it| it == ENDING));
    paths.sort_by(|one, other| other.cmp(one));
    paths
}

/// Locks and reads a record. `None` if its helper lives, or nothing is left to undo.
fn take(path: &Path) -> io::Result<Option<(File, Change)>> {
    read(path, true)
}

/// Reads a record, if it can be trusted. Unless it `takes` it, its helper may live.
fn read(path: &Path, takes: bool) -> io::Result<Option<(File, Change)>> {
    let opened = File::open(directory())?;
    let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
    let name = path.file_name().unwrap_or_default();
    let mut file = match openat(&opened, name, flags, Mode::empty()) {
        Err(nix::Error::ENOENT) => return Ok(None),
        opened => File::from(opened?),
    };
    match if takes { file.try_lock() } else { Ok(()) } {
        Err(TryLockError::WouldBlock) => return Ok(None),
        locked => locked?,
    }
    let about = file.metadata()?;
    if about.nlink() == 0 {
        return Ok(None);
    }
    let own = nix::unistd::geteuid().as_raw();
    for (what, about) in [("its directory", &opened.metadata()?), ("it", &about)] {
        if ![0, own].contains(&about.uid()) || about.mode() & 0o022 != 0 {
            return Err(io::Error::other(format!("not trusted: another user can write to {what}")));
        }
    }
    if !about.is_file() {
        return Err(io::Error::other("not trusted: it is not a regular file"));
    }
    // If it is empty, its helper was killed before the change.
    let content = (about.len() > 0).then(|| serde_json::from_reader(io::BufReader::new(&file)));
    let this_boot = boot_id()?;
    match content.transpose()? {
        Some(Content { boot_id, change }) if boot_id == this_boot => {
            file.rewind().map(|()| Some((file, change)))
        }
        _ if takes => fs::remove_file(path).map(|()| None),
        _ => Ok(None),
    }
}

/// Runs `raftq host undo`, with the record as its input.
fn undo(record: &File, limit: Duration) -> io::Result<Response> {
    let mut command = Command::new("/proc/self/exe");
    command.args(["host", "undo"]).stdin(record.try_clone()?).stdout(Stdio::piped());
    let mut child = command.spawn()?;
    if !process::ends_before(&process::open(child.id())?, Deadline::after(limit)) {
        child.kill()?;
        return Ok(Err(format!("it was not undone within {limit:?}")));
    }
    child.wait()?;
    // The response is shorter than the buffer of a pipe.
    let mut text = String::new();
    child.stdout.take().expect("it is piped").read_to_string(&mut text)?;
    Ok(serde_json::from_str(&text)?)
}
