//! The rules for candidates and voters.

use super::super::voters::{Nodes, rank};
use super::logs::{entry_text, promise_text, promises};
use super::{Act, Facts, Findings};
use crate::observe::Seen;

/// A leader has the votes of a majority.
pub(super) fn majority(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    let Act::Leads { term, voters } = act else { return };
    found.tests += 1;
    let (leader, own) = (facts.sent.from, Nodes::only(facts.sent.from));
    let candidate = facts.cluster.candidate(term, leader);
    let (granted, refused) = candidate.map_or((own, own), |it| (it.votes, it.refusals));
    if granted.count() >= voters.votes_needed(facts.quirks) {
        return;
    }
    let others = granted.iter().filter(|node| *node != leader).map(|node| facts.names.node(node));
    let others: Vec<_> = others.collect();
    let said = format!(
        "{} led in term {term} at {} with only its own vote{}{}, of at least {} voters",
        facts.sender(),
        facts.time(),
        if others.is_empty() { "" } else { " and that of " },
        others.join(" and "),
        voters.count(),
    );
    found.accuse((term, 0), candidate.map(|it| &it.request), said).is_unanswered =
        granted.and(refused).count() < voters.votes_needed(facts.quirks);
}

/// A vote goes only to a log that is as new as the voter's.
pub(super) fn up_to_date(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    let Act::Votes { term, request, last } = act else { return };
    for (promise, kept) in promises(facts).filter(|(promise, _)| promise.term < term) {
        found.tests += 1;
        if rank(last) < rank(kept) {
            let said = format!(
                "{}, and voted in term {term} at {} for {}, whose log ends at {}",
                promise_text(facts.names, promise, kept),
                facts.time(),
                facts.receiver(),
                entry_text(last),
            );
            found.accuse(facts.key(term), [&promise.seen, request], said);
        }
    }
}

/// A node stands in the term after its own, so never in one in which it has followed a leader.
pub(super) fn new_term(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    let (Act::Stands, sent) = (act, facts.sent) else { return };
    if facts.quirks.stands_in_present_term() {
        return;
    }
    let incarnation = |seen: &Seen| facts.lives.place(seen).incarnation;
    let Some((term, now)) = sent.term.zip(incarnation(&sent.seen)) else { return };
    let followed = promises(facts).map(|it| it.0).find(|it| {
        it.term == term
            && it.seen.message.kind.is_response()
            && incarnation(&it.seen).is_some_and(|then| then < now)
    });
    let Some(followed) = followed else { return };
    let said = format!(
        "{} followed the leader of term {term} at {}, and after its restart stood for election in \
         that term at {}",
        facts.sender(),
        facts.names.time(followed.seen.at),
        facts.time(),
    );
    found.accuse(facts.key(term), [&followed.seen], said);
}
