//! One activation of a rule: what was planned, and what was done.
//!
//! ```text
//! on packets:  Ordered ------------------> Active --> Ending --> closed
//! on nodes:    Isolating --> Injecting --> Active --> Ending --> closed
//! ```
//!
//! What the engine starts by itself is `Active` when the controller learns of it. A triggered fault
//! has activations of both kinds: one on packets waits, and its first packet starts one on nodes.

use super::{LATE_MAX, Leader};
use raftq_common::time::Nanos;
use raftq_core::engine::counters::RuleTally;
use raftq_core::rules::table::binding::Bound;
use raftq_core::rules::table::{Event, NodeBits, OpenSides};

/// An activation may end this much too early, but by no more than a tenth of its length.
const SLACK: Nanos = Nanos::from_millis(50);

#[derive(Clone, Debug)]
pub(super) struct Activation {
    /// Unique among those of its rule.
    pub(super) serial: u32,
    pub(super) target: Target,
    pub(super) cause: Cause,
    pub(super) plan: Plan,
    /// Whether the run waits for its end. Not for the repetitions of a rule without a limit.
    pub(super) is_counted: bool,
    pub(super) state: State,
    /// What its roles mean. `None` if the engine has started it.
    pub(super) binding: Option<Binding>,
    /// When it was started.
    pub(super) began: Nanos,
    /// When it came into force.
    pub(super) since: Option<Nanos>,
    /// When and why it ended.
    pub(super) end: Option<(Nanos, End)>,
    /// Its share of the rule's counters.
    pub(super) counts: RuleTally,
    /// Whether it has acted on a node, or met a packet as it has to.
    pub(super) has_acted: bool,
    /// The nodes of its fault.
    pub(super) nodes: NodeBits,
    /// Those that it keeps down or paused. `None` if it is no such fault, or has had no jobs yet.
    /// For a removal, those that no other fault has added again; `None` until one has.
    pub(super) keeps: Option<NodeBits>,
    /// Those that it has not paused yet, because they are down.
    pub(super) deferred: NodeBits,
    /// The nodes that are isolated because of it.
    pub(super) isolated: NodeBits,
    /// The name by which the nodes know its fault, also after a load has renamed the rule.
    pub(super) injected_as: Option<String>,
    /// The node that is only asked for its action.
    pub(super) via: Option<usize>,
    /// Why a fault had less than its effect, as the rest of a sentence after the rule's name.
    pub(super) flaw: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Packets,
    /// The packet that triggers a fault.
    Trigger,
    Nodes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Schedule,
    /// An event, or the packet that triggers a fault.
    Event,
    Switch,
    Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Its table is not in force yet.
    Ordered,
    /// Packets of its nodes may still pass.
    Isolating,
    /// Its jobs are under way.
    Injecting,
    Active,
    /// The table without it, or the jobs that undo it, are under way.
    Ending,
}

/// Why an activation has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// Its time or its step is over.
    Completed,
    /// The user has switched or changed its rule.
    Overruled,
    /// Its event has come again.
    Superseded,
    /// A load has removed its rule.
    Removed,
    Suspended,
    RunOver,
}

/// What the roles of one activation mean.
#[derive(Clone, Debug, Default)]
pub(super) struct Binding {
    /// The leader when it started.
    pub(super) leader: Option<Leader>,
    /// The number that has selected its random nodes.
    pub(super) choice: u64,
    /// Its links and nodes, unless they are those of the file.
    pub(super) bound: Option<Bound>,
    /// Its sides, if it follows the leader and is switched on without its event.
    pub(super) sides: Option<OpenSides>,
    /// The nodes of a fault.
    pub(super) nodes: NodeBits,
    /// The event that a breakpoint waits for.
    pub(super) event: Option<Event>,
}

/// When an activation should begin and end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// Its start according to the file.
    pub(super) start: Nanos,
    /// When it could have begun: its start, or the end of a wait.
    pub(super) ready: Nanos,
    /// How long it lasts once it is in force.
    pub(super) length: Option<Nanos>,
    /// When it ends at the latest.
    pub(super) limit: Nanos,
    /// Whether a load or a switch has left it only a part of its time.
    pub(super) is_partial: bool,
}

/// How an activation has fallen short of its plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Shortfall {
    /// It acted on no packet.
    Idle,
    Late(Nanos),
    CutShort {
        had: Nanos,
        length: Option<Nanos>,
        by: End,
    },
    Flawed(String),
}

impl Plan {
    pub(super) fn new(start: Nanos, length: Option<Nanos>) -> Self {
        Self { start, ready: start, length, limit: Nanos::MAX, is_partial: false }
    }

    /// When it ends if it is in force from this time on; [`Nanos::MAX`] for never.
    pub(super) fn end_from(&self, since: Nanos) -> Nanos {
        self.length.map_or(Nanos::MAX, |length| since + length).min(self.limit)
    }

    /// When it ends if it begins on time.
    pub(super) fn end(&self) -> Nanos {
        self.end_from(self.start)
    }
}

impl Activation {
    pub(super) fn new(t: Nanos, target: Target, cause: Cause, plan: Plan) -> Self {
        Self {
            serial: 0,
            target,
            cause,
            plan,
            is_counted: true,
            state: if target == Target::Nodes { State::Isolating } else { State::Ordered },
            binding: None,
            began: t,
            since: None,
            end: None,
            counts: RuleTally::default(),
            has_acted: false,
            nodes: 0,
            keeps: None,
            deferred: 0,
            isolated: 0,
            injected_as: None,
            via: None,
            flaw: None,
        }
    }

    pub(super) fn is_on_nodes(&self) -> bool {
        self.target == Target::Nodes
    }

    /// Whether nothing has ended it yet.
    pub(super) fn is_wanted(&self) -> bool {
        self.end.is_none()
    }

    /// Whether it ends by itself.
    pub(super) fn is_finite(&self) -> bool {
        self.plan.end() < Nanos::MAX
    }

    /// When it ends by itself; [`Nanos::MAX`] also while it is not in force.
    pub(super) fn ends(&self) -> Nanos {
        self.since.map_or(Nanos::MAX, |since| self.plan.end_from(since))
    }

    /// From when it has had its length.
    pub(super) fn is_complete_at(&self) -> Nanos {
        let Some(since) = self.since.filter(|_| self.is_finite()) else { return Nanos::MAX };
        let length = self.ends().saturating_sub(since);
        self.ends().saturating_sub(SLACK.min(Nanos(length.0 / 10)))
    }

    /// What a closed activation has not done.
    pub(super) fn shortfall(&self) -> Option<Shortfall> {
        let (until, by) = self.end?;
        if let Some(flaw) = &self.flaw {
            return Some(Shortfall::Flawed(flaw.clone()));
        }
        // A suspension is a gap of its own.
        if matches!(by, End::Overruled | End::Suspended) || self.cause == Cause::Step {
            return None;
        }
        let since = self.since.unwrap_or(until);
        let length = self.is_finite().then(|| self.plan.end_from(since).saturating_sub(since));
        let late = self.began.saturating_sub(self.plan.ready);
        if self.cause == Cause::Schedule && length.is_some_and(|it| late > it.max(LATE_MAX)) {
            return Some(Shortfall::Late(late));
        }
        if by != End::Completed && until < self.is_complete_at() {
            let had = until.saturating_sub(since);
            let has_length = if by == End::Superseded { self.plan.length } else { length };
            let is_short = self.is_counted && (has_length.is_some() || self.since.is_none());
            return is_short.then_some(Shortfall::CutShort { had, length, by });
        }
        // The rest of a period may be over before its table is in force.
        let had_no_time = self.plan.is_partial && self.since.is_none();
        let is_idle = !self.is_on_nodes() && !self.has_acted && !had_no_time;
        is_idle.then_some(Shortfall::Idle)
    }
}
