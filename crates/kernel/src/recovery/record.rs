//! Records what each raftq installs in the firewall. The record is written under `/run/raftq`
//! before the rules are installed, so that a later process can remove them.
//!
//! Each run has one file, replaced by renaming, so a reader never sees half of it. Attaching and
//! cleaning hold [`lock`]. A record belongs to a live raftq if the process that wrote it still
//! runs: same boot, same pid, same start time. Next: `clean.rs`.

use crate::control_socket::listener;
use crate::firewall::chains::CHAIN;
use crate::firewall::iptables::{Installed, Prepared};
use crate::net::links;
use crate::net::netns::{NetNs, NsRef};
use crate::net::topology::{Plan, Topology, ips};
pub use crate::state_directory::{directory, is_common_directory};
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use nix::poll::{PollTimeout, poll};
use raftq_common::process::Stat;
use raftq_common::{Error, clock};
use raftq_core::rules::table::Node;
use raftq_core::time::Nanos;
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// The longest wait for another raftq that is attaching or cleaning.
const LOCK_LIMIT: Nanos = Nanos::from_secs(10);

/// One run of raftq.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    /// The id of the run, which is in the names of its chains and its file.
    pub run_id: String,
    /// Its process id.
    pub pid: u32,
    /// When it started, in the kernel's ticks since boot.
    pub start_time: u64,
    /// The kernel's id of the boot.
    pub boot_id: String,
    /// The nodes of the cluster.
    pub nodes: Vec<RecordedNode>,
    /// The namespaces that the cluster's packets pass.
    pub namespaces: Vec<NsRef>,
    /// The rules that it has installed, or was about to install.
    pub installed: Vec<Installed>,
    /// The queue numbers that it uses: first one for each site, which its rules refer to, then
    /// those of the second queues, which no rule refers to.
    pub queues: Vec<u16>,
    /// Its guardian process.
    pub guardian: Option<u32>,
}

/// A node as another raftq needs to know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedNode {
    /// Its name in its rule file.
    pub name: String,
    /// Its peer endpoints.
    pub endpoints: Vec<SocketAddr>,
}

/// The lock of the run directory, held while records and firewall change together.
#[derive(Debug)]
pub struct Lock(Flock<File>);

impl AsFd for Lock {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Takes the lock of the run directory; waits for another raftq, but only for a limited time.
pub fn lock() -> Result<Lock, Error> {
    let path = directory().join("lock");
    let failed = |e: io::Error| unwritable(&path, &e);
    make_directory().map_err(failed)?;
    let mut options = File::options();
    let mut file = options.write(true).create(true).mode(0o600).open(&path).map_err(failed)?;
    let limit = clock::now_ns() + LOCK_LIMIT;
    loop {
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => return Ok(Lock(lock)),
            Err((again, Errno::EWOULDBLOCK)) if clock::now_ns() < limit => file = again,
            Err((_, Errno::EWOULDBLOCK)) => {
                return Err(Error::with_hint(
                    format!("another raftq has locked {} for over 10 s", path.display()),
                    format!("find it with: fuser -v {}", path.display()),
                ));
            }
            Err((_, e)) => return Err(failed(e.into())),
        }
        let _ = poll(&mut [], PollTimeout::from(10u8));
    }
}

/// Every record that can be read, live or not, in the order of their names.
#[must_use]
pub fn all() -> Vec<Record> {
    files().into_iter().filter_map(|path| read(&path).ok()).collect()
}

/// The rules in all records.
#[must_use]
pub fn installed() -> Vec<Installed> {
    all().into_iter().flat_map(|record| record.installed).collect()
}

/// Record files that cannot be read.
#[must_use]
pub fn unreadable() -> Vec<(PathBuf, io::Error)> {
    files().into_iter().filter_map(|path| read(&path).err().map(|e| (path, e))).collect()
}

/// The live raftq that controls one of these nodes already, if there is one.
#[must_use]
pub fn conflict(nodes: &[Node], plan: &Plan) -> Option<Record> {
    let passed = passed(nodes, plan);
    let here =
        |other: &Record| other.namespaces.iter().any(|ns| passed.iter().any(|own| own.id == ns.id));
    let endpoints: Vec<_> =
        nodes.iter().flat_map(|n| &n.endpoints).map(|e| e.socket_addr()).collect();
    let same = |node: &RecordedNode| node.endpoints.iter().any(|e| endpoints.contains(e));
    all().into_iter().find(|r| live(r) && here(r) && r.nodes.iter().any(same))
}

/// Whether the raftq that wrote this record still runs.
#[must_use]
pub fn live(record: &Record) -> bool {
    same_boot(record) && start_time(record.pid) == Some(record.start_time)
}

/// Whether the machine has not rebooted since the record was written.
#[must_use]
pub fn same_boot(record: &Record) -> bool {
    boot_id().is_ok_and(|id| id == record.boot_id)
}

impl Record {
    /// A record of this process for a cluster, with a new run id; written by [`Self::save`].
    pub fn new(nodes: &[Node], plan: &Plan) -> Result<Self, Error> {
        let no_proc = || Error::with_hint("/proc does not show this process", "mount /proc");
        let pid = std::process::id();
        let recorded = |node: &Node| RecordedNode {
            name: node.name.clone(),
            endpoints: node.endpoints.iter().map(|e| e.socket_addr()).collect(),
        };
        Ok(Self {
            run_id: new_run_id().map_err(|_| no_proc())?,
            pid,
            start_time: start_time(pid).ok_or_else(no_proc)?,
            boot_id: boot_id().map_err(|_| no_proc())?,
            nodes: nodes.iter().map(recorded).collect(),
            namespaces: passed(nodes, plan),
            installed: Vec::new(),
            queues: Vec::new(),
            guardian: None,
        })
    }

    /// The name of this run's chain.
    #[must_use]
    pub fn chain(&self) -> String {
        format!("{CHAIN}{}", self.run_id)
    }

    /// Adds the rules that are about to be installed. If this run is the last to detach, it also
    /// deletes the tables and chains that other raftqs created. `others` is [`installed`], read
    /// before the rules were prepared. Another raftq may detach without the lock: if its record
    /// were gone already, a table that it created would seem to have existed before.
    pub fn intend(&mut self, prepared: &mut [Prepared], others: &[Installed]) {
        for p in prepared {
            p.installed.inherit(others);
            self.installed.push(p.installed.clone());
        }
    }

    /// Writes the record, or replaces it.
    pub fn save(&self) -> Result<(), Error> {
        let path = self.path();
        self.write(&path).map_err(|e| unwritable(&path, &e))
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        make_directory()?;
        let half = path.with_extension("new");
        let mut options = File::options();
        let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&half)?;
        serde_json::to_writer_pretty(&mut file, self)?;
        file.write_all(b"\n")?;
        fs::rename(&half, path)
    }

    /// Deletes the file, and the control socket that a killed raftq left. Called when nothing else
    /// is left to remove.
    pub fn forget(&self) -> io::Result<()> {
        listener::forget(&listener::path(&self.run_id))?;
        listener::forget(&self.path())
    }

    fn path(&self) -> PathBuf {
        directory().join(format!("{}.json", self.run_id))
    }

    /// Why another raftq must not attach to the same cluster.
    #[must_use]
    pub fn refusal(&self) -> Error {
        let names: Vec<_> = self.nodes.iter().map(|n| n.name.as_str()).collect();
        Error::with_hint(
            format!(
                "another raftq (pid {}) already controls this cluster ({})",
                self.pid,
                names.join(", ")
            ),
            if Stat::of(self.pid).is_some_and(Stat::is_stopped) {
                format!(
                    "it is stopped (Ctrl-Z): continue it with `kill -CONT {0}`, then end it: kill \
                     {0}",
                    self.pid
                )
            } else {
                format!("end it first: kill {}", self.pid)
            },
        )
    }
}

/// The namespaces that a plan's packets pass. Behind a bridge these include the nodes' own, where
/// another raftq may be attached.
fn passed(nodes: &[Node], plan: &Plan) -> Vec<NsRef> {
    let mut all: Vec<_> = plan.sites.iter().map(|site| site.ns.reference().clone()).collect();
    if plan.topology == Topology::Bridge {
        let hub = &plan.sites[0].ns;
        let mut own = NetNs::all_named();
        own.extend(NetNs::all_of_processes());
        own.retain(|ns| {
            let present = links::addresses(ns).unwrap_or_default();
            let is_node = nodes.iter().flat_map(ips).any(|ip| present.iter().any(|a| a.addr == ip));
            is_node && links::behind_bridge(hub, ns).unwrap_or(false)
        });
        all.extend(own.iter().map(|ns| ns.reference().clone()));
    }
    all.sort_by_key(|ns| ns.id);
    all.dedup_by_key(|ns| ns.id);
    all
}

pub(crate) fn make_directory() -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory())
}

fn files() -> Vec<PathBuf> {
    let entries = fs::read_dir(directory()).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.path()).collect();
    files.retain(|path| path.extension().is_some_and(|e| e == "json"));
    files.sort();
    files
}

fn read(path: &Path) -> io::Result<Record> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

/// A new id, which no other run has.
pub fn new_run_id() -> io::Result<String> {
    let mut bytes = [0; 4];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{:08x}", u32::from_ne_bytes(bytes)))
}

pub(crate) fn boot_id() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

fn start_time(pid: u32) -> Option<u64> {
    Stat::of(pid).filter(|stat| !stat.is_ending()).map(|stat| stat.start_time)
}

pub(crate) fn unwritable(path: &Path, e: &io::Error) -> Error {
    let hint = match e.kind() {
        io::ErrorKind::PermissionDenied => "run raftq as root: sudo raftq ...",
        _ => "set RAFTQ_RUN_DIR to a directory that you can write to and that lasts until a reboot",
    };
    Error::with_hint(format!("cannot write {} ({e})", path.display()), hint)
}
