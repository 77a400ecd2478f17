//! The thread that finds out which process holds a socket, while the packet in question waits.

use super::mailbox::{Inbox, Order, Post};
use raftq_common::Error;
use raftq_common::number::to_u16;
use raftq_common::time::Nanos;
use raftq_core::engine::{Question, SocketOwner};
use raftq_core::packet::{Endpoint, NodeId, Proto};
use raftq_core::rules::Table;
use raftq_kernel::net::owners::{Connection, Owner, Owners};
use raftq_kernel::net::topology::{Plan, Site};
use raftq_kernel::poll::{self, Poller};
use raftq_kernel::process::capabilities::{self, limit_thread};
use raftq_kernel::process::sched;
use std::io;
use std::os::fd::AsFd;
use std::thread::JoinHandle;

/// How often the thread checks whether it is still needed.
const LOOK: Nanos = Nanos::from_millis(500);

/// How long to wait before each further look for a process. A socket that is being closed has none
/// for a moment, while its last packet is on its way. This thread may have interrupted the process
/// that closes it.
const CLOSING: [Nanos; 4] =
    [Nanos::from_millis(1), Nanos::from_millis(2), Nanos::from_millis(4), Nanos::from_millis(8)];

/// One network stack that several nodes share.
pub struct Stack {
    /// The addresses that its nodes listen on. A packet from such an address comes from this stack,
    /// whichever queue it was read from.
    addrs: Vec<u128>,
    /// The index of the queue for packets that arrive in this stack.
    queue: u16,
    owners: Owners,
    /// Whether the reader of the answers can take a sender from the messages.
    reads_senders: bool,
}

/// Every shared stack.
pub type Stacks = Vec<Stack>;

/// Starts the thread, which ends when the verdict loop is gone. `urgent` asks for a higher
/// scheduling priority: on a busy machine the search would otherwise take longer than the waiting
/// packets may be held.
pub fn start(
    mut stacks: Stacks,
    questions: Inbox<Question>,
    orders: Post<Order>,
    urgent: bool,
) -> io::Result<JoinHandle<()>> {
    let mut poller = Poller::new()?;
    poller.add(questions.bell.as_fd())?;
    std::thread::Builder::new().name("raftq-asker".into()).spawn(move || {
        if urgent {
            log::debug!("senders are searched for at {}", sched::become_preferred().name());
        }
        limit_thread(capabilities::SEARCH, None);
        while !questions.is_abandoned() {
            if let Err(e) = poller.wait(LOOK) {
                log::error!("cannot wait for questions: {e}");
                return;
            }
            questions.open();
            while let Some(question) = questions.take() {
                let answer = answer(&mut stacks, &question);
                if orders.send(Order::Answered(question, answer)).is_err() {
                    log::debug!("an answer came too late");
                }
            }
        }
    })
}

/// The answer to a question. Takes microseconds to milliseconds.
pub(super) fn answer(stacks: &mut Stacks, question: &Question) -> SocketOwner {
    let local = question.local.addr;
    let at = stacks.iter().position(|stack| stack.addrs.contains(&local));
    // A loopback address belongs to every stack. Such a packet is queued in the stack that it was
    // sent in.
    let at = at.or_else(|| stacks.iter().position(|stack| stack.queue == question.queue));
    let Some(Stack { owners, reads_senders, .. }) = at.map(|at| &mut stacks[at]) else {
        return SocketOwner::Unknown;
    };
    let mut look = || owners.owner(question.proto, question.local, question.remote);
    let mut found = look();
    for wait in CLOSING {
        if !matches!(found, Ok(Owner::Unseen)) {
            break;
        }
        poll::pause(wait);
        found = look();
    }
    match found {
        Ok(Owner::Ambiguous(_)) if *reads_senders => SocketOwner::Unnamed,
        Ok(owner) => {
            log::debug!(
                "{} -> {}: {owner}",
                question.local.socket_addr(),
                question.remote.socket_addr()
            );
            from_owner(owner, owners.all_listen())
        }
        Err(e) => {
            log::warn!("who holds {}? {e}", question.local.socket_addr());
            SocketOwner::Unknown
        }
    }
}

/// While some node does not listen, an unknown process may be that node: it may dial before it
/// listens.
fn from_owner(owner: Owner, all_listen: bool) -> SocketOwner {
    match owner {
        Owner::Node(node) => SocketOwner::Node(node),
        Owner::Raftq => SocketOwner::Stranger,
        Owner::Stranger if all_listen => SocketOwner::Stranger,
        Owner::Orphan | Owner::Gone => SocketOwner::Closed,
        Owner::Stranger | Owner::Ambiguous(_) | Owner::Unseen => SocketOwner::Unknown,
    }
}

/// The connections that were open before raftq attached.
pub fn known_connections(
    owners: &mut Owners,
    reads_senders: bool,
) -> io::Result<Vec<(Endpoint, Endpoint, SocketOwner)>> {
    let mut known = Vec::new();
    // For the other connections, the owner is looked up when they send a packet.
    for Connection { a, b, a_node, .. } in owners.connections()? {
        if let Some(node) = a_node {
            known.push((a, b, SocketOwner::Node(node)));
        } else if reads_senders && matches!(owners.owner(Proto::Tcp, a, b)?, Owner::Ambiguous(_)) {
            known.push((a, b, SocketOwner::Unnamed));
        }
    }
    Ok(known)
}

/// Nodes that share their network stack with others.
#[must_use]
pub fn shared_nodes(plan: &Plan) -> Vec<NodeId> {
    plan.sites.iter().filter(|site| site.shared).flat_map(|site| site.local.clone()).collect()
}

/// Opens the search for socket owners in every shared stack.
pub fn open_stacks(table: &Table, plan: &Plan, reads_senders: bool) -> Result<Stacks, Error> {
    let mut stacks = Stacks::new();
    for (i, site) in plan.sites.iter().enumerate().filter(|(_, site)| site.shared) {
        let owners = open_owners(table, site).map_err(|e| unasked(site, &e))?;
        let nodes = site.local.iter().map(|id| &table.nodes[usize::from(id.0)]);
        let addrs = nodes.flat_map(|node| node.endpoints.iter().map(|end| end.addr)).collect();
        stacks.push(Stack { addrs, queue: to_u16(i), owners, reads_senders });
    }
    Ok(stacks)
}

/// Opens the search for socket owners in one stack.
pub fn open_owners(table: &Table, site: &Site) -> io::Result<Owners> {
    let nodes: Vec<(NodeId, Vec<Endpoint>)> = site
        .local
        .iter()
        // The clients listen nowhere.
        .filter(|id| usize::from(id.0) < table.members().len())
        .map(|&id| (id, table.nodes[usize::from(id.0)].endpoints.clone()))
        .collect();
    site.ns.enter(|| Owners::open(nodes))?
}

/// The error for a site whose sockets cannot be looked up.
#[must_use]
pub fn unasked(site: &Site, e: &io::Error) -> Error {
    Error::with_hint(
        format!("the senders in {} cannot be identified ({e})", site.ns.reference().label),
        "`raftq doctor` shows what is missing on this host",
    )
}
