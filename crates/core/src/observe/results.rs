//! The observer's results: elections, a timeline, and the state of each invariant.

use super::Coverage;
use super::alarm::{Alarm, Invariant};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Balance, Group, Member};
use raftq_common::ledger::Ledger;
use rustc_hash::FxHashSet;

/// Limit of moments on the timeline; more are counted.
pub const MOMENTS_MAX: usize = 10_000;

/// Limit of elections that are kept; more are counted.
pub const ELECTIONS_MAX: usize = 10_000;

/// One election: a term that had a candidate or a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Election {
    /// Its group.
    pub group: Group,
    /// Its term.
    pub term: u64,
    /// When its first vote request was seen, or its leader if there was no request.
    pub at: Nanos,
    /// The first candidate. `None` if no vote request was seen.
    pub candidate: Option<Member>,
    /// How many other candidates there were.
    pub rivals: u32,
    /// The leader of the term. `None` if none was seen.
    pub leader: Option<Member>,
    /// When the leader's first message was seen.
    pub led_at: Option<Nanos>,
    /// Granted votes that were seen for the leader, without its own. If there is no leader, those
    /// for the first candidate.
    pub votes: u32,
}

/// An event on the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// The first vote request of a term.
    ElectionStarted {
        /// Its group.
        group: Group,
        /// Its term.
        term: u64,
        /// The candidate.
        candidate: Member,
    },
    /// The first message of a term's leader.
    LeaderElected {
        /// Its group.
        group: Group,
        /// Its term.
        term: u64,
        /// The leader.
        leader: Member,
    },
    /// A higher term was adopted than any before.
    TermChange {
        /// Its group.
        group: Group,
        /// The new term.
        term: u64,
    },
    /// A node's process started.
    Started(NodeId),
    /// A node's process is gone.
    Ended(NodeId),
    /// A node was started without its data.
    Wiped(NodeId),
    /// This many messages were lost on the way to the observer.
    Missed(u64),
    /// An alarm was raised. The number is its index in the list.
    Alarm(usize),
}

/// A moment of the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// When, on the run's clock.
    pub at: Nanos,
    /// What happened.
    pub what: What,
}

/// The state of an invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvariantState {
    /// It was tested this many times, and held.
    Holds(u64),
    /// It was violated. The number of alarms includes those beyond the limit of the list.
    Violated(u64),
    /// It was not tested, for this reason.
    NotMade(&'static str),
    /// It is undecided, for this reason.
    Open(&'static str),
}

/// The final state of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupSeen {
    /// The group.
    pub group: Group,
    /// The highest term that was adopted; 0 if none was seen.
    pub term: u64,
    /// The last leader, and its term.
    pub leader: Option<(Member, u64)>,
}

/// All results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    /// Each group.
    pub groups: Vec<GroupSeen>,
    /// All elections, in the order in which they were first seen.
    pub elections: Vec<Election>,
    /// Elections, moments and groups beyond those that are kept.
    pub beyond: u64,
    /// Messages that were not judged, because there were too many groups or restarts.
    pub unjudged: u64,
    /// When the rules' clock started, on the clock of the events.
    pub rules_start: Nanos,
    /// Each invariant, in the order of [`Invariant::ALL`].
    pub invariants: Vec<(Invariant, InvariantState)>,
    /// The outcomes from which those states follow, in the same order.
    pub counts: Vec<Ledger>,
    /// Events that violate no invariant, but come close.
    pub warnings: Vec<Alarm>,
    /// Why the description of the protocol may be wrong, each as a sentence.
    pub doubts: Vec<String>,
    /// Members, and the nodes from which their messages came.
    pub members: Vec<(Member, NodeId)>,
    /// Messages that the observer received.
    pub messages: u64,
    /// Messages that were lost on the way to the observer.
    pub missed: u64,
    /// The final numbers of the wire reader, if it sent them.
    pub coverage: Option<Coverage>,
    /// The bytes that are not accounted for. Records of earlier releases do not say.
    pub balance: Option<Balance>,
    /// The nodes of which a message was read, and `None` if a sender was unknown.
    pub senders: FxHashSet<Option<NodeId>>,
}

impl Watched {
    /// The state of one invariant.
    #[must_use]
    pub fn state_of(&self, invariant: Invariant) -> Option<InvariantState> {
        self.invariants.iter().find(|(other, _)| *other == invariant).map(|(_, state)| *state)
    }
}
