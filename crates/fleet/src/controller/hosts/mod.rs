//! The thread that takes the place of the verdict loop: it passes orders on to the agents, and
//! reports what all of them together have done.
//!
//! ```text
//! tables.rs     tables, until they are in force on all hosts
//! silences.rs   silent nodes, on all hosts
//! elections.rs  what one host has observed, for all others
//! pings.rs      clocks, lost messages and lost hosts
//! ```

mod elections;
mod pings;
mod silences;
mod tables;

use super::host::Host;
use super::merged_rules::{FleetEdge, Rules};
use crate::counters::{Counted, add_up};
use crate::messages::{ControllerCommand, HostEvent, StatusReport, ToAll, ToController, encode};
use crate::retransmit::Sent;
use crate::signed::{ENVELOPE, Signer};
use crate::validate;
use crate::wire::Merged;
use elections::Transitions;
use raftq_bus::{Bucket, Bus};
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_core::engine::{Edge, Engine, Limits, Prepared};
use raftq_datapath::arrived::Arrived;
use raftq_datapath::mailbox::{Inbox, Order, Post, Report};
use raftq_datapath::remote_reports::{Live, RemoteReports};
use raftq_datapath::verdict_loop::LoopResults;
use raftq_kernel::packets::inject::Injected;
use raftq_kernel::poll::Poller;
use raftq_kernel::queue::Faults;
use raftq_kernel::queue::losses::Losses;
use raftq_results::gap::{Gap, Missing};
use silences::Silences;
use std::io;
use std::os::fd::AsFd;
use std::sync::{Arc, OnceLock};
use tables::Tables;

/// How often counters are added up, and silent hosts are looked for.
const LOOK: Nanos = Nanos::from_millis(100);

/// What comes from an agent, after its id.
pub(super) enum Incoming {
    /// A message, and when it came.
    Message(ToController, Nanos),
    /// Raft messages that it has read.
    Wire(Vec<u8>),
}

/// The thread's connections.
pub(super) struct Wiring {
    pub(super) bus: Arc<Bus>,
    pub(super) signer: Arc<Signer>,
    pub(super) bucket: Bucket,
    pub(super) run: String,
    pub(super) timeout: Nanos,
    pub(super) orders: Inbox<Order>,
    pub(super) incoming: Inbox<(String, Incoming)>,
    pub(super) reports: Post<Report>,
    /// Takes the Raft messages, if the cluster names a protocol.
    pub(super) messages: Option<Merged>,
    pub(super) arrived: Arc<Arrived>,
    pub(super) live: Live,
    /// The common start, by which the hosts' clocks are corrected.
    pub(super) origin: Nanos,
    /// The start of the rules' clock: later than `origin` in an experiment.
    pub(super) start: Nanos,
    /// Takes the hosts at the end.
    pub(super) detached: Arc<OnceLock<Vec<Host>>>,
}

pub(super) struct Agents {
    wiring: Wiring,
    hosts: Vec<Host>,
    /// The table that is in force on all hosts.
    current: Box<Prepared>,
    rules: Rules,
    tables: Tables,
    silences: Silences,
    transitions: Transitions,
    sent: Sent,
    /// The first order that a host has missed.
    missed: Option<u64>,
    /// Reports for which the main thread had no room.
    unreported: u64,
    is_detaching: bool,
    is_drained: bool,
    /// Whether the main thread waits until all hosts only observe.
    is_lifting: bool,
}

impl Agents {
    pub(super) fn new(wiring: Wiring, hosts: Vec<Host>, current: Box<Prepared>) -> Self {
        let table = current.table();
        let locals: Vec<_> = hosts.iter().map(|host| host.local.clone()).collect();
        let mut agents = Self {
            rules: Rules::new(table, &locals, &vec![Some(Vec::new()); hosts.len()]),
            transitions: Transitions::new(table),
            wiring,
            hosts,
            current,
            tables: Tables::default(),
            silences: Silences::default(),
            sent: Sent::default(),
            missed: None,
            unreported: 0,
            is_detaching: false,
            is_drained: false,
            is_lifting: false,
        };
        agents.look(clock::now_ns());
        agents
    }

    /// Runs until [`Order::Stop`].
    pub(super) fn run(mut self) -> io::Result<LoopResults> {
        let mut poller = Poller::new()?;
        poller.add(self.wiring.orders.bell.as_fd())?;
        poller.add(self.wiring.incoming.bell.as_fd())?;
        let mut next_look = Nanos::ZERO;
        loop {
            poller.wait(LOOK)?;
            self.wiring.incoming.open();
            loop {
                // Orders do not wait behind a flood of news.
                self.wiring.orders.open();
                while let Some(order) = self.wiring.orders.take() {
                    if matches!(order, Order::Stop) {
                        return Ok(self.results());
                    }
                    self.order(order);
                }
                let Some((agent, incoming)) = self.wiring.incoming.take() else { break };
                self.receive(&agent, incoming);
            }
            let now = clock::now_ns();
            if now >= next_look {
                next_look = now + LOOK;
                self.look(now);
                self.add_up();
            }
        }
    }

    fn order_all(&mut self, order: ControllerCommand) {
        let message = encode(&ToAll::Order(self.sent.count(), order));
        let (size, max) = (ENVELOPE + message.len(), self.wiring.bus.message_max());
        if size > max {
            let why = format!("the rules take {size} bytes, and the server's max_payload is {max}");
            return (0..self.hosts.len()).for_each(|i| self.lose(i, &why));
        }
        self.sent.keep(&message);
        self.send_all(&message);
    }

    /// An order that is sent again gets a new envelope, or agents would take it for a replay.
    fn send_all(&self, message: &[u8]) {
        let to = format!("run.{}", self.wiring.run);
        self.wiring.bus.send(&to, self.wiring.signer.seal(&to, message));
    }

    fn report(&mut self, report: Report) {
        self.unreported += u64::from(self.wiring.reports.send(report).is_err());
    }

    /// The time on the rules' clock.
    fn t(&self) -> Nanos {
        clock::now_ns().saturating_sub(self.wiring.start)
    }

    fn order(&mut self, order: Order) {
        match order {
            Order::Adopt(prepared) => self.adopt(prepared),
            Order::Silence(fault, nodes, drops_held) => self.silence(fault, nodes, drops_held),
            Order::EndSilence(fault, node) => self.end_silence(fault, node),
            Order::Called(event, node) => self.order_all(ControllerCommand::Called(event, node)),
            Order::Hear(seen) => self.order_all(ControllerCommand::Hear { seen, by: None }),
            Order::QueueAll(until) => self.order_all(ControllerCommand::QueueAll(until)),
            Order::StartAfter(lead) => {
                self.wiring.start = self.wiring.origin + lead;
                self.hosts.iter_mut().for_each(|host| host.lead = lead);
                self.order_all(ControllerCommand::StartAfter(lead));
            }
            Order::Observe => {
                self.is_lifting = true;
                self.order_all(ControllerCommand::Observe);
            }
            Order::Drain => {
                self.is_detaching = true;
                self.order_all(ControllerCommand::End);
            }
            Order::AllWiped => {
                self.transitions.all_wiped();
                self.order_all(ControllerCommand::AllWiped);
            }
            // These are about the packets of one host, or come from this thread.
            Order::Start(..)
            | Order::CorrectStart(_)
            | Order::ForgetDiallers
            | Order::Know(_)
            | Order::Answered(..)
            | Order::Listen(_)
            | Order::Relocate(_)
            | Order::Stop => {}
        }
        self.report_finished();
    }

    fn receive(&mut self, agent: &str, incoming: Incoming) {
        let Some(i) = self.hosts.iter().position(|host| host.link.agent == agent) else { return };
        match incoming {
            Incoming::Message(ToController::Pong(pong), came) => self.pong(i, pong, came),
            _ if self.hosts[i].link.is_lost() => {}
            Incoming::Message(ToController::StatusReport(said), came) => self.said(i, *said, came),
            Incoming::Wire(part) => {
                if let Some(Err(why)) = self.wiring.messages.as_mut().map(|all| all.take(i, &part))
                {
                    self.lose(i, &format!("its Raft messages cannot be read: {why}"));
                }
            }
        }
    }

    fn said(&mut self, i: usize, said: StatusReport, came: Nanos) {
        let host = &mut self.hosts[i];
        // Otherwise it is a repetition, or will be repeated after those that are missing.
        if said.number != host.said {
            return;
        }
        (host.said, host.heard) = (said.number + 1, came);
        (host.losses, host.trips) = (said.losses, said.trips);
        host.counted.insert(said.version, said.counted);
        for (version, news) in said.news {
            if let Err(what) = validate::news(&news, self.table_of(version)) {
                return self.lose(i, &format!("{what} in its report is not valid"));
            }
            self.news(i, version, news);
            self.report_finished();
        }
    }

    fn news(&mut self, i: usize, version: u64, news: HostEvent) {
        let host = &mut self.hosts[i];
        match news {
            HostEvent::Edge(edge) => self.edge(i, version, edge),
            HostEvent::Adopted { at, active } => self.adopted(i, version, at, active),
            HostEvent::Transition(seen) => self.on_transition(i, &seen),
            HostEvent::Reached(reached) => self.report(Report::Reached(reached)),
            HostEvent::Silenced(silenced) => self.silenced(i, silenced),
            HostEvent::SilenceOver(fault, node, at) => self.silence_over(i, fault, node, at),
            HostEvent::Moved(node, _) if !host.local.contains(&node) => {
                self.lose(i, "it has reported a node of another host");
            }
            HostEvent::Moved(node, addresses) => {
                self.order_all(ControllerCommand::Moved(node, addresses.clone()));
                self.report(Report::Moved(node, addresses));
            }
            HostEvent::Observes => host.observes = true,
            HostEvent::Dropped(events) => host.dropped += events,
            HostEvent::Warning(what) => {
                let what = format!("{}: {what}", host.link.host);
                self.report(Report::Warned(what));
            }
            HostEvent::Ended(ended) => {
                let errors = host.ended.insert(*ended).errors.join("; ");
                if !self.is_detaching {
                    let why = if errors.is_empty() { "see its agent's log" } else { &errors };
                    self.lose(i, &format!("raftq has detached there; {why}"));
                }
            }
        }
    }

    /// Writes the sums of all hosts into the counters that everything above reads.
    fn add_up(&self) {
        let version = self.tables.version;
        let all: Vec<&Counted> =
            self.hosts.iter().filter_map(|host| host.counted.get(&version)).collect();
        add_up(&all, self.current.counters(), &self.wiring.arrived);
        self.current.counters().totals.unreported.add(self.unreported);
        let mut live = self.wiring.live.lock();
        live.losses = self.hosts.iter().fold(Losses::default(), |sum, host| sum + host.losses);
        live.trips = self.hosts.iter().flat_map(|host| host.trips.clone()).collect();
        live.trips.sort_by_key(|trip| (trip.from, trip.to));
    }

    fn report_edges(&mut self, all: Vec<FleetEdge>) {
        if !all.is_empty() {
            self.add_up();
        }
        for FleetEdge { edge, spread } in all {
            let rule = self.current.table().rules.get(usize::from(edge.rule));
            let (follows, fault) = rule
                .map_or((false, None), |rule| (rule.on.is_some(), rule.trigger().map(|t| t.fault)));
            if let Some(fault) = fault {
                self.silences.triggered.remove(&fault);
            }
            let counts = self.current.counters().rules[usize::from(edge.rule)].tally();
            self.report(Report::Edge(Edge { counts, ..edge }));
            if edge.active && follows && spread > Nanos::ZERO {
                let late = spread.as_secs_f64() * 1e3;
                let what = format!("active on all hosts {late:.1} ms after the first");
                self.report(Report::Noted(edge.at, edge.rule, what));
            }
        }
    }

    /// Reports the orders that all hosts have carried out.
    fn report_finished(&mut self) {
        self.report_silences();
        self.report_tables();
        if self.is_lifting && self.hosts.iter().all(|host| host.observes || !host.is_attached()) {
            self.is_lifting = false;
            self.add_up();
            self.report(Report::Drained(clock::now_ns()));
        }
        if self.is_detaching && !self.is_drained && !self.hosts.iter().any(Host::is_attached) {
            self.is_drained = true;
            self.add_up();
            self.report(Report::Drained(clock::now_ns()));
        }
    }

    /// The results of all hosts, added up.
    fn results(mut self) -> LoopResults {
        if let Some(messages) = self.wiring.messages.take() {
            messages.finish();
        }
        let table = Arc::clone(self.current.table());
        let limits = Limits { queues: 0, held: 0, flows: 1 };
        let mut engine = Engine::new(Prepared::new(table, None, |_| false), limits);
        let (mut faults, mut injected) = (Faults::default(), Injected::default());
        let mut elsewhere = RemoteReports::default();
        for host @ Host { link, ended, dropped, .. } in &self.hosts {
            let name = &link.host;
            elsewhere.hosts.push(host.outcome(self.current.table()));
            if *dropped > 0 {
                let what = format!(
                    "{name}: {dropped} events, such as starts and ends of rules, came too fast to \
                     be sent"
                );
                elsewhere.gaps.push(Gap::new(
                    Missing::Events,
                    &what,
                    (0.0, self.t().as_secs_f64()),
                ));
                elsewhere.warnings.push(what);
            }
            let Some(ended) = ended else { continue };
            engine.add_lateness(&ended.lateness);
            faults.refused += ended.refused;
            faults.garbled += ended.garbled;
            injected.sent += ended.injected;
            injected.failed += ended.not_injected;
            elsewhere.device_gone |= ended.device_gone;
            elsewhere.rules_removed |= ended.rules_removed;
            let on = |what: &String| format!("{name}: {what}");
            let gaps = ended.gaps.iter().map(|gap| Gap { cause: on(&gap.cause), ..*gap });
            elsewhere.gaps.extend(gaps);
            elsewhere.errors.extend(ended.errors.iter().map(on));
        }
        let _ = self.wiring.detached.set(self.hosts);
        LoopResults { engine, faults, injected, elsewhere }
    }
}
