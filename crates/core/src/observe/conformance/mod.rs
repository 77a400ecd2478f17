//! Checks each message against figure 2 of the Raft paper, given what its sender has received and
//! promised.
//!
//! ```text
//! bounds.rs       what each node has promised, and what it may know
//! voters.rs       who is known to have a vote; directory_ids.rs: with which data directory
//! history.rs      the configurations in a log; configuration.rs: one; roster.rs: their members
//! elections.rs, leaders.rs, followers.rs, quorums.rs   how a message changes all those
//! repairs.rs      how a leader repairs the log of a restarted follower
//! unsent_changes.rs   commits that only a later change of members can explain
//! checks/         the rules, in one list
//! accusations.rs  they wait here until no message can be missing before them
//! ```
//!
//! These rules conclude from what was *not* sent. So the model begins again wherever a message may
//! be missing or out of order, and judges only what began after that.
//!
//! Where the model cannot know what happened, it assumes whatever excuses the node. A message that
//! a rule holds or drops counts as delivered once later data of its connection passes, or a held
//! packet of its link is released. An acknowledgement without an index counts for the shortest
//! possible request when the follower is checked, and for the longest when the leader is checked.
//! Each later leader that has reached a node may have removed entries from that node's log.

mod accusations;
mod bounds;
mod checks;
mod configuration;
mod directory_ids;
mod elections;
mod followers;
mod history;
mod leaders;
mod quorums;
mod repair_state;
mod repairs;
mod roster;
mod unsent_changes;
mod voters;

use super::alarm::Context;
use super::model::{OpenRequests, Request, end_of};
use super::{Alarm, Event, Invariant, Seen, WATCHED_MAX, adopted_term};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Group, Kind, Quirks, Way};
use accusations::Accusations;
use bounds::{Cluster, Credit, NODES_MAX};
use raftq_common::ledger::Outcome;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::VecDeque;
use std::sync::Arc;
use unsent_changes::UnsentChanges;

/// Limit of the messages that wait for their delivery. The oldest then counts as delivered.
const WITHHELD_MAX: usize = 4_096;

/// How long after a gap the terms that are seen may have begun before its end.
const SETTLING: Nanos = Nanos::from_secs(1);

const STALE: &str = "the indexes of `append_answer` name only committed entries; check their path";
const UNPAIRED: &str = "after an append without a response, later responses may belong to any \
                        append: add `id` or `match_index` to the description";

/// A message between two known nodes.
#[derive(Clone, Debug)]
struct Sent {
    /// Without its entries.
    seen: Arc<Seen>,
    from: NodeId,
    to: NodeId,
    /// Its sender and its receiver in the roster, if configurations are read.
    members: [roster::Members; 2],
    /// The term that its sender has adopted.
    term: Option<u64>,
}

/// What the checks of one message need besides the cluster.
struct Judge<'j, 'c> {
    sent: &'j Sent,
    /// A response answers one of these.
    requests: &'j [Request],
    context: &'j mut Context<'c>,
    accusations: &'j mut Accusations,
    unsent_changes: &'j mut UnsentChanges,
    /// Whether a granted vote may have the term that the voter had before.
    has_old_votes: bool,
    /// Whether the members are taken to change only where the messages show it.
    knows_members: bool,
    /// Nodes whose data a fault has changed.
    damaged: &'j FxHashSet<NodeId>,
    /// For each invariant, the worst outcome of the message.
    outcomes: [Option<Outcome>; Invariant::ALL.len()],
}

impl Judge<'_, '_> {
    /// The sender's commit needs a change after this index, unless raftq itself may have made one.
    fn expect_change(&mut self, end: u64) {
        if self.knows_members && self.damaged.is_empty() {
            self.unsent_changes.expect(self.sent, end);
        }
    }
}

/// The model of all groups.
#[derive(Debug, Default)]
pub(super) struct Conformance {
    clusters: FxHashMap<Group, Cluster>,
    requests: OpenRequests,
    accusations: Accusations,
    unsent_changes: UnsentChanges,
    /// Messages that raftq has held or dropped, with what they will do for their receiver.
    withheld: VecDeque<(Sent, Credit)>,
    /// The end of the last gap, and the time of the first message since then.
    began: Nanos,
    first: Option<Nanos>,
    /// For each group, a term that may have begun before the end of that gap.
    begun: FxHashMap<Group, u64>,
    /// Whether reading began before the nodes did, and has had no gap.
    is_from_start: bool,
    has_message: bool,
    /// Whether raftq is known to be changing the members, or known not to.
    is_changing: Option<bool>,
    damaged: FxHashSet<NodeId>,
    is_on_several_hosts: bool,
}

impl Conformance {
    /// Receives an event that is no message.
    pub(super) fn event(&mut self, event: &Event, context: &mut Context<'_>) {
        match *event {
            Event::Delivered { flow, way, .. } => self.deliver(flow, way),
            Event::ReadAll { since, at } => {
                if since > Nanos::ZERO && since >= self.began {
                    self.after_gap(at, 0);
                }
                self.accusations.confirm(at, context);
            }
            Event::Coverage(coverage) => {
                let is_whole = coverage.lost + coverage.unread + coverage.misread == 0;
                self.accusations.finish(is_whole, context);
            }
            Event::Missed { at, .. } => {
                self.has_message = true;
                self.after_gap(at, 1);
            }
            // A node that raftq did not restart may have any data.
            Event::Replaced { at, .. } => self.after_gap(at, 0),
            Event::Members { are_changing, .. } => {
                self.is_from_start |= !self.has_message;
                self.is_changing = Some(are_changing);
                if are_changing {
                    self.clusters.values_mut().for_each(Cluster::forget_voters);
                }
            }
            Event::Damaged { node, .. } => drop(self.damaged.insert(node)),
            Event::ClockError(_) => self.is_on_several_hosts = true,
            _ => {}
        }
    }

    /// Begins again. Late requests of the terms so far, and of so many `unseen` ones, do not count
    /// as the start of an election.
    fn after_gap(&mut self, at: Nanos, unseen: u64) {
        let mut begun = std::mem::take(&mut self.begun);
        for (group, cluster) in &self.clusters {
            let seen = cluster.nodes.values().filter_map(|node| node.state.term).max();
            if begun.len() < WATCHED_MAX || begun.contains_key(group) {
                let known = begun.entry(*group).or_default();
                *known = seen.map_or(0, |term| term.saturating_add(unseen)).max(*known);
            }
        }
        self.begin_again(at);
        self.begun = begun;
    }

    /// Forgets all messages so far, and the accusations that are not confirmed.
    pub(super) fn begin_again(&mut self, at: Nanos) {
        self.clusters.clear();
        self.begun.clear();
        self.requests.begin_again(at);
        self.accusations.withdraw();
        self.unsent_changes.forget();
        self.withheld.clear();
        self.is_from_start &= !self.has_message;
        (self.began, self.first) = (at, None);
    }

    /// Why an invariant cannot be checked on these messages.
    pub(super) fn obstacle(&self, invariant: Invariant, quirks: Quirks) -> Option<&'static str> {
        let mut all = checks::ALL.iter().filter(|_| invariant.needs_all_messages());
        let check = all.find(|check| check.invariant == invariant)?;
        match () {
            () if self.is_on_several_hosts => Some("the order between hosts is unknown"),
            () if quirks.has_program => Some("a decoder program keeps no order"),
            () if !check.fits(quirks) && quirks.guarantees.catch_up_is_visible => {
                Some("`response_has_own_term` is not guaranteed")
            }
            () if !check.fits(quirks) => Some("`catch_up_is_visible` is not guaranteed"),
            () if quirks.followers_pull && invariant == Invariant::LeaderReacts => {
                Some("followers fetch, and refuse no append")
            }
            () => self.accusations.obstacle(check),
        }
    }

    /// Why what followers have acknowledged was checked only in part.
    pub(super) fn unread_promises(&self) -> Option<&'static str> {
        let stale = self.accusations.has_stale_indexes().then_some(STALE);
        self.requests.is_out_of_step().then_some(UNPAIRED).or(stale)
    }

    /// Why a commit may have had no majority.
    pub(super) fn unexplained_commit(&self) -> Option<&'static str> {
        self.unsent_changes.doubt()
    }

    /// Whether most responses do not show what they acknowledge.
    pub(super) fn misses_promises(&self) -> bool {
        self.accusations.unsure > 0 && !self.accusations.has_indexes()
    }

    /// The violations that may have another explanation, each with that.
    pub(super) fn doubtful(&self, quirks: Quirks) -> Vec<(Alarm, &'static str)> {
        self.accusations.doubtful(quirks).collect()
    }

    /// The number of accusations before which a message may be missing.
    pub(super) fn unconfirmed(&self, invariant: Invariant) -> u64 {
        self.accusations.unconfirmed(invariant)
    }

    /// Receives a message.
    pub(super) fn see(&mut self, seen: &Seen, has_old_votes: bool, context: &mut Context<'_>) {
        let (message, quirks) = (&seen.message, context.quirks);
        if self.is_on_several_hosts || quirks.has_program {
            return;
        }
        let is_node = |node: &NodeId| usize::from(node.0) < NODES_MAX;
        let ends = seen.from.filter(is_node).zip(seen.to.filter(is_node));
        if message.kind == Kind::Other {
            if let Some((from, to)) = ends.filter(|_| !quirks.guarantees.other_has_no_entries) {
                self.clusters.values_mut().for_each(|it| it.sent_unknown(from, to));
            }
            return;
        }
        let is_of_election = matches!(message.kind, Kind::VoteRequest | Kind::VoteResponse);
        if !checks::can_read_responses(quirks) && !is_of_election && !message.kind.is_leaders() {
            return;
        }
        self.has_message = true;
        let Some((from, to)) = ends.filter(|_| message.group != Group::UNKNOWN) else {
            return self.after_gap(seen.at, 0);
        };
        // The observer counts the messages of further groups as a gap.
        if self.clusters.len() == WATCHED_MAX && !self.clusters.contains_key(&message.group) {
            return;
        }
        let first = *self.first.get_or_insert(seen.at);
        let cluster = self.clusters.entry(message.group).or_default();
        let term = adopted_term(message);
        let is_settling = seen.at.saturating_sub(first) < SETTLING;
        if let Some(term) = term.filter(|_| !self.is_from_start)
            && (is_settling || cluster.unwatched == 0)
        {
            // Pre-votes have no term, so the first one may show long after the gap.
            let begins_now = !is_settling && message.kind == Kind::VoteRequest;
            let begun = self.begun.get(&message.group).copied().unwrap_or(0);
            cluster.unwatched = cluster.unwatched.max(begun).max(term - u64::from(begins_now));
        }
        let named = [(message.from, from), (message.to, to)];
        let members = named.map(|it| cluster.roster.locate(quirks.configurations.and(it.0), it.1));
        let sent = Sent { seen: Arc::new(seen.without_entries()), from, to, members, term };
        self.accusations.note(message, quirks);
        self.accusations.has_unknown_members =
            self.is_changing.is_none() && !quirks.shows_member_changes;
        // Older records do not show raftq's own changes either.
        let may_stay = quirks.is_described && self.accusations.has_marks();
        let is_of_follower = matches!(
            message.kind,
            Kind::AppendResponse | Kind::HeartbeatResponse | Kind::SnapshotResponse
        );
        let requests = is_of_follower.then(|| self.requests.answer(seen, quirks));
        let judge = &mut Judge {
            sent: &sent,
            requests: requests.as_deref().unwrap_or_default(),
            context,
            accusations: &mut self.accusations,
            unsent_changes: &mut self.unsent_changes,
            has_old_votes,
            knows_members: self
                .is_changing
                .map_or(quirks.shows_member_changes || may_stay, |it| !it),
            damaged: &self.damaged,
            outcomes: [None; Invariant::ALL.len()],
        };
        directory_ids::note(cluster, &sent);
        let credit = match message.kind {
            Kind::VoteRequest | Kind::PreVoteRequest => elections::request(cluster, &sent, judge),
            Kind::VoteResponse => elections::response(cluster, &sent, judge),
            kind if kind.is_leaders() => {
                judge.unsent_changes.read(&sent);
                let end = end_of(seen, quirks);
                self.requests.ask(Request { seen: Arc::clone(&sent.seen), end, id: 0 }, quirks);
                leaders::request(cluster, &sent, (end, &seen.entries), judge)
            }
            Kind::PreVoteResponse => elections::pre_vote_response(cluster, &sent),
            Kind::AppendResponse | Kind::SnapshotResponse if quirks.followers_pull => {
                followers::fetch(cluster, &sent, judge).unwrap_or(Credit::None)
            }
            _ => followers::response(cluster, &sent, judge),
        };
        judge.record();
        let has_no_vote = matches!(credit, Credit::Vote(_) | Credit::Copy { .. })
            && directory_ids::is_other(cluster, &sent, context.lives);
        let credit = if has_no_vote { Credit::None } else { credit };
        cluster.adopt(&sent);
        if seen.is_withheld {
            self.withhold(sent, credit);
        } else {
            cluster.deliver(&sent, credit);
        }
    }

    fn withhold(&mut self, sent: Sent, credit: Credit) {
        self.withheld.push_back((sent, credit));
        if self.withheld.len() > WITHHELD_MAX
            && let Some((oldest, credit)) = self.withheld.pop_front()
            && let Some(cluster) = self.clusters.get_mut(&oldest.seen.message.group)
        {
            cluster.deliver(&oldest, credit);
        }
    }

    fn deliver(&mut self, flow: u64, way: Way) {
        self.withheld.retain(|(sent, credit)| {
            let is_delivered = (sent.seen.flow, sent.seen.way) == (flow, way);
            if is_delivered && let Some(it) = self.clusters.get_mut(&sent.seen.message.group) {
                it.deliver(sent, *credit);
            }
            !is_delivered
        });
    }
}
