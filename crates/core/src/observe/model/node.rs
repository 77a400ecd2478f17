//! The role, term and vote of one node. Nothing here allocates.
//!
//! This is about the node by itself: a leader that is cut off remains the leader of its old term
//! until it shows something else.

use crate::observe::Seen;
use crate::packet::NodeId;
use crate::wire::{Group, Kind, Message, Position};
use serde::{Deserialize, Serialize};

/// The role of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Nothing is known of it.
    #[default]
    Unknown,
    /// It leads.
    Leader,
    /// It asks for votes or pre-votes.
    Candidate,
    /// It responds to a leader or a candidate.
    Follower,
    /// It reports that it knows no leader.
    Leaderless,
    /// It does not run.
    Down,
}

impl Role {
    /// All roles, in the order of their declaration.
    pub const ALL: [Self; 6] = [
        Self::Unknown,
        Self::Leader,
        Self::Candidate,
        Self::Follower,
        Self::Leaderless,
        Self::Down,
    ];

    /// Its word in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Leader => "leader",
            Self::Candidate => "candidate",
            Self::Follower => "follower",
            Self::Leaderless => "leaderless",
            Self::Down => "down",
        }
    }
}

/// The role that a node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportedRole {
    /// It leads.
    Leader,
    /// It follows a leader.
    Follower,
    /// It responds, and knows no leader.
    Leaderless,
    /// It does not respond.
    Silent,
}

/// One node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeState {
    /// Its role.
    pub role: Role,
    /// The highest term that it has adopted.
    pub term: Option<u64>,
    /// The node that has its vote in that term.
    pub vote: Option<NodeId>,
    /// The last entry of its log. Only a [`super::ClusterState`] knows it.
    pub last: Option<Position>,
    /// The highest commit index that it has sent or confirmed, with the same restriction.
    pub commit: u64,
}

/// The term of a message, if its sender has adopted that term. `None` for a term that a pre-vote
/// only asks about, for terms of old entries, and for unknown groups.
///
/// A response to a pre-vote proves no term, whether granted or refused: hashicorp/raft refuses with
/// the term that it was asked about, etcd with its own.
#[must_use]
pub fn adopted_term(message: &Message) -> Option<u64> {
    let adopted =
        !matches!(message.kind, Kind::PreVoteRequest | Kind::PreVoteResponse | Kind::Other);
    message.term.filter(|&term| adopted && term > 0 && message.group != Group::UNKNOWN)
}

impl NodeState {
    /// Enters a term. Returns whether it is a later one; `None` if the node has left it. Messages
    /// on different connections, and reports, may overtake each other.
    fn adopt(&mut self, term: Option<u64>) -> Option<bool> {
        let is_later = term > self.term;
        if is_later {
            (self.term, self.vote) = (term, None);
        }
        (term.is_none() || term == self.term).then_some(is_later)
    }

    /// Takes in a message that the node has sent. Returns whether it shows a later term.
    pub fn send(&mut self, Seen { from, to, message, .. }: &Seen) -> bool {
        let term = adopted_term(message);
        let Some(is_later) = self.adopt(term) else { return false };
        let is_refusal = message.granted == Some(false);
        self.role = match (message.kind, self.role) {
            (kind, _) if kind.is_leaders() && term.is_some() => Role::Leader,
            (Kind::VoteRequest | Kind::PreVoteRequest, _) => Role::Candidate,
            (Kind::PreVoteResponse, role) => role,
            (kind, role) if !kind.is_response() => role,
            _ if is_later => Role::Follower,
            // In their own term these refuse rivals, and leaders of earlier terms.
            (_, Role::Leader) => Role::Leader,
            (_, Role::Candidate) if is_refusal => Role::Candidate,
            _ => Role::Follower,
        };
        match message.kind {
            _ if term.is_none() => {}
            Kind::VoteRequest => self.vote = *from,
            Kind::VoteResponse if message.granted == Some(true) => self.vote = *to,
            _ => {}
        }
        is_later
    }

    /// Takes in what the node has reported when it was asked.
    pub fn report(&mut self, role: ReportedRole, term: Option<u64>) {
        self.role = match (self.adopt(term).map(|_| role), self.role) {
            (Some(ReportedRole::Leader), _) => Role::Leader,
            (Some(ReportedRole::Follower), _) => Role::Follower,
            (Some(ReportedRole::Leaderless), Role::Candidate) => Role::Candidate,
            (Some(ReportedRole::Leaderless), _) => Role::Leaderless,
            (None | Some(ReportedRole::Silent), role) => role,
        };
    }
}
