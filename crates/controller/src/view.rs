//! The state of the rules, for the caller and for people. Nothing here changes it.

use super::Controller;
use super::activation::{Activation, Cause, End, State};
use super::binding::each;
use super::record::{Presence, Record, Switch};
use raftq_api::To;
use raftq_common::time::Nanos;
use raftq_core::rules::table::{Event, NodeBits};

/// The state of a rule, as it is listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleState {
    /// It acts.
    Active,
    /// It may still act.
    Waiting,
    /// It will not act any more.
    Ended,
}

/// From when nothing has disturbed the cluster any more. Recovery is measured from then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Healing {
    /// It was never disturbed.
    NotNeeded,
    /// Since this time.
    Since(Nanos),
    /// A rule on packets is active until the rules are lifted.
    WhenLifted,
}

impl Controller {
    /// The record of each rule of the table in force, in its order.
    pub fn packet_rules(&self) -> impl ExactSizeIterator<Item = &Record> {
        self.tables.in_force.entries.iter().map(|entry| &self.records[entry.id])
    }

    /// The faults that neither a packet nor a step starts.
    pub fn node_rules(&self) -> impl Iterator<Item = &Record> {
        self.switchable().filter(|it| it.spec.rule.is_none())
    }

    /// The rules that the user can switch.
    pub fn switchable(&self) -> impl Iterator<Item = &Record> {
        self.records.visible().filter(|it| it.is_switchable())
    }

    /// The rule with this name, also if a client has removed it.
    #[must_use]
    pub fn rule(&self, name: &str) -> Option<&Record> {
        self.records.named(name).map(|id| &self.records[id])
    }

    /// Each node that a fault was done to and is not being undone, with the fault's rule.
    pub fn victims(&self) -> impl Iterator<Item = (&Record, usize)> {
        let lasts = |(record, it): &(&Record, &Activation)| {
            it.is_on_nodes()
                && matches!(it.state, State::Injecting | State::Active)
                && it.via.is_none()
                && record.fault().action.undone_by().is_some()
        };
        let lasting = self.records.open().filter(lasts);
        lasting.flat_map(|(record, it)| each(it.nodes).map(move |node| (record, node)))
    }

    /// The names of the rules that act now.
    pub fn active(&self) -> impl Iterator<Item = &str> {
        self.records.all().iter().filter(|it| it.is_active()).map(Record::name)
    }

    /// The state of a rule.
    #[must_use]
    pub fn state_of(&self, record: &Record) -> RuleState {
        let may_start = match record.switch {
            Switch::Off { .. } => true,
            Switch::On => record.placed().is_some(),
            Switch::Auto if record.spec.is_of_step => record.closed.is_empty(),
            Switch::Auto => {
                let is_coming = record.agenda.next.is_some() || record.placed().is_some();
                is_coming || record.window().by_switch() || record.awaits_trigger(self.t)
            }
        };
        match (record.is_active(), may_start) {
            (true, _) => RuleState::Active,
            (false, true) => RuleState::Waiting,
            (false, false) => RuleState::Ended,
        }
    }

    /// Whether a rule is due, and waits for a leader.
    #[must_use]
    pub fn waits_for_leader(&self) -> bool {
        self.records.visible().any(|it| it.follows_file() && it.agenda.waits_for_leader)
    }

    /// The events that may start a rule or end a step now.
    pub fn awaited_events(&self) -> impl Iterator<Item = Event> {
        let of_rule = |it: &Record| {
            let is_occupied = || it.spec.is_triggered() && self.is_occupied(it, NodeBits::MAX);
            let on = it.spec.on().filter(|_| it.awaits_trigger(self.t) && !is_occupied());
            on.map(|on| on.event).or_else(|| it.placed()?.binding.as_ref()?.event)
        };
        self.records.visible().filter(|_| self.is_running()).filter_map(of_rule)
    }

    /// When the cluster was healed, once the run is closed.
    #[must_use]
    pub fn healing(&self) -> Healing {
        let mut closed = self.records.all().iter().flat_map(|it| &it.closed);
        if closed.any(|it| !it.is_on_nodes() && matches!(it.end, Some((_, End::RunOver)))) {
            return Healing::WhenLifted;
        }
        let last = self.records.all().iter().filter_map(|it| it.totals.healed).max();
        last.map_or(Healing::NotNeeded, Healing::Since)
    }
}

impl Record {
    /// Whether the user can switch it by its name.
    #[must_use]
    pub fn is_switchable(&self) -> bool {
        self.presence == Presence::Listed && !self.spec.is_of_step
    }

    /// Whether a client has removed it.
    #[must_use]
    pub fn is_hidden(&self) -> bool {
        self.presence == Presence::Hidden
    }

    /// Whether it applies to packets now, or its fault is in force.
    #[must_use]
    pub fn is_active(&self) -> bool {
        // A trigger that has fired matches nothing more.
        let is_spent = |it: &Activation| self.spec.is_triggered() && it.counts.acted > 0;
        self.in_engine().is_some_and(|it| !is_spent(it)) || self.faults().next().is_some()
    }

    /// How it is switched. A fault follows its file again once it is undone.
    #[must_use]
    pub fn switched(&self) -> To {
        match self.switch {
            Switch::Off { .. } => To::Off,
            Switch::Auto if self.faults().all(|it| it.cause != Cause::Switch) => To::Auto,
            Switch::On | Switch::Auto => To::On,
        }
    }

    /// When its fault or its activation ends, or the time for which it was switched on.
    #[must_use]
    pub fn until(&self) -> Option<Nanos> {
        let last = if self.spec.rule.is_none() {
            self.faults().last()
        } else {
            let mut all = self.closed.iter().chain(&self.open);
            all.rfind(|it| self.switch == Switch::On && !it.is_on_nodes())
                .or_else(|| self.in_engine().filter(|_| !self.spec.is_triggered()))
        };
        last.filter(|it| it.is_finite()).map(|it| it.plan.end_from(it.since.unwrap_or(it.began)))
    }
}
