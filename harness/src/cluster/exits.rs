//! Nodes that ended unexpectedly, and the callbacks for changes of processes.

use super::expected_exits::Excuse;
use crate::Result;
use crate::error::Context;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use raftq_core::membership::NodeBits;
use std::fmt;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A node that ended unexpectedly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Death {
    /// The node, counted from 0.
    pub node: usize,
    /// Its name.
    pub name: String,
    /// The time at which the death was detected, by [`crate::clock::now`].
    pub at: Duration,
    /// How the process ended.
    pub status: String,
    /// The same, and the last lines of its log.
    pub how: String,
    /// A fault that may make a correct node exit, such as a disk error.
    pub excuse: Option<Excuse>,
}

/// The start or restart of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Start {
    /// The node, counted from 0.
    pub node: usize,
    /// A time at which the old processes had ended and the new one did not exist yet, by
    /// [`crate::clock::now`].
    pub at: Duration,
    /// Whether the data of its previous run was removed.
    pub wiped: bool,
}

/// A change of the state of a node's process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The node, counted from 0.
    pub node: usize,
    /// The time of the change, by [`crate::clock::now`].
    pub at: Duration,
    /// The new state.
    pub to: ChangedTo,
    /// A description, such as `killed`.
    pub how: String,
}

/// The new state of a node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangedTo {
    /// The process is about to start.
    Started,
    /// The process is stopped by SIGSTOP.
    Paused,
    /// The process continues.
    Resumed,
    /// The process has ended.
    Down,
    /// The process has ended, and the node is not a member of the cluster any more.
    Removed,
}

type OnDeath = Box<dyn Fn(&Death) + Send>;
type OnStart = Box<dyn Fn(&Start) + Send>;
type OnSpawn = Box<dyn Fn(u32, &Path) + Send>;
type OnChange = Box<dyn Fn(&Change) + Send>;

/// All deaths so far, and the callbacks for deaths, starts and changes.
pub(super) struct Deaths {
    pub(super) epoll: Epoll,
    inner: Mutex<Inner>,
    starts: Mutex<()>,
}

#[derive(Default)]
struct Inner {
    all: Vec<Death>,
    /// The nodes that were not started since their death.
    exited: NodeBits,
    on_death: Option<OnDeath>,
    on_start: Option<OnStart>,
    on_spawn: Option<OnSpawn>,
    on_change: Option<OnChange>,
}

impl Deaths {
    pub(super) fn new() -> Result<Arc<Self>> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC);
        let epoll = epoll.context(|| "waiting for processes to end".into())?;
        Ok(Arc::new(Self { epoll, inner: Mutex::default(), starts: Mutex::default() }))
    }

    /// Watches the process of a node until its pidfd is closed.
    pub(super) fn watch(&self, node: usize, pidfd: &OwnedFd) -> Result<()> {
        let once = EpollFlags::EPOLLIN | EpollFlags::EPOLLONESHOT;
        let event = EpollEvent::new(once, node as u64);
        self.epoll.add(pidfd, event).context(|| "watching a node's process".into())
    }

    pub(super) fn add(&self, death: Death) {
        let mut inner = self.inner();
        if let Some(notify) = &inner.on_death {
            notify(&death);
        }
        inner.exited |= 1 << death.node;
        inner.all.push(death);
    }

    /// Reports a start, before the process exists, so that the callback returns before the process
    /// can do anything.
    pub(super) fn starting(&self, start: &Start) {
        if let Some(notify) = &self.inner().on_start {
            notify(start);
        }
    }

    /// Keeps other nodes from starting, if a callback has to see each process before the next.
    pub(super) fn start_alone(&self) -> Option<MutexGuard<'_, ()>> {
        let has_callback = self.inner().on_spawn.is_some();
        has_callback.then(|| self.starts.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Reports the process of a node that runs this binary, or is about to.
    pub(super) fn spawned(&self, pid: u32, binary: &Path) {
        if let Some(notify) = &self.inner().on_spawn {
            notify(pid, binary);
        }
    }

    pub(super) fn set_on_spawn(&self, notify: OnSpawn) {
        self.inner().on_spawn = Some(notify);
    }

    pub(super) fn set_on_start(&self, notify: OnStart) {
        self.inner().on_start = Some(notify);
    }

    /// Reports a change after it happened, or before it for a start.
    pub(super) fn changed(&self, change: &Change) {
        let mut inner = self.inner();
        if change.to == ChangedTo::Started {
            inner.exited &= !(1 << change.node);
        }
        if let Some(notify) = &inner.on_change {
            notify(change);
        }
    }

    pub(super) fn set_on_change(&self, notify: OnChange) {
        self.inner().on_change = Some(notify);
    }

    pub(super) fn all(&self) -> Vec<Death> {
        self.inner().all.clone()
    }

    /// Sets the callback for deaths, and calls it for those that already happened.
    pub(super) fn set_on_death(&self, notify: OnDeath) {
        let mut inner = self.inner();
        inner.all.iter().for_each(&notify);
        inner.on_death = Some(notify);
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        // Ignores lock poisoning: the list is complete even if a callback panicked.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl super::Cluster {
    /// The nodes that have ended unexpectedly, and were not started again. It waits for no node.
    #[must_use]
    pub fn exited_nodes(&self) -> NodeBits {
        self.deaths.inner().exited
    }
}

impl fmt::Debug for Deaths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Deaths").field("all", &self.inner().all).finish_non_exhaustive()
    }
}
