//! The nodes of a running cluster that raftq did not start. Each action needs a [`Permission`].
//!
//! Paused processes are registered with the attached raftq, which resumes them when it detaches, in
//! whatever way (`kernel/recovery/paused.rs`).
//!
//! ```text
//! site.rs        finds the processes of a node
//! containers.rs  stops and starts containers; no other node can be started again
//! logs.rs        copies the logs of the nodes from their runtimes
//! loss.rs        what would be lost for good if a node ended
//! ```

mod containers;
pub mod logs;
mod loss;
mod site;

use super::job::Done;
use super::permission::Permission;
use crate::attach::attached::Attached;
use crate::kernel::net::netns::NetNs;
use crate::kernel::net::topology;
use crate::kernel::poll;
use crate::kernel::recovery::paused::{Paused, Pidfd, Signal};
use crate::packet::NodeId;
use crate::rules::host_faults::{HostFault, Request};
use crate::rules::table::{Node, ProcessAction};
use crate::time::Nanos;
use containers::{Stopped, until_back};
use raftq_common::clock;
use raftq_harness::cluster::NodeAction;
use raftq_harness::helper::Helper;
use serde::{Deserialize, Serialize};
use site::Site;
use std::collections::btree_map::{BTreeMap, Entry};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The error of an action for which there is no permission.
pub const NOT_ALLOWED: &str = "raftq did not start it, and --allow-process-faults is not given";

/// The remark on the end of a fault that was over already.
const ENDED_EARLY: &str = "the fault had ended early, when the node was restarted";

/// Time limit for processes to end after SIGTERM, and again after SIGKILL.
const END_MAX: Nanos = Nanos::from_secs(5);

/// Time limit for a process to stop after SIGSTOP.
const STILL_MAX: Nanos = Nanos::from_secs(5);

/// Time limit for raftq to notice that a container has started.
const FOLLOWED_WITHIN: Duration = Duration::from_secs(1);

/// How often its state is read meanwhile.
const STEP: Nanos = Nanos::from_millis(1);

/// What the host of a node is asked for.
#[derive(Debug, Serialize, Deserialize)]
pub enum NodeRequest {
    /// An action.
    Act(Permission, NodeAction),
    /// What would be lost if the node ended.
    Loss,
}

/// Sends a request to the agent of a node.
type Agents = Box<dyn Fn(usize, NodeRequest) -> Done + Send + Sync>;

/// A node, and the rule of a fault of its host; `None` for its pause.
type FaultOfNode = (usize, Option<String>);

/// The nodes, by default on this host. Actions fail until raftq is attached.
#[derive(Default)]
pub struct Foreign {
    agents: Option<Agents>,
    /// Replaced when a node has moved.
    site: Mutex<Option<(Arc<Site>, Arc<Paused>)>>,
    given_up: AtomicBool,
    /// The helper of each node that has had a fault of its host.
    helpers: Mutex<BTreeMap<usize, Arc<Mutex<Helper>>>>,
    /// The processes to which each fault in force applies.
    affected: Mutex<BTreeMap<FaultOfNode, Vec<u32>>>,
    /// What each node that was examined would lose.
    losses: Mutex<BTreeMap<usize, Option<String>>>,
    stopped: Stopped,
}

impl Foreign {
    /// Nodes on other hosts.
    pub fn remote(agents: impl Fn(usize, NodeRequest) -> Done + Send + Sync + 'static) -> Self {
        Self { agents: Some(Box::new(agents)), ..Self::default() }
    }

    /// Acts on a node, and returns when that is done. With `keeps_down`, a runtime does not
    /// start a container again that this ends.
    pub fn act(
        &self,
        permission: Permission,
        node: usize,
        action: &NodeAction,
        keeps_down: bool,
    ) -> Done {
        let attempt = || match &self.agents {
            Some(ask) => ask(node, NodeRequest::Act(permission, action.clone())),
            None => self.act_here(permission, node, action, keeps_down),
        };
        let gives_up = || self.is_local() && self.given_up.load(Ordering::Relaxed);
        until_back(self.site()?.0.nodes.get(node), attempt, gives_up)
    }

    /// Carries out the request of a controller. A container may start only after this returns.
    pub fn serve(&self, node: usize, request: &NodeRequest) -> Done {
        match request {
            NodeRequest::Act(permission, action) => self.act_here(*permission, node, action, false),
            NodeRequest::Loss => Ok(loss::here(&self.site()?.0, node)),
        }
    }

    /// Why the end of one of these nodes cannot be undone, as far as that can be found out now.
    pub fn loss(&self, nodes: &[Node], node: usize) -> Option<String> {
        if let Some(known) = lock(&self.losses).get(&node) {
            return known.clone();
        }
        let before_attaching = |_| {
            let plan = topology::plan(nodes).map_err(|e| e.to_string())?;
            Ok(loss::here(&Site { nodes: nodes.to_vec(), plan, homes: BTreeMap::new() }, node))
        };
        let seen = match &self.agents {
            Some(ask) => ask(node, NodeRequest::Loss),
            None => self.serve(node, &NodeRequest::Loss).or_else(before_attaching),
        };
        let loss = seen.clone().ok().flatten().or_else(|| loss::by_manifest(&nodes[node]));
        if seen.is_ok() || loss.is_some() {
            lock(&self.losses).insert(node, loss.clone());
        }
        loss
    }

    /// What [`Foreign::loss`] has found for a node.
    pub(super) fn known_loss(&self, node: usize) -> Option<String> {
        lock(&self.losses).get(&node)?.clone()
    }

    /// raftq has attached to the cluster's network, or a node has moved to another one since.
    pub fn attached(&self, to: &Attached) {
        let site = Site { nodes: to.nodes().to_vec(), plan: to.plan.clone(), homes: to.homes() };
        *lock(&self.site) = Some((Arc::new(site), Arc::clone(&to.paused)));
    }

    /// Ends the waits of actions, now and later.
    pub fn give_up(&self) {
        self.given_up.store(true, Ordering::Relaxed);
    }

    /// Undoes all faults of hosts, as dropping does, and accepts no further action.
    pub fn close(&self) {
        lock(&self.site).take();
        lock(&self.helpers).clear();
    }

    /// The processes of this host that listen at a node's peer address; none if that is not known.
    #[must_use]
    pub fn pids(&self, node: usize) -> Vec<u32> {
        let site = self.site().ok().filter(|_| self.is_local());
        site.map(|(site, _)| site.pids(node)).unwrap_or_default()
    }

    /// The network namespace of a node.
    pub fn namespace(&self, node: usize) -> Result<NetNs, String> {
        Ok(self.site()?.0.home(NodeId::at(node))?.0)
    }

    pub(super) fn is_local(&self) -> bool {
        self.agents.is_none()
    }

    fn site(&self) -> Result<(Arc<Site>, Arc<Paused>), String> {
        lock(&self.site).clone().ok_or_else(|| "raftq is not attached".into())
    }

    fn act_here(
        &self,
        permission: Permission,
        node: usize,
        action: &NodeAction,
        keeps_down: bool,
    ) -> Done {
        let (site, paused) = self.site()?;
        let is_container = site.nodes[node].container().is_some();
        match action {
            NodeAction::Kill | NodeAction::Stop => {
                // The container may be another one than before the first fault.
                if is_container
                    && !permission.is_disposable()
                    && let Some(loss) = loss::here(&site, node)
                {
                    return Err(format!("{loss}, and --disposable is not given"));
                }
                let is_kill = matches!(action, NodeAction::Kill);
                let how = if is_kill { ProcessAction::Kill } else { ProcessAction::Stop };
                if keeps_down && let Some(done) = self.stopped.stop(node, &site.nodes[node], how) {
                    return done;
                }
                self.stopped.remember(node, &site.nodes[node]);
                let processes = site.processes(node)?;
                if is_kill { self.kill(&processes).map(|()| None) } else { self.stop(&processes) }
            }
            NodeAction::Start(_) if is_container => self.start(&site, node),
            NodeAction::Start(_) | NodeAction::Wipe | NodeAction::Sync => {
                Err("raftq did not start it".into())
            }
            NodeAction::Pause => self.pause(&site, &paused, node),
            NodeAction::Resume => self.ended(&(node, None), resume(&paused, node)),
            NodeAction::Inject(fault) => {
                let pids: Vec<u32> = site.processes(node)?.iter().map(Pidfd::pid).collect();
                self.start_helper(node, &site.nodes[node].name, pids[0])?;
                self.ask_helper(node, &Request::Adopt(pids.clone()))?;
                if !matches!(fault.fault, HostFault::Command(_)) {
                    lock(&self.affected).insert((node, Some(fault.rule.clone())), pids);
                }
                self.ask_helper(node, &Request::Inject(fault.clone()))
            }
            NodeAction::End(rule) => {
                let done = self.ask_helper(node, &Request::End(rule.clone()));
                self.ended(&(node, Some(rule.clone())), done)
            }
        }
    }

    /// Starts a container, and applies the faults of its host to its new processes.
    fn start(&self, site: &Site, node: usize) -> Done {
        let remark = self.stopped.start(node, &site.nodes[node])?;
        // The next fault needs its namespace, which the main thread is about to find.
        let found = || Some(self.pids(node)).filter(|pids| !pids.is_empty());
        let is_of_host = |fault: &FaultOfNode| fault.0 == node && fault.1.is_some();
        let has_faults = lock(&self.affected).keys().any(is_of_host);
        if let Ok(pids) = clock::wait_for("", FOLLOWED_WITHIN, 10 * Duration::from(STEP), found)
            && has_faults
            && self.ask_helper(node, &Request::Adopt(pids.clone())).is_ok()
        {
            let mut affected = lock(&self.affected);
            affected.iter_mut().filter(|it| is_of_host(it.0)).for_each(|it| it.1.clone_from(&pids));
        }
        Ok(remark)
    }

    /// The result of ending a fault, which says so if the node has other processes by now.
    fn ended(&self, fault: &FaultOfNode, done: Done) -> Done {
        let Some(before) = lock(&self.affected).remove(fault) else { return done };
        let is_gone = before.iter().all(|pid| Pidfd::open(*pid).is_err());
        let was_restarted = is_gone && !self.pids(fault.0).is_empty();
        done.map(|remark| was_restarted.then(|| ENDED_EARLY.into()).or(remark))
    }

    fn start_helper(&self, node: usize, name: &str, pid: u32) -> Result<(), String> {
        if let Entry::Vacant(place) = lock(&self.helpers).entry(node) {
            let net = format!("/proc/{pid}/ns/net");
            let helper = Helper::start(name, Path::new(""), Path::new(&net));
            place.insert(Arc::new(Mutex::new(helper.map_err(|e| e.to_string())?)));
        }
        Ok(())
    }

    fn ask_helper(&self, node: usize, request: &Request) -> Done {
        let Some(helper) = lock(&self.helpers).get(&node).cloned() else { return Ok(None) };
        lock(&helper).ask(request).map_err(|e| e.to_string())
    }

    /// Sends SIGKILL to all, and waits until they are gone.
    fn kill(&self, processes: &[Pidfd]) -> Result<(), String> {
        send(processes, Signal::KILL)?;
        match self.first_alive(processes) {
            None => Ok(()),
            Some(one) => Err(format!("process {} still exists after SIGKILL", one.pid())),
        }
    }

    /// Sends SIGTERM to all, and SIGKILL if that does not end them.
    fn stop(&self, processes: &[Pidfd]) -> Done {
        send(processes, Signal::TERM)?;
        if self.first_alive(processes).is_none() {
            return Ok(None);
        }
        self.kill(processes)?;
        Ok(Some("by SIGKILL, since it did not exit after SIGTERM".into()))
    }

    /// Waits until all have ended. Returns one that is still alive after the time limit.
    fn first_alive<'p>(&self, processes: &'p [Pidfd]) -> Option<&'p Pidfd> {
        let limit = clock::now_ns() + END_MAX;
        processes.iter().find(|one| {
            // Short steps, so that giving up is noticed.
            while !one.ends_within(Nanos::from_millis(20)) {
                if clock::now_ns() > limit || self.given_up.load(Ordering::Relaxed) {
                    return !one.ends_within(Nanos::ZERO);
                }
            }
            false
        })
    }

    fn pause(&self, site: &Site, paused: &Paused, node: usize) -> Done {
        if paused.has(node) {
            return Ok(Some("it was already paused".into()));
        }
        let processes = site.processes(node)?;
        if let Some(one) = processes.iter().find(|one| one.is_stopped()) {
            return Err(format!("process {} had been stopped by another program", one.pid()));
        }
        lock(&self.affected).insert((node, None), processes.iter().map(Pidfd::pid).collect());
        paused.stop(node, processes).map_err(|e| format!("it cannot be stopped ({e})"))?;
        let limit = clock::now_ns() + STILL_MAX;
        while !paused.stand_still(node) {
            if clock::now_ns() > limit || self.given_up.load(Ordering::Relaxed) {
                resume(paused, node)?;
                return Err("it did not stop, and continues".into());
            }
            poll::pause(STEP);
        }
        Ok(None)
    }
}

fn send(processes: &[Pidfd], signal: Signal) -> Result<(), String> {
    processes.iter().try_for_each(|one| {
        one.send(signal).map_err(|e| format!("cannot send signals to process {} ({e})", one.pid()))
    })
}

fn resume(paused: &Paused, node: usize) -> Done {
    match paused.resume(node) {
        Ok(0) => Ok(Some("it was not paused".into())),
        Ok(_) => Ok(None),
        Err(e) => Err(format!("it could not be resumed ({e})")),
    }
}

/// Whether this remark on the end of a fault says that it was over already.
pub(super) fn has_ended_early(remark: &str) -> bool {
    remark == ENDED_EARLY
}

/// Ignores lock poisoning: faults have to be undone also after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
