//! Recognizes a node in another network namespace. An address does not identify it: the next
//! container that starts may get the address of the last one that ended.
//!
//! A node that was given by its address is in the same container or named namespace as before; or
//! else it is a process with the command line of the one that listened at its address.
//!
//! If several nodes have one command line, the environment has to be the same as well. If that does
//! not distinguish them either, they are not recognized.

use raftq_common::process;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::{Node, Place};
use raftq_kernel::net::container;
use raftq_kernel::net::netns::{self, NetNs};
use raftq_kernel::net::owners::Owners;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

/// What is known of a node, apart from its address.
#[derive(Clone, Debug, Default)]
pub(super) struct Identity {
    /// The full id of its container, which stays the same after a restart.
    container: Option<String>,
    /// The name of its namespace, as a path.
    name: Option<PathBuf>,
    command: Option<Command>,
}

/// Hashes of how a process was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Command {
    args: u64,
    environment: u64,
}

impl Identity {
    /// The identity of a node that is in this namespace.
    pub(super) fn of(id: NodeId, node: &Node, ns: &NetNs) -> Self {
        let listener = listener(id, node, ns);
        Self {
            container: container_of(first_process(ns).or(listener)),
            command: listener.and_then(Command::of),
            ..Self::of_name(ns)
        }
    }

    /// The identity of a node that is known only by the name of its namespace, if that has one.
    pub(super) fn of_name(ns: &NetNs) -> Self {
        let name = ns.reference().path.clone().filter(|path| !path.starts_with("/proc"));
        Self { name, ..Self::default() }
    }

    /// The node is in this namespace now, perhaps in a new container. Its process may not listen
    /// yet, so its command stays.
    pub(super) fn renew(&mut self, ns: &NetNs) {
        self.container = container_of(first_process(ns));
        self.name = Self::of_name(ns).name;
    }

    /// The namespace of the node's container, or the one with the name of its former one.
    pub(super) fn locate(&self, node: &Node) -> Option<NetNs> {
        let by_id = self.container.as_deref().and_then(|id| container::by_id(id).ok()?);
        let by_id = by_id.and_then(|pid| NetNs::of_pid(pid).ok());
        let found = match (&node.place, by_id) {
            (Place::Container(name), Some(ns)) => Some(ns.labelled(format!("container {name}"))),
            (_, Some(ns)) => Some(ns),
            _ => NetNs::named(self.name.as_deref()?.to_str()?).ok(),
        };
        // The first process of a container is in its control group before it leaves the host's
        // namespace.
        let host = netns::id_at(&netns::path_of_pid(1));
        found.filter(|ns| !ns.is_current() && Some(ns.id()) != host)
    }

    /// Whether the node's process runs in this namespace. `all` are the identities of all nodes.
    pub(super) fn runs_in<'a>(&self, ns: &NetNs, all: impl Iterator<Item = &'a Self>) -> bool {
        let Some(own) = self.command else { return false };
        let alike: Vec<Command> =
            all.filter_map(|one| one.command).filter(|one| one.args == own.args).collect();
        if alike.iter().filter(|one| **one == own).count() > 1 {
            return false;
        }
        let is_inside = |pid: &u32| netns::id_at(&netns::path_of_pid(*pid)) == Some(ns.id());
        let mut commands = process::all().filter(is_inside).filter_map(Command::of);
        commands.any(|one| one == own || (one.args == own.args && alike.len() == 1))
    }
}

impl Command {
    fn of(pid: u32) -> Option<Self> {
        let args = fs::read(format!("/proc/{pid}/cmdline")).ok().filter(|args| !args.is_empty())?;
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        // By default the host name of a container is the beginning of its id.
        let id = container::id_of(pid).unwrap_or_default();
        let is_id = |variable: &[u8]| {
            variable.strip_prefix(b"HOSTNAME=").is_some_and(|name| id.as_bytes().starts_with(name))
        };
        let mut variables: Vec<&[u8]> =
            environment.split(|byte| *byte == 0).filter(|one| !is_id(one)).collect();
        variables.sort_unstable();
        Some(Self { args: hash(&args), environment: hash(&variables) })
    }
}

/// The process by which a namespace was found.
fn first_process(ns: &NetNs) -> Option<u32> {
    ns.reference().path.as_deref().filter(|path| path.starts_with("/proc")).and_then(netns::pid_in)
}

/// The container of a process, unless raftq runs in it, too.
fn container_of(pid: Option<u32>) -> Option<String> {
    let own = container::id_of(std::process::id());
    pid.and_then(container::id_of).filter(|id| Some(id) != own.as_ref())
}

/// A process that listens at the node's address.
fn listener(id: NodeId, node: &Node, ns: &NetNs) -> Option<u32> {
    let mut owners = ns.enter(|| Owners::open(vec![(id, node.endpoints.clone())])).ok()?.ok()?;
    let (_, pids) = owners.refresh().ok()?.nodes.pop()?;
    pids.first().copied()
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
