//! What the verdict loop reports, and what the checks of messages have found.

use super::Control;
use crate::attach::attached::address_changes::RESTART;
use crate::datapath::mailbox::Report;
use crate::engine::{Edge, Silenced, Turned};
use crate::nemesis::{Happened, ON_WIRE};
use crate::observe::Turn;
use crate::packet::NodeId;
use crate::results::facts::Fact;
use crate::results::gap::Missing;
use crate::rules::table::Rule;
use raftq_common::clock;

impl Control<'_> {
    pub(super) fn read_reports(&mut self) {
        for report in std::mem::take(&mut self.attached.early) {
            self.read(report);
        }
        self.attached.reports.open();
        while let Some(report) = self.attached.reports.take() {
            self.read(report);
        }
    }

    fn read(&mut self, report: Report) {
        if let Some(controller) = self.run.controller {
            controller.report(&report, &self.attached);
        }
        match report {
            // The controller applies the faults.
            Report::Silenced(_) | Report::SilenceOver(..) if self.run.controller.is_some() => {}
            Report::Reached(reached) => self.reached(reached),
            Report::Edge(edge) if self.is_of_breakpoint(edge) => self.activated(edge),
            Report::Edge(edge) => {
                self.status.edge(edge, &self.attached.table);
                if let Some(rule) = self.attached.table.rules.get(usize::from(edge.rule)) {
                    let what = if edge.active { "active" } else { "ended" };
                    self.awaited.edge(rule, edge.active);
                    let nodes = self.attached.table.nodes.len();
                    self.look.absences.active(rule, nodes, self.attached.start + edge.at);
                    self.healing.edge(self.attached.start + edge.at, &rule.name, edge.active);
                    let (table, counters) = (&self.attached.table, &self.attached.counters);
                    if let Some(watch) = self.run.failovers.filter(|_| edge.active) {
                        watch.activated(edge.at, rule, table);
                    }
                    let i = usize::from(edge.rule);
                    let fact = self.activations.edge(table, counters, i, edge.active);
                    self.announce(&Happened::rule(edge.at, &rule.name, what).with(fact));
                }
            }
            Report::Adopted(at, active, former) => self.adopted(at, active, &former),
            // The node has ended by itself, not by a fault.
            Report::Silenced(Silenced { fault: RESTART, .. })
            | Report::SilenceOver(RESTART, ..)
            | Report::Started(_)
            | Report::Drained(_) => {}
            Report::Silenced(silenced) => {
                self.disturb.silenced(&silenced);
                self.answer_silence(&silenced);
            }
            Report::SilenceOver(fault, node, at) => self.disturb.silence_over(fault, node, at),
            Report::Turned(turned) => {
                self.run.failovers.inspect(|watch| watch.turned(&turned));
                self.turned(&turned);
                if self.attached.table.has_decoder_program() && self.attached.copies.is_some() {
                    let turned = Turned { at: Turned::WHEN_HEARD, ..turned };
                    // It fails only if the loop has ended, which is reported.
                    let _ = self.attached.order(crate::datapath::mailbox::Order::Hear(turned));
                }
            }
            Report::Moved(node, addresses) => {
                if let Err(error) = self.moved_elsewhere(node, &addresses) {
                    self.passed_unseen(error.to_string());
                }
            }
            Report::Warned(what) => self.warn(what),
            Report::Unseen(what) => self.report_gap(Missing::Host, what),
            Report::Noted(at, rule, what) => {
                if let Some(rule) = self.attached.table.rules.get(usize::from(rule)) {
                    let happened = Happened::rule(at, &rule.name, &what);
                    self.status.say(&format!("{:8.3}s  {happened}", at.as_secs_f64()));
                    self.announce(&happened);
                }
            }
        }
    }

    fn is_of_breakpoint(&self, edge: Edge) -> bool {
        self.attached.table.rules.get(usize::from(edge.rule)).is_some_and(Rule::is_breakpoint)
    }

    /// A message showed that something changed, such as the leader.
    fn turned(&mut self, turned: &Turned) {
        self.sequence.turned = Some(turned.turn.as_message(turned.group).0);
        let name = |node: NodeId| self.attached.table.nodes[usize::from(node.0)].name.clone();
        let (kind, what, node, fact) = match turned.turn {
            Turn::LeaderElected { node, term } => {
                self.disturb.leader_seen(node, term);
                let what = format!("{} leads in term {term}", name(node));
                ("leader_elected", what, node, Fact::LeaderElected { term })
            }
            Turn::ElectionStarted { node, term } => (
                "election_started",
                format!("{} stands for election in term {term}", name(node)),
                node,
                Fact::ElectionStarted { term },
            ),
            // These come with one of the others, or mean little to people.
            Turn::TermChange { .. } | Turn::FirstEntry { .. } => return,
        };
        let nodes = vec![name(node)];
        let happened =
            Happened { nodes, ..Happened::rule(turned.at, ON_WIRE, &what).with(Some(fact)) };
        self.status.say(&format!("{:8.3}s  {}", happened.t.as_secs_f64(), happened.what));
        self.waits.note_as(kind, &happened);
        self.announce(&happened);
    }

    /// Reports violations when they are seen. The result has their evidence.
    pub(super) fn report_alarms(&mut self) {
        while let Some((invariant, said)) = self.attached.alarm() {
            self.reported.violations[invariant as usize] += 1;
            let t = clock::now_ns().saturating_sub(self.attached.start);
            self.status.violated(&said);
            let fact = Fact::Violated { invariant: invariant.word().into() };
            self.announce(&Happened::rule(t, "invariants", &said).with(Some(fact)));
            self.stop_steps("an invariant is violated");
        }
    }
}
