//! Starts, disturbs and ends a cluster of real processes that an adapter describes.
//!
//! Dropping a [`Cluster`] ends its processes and then removes its namespaces. If the owner is
//! killed by SIGKILL, the processes end by their death signal, and `raftq clean`
//! removes the rest. This module does not handle packets, including those of dead or paused nodes.
//!
//! ```text
//! place           the address and ports of each node
//! machine         the processes and data of a node, on this host or another
//! node            one node with its log and state
//! exits           nodes that ended unexpectedly (exit_monitor: detects them)
//! expected_exits  faults that may make a correct node exit
//! roles           queries all nodes continuously to find the leader
//! start_errors    explains why a cluster has not come up
//! listening       the ports at which a node listens
//! panics          the panic in its log that ended it; log_files: its logs among its data
//! data_locations  asks the nodes where they have kept their data
//! outside         the evidence that a node has data outside its data directory
//! members         adds, removes and replaces members; leadership and snapshots
//! member_states   nodes that are no voters for a whole run
//! ```

mod adapter_check;
mod data_locations;
mod exit_monitor;
mod exits;
mod expected_exits;
mod listening;
mod log_files;
mod machine;
mod member_states;
mod members;
mod node;
mod outside;
mod panics;
mod place;
mod roles;
mod start_errors;

use crate::adapter::{Adapter, NodePlace, Program};
use crate::clock::{Deadline, interrupted, now, wait_for};
use crate::error::Context as _;
use crate::helper::Holds;
use crate::netns::Namespace;
use crate::owner::Scratch;
use crate::starvation::Watch;
use crate::{Error, Result};
use exit_monitor::ExitMonitor;
use exits::Deaths;
use node::Node;
use place::Net;
use raftq_core::rules::host_faults::{Activation, Observed};
use std::fmt::Write;
use std::fs;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use adapter_check::Tried;
pub use exits::{Change, ChangedTo, Death, Start};
pub use expected_exits::Excuse;
pub use machine::{LocalNode, Machine, NodeAction};
pub use member_states::MemberState;
pub use node::{DiskUse, NodeState};
pub use panics::{EXITED, Panic};
pub use place::Topology;
pub use roles::{OnWire, Roles, View};

/// The interval between checks of a condition.
const STEP: Duration = Duration::from_millis(20);

/// Options for starting a cluster.
#[derive(Debug, Clone)]
pub struct Options {
    /// The number of nodes.
    pub nodes: usize,
    /// How nodes are distributed over namespaces and addresses.
    pub topology: Topology,
    /// The directory for the nodes' logs, `nodes/n1.log` and so on.
    pub directory: PathBuf,
}

/// Returns the machine for one of these nodes.
pub type MachineOf<'a> = &'a dyn Fn(&[NodePlace], usize) -> Result<Box<dyn Machine>>;

/// A running cluster. Nodes are counted from 0, and their names from n1.
#[derive(Debug)]
pub struct Cluster {
    // The order of dropping: threads, then processes, then the network that they run in.
    roles: Roles,
    _watchman: ExitMonitor,
    nodes: Arc<Vec<Mutex<Node>>>,
    deaths: Arc<Deaths>,
    /// Whether each node is a member, by the calls so far. A node in a slow action is locked, and
    /// must not delay the start of another.
    membership: Vec<AtomicBool>,
    /// Whether the nodes ran already.
    is_adopted: bool,
    given_up: AtomicBool,
    /// For each node, if raftq has started them on this host.
    holds: Option<Vec<Holds>>,
    places: Vec<NodePlace>,
    adapter: Adapter,
    host: Watch,
    net: Net,
    _data: Scratch,
}

impl Cluster {
    /// Starts every node and waits until all of them follow one leader. The error contains the name
    /// of the node and the last lines of its log.
    pub fn start(adapter: &Adapter, options: &Options) -> Result<Self> {
        let cluster = Self::prepare(adapter, options, false)?;
        cluster.start_nodes()?;
        Ok(cluster)
    }

    /// Creates the network, but starts no node yet. With `loads_apart` the clients of the loads get
    /// an address of their own, which needs [`Topology::Namespaces`].
    pub fn prepare(adapter: &Adapter, options: &Options, loads_apart: bool) -> Result<Self> {
        let topology =
            if adapter.needs_localhost() { Topology::Loopback } else { options.topology };
        let net = Net::new(topology, options.nodes + usize::from(loads_apart))?;
        let adapter = &adapter.clone().with_workdir(&options.directory.join("node-files"))?;
        let holds: Vec<_> = (0..options.nodes).map(|_| Holds::default()).collect();
        let here = |places: &[NodePlace], i: usize| -> Result<Box<dyn Machine>> {
            let mut node = LocalNode::new(adapter, places, i);
            node.holds = holds[i].clone();
            Ok(Box::new(node))
        };
        let mut cluster = Self::prepare_in(net, &here, adapter, options)?;
        cluster.holds = Some(holds);
        Ok(cluster)
    }

    /// The same on other hosts. `hosts` has the address and the data directory of each node.
    pub fn prepare_on(
        hosts: Vec<(IpAddr, PathBuf)>,
        machine: MachineOf<'_>,
        adapter: &Adapter,
        options: &Options,
    ) -> Result<Self> {
        Self::prepare_in(Net::elsewhere(hosts), machine, adapter, options)
    }

    /// A cluster that runs already. Its clients are in this process's own namespace.
    pub fn adopt(
        places: Vec<NodePlace>,
        machine: MachineOf<'_>,
        adapter: &Adapter,
        directory: &Path,
    ) -> Result<Self> {
        let parts = (Net::elsewhere(Vec::new()), Scratch::new("rqdata")?);
        let mut cluster = Self::assemble(parts, places, machine, adapter, directory)?;
        cluster.is_adopted = true;
        let nodes = Arc::downgrade(&cluster.nodes);
        let pids = move |i: usize| Some(nodes.upgrade()?[i].lock().ok()?.pids());
        cluster.host.follow_nodes(cluster.nodes.len(), move |i| pids(i).unwrap_or_default())?;
        (0..cluster.size()).try_for_each(|i| cluster.node(i).adopt())?;
        Ok(cluster)
    }

    /// The nodes that wait in a file operation which a rule holds. `None` if that is not known.
    pub fn held_nodes(&self) -> Option<Vec<usize>> {
        let all = self.holds.as_ref()?;
        Some((0..all.len()).filter(|node| !all[*node].rules().is_empty()).collect())
    }

    fn prepare_in(
        net: Net,
        machine: MachineOf<'_>,
        adapter: &Adapter,
        options: &Options,
    ) -> Result<Self> {
        let data = Scratch::new("rqdata")?;
        let places = net.places(adapter, options.nodes, data.path())?;
        Self::assemble((net, data), places, machine, adapter, &options.directory)
    }

    fn assemble(
        (net, data): (Net, Scratch),
        places: Vec<NodePlace>,
        machine: MachineOf<'_>,
        adapter: &Adapter,
        directory: &Path,
    ) -> Result<Self> {
        adapter.check_driver(&places)?;
        adapter.begin_cluster();
        let host = Watch::start()?;
        let logs = directory.join("nodes");
        fs::create_dir_all(&logs)
            .map_err(|e| Error::new(format!("making {}: {e}", logs.display())))?;
        Net::check_distinct(&places)?;
        let deaths = Deaths::new()?;
        let is_elsewhere = places.iter().any(|place| place.netns.is_none());
        let machines = (0..places.len()).map(|i| machine(&places, i));
        let machines = machines.collect::<Result<Vec<_>>>()?;
        let node = |((i, place), machine): ((usize, &NodePlace), Box<dyn Machine>)| {
            let log = logs.join(format!("{}.log", place.name));
            Mutex::new(Node::new(
                i,
                &place.name,
                log,
                machine,
                Arc::clone(&deaths),
                adapter.clone(),
            ))
        };
        let all = places.iter().enumerate().zip(machines);
        let nodes = Arc::new(all.map(node).collect::<Vec<_>>());
        let watchman = ExitMonitor::start(&deaths, &nodes, is_elsewhere)?;
        let roles = Roles::start(adapter, &places, &net.clients().path())?;
        let adapter = adapter.clone();
        let given_up = AtomicBool::new(false);
        Ok(Self {
            roles,
            _watchman: watchman,
            nodes,
            deaths,
            membership: places.iter().map(|_| AtomicBool::new(true)).collect(),
            is_adopted: false,
            holds: None,
            given_up,
            places,
            adapter,
            host,
            net,
            _data: data,
        })
    }

    /// Starts every node of a prepared cluster, and waits until all of them follow one leader.
    pub fn start_nodes(&self) -> Result<()> {
        for i in 0..self.size() {
            self.restart(i)?;
            if i == 0 && self.adapter.first_starts_alone() {
                let since = format!("the start of only {} (`first_starts_alone`)", self.name(0));
                self.wait_until_up(&since)?;
            }
        }
        self.wait_until_up("the start").map_err(|error| self.with_advice_on_order(error))?;
        (0..self.size()).try_for_each(|i| self.node(i).sync_after_start())
    }

    /// Waits for a leader. If nothing shows one, waits until the nodes listen.
    fn wait_until_up(&self, since: &str) -> Result<()> {
        let is_up = || {
            if self.roles.source().is_some() {
                return self.followed_by_all().map(drop);
            }
            let is_ready = |i| self.roles.fresh(i).is_some() && self.port_mismatch(i).is_none();
            (0..self.size()).all(is_ready).then_some(())
        };
        self.wait_until(self.adapter.start_within(), since, is_up)
    }

    /// The number of nodes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// Node `i`'s name.
    #[must_use]
    pub fn name(&self, i: usize) -> &str {
        &self.places[i].name
    }

    /// The locations of the nodes.
    #[must_use]
    pub fn places(&self) -> &[NodePlace] {
        &self.places
    }

    /// The adapter of the cluster.
    #[must_use]
    pub fn adapter(&self) -> &Adapter {
        &self.adapter
    }

    /// The program of the first node, with its version.
    pub fn program(&self) -> Result<Program> {
        self.node(0).program()
    }

    /// The namespace in which clients run.
    #[must_use]
    pub fn clients(&self) -> &Namespace {
        self.net.clients()
    }

    /// The namespace and the address of the loads' clients, if they have their own.
    #[must_use]
    pub fn loads_apart(&self) -> Option<(&Namespace, IpAddr)> {
        self.net.after_nodes(self.size())
    }

    /// All namespaces of the cluster: one for each node and that of the clients, or the one that
    /// they share.
    #[must_use]
    pub fn namespaces(&self) -> Vec<&Namespace> {
        self.net.all()
    }

    /// The namespace in which raftq has to run, if the nodes share one.
    #[must_use]
    pub fn shared_stack(&self) -> Option<&Namespace> {
        self.net.shared()
    }

    /// Measures, since the start, how long threads on this host waited for a CPU.
    #[must_use]
    pub fn host(&self) -> &Watch {
        &self.host
    }

    /// The last known status of the nodes, from which the leader is found.
    #[must_use]
    pub fn roles(&self) -> &Roles {
        &self.roles
    }

    /// The `cluster` section of a rule file for these nodes.
    #[must_use]
    pub fn cluster_yaml(&self) -> String {
        let mut yaml = String::from("cluster:\n");
        if let Some(protocol) = self.adapter.protocol() {
            let _ = writeln!(yaml, "  protocol: {}", protocol.yaml());
        }
        yaml.push_str("  nodes:\n");
        for place in &self.places {
            // Many programs try IPv6 first for the name localhost.
            let other = self.adapter.needs_localhost().then_some(Ipv6Addr::LOCALHOST.into());
            let mut at = Vec::new();
            for address in [place.address].into_iter().chain(other.filter(|_| has_ipv6())) {
                let ports = self.adapter.peer_ports().into_iter().map(|name| place.ports[name]);
                at.extend(ports.map(|port| SocketAddr::new(address, port).to_string()));
            }
            at.dedup();
            let netns = match &place.netns {
                Some(path) => format!(", netns: \"{}\"", path.display()),
                None => String::new(),
            };
            let _ = writeln!(yaml, "    {}: {{ at: {at:?}{netns} }}", place.name);
        }
        yaml
    }

    /// Sends SIGKILL. Returns when the process is reaped and its sockets are closed.
    pub fn kill(&self, i: usize) -> Result<()> {
        self.node(i).kill()
    }

    /// Kills the nodes that raftq has started, and no others.
    pub fn kill_own(&self) {
        for i in (0..self.size()).filter(|_| !self.is_adopted) {
            // A process that cannot be killed is gone, or is ended by the cluster's own guards.
            let _ = self.kill(i);
        }
    }

    /// Sends SIGSTOP. Returns when the process has stopped.
    pub fn pause(&self, i: usize) -> Result<()> {
        self.node(i).pause()
    }

    /// Whether the pause of a node has lasted so far.
    pub fn check_pause(&self, i: usize) -> Result<Observed> {
        self.node(i).check_pause()
    }

    /// Resumes a paused node. Returns whether its pause has lasted.
    pub fn resume(&self, i: usize) -> Result<Observed> {
        self.node(i).resume()
    }

    /// Sends SIGTERM, and SIGKILL if the node does not end in time. Returns a message if SIGKILL
    /// was necessary.
    pub fn stop(&self, i: usize) -> Result<Option<String>> {
        self.node(i).stop()
    }

    /// Starts a node that is down, with its existing data.
    pub fn restart(&self, i: usize) -> Result<()> {
        if !self.is_member(i) {
            let name = self.name(i);
            return Err(Error::new(format!("{name} was removed; it comes back by `add`")));
        }
        let joining = self.joining(i);
        // A node that runs has its ports itself, and the start says so.
        if !matches!(self.state(i), NodeState::Running | NodeState::Paused) {
            self.net.check_ports(&self.places[i])?;
        }
        self.node(i).start(&joining)
    }

    /// Stops a node, starts it again, and waits until all running nodes follow one leader.
    pub fn roll(&self, i: usize) -> Result<Option<String>> {
        let killed = self.stop(i)?;
        self.restart(i)?;
        self.wait_until_up(&format!("the start of {}", self.name(i)))?;
        Ok(killed)
    }

    /// Removes the data of a killed node. This breaks an assumption of Raft: the node forgets its
    /// votes and the entries that it acknowledged.
    pub fn wipe(&self, i: usize) -> Result<()> {
        self.node(i).wipe()
    }

    /// Begins a fault of a node's host. Returns a remark on it.
    pub fn inject(&self, i: usize, fault: &Activation) -> Result<Option<String>> {
        self.node(i).inject(fault)
    }

    /// Ends the fault of this rule. A node that has exited because of it is started again.
    pub fn end(&self, i: usize, rule: &str) -> Result<Observed> {
        let joining = self.joining(i);
        self.node(i).end(rule, &joining)
    }

    /// Fails if a wait of node `i` was left uncorrected after its clock faults had ended.
    pub fn check_clocks(&self, i: usize) -> Result<()> {
        self.node(i).check_clocks()
    }

    /// The state of node `i`.
    #[must_use]
    pub fn state(&self, i: usize) -> NodeState {
        self.node(i).state()
    }

    /// Makes operations on other threads that wait for the cluster fail, now and later: changes of
    /// membership, and starts that wait for a leader. Such an operation may be half done.
    pub fn give_up(&self) {
        self.given_up.store(true, Ordering::Relaxed);
    }

    fn has_given_up(&self) -> bool {
        self.given_up.load(Ordering::Relaxed) || interrupted()
    }

    /// All unexpected deaths so far.
    #[must_use]
    pub fn died(&self) -> Vec<Death> {
        // Check every node first, to include those that ended just now.
        for i in 0..self.size() {
            let _ = self.state(i);
        }
        self.deaths.all()
    }

    /// Sets the callback for unexpected deaths, and calls it for those that already happened. It
    /// runs on a thread of the cluster, so it must not call the cluster.
    pub fn on_death(&self, notify: impl Fn(&Death) + Send + 'static) {
        self.deaths.set_on_death(Box::new(notify));
    }

    /// Sets the callback for starts. It runs before the process exists, on the thread that starts
    /// it, so it must not call the cluster.
    pub fn on_start(&self, notify: impl Fn(&Start) + Send + 'static) {
        self.deaths.set_on_start(Box::new(notify));
    }

    /// Sets the callback for each new process of a node, with the binary that it runs or is about
    /// to run. No other node starts before it returns. It must not call the cluster.
    pub fn on_spawn(&self, notify: impl Fn(u32, &Path) + Send + 'static) {
        self.deaths.set_on_spawn(Box::new(notify));
    }

    /// Sets the callback for all changes of the nodes' processes. It runs on the thread that makes
    /// the change, so it must not call the cluster.
    pub fn on_change(&self, notify: impl Fn(&Change) + Send + 'static) {
        self.deaths.set_on_change(Box::new(notify));
    }

    /// Resumes paused nodes and restarts those that are down. Nodes that were removed from the
    /// cluster stay removed. Passes a description of each change to `report`. Tries all nodes,
    /// and the error names each one that has failed.
    pub fn mend(&self, mut report: impl FnMut(String)) -> Result<()> {
        let mut errors = Vec::new();
        for i in 0..self.size() {
            let (verb, result) = match self.state(i) {
                NodeState::Paused => ("resumed", self.resume(i).map(drop)),
                NodeState::Died(_) if !self.is_excused(i) => continue,
                NodeState::Down | NodeState::Died(_)
                    if self.is_member(i) && !self.node(i).leaving =>
                {
                    ("restarted", self.restart(i))
                }
                NodeState::Down | NodeState::Running | NodeState::Died(_) => continue,
            };
            match result.context(|| format!("{} was not {verb}", self.name(i))) {
                Ok(()) => report(format!("{verb} {}", self.name(i))),
                Err(error) => errors.push(error),
            }
        }
        let join = |all: Error, one: Error| Error {
            code: all.code.max(one.code),
            ..Error::new(format!("{all}; {one}"))
        };
        errors.into_iter().reduce(join).map_or(Ok(()), Err)
    }

    /// Whether the last death of a node may be the right reaction to a fault.
    fn is_excused(&self, i: usize) -> bool {
        self.deaths
            .all()
            .iter()
            .rfind(|death| death.node == i)
            .is_some_and(|it| it.excuse.is_some())
    }

    /// Waits until every running node follows the same leader. Fails immediately if a node ends
    /// unexpectedly.
    pub fn wait_for_leader(&self, limit: Duration) -> Result<usize> {
        self.wait_until_agreed(limit, "the start")
    }

    fn wait_until_agreed(&self, limit: Duration, since: &str) -> Result<usize> {
        self.wait_until(limit, since, || self.followed_by_all())
    }

    fn wait_until<T>(
        &self,
        limit: Duration,
        since: &str,
        done: impl Fn() -> Option<T>,
    ) -> Result<T> {
        let (begun, deadline) = (now(), Deadline::after(limit));
        let found = wait_for("a leader that all nodes follow", limit, STEP, || {
            if self.has_given_up() {
                return Some(Err(Error::interruption(format!(
                    "given up waiting for a leader after {since}"
                ))));
            }
            let dead = (0..self.size()).find_map(|i| match self.state(i) {
                NodeState::Died(how) => Some((i, how)),
                _ => None,
            });
            if let Some((i, how)) = dead {
                return Some(Err(self.exited(i, &how)));
            }
            done().map(Ok)
        });
        match found {
            Ok(found) => found,
            Err(_) if deadline.passed() => Err(Error::new(format!(
                "{} within {limit:?} of {since}{}; the last responses of the nodes were\n{}",
                self.what_is_missing(),
                self.why_late(begun, limit),
                self.last_words()
            ))),
            Err(interrupted) => Err(interrupted),
        }
    }

    fn followed_by_all(&self) -> Option<usize> {
        let is_left_out = |i: usize| !self.places()[i].is_ours() && !self.is_member(i);
        let runs = |&i: &usize| self.state(i) == NodeState::Running && !is_left_out(i);
        let running: Vec<usize> = (0..self.size()).filter(runs).collect();
        // A status from before the node's last start does not count.
        let fresh = |&i: &usize| self.roles.view(i).at >= self.node(i).started();
        running.iter().all(fresh).then(|| self.roles.agreed(&running)).flatten()
    }

    /// The last status of each node, and the last lines of its log.
    #[must_use]
    pub fn last_words(&self) -> String {
        let mut words = String::new();
        for i in 0..self.size() {
            let tail = self.node(i).log_tail();
            let _ = writeln!(words, "  {}: {}\n{tail}", self.name(i), self.roles.last_word(i));
            words.extend(self.first_panic(i).map(|it| format!("  {it}\n")));
        }
        words
    }

    fn node(&self, i: usize) -> MutexGuard<'_, Node> {
        // Ignores lock poisoning: after a panic, the node's process can still be ended.
        self.nodes[i].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The path of a node's log.
    #[must_use]
    pub fn log(&self, i: usize) -> PathBuf {
        self.node(i).log().to_owned()
    }
}

fn has_ipv6() -> bool {
    Path::new("/proc/net/if_inet6").exists()
}
