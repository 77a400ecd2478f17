//! The rules for candidates and voters.

use super::super::voters::{Nodes, rank};
use super::logs::{Binding, entry_text, promise_text, promises};
use super::{Act, Charge, Facts, Judgement};
use crate::observe::Seen;
use crate::observe::alarm_text::{AT, Sentence};

/// A leader has the votes of a majority.
pub(super) fn majority(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::Leads { term, voters } = act else { return Judgement::NotApplicable };
    let (leader, own) = (facts.sent.from, Nodes::only(facts.sent.from));
    let candidate = facts.cluster.candidate(term, leader);
    let (granted, refused) = candidate.map_or((own, own), |it| (it.votes, it.refusals));
    if granted.count() >= voters.votes_needed(facts.quirks) {
        // Until a commit shows the voters, a node that was not asked yet may be one.
        let mut all = voters;
        if facts.cluster.voters.known == Nodes::default() {
            facts.cluster.nodes.keys().for_each(|node| all.add(*node));
        }
        return Judgement::passed_if(granted.count() >= all.votes_needed(facts.quirks));
    }
    let others = granted.iter().filter(|node| *node != leader).map(|node| facts.names.node(node));
    let others: Vec<_> = others.collect();
    let said = format!(
        "{} led in term {term} at {AT} with only its own vote{}{}, of at least {} voters",
        facts.sender(),
        if others.is_empty() { "" } else { " and that of " },
        others.join(" and "),
        voters.count(),
    );
    let said = Sentence::new(said, &[facts.now()]);
    let is_unanswered = granted.and(refused).count() < voters.votes_needed(facts.quirks);
    Judgement::Accused(Charge {
        is_unanswered,
        ..Charge::new((term, 0), candidate.map(|it| &it.request), said)
    })
}

/// A vote goes only to a log that is as new as the voter's.
pub(super) fn up_to_date(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::Votes { term, request, last } = act else { return Judgement::NotApplicable };
    let may_be_newer = facts.cluster.may_be_newer(facts.sent.from, last, term);
    let earlier = promises(facts, facts.sent.from).filter(|bound| bound.promise.term < term);
    Judgement::worst(earlier.map(|Binding { promise, kept, doubt }| {
        if rank(last) < rank(kept) {
            let said = format!(
                "{}, and voted in term {term} at {AT} for {}, whose log ends at {}",
                promise_text(facts.names, promise, kept),
                facts.receiver(),
                entry_text(last),
            );
            let said = Sentence::new(said, &[promise.seen.at, facts.now()]);
            Judgement::Accused(Charge {
                doubt,
                ..Charge::new(facts.key(term), [&promise.seen, request], said)
            })
        } else {
            Judgement::passed_if(!may_be_newer)
        }
    }))
}

/// A node stands in the term after its own, so never in one in which it has followed a leader.
pub(super) fn new_term(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let (Act::Stands, sent) = (act, facts.sent) else { return Judgement::NotApplicable };
    if !facts.quirks.guarantees.stands_in_new_term {
        return Judgement::NotApplicable;
    }
    let incarnation = |seen: &Seen| facts.lives.place(seen).incarnation;
    let Some((term, now)) = sent.term.zip(incarnation(&sent.seen)) else {
        return Judgement::NotApplicable;
    };
    let certain = promises(facts, sent.from).filter(|bound| bound.doubt.is_none());
    let followed = certain.map(|bound| bound.promise).find(|it| {
        it.term == term
            && it.seen.message.kind.is_response()
            && incarnation(&it.seen).is_some_and(|then| then < now)
    });
    let Some(followed) = followed else { return Judgement::NotApplicable };
    let said = format!(
        "{} followed the leader of term {term} at {AT}, and after its restart stood for election \
         in that term at {AT}",
        facts.sender(),
    );
    let said = Sentence::new(said, &[followed.seen.at, facts.now()]);
    Judgement::Accused(Charge::new(facts.key(term), [&followed.seen], said))
}
