//! Injects and undoes the faults of nodes.
//!
//! Before an action on a process its node is isolated: no packet to or from it passes. That begins
//! because a packet triggered the fault or because it was ordered. The job is handed over only
//! after the verdict loop has reported it. The isolation ends once a killed process is reaped, a
//! paused one has stopped, or a crashed one was started again.

use super::activation::{Activation, Cause, End, Plan, State, Target};
use super::binding::{bracketed, each};
use super::job::may_end_node;
use super::record::{Record, RuleId};
use super::schedule::fault_length;
use super::{Controller, Effect, Mode, Reach, Setup};
use raftq_common::time::Nanos;
use raftq_core::engine::Silenced;
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::table::{NodeBits, ProcessAction};
use raftq_results::event::Happened;
use raftq_results::facts::Fact;

impl Setup {
    /// Whether the action lasts until raftq undoes it.
    pub(super) fn can_undo(self, action: ProcessAction) -> bool {
        action.undone_by().is_some() && !(self.reach == Reach::Signals && stops_process(action))
    }

    /// Whether it is up to the node's supervisor to undo the action, if that has no `for`.
    pub(super) fn leaves_to_supervisor(self, action: ProcessAction) -> bool {
        self.mode != Mode::Experiment && self.reach != Reach::Everything && stops_process(action)
    }

    /// Whether the node of an activation may be back without raftq's doing.
    pub(super) fn is_left_to_supervisor(self, record: &Record, it: &Activation) -> bool {
        let has_no_end = it.state == State::Active && !it.is_finite() && it.cause != Cause::Step;
        it.is_on_nodes() && has_no_end && self.leaves_to_supervisor(record.fault().action)
    }
}

pub(super) fn stops_process(action: ProcessAction) -> bool {
    matches!(action, ProcessAction::Kill | ProcessAction::Crash | ProcessAction::Stop)
}

/// Unlike a kill, these leave no trace when they are undone.
pub(super) fn needs_time(action: ProcessAction) -> bool {
    action == ProcessAction::Pause || (action.impairs_host() && action.undone_by().is_some())
}

impl Controller {
    /// Opens an activation on nodes. If its action needs an isolation, that is ordered first.
    pub(super) fn start_fault(&mut self, id: RuleId, activation: Activation) -> u32 {
        let (nodes, record) = (activation.nodes, &mut self.records[id]);
        let (action, slot) = (record.fault().action, record.slot);
        record.agenda.last_fault = Some(self.t);
        let serial = record.begin(activation);
        if action.silences() && nodes != 0 {
            self.effects.push(Effect::Silence(slot, nodes, action.takes_host_down()));
        } else {
            self.inject(id, serial, self.t, None);
        }
        serial
    }

    /// Whether the nodes of a fault that has begun may still exchange packets.
    pub(super) fn is_isolating(&self) -> bool {
        self.records.open().any(|(_, it)| it.state == State::Isolating)
    }

    /// Nodes are isolated: now their fault is injected, unless it is no longer wanted.
    pub(super) fn silenced(&mut self, silenced: &Silenced) {
        let Some(&id) = self.records.slots.get(usize::from(silenced.fault)) else { return };
        if silenced.by.is_some() {
            return self.triggered(id, silenced);
        }
        let is_halted = self.is_halted;
        let mut open = self.records[id].open.iter_mut();
        let Some(activation) = open.find(|it| it.state == State::Isolating) else { return };
        activation.isolated = silenced.nodes;
        let serial = activation.serial;
        match activation.end {
            // A step may end before its fault has begun.
            None | Some((_, End::Completed)) if !is_halted => {
                self.inject(id, serial, silenced.at, None);
            }
            _ => self.close_fault(id, serial, End::RunOver),
        }
    }

    /// A packet or an event has isolated the nodes of a fault.
    fn triggered(&mut self, id: RuleId, &Silenced { at, nodes, by, fault, .. }: &Silenced) {
        let is_wanted = self.records[id].awaits_trigger(at);
        if !is_wanted || !self.is_running() || self.is_occupied(&self.records[id], nodes) {
            self.effects.extend(each(nodes).map(|it| Effect::EndSilence(fault, NodeId::at(it))));
            if is_wanted {
                self.decline(id);
            }
            return;
        }
        self.close_supervised(id, nodes);
        let record = &mut self.records[id];
        let mut plan = Plan::new(at, fault_length(record, record.totals.faults, at));
        let switched = record.placed().filter(|it| it.cause == Cause::Switch);
        if let Some(switched) = switched.filter(|_| self.setup.can_undo(record.fault().action)) {
            // A switch overrules the phase, which may be over.
            let window = record.fault().window;
            plan.length = window.lasts.map(|it| it + window.longer(record.totals.faults));
            plan.limit = switched.plan.end_from(switched.since.unwrap_or(at));
        }
        let cause = if switched.is_some() { Cause::Switch } else { Cause::Event };
        // The clock of another host may be a little behind.
        record.agenda.last_fault = Some(record.placed().map_or(at, |it| it.began.max(at)));
        // It stays active in the engine, where the next event of a client would not count.
        record.agenda.needs_rearming |=
            record.spec.on().is_some_and(|on| on.event.is_of_harness() && !on.fires);
        let activation = Activation::new(at, Target::Nodes, cause, plan);
        let serial = record.begin(Activation { nodes, isolated: nodes, ..activation });
        self.inject(id, serial, at, by);
    }

    /// Whether an earlier activation of a rule keeps it from starting one on these nodes.
    pub(super) fn is_occupied(&self, record: &Record, nodes: NodeBits) -> bool {
        let on = record.spec.on().filter(|on| !on.event.is_of_harness());
        let is_instant = record.fault().action.undone_by().is_none();
        let may_overlap = on.is_some_and(|on| on.times.is_some() || is_instant);
        let mut earlier =
            record.faults().filter(|it| !self.setup.is_left_to_supervisor(record, it));
        earlier.any(|it| !may_overlap || it.nodes & nodes != 0)
    }

    /// A trigger has started no fault, so it does not count.
    fn decline(&mut self, id: RuleId) {
        let record = &mut self.records[id];
        match record.spec.on() {
            Some(on) => {
                record.agenda.event_offset += 1;
                self.tables.is_outdated |= on.times.is_some();
            }
            None => record.agenda.needs_rearming = true,
        }
        if self.is_running() {
            self.remark(id, "triggered again before it was undone: this does not count");
        }
    }

    /// Arms a trigger again that the engine has used up, if it still owes a fault.
    pub(super) fn rearm(&mut self, id: RuleId) {
        let record = &mut self.records[id];
        if std::mem::take(&mut record.agenda.needs_rearming) && record.awaits_trigger(self.t) {
            record.next_generation();
            self.tables.is_outdated = true;
            if let Some(placed) = record.placed().cloned() {
                self.end_where(id, End::Overruled, |it| it.serial == placed.serial);
                let limit = placed.plan.end_from(placed.since.unwrap_or(self.t));
                let plan = Plan { length: None, limit, ready: self.t, ..placed.plan };
                self.start(id, placed.cause, plan, placed.binding.unwrap_or_default());
            }
        }
    }

    /// Closes the earlier kills of these nodes, before the rule kills them again.
    pub(super) fn close_supervised(&mut self, id: RuleId, nodes: NodeBits) {
        let record = &self.records[id];
        let is_over =
            |it: &Activation| it.nodes & nodes != 0 && self.setup.is_left_to_supervisor(record, it);
        for serial in record.serials(is_over) {
            self.close_fault(id, serial, End::Completed);
        }
    }

    /// Orders the jobs of an activation. `by` is the link of the packet that has triggered it.
    fn inject(&mut self, id: RuleId, serial: u32, at: Nanos, by: Option<LinkId>) {
        self.spare_majority(id, serial);
        let record = &mut self.records[id];
        record.totals.faults += 1;
        let activation = record.activation(serial);
        (activation.state, activation.began) = (State::Injecting, at);
        let (nodes, has_ended) = (activation.nodes, activation.end.is_some());
        if nodes == 0 {
            activation.flaw = Some("had no nodes".into());
            return self.close_fault(id, serial, End::Completed);
        }
        let binding = activation.binding.clone().unwrap_or_default();
        let cause = match by.map(|link| (link, link.ends(self.file.nodes.len()))) {
            None => bracketed(&self.leader_text(id, &binding)),
            // An event that no packet between two known nodes has shown.
            Some((_, (from, to))) if from == to => {
                format!(", triggered at {}", self.node_name(to.0.into()))
            }
            Some((link, _)) => format!(", triggered by a packet {}", self.link_text(link)),
        };
        let (fault, names) = (self.records[id].fault(), self.node_names(nodes));
        let what = format!("{} {}{cause}", fault.does(), names.join(", "));
        let fact = Fact::Ordered { action: fault.action.name().into(), undo: false };
        self.note(at, id, &what, names, Some(fact));
        self.order_jobs(id, serial, false);
        if has_ended {
            self.undo(id, serial);
        }
    }

    /// Leaves out some nodes of an activation, if only a minority may be down at a time.
    fn spare_majority(&mut self, id: RuleId, serial: u32) {
        if !self.setup.spares_majority || !may_end_node(self.records[id].fault()) {
            return;
        }
        let down = self.victims().filter(|(record, _)| may_end_node(record.fault()));
        let mut down = down.fold(0, |all: NodeBits, (_, node)| all | 1 << node);
        for node in each(self.records[id].activation(serial).nodes) {
            if self.file.membership().is_quorum(!(down | 1 << node)) {
                down |= 1 << node;
                continue;
            }
            self.records[id].activation(serial).nodes &= !(1 << node);
            self.remark(
                id,
                &format!("spares {}: only a minority may be down", self.node_name(node)),
            );
            self.end_isolation(id, serial, 1 << node);
        }
    }

    /// Undoes an activation whose jobs were ordered. The jobs of a node are done in order.
    pub(super) fn undo(&mut self, id: RuleId, serial: u32) {
        let action = self.records[id].fault().action;
        let activation = self.records[id].activation(serial);
        activation.state = State::Ending;
        let (nodes, is_request) = (activation.nodes, activation.via.is_some());
        let undone = action.undone_by().filter(|_| self.setup.can_undo(action) && !is_request);
        let Some(undone) = undone else { return self.settle_fault(id, serial) };
        let names = self.node_names(nodes);
        let fact = Fact::Ordered { action: action.name().into(), undo: true };
        self.note_of_fault(
            id,
            serial,
            &format!("over, {undone}: {}", names.join(", ")),
            names,
            fact,
        );
        self.note_deferred(id, serial);
        self.order_jobs(id, serial, true);
    }

    /// Reports an event of an injected fault. Readers of the events know it by its first name.
    pub(super) fn note_of_fault(
        &mut self,
        id: RuleId,
        serial: u32,
        what: &str,
        nodes: Vec<String>,
        fact: Fact,
    ) {
        let name = self.records[id].activation(serial).injected_as.clone().unwrap_or_default();
        let happened = Happened::rule(self.t, &name, what).with(Some(fact));
        self.effects.push(Effect::Event(Happened { nodes, ..happened }));
    }

    /// Closes an activation on nodes if nothing is left to do for it.
    pub(super) fn settle_fault(&mut self, id: RuleId, serial: u32) {
        if self.jobs_of(id).any(|job| job.activation == serial) {
            return;
        }
        let action = self.records[id].fault().action;
        let it = self.records[id].activation(serial);
        let lasts = (self.setup.can_undo(action) && it.via.is_none()) || it.isolated != 0;
        if it.state == State::Ending || !lasts {
            self.close_fault(id, serial, End::Completed);
        }
    }

    pub(super) fn close_fault(&mut self, id: RuleId, serial: u32, why: End) {
        self.end_isolation(id, serial, NodeBits::MAX);
        self.records[id].close(serial, self.t, why);
        if self.is_running() {
            self.rearm(id);
        }
    }

    pub(super) fn end_isolation(&mut self, id: RuleId, serial: u32, nodes: NodeBits) {
        let slot = self.records[id].slot;
        let isolated = &mut self.records[id].activation(serial).isolated;
        let ended = each(*isolated & nodes).map(|node| Effect::EndSilence(slot, NodeId::at(node)));
        self.effects.extend(ended);
        *isolated &= !nodes;
    }

    pub(super) fn silence_over(&mut self, fault: u16, node: NodeId, at: Nanos) {
        let Some(&id) = self.records.slots.get(usize::from(fault)) else { return };
        let node = self.node_name(node.0.into()).to_owned();
        let what = format!("the isolation of {node} is over");
        self.note(at, id, &what, vec![node], Some(Fact::IsolationEnded));
    }
}
