//! The terms, roles and logs of all nodes, as far as their messages and reports have shown them.
//!
//! An entry is known by its index and term, and determines all entries before it. So a log is its
//! last entry, in one tree of terms for the whole cluster. This is for people and for the search:
//! no check depends on it.

use crate::observe::Seen;
use crate::results::facts::ReportedRole;
use crate::wire::{Group, Groups, Kind, Position};
use std::collections::{BTreeMap, HashMap, VecDeque};

/// Limit of the appends on a connection whose responses are still expected.
const UNANSWERED_MAX: usize = 4_096;

/// What a node does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Nothing is known of it.
    #[default]
    Unknown,
    /// It has sent as the leader of its term.
    Leader,
    /// It has asked for votes, or knows no leader.
    Candidate,
    /// It has responded.
    Follower,
    /// It does not run.
    Down,
}

/// One node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeView {
    /// What it does.
    pub part: Part,
    /// Its term; 0 if unknown.
    pub term: u64,
    /// The last entry of its log.
    pub last: Option<Position>,
    /// The highest commit index that it has sent, or confirmed.
    pub commit: u64,
}

/// Entries of one term that follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// The index of the first that is known.
    pub first: u64,
    /// The last one.
    pub last: Position,
}

/// The whole cluster.
#[derive(Debug, Default)]
pub struct Picture {
    /// By their index.
    pub nodes: Vec<NodeView>,
    group: Option<Group>,
    /// The groups that the scenario names.
    wanted: Option<Groups>,
    /// For each term, the lowest index that is known in it, and the term before that, if known.
    terms: BTreeMap<u64, (u64, Option<u64>)>,
    /// For each connection, the end and the commit index of the appends without a response.
    unanswered: HashMap<u64, VecDeque<Option<(Position, u64)>>>,
    /// The last append to each node.
    appended: HashMap<usize, (Position, u64)>,
    /// The terms that nodes had when they last started.
    started_in: HashMap<usize, u64>,
}

impl Part {
    /// Its word in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Leader => "leader",
            Self::Candidate => "candidate",
            Self::Follower => "follower",
            Self::Down => "down",
        }
    }
}

impl Picture {
    /// A cluster of which nothing is known yet.
    #[must_use]
    pub fn new(nodes: usize) -> Self {
        Self { nodes: vec![NodeView::default(); nodes], ..Self::default() }
    }

    /// Shows the group of `cluster.group`, if there is one.
    #[must_use]
    pub fn of_group(self, group: Option<&str>) -> Self {
        Self { wanted: group.map(Groups::of), ..self }
    }

    /// A node starts. It is shown with its former data, until it shows that it has lost that.
    pub fn start(&mut self, node: usize) {
        self.nodes[node].part = Part::Follower;
        self.started_in.insert(node, self.nodes[node].term);
    }

    /// Forgets the data of a node that has returned in an earlier term.
    fn notice_loss(&mut self, node: usize, term: u64) {
        if self.started_in.get(&node).is_some_and(|before| term < *before) {
            self.started_in.remove(&node);
            self.nodes[node] = NodeView::default();
        }
    }

    /// Takes in what a node has reported.
    pub fn hear(&mut self, node: usize, role: ReportedRole, term: Option<u64>) {
        // A node that is still starting may report 0.
        term.into_iter().filter(|term| *term > 0).for_each(|term| self.notice_loss(node, term));
        let Some(node) = self.nodes.get_mut(node) else { return };
        if term.is_some_and(|term| term < node.term) {
            return;
        }
        node.term = term.unwrap_or(node.term);
        node.part = match role {
            ReportedRole::Leader => Part::Leader,
            ReportedRole::Follower => Part::Follower,
            ReportedRole::Leaderless if self.group.is_none() => Part::Candidate,
            ReportedRole::Leaderless if node.part != Part::Candidate => Part::Follower,
            ReportedRole::Leaderless | ReportedRole::Silent => node.part,
        };
    }

    /// Takes in a message. Returns whether it is of the group that is shown.
    pub fn see(&mut self, seen: &Seen) -> bool {
        let message = &seen.message;
        let ends =
            seen.from.zip(seen.to).map(|(from, to)| (usize::from(from.0), usize::from(to.0)));
        let ends = ends.filter(|(from, to)| *from.max(to) < self.nodes.len());
        let Some(((from, to), term)) = ends.zip(crate::observe::adopted_term(message)) else {
            return false;
        };
        if self.wanted.is_some_and(|wanted| !wanted.has(&message.group)) {
            return false;
        }
        if self.group.is_none_or(|group| group.is_internal() && !message.group.is_internal()) {
            *self = Self {
                group: Some(message.group),
                wanted: self.wanted,
                ..Self::new(self.nodes.len())
            };
        }
        if self.group != Some(message.group) {
            return false;
        }
        self.notice_loss(from, term);
        let part = match message.kind {
            Kind::VoteRequest => Part::Candidate,
            kind if kind.is_leaders() => Part::Leader,
            // A candidate or leader responds, too.
            _ if term == self.nodes[from].term && message.granted == Some(false) => {
                self.nodes[from].part
            }
            _ => Part::Follower,
        };
        if term >= self.nodes[from].term {
            (self.nodes[from].part, self.nodes[from].term) = (part, term);
        }
        match message.kind {
            Kind::VoteRequest => self.nodes[from].last = message.previous.or(self.nodes[from].last),
            Kind::Append | Kind::Snapshot => self.append(seen, from, to),
            Kind::AppendResponse | Kind::SnapshotResponse => self.confirm(seen, from),
            _ => {}
        }
        true
    }

    fn append(&mut self, seen: &Seen, from: usize, to: usize) {
        let mut end = seen.message.previous;
        for entry in &seen.entries {
            let start = self.terms.entry(entry.at.term).or_insert((entry.at.index, None));
            start.0 = start.0.min(entry.at.index);
            if let Some(before) =
                end.filter(|it| it.term < entry.at.term && it.index + 1 == entry.at.index)
            {
                *start = (entry.at.index, Some(before.term));
            }
            end = Some(entry.at);
        }
        let commit = seen.message.commit.unwrap_or(0);
        let sent = self.unanswered.entry(seen.flow).or_default();
        if sent.len() < UNANSWERED_MAX {
            sent.push_back(end.map(|end| (end, commit)));
        }
        if let Some(end) = end {
            self.appended.insert(to, (end, commit));
            self.extend(from, end);
        }
        self.nodes[from].commit = self.nodes[from].commit.max(commit);
    }

    fn confirm(&mut self, seen: &Seen, from: usize) {
        let asked = self.unanswered.get_mut(&seen.flow).and_then(VecDeque::pop_front).flatten();
        let asked = asked.or(self.appended.get(&from).copied());
        let Some((end, commit)) = asked.filter(|_| seen.message.granted == Some(true)) else {
            return;
        };
        // On two connections, a response may belong to an earlier append.
        let index =
            seen.message.index.filter(|it| *it > 0).map_or(end.index, |it| it.min(end.index));
        if let Some(term) = self.term_at(end, index) {
            self.extend(from, Position { index, term });
            self.nodes[from].commit = self.nodes[from].commit.max(commit.min(index));
        }
    }

    /// A node has this entry. What follows it stays, if it belongs to it.
    fn extend(&mut self, node: usize, entry: Position) {
        let has = |last| self.term_at(last, entry.index).is_some_and(|term| term == entry.term);
        let is_older =
            |last: Position| entry.index <= last.index && self.term_at(last, entry.index).is_none();
        if !self.nodes[node].last.is_some_and(|last| has(last) || is_older(last)) {
            self.nodes[node].last = Some(entry);
        }
    }

    /// The log that ends with an entry, from its end, as far as it is known.
    pub fn log(&self, last: Position) -> impl Iterator<Item = Stretch> + '_ {
        let stretch = |last: Position| {
            let first =
                self.terms.get(&last.term).map_or(last.index, |start| start.0.min(last.index));
            Stretch { first, last }
        };
        std::iter::successors(Some(stretch(last)), move |later| {
            let (first, before) = *self.terms.get(&later.last.term)?;
            Some(stretch(Position { index: first.checked_sub(1)?, term: before? }))
        })
    }

    /// The term of an entry in the log that ends with `last`.
    #[must_use]
    pub fn term_at(&self, last: Position, index: u64) -> Option<u64> {
        let has = |it: &Stretch| (it.first..=it.last.index).contains(&index);
        self.log(last).take_while(|it| index <= it.last.index).find(has).map(|it| it.last.term)
    }

    /// Whether two logs have different entries at an index.
    #[must_use]
    pub fn conflict(&self, one: Position, other: Position) -> bool {
        let index = one.index.min(other.index);
        self.term_at(one, index).zip(self.term_at(other, index)).is_some_and(|(a, b)| a != b)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packet::NodeId;
    use crate::time::Nanos;
    use crate::wire::{Message, Way};

    #[test]
    fn a_node_that_returns_in_an_earlier_term_has_no_known_log() {
        for (term, commit) in [(5, 9), (1, 0)] {
            let mut picture = Picture::new(1);
            picture.nodes[0] = NodeView { term: 5, commit: 9, ..NodeView::default() };
            picture.start(0);
            picture.hear(0, ReportedRole::Follower, Some(term));
            assert_eq!((picture.nodes[0].term, picture.nodes[0].commit), (term, commit));
        }
    }

    #[test]
    fn the_named_group_is_shown() {
        let shown = |wanted| {
            let mut picture = Picture::new(2).of_group(wanted);
            ["a", "_meta_", "b1", "a"].map(|name| {
                let group = Group::named(name.as_bytes());
                let message = Message { group, term: Some(1), ..Message::new(Kind::Heartbeat) };
                let (at, way, from, to) = (Nanos(1), Way::There, Some(NodeId(0)), Some(NodeId(1)));
                picture.see(&Seen {
                    at,
                    flow: 1,
                    way,
                    opened: None,
                    from,
                    to,
                    message,
                    entries: Vec::new(),
                    is_withheld: false,
                })
            })
        };
        assert_eq!(shown(None), [true, false, false, true]);
        assert_eq!(shown(Some("_meta_")), [false, true, false, false]);
        assert_eq!(shown(Some("b*")), [false, false, true, false]);
    }
}
