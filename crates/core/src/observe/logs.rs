//! What leaders report about their logs, compared with each other and with committed entries.
//!
//! Everything here relies on statements of leaders about their own logs ([`Fact`]), and on the
//! commit indexes that full appends declare. In each term only the first leader counts; a second
//! one is an alarm of its own. Statements are combined only if one process made them: a leader is
//! one process, unless its node forgot its term.
//!
//! # Leader completeness
//!
//! When the leader of term T declares index C committed, its log up to C is committed: a majority
//! held it in terms up to T. The leader of a term above T was elected by a majority, of which at
//! least one member had held that log before it adopted the higher term. So the log of every later
//! leader contains it, *whatever the order in which the messages are seen*. Two things refute that:
//! another entry in a later leader's log, at an index up to C where the entry of T's leader is
//! known; and a vote request of a later leader whose log ends before C, or in a lower term than an
//! entry that was committed.
//!
//! # Commit by an earlier term's count
//!
//! A leader raises its commit index only to entries of its own term (figure 8). A commit index that
//! it learnt before its election was not raised by it. Some implementations cut the commit index of
//! an append to the end of what the append covers, so the declared index may rise while the
//! leader's own does not. But a declared index *below* that end is not cut: it is the leader's own.
//! (If a protocol cuts it further, to what the receiver is known to have, its decoder must return
//! no commit index.) Two such declarations of one leader in one direction of one connection, the
//! later one higher, show that the leader raised its commit index in between, to exactly the later
//! one. An index below one that the leader has declared before is only a lower bound: a leader may
//! send it to a member that it has removed.
//!
//! # Deposed leaders
//!
//! A message that a member sends in a term that it has left proves nothing about the log that it
//! had in that term: see `deposed.rs`. Only the content of its entries is compared and kept, since
//! an index and a term identify an entry, whichever node sends it.

use super::alarm::{Context, Invariant};
use super::alarm_text::{AT, Sentence};
use super::contents::Contents;
use super::deposed::Deposed;
use super::group::{GroupState, Voter};
use super::incarnations::Place;
use super::store::{Fact, NO_LEADER, Store};
use super::{Seen, SharedMessage, alarm_text};
use crate::time::Nanos;
use crate::wire::{Kind, Member, Position, Way};
use raftq_common::ledger::Outcome;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

/// Limits: terms whose commits are remembered, and indexes at which terms differ. The oldest are
/// forgotten first.
const CLAIMS_MAX: usize = 1_024;
const CONTESTED_MAX: usize = 4_096;

/// Limit of connection directions in which commits are followed. When it is reached, all are
/// forgotten.
const RISING_MAX: usize = 16_384;

/// The invariants that compare an entry with earlier statements about its index.
const OF_ENTRIES: [Invariant; 3] =
    [Invariant::LogMatching, Invariant::LeaderAppendOnly, Invariant::LeaderCompleteness];

/// The highest index that the leader of a term declared committed.
#[derive(Debug)]
struct Claim {
    member: Member,
    commit: u64,
    seen: Arc<Seen>,
    /// The highest committed entry whose term is known, and the message that shows it.
    top: Option<(Position, Arc<Seen>)>,
}

/// The last exact commit index that a leader sent in one direction of a connection.
#[derive(Debug)]
struct LastCommit {
    term: u64,
    member: Member,
    commit: u64,
    seen: Arc<Seen>,
}

/// The logs of one group.
#[derive(Debug, Default)]
pub(super) struct Logs {
    id: u32,
    claims: BTreeMap<u64, Claim>,
    contested: BTreeSet<u64>,
    rising: FxHashMap<(u64, Way), LastCommit>,
    /// Whether the commit index 0 stands for an entry: entry 0 was sent with none at all.
    commits_entry_0: bool,
    pub(super) deposed: Deposed,
    pub(super) contents: Contents,
}

/// The sender of a message, as the leader of a term.
#[derive(Clone, Copy)]
pub(super) struct Sender {
    pub(super) member: Member,
    pub(super) voter: Voter,
    pub(super) place: Place,
    pub(super) term: u64,
}

/// The leader of a term declares all entries up to an index committed.
#[derive(Clone, Copy)]
struct Declared {
    member: Member,
    term: u64,
    commit: u64,
}

impl Logs {
    pub(super) fn new(id: u32) -> Self {
        Self { id, ..Self::default() }
    }

    /// Reads an append or a snapshot that the leader of a term sends. `before` is a message of a
    /// later term that it had sent in the same direction. Late snapshots are not recorded: they
    /// contain only committed entries, so they cannot lose anything.
    pub(super) fn receive(
        &mut self,
        state: &GroupState,
        store: &mut Store,
        sender: Sender,
        before: Option<Arc<Seen>>,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let seen = keep.seen;
        let before = before.or_else(|| self.deposed_before(state, store, sender, seen, context));
        if before.is_none() && positions(seen).all(|at| at.term <= sender.term) {
            self.receive_from_leader(state, store, sender, keep, context);
        } else if seen.message.kind == Kind::Append {
            self.receive_late(state, store, sender.term, before, keep, context);
        }
    }

    fn receive_from_leader(
        &mut self,
        state: &GroupState,
        store: &mut Store,
        Sender { member, term, .. }: Sender,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        count_unlisted(keep.seen, context);
        let message = &keep.seen.message;
        let entries = keep.seen.entries.iter().map(|entry| (entry.at, Some(entry.hash)));
        let stated = message.previous.into_iter().map(|at| (at, None)).chain(entries);
        let mut end = 0;
        for (at, hash) in stated {
            end = end.max(at.index);
            // As the previous index, 0 may also stand for none.
            if (at.index > 0 || hash.is_some()) && at.term > 0 {
                self.commits_entry_0 |= at.index == 0 && message.commit.is_none();
                self.state(store, term, at, hash, keep, context);
            }
        }
        if message.kind == Kind::Append
            && let Some(commit) = message.commit
        {
            let declared = Declared { member, term, commit };
            self.claim(state, store, declared, keep, context);
            if commit < end && self.claims.get(&term).is_none_or(|it| commit >= it.commit) {
                self.rise(store, declared, keep, context);
            }
        }
    }

    /// A message on another connection that shows the sender in a later term before it sent this.
    fn deposed_before(
        &self,
        state: &GroupState,
        store: &Store,
        Sender { voter, place, term, .. }: Sender,
        seen: &Seen,
        context: &Context<'_>,
    ) -> Option<Arc<Seen>> {
        // Of two times on different hosts, the earlier one is certain only beyond their error.
        let error = context.lives.error;
        let left_before =
            |at: Nanos| state.left_behind(voter, place, term, at.saturating_sub(error)).cloned();
        // On an older connection it is late if only a successor has an entry at its commit index.
        let is_successors = |commit: u64| {
            positions(seen).all(|at| at.index < commit)
                && store.of_leader(self.id, commit, term).is_none()
                && store.has_later_term(self.id, commit, term)
        };
        // A message is sent after its connection was opened.
        seen.opened.and_then(left_before).or_else(|| {
            left_before(seen.at).filter(|_| seen.message.commit.is_some_and(is_successors))
        })
    }

    /// Reads an append that a deposed leader sends in its old term.
    fn receive_late(
        &mut self,
        state: &GroupState,
        store: &mut Store,
        term: u64,
        before: Option<Arc<Seen>>,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let seen = keep.seen;
        let is_learnt = |at: Position| {
            let own = store.of_leader(self.id, at.index, term);
            at.term > term || own.is_some_and(|fact| fact.term != at.term)
        };
        let has_learnt = positions(seen).any(is_learnt)
            || seen
                .message
                .commit
                .is_some_and(|commit| store.has_later_term(self.id, commit, term));
        let sent = seen.at.saturating_sub(context.lives.error);
        let beyond = seen.to.filter(|_| !context.lives.any_wiped());
        let beyond = beyond.and_then(|to| state.was_beyond(to, term, sent).cloned());
        self.deposed.append(term, before, beyond, has_learnt, keep);
        self.receive_contents(store, keep, context);
    }

    /// Reads an append that proves nothing about a leader's log.
    pub(super) fn receive_contents(
        &mut self,
        store: &mut Store,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let seen = keep.seen;
        count_unlisted(seen, context);
        for entry in seen.entries.iter().filter(|entry| entry.at.term > 0) {
            self.state_content(store, entry.at, entry.hash, keep, context);
        }
    }

    /// Records the content of an entry, which may be in no leader's log.
    fn state_content(
        &mut self,
        store: &mut Store,
        at: Position,
        hash: u64,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        if store.may_have_forgotten(self.id, at.index) {
            context.alarms.record(Invariant::LogMatching, Outcome::Unknown);
        }
        let mut is_new = true;
        for fact in store.at(self.id, at.index).iter().filter(|fact| fact.term == at.term) {
            if let Some(known) = fact.hash {
                is_new &= known != hash;
                self.contents.compare(at, [known, hash], &fact.seen, keep, context);
            }
        }
        if is_new {
            let (term, hash, seen) = (at.term, Some(hash), keep.arc());
            store.add(self.id, at.index, Fact { term, hash, leader_term: NO_LEADER, seen });
        }
    }

    /// Records that the leader of `leader_term` has this entry.
    fn state(
        &mut self,
        store: &mut Store,
        leader_term: u64,
        at: Position,
        hash: Option<u64>,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        self.deposed.learnt(at, context);
        if store.may_have_forgotten(self.id, at.index) {
            for invariant in OF_ENTRIES {
                context.alarms.record(invariant, Outcome::Unknown);
            }
        }
        let facts = store.at(self.id, at.index);
        let mut is_new = true;
        let mut differs = false;
        for fact in facts {
            let is_same_leader = fact.leader_term == leader_term;
            if fact.term != at.term {
                differs = true;
                if is_same_leader {
                    changed_own(fact, at, leader_term, keep, context);
                } else {
                    let new = Fact { term: at.term, hash, leader_term, seen: keep.arc() };
                    self.overwritten(at.index, fact, &new, context);
                }
                continue;
            }
            if is_same_leader {
                context.alarms.record(Invariant::LeaderAppendOnly, Outcome::Passed);
                // The statement is known already, unless this message adds the hash.
                let is_other = !context.quirks.guarantees.all_get_content && fact.hash != hash;
                is_new &= (fact.hash.is_none() || is_other) && hash.is_some();
            } else if let Some(claim) = self.claims.get(&fact.leader_term.min(leader_term))
                && claim.commit >= at.index
            {
                context.alarms.record(Invariant::LeaderCompleteness, Outcome::Passed);
            }
            if let (Some(known), Some(hash)) = (fact.hash, hash) {
                self.contents.compare(at, [known, hash], &fact.seen, keep, context);
            }
        }
        if differs && self.contested.insert(at.index) && self.contested.len() > CONTESTED_MAX {
            self.contested.pop_first();
        }
        if let Some(claim) = self.claims.get_mut(&leader_term)
            && at.index <= claim.commit
            && claim.top.as_ref().is_none_or(|(top, _)| top.index < at.index)
        {
            claim.top = Some((at, keep.arc()));
        }
        if is_new {
            let fact = Fact { term: at.term, hash, leader_term, seen: keep.arc() };
            store.add(self.id, at.index, fact);
        }
    }

    /// Two leaders have different terms at an index: the earlier one's must not be committed.
    fn overwritten(&self, index: u64, one: &Fact, other: &Fact, context: &mut Context<'_>) {
        let (low, high) =
            if one.leader_term < other.leader_term { (one, other) } else { (other, one) };
        let Some(claim) = self.claims.get(&low.leader_term) else { return };
        if claim.commit < index {
            return;
        }
        if !context.lives.is_same_process(&low.seen, &claim.seen) {
            return context.alarms.record(Invariant::LeaderCompleteness, Outcome::Unknown);
        }
        let key = (low.leader_term, high.leader_term);
        let evidence = [&*low.seen, &claim.seen, &high.seen];
        let wiped = without_data(context);
        context.alarms.raise(Invariant::LeaderCompleteness, key, &evidence, || {
            let said = format!(
                "{}, leader of term {}, had declared everything up to {} committed at {AT}, with \
                 an entry of term {} at {index}; {}, leader of term {}, has one of term {} there \
                 at {AT}{}{}",
                context.names.sender(&low.seen),
                low.leader_term,
                claim.commit,
                low.term,
                context.names.sender(&high.seen),
                high.leader_term,
                high.term,
                alarm_text::group(high.seen.message.group),
                wiped,
            );
            Sentence::new(said, &[claim.seen.at, high.seen.at])
        });
    }

    /// Records that the leader of a term declares its log committed up to an index.
    fn claim(
        &mut self,
        state: &GroupState,
        store: &Store,
        declared: Declared,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let Declared { member, term, commit } = declared;
        let before = self.claims.get(&term).map(|claim| claim.commit);
        if Some(commit) > before && (commit > 0 || self.commits_entry_0) {
            let claim = self.claims.entry(term).or_insert_with(|| Claim {
                member,
                commit,
                seen: keep.arc(),
                top: None,
            });
            (claim.commit, claim.seen) = (commit, keep.arc());
            if let Some(fact) = store.of_leader(self.id, commit, term) {
                let at = Position { index: commit, term: fact.term };
                claim.top = Some((at, Arc::clone(&fact.seen)));
            }
            if self.claims.len() > CLAIMS_MAX {
                self.claims.pop_first();
            }
            for &index in self.contested.range(before.map_or(0, |it| it + 1)..=commit) {
                if store.may_have_forgotten(self.id, index) {
                    context.alarms.record(Invariant::LeaderCompleteness, Outcome::Unknown);
                }
                let facts = store.at(self.id, index);
                let Some(low) = facts.iter().find(|fact| fact.leader_term == term) else {
                    continue;
                };
                for high in facts.iter().filter(|f| f.leader_term > term && f.term != low.term) {
                    self.overwritten(index, low, high, context);
                }
            }
        }
        // There are rarely leaders of later terms here, since this one would have been voted out.
        for (&later, _) in state.leaders.range((Excluded(term), Unbounded)) {
            self.complete(state, term, later, context);
        }
    }

    /// Compares a new leader, or the end of its log at its election, with all committed entries.
    pub(super) fn elected(&self, state: &GroupState, term: u64, context: &mut Context<'_>) {
        for (&earlier, _) in self.claims.range(..term) {
            self.complete(state, earlier, term, context);
        }
    }

    /// Checks that the log with which a leader was elected reaches what was committed before.
    fn complete(&self, state: &GroupState, earlier: u64, later: u64, context: &mut Context<'_>) {
        let Some(claim) = self.claims.get(&earlier) else { return };
        let Some((led, last, request)) = state.elected_with(later, context.lives) else {
            if state.leaders.contains_key(&later) {
                context.alarms.record(Invariant::LeaderCompleteness, Outcome::Unknown);
            }
            return;
        };
        let top = claim.top.as_ref().filter(|(top, said)| {
            top.term > last.term && context.lives.is_same_process(said, &claim.seen)
        });
        if last.index >= claim.commit && top.is_none() {
            return context.alarms.record(Invariant::LeaderCompleteness, Outcome::Passed);
        }
        let mut evidence = vec![&*claim.seen, request, &led.seen];
        let wiped = without_data(context);
        let mut what = format!("everything up to {} committed", claim.commit);
        if last.index >= claim.commit
            && let Some((top, said)) = top
        {
            evidence.push(said);
            what = format!("{what}, with an entry of term {} at {}", top.term, top.index);
        }
        context.alarms.raise(Invariant::LeaderCompleteness, (earlier, later), &evidence, || {
            let said = format!(
                "{}, leader of term {earlier}, had declared {what} at {AT}; {} leads in term \
                 {later} with a log that ended at {} (term {}) when it stood at {AT}{}{}",
                context.names.member(claim.member),
                context.names.member(led.member),
                last.index,
                last.term,
                alarm_text::group(state.group),
                wiped,
            );
            Sentence::new(said, &[claim.seen.at, request.at])
        });
    }

    /// Follows an exact commit index in one direction of a connection.
    fn rise(
        &mut self,
        store: &Store,
        declared: Declared,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let Declared { member, term, commit } = declared;
        let way = (keep.seen.flow, keep.seen.way);
        let before = self.rising.get(&way);
        let before = before.filter(|rising| rising.term == term && rising.member == member);
        if let Some(rising) = before {
            if commit <= rising.commit {
                return;
            }
            let fact = store.of_leader(self.id, commit, term);
            match fact.filter(|fact| context.lives.is_same_process(&fact.seen, keep.seen)) {
                Some(fact) if fact.term < term => {
                    counted_earlier(rising, commit, fact, keep.seen, context);
                }
                Some(_) => context.alarms.record(Invariant::CommitsOwnTerm, Outcome::Passed),
                None => context.alarms.record(Invariant::CommitsOwnTerm, Outcome::Unknown),
            }
        } else if self.rising.len() >= RISING_MAX {
            self.rising.clear();
        }
        self.rising.insert(way, LastCommit { term, member, commit, seen: keep.arc() });
    }
}

/// Counts an append of which a description has not listed all entries.
fn count_unlisted(seen: &Seen, context: &mut Context<'_>) {
    if context.quirks.is_described && seen.entries.len() < seen.message.entries as usize {
        for invariant in OF_ENTRIES {
            context.alarms.record(invariant, Outcome::Unknown);
        }
    }
}

/// The previous entry of a message, and its entries.
fn positions(seen: &Seen) -> impl Iterator<Item = Position> + '_ {
    seen.message.previous.into_iter().chain(seen.entries.iter().map(|entry| entry.at))
}

/// Raises an alarm: a leader has raised its commit index to an entry of an earlier term.
fn counted_earlier(
    before: &LastCommit,
    commit: u64,
    fact: &Fact,
    now: &Seen,
    context: &mut Context<'_>,
) {
    let (term, evidence) = (before.term, [&*before.seen, &fact.seen, now]);
    context.alarms.raise(Invariant::CommitsOwnTerm, (term, 0), &evidence, || {
        let said = format!(
            "{}, leader of term {term}, raised its commit index from {} at {AT} to {commit} at \
             {AT}, where the entry is of term {}: copies of an earlier term's entry must not be \
             counted{}",
            context.names.sender(now),
            before.commit,
            fact.term,
            alarm_text::group(now.message.group),
        );
        Sentence::new(said, &[before.seen.at, now.at])
    });
}

/// Raises an alarm: a leader reports two different terms for one index of its own log.
fn changed_own(
    fact: &Fact,
    at: Position,
    term: u64,
    keep: &SharedMessage<'_>,
    context: &mut Context<'_>,
) {
    let now = keep.seen;
    context.alarms.raise(Invariant::LeaderAppendOnly, (term, 0), &[&fact.seen, now], || {
        let said = format!(
            "{}, leader of term {term}, had an entry of term {} at index {} at {AT}, and one of \
             term {} at {AT}{}",
            context.names.sender(now),
            fact.term,
            at.index,
            at.term,
            alarm_text::group(now.message.group),
        );
        Sentence::new(said, &[fact.seen.at, now.at])
    });
}

fn without_data(context: &Context<'_>) -> &'static str {
    if context.lives.any_wiped() { "; a node had been started without its data" } else { "" }
}
