//! Switches rules and faults by name.
//!
//! A fault that is switched on is injected now, and one that is switched off is healed now. Start
//! times that pass meanwhile are skipped and not made up for.

use super::Nemesis;
use super::activation::{End, NotStarted, Refusal, Start, State, Switched, Target};
use super::allowed_faults::Reach;
use crate::rules::table::{Fault, ProcessAction};
use crate::time::Nanos;
use raftq_api::To;

impl Nemesis<'_> {
    /// The faults that are triggered neither by a packet nor by a step, with their indices.
    pub fn faults(&self) -> impl Iterator<Item = (usize, &Fault)> {
        let is_own = |i: usize| !self.states[i].by_packet && !self.states[i].of_step;
        self.file().faults.iter().enumerate().filter(move |(i, _)| is_own(*i))
    }

    /// The rule or fault with this name, if the user can switch it.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<Target> {
        let rule = self.file().own_rules().iter().position(|rule| rule.name == name);
        let fault = || self.faults().find(|(_, fault)| fault.name == name);
        rule.map(Target::Rule).or_else(|| fault().map(|(i, _)| Target::Fault(i)))
    }

    /// Switches a rule or fault. Returns when it will end, if it was switched on for a time.
    pub fn switch(
        &mut self,
        t: Nanos,
        target: Target,
        to: To,
        lasts: Option<Nanos>,
    ) -> Result<Option<Nanos>, Refusal> {
        if let Target::Fault(i) = target {
            self.check_settled(i)?;
        }
        if to == To::On {
            let length = lasts.or(self.rules.length(target));
            if let Target::Fault(i) = target {
                self.check_injectable(i, lasts, length)?;
            }
            let until = length.map(|length| t + length);
            self.switch_on(t, target, until)?;
            // Its fault may be active already.
            if let Target::Rule(i) = target
                && let Some(trigger) = self.file().rules[i].trigger()
                && self.can_undo(trigger.fault.into())
            {
                self.rules.end_with_switch(trigger.fault.into());
            }
            return Ok(until);
        }
        let healed = match target {
            Target::Fault(i) => (to == To::Off || self.states[i].is_switched_on).then_some(i),
            Target::Rule(i) => {
                let rule = &self.file().rules[i];
                let is_on = matches!(self.rules.switched(&rule.name), Some(Switched::On(..)));
                let fault = rule.trigger().map(|trigger| usize::from(trigger.fault));
                fault.filter(|fault| to == To::Off || (is_on && self.can_undo(*fault)))
            }
        };
        if let Some(fault) = healed {
            self.heal_now(t, fault)?;
        }
        self.rules.deactivate(target, if to == To::Off { End::Off } else { End::Auto });
        Ok(None)
    }

    pub(super) fn switch_on(
        &mut self,
        t: Nanos,
        target: Target,
        until: Option<Nanos>,
    ) -> Result<(), Refusal> {
        let started = self.start(t, target, Start::Switch(until), self.leader());
        let name = self.rules.name(target);
        started.map_err(|why| match why {
            NotStarted::NoLeader { .. } => (
                format!("`{name}` depends on the leader, and none is known"),
                "switch it on when there is a leader, or use names of nodes",
            ),
            NotStarted::NoLinks(leader) => {
                let by = self.source(leader);
                let why = format!("`{name}` has no links now: both sides are the same node{by}");
                (why, "switch it on when another node leads")
            }
            NotStarted::Refused(refusal) => refusal,
        })
    }

    /// Lets the active rule with this name last until another time.
    pub fn extend_rule(&mut self, t: Nanos, name: &str, until: Nanos) {
        if let Some(rule @ Target::Rule(_)) = self.find(name) {
            self.start_on_known_nodes(t, rule, Start::Extension(until));
        }
    }

    fn check_settled(&self, fault: usize) -> Result<(), Refusal> {
        if !self.states[fault].awaits_isolation {
            return Ok(());
        }
        Err((format!("`{}` is in progress", self.fault(fault).name), "ask again"))
    }

    /// `asked` is the length that the user has given, and `length` the one that applies.
    fn check_injectable(
        &self,
        i: usize,
        asked: Option<Nanos>,
        length: Option<Nanos>,
    ) -> Result<(), Refusal> {
        let mut fault = self.fault(i).clone();
        if self.rules.schedule().is_active(Target::Fault(i)) {
            let why = format!("`{}` is active already", fault.name);
            return Err((why, "switch it off first, which undoes it"));
        }
        if asked.is_some() && fault.action.undone_by().is_none() {
            let why = format!("`{}` is done at once and has no length", fault.action.name());
            return Err((why, "leave `for` out"));
        }
        fault.window.lasts = length;
        self.hosted.map_or(Ok(()), |hosted| {
            hosted.reach.check(&[fault]).map_err(|error| (error.message, "leave `for` out"))
        })
    }

    /// Heals a fault before its time, if it was injected.
    pub(super) fn heal_now(&mut self, t: Nanos, i: usize) -> Result<(), Refusal> {
        self.check_settled(i)?;
        if !self.rules.schedule().is_active(Target::Fault(i)) {
            return Ok(());
        }
        if !self.can_undo(i) {
            let name = &self.fault(i).name;
            let why = format!("raftq cannot undo `{name}`, since it did not start this process");
            return Err((why, "start the process yourself"));
        }
        self.end(t, Target::Fault(i));
        Ok(())
    }

    /// False for the end of a process that raftq can only send signals to.
    pub(super) fn can_undo(&self, i: usize) -> bool {
        use ProcessAction::{Crash, Kill, Stop};
        let by_signals = self.hosted.is_some_and(|hosted| hosted.reach == Reach::Signals);
        !(by_signals && matches!(self.fault(i).action, Kill | Crash | Stop))
    }

    /// How a fault was switched.
    #[must_use]
    pub fn switched(&self, fault: usize) -> To {
        match (self.rules.is_off(Target::Fault(fault)), self.states[fault].is_switched_on) {
            (true, _) => To::Off,
            (false, true) => To::On,
            (false, false) => To::Auto,
        }
    }

    /// The state of a fault.
    #[must_use]
    pub fn state(&self, fault: usize) -> State {
        let target = Target::Fault(fault);
        if self.states[fault].awaits_isolation || self.rules.schedule().is_active(target) {
            return State::Active;
        }
        self.rules.state_while_inactive(target)
    }

    /// Whether this fault has been ordered, and waits until its nodes are isolated.
    #[must_use]
    pub fn is_isolating(&self, fault: usize) -> bool {
        self.states[fault].awaits_isolation
    }
}
