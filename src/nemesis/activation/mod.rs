//! Starts and ends rules and faults, whatever the cause. Pure, on the rules' clock.
//!
//! The engine activates a rule by its window and its event, from one packet to the next. Everything
//! else goes through [`Activator::activate`] and [`Activator::deactivate`], which give a rule its
//! links and its window. The caller then puts [`Activator::take_table`] into force, and injects or
//! heals the fault: `Nemesis` does so in a cluster, and `simulate` on a capture.
//!
//! A rule that depends on roles is parked, which means never active, until its time comes. Then its
//! links are found from the leader at that moment, and stay bound until the rule ends.
//!
//! `schedule.rs` knows what is due, `switches.rs` what the user has overruled, and `reload.rs` what
//! outlasts a reload.

pub mod binding;
mod reload;
mod schedule;
mod switches;

use crate::engine::Silenced;
use crate::packet::{LinkId, NodeId};
use crate::rules::Table;
use crate::rules::table::binding::{Bound, Draws};
use crate::rules::table::{Event, NodeBits, On, OpenSet, OpenSides, Rule, Window};
use crate::time::Nanos;
use std::sync::Arc;
use switches::Switches;

pub use schedule::{Due, Schedule, Target};
pub use switches::{Refusal, Switched};

/// Why something starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// Its time has come, for the n-th time.
    Schedule(u64),
    /// The verdict loop has seen the packet or the event that triggers a fault.
    Trigger,
    /// The user has switched it on, until this time or without end.
    Switch(Option<Nanos>),
    /// An active rule keeps its links, and lasts until this time.
    Extension(Nanos),
    /// A step begins a rule on these links.
    StepOnLinks(Vec<LinkId>),
    /// A step arms a breakpoint for this event.
    StepOnEvent(Event),
    /// A step begins a fault on these nodes.
    StepOnNodes(NodeBits),
}

/// Why something ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Its time is over, or the fault is healed.
    Over,
    /// The step of a rule is over.
    Step,
    /// The user has switched it off. Its start times are skipped from now on.
    Off,
    /// The user has removed its switch, so the file applies again.
    Auto,
}

/// The leader to which roles are bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// Its node.
    pub node: NodeId,
    /// Its term, if that was read on the wire. `None` if the nodes were asked.
    pub term: Option<u64>,
}

/// What has started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Started {
    /// The nodes of a fault.
    pub nodes: Vec<NodeId>,
    /// The links of a rule that depends on roles.
    pub links: Option<Vec<LinkId>>,
    /// The leader, if it has determined these.
    pub leader: Option<Leader>,
}

/// Why something has not started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotStarted {
    /// No leader is known. What was due stays so; `is_new` the first time.
    NoLeader {
        /// Whether it did not wait before.
        is_new: bool,
    },
    /// A switch would have no effect, because both sides are the same node under this leader.
    NoLinks(Option<Leader>),
    /// This rule cannot be switched on now.
    Refused(Refusal),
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

/// The rules and faults of one file, and which of them have started.
#[derive(Clone, Debug)]
pub struct Activator {
    /// The file, with the links and windows that the schedule and the steps have set.
    file: Arc<Table>,
    schedule: Schedule,
    switches: Switches,
    draws: Draws,
    /// Whether a leader can become known. Then even a random node is not picked without one.
    expects_leader: bool,
    waiting: Vec<Target>,
    is_changed: bool,
}

impl Activator {
    /// Nothing has started yet. With `can_ask`, the nodes can be asked who leads.
    #[must_use]
    pub fn new(table: &Table, can_ask: bool) -> Self {
        Self {
            file: Arc::new(binding::parked(table.clone())),
            schedule: Schedule::new(table),
            switches: Switches::default(),
            draws: Draws::default(),
            expects_leader: can_ask || table.protocol.is_some(),
            waiting: Vec::new(),
            is_changed: false,
        }
    }

    /// Starts a rule or a fault at `t`.
    pub fn activate(
        &mut self,
        t: Nanos,
        target: Target,
        why: Start,
        leader: Option<Leader>,
    ) -> Result<Started, NotStarted> {
        let (started, bound) = self.bind(t, target, &why, leader)?;
        self.waiting.retain(|waiting| *waiting != target);
        match (why, target) {
            (Start::Schedule(_), Target::Rule(i)) => {
                let window = self.schedule.started(target, t);
                let rule = self.rule_mut(i);
                rule.window = window;
                if let Some(Bound { links, actions }) = bound {
                    (rule.links, rule.actions) = (links, actions);
                }
            }
            (Start::Schedule(_) | Start::Trigger, _) => drop(self.schedule.started(target, t)),
            (Start::Switch(until), Target::Rule(_)) => {
                self.switch(target, Some(Switched::On(until, bound)));
            }
            (Start::Extension(until), Target::Rule(_)) => {
                self.switch(target, Some(Switched::On(Some(until), None)));
            }
            (Start::Switch(until), Target::Fault(_)) => {
                self.switch(target, None);
                self.schedule.started_until(target, t, until);
            }
            (Start::StepOnLinks(links), Target::Rule(i)) => {
                let rule = self.rule_mut(i);
                (rule.links, rule.window) = (links, Window::ALWAYS);
            }
            (Start::StepOnEvent(event), Target::Rule(i)) => self.arm(i, event),
            (Start::StepOnNodes(_), Target::Fault(_)) => {
                self.schedule.started_until(target, t, None);
            }
            (why, _) => unreachable!("{why:?} does not start {target:?}"),
        }
        Ok(started)
    }

    /// Ends a rule or a fault.
    pub fn deactivate(&mut self, target: Target, why: End) {
        match (why, target) {
            // The window of a rule ends by itself, in the engine.
            (End::Over, _) | (End::Step, Target::Fault(_)) => self.schedule.ended(target),
            (End::Step, Target::Rule(i)) => {
                let rule = self.rule_mut(i);
                rule.window = Window::NEVER;
                if rule.is_breakpoint() {
                    (rule.on, rule.sides) = (None, None);
                }
            }
            (End::Off, _) => self.switch(target, Some(Switched::Off)),
            (End::Auto, _) => self.switch(target, None),
        }
    }

    /// Starts the fault for which a packet or an event has isolated nodes. Returns false if it is
    /// still active.
    pub fn trigger(&mut self, by: &Silenced) -> bool {
        let fault = Target::Fault(usize::from(by.fault));
        !self.schedule.is_active(fault) && self.activate(by.at, fault, Start::Trigger, None).is_ok()
    }

    /// Lets a triggered fault end with its rule, if that was switched on for a time.
    pub fn end_with_switch(&mut self, fault: usize) {
        let rule = self.file.rule_that_triggers(fault);
        if let Some(&Switched::On(Some(until), _)) = rule.and_then(|it| self.switched(&it.name)) {
            self.schedule.end_by(Target::Fault(fault), until);
        }
    }

    /// Finds the nodes or the links.
    fn bind(
        &mut self,
        t: Nanos,
        target: Target,
        why: &Start,
        leader: Option<Leader>,
    ) -> Result<(Started, Option<Bound>), NotStarted> {
        let (file, is_switch) = (Arc::clone(&self.file), matches!(why, Start::Switch(_)));
        let (all, node) = (file.nodes.len(), leader.map(|leader| leader.node));
        let number = match *why {
            Start::Schedule(n) => n,
            Start::Switch(_) => self.schedule.activations(),
            Start::StepOnNodes(bits) => {
                let nodes = (0..all).filter(|node| bits & 1 << node != 0).map(NodeId::at).collect();
                return Ok((Started { nodes, ..Started::default() }, None));
            }
            _ => return Ok(Default::default()),
        };
        let needs_leader = self.needs_leader(target);
        if leader.is_none() && (needs_leader || (self.expects_leader && self.has_roles(target))) {
            let is_new = !is_switch && !self.waiting.contains(&target);
            self.waiting.extend(is_new.then_some(target));
            if !is_switch {
                self.schedule.waits(target, t);
            }
            return Err(NotStarted::NoLeader { is_new });
        }
        let choice = binding::choice(self.name(target), file.seed, number);
        let mut started = Started { leader: leader.filter(|_| needs_leader), ..Started::default() };
        // Without roles, the leader determines nothing.
        let (leads, mut draws) = (node.unwrap_or(NodeId(0)), self.draws.clone());
        let bound = match target {
            Target::Fault(i) => {
                started.nodes = file.faults[i].bind(leads, choice, all, &mut draws);
                None
            }
            Target::Rule(i) if file.rules[i].words.is_some() => {
                let bound = file.rules[i].bind(leads, choice, all, &mut draws);
                if is_switch && bound.links.is_empty() {
                    return Err(NotStarted::NoLinks(started.leader));
                }
                started.links = Some(bound.links.clone());
                Some(bound)
            }
            Target::Rule(i) => {
                switches::without_event(&file.rules[i], all, node).map_err(NotStarted::Refused)?
            }
        };
        self.draws = draws;
        Ok((started, bound))
    }

    /// Lets an event on any link activate a breakpoint.
    fn arm(&mut self, rule: usize, event: Event) {
        let file = &self.file;
        let all = OpenSet { named: (1 << file.members().len()) - 1, ..OpenSet::default() };
        let sides = OpenSides { from: all.clone(), to: all, ..OpenSides::default() };
        let on = On { event, after: Nanos::ZERO, lasts: None, times: Some(1), fires: false };
        let is_between_two = |link: &LinkId| {
            let (from, to) = link.ends(file.nodes.len());
            from != to
        };
        let links = (0..file.links()).map(LinkId::at).filter(is_between_two).collect();
        let rule = self.rule_mut(rule);
        (rule.links, rule.window) = (links, Window::ALWAYS);
        (rule.on, rule.sides) = (Some(on), Some(sides));
    }

    fn rule_mut(&mut self, i: usize) -> &mut Rule {
        self.is_changed = true;
        &mut Arc::make_mut(&mut self.file).rules[i]
    }

    fn switch(&mut self, target: Target, to: Option<Switched>) {
        self.is_changed |= matches!(target, Target::Rule(_));
        self.switches.set(self.name(target).to_owned(), to);
    }

    /// Skips the start that is due, if its target is switched off.
    pub fn skip_if_off(&mut self, t: Nanos, target: Target) -> bool {
        let is_off = self.is_off(target);
        if is_off {
            self.schedule.passed(target, t);
        }
        is_off
    }

    /// Records that a start that is due has to wait for something else.
    pub fn postpone(&mut self, t: Nanos, target: Target) {
        self.schedule.waits(target, t);
    }

    /// Lets the length of an activation count from `t`, when it has come into force.
    pub fn in_force(&mut self, t: Nanos, target: Target) {
        if let Target::Rule(i) = target {
            self.rule_mut(i).window.at = t;
        }
        self.schedule.in_force(target, t);
    }

    /// Takes in the rules and faults that were appended to [`Activator::file`].
    pub fn extend(&mut self, all: &Table) {
        let known = self.file.rules.len();
        self.schedule.extend(all, known, self.file.faults.len());
        let mut file = binding::parked(all.clone());
        // These may be bound and active.
        file.rules[..known].clone_from_slice(&self.file.rules);
        (self.file, self.is_changed) = (Arc::new(file), true);
    }

    /// Whether the table differs from the one that was taken last.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// The table that has to be in force now.
    #[must_use]
    pub fn table(&self) -> Arc<Table> {
        self.switches.applied_to(&self.file)
    }

    /// The same, for the caller that puts it into force.
    pub fn take_table(&mut self) -> Arc<Table> {
        self.is_changed = false;
        self.table()
    }

    /// The current table with this rule inactive, if the rule has triggered a fault that is over.
    /// A rule triggers once per activation, so it has to end before it can trigger again.
    #[must_use]
    pub fn table_to_rearm(&self, rule: usize) -> Option<Arc<Table>> {
        let fault = Target::Fault(usize::from(self.file.rules[rule].trigger()?.fault));
        (self.schedule.has_started(fault) && !self.schedule.is_active(fault)).then(|| {
            let mut table = self.table();
            Arc::make_mut(&mut table).rules[rule].window = Window::NEVER;
            table
        })
    }

    /// The table without switches.
    #[must_use]
    pub fn file(&self) -> &Arc<Table> {
        &self.file
    }

    /// What is due, and what has started.
    #[must_use]
    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// All rules and faults.
    pub fn targets(&self) -> impl Iterator<Item = Target> + use<> {
        let rules = (0..self.file.rules.len()).map(Target::Rule);
        rules.chain((0..self.file.faults.len()).map(Target::Fault))
    }

    /// The name of a rule or fault.
    #[must_use]
    pub fn name(&self, target: Target) -> &str {
        match target {
            Target::Rule(i) => &self.file.rules[i].name,
            Target::Fault(i) => &self.file.faults[i].name,
        }
    }

    fn has_roles(&self, target: Target) -> bool {
        match target {
            Target::Rule(i) => self.file.rules[i].words.is_some(),
            Target::Fault(i) => self.file.faults[i].words.is_some(),
        }
    }

    /// Whether its nodes depend on which node leads when it starts.
    #[must_use]
    pub fn needs_leader(&self, target: Target) -> bool {
        let Table { rules, faults, .. } = &*self.file;
        match target {
            Target::Rule(i) => rules[i].words.as_ref().is_some_and(OpenSides::needs_leader),
            Target::Fault(i) => faults[i].words.as_ref().is_some_and(OpenSet::needs_leader),
        }
    }

    /// What is due, and waits for a leader.
    #[must_use]
    pub fn waiting(&self) -> &[Target] {
        &self.waiting
    }

    /// The switch of the rule with this name, if it is set.
    #[must_use]
    pub fn switched(&self, name: &str) -> Option<&Switched> {
        self.switches.of(name)
    }

    /// Whether it is switched off.
    #[must_use]
    pub fn is_off(&self, target: Target) -> bool {
        self.switched(self.name(target)) == Some(&Switched::Off)
    }

    /// When the last rule ends that was switched on: [`Nanos::MAX`] for "never", `None` if there is
    /// no such rule.
    #[must_use]
    pub fn end_of_switches(&self) -> Option<Nanos> {
        self.switches.end()
    }

    /// How long an activation lasts according to the file.
    #[must_use]
    pub fn length(&self, target: Target) -> Option<Nanos> {
        let scheduled = self.schedule.window(target);
        let Target::Rule(i) = target else { return scheduled?.lasts };
        let rule = &self.file.rules[i];
        match (rule.on, rule.trigger()) {
            // A trigger is armed until it is switched off; its `for` belongs to the fault.
            (_, Some(_)) => None,
            (Some(on), None) => on.lasts,
            (None, None) => scheduled.unwrap_or(rule.window).lasts,
        }
    }

    /// The state of a fault, or of a rule that depends on roles, while it is not active.
    #[must_use]
    pub fn state_while_inactive(&self, target: Target) -> State {
        let by_switch = self.schedule.window(target).is_some_and(|window| window.by_switch());
        let waits = by_switch || self.is_off(target) || self.schedule.is_coming(target);
        if waits { State::Waiting } else { State::Ended }
    }
}

#[cfg(test)]
mod tests;
