//! The current leader, as far as decoded messages show it: small enough for the verdict loop.
//!
//! Nothing here allocates. It trusts the highest term in which a member sent as leader, and judges
//! nothing: [`super::Observer`] detects two leaders in one term.

use super::{NodeState, Role, adopted_term};
use crate::packet::NodeId;
use crate::wire::{Entry, Group, Groups, Kind, Message, Position};
use serde::{Deserialize, Serialize};

/// Limit of groups that are followed; messages of further groups are ignored.
pub const GROUPS_MAX: usize = 16;

/// A change that a message shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transition {
    /// A member sent as leader, in a higher term than any leader before.
    LeaderElected {
        /// The leader's node.
        node: NodeId,
        /// Its term.
        term: u64,
    },
    /// A higher term was adopted than any before. Reported at the first message in it whose node is
    /// known.
    TermChange {
        /// The new term.
        term: u64,
        /// The node that sent the message.
        by: NodeId,
    },
    /// The first vote request of a term whose node is known.
    ElectionStarted {
        /// The candidate's node.
        node: NodeId,
        /// The term of the election.
        term: u64,
    },
    /// The leader's first append that contains an entry of its own term.
    FirstEntry {
        /// The leader's node.
        node: NodeId,
        /// Its term.
        term: u64,
    },
}

impl Transition {
    /// The term to which it belongs.
    #[must_use]
    pub const fn term(self) -> u64 {
        let (Self::LeaderElected { term, .. }
        | Self::TermChange { term, .. }
        | Self::ElectionStarted { term, .. }
        | Self::FirstEntry { term, .. }) = self;
        term
    }

    /// A message that shows the change, with its sender, for those who have only heard of it.
    #[must_use]
    pub fn as_message(self, group: Group) -> (NodeId, Message) {
        let (node, kind) = match self {
            Self::LeaderElected { node, .. } => (node, Kind::Heartbeat),
            Self::TermChange { by, .. } => (by, Kind::HeartbeatResponse),
            Self::ElectionStarted { node, .. } => (node, Kind::VoteRequest),
            Self::FirstEntry { node, .. } => (node, Kind::Append),
        };
        let term = self.term();
        // An entry after one of the leader's own term has that term, too.
        let (previous, entries) = match kind {
            Kind::Append => (Some(Position { index: 1, term }), 1),
            _ => (None, 0),
        };
        let message = Message { group, term: Some(term), previous, entries, ..Message::new(kind) };
        (node, message)
    }
}

/// The changes that one message shows: at most three.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Transitions {
    transitions: [Option<Transition>; 3],
    /// Whether terms have begun again with this message.
    pub is_new_start: bool,
}

impl Transitions {
    fn push(&mut self, transition: Transition) {
        if let Some(free) = self.transitions.iter_mut().find(|free| free.is_none()) {
            *free = Some(transition);
        }
    }

    /// Whether nothing changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.transitions[0].is_none()
    }

    /// The changes in this order: a new term, the election, the leader, its first entry.
    pub fn iter(&self) -> impl Iterator<Item = Transition> + '_ {
        self.transitions.iter().flatten().copied()
    }
}

/// A set of nodes, one bit for each.
type Bits = u128;

fn bit(node: Option<NodeId>) -> Bits {
    node.and_then(|node| 1_u128.checked_shl(u32::from(node.0))).unwrap_or(0)
}

#[derive(Clone, Copy, Debug)]
struct State {
    group: Group,
    /// The term in which the group was first seen. The beginning of that term was not seen.
    base: Option<u64>,
    term: u64,
    /// The highest term that was reported.
    reported_term: u64,
    /// The highest term in which a leader was seen, and its node, if known.
    leader_term: u64,
    leader: Option<NodeId>,
    /// Whether the leader's first entry of that term was reported.
    has_written: bool,
    /// The highest term in which votes were requested, and all candidates in it.
    vote_term: u64,
    candidates: Bits,
    active: Bits,
    /// Whether all nodes have lost their data since the last leader was elected.
    is_wiped: bool,
}

/// Follows the leaders of a few groups.
#[derive(Clone, Debug)]
pub struct Leaders {
    groups: [State; GROUPS_MAX],
    used: usize,
    /// The groups of which the first one seen is selected.
    wanted: Option<Groups>,
}

impl Default for Leaders {
    fn default() -> Self {
        Self::of(None)
    }
}

impl Leaders {
    /// Selects the group with this name or, if the name ends in `*`, the first group whose name
    /// begins with it. `None` selects the first group whose name does not begin with `_`, or else
    /// the first group.
    #[must_use]
    pub fn of(group: Option<&str>) -> Self {
        let wanted = group.map(Groups::of);
        let empty = State {
            group: Group::ONLY,
            base: None,
            term: 0,
            reported_term: 0,
            leader_term: 0,
            leader: None,
            has_written: false,
            vote_term: 0,
            candidates: 0,
            active: 0,
            is_wiped: false,
        };
        Self { groups: [empty; GROUPS_MAX], used: 0, wanted }
    }

    /// Reads one message. Returns the changes that it shows in the selected group.
    ///
    /// `entries` are those whose terms are known, as the decoder returns them.
    pub fn receive(
        &mut self,
        from: Option<NodeId>,
        message: &Message,
        entries: &[Entry],
    ) -> Transitions {
        // Only a term that a member has adopted proves that the group exists.
        let place = match adopted_term(message) {
            Some(_) => self.place(message.group),
            None => self.known(message.group),
        };
        let Some(place) = place else { return Transitions::default() };
        let transitions = self.groups[place].receive(from, message, entries);
        if self.counts() == Some(place) { transitions } else { Transitions::default() }
    }

    /// Reads what a node has reported, if there are no messages. Without terms, each node that
    /// begins to lead begins one.
    pub fn hear(&mut self, node: NodeId, before: Role, now: &NodeState) -> Transitions {
        let leads = now.role == Role::Leader;
        let begun = (leads && before != Role::Leader).then(|| self.term() + 1);
        let kind = if leads { Kind::Heartbeat } else { Kind::HeartbeatResponse };
        self.receive(Some(node), &Message { term: now.term.or(begun), ..Message::new(kind) }, &[])
    }

    /// Notes that all nodes have lost their data. Terms begin again if a message shows that: the
    /// nodes may also have got their data back from each other.
    pub fn all_wiped(&mut self) {
        for state in &mut self.groups[..self.used] {
            state.is_wiped = true;
        }
    }

    /// The leader's node in the selected group, and its term. `None` if no leader was seen, or if
    /// its node is unknown.
    #[must_use]
    pub fn leader(&self) -> Option<(NodeId, u64)> {
        let state = &self.groups[self.counts()?];
        Some((state.leader?, state.leader_term))
    }

    /// The highest term that was adopted in the selected group; 0 if none was seen.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.counts().map_or(0, |place| self.groups[place].term)
    }

    /// Whether a term of the selected group began while its messages were read. The leader of an
    /// older term was found, not elected.
    #[must_use]
    pub fn is_watched(&self, term: u64) -> bool {
        self.counts().and_then(|place| self.groups[place].base).is_some_and(|base| term > base)
    }

    /// The selected group, once a message of it was seen.
    #[must_use]
    pub fn group(&self) -> Option<Group> {
        self.counts().map(|place| self.groups[place].group)
    }

    /// The role of a node in the selected group, as the cluster sees it: only the latest leader
    /// leads, and a candidate has a term above the leader's.
    #[must_use]
    pub fn role(&self, node: NodeId) -> Role {
        let Some(place) = self.counts() else { return Role::Unknown };
        let state = &self.groups[place];
        let own = bit(Some(node));
        if state.vote_term > state.leader_term && state.candidates & own != 0 {
            Role::Candidate
        } else if state.leader == Some(node) {
            Role::Leader
        } else if state.active & own != 0 {
            Role::Follower
        } else {
            Role::Unknown
        }
    }

    fn known(&self, group: Group) -> Option<usize> {
        self.groups[..self.used].iter().position(|state| state.group == group)
    }

    fn place(&mut self, group: Group) -> Option<usize> {
        let known = self.known(group);
        if known.is_some() || self.used == GROUPS_MAX {
            return known.or_else(|| self.make_way(group));
        }
        self.groups[self.used].group = group;
        self.used += 1;
        Some(self.used - 1)
    }

    /// If all places are taken, gives the last one to the group that was asked for.
    fn make_way(&mut self, group: Group) -> Option<usize> {
        if self.counts().is_some() || !self.is_wanted(&group) {
            return None;
        }
        let last = GROUPS_MAX - 1;
        self.groups[last] = State { group, ..Self::default().groups[0] };
        Some(last)
    }

    fn is_wanted(&self, group: &Group) -> bool {
        match &self.wanted {
            None => !group.is_internal(),
            Some(wanted) => wanted.has(group),
        }
    }

    fn counts(&self) -> Option<usize> {
        let groups = &self.groups[..self.used];
        let wanted = groups.iter().position(|state| self.is_wanted(&state.group));
        wanted.or((self.wanted.is_none() && self.used > 0).then_some(0))
    }
}

impl State {
    fn receive(
        &mut self,
        from: Option<NodeId>,
        message: &Message,
        entries: &[Entry],
    ) -> Transitions {
        let mut transitions = Transitions::default();
        self.active |= bit(from);
        let Some(term) = adopted_term(message) else { return transitions };
        let asks = message.kind == Kind::VoteRequest;
        let is_known = term == self.leader_term && (from.is_none() || from == self.leader);
        if self.is_wiped
            && term <= self.leader_term
            && (asks || (message.kind.is_leaders() && !is_known))
        {
            let (group, active) = (self.group, self.active);
            *self = Self { group, active, base: Some(0), ..Leaders::default().groups[0] };
            transitions.is_new_start = true;
        }
        // The first vote request begins a term, so such a term is seen from its beginning.
        self.base.get_or_insert(term - u64::from(asks));
        self.term = self.term.max(term);
        if let Some(by) = from
            && term == self.term
            && term > self.reported_term
        {
            self.reported_term = term;
            transitions.push(Transition::TermChange { term, by });
        }
        if asks && term >= self.vote_term {
            if term > self.vote_term {
                (self.vote_term, self.candidates) = (term, 0);
            }
            if let Some(node) = from
                && self.candidates == 0
            {
                transitions.push(Transition::ElectionStarted { node, term });
            }
            self.candidates |= bit(from);
        }
        if !message.kind.is_leaders() || term < self.leader_term {
            return transitions;
        }
        if term > self.leader_term {
            (self.leader_term, self.leader, self.has_written) = (term, None, false);
            self.is_wiped = false;
        }
        if self.leader.is_none() {
            self.leader = from;
            if let Some(node) = from {
                transitions.push(Transition::LeaderElected { node, term });
            }
        }
        let writes = message.kind == Kind::Append && message.entries > 0;
        if let Some(node) = from
            && writes
            && !self.has_written
            && Self::is_own(message, entries, term)
        {
            self.has_written = true;
            transitions.push(Transition::FirstEntry { node, term });
        }
        transitions
    }

    /// Whether an append with entries contains one of the leader's own term: an entry has that
    /// term, or the entry before them already has it.
    fn is_own(message: &Message, entries: &[Entry], term: u64) -> bool {
        entries.iter().any(|entry| entry.at.term == term)
            || message.previous.is_some_and(|previous| previous.term == term)
    }
}
