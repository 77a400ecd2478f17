//! What vote requests, votes and the first message of a leader mean for the model.

use super::bounds::{Candidate, Cluster, Credit, Leader, Promise};
use super::checks::Act;
use super::voters::{Nodes, rank};
use super::{Judge, Sent, quorums};
use crate::time::Nanos;
use crate::wire::Invariant;
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// A request for a vote or a pre-vote shows the end of its sender's log.
pub(super) fn request(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Credit {
    let last = sent.seen.message.previous;
    judge.check(cluster, Act::Stands);
    let Some(term) = sent.term else { return Credit::None };
    let are_known = judge.knows_members && cluster.voters.are_settled_for(last);
    let (own, state) = (Nodes::only(sent.from), cluster.term(term));
    let is_first = !state.candidates.contains_key(&sent.from);
    let candidate = state.candidates.entry(sent.from).or_insert_with(|| Candidate {
        request: Arc::clone(&sent.seen),
        asked: are_known.then_some(own),
        members: 0,
        votes: own,
        refusals: Nodes::default(),
    });
    // A node that has lost its data may stand in a term again. A vote may answer either request.
    if last.map(rank) > candidate.request.message.previous.map(rank) {
        (candidate.request, candidate.members) = (Arc::clone(&sent.seen), 0);
    }
    if last == candidate.request.message.previous {
        candidate.members |= sent.members[0] | sent.members[1];
    }
    candidate.asked.iter_mut().for_each(|asked| asked.add(sent.to));
    // It may have won before its last request is seen.
    if let Some(leader) = state.leader.as_mut().filter(|leader| leader.node == sent.from) {
        leader.voters.iter_mut().for_each(|voters| voters.add(sent.to));
        if let Some((history, last)) = leader.history.as_mut().zip(leader.elected_with) {
            history.ask(candidate.members, last.index);
        }
    }
    let shown = &mut cluster.nodes.entry(sent.from).or_default().shown;
    if is_first && shown.as_ref().is_none_or(|shown| shown.term < term) {
        *shown = last.map(|entry| Promise { entry, term, seen: Arc::clone(&sent.seen) });
    }
    Credit::None
}

/// A response to a pre-vote promises nothing, but shows that requests get through.
pub(super) fn pre_vote_response(cluster: &mut Cluster, sent: &Sent) -> Credit {
    let times = cluster.nodes.entry(sent.to).or_default().pre_votes.entry(sent.from).or_default();
    if !sent.seen.is_withheld && sent.seen.at >= times[0] + Nanos::from_secs(1) {
        times.rotate_right(1);
        times[0] = sent.seen.at;
    }
    Credit::None
}

/// A vote counts for its candidate when it is delivered.
pub(super) fn response(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Credit {
    if sent.seen.message.granted == Some(false) {
        let terms = cluster.terms.range_mut(..=sent.term.unwrap_or(u64::MAX)).rev();
        let mut candidacies = terms.filter_map(|(_, term)| term.candidates.get_mut(&sent.to));
        candidacies.next().into_iter().for_each(|candidate| candidate.refusals.add(sent.from));
        return Credit::None;
    }
    let Some(term) = sent.term.filter(|_| !judge.has_old_votes) else {
        judge.require(Invariant::VotesUpToDate);
        return Credit::Vote(None);
    };
    if let Some(Candidate { request, .. }) = cluster.candidate(term, sent.to)
        && let (Some(last), Some(true)) = (request.message.previous, sent.seen.message.granted)
    {
        judge.check(cluster, Act::Votes { term, request, last });
    }
    judge.require(Invariant::VotesUpToDate);
    Credit::Vote(Some(term))
}

/// The first message of a term's leader.
pub(super) fn lead(cluster: &mut Cluster, sent: &Sent, term: u64, judge: &mut Judge<'_, '_>) {
    let candidate = cluster.candidate(term, sent.from);
    // An entry that was never sent may have removed a member.
    let has_unsent = judge.context.quirks.shows_member_changes
        && candidate.is_some_and(|it| cluster.may_have_unsent(it.request.message.previous));
    let known = if has_unsent { Nodes::default() } else { cluster.voters.known };
    // A node that has been silent since a gap may have won before it.
    let was_behind = cluster.nodes.get(&sent.from).and_then(|it| it.state.term).map(|it| it < term);
    let is_watched = term > cluster.unwatched
        && (candidate.is_some() || cluster.unwatched == 0 || was_behind == Some(true));
    let own = Nodes::only(sent.from);
    let voters = match candidate {
        Some(candidate) => candidate.asked.map(|asked| asked.and(known)),
        None => (known != Nodes::default()).then(|| known.and(own)),
    };
    let voters = voters.filter(|_| is_watched);
    judge.accusations.has_votes |=
        candidate.is_some_and(|it| it.refusals.count() == 0 && it.votes != own);
    if let Some(voters) = voters {
        judge.check(cluster, Act::Leads { term, voters });
    }
    // A node that has forgotten its term may have stood in it before, with another log.
    let request = candidate.map(|it| &it.request);
    let request = request.filter(|it| judge.context.lives.is_same_process(it, &sent.seen));
    let elected_with = request.and_then(|request| request.message.previous);
    let granted = candidate.map_or(own, |it| it.votes);
    if !is_watched {
        // Its first appends may be missing, too.
        cluster.unwatched = cluster.unwatched.max(term);
    }
    cluster.term(term).leader = Some(Leader {
        node: sent.from,
        elected_with,
        votes: granted,
        own_from: None,
        end: 0,
        commit: 0,
        skipped: 0..0,
        voters,
        history: None,
        half_since: None,
        change: None,
        followers: FxHashMap::default(),
    });
    if is_watched {
        quorums::lead(cluster, term, judge);
    }
    judge.require(Invariant::MajorityElects);
}
