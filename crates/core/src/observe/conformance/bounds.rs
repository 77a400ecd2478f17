//! What is known of each node and each term of one group.
//!
//! Everything is a bound. What a node has promised is a lower one, and counts when the message is
//! sent. What a node may know is an upper one, and counts when the message is delivered.

use super::Sent;
use super::history::History;
use super::repair_state::Repair;
use super::roster::{Members, Roster};
use super::voters::{Nodes, Voters};
use crate::observe::{NodeState, Seen};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::change::Tag;
use crate::wire::{Kind, Position};
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// Limit of the nodes that are followed.
pub(super) const NODES_MAX: usize = Nodes::MAX;

/// Limit of the terms that are remembered.
const TERMS_MAX: usize = 256;

/// Once a peer has responded to pre-votes in so many seconds, no older one is waiting to be sent.
const PRE_VOTES_KEPT: usize = 8;

/// The end of an empty log.
pub(super) const EMPTY: Position = Position { index: 0, term: 0 };

/// One group.
#[derive(Debug, Default)]
pub(super) struct Cluster {
    pub(super) nodes: FxHashMap<NodeId, Node>,
    pub(super) terms: BTreeMap<u64, Term>,
    /// Messages of the terms up to this one may be missing.
    pub(super) unwatched: u64,
    pub(super) voters: Voters,
    pub(super) roster: Roster,
    /// The last fetch of each node that names its directory.
    pub(super) fetches: FxHashMap<NodeId, Arc<Seen>>,
    /// Whether the indexes in responses have turned out to be no match indexes.
    pub(super) has_other_indexes: bool,
}

#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) state: NodeState,
    /// Its first message in its term.
    entered: Option<Arc<Seen>>,
    /// What it has acknowledged last. That survives a restart.
    pub(super) stored: Option<Promise>,
    /// What it seems to have acknowledged beyond that, in a response that does not show it.
    pub(super) possible: Option<Promise>,
    /// That without the last request, which it may not have read yet.
    pub(super) probable: Option<Promise>,
    /// The most that such responses can have acknowledged, or that it may have committed as a
    /// leader whose messages do not show that.
    pub(super) utmost: Option<Promise>,
    pub(super) repair: Repair,
    /// What it has shown of its log as a candidate or a leader. That need not be stored.
    pub(super) shown: Option<Promise>,
    /// When each other node has last responded to its pre-votes, at least a second apart.
    pub(super) pre_votes: FxHashMap<NodeId, [Nanos; PRE_VOTES_KEPT]>,
}

/// A node had an entry, and all before it.
#[derive(Clone, Debug)]
pub(super) struct Promise {
    /// Its term is 0 if that is unknown.
    pub(super) entry: Position,
    /// The term in which the node was.
    pub(super) term: u64,
    pub(super) seen: Arc<Seen>,
}

#[derive(Debug, Default)]
pub(super) struct Term {
    pub(super) candidates: FxHashMap<NodeId, Candidate>,
    pub(super) leader: Option<Leader>,
    /// By candidate or leader.
    pub(super) directories: FxHashMap<NodeId, Directories>,
}

/// The directories that a candidate or leader takes its voters to have.
#[derive(Debug, Default)]
pub(super) struct Directories {
    /// `None` if it may have replaced that voter in its term.
    pub(super) of: FxHashMap<NodeId, Option<Tag>>,
    /// The nodes that it has removed, and not added again.
    pub(super) removed: Vec<NodeId>,
}

#[derive(Debug)]
pub(super) struct Candidate {
    /// Its first request with the newest log, which has the end of that log.
    pub(super) request: Arc<Seen>,
    /// Itself and those that it has asked. `None` while the members change.
    pub(super) asked: Option<Nodes>,
    /// The same as members, also while they change.
    pub(super) members: Members,
    /// The votes that were delivered to it, and its own.
    pub(super) votes: Nodes,
    /// Those that have refused it.
    pub(super) refusals: Nodes,
}

#[derive(Debug)]
pub(super) struct Leader {
    pub(super) node: NodeId,
    /// The end of its log at its election.
    pub(super) elected_with: Option<Position>,
    /// The votes that it had then.
    pub(super) votes: Nodes,
    /// The lowest index at which it has shown an entry of its own term.
    pub(super) own_from: Option<u64>,
    /// The highest index that it has sent, and the highest that it has declared committed.
    pub(super) end: u64,
    pub(super) commit: u64,
    /// The entries below `end` that it may have skipped in all messages, as on a broken connection.
    pub(super) skipped: Range<u64>,
    /// Nodes that certainly have a vote. `None` while the members change.
    pub(super) voters: Option<Nodes>,
    /// The configurations in its log, if they are known.
    pub(super) history: Option<History>,
    /// When it first committed with only half of them, and how far it had sent its log.
    pub(super) half_since: Option<(Nanos, u64)>,
    /// Its last entry that changes the members.
    pub(super) change: Option<(u64, Arc<Seen>)>,
    pub(super) followers: FxHashMap<NodeId, Progress>,
}

/// One follower of one leader.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The lowest entry behind which an append was delivered to it, and that append.
    pub(super) base: Option<(Position, Arc<Seen>)>,
    /// The highest index that was delivered to it.
    pub(super) end: u64,
    /// The same before it had left the leader's term.
    pub(super) timely_end: u64,
    /// The end of the last request with entries that was delivered to it.
    pub(super) latest_end: Option<u64>,
    /// The highest previous index that was delivered to it: so far, and before its last promise.
    pub(super) previous: u64,
    pub(super) previous_at_promise: u64,
    /// The highest index that a response has shown it to have.
    pub(super) shown: u64,
    /// For its latest connections, the end of its log in the first acknowledgement there, if
    /// responses have that.
    pub(super) first_ends: [Option<(u64, u64)>; 4],
    /// Whether the leader has ordered it to truncate its log, without sending entries.
    may_have_truncated: bool,
    /// Whether it may have got entries in a snapshot, or in another message that does not list
    /// them.
    pub(super) has_unlisted: bool,
    /// The last node other than the leader that has sent it a snapshot.
    pub(super) delegate: Option<NodeId>,
    /// Whether it has acknowledged anything.
    pub(super) has_accepted: bool,
    /// The highest index that the leader may take as acknowledged, and the response.
    pub(super) acknowledged: Option<(u64, Arc<Seen>)>,
    /// A request that was delivered after it had left the leader's term, and its message that shows
    /// that.
    pub(super) outdated: Option<[Arc<Seen>; 2]>,
    /// The first such message, at which `timely_end` has stopped.
    pub(super) first_left: Option<Arc<Seen>>,
    /// A refusal that the leader has not yet responded to.
    pub(super) refusal: Option<Arc<Seen>>,
    /// An append, and how often the leader has responded to a refusal with it.
    pub(super) repeated: Option<(Arc<Seen>, u32)>,
    /// A snapshot that it has just accepted.
    pub(super) snapshot: Option<Promise>,
    /// The end of a snapshot, and how often it has accepted that and then refused what follows.
    pub(super) snapshots_in_vain: (u64, u32),
}

/// What a message does for its receiver, once it is delivered.
#[derive(Clone, Copy, Debug)]
pub(super) enum Credit {
    None,
    /// A vote in this term, or in any.
    Vote(Option<u64>),
    /// A request of the leader of a term, which reaches up to this index.
    Request {
        term: u64,
        end: Option<u64>,
    },
    /// An acknowledgement to the leader of a term, up to this index at most.
    Copy {
        term: u64,
        index: u64,
    },
    /// A refusal to the leader of this term.
    Refusal(u64),
    /// The leader of this term refuses a fetch, because the logs diverge.
    Truncation(u64),
}

impl Leader {
    /// It sends the entries behind an index, up to `end`.
    pub(super) fn send(&mut self, previous: u64, end: u64) {
        let sent = self.end.max(self.elected_with.map_or(0, |last| last.index));
        let (next, Range { start: first, end: behind }) =
            (previous.saturating_add(1), &mut self.skipped);
        if previous > sent {
            (*first, *behind) = (if first < behind { *first } else { sent + 1 }, next);
        } else if next <= *first {
            *first = end.saturating_add(1).max(*first);
        }
    }

    /// Whether its messages have shown all its entries up to an index.
    fn has_sent(&self, index: u64) -> bool {
        index <= self.end && (self.skipped.is_empty() || index < self.skipped.start)
    }

    /// Itself, and the followers that may have acknowledged an index.
    pub(super) fn holders(&self, index: u64) -> Nodes {
        let followers = self.followers.iter().filter(|(_, progress)| progress.copy() >= index);
        followers.fold(Nodes::only(self.node), |all, (node, _)| all.and(Nodes::only(*node)))
    }

    /// The number of nodes that have shown that they have an index, with the leader.
    pub(super) fn shown_by(&self, index: u64) -> usize {
        1 + self
            .followers
            .values()
            .filter(|progress| progress.shown.min(progress.copy()) >= index)
            .count()
    }

    /// The highest index that so many followers may have acknowledged.
    pub(super) fn copied_by(&self, count: usize) -> u64 {
        let mut copies: Vec<u64> = self.followers.values().map(Progress::copy).collect();
        copies.sort_unstable_by(|a, b| b.cmp(a));
        count.checked_sub(1).map_or(u64::MAX, |i| copies.get(i).copied().unwrap_or(0))
    }
}

impl Progress {
    /// Whether it needs an entry of an earlier leader, and has not been seen to accept behind that.
    pub(super) fn has_unchecked_base(&self) -> bool {
        let has_base = self.base.as_ref().is_some_and(|(base, _)| base.index > 0);
        has_base && !self.has_accepted && !self.has_unlisted
    }

    pub(super) fn copy(&self) -> u64 {
        self.acknowledged.as_ref().map_or(0, |(index, _)| *index)
    }
}

impl Cluster {
    pub(super) fn leader(&self, term: u64) -> Option<&Leader> {
        self.terms.get(&term)?.leader.as_ref()
    }

    pub(super) fn candidate(&self, term: u64, node: NodeId) -> Option<&Candidate> {
        self.terms.get(&term)?.candidates.get(&node)
    }

    pub(super) fn leader_mut(&mut self, term: u64) -> Option<&mut Leader> {
        self.terms.get_mut(&term)?.leader.as_mut()
    }

    /// All leaders with their terms, the latest last.
    pub(super) fn leaders(&self) -> impl DoubleEndedIterator<Item = (u64, &Leader)> {
        self.terms.iter().filter_map(|(number, term)| Some((*number, term.leader.as_ref()?)))
    }

    /// The node other than the leader that has last sent a snapshot to a node in a term.
    pub(super) fn delegate(&self, term: u64, node: NodeId) -> Option<NodeId> {
        self.leader(term)?.followers.get(&node)?.delegate
    }

    /// The last term in which a node has led.
    pub(super) fn last_led(&self, node: NodeId) -> Option<u64> {
        self.leaders().rev().find(|(_, leader)| leader.node == node).map(|(term, _)| term)
    }

    pub(super) fn progress(&mut self, term: u64, node: NodeId) -> Option<&mut Progress> {
        Some(self.leader_mut(term)?.followers.entry(node).or_default())
    }

    /// A term. The oldest one makes room for a new one.
    pub(super) fn term(&mut self, number: u64) -> &mut Term {
        if self.terms.len() >= TERMS_MAX
            && !self.terms.contains_key(&number)
            && let Some((oldest, _)) = self.terms.pop_first()
        {
            self.unwatched = self.unwatched.max(oldest);
        }
        self.terms.entry(number).or_default()
    }

    /// A leader sends an entry that changes the members.
    pub(super) fn change_members(&mut self, entry: Position, is_joint: bool) {
        if self.voters.change(entry, is_joint) {
            self.forget_voters();
        }
    }

    /// The members may be others from now on.
    pub(super) fn forget_voters(&mut self) {
        self.voters.known = Nodes::default();
        for term in self.terms.values_mut() {
            term.candidates.values_mut().for_each(|candidate| candidate.asked = None);
            term.leader.iter_mut().for_each(|leader| leader.voters = None);
        }
    }

    /// Notes the term of a message's sender.
    pub(super) fn adopt(&mut self, sent: &Sent) {
        let node = self.nodes.entry(sent.from).or_default();
        if node.state.send(&sent.seen) {
            node.entered = Some(Arc::clone(&sent.seen));
        }
    }

    /// The entry at an index in the log of a term's leader. Its term is 0 if that is unknown.
    pub(super) fn entry(&self, leader_term: u64, index: u64) -> Position {
        let mut term = leader_term;
        while let Some(leader) = self.leader(term) {
            match leader.elected_with {
                _ if leader.own_from.is_some_and(|from| index >= from) => {
                    return Position { index, term };
                }
                Some(last) if index > last.index => return Position { index, term },
                Some(last) if index == last.index => return last,
                Some(last) if last.term < term => term = last.term,
                _ => break,
            }
        }
        Position { index, term: 0 }
    }

    /// The last entry that two logs have in common, by their last entries.
    fn common(&self, mut one: Position, mut other: Position) -> Option<Position> {
        while one.term != other.term {
            let later = if one.term > other.term { &mut one } else { &mut other };
            *later = self.leader(later.term)?.elected_with.filter(|it| it.term < later.term)?;
        }
        (one.term > 0).then_some(Position { index: one.index.min(other.index), term: one.term })
    }

    /// Whether the log with this last entry may have one that no message has shown.
    pub(super) fn may_have_unsent(&self, mut last: Option<Position>) -> bool {
        while let Some(Position { index, term }) = last
            && let Some(leader) = self.leader(term).filter(|leader| leader.has_sent(index))
        {
            last = leader.elected_with.filter(|before| before.term < term);
            if last.is_some_and(|before| leader.commit > before.index) {
                return false;
            }
        }
        true
    }

    /// Whether a node may have had a newer log than one with this last entry, up to a term.
    pub(super) fn may_be_newer(&self, node: NodeId, last: Position, until: u64) -> bool {
        let mut terms = self.terms.iter().filter(|(term, _)| (last.term..=until).contains(term));
        terms.any(|(&term, state)| {
            // A candidate may have won, and written entries that it has not sent.
            let Some(leader) = &state.leader else { return state.candidates.contains_key(&node) };
            let has_more =
                |progress: &Progress| progress.end > if term == last.term { last.index } else { 0 };
            leader.node == node || leader.followers.get(&node).is_some_and(has_more)
        })
    }

    /// What is left of a promise. Each later leader that has reached the node may have removed the
    /// entries that it does not have itself, but no committed ones unless a node has lost its data.
    pub(super) fn kept(&self, node: NodeId, promise: &Promise, has_loss: bool) -> Position {
        // The log of a candidate is not that of the leader of its term.
        let is_request = promise.seen.message.kind == Kind::VoteRequest;
        let leader = self.leader(promise.term).filter(|_| !has_loss);
        let commit = leader.filter(|it| !is_request || it.node == node).map_or(0, |it| it.commit);
        let committed = Position { index: commit.min(promise.entry.index), term: 0 };
        let has_reached = |leader: &Leader| {
            let progress = leader.followers.get(&node);
            progress.is_some_and(|it| it.base.is_some() || it.has_unlisted || it.may_have_truncated)
        };
        // The leader of a candidate's own term comes after its request.
        let first = promise.term.saturating_add((!is_request).into());
        let later = self.terms.range(first..).filter_map(|(_, term)| term.leader.as_ref());
        let start = if promise.term >= self.unwatched { promise.entry } else { EMPTY };
        later.filter(|leader| has_reached(leader)).fold(start, |kept, leader| {
            let common = leader.elected_with.and_then(|last| self.common(kept, last));
            common.unwrap_or(Position { index: committed.index.min(kept.index), term: 0 })
        })
    }

    /// A node has sent another one a message of which nothing is known.
    pub(super) fn sent_unknown(&mut self, from: NodeId, to: NodeId) {
        if let Some(progress) = self.last_led(from).and_then(|term| self.progress(term, to)) {
            progress.has_unlisted = true;
        }
    }

    /// The deposed leader of a term has sent a node entries of its successors. The node may then
    /// have any entry of a later leader.
    pub(super) fn pass_on_later_entries(&mut self, term: u64, to: NodeId) {
        for later in self.terms.range_mut(term..).skip(1).filter_map(|(_, it)| it.leader.as_mut()) {
            later.followers.entry(to).or_default().has_unlisted = true;
        }
    }

    /// Lets a message have its effect on its receiver.
    pub(super) fn deliver(&mut self, sent: &Sent, credit: Credit) {
        let seen = || Arc::clone(&sent.seen);
        match credit {
            Credit::None => {}
            Credit::Vote(term) => {
                let terms = self.terms.range_mut(term.map_or(0..=u64::MAX, |term| term..=term));
                let candidates = terms.filter_map(|(_, it)| it.candidates.get_mut(&sent.to));
                candidates.for_each(|candidate| candidate.votes.add(sent.from));
            }
            Credit::Request { term, end } => self.deliver_request(sent, term, end),
            Credit::Copy { term, index } => {
                if let Some(progress) = self.progress(term, sent.from) {
                    (progress.refusal, progress.repeated) = (None, None);
                    if index > progress.copy() {
                        progress.acknowledged = Some((index, seen()));
                    }
                }
            }
            Credit::Truncation(term) => {
                if let Some(progress) = self.progress(term, sent.to) {
                    progress.may_have_truncated = true;
                }
            }
            Credit::Refusal(term) => {
                if let Some(progress) = self.progress(term, sent.from) {
                    progress.refusal = Some(seen());
                }
            }
        }
    }

    fn deliver_request(&mut self, sent: &Sent, term: u64, end: Option<u64>) {
        self.nodes.entry(sent.to).or_default().repair.deliver(&sent.seen);
        let left = self.nodes.get(&sent.to).and_then(|it| it.state.term.zip(it.entered.clone()));
        let Some(progress) = self.progress(term, sent.to) else { return };
        if let Some((_, left)) = left.filter(|(later, _)| *later > term) {
            progress.first_left.get_or_insert_with(|| Arc::clone(&left));
            progress.outdated = Some([left, Arc::clone(&sent.seen)]);
        } else {
            progress.timely_end = progress.timely_end.max(end.unwrap_or(0));
        }
        let message = &sent.seen.message;
        progress.end = progress.end.max(end.unwrap_or(0));
        progress.latest_end = end.filter(|_| message.entries > 0).or(progress.latest_end);
        match (message.kind, message.previous) {
            (Kind::Append | Kind::Heartbeat, Some(previous)) => {
                progress.previous = progress.previous.max(previous.index);
                progress.base.take_if(|(base, _)| previous.index < base.index);
                progress.base.get_or_insert_with(|| (previous, Arc::clone(&sent.seen)));
            }
            (Kind::Append, None) => (progress.has_unlisted, progress.end) = (true, u64::MAX),
            (Kind::Snapshot, _) => progress.has_unlisted = true,
            _ => {}
        }
    }
}
