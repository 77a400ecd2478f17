//! The nodes of a running cluster that raftq did not start. Each action needs a [`Permission`].
//!
//! Paused processes are registered with the attached raftq, which resumes them when it detaches, in
//! whatever way (`kernel/recovery/paused.rs`).
//!
//! ```text
//! site.rs      finds the processes of a node, without its supervisor (supervisors.rs)
//! signals.rs   pauses and ends them; watchers.rs: the parents that would notice a pause
//! hosts.rs     faults of hosts, through restarts
//! runtimes.rs  stops and starts containers and services (units.rs), and no other nodes
//! logs.rs      copies the logs of the nodes from their runtimes
//! loss.rs      what would be lost for good if a node ended
//! ```

mod hosts;
pub mod logs;
mod loss;
mod runtimes;
mod signals;
mod site;
mod supervisors;
mod units;
mod watchers;

use super::permission::{Claim, Permission};
use hosts::{Adopted, Hosts};
use raftq_attach::attached::Attached;
use raftq_common::{clock, process};
use raftq_controller::job::Done;
use raftq_core::packet::NodeId;
use raftq_core::rules::host_faults::{Activation, HostFault, Observed};
use raftq_core::rules::table::Node;
use raftq_discover::disks;
use raftq_harness::cluster::NodeAction;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::topology;
use raftq_kernel::recovery::paused::{Paused, Signal};
use raftq_kernel::recovery::undo::ProcessId;
use raftq_kernel::systemd::Unit;
pub(super) use runtimes::is_started_by_client;
use runtimes::{Cause, Handle, Stopped, running, until_back};
use serde::{Deserialize, Serialize};
use signals::{Signals, resume, stays_paused};
use site::{Processes, Site};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use watchers::{Watcher, watcher_of};

/// The error of an action for which there is no permission.
pub const NOT_ALLOWED: &str = "raftq did not start it, and --allow-process-faults is not given";

/// Why a fault has missed that was over before its end.
const ENDED_EARLY: &str = "the fault had ended early, when the node was ended or restarted";

/// Time limit for raftq to notice that a container has started.
const FOLLOWED_WITHIN: Duration = Duration::from_secs(1);

/// How often its state is read meanwhile.
pub(crate) use units::seems_to_leave;

const STEP: Duration = Duration::from_millis(10);

/// What was observed of an action, or why it has failed.
pub type Acted = Result<Observed, String>;

/// What the host of a node is asked for.
#[derive(Debug, Serialize, Deserialize)]
pub enum NodeRequest {
    /// An action.
    Act(Claim, NodeAction),
    /// What would be lost if the node ended.
    Loss,
    /// The free bytes on its disk. The response has them as a decimal number, if they are known.
    FreeSpace,
}

/// Sends a request to the agent of a node.
type Agents = Box<dyn Fn(usize, NodeRequest) -> Acted + Send + Sync>;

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
    /// The processes that hold the socket of each paused node.
    paused: Mutex<BTreeMap<usize, Vec<ProcessId>>>,
    /// What was observed of a fault, for each node that is not back from it yet.
    returning: Mutex<BTreeMap<usize, Observed>>,
    /// What each node that was examined would lose.
    losses: Mutex<BTreeMap<usize, Option<String>>>,
    stopped: Stopped,
}

impl Foreign {
    /// Nodes on other hosts.
    pub fn remote(agents: impl Fn(usize, NodeRequest) -> Acted + Send + Sync + 'static) -> Self {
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
    ) -> Acted {
        let attempt = || match &self.agents {
            Some(ask) => ask(node, NodeRequest::Act(permission.claim(), action.clone())),
            None => self.act_here(permission.claim(), node, action, keeps_down),
        };
        let gives_up = || self.is_local() && self.given_up.load(Ordering::Relaxed);
        until_back(self.site()?.0.nodes.get(node), attempt, gives_up)
    }

    /// Carries out the request of a controller. A container may start only after this returns.
    pub fn serve(&self, node: usize, request: &NodeRequest) -> Acted {
        match request {
            NodeRequest::Act(claim, action) => self.act_here(*claim, node, action, false),
            NodeRequest::Loss => Ok(Observed::Done(loss::here(&self.site()?.0, node))),
            NodeRequest::FreeSpace => {
                let (site, _) = self.site()?;
                let peers = site.nodes[node].endpoints.iter().take(1).map(|it| it.socket_addr());
                Ok(Observed::Done(disks::free_space(peers).map(|it| it.to_string())))
            }
        }
    }

    /// The free bytes on the disk of a node, if its agent reports them.
    pub(super) fn free_space(&self, node: usize) -> Option<u64> {
        self.agents.as_ref()?(node, NodeRequest::FreeSpace).ok()?.remark()?.parse().ok()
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
            Some(ask) => ask(node, NodeRequest::Loss).map(Observed::remark),
            None => {
                self.serve(node, &NodeRequest::Loss).map(Observed::remark).or_else(before_attaching)
            }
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
        site.map_or_default(|(site, _)| site.pids(node))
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

    fn act_here(&self, claim: Claim, node: usize, action: &NodeAction, keeps_down: bool) -> Acted {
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
                let is_kill = matches!(action, NodeAction::Kill);
                let remark = self.end_node(&site, &paused, node, is_kill, keeps_down)?;
                // The next process of a paused node is not paused.
                lock(&self.paused).remove(&node);
                resume(&paused, node).map(|_| Observed::Done(remark))
            }
            NodeAction::Start(_) if can_start => self.start(&site, node),
            NodeAction::Start(_)
            | NodeAction::Wipe
            | NodeAction::Sync
            | NodeAction::BeginLoad
            | NodeAction::ListOtherFiles
            | NodeAction::ReportOtherFiles
            | NodeAction::ReportDiskUse => Err("raftq did not start it".into()),
            NodeAction::Pause => {
                match self.watchdog(&site.nodes[node]).filter(|_| !claim.is_disposable()) {
                    Some(why) => Err(format!("{why}, and --disposable is not given")),
                    None => self.pause(claim, &site, &paused, node).map(Observed::Done),
                }
            }
            NodeAction::CheckPause => self.hosts.check_frozen(node).unwrap_or_else(|| {
                Ok(paused.interruption(node).map_or(Observed::DONE, Observed::Missed))
            }),
            NodeAction::Resume => self.resume(&paused, node),
            NodeAction::Inject(fault) => self.inject(&site, node, fault),
            NodeAction::End(rule) => self.heal(&site, node, rule),
        }
    }

    fn end_node(
        &self,
        site: &Site,
        paused: &Paused,
        node: usize,
        is_kill: bool,
        keeps_down: bool,
    ) -> Done {
        let (handle, verb) = (handle(site, node)?, if is_kill { "kill" } else { "stop" });
        if handle.is_some() {
            // A runtime may wait for a frozen process.
            self.hosts.thaw(node).transpose()?;
        }
        if !is_kill && keeps_down && handle.is_some() {
            // A paused process would not handle the signal of its runtime.
            resume(paused, node)?;
        }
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
                let processes = site.processes(node).unwrap_or_default();
                return end_unit(unit, self.signals(paused, node, &processes), is_kill);
            }
            _ => {}
        }
        handle.iter().try_for_each(|it| self.stopped.expect(node, it, Cause::Signal, verb))?;
        let processes = site.processes(node)?;
        let mut signals = self.signals(paused, node, &processes);
        if signals.family.search().len() > 1
            && let Some((watcher, frozen)) = self.freeze_if_watched(site, node, &processes)
        {
            signals.may_stop = watcher == Watcher::Possible && frozen.is_err();
        }
        let sent = signals.send(if is_kill { Signal::KILL } else { Signal::TERM });
        // Also after an error, since no rule would end this freeze.
        sent.and(self.hosts.thaw(node).transpose())?;
        let remark = signals.await_end(is_kill)?;
        let Some(Handle::Unit(unit)) = handle else { return Ok(remark) };
        let hint = format!("unless systemd restarts it, run `sudo systemctl start {unit}`");
        Ok(Some(remark.map_or_else(|| hint.clone(), |it| format!("{it}; {hint}"))))
    }

    fn signals<'a>(&'a self, paused: &'a Paused, node: usize, of: &Processes) -> Signals<'a> {
        Signals { node, family: of.family(), paused, given_up: &self.given_up, may_stop: true }
    }

    /// Starts a container or a service, and applies the faults of its host to its new processes.
    fn start(&self, site: &Site, node: usize) -> Acted {
        let (own, is_found) = (&site.nodes[node], || !self.pids(node).is_empty());
        let started = self.stopped.start(node, || match own.container() {
            Some(_) => running(own).is_some_and(|it| it.ports().contains(&own.endpoints[0].port)),
            None => is_found(),
        })?;
        if started == Observed::NotBack {
            return Ok(started);
        }
        // The next fault needs its namespace, which the main thread is about to find.
        let _ = clock::wait_for("", FOLLOWED_WITHIN, STEP, || is_found().then_some(()));
        self.hosts.follow(node);
        if self.hosts.may_end(node) {
            self.expect_exit(site, node)?;
        }
        Ok(started)
    }

    fn inject(&self, site: &Site, node: usize, fault: &Activation) -> Acted {
        let processes = site.processes(node)?;
        let is_command = matches!(fault.fault, HostFault::Command(_));
        if !is_command && fault.fault.get().properties().may_be_fatal {
            self.expect_exit(site, node)?;
        }
        self.adopt(site, node, &processes)?.inject(fault)
    }

    fn adopt(&self, site: &Site, node: usize, processes: &Processes) -> Result<Adopted, String> {
        let latest = Arc::clone(&self.site);
        let find = move || {
            let site = lock(&latest).clone();
            site.and_then(|(site, _)| site.processes(node).ok())
        };
        self.hosts.adopt((node, &site.nodes[node].name), processes, Box::new(find))
    }

    /// A runtime may give up on a node that a fault of its host ends again and again.
    fn expect_exit(&self, site: &Site, node: usize) -> Result<(), String> {
        let Some(handle) = handle(site, node)? else { return Ok(()) };
        self.stopped.expect(node, &handle, Cause::Host, "a fault of its host")
    }

    /// Ends a fault of a host, and starts the node if that fault has ended it.
    fn heal(&self, site: &Site, node: usize, rule: &str) -> Acted {
        let earlier = lock(&self.returning).remove(&node);
        let is_returning = earlier.is_some();
        let observed = match self.hosts.end(node, rule)? {
            Observed::Done(None) => earlier.unwrap_or(Observed::DONE),
            observed => observed,
        };
        let is_due = self.stopped.cause(node) == Some(Cause::Host) && !self.hosts.may_end(node);
        if (is_due || is_returning)
            && let unfinished @ (Ok(Observed::NotBack) | Err(_)) = self.start(site, node)
        {
            lock(&self.returning).insert(node, observed);
            return unfinished;
        }
        Ok(observed)
    }

    /// Resumes a node. Returns whether its pause has lasted.
    fn resume(&self, paused: &Paused, node: usize) -> Acted {
        let listeners = lock(&self.paused).remove(&node);
        // Version 1 of the freezer keeps a killed process until it is thawed.
        let is_ended =
            |pid: Option<u32>| pid.is_none_or(|it| process::has_pending(it, Signal::KILL));
        let is_gone = listeners.is_some_and(|all| all.iter().all(|one| is_ended(one.pid())));
        let missed = is_gone.then(|| ENDED_EARLY.into()).or_else(|| paused.interruption(node));
        let observed = match self.hosts.thaw(node).transpose()? {
            Some(observed) => observed,
            None => Observed::Done(resume(paused, node)?),
        };
        Ok(missed.map_or(observed, Observed::Missed))
    }

    /// Freezes a node whose parent would notice a stop.
    fn freeze_if_watched(
        &self,
        site: &Site,
        node: usize,
        processes: &Processes,
    ) -> Option<(Watcher, Result<(), String>)> {
        let pids: Vec<_> = processes.listeners.iter().map(|one| one.pid).collect();
        let watcher = watcher_of(&pids)?;
        Some((watcher, self.adopt(site, node, processes).and_then(|host| host.freeze())))
    }

    fn pause(&self, claim: Claim, site: &Site, paused: &Paused, node: usize) -> Done {
        if paused.has(node) || self.hosts.check_frozen(node).is_some() {
            return Ok(Some("it was already paused".into()));
        }
        let processes = site.processes(node)?;
        if let Some(one) = processes.listeners.iter().find(|one| stays_paused(one.pid)) {
            return Err(format!("process {} had been stopped by another program", one.pid));
        }
        match self.freeze_if_watched(site, node, &processes) {
            Some((_, Ok(()))) => {}
            Some((Watcher::Certain(shell), Err(why))) if !claim.is_disposable() => {
                return Err(format!(
                    "it cannot be frozen ({why}), and after SIGSTOP its shell (process {shell}) \
                     would run its next command; start it with `setsid`, or pass --disposable"
                ));
            }
            _ => self.signals(paused, node, &processes).pause()?,
        }
        lock(&self.paused).insert(node, processes.listeners);
        Ok(None)
    }
}

/// What its runtime knows a node by, if raftq can ask one for it.
fn handle(site: &Site, node: usize) -> Result<Option<Handle>, String> {
    let unit = units::of(site, node)?.map(|unit| Handle::Unit(unit.name().into()));
    Ok(unit.or_else(|| Handle::of_container(&site.nodes[node])))
}

fn end_unit(unit: &str, mut signals: Signals<'_>, is_kill: bool) -> Done {
    let remark = if is_kill {
        signals.send(Signal::KILL).map(|()| None)?
    } else {
        // Children cannot be found once their parent has ended.
        signals.family.search();
        units::ask_to_stop(unit).and_then(|()| signals.await_end(false))?
    };
    units::stop(unit)?;
    let how = if is_kill { "SIGKILL and " } else { "" };
    Ok(remark.or_else(|| Some(format!("by {how}systemctl stop {unit}"))))
}

/// Ignores lock poisoning: faults have to be undone also after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
