//! Runs the engine over recorded packets, at their recorded times, and reports what a table would
//! do to each. This needs no root, clock or network: the same table, seed and packets give the same
//! output on every machine.
//!
//! The recorded nodes do not react. A packet that is dropped here was delivered when it was
//! recorded, so it is not retransmitted, and later packets come all the same. Faults are not
//! applied to processes. The output reports when they would be, and which packets of an isolated
//! node are dropped meanwhile.
//!
//! `effects.rs` runs the controller, for roles and faults. `outcome_text.rs` describes what
//! happened to a packet. `output.rs` writes the output.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod effects;
pub mod outcome_text;
pub mod output;

use crate::output::unwritten;
use outcome_text::Fate;
use output::{SimulatedEvent, SimulationOutput};
use raftq_common::Error;
use raftq_common::number::{to_u16, to_u32};
use raftq_common::time::Nanos;
use raftq_controller::{Controller, Input, Leader, Setup};
use raftq_core::engine::held::COPIES;
use raftq_core::engine::stored_packets::StoredPackets;
use raftq_core::engine::{
    Changes, Content, Decision, Engine, Extras, Limits, Prepared, Release, SeenTransition,
    SocketOwner, Token, Verdict, mangle,
};
use raftq_core::observe::Transition;
use raftq_core::packet::{Endpoint, LinkId, NodeId, PacketView};
use raftq_core::rules::Table;
use raftq_core::rules::table::Node;
use raftq_core::wire::Listener;
use raftq_pcap::{Capture, IpPacket, Recorded};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

/// The engine's time of the first packet. It is not 0, since the engine's clock has no times before
/// that.
const ZERO: Nanos = Nanos::from_secs(1);

/// The longest gap in a capture: everything that rules do meanwhile is simulated step by step.
const GAP_MAX: Nanos = Nanos::from_secs(6 * 3_600);

/// A running simulation.
pub struct Simulation {
    engine: Engine,
    /// The table in force.
    table: Arc<Table>,
    /// The table as it was written.
    file: Box<Table>,
    names: Vec<String>,
    listener: Option<Listener>,
    controller: Controller,
    /// The leader that the controller knows, and when it has something to do, on the rules' clock.
    leader: Option<Leader>,
    due: Option<Nanos>,
    parcels: StoredPackets,
    /// The number of each copy's original packet, by the place of the copy's bytes.
    copies: HashMap<u16, u64>,
    /// The MTU by which GSO packets are split into segments. 0 if each counts as one segment.
    mtu: u32,
    now: Nanos,
    /// When the schedule was last processed.
    looked: Nanos,
    /// Packets whose time was before that of the previous one.
    backwards: u64,
}

/// The results of a simulation.
#[derive(Debug)]
pub struct SimulationResults {
    /// The table that was in force last.
    pub table: Arc<Table>,
    /// The table as it was written.
    pub file: Box<Table>,
    /// Its engine, with the counters.
    pub engine: Engine,
    /// Time from the first packet to the last.
    pub lasted: Nanos,
    /// Packets whose time was before that of the previous one. They are judged at the previous
    /// one's time.
    pub backwards: u64,
    /// Copies of packets that were recorded on several interfaces. They do not count.
    pub copies: u64,
}

impl Simulation {
    /// Prepares the simulation of a table. Fails if a rule depends on the leader, but the cluster
    /// names no protocol by which messages could show it.
    pub fn new(table: &Table, mtu: u32) -> Result<Self, Error> {
        effects::check_leader(table)?;
        let controller = Controller::new(table, Setup::RECORDING);
        let names = table.nodes.iter().map(|node| node.name.clone()).collect();
        let peers: Vec<Endpoint> =
            table.nodes.iter().flat_map(|node| node.endpoints.clone()).collect();
        let listener = table.protocol.map(|protocol| Listener::new(protocol, &peers));
        let file = Box::new(table.clone());
        let table = Arc::clone(controller.table_in_force());
        let plan = Prepared::new(Arc::clone(&table), None, |node| shares(&table.nodes, node));
        let mut engine = Engine::new(plan, Limits::for_queues(1));
        engine.spare_processes();
        engine.start(ZERO);
        Ok(Self {
            engine,
            table,
            file,
            names,
            listener,
            controller,
            leader: None,
            due: Some(Nanos::ZERO),
            parcels: StoredPackets::new(),
            copies: HashMap::new(),
            mtu,
            now: ZERO,
            looked: Nanos::ZERO,
            backwards: 0,
        })
    }

    /// Judges all packets of a capture, and reports what happens to each. After the last one,
    /// continues until all held packets have left.
    pub fn run(
        mut self,
        capture: &mut Capture,
        say: &mut dyn SimulationOutput,
    ) -> Result<SimulationResults, Error> {
        let mut first = None;
        while let Some(recorded) = capture.next_packet()? {
            let first = *first.get_or_insert(recorded.at_ns);
            let at = ZERO + Nanos(recorded.at_ns.saturating_sub(first));
            if at.saturating_sub(self.now) > GAP_MAX && recorded.at_ns > first {
                let number = recorded.number;
                return Err(Error::input_with_hint(
                    format!("packet {number} comes more than 6 hours after the one before it"),
                    "packets are processed with the times of the recording: split the file there, \
                     or correct the time of the packet",
                ));
            }
            self.backwards += u64::from(recorded.at_ns < first || at < self.now);
            self.pass_time(at.max(self.now), say)?;
            self.take(&recorded, say)?;
        }
        let last = self.now;
        while self.engine.counters().totals.held.get() > 0
            && let Some(next) = self.engine.poll_at()
        {
            self.step(next.max(self.now), say)?;
        }
        let (lasted, backwards) = (last.saturating_sub(ZERO), self.backwards);
        let copies = capture.copies();
        let (table, file, engine) = (self.table, self.file, self.engine);
        Ok(SimulationResults { table, file, engine, lasted, backwards, copies })
    }

    /// Does everything that is due until then, each at its time.
    fn pass_time(&mut self, until: Nanos, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        loop {
            let phases = self.table.phases.iter().flat_map(|phase| [phase.start, phase.end]);
            let scheduled = self.due.into_iter().chain(phases);
            let scheduled = scheduled.map(|t| ZERO + t).filter(|at| *at > self.looked);
            let next = scheduled.chain(self.engine.poll_at()).min();
            let Some(at) = next.filter(|at| *at < until) else { break };
            self.step(at.max(self.now), say)?;
        }
        self.step(until, say)
    }

    /// Processes one moment: starts and ends rules, and releases packets that are due.
    fn step(&mut self, now: Nanos, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        self.now = now;
        loop {
            self.follow_schedule(say)?;
            self.let_out(say)?;
            if self.due.is_none_or(|due| ZERO + due > now) {
                return Ok(());
            }
        }
    }

    fn let_out(&mut self, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        let (mut edges, mut out) = (Vec::new(), Vec::new());
        let mut silenced = Vec::new();
        let mut release = |release| out.push(release);
        self.engine.drop_orphans(&mut release);
        self.engine.report_silences(
            |one| {
                silenced.push(one);
                true
            },
            &mut release,
        );
        self.engine.advance(self.now, |edge| edges.push(edge), &mut release);
        self.engine.release(self.now, &mut release);
        for edge in edges {
            let rule = self.table.rules[usize::from(edge.rule)].name.clone();
            let what = if edge.active { "active" } else { "ended" };
            announce(ZERO + edge.at, &rule, what, say)?;
            self.handle(Input::Edge(edge), say)?;
        }
        for one in silenced {
            self.handle(Input::Silenced(one), say)?;
        }
        for release in out {
            self.left(release, say)?;
        }
        let mut reached = None;
        self.engine.report_breakpoint(|one| reached.replace(one).is_none());
        if let Some(reached) = reached {
            self.handle(Input::Reached(reached), say)?;
            return self.step(self.now, say);
        }
        let mut resets = Vec::new();
        self.engine.take_resets(|rst| resets.push(*rst));
        for rst in resets {
            let (src, dst) = (rst.src.socket_addr(), rst.dst.socket_addr());
            let what = format!("a RST from {src} to {dst}, at {}", rst.seq);
            let at = self.now.saturating_sub(ZERO);
            say.happened(&SimulatedEvent { at, rule: None, what }).map_err(unwritten)?;
        }
        Ok(())
    }

    /// Judges a packet, as the verdict loop does.
    fn take(&mut self, recorded: &Recorded, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        let token = Token { queue: 0, id: to_u32(recorded.number) };
        let (fate, link, rule, extras) = match &recorded.ip {
            None => (Fate::Other, None, None, Extras::default()),
            Some(ip) => {
                if let Ok(view) = PacketView::parse(&ip.bytes, ip.len, self.mtu) {
                    self.process(token, &view, ip)
                } else {
                    self.engine.unreadable();
                    (Fate::Unreadable, None, None, Extras::default())
                }
            }
        };
        let rule = rule.map(|rule| self.table.rules[usize::from(rule)].name.as_str());
        let (number, link) = (recorded.number, link.map(|link| self.ends(link)));
        let at = self.now.saturating_sub(ZERO);
        let now = self.now;
        say.packet(&output::Packet { number, at, link, fate, rule, extras, now, zero: ZERO })
            .map_err(unwritten)?;
        let mut transitions = Vec::new();
        self.engine.report_transitions(|seen| {
            transitions.push(seen);
            true
        });
        for seen in transitions {
            self.on_transition(&seen, say)?;
        }
        // The effects of a message, or of a packet that triggers a fault, follow at once.
        self.step(self.now, say)
    }

    fn process(
        &mut self,
        token: Token,
        view: &PacketView,
        ip: &IpPacket,
    ) -> (Fate, Option<LinkId>, Option<u16>, Extras) {
        let now = self.now;
        let counts = |engine: &Engine| {
            let totals = &engine.counters().totals;
            [totals.silenced.get(), totals.stalled.get(), totals.unattributed.get()]
        };
        let before = counts(&self.engine);
        let payload = ip.bytes.get(usize::from(view.header_len)..).unwrap_or_default();
        let (messages, entries) = match &mut self.listener {
            None => Default::default(),
            Some(listener) => listener.listen(now, view, &ip.bytes),
        };
        let content = Content { payload, messages, entries };
        let decision = self.engine.decide_with(now, view, &content);
        let mut fate = Fate::Judged(decision.verdict);
        match decision.verdict {
            Verdict::Hold(keep) => {
                let trim = keep.trim;
                let trimmed = |out: &mut [u8]| mangle::trim(&ip.bytes, view, out);
                let slot = if trim { self.parcels.put(trimmed) } else { None };
                let mark = decision.extras.mark;
                if trim && slot.is_none() {
                    self.engine.drop_untrimmed(&keep.facts);
                    fate = Fate::Judged(Verdict::Drop);
                } else if self.engine.hold(token, keep, Changes { slot, mark }).is_err() {
                    self.parcels.free(slot);
                    fate = Fate::Overflowed;
                }
            }
            Verdict::Ask(half) => {
                // A recording does not show which node holds a socket.
                let mut drop = false;
                match self.engine.wait(now, token, 0, view, &half) {
                    Ok(Some(question)) => {
                        let (flow, generation) = (question.flow, question.generation);
                        let mut out = |release: Release| drop = release.drop;
                        self.engine.answered(now, flow, generation, SocketOwner::Unknown, &mut out);
                    }
                    Ok(None) => {}
                    Err(too_many) => drop = too_many.drop,
                }
                return (Fate::Unattributed { drop }, None, None, Extras::default());
            }
            _ => {}
        }
        self.copy(token, &decision);
        let after = counts(&self.engine);
        let grew = [0, 1, 2].map(|i| after[i] > before[i]);
        fate = match (grew, fate) {
            ([true, ..], Fate::Judged(Verdict::Drop)) => Fate::Silent,
            ([_, true, _], Fate::Judged(verdict)) => Fate::Stalled(verdict),
            ([.., true], Fate::Judged(verdict)) => {
                Fate::Unattributed { drop: verdict == Verdict::Drop }
            }
            (_, fate) => fate,
        };
        (fate, decision.facts.map(|facts| facts.link), decision.rule, decision.extras)
    }

    /// Keeps the copies of a packet until they are due.
    fn copy(&mut self, token: Token, decision: &Decision) {
        let (Some(copies), Some(facts)) = (decision.extras.copies, decision.facts) else { return };
        let keep = match decision.verdict {
            Verdict::Hold(keep) => Some(keep),
            _ => None,
        };
        for _ in 0..copies.count {
            let Some(slot) = self.parcels.put(|_| Some(0)) else { return };
            if self.engine.hold_copy(slot, facts, self.now, keep, copies.after).is_ok() {
                self.copies.insert(slot, u64::from(token.id));
            } else {
                self.parcels.free(Some(slot));
            }
        }
    }

    fn left(&mut self, release: Release, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        let copy = release.token.queue == COPIES;
        let place = to_u16(release.token.id);
        self.parcels.free(if copy { Some(place) } else { release.slot });
        let of = if copy { self.copies.remove(&place) } else { None };
        let link = release.link.map(|link| self.ends(link));
        let number = of.unwrap_or(u64::from(release.token.id));
        let at = self.now.saturating_sub(ZERO);
        let (dropped, trimmed) = (release.drop, release.trimmed);
        say.left(&output::Released { number, at, link, dropped, trimmed, copy }).map_err(unwritten)
    }

    fn on_transition(
        &mut self,
        seen: &SeenTransition,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let name = |node: NodeId| self.names[usize::from(node.0)].clone();
        let what = match seen.transition {
            Transition::LeaderElected { node, term } => {
                format!("{} leads in term {term}", name(node))
            }
            Transition::ElectionStarted { node, term } => {
                format!("{} stands for election in term {term}", name(node))
            }
            Transition::TermChange { .. } | Transition::FirstEntry { .. } => return Ok(()),
        };
        let happened = SimulatedEvent { at: seen.at, rule: None, what };
        say.happened(&happened).map_err(unwritten)
    }

    fn ends(&self, link: LinkId) -> [&str; 2] {
        let (from, to) = link.ends(self.names.len());
        [from, to].map(|node| self.names[usize::from(node.0)].as_str())
    }
}

/// Reports what a rule does, `at` on the engine's clock.
fn announce(
    at: Nanos,
    rule: &str,
    what: &str,
    say: &mut dyn SimulationOutput,
) -> Result<(), Error> {
    let at = at.saturating_sub(ZERO);
    say.happened(&SimulatedEvent { at, rule: Some(rule.to_owned()), what: what.to_owned() })
        .map_err(unwritten)
}

/// Whether a node's address does not identify the sender of a packet: other nodes have the same, or
/// it is a loopback address, from which any process may dial.
fn shares(nodes: &[Node], node: NodeId) -> bool {
    let addresses = |node: &Node| node.endpoints.iter().map(|end| end.socket_addr().ip()).collect();
    let own: Vec<IpAddr> = addresses(&nodes[usize::from(node.0)]);
    let others = nodes.iter().enumerate().filter(|(i, _)| *i != usize::from(node.0));
    let others: Vec<IpAddr> = others.flat_map(|(_, node)| addresses(node)).collect();
    own.iter().any(|address| address.is_loopback() || others.contains(address))
}
