//! Evaluates decoded Raft messages: roles, terms, elections, a timeline, and whether Raft's
//! invariants hold. No I/O, no clock.
//!
//! ```text
//! events.rs     the events that the observer receives
//! incarnations.rs    which process sent a message, and whether it kept its data
//! replaced.rs restarts that raftq did not make, and what they leave undecided
//! losses.rs   groups in memory, and what a restart excuses there
//! members.rs  the members that a message does not name
//! doubts.rs   what the description of a protocol leaves in doubt, with index_plausibility.rs
//! last_indexes.rs whether its `last_index` is the end of a log
//! model/      the role, term, vote and log of each node, and the request of each response
//! group.rs    one group: leaders, votes, terms; ballots.rs: votes that have an old term
//! logs.rs     what leaders report about their logs; store.rs keeps it, with a limit
//! contents.rs the content of entries, which witnesses do not get
//! excerpts.rs two entries that differ, as text
//! variations.rs legal variations of Raft that a description can declare
//! deposed.rs  leaders that still send in their old term
//! conformance/  whether each message is justified by what its sender has received
//! alarm.rs    violations with their evidence; alarm_text.rs has their text
//! premises.rs the guarantees that an alarm rests on
//! account.rs  the outcomes of all tests of an invariant
//! results.rs  the results
//! leaders.rs  the current leader, for the verdict loop
//! file.rs     all events as text, to be judged again
//! ```
//!
//! A false alarm is the worst possible error here. So only `conformance/` concludes anything from
//! what was *not* seen. Elsewhere messages may be missing anywhere, and order is trusted only
//! within one direction of one connection, and between the processes of a node if `incarnations.rs`
//! is certain.

mod account;
mod alarm;
mod alarm_text;
mod ballots;
mod conformance;
mod contents;
mod deposed;
mod doubts;
mod events;
mod excerpts;
pub mod file;
mod group;
mod incarnations;
mod index_plausibility;
mod last_indexes;
mod leaders;
mod logs;
mod losses;
mod members;
mod model;
mod premises;
mod replaced;
mod results;
mod store;
#[cfg(test)]
mod tests;
mod variations;

pub use crate::wire::Coverage;
pub use alarm::{ALARMS_MAX, Alarm, Invariant};
pub use alarm_text::{Sentence, member_text};
pub use doubts::Doubts;
pub use events::{Event, Seen};
pub use excerpts::{Excerpts, Hide};
pub use leaders::{GROUPS_MAX, Leaders, Transition, Transitions};
pub use model::{ClusterState, NodeState, ReportedRole, Role, TermRange, adopted_term};
pub use results::{
    ELECTIONS_MAX, Election, GroupSeen, InvariantState, MOMENTS_MAX, Moment, Watched, What,
};

use crate::membership::Keeps;
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::recent::PAIRS_MAX;
use crate::wire::{Balance, Group, Kind, Quirks};
use account::Account;
use alarm::{Alarms, Context};
use alarm_text::Names;
use conformance::Conformance;
use group::GroupState;
use incarnations::Incarnations;
use logs::{Logs, Sender};
use losses::Losses;
use members::Members;
use raftq_common::ledger::{Ledger, Outcome};
use raftq_common::number::to_u32;
use replaced::Replaced;
use rustc_hash::{FxHashMap, FxHashSet};
use std::sync::Arc;
use store::Store;
use variations::Variation;

/// Limit of groups that are watched; messages of further groups are counted.
const WATCHED_MAX: usize = 1_024;

const DISJOINT: &str = "the `quorums` do not intersect: `elect` plus `commit`, and twice `elect`, \
                        must exceed the number of nodes";

/// Watches a cluster.
#[derive(Debug, Default)]
pub struct Observer {
    names: Names,
    lives: Incarnations,
    replaced: Replaced,
    alarms: Alarms,
    store: Store,
    index: FxHashMap<Group, u32>,
    groups: Vec<(GroupState, Logs)>,
    timeline: Vec<Moment>,
    messages: u64,
    missed: u64,
    beyond: u64,
    /// Messages that were not judged because of a limit.
    unjudged: u64,
    coverage: Option<Coverage>,
    balance: Option<Balance>,
    senders: FxHashSet<Option<NodeId>>,
    quirks: Quirks,
    members: Members,
    doubts: Doubts,
    excerpts: Vec<Excerpts>,
    conformance: Conformance,
    /// How often all nodes have lost their data.
    wipes: u64,
}

/// A message, and its one shared copy, which is made when it is first needed.
struct SharedMessage<'a> {
    seen: &'a Seen,
    arc: Option<Arc<Seen>>,
}

impl SharedMessage<'_> {
    fn arc(&mut self) -> Arc<Seen> {
        Arc::clone(self.arc.get_or_insert_with(|| Arc::new(self.seen.clone())))
    }
}

impl Observer {
    /// One that has seen nothing.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the names of the nodes, in the order of the table.
    #[must_use]
    pub fn named(mut self, nodes: Vec<String>) -> Self {
        self.names.nodes = nodes;
        self
    }

    /// Sets the quirks of the protocol, which determine what the terms in messages mean.
    #[must_use]
    pub fn with_quirks(mut self, quirks: Quirks) -> Self {
        self.quirks = quirks;
        self.alarms.quirks = quirks;
        self
    }

    /// Limits the memory for facts about logs.
    #[must_use]
    pub fn with_memory(mut self, bytes: usize) -> Self {
        self.store.bytes_max = Some(bytes);
        self
    }

    /// The outcomes of the tests of an invariant so far, without accusations.
    #[must_use]
    pub const fn outcomes(&self, invariant: Invariant) -> Ledger {
        self.alarms.accounts[invariant as usize].ledger
    }

    /// Sets when the rules' clock started, if events count from an earlier time; [`Nanos::MAX`]
    /// while it has not. Results show times on the rules' clock.
    pub fn set_rules_start(&mut self, at: Nanos) {
        self.names.rules_start = at;
    }

    /// Receives an event. Events must come in the order in which they were seen. Those of nodes may
    /// come late, but in order for each node.
    pub fn see(&mut self, event: &Event) {
        let alarms = self.alarms.list.len();
        self.replaced.see(event, &mut self.lives);
        if let Event::Started { node, at }
        | Event::Ended { node, at }
        | Event::Replaced { node, at }
        | Event::Wiped { node, at } = *event
        {
            self.members.end(node, !matches!(event, Event::Wiped { .. }));
            self.lose_memory(node, at);
        }
        let Self { names, lives, alarms: all, .. } = self;
        self.conformance
            .event(event, &mut Context { names, lives, alarms: all, quirks: self.quirks });
        self.doubts.sort_new(&mut self.alarms.list, alarms);
        match *event {
            Event::Delivered { .. }
            | Event::ReadAll { .. }
            | Event::Members { .. }
            | Event::Damaged { .. } => {}
            Event::Excerpts(ref both) => {
                self.excerpts.push(both.clone());
                self.excerpts.truncate(PAIRS_MAX);
            }
            Event::Fit(ref fit) => {
                self.doubts.see(fit);
                self.doubts.sort(&mut self.alarms.list, 0);
            }
            Event::Seen(ref seen) => {
                if self.is_delegated(seen) {
                    self.count(seen);
                } else {
                    let named = self.members.complete(seen, self.quirks);
                    self.message(named.as_ref().unwrap_or(seen));
                }
                self.justify(seen);
                self.replaced.excuse(&mut self.alarms, alarms, &self.lives);
                self.doubts.sort_new(&mut self.alarms.list, alarms);
                if self.quirks.is_described && self.doubts.read_indexes(&seen.message) {
                    self.doubts.sort(&mut self.alarms.list, 0);
                }
            }
            Event::Replaced { at, node } => self.moment(at, What::Ended(node)),
            Event::Started { at, node } => {
                self.lives.started(at, node);
                self.alarms.excuse_unstored_votes(at, &self.lives);
                self.moment(at, What::Started(node));
            }
            Event::Ended { at, node } => {
                self.lives.ended(at, node);
                self.moment(at, What::Ended(node));
            }
            Event::Wiped { at, node } => {
                if self.lives.wiped(at, node) {
                    self.forget();
                    self.conformance.begin_again(at);
                }
                self.moment(at, What::Wiped(node));
            }
            Event::Missed { at, messages } => {
                self.missed = self.missed.saturating_add(messages);
                for (state, logs) in &mut self.groups {
                    state.miss();
                    logs.deposed.begin_again(at);
                }
                self.moment(at, What::Missed(messages));
            }
            // It never shrinks, because new events are compared with old ones.
            Event::ClockError(error) => self.lives.error = self.lives.error.max(error),
            Event::Balance(ref balance) => self.balance = Some(balance.clone()),
            Event::Coverage(coverage) => self.coverage = Some(coverage),
        }
        for alarm in alarms..self.alarms.list.len() {
            self.moment(self.alarms.list[alarm].at, What::Alarm(alarm));
        }
    }

    /// How often all nodes have lost their data.
    #[must_use]
    pub const fn wipes(&self) -> u64 {
        self.wipes
    }

    /// All alarms so far, in the order in which they were raised. One is taken back if the
    /// description of the protocol turns out to be wrong for it.
    #[must_use]
    pub fn alarms(&self) -> &[Alarm] {
        &self.alarms.list
    }

    /// The messages that prove an alarm, one line each, and the entries that differ.
    #[must_use]
    pub fn evidence(&self, alarm: &Alarm) -> Vec<String> {
        let mut all = self.excerpts.iter().filter(|_| alarm.invariant == Invariant::LogMatching);
        let entries =
            all.find_map(|it| contents::excerpt_lines(it, alarm, &self.names)).unwrap_or_default();
        alarm.evidence.iter().map(|seen| self.names.evidence(seen)).chain(entries).collect()
    }

    /// What happened, in the order in which it was reported.
    #[must_use]
    pub fn timeline(&self) -> &[Moment] {
        &self.timeline
    }

    /// The results so far.
    #[must_use]
    pub fn finish(&self) -> Watched {
        let all = self.groups.iter().flat_map(|(state, _)| state.elections());
        let mut elections: Vec<Election> = all.collect();
        elections.sort_by_key(|election| (election.at, election.term));
        let surplus = elections.len().saturating_sub(ELECTIONS_MAX);
        elections.truncate(ELECTIONS_MAX);
        let forgotten: u64 = self.groups.iter().map(|(state, _)| state.forgotten).sum();
        let warnings = self.groups.iter().flat_map(|(_, logs)| logs.deposed.warnings(&self.names));
        let mut warnings: Vec<Alarm> = warnings.collect();
        warnings.extend(self.replaced.excused.iter().chain(&self.doubts.withheld).cloned());
        warnings.extend(self.alarms.unproven.clone());
        let doubtful = self.conformance.doubtful(self.quirks);
        warnings.extend(doubtful.iter().map(|(alarm, _)| alarm.clone()));
        warnings.sort_by_key(|warning| warning.at);
        let accounts = Invariant::ALL.map(|invariant| self.account(invariant, &doubtful));
        let invariants = Invariant::ALL
            .map(|invariant| (invariant, accounts[invariant as usize].state(invariant.unmet())));
        let mut doubts = self.doubts.causes();
        doubts.extend(self.members.namesakes().map(|both| {
            let both = both.map(|node| self.names.node(node)).join(" and ");
            let hint = Variation::FollowerSnapshots.hint(self.members.has_delegate, self.quirks);
            format!("{both} have sent as the same member: correct `from`, or leave it out{hint}")
        }));
        Watched {
            groups: self.groups.iter().map(|(state, _)| state.seen()).collect(),
            elections,
            beyond: self.beyond + self.unjudged + forgotten + surplus as u64,
            unjudged: self.unjudged,
            rules_start: self.names.rules_start,
            invariants: invariants.to_vec(),
            counts: accounts.iter().map(|account| account.ledger).collect(),
            warnings,
            doubts,
            members: self.names.members.clone(),
            messages: self.messages,
            missed: self.missed,
            coverage: self.coverage,
            balance: self.balance.clone(),
            senders: self.senders.clone(),
        }
    }

    /// All outcomes of an invariant, with those that are known only at the end.
    fn account(&self, invariant: Invariant, doubtful: &[(Alarm, &'static str)]) -> Account {
        if self.quirks.switched_off.has(invariant.word()) {
            return Account::not_made("switched off by `unchecked`");
        }
        let mut account = if self.quirks.unchecked.covers(invariant) {
            Account::not_made("the description leaves it out, or its fields")
        } else if let Some(why) = self.conformance.obstacle(invariant, self.quirks) {
            Account::not_made(why)
        } else {
            self.tested(invariant, doubtful)
        };
        if matches!(invariant, Invariant::MajorityElects | Invariant::MajorityCommits)
            && self.has_disjoint_quorums()
        {
            account.doubt(Outcome::Missing, DISJOINT);
        }
        account
    }

    fn tested(&self, invariant: Invariant, doubtful: &[(Alarm, &'static str)]) -> Account {
        let mut account = self.alarms.accounts[invariant as usize];
        account.ledger.record_many(Outcome::Violated, self.alarms.count(invariant));
        account.ledger.record_many(Outcome::Unknown, self.conformance.unconfirmed(invariant));
        let (outcome, why) = match invariant {
            Invariant::LeaderCompleteness => {
                (Outcome::Suspect, self.groups.iter().find_map(|(_, logs)| logs.deposed.why_open()))
            }
            Invariant::KeepsEntries
            | Invariant::VotesUpToDate
            | Invariant::AcceptsMatch
            | Invariant::MajorityCommits => (Outcome::Missing, self.conformance.unread_promises()),
            Invariant::ElectionSafety | Invariant::OneVote => (
                Outcome::Missing,
                self.members.namesakes().map(|_| "two nodes have the same `from`"),
            ),
            _ => (Outcome::Missing, None),
        };
        if let Some(why) = why {
            account.doubt(outcome, why);
        }
        if invariant == Invariant::MajorityCommits
            && let Some(why) = self.conformance.unexplained_commit()
        {
            account.doubt(Outcome::Suspect, why);
        }
        for (_, why) in doubtful.iter().rev().filter(|(alarm, _)| alarm.invariant == invariant) {
            account.doubt(Outcome::Suspect, why);
        }
        if matches!(invariant, Invariant::KeepsEntries | Invariant::VotesUpToDate)
            && self.quirks.is_described
            && self.conformance.misses_promises()
        {
            account.void_passes("responses name no entry: check their `id` or `match_index`");
        }
        self.replaced.add_to(&mut account, invariant);
        self.doubts.add_to(&mut account, invariant);
        account
    }

    /// Counts a message whose sender or term is unknown.
    fn skip(&mut self, seen @ Seen { message, .. }: &Seen) {
        let is_vote = message.kind == Kind::VoteResponse && message.granted != Some(false);
        if is_vote || message.kind == Kind::VoteRequest {
            self.alarms.record(Invariant::OneVote, Outcome::Unknown);
        } else if matches!(message.kind, Kind::Append | Kind::Heartbeat) {
            self.alarms.record(Invariant::ElectionSafety, Outcome::Unknown);
        }
        if message.kind != Kind::Append || message.entries == 0 {
            return;
        }
        // Who has sent an entry matters only if data was lost.
        let Self { names, lives, alarms, quirks, index, groups, store, .. } = self;
        let id = adopted_term(message).and_then(|_| index.get(&message.group));
        let Some(id) = id.filter(|_| !lives.any_wiped()) else {
            return alarms.record(Invariant::LogMatching, Outcome::Unknown);
        };
        let context = &mut Context { names, lives, alarms, quirks: *quirks };
        let (_, logs) = &mut groups[*id as usize];
        logs.receive_contents(store, &mut SharedMessage { seen, arc: None }, context);
    }

    /// Whether the declared quorums are too small for the nodes of a group.
    fn has_disjoint_quorums(&self) -> bool {
        let mut sizes = self.groups.iter().map(|(state, _)| to_u32(state.nodes.len()));
        self.quirks.quorums.is_some_and(|quorums| sizes.any(|size| !quorums.intersect(size)))
    }

    /// Whether a follower may be sending this snapshot for its leader, perhaps in its name.
    fn is_delegated(&self, Seen { message, from, .. }: &Seen) -> bool {
        let leader = || {
            let (state, _) = &self.groups[*self.index.get(&message.group)? as usize];
            state.leaders.get(&message.term?)?.seen.from
        };
        !self.quirks.guarantees.only_leaders_send_snapshots
            && message.kind == Kind::Snapshot
            && leader() != *from
    }

    fn count(&mut self, seen: &Seen) {
        self.doubts.read(&seen.message);
        self.messages += 1;
        self.senders.insert(seen.from);
        self.lives.receive(seen.from);
    }

    fn message(&mut self, seen: &Seen) {
        // etcd names the sender of appends only at the start of a connection.
        if seen.message.from.is_none()
            && seen.message.kind == Kind::Append
            && let Some(member) = seen.from.and_then(|node| self.names.only_member(node))
        {
            let mut named = seen.clone();
            named.message.from = Some(member);
            return self.message(&named);
        }
        self.count(seen);
        let message = &seen.message;
        let place = self.lives.place(seen);
        if place.life.is_none() && self.lives.is_beyond(seen) {
            self.unjudged += 1;
            return;
        }
        if message.kind == Kind::PreVoteRequest {
            self.pre_vote(seen);
        }
        let Some(term) = adopted_term(message) else { return self.skip(seen) };
        self.names.learn(message.from, seen.from);
        let Some(id) = self.group(message.group) else { return };
        let (state, logs) = &mut self.groups[id as usize];
        state.nodes.extend(seen.from.into_iter().chain(seen.to));
        if self.quirks.is_described {
            state.ballots.see(seen, term);
        }
        if message.kind == Kind::VoteRequest {
            state.ask(message.from, term);
        }
        let Some(voter) = state.voter(seen, place) else { return self.skip(seen) };
        let Self { names, lives, alarms, .. } = self;
        let context = &mut Context { names, lives, alarms, quirks: self.quirks };
        let mut keep = SharedMessage { seen, arc: None };
        let mut moments = [None; 2];
        if term > state.term {
            state.term = term;
            moments[0] = Some(What::TermChange { group: state.group, term });
        }
        let exact =
            self.quirks.guarantees.response_has_own_term || message.kind != Kind::AppendResponse;
        state.hold_terms(voter, place, term, exact, &mut keep, context);
        if matches!(message.kind, Kind::VoteRequest | Kind::Append) {
            logs.contents.add_replica(seen.from, context);
        }
        let before = logs.deposed.follow(term, &mut keep, context);
        match (message.kind, message.from) {
            (Kind::VoteRequest, Some(candidate)) => {
                let group = state.group;
                if state.stand(voter, term, &mut keep, context) {
                    moments[1] = Some(What::ElectionStarted { group, term, candidate });
                }
                logs.elected(state, term, context);
            }
            (Kind::VoteResponse, _) if message.granted == Some(true) => {
                state.grant(voter, term, &mut keep, context);
            }
            (kind, Some(leader)) if kind.is_leaders() => {
                let group = state.group;
                if state.lead(leader, term, &mut keep, context) {
                    moments[1] = Some(What::LeaderElected { group, term, leader });
                    self.doubts.has_election |= state.saw_election(term);
                    logs.elected(state, term, context);
                }
                let replicates = matches!(kind, Kind::Append | Kind::Snapshot);
                if replicates && state.is_leader(leader, term) {
                    let sender = Sender { member: leader, voter, place, term };
                    logs.receive(state, &mut self.store, sender, before, &mut keep, context);
                } else if message.entries > 0 && !context.alarms.losses.has_term(group, term) {
                    let why = "the entries of a second leader in a term were not compared";
                    context.alarms.doubt(Invariant::LogMatching, Outcome::Missing, why);
                }
            }
            _ => self.skip(seen),
        }
        for what in moments.into_iter().flatten() {
            self.moment(seen.at, what);
        }
    }

    fn justify(&mut self, seen: &Seen) {
        let Self { names, lives, alarms, quirks, index, groups, conformance, .. } = self;
        let group = index.get(&seen.message.group).map(|id| &groups[*id as usize].0);
        let has_old_votes = !quirks.guarantees.vote_has_new_term
            || group.is_some_and(|it| it.ballots.has_old_terms);
        conformance.see(
            seen,
            has_old_votes,
            &mut Context { names, lives, alarms, quirks: *quirks },
        );
    }

    fn group(&mut self, group: Group) -> Option<u32> {
        if let Some(&id) = self.index.get(&group) {
            return Some(id);
        }
        if self.groups.len() == WATCHED_MAX {
            self.unjudged += 1;
            return None;
        }
        let id = to_u32(self.groups.len());
        self.index.insert(group, id);
        self.groups.push((GroupState::new(group), Logs::new(id)));
        Some(id)
    }

    /// A pre-vote shows the highest term that its sender can be in. It is often all that a
    /// restarted node sends before it learns the present term.
    fn pre_vote(&mut self, seen: &Seen) -> Option<()> {
        let asked = seen.message.term.filter(|term| *term > 0)?;
        let term = asked - u64::from(self.quirks.guarantees.pre_vote_has_next_term);
        let place = self.lives.place(seen);
        let restarted = place.incarnation.filter(|it| *it > 0)?;
        let (state, _) = &mut self.groups[*self.index.get(&seen.message.group)? as usize];
        let voter = state.voter(seen, place)?;
        let Self { names, lives, alarms, .. } = self;
        let context = &mut Context { names, lives, alarms, quirks: self.quirks };
        state.compare_term(voter, restarted, term, seen, context);
        Some(())
    }

    /// Notes that a node has lost the groups that it had in memory.
    fn lose_memory(&mut self, node: NodeId, at: Nanos) {
        for (state, _) in &self.groups {
            if self.quirks.keeps(&state.group) == Keeps::Nothing && state.nodes.contains(&node) {
                self.alarms.losses.add(state.group, state.term, node, at);
            }
        }
    }

    /// Forgets all terms, votes and logs, because no node has kept its data.
    fn forget(&mut self) {
        self.wipes += 1;
        self.store.clear();
        self.alarms.losses = Losses::default();
        for (id, (state, logs)) in self.groups.iter_mut().enumerate() {
            state.void();
            *logs = Logs::new(to_u32(id));
        }
    }

    fn moment(&mut self, at: Nanos, what: What) {
        if self.timeline.len() < MOMENTS_MAX {
            self.timeline.push(Moment { at, what });
        } else {
            self.beyond += 1;
        }
    }
}
