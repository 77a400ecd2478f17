//! The terms, roles and logs of all nodes, as far as their messages and reports have shown them.
//!
//! An entry is known by its index and term, and determines all entries before it. So a log is its
//! last entry, in one tree of terms for the whole cluster. A log is the likeliest one, for
//! people and for the search; the checks keep bounds instead (`conformance/bounds.rs`).

use super::{NodeState, Pairing, ReportedRole, Request, Role, adopted_term};
use crate::observe::{Event, Seen};
use crate::wire::{Group, Groups, Kind, Position, Quirks};
use std::collections::{BTreeMap, HashMap};

/// Entries of one term that follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermRange {
    /// The index of the first that is known.
    pub first: u64,
    /// The last one.
    pub last: Position,
}

/// The whole cluster.
#[derive(Debug, Default)]
pub struct ClusterState {
    /// By their index.
    pub nodes: Vec<NodeState>,
    group: Option<Group>,
    /// The groups that the scenario names.
    wanted: Option<Groups>,
    /// For each term, the lowest index that is known in it, and the term before that, if known.
    terms: BTreeMap<u64, (u64, Option<u64>)>,
    pairing: Pairing,
    /// The last append to each node.
    appended: HashMap<usize, (Position, u64)>,
    /// The terms that nodes had when they last started.
    started_in: HashMap<usize, u64>,
}

impl ClusterState {
    /// A cluster of which nothing is known yet, and whose messages were not recorded.
    #[must_use]
    pub fn new(nodes: usize) -> Self {
        Self { nodes: vec![NodeState::default(); nodes], ..Self::default() }
    }

    /// One whose messages are read. It follows this group, or else the first that is not the
    /// system's own.
    pub(in crate::observe) fn of(nodes: usize, group: Option<&str>, quirks: Quirks) -> Self {
        Self { wanted: group.map(Groups::of), pairing: Pairing::new(quirks), ..Self::new(nodes) }
    }

    /// The group that is followed, once a message of it was seen.
    #[must_use]
    pub const fn group(&self) -> Option<Group> {
        self.group
    }

    /// A node starts. It is shown with its former data, until it shows that it has lost that.
    pub fn start(&mut self, node: usize) {
        if let Some(state) = self.nodes.get_mut(node) {
            state.role = Role::Follower;
            self.started_in.extend(state.term.map(|term| (node, term)));
        }
    }

    /// A node's process has ended.
    pub fn end(&mut self, node: usize) {
        self.nodes.get_mut(node).into_iter().for_each(|state| state.role = Role::Down);
    }

    /// Forgets the data of a node that has returned in an earlier term.
    fn notice_loss(&mut self, node: usize, term: Option<u64>) {
        // A node that is still starting may report 0.
        let term = term.filter(|term| *term > 0);
        if self.started_in.get(&node).zip(term).is_some_and(|(before, term)| term < *before) {
            self.started_in.remove(&node);
            self.nodes[node] = NodeState::default();
        }
    }

    /// Takes in what a node has reported.
    pub fn hear(&mut self, node: usize, role: ReportedRole, term: Option<u64>) {
        self.notice_loss(node, term);
        self.nodes.get_mut(node).into_iter().for_each(|state| state.report(role, term));
    }

    /// Takes in an event. Returns it if it is a message that a known node has sent in the group.
    pub fn see<'e>(&mut self, event: &'e Event) -> Option<&'e Seen> {
        let request = self.pairing.see(event);
        match *event {
            Event::Seen(ref seen) => return self.message(seen, request).map(|()| seen),
            Event::Started { node, .. } => self.start(node.0.into()),
            Event::Wiped { node, .. } => {
                *self.nodes.get_mut(usize::from(node.0))? = NodeState::default();
            }
            Event::Replaced { node, .. } => {
                self.start(node.0.into());
                self.end(node.0.into());
            }
            Event::Ended { node, .. } => self.end(node.0.into()),
            _ => {}
        }
        None
    }

    fn message(&mut self, seen: &Seen, request: Option<Request>) -> Option<()> {
        let (message, term) = (&seen.message, adopted_term(&seen.message));
        let from = usize::from(seen.from?.0);
        let is_wanted = self.wanted.is_none_or(|wanted| wanted.has(&message.group));
        let is_better =
            self.group.is_none_or(|it| it.is_internal() && !message.group.is_internal());
        // A group is only known to exist if a sender has adopted a term in it.
        if is_wanted && is_better && term.is_some() {
            let (pairing, nodes) = (std::mem::take(&mut self.pairing), self.nodes.len());
            let (group, wanted) = (Some(message.group), self.wanted);
            *self = Self { group, wanted, pairing, ..Self::new(nodes) };
        }
        if self.group != Some(message.group) || from >= self.nodes.len() {
            return None;
        }
        self.notice_loss(from, term);
        self.nodes[from].send(seen);
        match message.kind {
            Kind::VoteRequest | Kind::PreVoteRequest => {
                self.nodes[from].last = message.previous.or(self.nodes[from].last);
            }
            Kind::AppendResponse if self.pairing.quirks.followers_pull => {
                let commit = request.and_then(|it| it.seen.message.commit.min(message.index));
                self.nodes[from].commit = self.nodes[from].commit.max(commit.unwrap_or(0));
                self.nodes[from].last = message.previous;
            }
            Kind::Append | Kind::Snapshot => self.append(seen, from),
            Kind::AppendResponse | Kind::SnapshotResponse if message.granted == Some(true) => {
                self.confirm(seen, from, request);
            }
            _ => {}
        }
        Some(())
    }

    fn append(&mut self, seen: &Seen, from: usize) {
        let mut end = seen.message.previous;
        for entry in &seen.entries {
            let start = self.terms.entry(entry.at.term).or_insert((entry.at.index, None));
            start.0 = start.0.min(entry.at.index);
            let is_before = |it: &Position| {
                it.term < entry.at.term && it.index.checked_add(1) == Some(entry.at.index)
            };
            if let Some(before) = end.filter(is_before) {
                *start = (entry.at.index, Some(before.term));
            }
            end = Some(entry.at);
        }
        let commit = seen.message.commit.unwrap_or(0);
        if let Some(end) = end {
            self.appended.extend(seen.to.map(|to| (to.0.into(), (end, commit))));
            self.extend(from, end);
        }
        self.nodes[from].commit = self.nodes[from].commit.max(commit);
    }

    /// A follower has accepted a request. If that is unknown, it is taken for the last one.
    fn confirm(&mut self, seen: &Seen, from: usize, request: Option<Request>) -> Option<()> {
        let (last, mut commit) = *self.appended.get(&from)?;
        let mut end = last.index;
        if let Some(request) = request {
            (end, commit) = (request.end?, request.seen.message.commit.unwrap_or(0));
        }
        let index = seen.message.index.filter(|it| *it > 0).map_or(end, |it| it.min(end));
        self.extend(from, Position { index, term: self.term_at(last, index)? });
        self.nodes[from].commit = self.nodes[from].commit.max(commit.min(index));
        Some(())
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
    pub fn log(&self, last: Position) -> impl Iterator<Item = TermRange> + '_ {
        let range = |last: Position| {
            let first =
                self.terms.get(&last.term).map_or(last.index, |start| start.0.min(last.index));
            TermRange { first, last }
        };
        std::iter::successors(Some(range(last)), move |later| {
            let (first, before) = *self.terms.get(&later.last.term)?;
            Some(range(Position { index: first.checked_sub(1)?, term: before? }))
        })
    }

    /// The term of an entry in the log that ends with `last`.
    #[must_use]
    pub fn term_at(&self, last: Position, index: u64) -> Option<u64> {
        let has = |it: &TermRange| (it.first..=it.last.index).contains(&index);
        self.log(last).take_while(|it| index <= it.last.index).find(has).map(|it| it.last.term)
    }

    /// Whether two logs have different entries at an index.
    #[must_use]
    pub fn conflict(&self, one: Position, other: Position) -> bool {
        let index = one.index.min(other.index);
        self.term_at(one, index).zip(self.term_at(other, index)).is_some_and(|(a, b)| a != b)
    }
}
