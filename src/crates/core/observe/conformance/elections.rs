//! The rules for candidates and voters.

use super::bounds::{Candidate, Cluster, Credit, Leader, Promise};
use super::followers::{self, log_text};
use super::voters::{Nodes, rank};
use super::{Judge, Sent};
use crate::observe::{Invariant, Seen};
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// A request for a vote or a pre-vote shows the end of its sender's log.
pub(super) fn request(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Credit {
    let last = sent.seen.message.previous;
    if let Some(last) = last {
        followers::check_last_entry(cluster, sent, last, judge);
    }
    check_new_term(cluster, sent, judge);
    let Some(term) = sent.term else { return Credit::None };
    let are_known = judge.knows_members && cluster.voters.are_settled_for(last);
    let (own, state) = (Nodes::only(sent.from), cluster.term(term));
    let is_first = !state.candidates.contains_key(&sent.from);
    let candidate = state.candidates.entry(sent.from).or_insert_with(|| Candidate {
        request: Arc::clone(&sent.seen),
        asked: are_known.then_some(own),
        votes: own,
        refusals: Nodes::default(),
    });
    // A node that has lost its data may stand in a term again. A vote may answer either request.
    if last.map(rank) > candidate.request.message.previous.map(rank) {
        candidate.request = Arc::clone(&sent.seen);
    }
    candidate.asked.iter_mut().for_each(|asked| asked.add(sent.to));
    // It may have won before its last request is seen.
    let leader = state.leader.as_mut().filter(|leader| leader.node == sent.from);
    leader.and_then(|it| it.voters.as_mut()).into_iter().for_each(|voters| voters.add(sent.to));
    let shown = &mut cluster.nodes.entry(sent.from).or_default().shown;
    if is_first && shown.as_ref().is_none_or(|shown| shown.term < term) {
        *shown = last.map(|entry| Promise { entry, term, seen: Arc::clone(&sent.seen) });
    }
    Credit::None
}

/// A node stands in the term after its own, so never in one in which it has followed a leader.
fn check_new_term(cluster: &Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) {
    // An unknown system may ask for pre-votes with its present term.
    let asked = sent.term.or(sent.seen.message.term.filter(|_| !judge.context.quirks.is_described));
    let incarnation = |seen: &Seen| judge.context.lives.place(seen).incarnation;
    let Some((term, now)) = asked.zip(incarnation(&sent.seen)) else { return };
    let followed = followers::promises(cluster, sent, judge).map(|it| it.0).find(|it| {
        it.term == term
            && it.seen.message.kind.is_response()
            && incarnation(&it.seen).is_some_and(|then| then < now)
    });
    let Some(Promise { seen, .. }) = followed else { return };
    judge.accuse(Invariant::TermsHold, (sent.from.0.into(), term), &[&seen, &sent.seen], |names| {
        format!(
            "{} followed the leader of term {term} at {}, and after its restart stood for election \
             in that term at {}",
            names.node(sent.from),
            names.time(seen.at),
            names.time(sent.seen.at),
        )
    });
}

/// A vote goes only to a log that is as new as the voter's.
pub(super) fn response(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Credit {
    if sent.seen.message.granted == Some(false) {
        let terms = cluster.terms.range_mut(..=sent.term.unwrap_or(u64::MAX)).rev();
        let mut candidacies = terms.filter_map(|(_, term)| term.candidates.get_mut(&sent.to));
        candidacies.next().into_iter().for_each(|candidate| candidate.refusals.add(sent.from));
        return Credit::None;
    }
    let Some(term) = sent.term.filter(|_| !judge.has_old_votes) else {
        return Credit::Vote(None);
    };
    let candidate = cluster.terms.get(&term).and_then(|it| it.candidates.get(&sent.to));
    let request = candidate.map(|it| &it.request).filter(|_| sent.seen.message.granted.is_some());
    let Some((request, last)) = request.and_then(|it| Some((it, it.message.previous?))) else {
        return Credit::Vote(Some(term));
    };
    for (promise, kept) in followers::promises(cluster, sent, judge) {
        if promise.term >= term {
            continue;
        }
        judge.test(Invariant::VotesUpToDate);
        if rank(last) < rank(kept) {
            let (key, evidence) =
                ((sent.from.0.into(), term), [&promise.seen, request, &sent.seen]);
            judge.accuse(Invariant::VotesUpToDate, key, &evidence, |names| {
                format!(
                    "{}, and voted in term {term} at {} for {}, whose log ends at {}",
                    followers::promise_text(names, &promise, kept),
                    names.time(sent.seen.at),
                    names.node(sent.to),
                    log_text(last),
                )
            });
        }
    }
    Credit::Vote(Some(term))
}

/// The first message of a term's leader: a majority has voted for it.
pub(super) fn lead(cluster: &mut Cluster, sent: &Sent, term: u64, judge: &mut Judge<'_, '_>) {
    let candidate = cluster.terms.get(&term).and_then(|it| it.candidates.get(&sent.from));
    // An entry that was never sent may have removed a member.
    let has_unsent = judge.context.quirks.shows_member_changes
        && candidate.is_some_and(|it| cluster.may_have_unsent(it.request.message.previous));
    let known = if has_unsent { Nodes::default() } else { cluster.voters.known };
    let is_watched = term > cluster.unwatched;
    let (own, state) = (Nodes::only(sent.from), cluster.term(term));
    let candidate = state.candidates.get(&sent.from);
    let voters = match candidate {
        Some(candidate) => candidate.asked.map(|asked| asked.and(known)),
        None => (known != Nodes::default()).then(|| known.and(own)),
    };
    let voters = voters.filter(|_| is_watched);
    judge.accusations.has_votes |=
        candidate.is_some_and(|it| it.refusals.count() == 0 && it.votes != own);
    if let Some(voters) = voters {
        judge.test(Invariant::MajorityElects);
        let granted = candidate.map_or(own, |it| it.votes);
        if granted.count() < voters.majority() {
            let request = candidate.map(|it| &it.request);
            let evidence: Vec<_> = request.into_iter().chain([&sent.seen]).collect();
            judge.accuse(Invariant::MajorityElects, (term, 0), &evidence, |names| {
                let others = granted.iter().filter(|node| *node != sent.from);
                let others: Vec<_> = others.map(|node| names.node(node)).collect();
                let and = if others.is_empty() { "" } else { " and that of " };
                format!(
                    "{} led in term {term} at {} with only its own vote{and}{}, of at least {} \
                     voters",
                    names.node(sent.from),
                    names.time(sent.seen.at),
                    others.join(" and "),
                    voters.count(),
                )
            });
            if candidate.map_or(own, |it| it.votes.and(it.refusals)).count() < voters.majority() {
                judge.note_unanswered((term, 0));
            }
        }
    }
    // A node that has forgotten its term may have stood in it before, with another log.
    let request = candidate.map(|it| &it.request);
    let request = request.filter(|it| judge.context.lives.is_same_process(it, &sent.seen));
    state.leader = Some(Leader {
        node: sent.from,
        elected_with: request.and_then(|request| request.message.previous),
        own_from: None,
        end: 0,
        commit: 0,
        voters,
        half_since: None,
        change: None,
        followers: FxHashMap::default(),
    });
}
