//! Starts and ends rules that depend on roles, and faults, over recorded packets.
//!
//! The leader is known from the messages up to that time.

use super::{Simulation, SimulationOutput, ZERO, announce};
use crate::control::phases;
use crate::engine::Silenced;
use crate::nemesis::activation::{Activator, Due, End, Leader, NotStarted, Start, Target, binding};
use crate::packet::NodeId;
use crate::rules::table::NodeBits;
use crate::time::Nanos;
use raftq_common::Error;
use raftq_harness::number::to_u16;

/// Refuses rules that need the leader if no message can show it.
pub(super) fn check_leader(rules: &Activator) -> Result<(), Error> {
    let needs = rules.targets().filter(|it| rules.needs_leader(*it)).map(|it| rules.name(it));
    match needs.min().filter(|_| rules.file().protocol.is_none()) {
        Some(rule) => Err(Error::input_with_hint(
            format!(
                "`{rule}` needs the leader, and the cluster has no protocol to find it in the \
                 packets"
            ),
            "add `protocol:` to `cluster`, or name the node: `--set NAME=NODE` for a group",
        )),
        None => Ok(()),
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
        for due in self.rules.schedule().due(t) {
            match due {
                Due::End(target) => self.end(target, say)?,
                Due::Start(target, n) => self.start(target, n, say)?,
            }
        }
        Ok(())
    }

    fn start(
        &mut self,
        target: Target,
        n: u64,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let (t, name) = (self.now.saturating_sub(ZERO), self.rules.name(target).to_owned());
        let leader = self.engine.leader().map(|(node, term)| Leader { node, term: Some(term) });
        let started = match self.rules.activate(t, target, Start::Schedule(n), leader) {
            Ok(started) => started,
            Err(NotStarted::NoLeader { is_new: true }) => {
                return announce(self.now, &name, "waits: no leader was seen", say);
            }
            Err(_) => return Ok(()),
        };
        let by = match started.leader {
            Some(Leader { node, term: Some(term) }) => {
                format!(" ({} leads in term {term})", self.names[usize::from(node.0)])
            }
            _ => String::new(),
        };
        let Target::Fault(i) = target else {
            let who = binding::who(&self.names, &started.links.unwrap_or_default());
            self.adopt();
            return announce(self.now, &name, &binding::shown(&who, &by), say);
        };
        let action = self.table.faults[i].action;
        if action.silences() {
            let bits = started.nodes.iter().fold(0, |bits: NodeBits, node| bits | 1 << node.0);
            self.engine.silence(self.now, to_u16(i), bits, action.takes_host_down());
        } else if action.undone_by().is_none() {
            self.rules.deactivate(target, End::Over);
        }
        self.report_fault(i, &started.nodes, &by, say)
    }

    fn report_fault(
        &self,
        fault: usize,
        nodes: &[NodeId],
        by: &str,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let fault = &self.table.faults[fault];
        let names: Vec<_> = nodes.iter().map(|node| &*self.names[usize::from(node.0)]).collect();
        let what = format!("{} {}{by}: reported, not done", fault.action.name(), names.join(", "));
        announce(self.now, &fault.name, &what, say)
    }

    /// Handles the isolation of nodes for a fault. What takes a moment with a real process is over
    /// at once here. Only a host that crashed stays isolated until it would be started again.
    pub(super) fn isolated(
        &mut self,
        one: &Silenced,
        say: &mut dyn SimulationOutput,
    ) -> Result<(), Error> {
        let i = usize::from(one.fault);
        let action = self.table.faults[i].action;
        let nodes = (0..self.names.len()).filter(|node| one.nodes & (1 << node) != 0);
        let nodes: Vec<NodeId> = nodes.map(NodeId::at).collect();
        let again = one.by.is_some() && !self.rules.trigger(one);
        if let Some(link) = one.by.filter(|_| !again) {
            let link = binding::who(&self.names, &[link]).concat();
            self.report_fault(i, &nodes, &format!(", triggered by a packet {link}"), say)?;
        }
        for node in nodes {
            if action.takes_host_down() && !again {
                self.crashed.push((i, node));
            } else {
                self.engine.end_silence(self.now, node);
            }
        }
        if action.undone_by().is_none() {
            self.rules.deactivate(Target::Fault(i), End::Over);
        }
        Ok(())
    }

    fn end(&mut self, target: Target, say: &mut dyn SimulationOutput) -> Result<(), Error> {
        self.rules.deactivate(target, End::Over);
        let Target::Fault(i) = target else { return Ok(()) };
        for (_, node) in self.crashed.extract_if(.., |(of, _)| *of == i) {
            self.engine.end_silence(self.now, node);
        }
        let fault = &self.table.faults[i];
        let undone = fault.action.undone_by().unwrap_or("undone");
        announce(self.now, &fault.name, &format!("over, {undone}: reported, not done"), say)
    }
}
