//! How an experiment knows the leader, and what stands for a write if the adapter has none.

use raftq_attach::attached::Attached;
use raftq_common::clock::{now, wait_for};
use raftq_core::observe::Role;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::table::steps::Step;
use raftq_core::rules::table::{OpenSet, OpenSides};
use raftq_harness::adapter::LeaderSource;
use raftq_harness::clients::Sessions;
use raftq_harness::cluster::{Cluster, OnWire};
use raftq_harness::system::{Failure, Request, Response, Session};
use std::sync::{Arc, Weak};
use std::time::Duration;

const STEP: Duration = Duration::from_millis(10);

/// Why a fault may have missed the leader.
pub(super) const AMBIGUOUS: &str = "several nodes take writes, so `leader` meant any of them; add \
                                    `status` or `protocol` to the adapter";

const SEVERAL: &str = "before any fault, several nodes report that they lead: either `leads` in \
                       the adapter is wrong, or the system is";

/// How well the leader is known before any fault.
pub(super) struct Known {
    /// Whether only writes show it, and several nodes take them.
    pub(super) is_ambiguous: bool,
    /// Why a fault that is aimed at it may miss it.
    pub(super) missed: Option<&'static str>,
    /// Why the status of the nodes is in doubt.
    pub(super) several: Option<&'static str>,
}

impl Known {
    pub(super) fn of(cluster: &Cluster, table: &Table) -> Self {
        let is_ambiguous = cluster.roles().is_ambiguous();
        Self {
            is_ambiguous,
            missed: (is_ambiguous && is_needed(table)).then_some(AMBIGUOUS),
            several: cluster.roles().has_several_leaders().then_some(SEVERAL),
        }
    }
}

/// Says where the leader is known from.
#[must_use]
pub const fn source(source: Option<LeaderSource>) -> &'static str {
    match source {
        Some(LeaderSource::Status) => "the nodes report the leader in their status",
        Some(LeaderSource::Wire) => "the messages between the nodes show the leader",
        Some(LeaderSource::Writes) => "the node that takes writes counts as the leader",
        None => "nothing shows the leader, until a protocol is known",
    }
}

/// Lets the cluster know what the messages of its nodes show.
pub(super) fn follow_wire(cluster: &Cluster, attached: &Attached) {
    if let Some(tally) = attached.watcher.as_ref().map(|it| Arc::clone(it.tally())) {
        cluster.roles().follow_wire(move |node| {
            let (role, term, messages) = tally.node(NodeId::at(node));
            OnWire { leads: role == Role::Leader, term, messages }
        });
    }
}

/// Whether something that has to be done is aimed at the leader, or at its followers.
fn is_needed(table: &Table) -> bool {
    let mut sides =
        table.own_rules().iter().filter_map(|it| it.words.as_ref().or(it.sides.as_ref()));
    let mut nodes = table.own_faults().iter().filter_map(|it| it.words.as_ref());
    sides.any(OpenSides::needs_leader)
        || nodes.any(OpenSet::needs_leader)
        || (!table.steps.are_optional && table.steps.all.iter().any(Step::needs_leader))
}

/// Sessions for the probe, whose requests succeed if a majority follows the called node.
pub(super) fn confirmations(cluster: &Arc<Cluster>) -> Sessions {
    let cluster = Arc::downgrade(cluster);
    Arc::new(move |node| Ok(Box::new(Confirmation(Weak::clone(&cluster), node))))
}

struct Confirmation(Weak<Cluster>, usize);

impl Session for Confirmation {
    fn call(&mut self, _: &Request, limit: Duration) -> Result<Response, Failure> {
        let refused = || Failure::NotDone("no majority follows this node".into());
        let (cluster, node, began) = (self.0.upgrade().ok_or_else(refused)?, self.1, now());
        let result = || match cluster.roles().leader() {
            Some((leader, _)) if leader == node => {
                cluster.roles().is_confirmed(node, began).then_some(true)
            }
            _ => Some(false),
        };
        // It takes until the next heartbeat.
        let limit = limit.max(cluster.adapter().status_timeout());
        let is_followed = wait_for("a majority", limit, STEP, result).unwrap_or(false);
        is_followed.then_some(Response::Done).ok_or_else(refused)
    }
}
