//! One group: the leader of each term, the votes, and the terms of restarted members.

use super::alarm::{Context, Invariant};
use super::alarm_text::{AT, Sentence};
use super::ballots::Ballots;
use super::incarnations::{Incarnations, Place};
use super::results::{ELECTIONS_MAX, Election, GroupSeen};
use super::variations::{Variation, may_precede_storage};
use super::{Seen, SharedMessage, alarm_text, members};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Group, Kind, Member, Position};
use raftq_common::ledger::Outcome;
use raftq_common::number::to_u32;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Limits of what is remembered: terms of a group, its votes, and processes of a member. The oldest
/// are forgotten first.
const TERMS_MAX: usize = 1_024;
const VOTES_MAX: usize = 8_192;
const INCARNATIONS_MAX: usize = 64;

/// Limit of remembered terms of a member's current process. Of earlier processes only the highest
/// term is kept.
const RISES_MAX: usize = 16;

/// Limit of candidates in one term.
const CANDIDATES_MAX: usize = 16;

/// Limit of members of a group whose terms and requests are remembered.
const MEMBERS_MAX: usize = 1_024;

const TWO_NAMES: &str = "one node has sent as two members: correct `from`, or leave it out";
const MISSED_REQUEST: &str =
    "violated, unless a vote belongs to a later term, whose request was missed; run it again";

/// The sender of a message. The first member on a node is known by that node, because responses
/// may not contain its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Who {
    Member(Member),
    Node(NodeId),
}

/// The unit that is bound by its votes and terms: a member on a node, as long as its data is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Voter {
    who: Who,
    node: Option<NodeId>,
    life: u32,
}

impl Voter {
    /// A number for the key of an alarm.
    fn number(self) -> u64 {
        match self.who {
            Who::Member(member) => member.0,
            Who::Node(node) => u64::from(node.0) | 1 << 63,
        }
    }
}

/// The first member that sent a message as the leader of a term, and that message.
#[derive(Debug)]
pub(super) struct TermLeader {
    pub(super) member: Member,
    pub(super) seen: Arc<Seen>,
}

#[derive(Debug)]
struct Candidacy {
    member: Member,
    last: Option<Position>,
    seen: Arc<Seen>,
}

#[derive(Debug)]
struct Vote {
    candidate: Member,
    seen: Arc<Seen>,
}

/// The terms that one process of a member adopted, in rising order, each with the first message
/// that shows it. Never empty.
#[derive(Debug)]
struct Adopted {
    incarnation: u32,
    terms: Vec<(u64, Arc<Seen>)>,
    /// The highest of them that even asynchronous storage has stored.
    stored: Option<(u64, Arc<Seen>)>,
}

impl Adopted {
    fn highest(&self) -> &(u64, Arc<Seen>) {
        self.terms.last().expect("a process is known by a term that it adopted")
    }

    fn stored_term(&self) -> u64 {
        self.stored.as_ref().map_or(0, |(term, _)| *term)
    }

    fn rise(&mut self, term: u64, seen: Arc<Seen>) {
        if self.terms.len() == RISES_MAX {
            self.terms.remove(0);
        }
        self.terms.push((term, seen));
    }
}

/// What is known about one group.
#[derive(Debug)]
pub(super) struct GroupState {
    pub(super) group: Group,
    /// The highest term that was adopted.
    pub(super) term: u64,
    /// The nodes that have sent or received its messages.
    pub(super) nodes: FxHashSet<NodeId>,
    pub(super) leaders: BTreeMap<u64, TermLeader>,
    stood: BTreeMap<u64, Vec<Candidacy>>,
    votes: FxHashMap<(Voter, u64), Vote>,
    vote_order: VecDeque<(Voter, u64)>,
    /// The highest term of a vote that was forgotten.
    votes_forgotten: u64,
    /// The highest term in which each member requested votes.
    asked: FxHashMap<Member, u64>,
    /// Whether a request may be missing there. One that is seen later may still be older.
    has_gap: bool,
    pub(super) ballots: Ballots,
    /// The first member that sent from each node, in each of its lives.
    first: FxHashMap<(NodeId, u32), Member>,
    terms: FxHashMap<Voter, Vec<Adopted>>,
    /// How many terms were forgotten.
    pub(super) forgotten: u64,
    /// Elections from before the last call of `void`.
    past: Vec<Election>,
}

impl GroupState {
    pub(super) fn new(group: Group) -> Self {
        Self {
            group,
            term: 0,
            nodes: FxHashSet::default(),
            leaders: BTreeMap::new(),
            stood: BTreeMap::new(),
            votes: FxHashMap::default(),
            vote_order: VecDeque::new(),
            votes_forgotten: 0,
            asked: FxHashMap::default(),
            has_gap: false,
            ballots: Ballots::default(),
            first: FxHashMap::default(),
            terms: FxHashMap::default(),
            forgotten: 0,
            past: Vec::new(),
        }
    }

    /// The voter that sent a message; `None` if it cannot be determined.
    pub(super) fn voter(&mut self, seen: &Seen, place: Place) -> Option<Voter> {
        let life = place.life?;
        let named = seen.message.from.filter(|it| Some(*it) != seen.from.map(members::unnamed));
        let who = match (named, seen.from) {
            (Some(member), Some(node))
                if *self.first.entry((node, life)).or_insert(member) == member =>
            {
                Who::Node(node)
            }
            (Some(member), _) => Who::Member(member),
            (None, node) => Who::Node(node?),
        };
        Some(Voter { who, node: seen.from, life })
    }

    /// Whether a term's leader was elected while its messages were read.
    pub(super) fn saw_election(&self, term: u64) -> bool {
        self.stood.contains_key(&term) || self.leaders.range(..term).next().is_some()
    }

    /// Forgets all terms and votes, because every node was started without data and is no longer
    /// bound by them. The elections are kept.
    pub(super) fn void(&mut self) {
        let past = self.elections().take(ELECTIONS_MAX).collect();
        *self = Self { past, ..Self::new(self.group) };
    }

    /// Checks that terms never go back: a process with the data of an earlier one must not send a
    /// term below the highest that the earlier one had adopted. `exact` is false if the sender's
    /// own term may be higher than that of its message, which then proves no violation.
    pub(super) fn hold_terms(
        &mut self,
        voter: Voter,
        place: Place,
        term: u64,
        exact: bool,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let Some(own) = place.incarnation else { return };
        if self.terms.len() >= MEMBERS_MAX && !self.terms.contains_key(&voter) {
            return context.alarms.record(Invariant::TermsHold, Outcome::Unknown);
        }
        if own > 0
            && exact
            && let Some(outcome) = self.compare_term(voter, own, term, keep.seen, context)
        {
            context.alarms.record(Invariant::TermsHold, outcome);
        }
        let known = self.terms.entry(voter).or_default();
        match known.iter_mut().find(|adopted| adopted.incarnation == own) {
            Some(adopted) if adopted.highest().0 >= term => {}
            Some(adopted) => adopted.rise(term, Arc::new(keep.seen.without_entries())),
            None => {
                if known.len() == INCARNATIONS_MAX {
                    known.remove(0);
                }
                if let Some(former) = known.last_mut() {
                    former.terms.drain(..former.terms.len() - 1);
                }
                let terms = vec![(term, keep.arc())];
                known.push(Adopted { incarnation: own, terms, stored: None });
            }
        }
        if !may_precede_storage(keep.seen.message.kind)
            && let Some(adopted) = known.iter_mut().find(|adopted| adopted.incarnation == own)
            && adopted.stored_term() < term
        {
            adopted.stored = Some((term, Arc::new(keep.seen.without_entries())));
        }
    }

    /// Raises an alarm if an earlier process was in a later term than the process `own`, which is
    /// in `term` at most. Otherwise returns the outcome, if the term of an earlier one is known.
    pub(super) fn compare_term(
        &self,
        voter: Voter,
        own: u32,
        term: u64,
        now: &Seen,
        context: &mut Context<'_>,
    ) -> Option<Outcome> {
        let known = self.terms.get(&voter)?;
        // A border that was reported late may have moved an earlier message to a later process.
        let earlier = known.iter().filter(|adopted| adopted.incarnation < own);
        let is_unstored = earlier.clone().all(|adopted| adopted.stored_term() <= term);
        let hint = Variation::AsyncStorage.hint(is_unstored, context.quirks);
        let is_async = !context.quirks.guarantees.stores_term_first;
        let is_lower = earlier.clone().any(|adopted| adopted.highest().0 > term);
        let earlier =
            earlier.filter_map(|it| if is_async { it.stored.as_ref() } else { Some(it.highest()) });
        let earlier = earlier.filter(|(highest, seen)| {
            *highest <= term
                || context.lives.place(seen).incarnation.is_some_and(|other| other < own)
        });
        let (highest, before) = earlier.max_by_key(|(highest, _)| *highest)?;
        if *highest > term {
            let key = (voter.number(), u64::from(own));
            context.alarms.raise(Invariant::TermsHold, key, &[before, now], || {
                let is_pre_vote = now.message.kind == Kind::PreVoteRequest;
                let is_bound = is_pre_vote && !context.quirks.guarantees.pre_vote_has_next_term;
                let bound = if is_bound { " or lower" } else { "" };
                let rests_on_key = context.quirks.is_described && !is_bound && *highest - 1 == term;
                let assumption = if is_pre_vote && rests_on_key {
                    "; raftq assumes that a pre-vote has its sender's term plus one, because the \
                     description has `pre_vote_term: next`"
                } else {
                    ""
                };
                let said = format!(
                    "{} was in term {highest} at {AT}, and after its restart in term \
                     {term}{bound} at {AT}, although raftq did not wipe it{}{hint}{assumption}",
                    context.names.sender(now),
                    alarm_text::group(self.group),
                );
                Sentence::new(said, &[before.at, now.at])
            });
            return None;
        }
        Some(match (is_lower, is_async) {
            (false, _) => Outcome::Passed,
            (true, true) => Outcome::Excused,
            (true, false) => Outcome::Unknown,
        })
    }

    /// The first message that shows the sender's process in a term above `term`, if it was seen
    /// before `at`.
    pub(super) fn left_behind(
        &self,
        voter: Voter,
        place: Place,
        term: u64,
        at: Nanos,
    ) -> Option<&Arc<Seen>> {
        let known = self.terms.get(&voter)?;
        let adopted = known.iter().find(|one| Some(one.incarnation) == place.incarnation)?;
        let (_, seen) = adopted.terms.iter().find(|(later, _)| *later > term)?;
        (seen.at < at).then_some(seen)
    }

    /// The first message that shows a node in a term above `term`, if it was seen before `at`.
    pub(super) fn was_beyond(&self, node: NodeId, term: u64, at: Nanos) -> Option<&Arc<Seen>> {
        let known = self.terms.iter().filter(|(voter, _)| voter.node == Some(node));
        let adopted = known.flat_map(|(_, known)| known).flat_map(|adopted| &adopted.terms);
        let later = adopted.filter(|(later, seen)| *later > term && seen.at < at);
        later.map(|(_, seen)| seen).min_by_key(|seen| seen.at)
    }

    /// Notes a vote request, even if it is unknown whose data the candidate has.
    pub(super) fn ask(&mut self, candidate: Option<Member>, term: u64) {
        let Some(member) = candidate else { return };
        if self.asked.len() < MEMBERS_MAX || self.asked.contains_key(&member) {
            let highest = self.asked.entry(member).or_default();
            *highest = term.max(*highest);
        }
    }

    /// Notes that a member stands for election: it votes for itself, and its request contains the
    /// end of its log. Returns true if it is the first candidate of that term.
    pub(super) fn stand(
        &mut self,
        voter: Voter,
        term: u64,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let Some(member) = keep.seen.message.from else { return false };
        let all = self.stood.entry(term).or_default();
        let is_first = all.is_empty();
        if all.len() < CANDIDATES_MAX && all.iter().all(|stood| stood.member != member) {
            let last = keep.seen.message.previous;
            all.push(Candidacy { member, last, seen: keep.arc() });
        }
        trim(&mut self.stood, &mut self.forgotten);
        self.vote(voter, term, member, keep, context);
        is_first
    }

    /// Forgets the vote requests, because messages were missed that may include newer ones.
    pub(super) fn miss(&mut self) {
        self.asked.clear();
        self.has_gap = true;
    }

    /// Whether a granted vote may have the term that its sender had before.
    const fn may_have_old_votes(&self, context: &Context<'_>) -> bool {
        !context.quirks.guarantees.vote_has_new_term || self.ballots.has_old_terms
    }

    /// Notes that a member grants a vote.
    ///
    /// NATS 2.9 responds with the term that it had before it received the candidate's. There the
    /// vote counts only if the candidate was seen to request votes in that term, and in none above.
    pub(super) fn grant(
        &mut self,
        voter: Voter,
        term: u64,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let may_be_old = self.may_have_old_votes(context);
        match keep.seen.message.to {
            Some(candidate) if !may_be_old || self.asked.get(&candidate) == Some(&term) => {
                self.vote(voter, term, candidate, keep, context);
            }
            _ => context.alarms.record(Invariant::OneVote, Outcome::Unknown),
        }
    }

    fn vote(
        &mut self,
        voter: Voter,
        term: u64,
        candidate: Member,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let Some(vote) = self.votes.get(&(voter, term)) else {
            context.alarms.record(Invariant::OneVote, first_of(term, self.votes_forgotten));
            if self.vote_order.len() == VOTES_MAX
                && let Some(oldest) = self.vote_order.pop_front()
            {
                self.votes.remove(&oldest);
                self.votes_forgotten = self.votes_forgotten.max(oldest.1);
            }
            self.vote_order.push_back((voter, term));
            self.votes.insert((voter, term), Vote { candidate, seen: keep.arc() });
            return;
        };
        if vote.candidate == candidate {
            return;
        }
        let node = |it: &Seen| if it.message.kind == Kind::VoteRequest { it.from } else { it.to };
        if context.quirks.is_described
            && node(keep.seen).is_some()
            && node(keep.seen) == node(&vote.seen)
        {
            return context.alarms.doubt(Invariant::OneVote, Outcome::Suspect, TWO_NAMES);
        }
        let is_lost = self.may_be_lost(voter, &vote.seen, keep.seen, context.lives);
        let fits = is_lost || self.may_be_lost(voter, keep.seen, &vote.seen, context.lives);
        let guarantees = context.quirks.guarantees;
        if fits && !(guarantees.stores_term_first && guarantees.stores_own_vote_first) {
            if is_lost {
                self.votes.insert((voter, term), Vote { candidate, seen: keep.arc() });
            }
            return context.alarms.record(Invariant::OneVote, Outcome::Excused);
        }
        if self.has_gap && self.may_have_old_votes(context) {
            return context.alarms.doubt(Invariant::OneVote, Outcome::Suspect, MISSED_REQUEST);
        }
        let hint = Variation::AsyncStorage.hint(fits, context.quirks);
        let how = |seen: &Seen, candidate: Member| {
            if seen.message.kind == Kind::VoteRequest {
                format!("for itself at {AT}")
            } else {
                format!("for {} at {AT}", context.names.member(candidate))
            }
        };
        let (before, now) = (&vote.seen, keep.seen);
        context.alarms.raise(Invariant::OneVote, (voter.number(), term), &[before, now], || {
            let said = format!(
                "{} voted twice in term {term}: {}, and {}{}{hint}",
                context.names.sender(now),
                how(before, vote.candidate),
                how(now, candidate),
                alarm_text::group(self.group),
            );
            Sentence::new(said, &[before.at, now.at])
        });
    }

    /// Whether asynchronous storage may have lost a vote in a restart before another one.
    fn may_be_lost(&self, voter: Voter, vote: &Seen, other: &Seen, lives: &Incarnations) -> bool {
        let [then, now] = [vote, other].map(|seen| lives.place(seen).incarnation);
        let has_stored = |it: &Adopted| {
            Some(it.incarnation) == then && Some(it.stored_term()) >= vote.message.term
        };
        may_precede_storage(vote.message.kind)
            && then.zip(now).is_none_or(|(then, now)| then < now)
            && !self.terms.get(&voter).is_some_and(|known| known.iter().any(has_stored))
    }

    /// Notes that a member sends as leader. Returns true if it is the first to do so in that term.
    pub(super) fn lead(
        &mut self,
        member: Member,
        term: u64,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let Some(led) = self.leaders.get(&term) else {
            let oldest = self.leaders.keys().next().filter(|_| self.leaders.len() == TERMS_MAX);
            let outcome = first_of(term, oldest.copied().unwrap_or(0));
            context.alarms.record(Invariant::ElectionSafety, outcome);
            self.leaders.insert(term, TermLeader { member, seen: keep.arc() });
            trim(&mut self.leaders, &mut self.forgotten);
            return true;
        };
        if led.member == member {
            return false;
        }
        if context.quirks.is_described && context.lives.is_same_process(&led.seen, keep.seen) {
            context.alarms.doubt(Invariant::ElectionSafety, Outcome::Suspect, TWO_NAMES);
        } else {
            let (before, now) = (&led.seen, keep.seen);
            let has_snapshot = [before.message.kind, now.message.kind].contains(&Kind::Snapshot);
            let hint = Variation::FollowerSnapshots.hint(has_snapshot, context.quirks);
            context.alarms.raise(Invariant::ElectionSafety, (term, 0), &[before, now], || {
                let said = format!(
                    "{} and {} both led in term {term}: {} at {AT}, {} at {AT}{}{hint}",
                    context.names.member(led.member),
                    context.names.member(member),
                    alarm_text::kind(before.message.kind),
                    alarm_text::kind(now.message.kind),
                    alarm_text::group(self.group),
                );
                Sentence::new(said, &[before.at, now.at])
            });
        }
        false
    }

    /// Whether a member is the first that was seen as the leader of a term.
    #[inline]
    pub(super) fn is_leader(&self, member: Member, term: u64) -> bool {
        self.leaders.get(&term).is_some_and(|led| led.member == member)
    }

    /// The end of a leader's log when it requested votes in a term, and the request that contains
    /// it. Only of the same process: one that forgot its term may stand in it again.
    pub(super) fn elected_with(
        &self,
        term: u64,
        lives: &Incarnations,
    ) -> Option<(&TermLeader, Position, &Arc<Seen>)> {
        let led = self.leaders.get(&term)?;
        let stood = self.stood.get(&term)?.iter().find(|stood| stood.member == led.member)?;
        let is_same = lives.is_same_process(&led.seen, &stood.seen);
        Some((led, stood.last.filter(|_| is_same)?, &stood.seen))
    }

    /// The final state of the group.
    pub(super) fn seen(&self) -> GroupSeen {
        let leader = self.leaders.last_key_value().map(|(term, led)| (led.member, *term));
        GroupSeen { group: self.group, term: self.term, leader }
    }

    /// All elections, in the order of their terms.
    pub(super) fn elections(&self) -> impl Iterator<Item = Election> + '_ {
        let mut terms: Vec<u64> = self.stood.keys().chain(self.leaders.keys()).copied().collect();
        terms.sort_unstable();
        terms.dedup();
        let mut votes: FxHashMap<(u64, Member), FxHashSet<Voter>> = FxHashMap::default();
        for ((voter, term), vote) in &self.votes {
            if vote.seen.message.kind == Kind::VoteResponse {
                votes.entry((*term, vote.candidate)).or_default().insert(*voter);
            }
        }
        let now = terms.into_iter().map(move |term| {
            let stood = self.stood.get(&term).map_or(&[][..], Vec::as_slice);
            let led = self.leaders.get(&term);
            let leader = led.map(|led| led.member);
            let led_at = led.map(|led| led.seen.at);
            let candidate = stood.first().map(|stood| stood.member);
            let for_whom = leader.or(candidate).and_then(|member| votes.get(&(term, member)));
            Election {
                group: self.group,
                term,
                at: stood.first().map(|s| s.seen.at).or(led_at).unwrap_or(Nanos::ZERO),
                candidate,
                rivals: to_u32(stood.len().saturating_sub(1)),
                leader,
                led_at,
                votes: for_whom.map_or(0, |voters| to_u32(voters.len())),
            }
        });
        self.past.iter().cloned().chain(now)
    }
}

/// The outcome of the first vote or leader that is known in a term. Others may have been in the
/// terms up to `forgotten`.
const fn first_of(term: u64, forgotten: u64) -> Outcome {
    if term > forgotten { Outcome::Passed } else { Outcome::Unknown }
}

fn trim<T>(terms: &mut BTreeMap<u64, T>, forgotten: &mut u64) {
    if terms.len() > TERMS_MAX {
        terms.pop_first();
        *forgotten += 1;
    }
}
