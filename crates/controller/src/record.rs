//! The record of a rule: all that the controller knows about it. Records are never deleted, and ids
//! are never reused.

use super::activation::{Activation, Cause, End, State, Target};
use super::spec::Spec;
use raftq_common::number::{to_u16, to_u32};
use raftq_common::time::Nanos;
use raftq_core::engine::counters::RuleTally;
use raftq_core::rules::table::{self, Continuity, Fault, Window};
use raftq_results::gap::Gap;
use std::mem::discriminant;
use std::ops::{Index, IndexMut};

/// The most closed activations that a record keeps, beside the first with each kind of shortfall.
const CLOSED_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct RuleId(usize);

/// One rule, from the file that first had it until the end of the run.
#[derive(Debug)]
pub struct Record {
    pub(super) spec: Spec,
    /// The name under which its activation on packets was reported to have begun.
    pub(super) announced_as: String,
    pub(super) presence: Presence,
    pub(super) origin: Origin,
    /// When it was last loaded, changed, added or switched to `auto`.
    pub(super) listed_at: Nanos,
    pub(super) switch: Switch,
    /// Whether the user has ever overruled its file.
    pub(super) was_switched: bool,
    /// Whether a switch has added or skipped a start, or reset their count.
    pub(super) has_switched_starts: bool,
    /// The index of its fault in all tables.
    pub(super) slot: u16,
    pub(super) continuity: Continuity,
    /// How often a load has changed what it does to packets.
    pub(super) revision: u32,
    pub(super) agenda: Agenda,
    pub(super) open: Vec<Activation>,
    pub(super) closed: Vec<Activation>,
    pub(super) totals: Totals,
    /// The jobs that have failed, and other gaps that nothing excuses.
    pub(super) failures: Vec<Gap>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Listed,
    /// A client has removed it. It stays in the table, so that the result has its counts.
    Hidden,
    /// A load has removed it, with so many starts left.
    Removed(u64),
    /// A load has given its name to a rule that does something else.
    Replaced,
}

/// Where the current version of a rule comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    File,
    /// A load has changed what it does.
    Edit,
    /// A client has added it as a single rule.
    Client,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Switch {
    Auto,
    On,
    /// With `rearms`, `auto` forgets its events and triggers.
    Off {
        rearms: bool,
    },
}

/// The starts that are still to come.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(super) struct Agenda {
    /// The next start by its time.
    pub(super) next: Option<table::Activation>,
    /// Whether that start had passed when the rule came, so that it keeps its stated end.
    pub(super) is_partial: bool,
    /// Until when that start has had to wait.
    pub(super) ready: Nanos,
    pub(super) waits_for_leader: bool,
    pub(super) waits_for_members: bool,
    /// The starts that passed while an earlier one waited. They follow the last one.
    pub(super) postponed: u32,
    /// The starts by its times or events, since it was last armed.
    pub(super) started: u32,
    /// What is added to `times` for the engine, which counts the events of one generation, and also
    /// those that started no fault.
    pub(super) event_offset: i64,
    /// When its fault was last started, since it was last armed.
    pub(super) last_fault: Option<Nanos>,
    /// Whether a packet has used up its trigger, which the engine does not arm again by itself.
    pub(super) needs_rearming: bool,
}

/// Why a start did not come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Missed {
    BeforeLoad,
    WaitedTooLong,
    AfterLateStart,
    Starved,
    Suspended,
}

impl Missed {
    pub(super) const fn text(self) -> &'static str {
        match self {
            Self::BeforeLoad => {
                "its time, which counts from the start of raftq, passed before it was loaded"
            }
            Self::WaitedTooLong => "it had to wait too long",
            Self::AfterLateStart => "an earlier start was late",
            Self::Starved => "raftq did not run then",
            Self::Suspended => "its time passed while raftq was stopped",
        }
    }
}

/// Sums over all activations, also those that the record no longer keeps.
#[derive(Clone, Debug, Default)]
pub(super) struct Totals {
    /// The activations that were opened.
    pub(super) serials: u32,
    /// Those of them that the controller has started by their time.
    pub(super) scheduled: u32,
    /// How often its fault was injected.
    pub(super) faults: u64,
    /// How often it was injected into a node, and how often it has had no effect there.
    pub(super) injections: u64,
    pub(super) misses: u64,
    /// The closed activations that are no longer kept: as planned, and not.
    pub(super) forgotten: [u64; 2],
    /// The starts that were missed, with the time of the first one and its cause.
    pub(super) missed: Option<(u64, Nanos, Missed)>,
    /// Whether its current version has acted.
    pub(super) has_acted: bool,
    /// How often a client has added it without that.
    pub(super) idle_additions: u64,
    /// How many segments have crossed its partition after a hold.
    pub(super) crossed: u64,
    /// When a load has last made it optional.
    pub(super) required_until: Option<Nanos>,
    /// The engine's counts at the end of the last activation.
    pub(super) counts: RuleTally,
    pub(super) first_start: Option<Nanos>,
    /// When the last counted activation was closed.
    pub(super) counted_end: Nanos,
    /// When it last stopped disturbing the cluster.
    pub(super) healed: Option<Nanos>,
}

/// The records of a run.
#[derive(Debug, Default)]
pub(super) struct Records {
    all: Vec<Record>,
    /// The rules in force, in the order of their file.
    pub(super) listed: Vec<RuleId>,
    /// The rule of each fault in the tables. Reports name a fault by its index, and may be about
    /// any earlier table, so a fault keeps its index for good.
    pub(super) slots: Vec<RuleId>,
}

impl Records {
    pub(super) fn create(&mut self, spec: Spec) -> RuleId {
        let (id, slot) = (RuleId(self.all.len()), to_u16(self.slots.len()));
        self.slots.extend(spec.fault.as_ref().map(|_| id));
        let mut record = Record {
            spec,
            announced_as: String::new(),
            presence: Presence::Listed,
            origin: Origin::File,
            listed_at: Nanos::ZERO,
            switch: Switch::Auto,
            was_switched: false,
            has_switched_starts: false,
            slot,
            continuity: Continuity { id: Some(to_u32(id.0)), ..Continuity::default() },
            revision: 0,
            agenda: Agenda::default(),
            open: Vec::new(),
            closed: Vec::new(),
            totals: Totals::default(),
            failures: Vec::new(),
        };
        record.agenda.next = record.covering(Nanos::ZERO);
        self.all.push(record);
        id
    }

    pub(super) fn ids(&self) -> impl DoubleEndedIterator<Item = RuleId> + use<> {
        (0..self.all.len()).map(RuleId)
    }

    pub(super) fn all(&self) -> &[Record] {
        &self.all
    }

    /// The rules in force that no client has removed.
    pub(super) fn visible(&self) -> impl Iterator<Item = &Record> + Clone {
        self.listed.iter().map(|id| &self[*id]).filter(|it| it.presence == Presence::Listed)
    }

    /// The rule in force with this name, also if it is hidden.
    pub(super) fn named(&self, name: &str) -> Option<RuleId> {
        self.listed.iter().copied().find(|id| self[*id].name() == name)
    }

    /// All open activations.
    pub(super) fn open(&self) -> impl Iterator<Item = (&Record, &Activation)> {
        self.all.iter().flat_map(|record| record.open.iter().map(move |it| (record, it)))
    }
}

impl Index<RuleId> for Records {
    type Output = Record;

    fn index(&self, id: RuleId) -> &Record {
        &self.all[id.0]
    }
}

impl IndexMut<RuleId> for Records {
    fn index_mut(&mut self, id: RuleId) -> &mut Record {
        &mut self.all[id.0]
    }
}

impl Record {
    /// The name of the rule.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// What it does to nodes. Only for a rule that does.
    #[must_use]
    pub fn fault(&self) -> &Fault {
        self.spec.fault.as_ref().expect("only a rule with a fault acts on nodes")
    }

    /// Whether its times and events apply.
    pub(super) fn follows_file(&self) -> bool {
        self.presence == Presence::Listed && self.switch == Switch::Auto
    }

    /// Its times, with the postponed starts.
    pub(super) fn window(&self) -> Window {
        let window = self.spec.window();
        Window { times: window.times.map(|it| it.saturating_add(self.agenda.postponed)), ..window }
    }

    /// The period of its schedule that covers `t`, or else the next one.
    pub(super) fn covering(&self, t: Nanos) -> Option<table::Activation> {
        self.window().covering(t).filter(|_| self.spec.on().is_none())
    }

    /// The first period of its schedule that starts after `t`.
    pub(super) fn start_after(&self, t: Nanos) -> Option<table::Activation> {
        self.covering(t).and_then(|it| if it.start > t { Some(it) } else { self.covering(it.end) })
    }

    pub(super) fn set_next(&mut self, next: Option<table::Activation>) {
        self.agenda = Agenda {
            next,
            is_partial: false,
            waits_for_leader: false,
            waits_for_members: false,
            ..self.agenda
        };
    }

    /// How many starts its schedule has from one period until another, or until its end.
    pub(super) fn starts_between(
        &self,
        from: table::Activation,
        to: Option<table::Activation>,
    ) -> u64 {
        let last = || self.covering(self.window().end().saturating_sub(Nanos(1))).unwrap_or(from);
        to.map_or_else(|| last().number + 1, |to| to.number).saturating_sub(from.number)
    }

    /// How many starts the file counts that have not come by `t`.
    pub(super) fn starts_left(&self, t: Nanos) -> u64 {
        if self.spec.is_unlimited() {
            return u64::from(self.agenda.started == 0);
        }
        if let Some(times) = self.spec.on().and_then(|on| on.times) {
            return times.saturating_sub(self.agenda.started).into();
        }
        let timed = self.agenda.next.map_or(0, |next| self.starts_between(next, None));
        // The rest of a period may be over before its table is in force.
        let is_partial = self.agenda.is_partial && self.spec.is_started_by_engine();
        timed.saturating_sub(is_partial.into()) + u64::from(self.awaits_trigger(t))
    }

    /// Whether a packet or an event at `t` may start it, or its fault.
    pub(super) fn awaits_trigger(&self, t: Nanos) -> bool {
        if let Some(on) = self.spec.on() {
            let has_starts = on.times.is_none_or(|times| self.agenda.started < times);
            return self.follows_file() && has_starts && t < self.window().until;
        }
        if !self.spec.is_triggered() {
            return false;
        }
        let armed_since = match self.placed() {
            Some(placed) => Some(placed.began),
            None if self.follows_file() && self.spec.is_started_by_engine() => {
                let period = self.covering(t.max(self.continuity.skips_until));
                period.map(|it| it.start).filter(|start| *start <= t)
            }
            None => None,
        };
        armed_since.is_some_and(|since| self.agenda.last_fault.is_none_or(|last| last < since))
    }

    /// Records starts that did not come, of which the first was planned for this time.
    pub(super) fn miss(&mut self, count: u64, at: Nanos, why: Missed) {
        if count > 0 {
            self.totals.missed.get_or_insert((0, at, why)).0 += count;
        }
    }

    /// The target of its activations that the engine carries out.
    pub(super) fn packet_target(&self) -> Target {
        if self.spec.is_triggered() { Target::Trigger } else { Target::Packets }
    }

    /// The activation that the controller has put into the table.
    pub(super) fn placed(&self) -> Option<&Activation> {
        self.open.iter().find(|it| !it.is_on_nodes() && it.binding.is_some() && it.end.is_none())
    }

    /// The activation on packets that the engine has reported active.
    pub(super) fn in_engine(&self) -> Option<&Activation> {
        self.open.iter().find(|it| !it.is_on_nodes() && it.since.is_some())
    }

    /// Its activations on nodes that are not being undone.
    pub(super) fn faults(&self) -> impl Iterator<Item = &Activation> {
        self.open.iter().filter(|it| it.is_on_nodes() && it.state != State::Ending)
    }

    /// The serials of the open activations that are like this.
    pub(super) fn serials(&self, is: impl Fn(&Activation) -> bool) -> Vec<u32> {
        self.open.iter().filter(|it| is(it)).map(|it| it.serial).collect()
    }

    pub(super) fn activation(&mut self, serial: u32) -> &mut Activation {
        self.open.iter_mut().find(|it| it.serial == serial).expect("the activation is open")
    }

    /// Opens an activation, and returns its serial.
    pub(super) fn begin(&mut self, mut activation: Activation) -> u32 {
        self.totals.serials = self.totals.serials.wrapping_add(1);
        activation.serial = self.totals.serials;
        if activation.target == Target::Trigger {
            activation.is_counted = activation.cause == Cause::Switch;
        } else if matches!(activation.cause, Cause::Schedule | Cause::Event) {
            // `auto` resets the count, but does not make a later period the first one.
            let is_later = activation.cause == Cause::Schedule
                && self.totals.first_start.is_some()
                && self.covering(activation.plan.start).is_some_and(|it| it.number > 0);
            activation.is_counted =
                !self.spec.is_unlimited() || (self.agenda.started == 0 && !is_later);
            self.agenda.started = self.agenda.started.saturating_add(1);
            self.totals.first_start.get_or_insert(activation.began);
        }
        self.open.push(activation);
        self.totals.serials
    }

    /// Closes an activation at `t`, for this reason unless it has been ended for another.
    pub(super) fn close(&mut self, serial: u32, t: Nanos, why: End) {
        let at = self.open.iter().position(|it| it.serial == serial).expect("it is open");
        let mut activation = self.open.remove(at);
        activation.end.get_or_insert((t, why));
        activation.binding = None;
        if activation.is_counted {
            self.totals.counted_end = self.totals.counted_end.max(t);
        }
        if self.closed.len() >= CLOSED_MAX {
            self.forget_one();
        }
        self.closed.push(activation);
    }

    /// Forgets the oldest activation that adds nothing to the verdict.
    fn forget_one(&mut self) {
        let kind = |it: &Activation| Some((discriminant(&it.shortfall()?), it.end?.1));
        let kinds: Vec<_> = self.closed.iter().map(kind).collect();
        let is_redundant = |i: &usize| kinds[*i].is_none() || kinds[..*i].contains(&kinds[*i]);
        if let Some(i) = (0..kinds.len()).find(is_redundant)
            && (self.closed.remove(i).target != Target::Trigger || kinds[i].is_some())
        {
            self.totals.forgotten[usize::from(kinds[i].is_some())] += 1;
        }
    }

    /// Lets the engine forget the rule's activation, its events and its trigger.
    pub(super) fn next_generation(&mut self) {
        self.continuity.generation = self.continuity.generation.wrapping_add(1);
        self.agenda.event_offset = -i64::from(self.agenda.started);
        self.agenda.needs_rearming = false;
    }
}
