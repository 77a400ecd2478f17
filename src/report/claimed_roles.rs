//! The roles of nodes according to their own messages: a node that sends appends is a leader, one
//! that asks for votes a candidate, and one that answers appends a follower. Pure.
//!
//! This is about each node by itself, not about the leader of the cluster. A leader that is cut off
//! remains a leader of its old term until its messages show something else.

use crate::observe::adopted_term;
use crate::wire::{Group, Kind, Message};
use rustc_hash::FxHashMap;

use super::story::Micros;

/// The role of a node, and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It sends appends.
    Leader(Option<u64>),
    /// It asks for votes or pre-votes.
    Candidate(Option<u64>),
    /// It answers a leader.
    Follower(Option<u64>),
    /// It does not lead, and knows no leader.
    Leaderless(Option<u64>),
    /// It has sent no such message since its process started.
    Unknown,
}

impl Role {
    /// The role as a word, and the term.
    pub(super) fn parts(self) -> (&'static str, Option<u64>) {
        match self {
            Self::Leader(term) => ("leader", term),
            Self::Candidate(term) => ("candidate", term),
            Self::Follower(term) => ("follower", term),
            Self::Leaderless(term) => ("unknown", term),
            Self::Unknown => ("unknown", None),
        }
    }

    pub(super) fn term(self) -> Option<u64> {
        self.parts().1
    }
}

/// The most changes that are kept for each node and group; a storm of elections makes thousands.
const CHANGES_MAX: usize = 5_000;

/// The most groups that are followed.
const GROUPS_MAX: usize = 16;

/// Follows the roles of all nodes in each group.
#[derive(Debug)]
pub(super) struct ClaimedRoles {
    nodes: usize,
    groups: Vec<OfGroup>,
    index: FxHashMap<Group, usize>,
    beyond: bool,
}

#[derive(Debug)]
struct OfGroup {
    group: Group,
    roles: Vec<Vec<(Micros, Role)>>,
}

impl ClaimedRoles {
    /// Starts without groups, for this many nodes.
    pub(super) fn new(nodes: usize) -> Self {
        Self { nodes, groups: Vec::new(), index: FxHashMap::default(), beyond: false }
    }

    /// Reads a message that `node` sent.
    pub(super) fn receive(&mut self, node: usize, at: Micros, message: &Message) {
        let known = self.index.get(&message.group).copied();
        let Some(place) = known.or_else(|| self.add(message)) else { return };
        let changes = &mut self.groups[place].roles[node];
        let now = changes.last().map_or(Role::Unknown, |(_, role)| *role);
        let next = next(now, message);
        if next != now && changes.len() < CHANGES_MAX {
            changes.push((at, next));
        }
    }

    /// Records that a node's process ended or was started, which makes its role unknown.
    pub(super) fn silent(&mut self, node: usize, at: Micros) {
        for group in &mut self.groups {
            let changes = &mut group.roles[node];
            if changes.last().is_some_and(|(_, role)| *role != Role::Unknown) {
                changes.push((at, Role::Unknown));
            }
        }
    }

    fn add(&mut self, message: &Message) -> Option<usize> {
        // A group is only known to exist if a sender has adopted a term in it.
        adopted_term(message)?;
        if self.groups.len() == GROUPS_MAX {
            self.beyond = true;
            return None;
        }
        let roles = vec![Vec::new(); self.nodes];
        self.groups.push(OfGroup { group: message.group, roles });
        self.index.insert(message.group, self.groups.len() - 1);
        Some(self.groups.len() - 1)
    }

    /// Returns the roles in the main group, and its name if there are several groups. The main
    /// group is the first whose name does not begin with `_`, as for rules, or else the first.
    pub(super) fn finish(mut self) -> (Option<String>, Vec<Vec<(Micros, Role)>>) {
        let several = self.groups.len() > 1 || self.beyond;
        let ours = self.groups.iter().position(|one| !one.group.is_internal());
        if self.groups.is_empty() {
            return (None, vec![Vec::new(); self.nodes]);
        }
        let OfGroup { group, roles } = self.groups.swap_remove(ours.unwrap_or(0));
        (several.then(|| group.name()), roles)
    }
}

/// The role of a node after it has sent this message. Messages on different connections may
/// overtake each other, so one of an earlier term is ignored.
fn next(now: Role, message: &Message) -> Role {
    let term = adopted_term(message);
    let is_old = term.zip(now.term()).is_some_and(|(term, known)| term < known);
    match message.kind {
        _ if is_old => now,
        kind if kind.is_leaders() && term.is_some() => Role::Leader(term),
        Kind::VoteRequest if term.is_some() => Role::Candidate(term),
        // It only asks about the next term, but it neither leads nor follows a leader.
        Kind::PreVoteRequest => Role::Candidate(now.term()),
        Kind::AppendResponse | Kind::HeartbeatResponse | Kind::SnapshotResponse => {
            let follows = Role::Follower(term.or(now.term()));
            match now {
                // A leader sends no such responses in its own term: one without a term must be old.
                Role::Leader(own) if term.is_none() || term == own => now,
                _ => follows,
            }
        }
        Kind::VoteResponse if term > now.term() => match now {
            // Whatever the response is, its later term shows that the node no longer leads.
            Role::Leader(_) => Role::Follower(term),
            _ if message.granted == Some(true) => Role::Follower(term),
            _ => now,
        },
        _ => now,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: Kind, term: u64) -> Message {
        Message { term: Some(term), ..Message::new(kind) }
    }

    #[test]
    fn a_node_is_what_it_says_until_it_says_something_else() {
        let mut said = ClaimedRoles::new(2);
        said.receive(0, 1, &message(Kind::Heartbeat, 2));
        said.receive(1, 2, &message(Kind::HeartbeatResponse, 2));
        // Node 0 is cut off. Node 1 wins an election, and node 0 remains a leader until it learns
        // of it.
        said.receive(1, 5, &message(Kind::PreVoteRequest, 3));
        said.receive(1, 6, &message(Kind::VoteRequest, 3));
        said.receive(1, 7, &message(Kind::Append, 3));
        said.receive(0, 8, &message(Kind::Heartbeat, 2));
        said.receive(0, 9, &message(Kind::AppendResponse, 3));
        // A message that was overtaken is ignored.
        said.receive(1, 10, &message(Kind::HeartbeatResponse, 2));
        said.receive(1, 11, &message(Kind::VoteResponse, 4));
        let (group, roles) = said.finish();
        assert_eq!(group, None);
        assert_eq!(roles[0], [(1, Role::Leader(Some(2))), (9, Role::Follower(Some(3)))]);
        assert_eq!(
            roles[1],
            [
                (2, Role::Follower(Some(2))),
                (5, Role::Candidate(Some(2))),
                (6, Role::Candidate(Some(3))),
                (7, Role::Leader(Some(3))),
                (11, Role::Follower(Some(4))),
            ]
        );
    }

    #[test]
    fn another_process_has_said_nothing_so_far() {
        let mut said = ClaimedRoles::new(1);
        said.silent(0, 0);
        said.receive(0, 1, &message(Kind::Append, 2));
        said.silent(0, 2);
        said.silent(0, 3);
        said.receive(0, 4, &message(Kind::AppendResponse, 2));
        let (_, roles) = said.finish();
        let seen = [(1, Role::Leader(Some(2))), (2, Role::Unknown), (4, Role::Follower(Some(2)))];
        assert_eq!(roles[0], seen);
    }

    #[test]
    fn of_several_groups_the_first_counts_that_is_not_the_systems_own() {
        let mut said = ClaimedRoles::new(1);
        let of = |name: &str, kind| Message { group: Group::named(name.as_bytes()), ..kind };
        said.receive(0, 1, &of("_meta_", message(Kind::Append, 9)));
        said.receive(0, 2, &of("S-R3F-a", message(Kind::AppendResponse, 2)));
        let (group, roles) = said.finish();
        assert_eq!(group.as_deref(), Some("S-R3F-a"));
        assert_eq!(roles[0], [(2, Role::Follower(Some(2)))]);
    }
}
