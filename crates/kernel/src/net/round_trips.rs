//! Round trips between nodes, as the senders' own kernels measured them.
//!
//! No packets are sent for it: TCP times its own acknowledgements, and `sock_diag` returns the
//! result (`tcp_info`). So a round trip includes the delays that raftq adds on its way. It is the
//! time from a segment that `from` sent until its acknowledgement came back.
//!
//! If each node has its own address, addresses identify the nodes at both ends. On a shared network
//! stack [`Owners`] finds them, as it does for packets: once for each connection, and at most every
//! two seconds, because that reads the descriptors of processes.

use super::owners::Owners;
use super::sock_diag::{Diag, Measured, Sock};
use super::topology::{self, Plan};
use raftq_common::{Error, clock};
use raftq_core::packet::{Endpoint, NodeId};
use raftq_core::rules::table::Node;
use raftq_core::time::Nanos;
use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};
use std::io;

/// The least time between searches for the processes that hold connections.
const SEARCH_EVERY: Nanos = Nanos::from_secs(2);

/// The most connections of a shared stack that are remembered.
const KNOWN_MAX: usize = 4_096;

/// What was measured from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundTrip {
    /// The node that sent and measured.
    pub from: NodeId,
    /// The node that acknowledged.
    pub to: NodeId,
    /// The smoothed round trip of the connection on which `from` last sent data, us.
    pub rtt_us: u32,
    /// How much that round trip varies, us.
    pub varies_us: u32,
    /// The minimum over all its connections, us; `None` if nothing was measured yet.
    pub least_us: Option<u32>,
    /// Connections between the two.
    pub connections: u32,
    /// Segments that were retransmitted, summed over the open connections.
    pub resent: u64,
    idle_ms: u32,
}

/// The network stack of one node, or of several.
struct Stack {
    diag: Diag,
    local: Vec<NodeId>,
    /// Which node has which connection, if several nodes share the stack.
    shared: Option<Sharing>,
}

struct Sharing {
    owners: Owners,
    known: FxHashMap<(Endpoint, Endpoint), Option<NodeId>>,
    next_search: Nanos,
}

/// The network stacks of all nodes.
pub struct Stacks {
    all: Vec<Stack>,
    /// Nodes by address; `None` if several nodes share it.
    by_addr: FxHashMap<u128, Option<NodeId>>,
    by_end: FxHashMap<Endpoint, NodeId>,
}

impl Stacks {
    /// Opens the stacks. Those that cannot be opened are left out, and an error is returned for
    /// each.
    #[must_use]
    pub fn open(nodes: &[Node], plan: &Plan) -> (Self, Vec<Error>) {
        let (mut by_addr, mut by_end) = (FxHashMap::default(), FxHashMap::default());
        for (i, node) in nodes.iter().enumerate() {
            let id = NodeId::at(i);
            for end in &node.endpoints {
                by_end.insert(*end, id);
                let place = by_addr.entry(end.addr).or_insert(Some(id));
                *place = place.filter(|other| *other == id);
            }
        }
        let (mut all, mut errors, mut seen) = (Vec::new(), Vec::new(), FxHashSet::default());
        for id in (0..nodes.len()).map(NodeId::at) {
            if seen.contains(&id) {
                continue;
            }
            match open(nodes, id, plan) {
                Ok(stack) => {
                    seen.extend(stack.local.iter().copied());
                    all.push(stack);
                }
                Err(error) => errors.push(error),
            }
        }
        (Self { all, by_addr, by_end }, errors)
    }

    /// What the kernel has measured so far, sorted by sender and receiver.
    pub fn look(&mut self) -> io::Result<Vec<RoundTrip>> {
        let Self { all, by_addr, by_end } = self;
        let mut trips: FxHashMap<(NodeId, NodeId), RoundTrip> = FxHashMap::default();
        for stack in all {
            let mut socks: Vec<(Sock, Measured)> = Vec::new();
            let is_ours =
                |sock: &Sock| by_end.contains_key(&sock.local) || by_end.contains_key(&sock.remote);
            stack.diag.measured(|sock| {
                if let Some(measured) = sock.measured.filter(|_| is_ours(&sock)) {
                    socks.push((sock, measured));
                }
            })?;
            if let Some(sharing) = &mut stack.shared {
                sharing.learn(&socks)?;
            }
            for (sock, measured) in &socks {
                let who = |end: Endpoint, other: Endpoint| match &stack.shared {
                    Some(sharing) => sharing.who(by_end, end, other),
                    None => by_end.get(&end).copied().or(*by_addr.get(&end.addr)?),
                };
                let alone = (stack.local.len() == 1).then(|| stack.local[0]);
                let from = alone.or_else(|| who(sock.local, sock.remote));
                let (Some(from), Some(to)) = (from, who(sock.remote, sock.local)) else { continue };
                if from != to {
                    let trip = trips.entry((from, to)).or_insert_with(|| RoundTrip::none(from, to));
                    trip.add(measured);
                }
            }
        }
        let mut trips: Vec<RoundTrip> = trips.into_values().collect();
        trips.sort_by_key(|trip| (trip.from, trip.to));
        Ok(trips)
    }
}

fn open(nodes: &[Node], id: NodeId, plan: &Plan) -> Result<Stack, Error> {
    let (ns, local) = topology::home(nodes, id, plan)?;
    let ends = |id: &NodeId| (*id, nodes[usize::from(id.0)].endpoints.clone());
    let nodes: Vec<(NodeId, Vec<Endpoint>)> = local.iter().map(ends).collect();
    let opened = ns.enter(|| -> io::Result<(Diag, Option<Owners>)> {
        let owners = (nodes.len() > 1).then(|| Owners::open(nodes)).transpose()?;
        Ok((Diag::open()?, owners))
    });
    let (diag, owners) = opened.and_then(|opened| opened).map_err(|e| {
        let why = format!("cannot list the sockets of {ns} ({e})");
        Error::with_hint(why, "`raftq doctor` shows what is missing on this host")
    })?;
    let shared = owners.map(|owners| Sharing {
        owners,
        known: FxHashMap::default(),
        next_search: Nanos::ZERO,
    });
    Ok(Stack { diag, local, shared })
}

impl Sharing {
    /// Finds the owners of new connections, and forgets connections that are closed.
    fn learn(&mut self, socks: &[(Sock, Measured)]) -> io::Result<()> {
        let there: FxHashSet<_> = socks.iter().map(|(sock, _)| (sock.local, sock.remote)).collect();
        self.known.retain(|ends, _| there.contains(ends));
        let now = clock::now_ns();
        let is_new = there.iter().any(|ends| !self.known.contains_key(ends));
        if !is_new || now < self.next_search {
            return Ok(());
        }
        self.next_search = now + SEARCH_EVERY;
        for found in self.owners.connections()? {
            let ends = [(found.a, found.b, found.a_node), (found.b, found.a, found.b_node)];
            for (end, other, node) in ends {
                if there.contains(&(end, other)) && self.known.len() < KNOWN_MAX {
                    self.known.insert((end, other), node);
                }
            }
        }
        Ok(())
    }

    /// The node that holds the socket at `end`, if it is known.
    fn who(
        &self,
        by_end: &FxHashMap<Endpoint, NodeId>,
        end: Endpoint,
        other: Endpoint,
    ) -> Option<NodeId> {
        self.known.get(&(end, other)).copied().flatten().or_else(|| by_end.get(&end).copied())
    }
}

impl RoundTrip {
    fn none(from: NodeId, to: NodeId) -> Self {
        let (rtt_us, varies_us, idle_ms) = (0, 0, u32::MAX);
        Self { from, to, rtt_us, varies_us, least_us: None, connections: 0, resent: 0, idle_ms }
    }

    fn add(&mut self, measured: &Measured) {
        self.connections += 1;
        self.resent += u64::from(measured.resent);
        self.least_us = match (self.least_us, measured.least_us) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
        // An idle connection keeps reporting the round trip of its handshake.
        if measured.rtt_us > 0 && measured.idle_ms <= self.idle_ms {
            self.idle_ms = measured.idle_ms;
            (self.rtt_us, self.varies_us) = (measured.rtt_us, measured.varies_us);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_used_connection_counts_and_the_minimum_is_of_all() {
        let measured = |rtt_us, least_us, idle_ms| Measured {
            rtt_us,
            varies_us: 1,
            least_us,
            idle_ms,
            resent: 2,
        };
        let mut trip = RoundTrip::none(NodeId(0), NodeId(1));
        trip.add(&measured(900, Some(300), 50));
        trip.add(&measured(20_000, Some(700), 3));
        trip.add(&measured(100, None, 60_000));
        // A connection without a measurement does not change the round trip.
        trip.add(&measured(0, None, 0));
        assert_eq!((trip.rtt_us, trip.least_us), (20_000, Some(300)));
        assert_eq!((trip.connections, trip.resent), (4, 8));
    }
}
