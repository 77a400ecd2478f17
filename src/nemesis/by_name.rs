//! Switches faults, and rules that depend on roles, by name.
//!
//! A fault that is switched on is done now, and one that is switched off is undone now. Start times
//! that pass meanwhile are skipped and not made up for.

use super::allowed_faults::Reach;
use super::{Disturb, Leads, Scheduled};
use crate::nemesis::binding;
use crate::nemesis::switches::Unable;
use crate::packet::NodeId;
use crate::results::facts::Fact;
use crate::rules::Table;
use crate::rules::table::binding::Bound;
use crate::rules::table::{Fault, ProcessAction};
use crate::time::Nanos;
use raftq_api::To;

/// The result of switching a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchResult {
    /// The switch is in force.
    Now,
    /// The fault of this index is being done, and its nodes are silenced first.
    OnceSilent(usize),
}

/// The state of a rule or fault, for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It acts.
    Active,
    /// It may still act.
    Waiting,
    /// It will not act any more.
    Ended,
}

impl Disturb<'_> {
    /// The faults that are triggered neither by a packet nor by a step, with their indices.
    pub fn faults(&self) -> impl Iterator<Item = (usize, &Fault)> {
        let is_own = |i: usize| !self.under_way[i].by_packet && !self.under_way[i].of_step;
        self.faults.iter().enumerate().filter(move |(i, _)| is_own(*i))
    }

    /// The leader, as far as it is known, and its term if that was read on the wire.
    #[must_use]
    pub fn leads(&self) -> Option<(NodeId, Option<u64>)> {
        self.leader().map(|Leads { node, seen }| (NodeId::at(node), seen))
    }

    /// Binds a rule that depends on roles to the current leader.
    pub fn bind_now(&mut self, t: Nanos, table: &Table, rule: usize) -> Result<Bound, Unable> {
        let name = &table.rules[rule].name;
        let leader = self.leader().ok_or_else(|| no_leader(name))?;
        let name = name.clone();
        let choice = self.choice(&name, self.schedule.activations());
        let (node, mut draws) = (NodeId::at(leader.node), self.draws.clone());
        let bound = table.rules[rule].bind(node, choice, self.names.len(), &mut draws);
        let who = self.who(&bound.links);
        let by = self.source(leader);
        if bound.links.is_empty() {
            let why = format!("`{name}` has no links now: both sides are the same node{by}");
            return Err((why, "switch it on when another node leads"));
        }
        self.draws = draws;
        let what = binding::shown(&who, &by);
        self.note_fact(t, &name, &what, who, Fact::Bound { by: super::plain(&by) });
        Ok(bound)
    }

    /// Switches a fault, or returns why that is not possible.
    pub fn switch(
        &mut self,
        t: Nanos,
        fault: usize,
        to: To,
        lasts: Option<Nanos>,
    ) -> Result<SwitchResult, Unable> {
        let what = Scheduled::Fault(fault);
        self.is_settled(fault)?;
        match to {
            To::On => return self.switch_on(t, fault, lasts),
            To::Off => {
                self.end_now(t, fault)?;
                if !self.held_off.contains(&what) {
                    self.held_off.push(what);
                }
            }
            To::Auto => {
                if self.under_way[fault].by_name {
                    self.end_now(t, fault)?;
                }
                self.held_off.retain(|held| *held != what);
            }
        }
        self.under_way[fault].by_name = false;
        Ok(SwitchResult::Now)
    }

    /// Undoes a fault that a packet triggered, if it was done.
    pub fn undo(&mut self, t: Nanos, fault: usize) -> Result<(), Unable> {
        self.is_settled(fault)?;
        self.end_now(t, fault)
    }

    fn is_settled(&self, fault: usize) -> Result<(), Unable> {
        if !self.under_way[fault].awaits_silence {
            return Ok(());
        }
        let why = format!("`{}` is in progress", self.faults[fault].name);
        Err((why, "ask again"))
    }

    fn switch_on(
        &mut self,
        t: Nanos,
        i: usize,
        lasts: Option<Nanos>,
    ) -> Result<SwitchResult, Unable> {
        let (what, fault) = (Scheduled::Fault(i), self.faults[i].clone());
        let name = &fault.name;
        if self.schedule.is_active(what) {
            let why = format!("`{name}` was already done");
            return Err((why, "switch it off first, which undoes it"));
        }
        if lasts.is_some() && fault.action.undone_by().is_none() {
            let why = format!("`{}` is done at once and has no length", fault.action.name());
            return Err((why, "leave `for` out"));
        }
        let lasts = lasts.or(fault.window.lasts);
        let mut asked = fault.clone();
        asked.window.lasts = lasts;
        if let Some(hosted) = self.hosted {
            hosted.reach.check(&[asked]).map_err(|error| (error.message, "leave `for` out"))?;
        }
        let mut nodes = fault.nodes.clone();
        if fault.words.is_some() {
            let leader = self.leader().ok_or_else(|| no_leader(name))?;
            let choice = self.choice(name, self.schedule.activations());
            let node = NodeId::at(leader.node);
            nodes = fault.bind(node, choice, self.names.len(), &mut self.draws);
            self.under_way[i].source = self.source(leader);
        }
        self.held_off.retain(|held| *held != what);
        self.waiting.retain(|waiting| *waiting != what);
        self.schedule.switched_on(what, t, lasts);
        self.under_way[i].by_name = true;
        self.inject(t, i, &nodes);
        let silences = fault.action.silences();
        Ok(if silences { SwitchResult::OnceSilent(i) } else { SwitchResult::Now })
    }

    fn end_now(&mut self, t: Nanos, i: usize) -> Result<(), Unable> {
        use ProcessAction::{Crash, Kill, Stop};
        if !self.schedule.is_active(Scheduled::Fault(i)) {
            return Ok(());
        }
        let fault = &self.faults[i];
        let by_signals = self.hosted.is_some_and(|hosted| hosted.reach == Reach::Signals);
        if by_signals && matches!(fault.action, Kill | Crash | Stop) {
            let why =
                format!("raftq cannot undo `{}`, since it did not start this process", fault.name);
            return Err((why, "start the process yourself"));
        }
        self.end(t, Scheduled::Fault(i));
        Ok(())
    }

    /// Whether a rule or fault is switched off, which keeps it from starting.
    pub(super) fn is_held_off(&self, what: Scheduled) -> bool {
        self.held_off.contains(&what)
    }

    /// Keeps a rule that depends on roles from starting, or allows it again.
    pub fn hold_off(&mut self, rule: usize, off: bool) {
        let what = Scheduled::Rule(rule);
        self.held_off.retain(|held| *held != what);
        if off {
            self.held_off.push(what);
        }
    }

    /// How a fault was switched.
    #[must_use]
    pub fn switched(&self, fault: usize) -> To {
        match (self.is_held_off(Scheduled::Fault(fault)), self.under_way[fault].by_name) {
            (true, _) => To::Off,
            (false, true) => To::On,
            (false, false) => To::Auto,
        }
    }

    /// The state of a fault.
    #[must_use]
    pub fn state(&self, fault: usize) -> State {
        let under_way = &self.under_way[fault];
        if under_way.awaits_silence || self.schedule.is_active(Scheduled::Fault(fault)) {
            return State::Active;
        }
        let off = self.is_held_off(Scheduled::Fault(fault));
        let waits = off || self.faults[fault].window.by_switch();
        self.coming(Scheduled::Fault(fault), waits)
    }

    /// The state of a rule that depends on roles and is not active.
    #[must_use]
    pub fn state_of_rule(&self, rule: usize, waits: bool) -> State {
        self.coming(Scheduled::Rule(rule), waits)
    }

    /// Whether a rule that depends on roles waits to be switched on.
    #[must_use]
    pub fn waits_for_switch(&self, rule: usize) -> bool {
        self.schedule.window(Scheduled::Rule(rule)).is_some_and(|window| window.by_switch())
    }

    /// How long an activation of such a rule lasts.
    #[must_use]
    pub fn lasts_of_rule(&self, rule: usize) -> Option<Nanos> {
        self.schedule.window(Scheduled::Rule(rule))?.lasts
    }

    /// When a fault that is active now will be undone.
    #[must_use]
    pub fn ends(&self, fault: usize) -> Option<Nanos> {
        self.schedule.ends(Scheduled::Fault(fault))
    }

    fn coming(&self, what: Scheduled, waits: bool) -> State {
        if waits || self.schedule.is_coming(what) { State::Waiting } else { State::Ended }
    }
}

fn no_leader(name: &str) -> Unable {
    let why = format!("`{name}` depends on the leader, and none is known");
    (why, "switch it on when there is a leader, or use names of nodes")
}
