//! An attached raftq, and the operations on it.
//!
//! Made by `attach.rs`. Dropping it detaches, in the reverse order of attaching
//! (`attached/detach.rs`). Whether this process or the guardian removes the rules is decided once,
//! by the phase on the shared page.

mod detach;
mod local_clients;
mod observing;

pub mod address_changes;

use super::guardian::Guardian;
use super::one_process;
use crate::QueueKind;
use address_changes::Following;
pub use detach::Detached;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_core::engine::Prepared;
use raftq_core::engine::counters::Counters;
use raftq_core::observe::Invariant;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::table::affected::Links;
use raftq_datapath::arrived::Arrived;
use raftq_datapath::capture::{Names, TraceWriter};
use raftq_datapath::copies::Copies;
use raftq_datapath::mailbox::{Inbox, KnownConnections, Order, Post, Report};
use raftq_datapath::monitor::counts::Tally;
use raftq_datapath::monitor::{RestartNotifier, Watcher};
use raftq_datapath::remote_reports::Live;
use raftq_datapath::socket_lookup;
use raftq_datapath::verdict_loop::LoopResults;
use raftq_kernel::firewall::bypass_check::{BypassCheck, Gap};
use raftq_kernel::firewall::chains::Spec;
use raftq_kernel::firewall::iptables;
use raftq_kernel::firewall::restore::Flavour;
use raftq_kernel::net::container::Proxy;
use raftq_kernel::net::owners::NodeSet;
use raftq_kernel::net::topology::{self, Plan, Site};
use raftq_kernel::poll::Poller;
use raftq_kernel::process::heartbeat::{Heartbeat, Phase};
use raftq_kernel::process::sched::Urgency;
use raftq_kernel::queue::losses::{LossReader, Losses};
use raftq_kernel::recovery::paused::Paused;
use raftq_kernel::recovery::record::{self, Lock, Record};
use std::collections::BTreeSet;
use std::io;
use std::ops::Add;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::thread::JoinHandle;

/// The longest that the verdict loop of this host may take to respond to an order.
pub(crate) const ANSWER: Nanos = Nanos::from_secs(2);

/// An attached raftq. Dropping it detaches.
#[derive(Debug)]
pub struct Attached {
    /// The table in force.
    pub table: Arc<Table>,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// Where the nodes are, and where their packets are queued.
    pub plan: Plan,
    /// The scheduling priority that the verdict loop was granted.
    pub urgency: Urgency,
    /// The flavour of iptables in use.
    pub flavour: Flavour,
    /// Reports of the verdict loop.
    pub reports: Inbox<Report>,
    /// Rules of other programs that take packets first, nodes that were not found, and the like.
    pub warnings: Vec<String>,
    /// When the rules' clock started; before that, when raftq began to observe.
    pub start: Nanos,
    /// How long raftq observed before the rules' clock started.
    pub lead: Nanos,
    /// Reports that came while another one was awaited, such as who leads.
    pub early: Vec<Report>,
    pub(crate) queue: QueueKind,
    /// Why raftq cannot send packets of its own, if it cannot.
    pub(crate) no_injection: Option<Error>,
    pub(crate) orders: Post<Order>,
    pub(crate) heartbeat: Arc<Heartbeat>,
    pub(crate) record: Record,
    pub(crate) guardian: Option<Guardian>,
    /// Detects what other programs do to raftq's rules.
    pub(crate) standing: Vec<BypassCheck>,
    /// Whether raftq's rules are in the firewall, or may be.
    pub(crate) in_place: bool,
    /// Whether all rules were put in. A rule that is missing after that was removed by another
    /// program.
    pub(crate) complete: bool,
    /// Processes of the cluster that raftq has stopped. They are resumed before it detaches.
    pub paused: Arc<Paused>,
    pub(crate) losses: Vec<LossReader>,
    /// Losses of queues that were replaced.
    pub(crate) lost_before: Losses,
    pub(crate) following: Following,
    /// The network devices that were up in each site when raftq attached.
    pub(crate) devices: Vec<BTreeSet<u32>>,
    pub(crate) names: Option<Names>,
    pub(crate) writer: Option<TraceWriter>,
    /// Checks the Raft messages, if the table names a protocol.
    pub watcher: Option<Watcher>,
    /// Why all packets are queued. `None` if only those of selected links are.
    pub queues_all: Option<String>,
    /// The links whose packets are queued; `None`: all.
    pub(crate) selected: Option<Links>,
    /// Whether the verdict loop reads messages although copies are read.
    pub(crate) listens: bool,
    /// What copies have shown.
    pub(crate) arrived: Option<Arc<Arrived>>,
    /// Reads copies of the packets that are not queued.
    pub copies: Option<Copies>,
    /// The state of other hosts, if the nodes are there.
    pub elsewhere: Option<Live>,
    /// The longest that the verdict loop may take to respond to an order.
    pub(crate) timeout: Nanos,
    pub(crate) thread: Option<JoinHandle<io::Result<LoopResults>>>,
    pub(crate) _asker: Option<JoinHandle<()>>,
}

/// A table that the loop was ordered to adopt.
#[derive(Debug)]
pub struct Pending {
    /// The table.
    pub table: Arc<Table>,
    counters: Arc<Counters>,
}

impl Attached {
    /// Puts the rules in. From here on the verdict loop must send heartbeats.
    pub(crate) fn install(
        &mut self,
        prepared: &[iptables::Prepared],
        lock: &Lock,
    ) -> Result<(), Error> {
        self.record.save()?;
        self.heartbeat.beat(clock::now_ns());
        self.heartbeat.change(Phase::Detached, Phase::Attached);
        self.in_place = true;
        iptables::install_all_under(lock.as_fd(), prepared)?;
        self.complete = true;
        Ok(())
    }

    /// Starts the rules' clock. On a shared stack packets wait in the queue until the existing
    /// connections are known.
    pub(crate) fn start_clock(&mut self) -> Result<(), Error> {
        self.start_clock_with(|_| None)
    }

    /// Starts the rules' clock with a time that has just passed.
    pub fn start_clock_at(&mut self, start: Nanos) -> Result<(), Error> {
        self.start_clock_with(|_| Some(start))
    }

    /// Corrects the start of the rules' clock, which another host has set.
    pub fn correct_clock(&mut self, start: Nanos) -> Result<(), Error> {
        self.start = start;
        if let Some(copies) = &self.copies {
            copies.start_clock(start);
        }
        self.order(Order::CorrectStart(start))
    }

    /// `since` is called after the slow steps, and returns the start unless the loop is to take it.
    fn start_clock_with(
        &mut self,
        since: impl FnOnce(&mut Self) -> Option<Nanos>,
    ) -> Result<(), Error> {
        let known = self.known_connections()?;
        self.warn_of_unclear_nodes()?;
        let since = since(self);
        self.order(Order::Start(known, since))?;
        match self.await_report(|report| matches!(report, Report::Started(_)))? {
            Report::Started(at) => self.start = since.unwrap_or(at),
            _ => unreachable!("only Started was waited for"),
        }
        if let Some(copies) = &self.copies {
            copies.start_clock(self.start);
        }
        Ok(())
    }

    /// Whether the verdict loop distinguishes nodes in one process by their requests.
    fn reads_senders(&self) -> bool {
        self.copies.is_none() && one_process::names_senders(&self.table)
    }

    /// Fails if nodes in one process cannot be distinguished.
    pub fn check_senders(&self) -> Result<(), Error> {
        if self.reads_senders() { Ok(()) } else { one_process::check(self.nodes(), &self.plan) }
    }

    /// The connections between nodes that share a network stack.
    pub(crate) fn known_connections(&self) -> Result<KnownConnections, Error> {
        let mut known = KnownConnections { at: clock::now_ns(), all: Vec::new() };
        for site in self.plan.sites.iter().filter(|site| site.shared) {
            let found = socket_lookup::open_owners(&self.table, site)
                .and_then(|mut it| socket_lookup::known_connections(&mut it, self.reads_senders()));
            known.all.extend(found.map_err(|e| socket_lookup::unasked(site, &e))?);
        }
        Ok(known)
    }

    /// Warns about nodes on a shared network stack whose packets cannot be recognized.
    fn warn_of_unclear_nodes(&mut self) -> Result<(), Error> {
        for site in self.plan.sites.iter().filter(|site| site.shared) {
            let (found, indistinct) = socket_lookup::open_owners(&self.table, site)
                .and_then(|mut owners| Ok((owners.refresh()?, owners.indistinct()?)))
                .map_err(|e| socket_lookup::unasked(site, &e))?;
            let indistinct = if self.reads_senders() { NodeSet::default() } else { indistinct };
            let names = |set: NodeSet| {
                let name = |id: NodeId| self.table.nodes[usize::from(id.0)].name.clone();
                set.iter().map(name).collect::<Vec<_>>().join(", ")
            };
            for (id, pids) in &found.nodes {
                if let Some(proxy) = pids.iter().find_map(|pid| Proxy::of(*pid)) {
                    self.early.push(Report::Unseen(format!(
                        "{proxy}, listens at the address of {}, and packets between the nodes do \
                         not pass there: {}",
                        self.table.nodes[usize::from(id.0)].name,
                        proxy.hint()
                    )));
                }
            }
            for (set, what) in [
                (found.missing, "no process listens at the peer address of"),
                (found.unseen, "raftq cannot see the process that listens for"),
                (indistinct, "one process listens for several of"),
            ] {
                if !set.is_empty() {
                    self.warnings.push(format!(
                        "{what} {}: the sender of packets from there stays unknown",
                        names(set)
                    ));
                }
            }
        }
        Ok(())
    }

    /// Refuses a table for another cluster.
    pub fn check_cluster(&self, table: &Table) -> Result<(), Error> {
        let former = &self.table;
        if table.nodes != former.nodes {
            return Err(Error::with_hint(
                "the nodes are not those that raftq is attached to",
                "end this raftq and start another for the new cluster",
            ));
        }
        if (table.protocol, &table.group) != (former.protocol, &former.group) {
            return Err(Error::with_hint(
                "`cluster.protocol` and `cluster.group` differ from those that raftq reads",
                "attach again: connections have to be read from their start",
            ));
        }
        Ok(())
    }

    /// Refuses rules that need what the queues cannot do, which were set up for `first`.
    pub fn check_needs(&self, table: &Table, first: &Table) -> Result<(), Error> {
        let recut = (table.needs_segments() && !first.needs_segments())
            || (table.needs().bytes && !first.needs().bytes);
        if self.queue == QueueKind::Nfq && recut {
            return Err(Error::with_hint(
                "`chance`, `what: data` and rules about messages need packets split into segments, \
                 which --queue nfq can only set at the start",
                "attach again, or without --queue nfq",
            ));
        }
        self.no_injection.clone().filter(|_| table.needs().injects).map_or(Ok(()), Err)
    }

    /// Orders the verdict loop to adopt another table of this cluster after `former`, the last one
    /// ordered. Call [`Attached::take_over`] when the loop reports [`Report::Adopted`].
    pub fn adopt(&self, table: Arc<Table>, former: &Table) -> Result<Pending, Error> {
        if let Some(site) = self.plan.sites.iter().find(|site| site.queues_leaving) {
            crate::one_host::check_bound(&table, site.local[0])?;
        }
        let shared = socket_lookup::shared_nodes(&self.plan);
        let prepared = Prepared::new(Arc::clone(&table), Some(former), |n| shared.contains(&n));
        let counters = Arc::clone(prepared.counters());
        if let Some(names) = &self.names {
            names.add(Arc::clone(&table));
        }
        self.order(Order::Adopt(prepared))?;
        Ok(Pending { table, counters })
    }

    /// The loop has adopted this table: edges reported from now on are about its rules.
    pub fn take_over(&mut self, adopted: Pending) {
        self.table = adopted.table;
        self.counters = adopted.counters;
    }

    /// Packets lost so far, over all queues.
    #[must_use]
    pub fn losses(&self) -> Losses {
        let read = self.losses.iter().filter_map(|reader| reader.read().ok());
        let elsewhere = self.elsewhere.as_ref().map(|live| live.lock().losses);
        read.chain(elsewhere).fold(self.lost_before, Add::add)
    }

    /// The ways by which peer packets have come to bypass raftq's rules since the last call, each
    /// with its place.
    ///
    /// Each namespace may need an `iptables-save`, which is slow on a busy host. So from the time
    /// `due` on, the remaining ones are left to the next call.
    pub fn gaps(&mut self, due: Option<Nanos>) -> Vec<(String, Gap)> {
        // If raftq or its guardian removes the rules, that is no gap.
        if !self.complete || self.is_broken() {
            return Vec::new();
        }
        let mut found = Vec::new();
        for _ in 0..self.standing.len() {
            let check = &mut self.standing[0];
            found.extend(check.look().into_iter().map(|gap| (check.place().to_owned(), gap)));
            self.standing.rotate_left(1);
            if found.is_empty() && due.is_some_and(|due| clock::now_ns() >= due) {
                break;
            }
        }
        // The guardian may have removed the rules during the check.
        if self.is_broken() { Vec::new() } else { found }
    }

    /// Nodes that have left the namespace in which their packets are queued.
    #[must_use]
    pub fn moved_nodes(&self) -> Vec<String> {
        let stays = |(i, site): (usize, &Site)| (!self.following.has(i)).then(|| site.clone());
        let sites = self.plan.sites.iter().enumerate().filter_map(stays).collect();
        topology::moved(&self.table.nodes, &Plan { sites, ..self.plan.clone() })
    }

    /// The id in the names of this run's chains, its record and its control socket.
    #[must_use]
    pub fn run_id(&self) -> &str {
        &self.record.run_id
    }

    /// The process id of the guardian; 0 if there is none.
    #[must_use]
    pub fn guardian_pid(&self) -> u32 {
        self.guardian.as_ref().map_or(0, Guardian::pid)
    }

    /// Whether the loop has ended by itself, or the guardian has removed the rules.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        self.heartbeat.phase() == Phase::TakenAway
            || self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Whether the guardian has removed the rules because the loop was stuck.
    #[must_use]
    pub fn was_taken_away(&self) -> bool {
        self.heartbeat.phase() == Phase::TakenAway
    }

    /// Starts a guardian if none is running. Returns whether it started one.
    pub fn keep_guarded(&mut self) -> Result<bool, Error> {
        if !self.has_queues() {
            return Ok(false);
        }
        if self.guardian.as_mut().is_some_and(|guardian| !guardian.is_gone()) {
            return Ok(false);
        }
        let guardian =
            Guardian::start(&self.heartbeat, &self.record.run_id, &self.record.installed)
                .map_err(|e| Error::new(format!("cannot start the guardian process ({e})")))?;
        self.record.guardian = Some(guardian.pid());
        self.guardian = Some(guardian);
        self.record.save()?;
        Ok(true)
    }

    /// Removes the rules and releases all held packets, but stays ready to come back. Returns false
    /// if the guardian has removed the rules first.
    pub fn step_aside(&mut self) -> Result<bool, Error> {
        self.paused
            .close()
            .map_err(|e| Error::new(format!("stopped processes could not be resumed ({e})")))?;
        self.order(Order::Drain)?;
        self.await_report(|report| matches!(report, Report::Drained(_)))?;
        self.complete = false;
        for result in self.remove_rules(true) {
            result?;
        }
        // Not earlier: if raftq is stopped half-way, its guardian still has to remove the rules.
        if !self.heartbeat.change(Phase::Attached, Phase::Detached) {
            return Ok(false);
        }
        self.in_place = false;
        Ok(true)
    }

    /// Puts the rules in again after [`Attached::step_aside`]. The rules' clock has kept running.
    pub fn come_back(&mut self) -> Result<(), Error> {
        if self.has_queues() {
            self.install_again()?;
        } else {
            self.heartbeat.change(Phase::Detached, Phase::Attached);
        }
        self.paused.open();
        self.start_clock_at(self.start)
    }

    fn install_again(&mut self) -> Result<(), Error> {
        let lock = record::lock()?;
        self.record.installed.clear();
        let others = record::installed();
        let chain = self.record.chain();
        let mut prepared = Vec::new();
        self.standing.clear();
        let nodes = self.nodes().to_vec();
        for (site, &queue) in self.plan.sites.iter().zip(&self.record.queues) {
            let spec = Spec { site, nodes: &nodes, chain: &chain, queue };
            let ready = iptables::prepare(&spec, self.flavour)?;
            self.standing.extend(ready.iter().map(|p| BypassCheck::new(&spec, &p.installed).0));
            prepared.extend(ready);
        }
        self.record.intend(&mut prepared, &others);
        // The former guardian's list is outdated: what has to be tidied up besides the rules may
        // differ.
        if let Some(guardian) = self.guardian.take() {
            self.heartbeat.change(Phase::Detached, Phase::Finished);
            guardian.dismiss();
            self.heartbeat.change(Phase::Finished, Phase::Detached);
        }
        self.keep_guarded()?;
        self.install(&prepared, &lock)?;
        if let Some(links) = &mut self.selected {
            *links = Links::all(self.table.nodes.len());
        }
        if self.following.has_vacated() {
            self.select_again()?;
        }
        Ok(())
    }

    /// Where to report restarts of the cluster's processes, if the wire is watched.
    #[must_use]
    pub fn births(&self) -> Option<RestartNotifier> {
        self.watcher.as_ref().map(Watcher::births)
    }

    /// What was read on the wire so far, if it is watched.
    #[must_use]
    pub fn tally(&self) -> Option<&Tally> {
        self.watcher.as_ref().map(|it| &**it.tally())
    }

    /// The next violation on the wire that was not reported yet.
    #[must_use]
    pub fn alarm(&self) -> Option<(Invariant, String)> {
        self.watcher.as_ref().and_then(Watcher::alarm)
    }

    /// As [`Watcher::note_event`].
    pub fn note_event(&self) {
        self.watcher.iter().for_each(Watcher::note_event);
    }

    /// Sends an order to the loop.
    pub fn order(&self, order: Order) -> Result<(), Error> {
        let ended = || self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        self.orders.send(order).map_err(|_| untaken(ended()))
    }

    /// Waits for a certain report. Others that come before it are kept in `early`.
    fn await_report(&mut self, wanted: impl Fn(&Report) -> bool) -> Result<Report, Error> {
        let unable = |e: io::Error| Error::new(format!("cannot wait ({e})"));
        let mut poller = Poller::new().map_err(unable)?;
        poller.add(self.reports.bell.as_fd()).map_err(unable)?;
        let limit = clock::now_ns() + self.timeout;
        loop {
            self.reports.open();
            while let Some(report) = self.reports.take() {
                if wanted(&report) {
                    return Ok(report);
                }
                self.early.push(report);
            }
            let left = limit.saturating_sub(clock::now_ns());
            if self.thread.as_ref().is_some_and(JoinHandle::is_finished) {
                return Err(Error::new("the verdict loop has ended"));
            }
            if left == Nanos::ZERO {
                return Err(Error::with_hint(
                    format!("the verdict loop does not answer: {}", self.heartbeat.why()),
                    "",
                ));
            }
            if self.thread.is_none() {
                // raftq is detaching, so packets wait for the loop to release them.
                self.heartbeat.hasten();
            }
            // Short enough to notice a loop that has ended without a report.
            poller.wait(left.min(Nanos::from_millis(50))).map_err(unable)?;
        }
    }
}

/// Why an order was not accepted: the loop's mailbox is full, or the loop has ended.
fn untaken(ended: bool) -> Error {
    if ended {
        return Error::new("the verdict loop has ended");
    }
    Error::with_hint(
        "the verdict loop is too slow: its mailbox is full",
        "try again in a moment, and give raftq more CPU time",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_mailbox_is_not_taken_for_a_loop_that_has_ended() {
        assert!(untaken(false).message.contains("mailbox is full"));
        assert!(untaken(true).message.contains("has ended"));
    }
}
