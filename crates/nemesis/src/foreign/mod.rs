//! The nodes of a running cluster that raftq did not start. Each action needs a [`Permission`].
//!
//! Paused processes are registered with the attached raftq, which resumes them when it detaches, in
//! whatever way (`kernel/recovery/paused.rs`).
//!
//! ```text
//! site.rs      finds the processes of a node
//! hosts.rs     faults of hosts, through restarts
//! runtimes.rs  stops and starts containers and services (units.rs), and no other nodes
//! logs.rs      copies the logs of the nodes from their runtimes
//! loss.rs      what would be lost for good if a node ended
//! ```

mod hosts;
pub mod logs;
mod loss;
mod runtimes;
mod site;
mod units;

use super::permission::{Claim, Permission};
use hosts::Hosts;
use raftq_attach::attached::Attached;
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_controller::job::Done;
use raftq_core::packet::NodeId;
use raftq_core::rules::host_faults::{Activation, HostFault};
use raftq_core::rules::table::Node;
use raftq_harness::cluster::NodeAction;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::topology;
use raftq_kernel::poll;
use raftq_kernel::recovery::paused::{Paused, Pidfd, Signal};
use raftq_kernel::systemd::Unit;
pub(super) use runtimes::is_started_by_client;
use runtimes::{Cause, Handle, Stopped, running, until_back};
use serde::{Deserialize, Serialize};
use site::Site;
use std::collections::BTreeMap;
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
    Act(Claim, NodeAction),
    /// What would be lost if the node ended.
    Loss,
}

/// Sends a request to the agent of a node.
type Agents = Box<dyn Fn(usize, NodeRequest) -> Done + Send + Sync>;

/// Where the nodes are, and which of them are paused.
type Attachment = (Arc<Site>, Arc<Paused>);

/// The nodes, by default on this host. Actions fail until raftq is attached.
#[derive(Default)]
pub struct Foreign {
    agents: Option<Agents>,
    /// Replaced when a node has moved.
    site: Arc<Mutex<Option<Attachment>>>,
    given_up: AtomicBool,
    /// Dropped before `stopped`, so that no node starts with a fault.
    hosts: Hosts,
    /// The processes of each paused node.
    paused: Mutex<BTreeMap<usize, Vec<u32>>>,
    /// The remark on the end of a fault, for each node that is not back from it yet.
    returning: Mutex<BTreeMap<usize, Option<String>>>,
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
    /// start a node again that this ends.
    pub fn act(
        &self,
        permission: Permission,
        node: usize,
        action: &NodeAction,
        keeps_down: bool,
    ) -> Done {
        let attempt = || match &self.agents {
            Some(ask) => ask(node, NodeRequest::Act(permission.claim(), action.clone())),
            None => self.act_here(permission.claim(), node, action, keeps_down),
        };
        let gives_up = || self.is_local() && self.given_up.load(Ordering::Relaxed);
        until_back(self.site()?.0.nodes.get(node), attempt, gives_up)
    }

    /// Carries out the request of a controller. A container may start only after this returns.
    pub fn serve(&self, node: usize, request: &NodeRequest) -> Done {
        match request {
            NodeRequest::Act(claim, action) => self.act_here(*claim, node, action, false),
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

    /// Why a pause would end a node of this host.
    pub fn watchdog(&self, node: &Node) -> Option<String> {
        units::watchdog(&Unit::named(node.unit().filter(|_| self.is_local())?).ok()?)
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
        self.hosts.clear();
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

    fn site(&self) -> Result<Attachment, String> {
        lock(&self.site).clone().ok_or_else(|| "raftq is not attached".into())
    }

    fn act_here(&self, claim: Claim, node: usize, action: &NodeAction, keeps_down: bool) -> Done {
        let (site, paused) = self.site()?;
        let can_start = site.nodes[node].has_runtime();
        match action {
            NodeAction::Kill | NodeAction::Stop => {
                // The container may be another one than before the first fault.
                if can_start
                    && !claim.is_disposable()
                    && let Some(loss) = loss::here(&site, node)
                {
                    return Err(format!("{loss}, and --disposable is not given"));
                }
                self.end_node(&site, node, matches!(action, NodeAction::Kill), keeps_down)
            }
            NodeAction::Start(_) if can_start => self.start(&site, node).map(|()| None),
            NodeAction::Start(_) | NodeAction::Wipe | NodeAction::Sync => {
                Err("raftq did not start it".into())
            }
            NodeAction::Pause => {
                match self.watchdog(&site.nodes[node]).filter(|_| !claim.is_disposable()) {
                    Some(why) => Err(format!("{why}, and --disposable is not given")),
                    None => self.pause(&site, &paused, node),
                }
            }
            NodeAction::Resume => self.resume(&paused, node),
            NodeAction::Inject(fault) => self.inject(&site, node, fault),
            NodeAction::End(rule) => self.heal(&site, node, rule),
        }
    }

    fn end_node(&self, site: &Site, node: usize, is_kill: bool, keeps_down: bool) -> Done {
        let (handle, verb) = (handle(site, node)?, if is_kill { "kill" } else { "stop" });
        match &handle {
            Some(handle @ Handle::Container(client, id)) if keeps_down => {
                self.stopped.expect(node, handle, Cause::Runtime, verb)?;
                if let Some(done) = runtimes::call(client, &[verb, id]) {
                    return done.map(|()| Some(format!("by {client} {verb}")));
                }
            }
            Some(handle @ Handle::Unit(unit)) if keeps_down => {
                units::reset(unit)?;
                self.stopped.expect(node, handle, Cause::Runtime, verb)?;
                // systemd may be about to start it again after another fault.
                return self.end_unit(unit, &site.processes(node).unwrap_or_default(), is_kill);
            }
            _ => {}
        }
        handle.iter().try_for_each(|it| self.stopped.expect(node, it, Cause::Signal, verb))?;
        let processes = site.processes(node)?;
        send(&processes, if is_kill { Signal::KILL } else { Signal::TERM })?;
        let remark = self.await_end(&processes, is_kill)?;
        let Some(Handle::Unit(unit)) = handle else { return Ok(remark) };
        let hint = format!("unless systemd restarts it, run `sudo systemctl start {unit}`");
        Ok(Some(remark.map_or_else(|| hint.clone(), |it| format!("{it}; {hint}"))))
    }

    fn end_unit(&self, unit: &str, processes: &[Pidfd], is_kill: bool) -> Done {
        let remark = if is_kill {
            send(processes, Signal::KILL).map(|()| None)?
        } else {
            units::ask_to_stop(unit).and_then(|()| self.await_end(processes, false))?
        };
        units::stop(unit)?;
        let how = if is_kill { "SIGKILL and " } else { "" };
        Ok(remark.or_else(|| Some(format!("by {how}systemctl stop {unit}"))))
    }

    /// Starts a container or a service, and applies the faults of its host to its new processes.
    fn start(&self, site: &Site, node: usize) -> Result<(), String> {
        let (own, is_found) = (&site.nodes[node], || !self.pids(node).is_empty());
        self.stopped.start(node, || match own.container() {
            Some(_) => running(own).is_some_and(|it| it.ports().contains(&own.endpoints[0].port)),
            None => is_found(),
        })?;
        // The next fault needs its namespace, which the main thread is about to find.
        let step = 10 * Duration::from(STEP);
        let _ = clock::wait_for("", FOLLOWED_WITHIN, step, || is_found().then_some(()));
        self.hosts.follow(node);
        if self.hosts.may_end(node) { self.expect_exit(site, node) } else { Ok(()) }
    }

    fn inject(&self, site: &Site, node: usize, fault: &Activation) -> Done {
        let pids: Vec<u32> = site.processes(node)?.iter().map(Pidfd::pid).collect();
        let is_command = matches!(fault.fault, HostFault::Command(_));
        if !is_command && fault.fault.get().properties().may_be_fatal {
            self.expect_exit(site, node)?;
        }
        let latest = Arc::clone(&self.site);
        let find = move || {
            let site = lock(&latest).clone();
            site.map(|(site, _)| site.pids(node)).unwrap_or_default()
        };
        self.hosts.inject((node, &site.nodes[node].name), &pids, Box::new(find), fault)
    }

    /// A runtime may give up on a node that a fault of its host ends again and again.
    fn expect_exit(&self, site: &Site, node: usize) -> Result<(), String> {
        let Some(handle) = handle(site, node)? else { return Ok(()) };
        self.stopped.expect(node, &handle, Cause::Host, "a fault of its host")
    }

    /// Ends a fault of a host, and starts the node if that fault has ended it.
    fn heal(&self, site: &Site, node: usize, rule: &str) -> Done {
        let earlier = lock(&self.returning).remove(&node);
        let is_returning = earlier.is_some();
        let remark = self.hosts.end(node, rule)?.or(earlier.flatten());
        let is_due = self.stopped.cause(node) == Some(Cause::Host) && !self.hosts.may_end(node);
        if (is_due || is_returning)
            && let Err(why) = self.start(site, node)
        {
            lock(&self.returning).insert(node, remark);
            return Err(why);
        }
        Ok(remark)
    }

    /// Resumes a node. The remark says so if it has other processes by now.
    fn resume(&self, paused: &Paused, node: usize) -> Done {
        let (done, before) = (resume(paused, node), lock(&self.paused).remove(&node));
        let is_gone = before.is_some_and(|it| it.iter().all(|pid| Pidfd::open(*pid).is_err()));
        let was_restarted = is_gone && !self.pids(node).is_empty();
        done.map(|remark| was_restarted.then(|| ENDED_EARLY.into()).or(remark))
    }

    /// Waits until all are gone after a signal. Sends SIGKILL if another signal does not end them.
    fn await_end(&self, processes: &[Pidfd], is_killed: bool) -> Done {
        match self.first_alive(processes) {
            None => Ok(None),
            Some(one) if is_killed => {
                Err(format!("process {} still exists after SIGKILL", one.pid()))
            }
            Some(_) => {
                send(processes, Signal::KILL)?;
                self.await_end(processes, true)?;
                Ok(Some("by SIGKILL, since it did not exit after SIGTERM".into()))
            }
        }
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
        lock(&self.paused).insert(node, processes.iter().map(Pidfd::pid).collect());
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

/// What its runtime knows a node by, if raftq can ask one for it.
fn handle(site: &Site, node: usize) -> Result<Option<Handle>, String> {
    let unit = units::of(site, node)?.map(|unit| Handle::Unit(unit.name().into()));
    Ok(unit.or_else(|| Handle::of_container(&site.nodes[node])))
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
