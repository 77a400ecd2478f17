//! Silent nodes. Their packets are dropped where they arrive, so a silence needs all hosts.

use super::Agents;
use crate::messages::ControllerCommand;
use raftq_common::time::Nanos;
use raftq_core::engine::Silenced;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::NodeBits;
use raftq_datapath::mailbox::Report;
use std::collections::{BTreeMap, BTreeSet};

/// The hosts that have carried out an order, and when.
type Done = BTreeMap<usize, Nanos>;

#[derive(Default)]
pub(super) struct Silences {
    beginning: BTreeMap<u16, (Silenced, Done)>,
    ending: BTreeMap<(u16, NodeId), Done>,
    /// Faults that a packet has triggered.
    pub(super) triggered: BTreeSet<u16>,
}

impl Agents {
    pub(super) fn silence(&mut self, fault: u16, nodes: NodeBits, drops_held: bool) {
        let silenced = Silenced { fault, nodes, at: Nanos::ZERO, by: None, drops_held };
        self.silences.beginning.insert(fault, (silenced, Done::new()));
        self.order_all(ControllerCommand::Silence { fault, nodes, drops_held, except: None });
    }

    pub(super) fn end_silence(&mut self, fault: u16, node: NodeId) {
        self.silences.ending.insert((fault, node), Done::new());
        self.order_all(ControllerCommand::EndSilence { fault, node, only: None });
    }

    pub(super) fn silenced(&mut self, i: usize, silenced: Silenced) {
        let Silenced { fault, nodes, drops_held, .. } = silenced;
        let agent = Some(self.hosts[i].link.agent.clone());
        if silenced.by.is_none() {
            if let Some((_, done)) = self.silences.beginning.get_mut(&fault) {
                done.insert(i, silenced.at);
            }
        } else if self.silences.triggered.insert(fault) {
            self.silences.beginning.insert(fault, (silenced, Done::from([(i, silenced.at)])));
            self.order_all(ControllerCommand::Silence { fault, nodes, drops_held, except: agent });
            self.report(Report::Silenced(silenced));
        } else {
            // A packet on another host has triggered it already.
            let all = 0..self.current.table().nodes.len();
            for node in all.filter(|node| nodes & (1 << node) != 0).map(NodeId::at) {
                self.order_all(ControllerCommand::EndSilence { fault, node, only: agent.clone() });
            }
        }
    }

    pub(super) fn silence_over(&mut self, i: usize, fault: u16, node: NodeId, at: Nanos) {
        if let Some(done) = self.silences.ending.get_mut(&(fault, node)) {
            done.insert(i, at);
        }
    }

    /// Reports silences that have begun or ended on all hosts.
    pub(super) fn report_silences(&mut self) {
        let t = self.t();
        let last = |done: &Done| {
            let mut hosts = self.hosts.iter().enumerate();
            let is_done = hosts.all(|(i, host)| done.contains_key(&i) || host.link.is_lost());
            is_done.then(|| done.values().copied().max().unwrap_or(t))
        };
        let mut reports = Vec::new();
        self.silences.beginning.retain(|&fault, (silenced, done)| {
            let Some(at) = last(done) else { return true };
            let mut rules = (0..).zip(&self.current.table().rules);
            let rule = rules.find(|(_, rule)| rule.trigger().is_some_and(|it| it.fault == fault));
            reports.extend(match silenced.by {
                None => Some(Report::Silenced(Silenced { at, ..*silenced })),
                Some(_) => rule.map(|(rule, _)| {
                    let late = at.saturating_sub(silenced.at).as_secs_f64() * 1e3;
                    Report::Noted(
                        at,
                        rule,
                        format!("silent on all hosts {late:.1} ms after the first"),
                    )
                }),
            });
            false
        });
        self.silences.ending.retain(|&(fault, node), done| {
            let at = last(done);
            reports.extend(at.map(|at| Report::SilenceOver(fault, node, at)));
            at.is_none()
        });
        for report in reports {
            self.report(report);
        }
    }
}
