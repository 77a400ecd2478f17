//! What the sockets and containers of this host show about nodes, without a request to them.

use raftq_common::time::Nanos;
use raftq_core::membership::NodeBits;
use raftq_core::rules::table::Node;
use raftq_kernel::net::container::{self, Container, Proxy, Runtime};
use raftq_kernel::net::listeners::processes_at;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

/// How long a container runtime may take to list a project.
const LIST_MAX: Nanos = Nanos::from_secs(10);

/// Whether one process listens at both addresses. `None` if this host does not show that.
#[must_use]
pub fn is_same_process(peer: SocketAddr, other: SocketAddr) -> Option<bool> {
    let owners = |at| {
        let all = processes_at(at).filter(|all| !all.is_empty())?;
        // Each published port has a helper of its own.
        all.iter().all(|pid| Proxy::of(*pid).is_none()).then_some(all)
    };
    let own = owners(peer)?;
    // The node's processes are visible, so one that is not is another program.
    if other.ip() == peer.ip() && processes_at(other).is_none() {
        return Some(false);
    }
    Some(!own.is_disjoint(&owners(other)?))
}

/// The nodes at whose peer addresses nothing listens. None if that is so for all, as with UDP.
pub fn closed(peers: impl Iterator<Item = Vec<SocketAddr>>) -> NodeBits {
    let is_closed = |at: SocketAddr| processes_at(at).is_some_and(|all| all.is_empty());
    let all: Vec<bool> = peers.map(|own| own.into_iter().all(is_closed)).collect();
    let is_any_open = all.contains(&false);
    all.into_iter().rfold(0, |bits, it| bits << 1 | NodeBits::from(it && is_any_open))
}

/// The containers that seem to be further members, and are stopped or have no peer port open. They
/// are in the Compose project of the nodes, and their names differ from a node's only in digits.
#[must_use]
pub fn idle_siblings(nodes: &[Node]) -> Vec<String> {
    let running = |name: &str| container::by_name(name).ok().flatten();
    let own: Vec<Container> = nodes.iter().filter_map(|it| running(it.container()?)).collect();
    let has_peer_port = |one: Container| {
        let ports = one.ports();
        nodes.iter().flat_map(|it| &it.endpoints).any(|at| ports.contains(&at.port))
    };
    let stem = |name: &str| name.replace(|c: char| c.is_ascii_digit(), "");
    let is_idle = |name: &&str| {
        own.iter().any(|it| stem(&it.name) == stem(name))
            && own.iter().all(|it| it.name != *name)
            && !running(name).is_some_and(has_peer_port)
    };
    let all = own.first().and_then(names_in_project).unwrap_or_default();
    let mut idle: Vec<String> = all.lines().filter(is_idle).map(Into::into).collect();
    idle.sort();
    idle
}

/// A line for each container in the project of this one, including those that are stopped.
fn names_in_project(one: &Container) -> Option<String> {
    let Runtime::Client(client) = one.runtime else { return None };
    let label = format!("label=com.docker.compose.project={}", one.service.as_ref()?.project);
    let mut list = Command::new(client);
    list.args(["ps", "--all", "--format", "{{.Names}}", "--filter", &label]);
    container::call(list.stdin(Stdio::null()), LIST_MAX)?.ok()
}
