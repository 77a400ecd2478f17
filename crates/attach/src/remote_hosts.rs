//! Attached to a cluster on other hosts: their raftqs do the work, and a thread that speaks to them
//! takes the place of the verdict loop. It gets the same orders and sends the same reports, so
//! everything above works as with one host.

use super::attached::address_changes::Following;
use crate::QueueKind;
use crate::attached::Attached;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::engine::counters::Counters;
use raftq_core::rules::Table;
use raftq_datapath::arrived::Arrived;
use raftq_datapath::mailbox::{Inbox, Order, Post, Report};
use raftq_datapath::monitor::Watcher;
use raftq_datapath::remote_reports::Live;
use raftq_datapath::verdict_loop::LoopResults;
use raftq_kernel::firewall::restore::Flavour;
use raftq_kernel::net::topology::{Plan, Topology};
use raftq_kernel::process::heartbeat::{Heartbeat, Phase};
use raftq_kernel::process::sched::Urgency;
use raftq_kernel::queue::losses::Losses;
use raftq_kernel::recovery::paused::Paused;
use raftq_kernel::recovery::record::Record;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

/// A cluster on other hosts.
#[derive(Debug)]
pub struct Remote {
    /// The table in force there.
    pub table: Arc<Table>,
    /// Its counters, added up over all hosts.
    pub counters: Arc<Counters>,
    /// What copies have shown there.
    pub arrived: Arc<Arrived>,
    /// Which node is on which host, for people.
    pub reason: String,
    /// The scheduling of the verdict loops.
    pub urgency: Urgency,
    /// The flavour of iptables there.
    pub flavour: Flavour,
    /// The start of the rules' clock, on this host's clock.
    pub start: Nanos,
    /// What people should know from the start.
    pub warnings: Vec<String>,
    /// Why all packets are queued, if they are.
    pub queues_all: Option<String>,
    /// The state of the hosts.
    pub live: Live,
    /// The longest that they may take to respond to an order.
    pub timeout: Nanos,
    /// Orders to the thread.
    pub orders: Post<Order>,
    /// Its reports.
    pub reports: Inbox<Report>,
    /// What is said on the wire, if the cluster names a protocol.
    pub watcher: Option<Watcher>,
    /// The thread, which ends after [`Order::Stop`].
    pub thread: JoinHandle<io::Result<LoopResults>>,
}

impl Attached {
    /// Attached to a cluster on other hosts.
    pub fn to_others(remote: Remote) -> Result<Self, Error> {
        let attached = Self::without_kernel(remote)?;
        // `raftq rules` and `raftq watch` find this run by it. Without root there is none, which
        // the missing control socket explains.
        if let Err(e) = attached.record.save() {
            log::info!("{e}");
        }
        Ok(attached)
    }

    /// Attached to a simulated verdict loop, which is that of other hosts if it `is_elsewhere`.
    pub fn simulated(remote: Remote, is_elsewhere: bool) -> Result<Self, Error> {
        let mut attached = Self::without_kernel(remote)?;
        if !is_elsewhere {
            (attached.elsewhere, attached.arrived) = (None, None);
            attached.heartbeat.change(Phase::Detached, Phase::Attached);
        }
        Ok(attached)
    }

    fn without_kernel(remote: Remote) -> Result<Self, Error> {
        let plan =
            Plan { topology: Topology::Namespaces, sites: Vec::new(), reason: remote.reason };
        let no_memory = |e: io::Error| Error::new(format!("cannot allocate shared memory ({e})"));
        let heartbeat = Arc::new(Heartbeat::new().map_err(no_memory)?);
        let record = Record::new(&remote.table.nodes, &plan)?;
        Ok(Self {
            paused: Arc::new(Paused::new(&record.run_id)),
            following: Following::of(&remote.table.nodes),
            timeout: remote.timeout,
            elsewhere: Some(remote.live),
            table: remote.table,
            counters: remote.counters,
            plan,
            urgency: remote.urgency,
            flavour: remote.flavour,
            reports: remote.reports,
            warnings: remote.warnings,
            start: remote.start,
            lead: Nanos::ZERO,
            early: Vec::new(),
            queue: QueueKind::Raw,
            no_injection: None,
            orders: remote.orders,
            heartbeat,
            record,
            guardian: None,
            standing: Vec::new(),
            in_place: false,
            complete: false,
            losses: Vec::new(),
            lost_before: Losses::default(),
            devices: Vec::new(),
            names: None,
            writer: None,
            watcher: remote.watcher,
            queues_all: remote.queues_all,
            selected: None,
            listens: false,
            arrived: Some(remote.arrived),
            copies: None,
            thread: Some(remote.thread),
            _asker: None,
        })
    }

    /// Where the nodes are, and how their packets are judged, for people.
    #[must_use]
    pub fn described(&self) -> String {
        let Self { table, plan, urgency, flavour, .. } = self;
        let nodes = table.members().len();
        let said = format!(
            "attached to {nodes} nodes: {}; {}, iptables-{flavour}",
            plan.reason,
            urgency.name()
        );
        if self.is_elsewhere() {
            return said;
        }
        format!("{said}, guardian {}", self.guardian_pid())
    }

    /// Whether packets are queued on this host.
    pub(super) fn has_queues(&self) -> bool {
        !self.plan.sites.is_empty()
    }

    /// Whether all nodes are on other hosts.
    #[must_use]
    pub fn is_elsewhere(&self) -> bool {
        self.elsewhere.is_some()
    }
}
