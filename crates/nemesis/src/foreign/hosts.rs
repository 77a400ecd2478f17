//! The faults of hosts on nodes that raftq did not start, which last through restarts.
//!
//! A runtime starts a node again whenever it likes, and the new process has no limit and the right
//! time. So a thread for each node waits for its processes to end, and passes their successors to
//! the node's helper as soon as they listen.

use super::site::Processes;
use super::{Acted, ENDED_EARLY, lock};
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_core::rules::host_faults::{Activation, HostFault, Observed, Request};
use raftq_harness::helper::{Helper, Holds};
use raftq_kernel::recovery::undo::ProcessId;
use std::collections::btree_map::{BTreeMap, Entry};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// How often the processes of a node are looked at.
const LOOK: Duration = Duration::from_millis(20);

/// Returns the processes of a node, if it listens at its address.
pub(super) type Finder = Box<dyn Fn() -> Option<Processes> + Send>;

/// Each node that has had a fault of its host. Dropping this undoes the faults.
#[derive(Default)]
pub(super) struct Hosts(Mutex<BTreeMap<usize, Followed>>);

/// A node whose helper has its processes.
pub(super) struct Adopted(Arc<Mutex<NodeHost>>);

struct Followed {
    host: Arc<Mutex<NodeHost>>,
    /// The thread ends when the sender is dropped.
    thread: Option<(Sender<()>, JoinHandle<()>)>,
}

struct NodeHost {
    helper: Helper,
    find: Finder,
    processes: Vec<ProcessId>,
    /// The faults in force, except commands: those are not repeated.
    active: BTreeMap<String, Active>,
    is_frozen: bool,
}

#[derive(Default)]
struct Active {
    may_be_fatal: bool,
    restarts: u32,
    /// Whether a successor did not get it.
    has_lapsed: bool,
}

impl Hosts {
    /// Passes these processes to the helper of the node with this index and name. The first call
    /// starts that helper.
    pub(super) fn adopt(
        &self,
        (node, name): (usize, &str),
        found: &Processes,
        find: Finder,
    ) -> Result<Adopted, String> {
        let host = match lock(&self.0).entry(node) {
            Entry::Occupied(known) => Arc::clone(&known.get().host),
            Entry::Vacant(place) => {
                Arc::clone(&place.insert(Followed::start(name, found.listeners[0].pid, find)?).host)
            }
        };
        let mut locked = lock(&host);
        locked.follow();
        locked.adopt(found)?;
        drop(locked);
        Ok(Adopted(host))
    }

    /// Ends the fault of a rule. The remark also says what has become of it at restarts.
    pub(super) fn end(&self, node: usize, rule: &str) -> Acted {
        let Some(host) = self.of(node) else { return Ok(Observed::DONE) };
        let mut host = lock(&host);
        let active = host.active.remove(rule).unwrap_or_default();
        let remark = match host.ask(&Request::End(rule.into()))? {
            Observed::Done(remark) => remark,
            other => return Ok(other),
        };
        let restarts = match active.restarts {
            _ if active.has_lapsed => return Ok(Observed::Missed(ENDED_EARLY.into())),
            0 => return Ok(Observed::Done(remark)),
            1 => "the fault was applied again after a restart".to_owned(),
            n => format!("the fault was applied again after {n} restarts"),
        };
        let before = remark.map_or_default(|remark| remark + "; ");
        Ok(Observed::Done(Some(before + &restarts)))
    }

    /// Applies the faults of a node to its new processes now, if it has any.
    pub(super) fn follow(&self, node: usize) {
        self.of(node).inspect(|host| lock(host).follow());
    }

    /// Whether the pause of a frozen node has lasted. `None` if the node is not frozen.
    pub(super) fn check_frozen(&self, node: usize) -> Option<Acted> {
        let host = self.of(node)?;
        let mut host = lock(&host);
        host.is_frozen.then(|| host.ask(&Request::CheckFrozen))
    }

    /// Thaws a node, and returns whether its pause has lasted. `None` if it is not frozen.
    pub(super) fn thaw(&self, node: usize) -> Option<Acted> {
        let host = self.of(node)?;
        let mut host = lock(&host);
        std::mem::take(&mut host.is_frozen).then(|| host.ask(&Request::Thaw))
    }

    /// Whether a fault is in force that may end the node.
    pub(super) fn may_end(&self, node: usize) -> bool {
        self.of(node).is_some_and(|host| lock(&host).active.values().any(|it| it.may_be_fatal))
    }

    /// Undoes all faults.
    pub(super) fn clear(&self) {
        lock(&self.0).clear();
    }

    fn of(&self, node: usize) -> Option<Arc<Mutex<NodeHost>>> {
        lock(&self.0).get(&node).map(|it| Arc::clone(&it.host))
    }
}

impl Adopted {
    /// Begins a fault.
    pub(super) fn inject(&self, fault: &Activation) -> Acted {
        let mut host = lock(&self.0);
        let observed = host.ask(&Request::Inject(fault.clone()))?;
        if !matches!(fault.fault, HostFault::Command(_)) {
            let may_be_fatal = fault.fault.get().properties().may_be_fatal;
            host.active.insert(fault.rule.clone(), Active { may_be_fatal, ..Active::default() });
        }
        Ok(observed)
    }

    /// Pauses the node with the cgroup freezer.
    pub(super) fn freeze(&self) -> Result<(), String> {
        let mut host = lock(&self.0);
        host.ask(&Request::Freeze)?;
        host.is_frozen = true;
        Ok(())
    }
}

impl Followed {
    fn start(name: &str, pid: u32, find: Finder) -> Result<Self, String> {
        let net = format!("/proc/{pid}/ns/net");
        let helper = Helper::start(name, Path::new(""), Path::new(&net), Holds::default());
        let helper = helper.map_err(|e| e.to_string())?;
        let (processes, active) = (Vec::new(), BTreeMap::new());
        let host = NodeHost { helper, find, processes, active, is_frozen: false };
        let (host, (ending, ended)) = (Arc::new(Mutex::new(host)), bounded(0));
        let followed = Arc::clone(&host);
        let thread = std::thread::Builder::new().name("raftq-restarts".into()).spawn(move || {
            while ended.recv_timeout(LOOK) == Err(RecvTimeoutError::Timeout) {
                lock(&followed).follow();
            }
        });
        let thread = thread.map_err(|e| format!("cannot start a thread ({e})"))?;
        Ok(Self { host, thread: Some((ending, thread)) })
    }
}

impl Drop for Followed {
    fn drop(&mut self) {
        if let Some((ending, thread)) = self.thread.take() {
            drop(ending);
            let _ = thread.join();
        }
    }
}

impl NodeHost {
    fn follow(&mut self) {
        if self.active.is_empty() || self.runs() {
            return;
        }
        let Some(found) = (self.find)() else { return };
        // A fault that ends the successor at once has not lapsed.
        let failure = self.adopt(&found).err().filter(|_| self.runs());
        if let Some(why) = &failure {
            log::warn!("a restarted node did not get a fault: {why}");
        }
        for active in self.active.values_mut() {
            active.restarts += 1;
            active.has_lapsed |= failure.is_some();
        }
    }

    fn runs(&self) -> bool {
        self.processes.iter().any(|process| process.pid().is_some())
    }

    fn adopt(&mut self, found: &Processes) -> Acted {
        self.processes.clone_from(&found.listeners);
        self.ask(&Request::Spare(found.spared.clone()))?;
        self.ask(&Request::Adopt(found.listeners.iter().map(|process| process.pid).collect()))
    }

    fn ask(&mut self, request: &Request) -> Acted {
        self.helper.ask(request).map_err(|e| e.to_string())
    }
}
