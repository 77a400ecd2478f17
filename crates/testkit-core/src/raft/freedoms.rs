//! A random protocol. Its nodes use each freedom that its guarantees leave them.

use super::parts::{Bug, Dice, Look, MEMBERS, Packet, Role};
use super::world::World;
use raftq_core::membership::{Quorums, TakesEffect};
use raftq_core::wire::{Guarantees, Kind, Message, Quirks};
use std::collections::HashSet;

/// Guarantees that do not contradict each other. Most protocols have most of them.
fn draw(dice: &mut Dice, followers_pull: bool) -> Guarantees {
    let chance = [50, 85, 85, 95][dice.below(4) as usize];
    let drawn = Guarantees::of(|_| dice.percent(chance));
    let (has_calls, is_last) = (!followers_pull && dice.percent(50), dice.percent(40));
    Guarantees {
        responds_on_connection: has_calls,
        responds_in_order: has_calls && dice.percent(50),
        index_is_match: drawn.index_is_match && !is_last,
        index_is_last: is_last && dice.percent(60),
        refusal_has_last_index: is_last && dice.percent(60),
        refusal_names_previous: !is_last && dice.percent(60),
        calls_keep_order: dice.percent(50),
        ..drawn
    }
}

/// What nodes do if it is not ruled out. A new guarantee does not compile until it is here.
fn freedoms(guarantees: Guarantees) -> impl Iterator<Item = Look> {
    let Guarantees {
        stores_term_first,
        stores_own_vote_first,
        stands_in_new_term,
        pre_vote_has_next_term,
        vote_has_new_term,
        response_has_own_term,
        response_has_new_term,
        catch_up_is_visible,
        other_has_no_entries,
        only_leaders_send_snapshots,
        all_get_content,
        configurations_differ,
        responds_on_connection,
        responds_in_order,
        index_is_match,
        index_is_last,
        refusal_has_last_index,
        refusal_names_previous,
        compares_empty_appends,
        heartbeats_acknowledge_nothing,
        requests_keep_order,
        responses_keep_order,
        calls_keep_order,
        // All entries are listed with their indexes here, and no deposed leader sends.
        log_begins_at_1: _,
        index_limits_commit: _,
    } = guarantees;
    [
        (!stores_term_first, Look::LateTerm),
        (!stores_own_vote_first, Look::LateOwnVote),
        (!stands_in_new_term, Look::ResumedCandidacy),
        (!pre_vote_has_next_term, Look::PresentPreVote),
        (!vote_has_new_term, Look::OldVoteTerm),
        (!response_has_own_term, Look::EntryTerm),
        (!response_has_new_term, Look::OldResponseTerm),
        (!catch_up_is_visible || !other_has_no_entries, Look::HiddenSnapshots),
        (!only_leaders_send_snapshots, Look::FollowerSnapshots),
        (!all_get_content, Look::Witness),
        (!configurations_differ, Look::RepeatedVoters),
        (responds_on_connection, Look::Calls),
        (!responds_in_order, Look::Unanswered),
        (!index_is_match && !index_is_last, Look::AnyIndex),
        (!refusal_has_last_index && !refusal_names_previous, Look::RefusalHint),
        (!compares_empty_appends, Look::UncomparedEmpty),
        (!heartbeats_acknowledge_nothing, Look::AlikeResponses),
        (!requests_keep_order, Look::OvertakingRequests),
        (!responses_keep_order && !responds_in_order, Look::OvertakingResponses),
        (!calls_keep_order && !responds_on_connection, Look::Pooled),
    ]
    .into_iter()
    .filter_map(|(is_used, look)| is_used.then_some(look))
}

impl World {
    /// A cluster with a random protocol, of which the observer gets all messages in order.
    pub fn generated(seed: u64, bug: Option<Bug>) -> (Self, Quirks) {
        let mut dice = Dice(!seed);
        let followers_pull = dice.percent(20);
        let is_described = !followers_pull && dice.percent(40);
        let effects = [None, None, Some(TakesEffect::Appended), Some(TakesEffect::Applied)];
        let effect = effects[dice.below(4) as usize].filter(|_| !is_described);
        let guarantees = draw(&mut dice, followers_pull);
        let mut world = Self::new(seed, bug, effect);
        (world.omitted, world.jitter) = (0, 0);
        world.looks.retain(|look| matches!(look, Look::BareBeats | Look::Nameless));
        world.looks.extend(freedoms(guarantees));
        world.looks.extend(is_described.then_some(Look::Described));
        world.looks.extend(followers_pull.then_some(Look::Fetching));
        let quorums = Quorums { elect: world.nodes.len() as u32 - 1, commit: 2 };
        let quirks = Quirks {
            guarantees,
            is_described,
            followers_pull,
            members_are_nodes: is_described,
            shows_member_changes: !is_described,
            configurations: effect,
            quorums: (!world.changes_members && dice.percent(30)).then_some(quorums),
            ..Quirks::NONE
        };
        let has_earlier_end = guarantees.index_is_last && dice.percent(50);
        world.looks.extend(has_earlier_end.then_some(Look::EarlierEnd));
        world.quirks = Some(quirks);
        (world, quirks)
    }

    pub(super) fn is_witness(&self, node: usize) -> bool {
        self.looks(Look::Witness) && node == 2
    }

    /// What a restarted node does about the last term in which it stood.
    pub(super) fn recover(&mut self, node: usize) {
        let [loses_term, loses_vote, resumes] =
            [Look::LateTerm, Look::LateOwnVote, Look::ResumedCandidacy]
                .map(|look| self.looks(look));
        let me = &mut self.nodes[node];
        if me.stored.0 < me.term && loses_term {
            (me.term, me.vote) = me.stored;
        } else if me.stored.0 < me.term && loses_vote {
            me.vote = None;
        }
        let has_led = self.truth.leaders.get(&me.term).is_some_and(|all| all.contains(&node));
        if resumes && me.vote == Some(node) && !has_led && me.has_voter(node) {
            (me.role, me.votes) = (Role::Candidate, HashSet::from([node]));
            self.now += 1;
            self.ask(node, Kind::VoteRequest);
        }
    }

    /// A follower sends what is committed to another one.
    pub(super) fn delegate_snapshot(&mut self, node: usize) {
        let (me, to) = (&self.nodes[node], (node + 1) % self.nodes.len());
        let leaders = self.truth.leaders.get(&me.term);
        let are_followers = leaders.is_some_and(|all| !all.contains(&node) && !all.contains(&to));
        let state = me.log.get(..me.commit as usize).filter(|_| me.at(me.commit).term == me.term);
        if let Some(state) =
            state.filter(|_| me.up && are_followers && !self.looks(Look::HiddenSnapshots))
        {
            let (term, previous) = (Some(me.term), Some(me.at(me.commit)));
            let message = Message { term, previous, ..Message::new(Kind::Snapshot) };
            self.put(node, to, Packet { state: state.to_vec(), ..Packet::of(message, message) });
        }
    }

    /// A leader that has only repeated its voters so far does so again, without waiting.
    pub(super) fn repeat_voters(&mut self, node: usize) {
        let me = &self.nodes[node];
        let (_, hash) = me.configuration(u64::MAX);
        let is_settled = me.at(me.commit).term == me.term
            && me.configuration(me.commit).1 | MEMBERS == hash | MEMBERS;
        if me.up
            && me.role == Role::Leader
            && is_settled
            && self.effect == Some(TakesEffect::Appended)
        {
            self.write(node, hash | MEMBERS);
        }
    }

    /// How the response of a node to a leader looks. Before the request, it had the term `before`
    /// and a log up to `last_before`.
    pub(super) fn shown_response(
        &mut self,
        node: usize,
        request: &Message,
        response: Message,
        before: u64,
        last_before: u64,
    ) -> Option<Message> {
        let (guarantees, last) = (self.quirks?.guarantees, self.nodes[node].last());
        let mut shown = response;
        shown.index = match response.granted == Some(true) {
            true if self.looks(Look::AnyIndex) => self.dice.percent(50).then_some(last.index + 1),
            true if guarantees.index_is_match => response.index,
            true if self.looks(Look::EarlierEnd) => Some(last_before),
            false if self.looks(Look::RefusalHint) => Some(last.index / 2),
            false if guarantees.refusal_names_previous => request.previous.map(|at| at.index),
            _ => Some(last.index),
        };
        let is_empty = request.kind == Kind::Append && request.entries == 0;
        if self.looks(Look::UncomparedEmpty)
            && is_empty
            && request.term == response.term
            && response.granted == Some(false)
        {
            (shown.granted, shown.index) = (Some(true), None);
        }
        if self.looks(Look::OldResponseTerm) {
            shown.term = Some(before);
        }
        if self.looks(Look::HiddenSnapshots) && request.kind == Kind::Snapshot {
            shown = Message::new(Kind::Other);
        } else if self.looks(Look::EntryTerm) && shown.kind == Kind::AppendResponse {
            shown.term = Some(last.term);
        } else if self.looks(Look::AlikeResponses) && self.dice.percent(30) {
            shown.kind = Kind::HeartbeatResponse;
        }
        Some(shown)
    }
}
