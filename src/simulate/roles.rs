//! Starts and ends rules that depend on roles, and faults, over recorded packets.
//!
//! The leader is known from the messages up to that time. A set that is chosen among all nodes does
//! not depend on a leader, and is chosen from the seed when it is needed.

use super::{Simulation, SimulationOutput, ZERO, announce};
use crate::control::phases;
use crate::engine::Silenced;
use crate::nemesis::binding;
use crate::nemesis::schedule::{Due, Scheduled};
use crate::packet::NodeId;
use crate::rules::Table;
use crate::rules::table::binding::Draws;
use crate::rules::table::{NodeBits, OpenSet, OpenSides, ProcessAction};
use crate::time::Nanos;
use raftq_common::Error;
use raftq_harness::number::to_u16;
use std::collections::HashSet;

/// Binds rules and faults whose nodes depend on roles.
pub(super) struct Binder {
    /// The table before anything was bound.
    table: Table,
    /// Names of those that were reported to wait for a leader.
    waiting: HashSet<String>,
    /// Nodes that are silent until a fault is undone, with the fault's index.
    crashed: Vec<(usize, Vec<NodeId>)>,
    draws: Draws,
}

impl Binder {
    pub(super) fn new(table: &Table) -> Result<Self, Error> {
        let binder = Self {
            table: table.clone(),
            waiting: HashSet::new(),
            crashed: Vec::new(),
            draws: Draws::default(),
        };
        let rules = (0..table.rules.len()).map(Scheduled::Rule);
        let all = rules.chain((0..table.faults.len()).map(Scheduled::Fault));
        let needs = all.filter(|what| binder.needs_leader(*what)).map(|what| binder.name(what));
        if let (None, Some(rule)) = (table.protocol, needs.min()) {
            return Err(Error::input_with_hint(
                format!(
                    "`{rule}` needs the leader, and the cluster has no protocol to find it in the \
                     packets"
                ),
                "add `protocol:` to `cluster`, or name the node: `--set NAME=NODE` for a group",
            ));
        }
        Ok(binder)
    }

    fn name(&self, what: Scheduled) -> &str {
        match what {
            Scheduled::Rule(i) => &self.table.rules[i].name,
            Scheduled::Fault(i) => &self.table.faults[i].name,
        }
    }

    fn needs_leader(&self, what: Scheduled) -> bool {
        match what {
            Scheduled::Rule(i) => {
                self.table.rules[i].words.as_ref().is_some_and(OpenSides::needs_leader)
            }
            Scheduled::Fault(i) => {
                self.table.faults[i].words.as_ref().is_some_and(OpenSet::needs_leader)
            }
        }
    }
}

impl Simulation {
    /// Starts and ends what the engine does not start and end by itself.
    pub(super) fn follow_schedule(&mut self, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        let t = self.now.saturating_sub(ZERO);
        let before = (self.looked > Nanos::ZERO).then(|| self.looked.saturating_sub(ZERO));
        for happened in phases::between(&self.table, before, t) {
            announce(ZERO + happened.t, &happened.rule, &happened.what, say)?;
        }
        self.looked = self.now;
        for due in self.schedule.due(t) {
            match due {
                Due::End(what) => self.end(what, say)?,
                Due::Start(what, n) => self.begin(what, n, say)?,
            }
        }
        Ok(())
    }

    fn begin(
        &mut self,
        what: Scheduled,
        n: u64,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let name = self.roles.name(what).to_owned();
        let leader = self.engine.leader();
        let needs = self.roles.needs_leader(what);
        if needs && leader.is_none() {
            if self.roles.waiting.insert(name.clone()) {
                announce(self.now, &name, "waits: no leader was seen", say)?;
            }
            return Ok(());
        }
        self.roles.waiting.remove(&name);
        let choice = binding::choice(&name, self.table.seed, n);
        let (node, all) = (leader.map_or(NodeId(0), |(node, _)| node), self.names.len());
        let by = leader.filter(|_| needs).map_or(String::new(), |(node, term)| {
            format!(" ({} leads in term {term})", self.names[usize::from(node.0)])
        });
        let window = self.schedule.started(what, self.now.saturating_sub(ZERO));
        match what {
            Scheduled::Rule(i) => {
                let Binder { table, draws, .. } = &mut self.roles;
                let bound = table.rules[i].bind(node, choice, all, draws);
                let who = binding::who(&self.names, &bound.links);
                announce(self.now, &name, &binding::shown(&who, &by), say)?;
                self.adopt(binding::bound(&self.table, i, bound, window));
            }
            Scheduled::Fault(i) => {
                let Binder { table, draws, .. } = &mut self.roles;
                let action = table.faults[i].action;
                let nodes = table.faults[i].bind(node, choice, all, draws);
                let bits = nodes.iter().fold(0, |bits: NodeBits, node| bits | 1 << node.0);
                self.would_be_done(i, action, &nodes, &by, say)?;
                if action.silences() {
                    let crash = action.takes_host_down();
                    self.engine.silence(self.now, to_u16(i), bits, crash);
                } else if action.undone_by().is_none() {
                    self.schedule.ended(what);
                }
            }
        }
        Ok(())
    }

    fn would_be_done(
        &mut self,
        fault: usize,
        action: ProcessAction,
        nodes: &[NodeId],
        by: &str,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let name = self.roles.table.faults[fault].name.clone();
        let names: Vec<_> =
            nodes.iter().map(|node| self.names[usize::from(node.0)].as_str()).collect();
        let what = format!("{} {}{by}: reported, not done", action.name(), names.join(", "));
        announce(self.now, &name, &what, say)
    }

    /// Handles the silence of nodes for a fault. What takes a moment with a real process is over at
    /// once here. Only a host that crashed stays silent until it would be started again.
    pub(super) fn silenced(
        &mut self,
        one: &Silenced,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let i = usize::from(one.fault);
        let action = self.roles.table.faults[i].action;
        let nodes: Vec<NodeId> = (0..to_u16(self.names.len()))
            .map(NodeId)
            .filter(|node| one.nodes & (1 << node.0) != 0)
            .collect();
        let again = one.by.is_some() && self.schedule.is_active(Scheduled::Fault(i));
        if let Some(link) = one.by.filter(|_| !again) {
            let link = binding::who(&self.names, &[link]).concat();
            let by = format!(", triggered by a packet {link}");
            self.would_be_done(i, action, &nodes, &by, say)?;
            self.schedule.started(Scheduled::Fault(i), one.at);
        }
        if action.takes_host_down() && !again {
            self.roles.crashed.push((i, nodes));
        } else {
            for node in nodes {
                self.engine.end_silence(self.now, node);
            }
        }
        if action.undone_by().is_none() {
            self.schedule.ended(Scheduled::Fault(i));
        }
        Ok(())
    }

    fn end(&mut self, what: Scheduled, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        self.schedule.ended(what);
        let Scheduled::Fault(i) = what else { return Ok(()) };
        let fault = &self.roles.table.faults[i];
        let (name, undone) = (fault.name.clone(), fault.action.undone_by());
        let crashed = std::mem::take(&mut self.roles.crashed);
        let (over, kept): (Vec<_>, Vec<_>) = crashed.into_iter().partition(|(of, _)| *of == i);
        self.roles.crashed = kept;
        for node in over.into_iter().flat_map(|(_, nodes)| nodes) {
            self.engine.end_silence(self.now, node);
        }
        let what = format!("over, {}: reported, not done", undone.unwrap_or("undone"));
        announce(self.now, &name, &what, say)
    }
}
