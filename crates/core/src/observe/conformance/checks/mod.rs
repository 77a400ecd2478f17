//! The rules that a message has to follow, each as one value in [`ALL`].
//!
//! The model turns a message into what its sender does with it, an [`Act`]. A check only reads the
//! model, and returns a [`Judgement`] for each act.

mod elections;
mod followers;
mod leaders;
mod logs;
mod quorums;

use super::Sent;
use super::bounds::{Cluster, Promise};
use super::repair_state::Repair;
use super::voters::Nodes;
use crate::membership::Membership;
use crate::observe::alarm::Key;
use crate::observe::alarm_text::{Names, Sentence};
use crate::observe::incarnations::Incarnations;
use crate::observe::model::Request;
use crate::observe::{Invariant, Seen};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Position, Quirks};
use rustc_hash::FxHashSet;
use std::sync::Arc;

/// All checks.
pub(super) static ALL: [Check; 12] = [
    Check::new(Invariant::MajorityElects, Reads::Votes, elections::majority).of_members(),
    Check::new(Invariant::VotesUpToDate, Reads::Both, elections::up_to_date),
    Check::new(Invariant::MajorityCommits, Reads::Appends, leaders::majority).of_members(),
    Check::new(Invariant::CommitsOwnTerm, Reads::Appends, leaders::own_term).of_members(),
    Check::new(Invariant::MajorityElects, Reads::Votes, quorums::elects),
    Check::new(Invariant::MajorityCommits, Reads::Appends, quorums::commits),
    Check::new(Invariant::OneChange, Reads::Appends, leaders::one_change),
    Check::new(Invariant::LeaderReacts, Reads::Appends, leaders::reacts),
    Check::new(Invariant::AcceptsLeader, Reads::Appends, followers::present_leader),
    Check::new(Invariant::AcceptsMatch, Reads::Appends, followers::matching),
    Check::new(Invariant::KeepsEntries, Reads::Appends, logs::keeps_entries),
    Check::new(Invariant::TermsHold, Reads::Appends, elections::new_term),
];

/// One rule.
#[derive(Debug)]
pub(super) struct Check {
    pub(super) invariant: Invariant,
    /// The responses that a description has to read rightly for it.
    pub(super) reads: Reads,
    /// Whether it holds only while the members are known.
    pub(super) needs_members: bool,
    pub(super) run: fn(&Facts<'_>, Act<'_>) -> Judgement,
}

/// Kinds of responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    Votes,
    Appends,
    Both,
}

impl Check {
    const fn new(
        invariant: Invariant,
        reads: Reads,
        run: fn(&Facts<'_>, Act<'_>) -> Judgement,
    ) -> Self {
        Self { invariant, reads, needs_members: false, run }
    }

    const fn of_members(self) -> Self {
        Self { needs_members: true, ..self }
    }

    /// Whether it can be made in a protocol.
    pub(super) fn fits(&self, quirks: Quirks) -> bool {
        self.reads == Reads::Votes || can_read_responses(quirks)
    }
}

/// Whether the responses of followers show what they have accepted, and from which leader.
pub(super) const fn can_read_responses(quirks: Quirks) -> bool {
    quirks.guarantees.catch_up_is_visible && quirks.guarantees.response_has_own_term
}

/// What a node does with a message. Each term is that of a leader, or of a candidate.
#[derive(Clone, Copy)]
pub(super) enum Act<'a> {
    /// It asks for votes or pre-votes.
    Stands,
    /// It grants a request that has this last entry.
    Votes { term: u64, request: &'a Arc<Seen>, last: Position },
    /// It sends its first message as the leader of at least these voters.
    Leads { term: u64, voters: Nodes },
    /// It commits more than earlier leaders can have. Its log ended at `start` when it was elected,
    /// and a majority has acknowledged up to `reached`.
    Commits { term: u64, voters: Nodes, commit: u64, start: u64, reached: u64 },
    /// It leads, with a log whose configurations are known.
    CountsVotes { term: u64, tally: Tally },
    /// It commits an entry of its term in such a log.
    CountsCopies { term: u64, commit: u64, tally: Tally },
    /// It changes the members again, and has committed up to `commit`.
    ChangesMembers { entry: Position, before: &'a (u64, Arc<Seen>), commit: u64 },
    /// It responds to a refusal with an append, so many `times` in a row with one like `first`.
    Retries { term: u64, refusal: &'a Arc<Seen>, first: &'a Arc<Seen>, times: u32 },
    /// It responds with the last index of its log, unless a description is wrong about that.
    ShowsEnd { last: u64, may_be_misread: bool },
    /// It asks for the entries after this last one of its log.
    Fetches(Position),
    /// As the leader, it continues a log that has this last entry.
    AcceptsFetch { term: u64, last: Position },
    /// It continues behind an earlier index, after a refusal of a restarted follower.
    GoesBack { term: u64, index: u64, refusal: &'a Arc<Seen>, repair: &'a Repair },
    /// It accepts a request, up to an index if that is known.
    Accepts { term: u64, matched: Option<u64> },
    /// It accepts for the first time, and no append began before this one.
    AcceptsBehind { term: u64, base: &'a (Position, Arc<Seen>) },
    /// It refuses an append, since it does not have the entry at this index.
    RefusesBehind { term: u64, index: u64 },
    /// It refuses the append behind a snapshot that it has just accepted, so many `times` in a row.
    RefusesAfterSnapshot { term: u64, snapshot: &'a Promise, times: u32 },
}

/// The votes or copies of a leader.
#[derive(Clone, Copy)]
pub(super) struct Tally {
    pub(super) nodes: Nodes,
    /// The latest configuration that it may be using, if they are a quorum in none. Its bits are
    /// members of the roster.
    pub(super) missed: Option<Membership>,
    /// Whether they would be a quorum with the members that only entries have named or added again.
    pub(super) needs_unseen: bool,
}

/// A message, and all that is known before it.
pub(super) struct Facts<'f> {
    pub(super) cluster: &'f Cluster,
    pub(super) sent: &'f Sent,
    /// A response answers one of these.
    pub(super) requests: &'f [Request],
    pub(super) names: &'f Names,
    pub(super) lives: &'f Incarnations,
    pub(super) quirks: Quirks,
    /// Nodes whose data a fault has changed.
    pub(super) damaged: &'f FxHashSet<NodeId>,
}

impl Facts<'_> {
    fn sender(&self) -> String {
        self.names.node(self.sent.from)
    }

    fn receiver(&self) -> String {
        self.names.node(self.sent.to)
    }

    fn now(&self) -> Nanos {
        self.sent.seen.at
    }

    /// The key of the sender's violations in a term.
    fn key(&self, term: u64) -> Key {
        (self.sent.from.0.into(), term)
    }

    fn is_damaged(&self) -> bool {
        self.damaged.contains(&self.sent.from)
    }
}

/// What a check has found in one act.
#[must_use]
pub(super) enum Judgement {
    /// The rule is not about this act.
    NotApplicable,
    Passed,
    /// It would be wrong, but a fault or the protocol allows it.
    Excused,
    /// The messages do not show whether it is right, and correct nodes often send such messages.
    Unknown,
    Accused(Charge),
}

impl Judgement {
    /// A pass, if the messages show that the act is right.
    const fn passed_if(is_shown: bool) -> Self {
        if is_shown { Self::Passed } else { Self::Unknown }
    }

    /// The first of the worst. Without any, there was nothing to compare the act with.
    fn worst(all: impl Iterator<Item = Self>) -> Self {
        let rank = |judgement: &Self| match judgement {
            Self::Accused(Charge { doubt: None, .. }) => 0,
            Self::Accused(_) => 1,
            Self::Unknown => 2,
            Self::Excused => 3,
            Self::Passed => 4,
            Self::NotApplicable => 5,
        };
        all.min_by_key(rank).unwrap_or(Self::Unknown)
    }
}

/// Why a message is not justified.
#[derive(Debug, Default)]
pub(super) struct Charge {
    pub(super) key: Key,
    /// The earlier messages that show it.
    pub(super) evidence: Vec<Arc<Seen>>,
    pub(super) said: Sentence,
    /// How to declare a variation of Raft that would justify it.
    pub(super) hint: &'static str,
    /// Whether it would stand if each response to a vote request were a vote.
    pub(super) is_unanswered: bool,
    /// What else could explain it. Then the message is only a suspect.
    pub(super) doubt: Option<&'static str>,
}

impl Charge {
    fn new<'s>(key: Key, earlier: impl IntoIterator<Item = &'s Arc<Seen>>, said: Sentence) -> Self {
        Self { key, evidence: earlier.into_iter().cloned().collect(), said, ..Self::default() }
    }
}
