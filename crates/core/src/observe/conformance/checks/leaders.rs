//! The rules for leaders: what they may commit, how they change the members, and that they react to
//! refusals.

use super::super::bounds::{Leader, Progress};
use super::{Act, Charge, Facts, Judgement};
use crate::observe::Seen;
use crate::observe::alarm_text::{AT, Sentence};
use crate::observe::variations::Variation;
use std::sync::Arc;

/// So often a leader may respond to a refusal with the same append. Fewer may have been waiting in
/// its queues since before the first refusal.
const REPEATS_MAX: u32 = 300;

pub(super) fn acknowledgements(leader: &Leader) -> impl Iterator<Item = &Arc<Seen>> {
    leader.followers.values().filter_map(|it| Some(&it.acknowledged.as_ref()?.1))
}

/// The beginning of a template, with the time of the message.
pub(super) fn commit_text(facts: &Facts<'_>, term: u64, commit: u64) -> String {
    format!("{}, leader of term {term}, declared index {commit} committed at {AT}", facts.sender())
}

/// A majority has acknowledged what a leader commits.
pub(super) fn majority(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::Commits { term, voters, commit, reached, .. } = act else {
        return Judgement::NotApplicable;
    };
    let Some(leader) = facts.cluster.leader(term) else { return Judgement::Unknown };
    if reached >= commit {
        return Judgement::passed_if(leader.shown_by(commit) >= voters.copies_needed(facts.quirks));
    }
    let others = voters.iter().filter(|node| *node != leader.node).map(|node| {
        match leader.followers.get(&node).map_or(0, Progress::copy) {
            0 => format!("{} nothing", facts.names.node(node)),
            index => format!("{} up to {index}", facts.names.node(node)),
        }
    });
    let said = format!(
        "{}, although no {} had acknowledged it in that term; of those that were asked for votes, \
         {}",
        commit_text(facts, term, commit),
        if facts.quirks.quorums.is_some() { "quorum" } else { "majority" },
        others.collect::<Vec<_>>().join(", "),
    );
    let said = Sentence::new(said, &[facts.now()]);
    // Fewer copies are safe only if each election needs one of them.
    let is_safe = leader.copied_by(voters.count().saturating_sub(leader.votes.count())) >= commit;
    let hint = Variation::Quorums.hint(is_safe, facts.quirks);
    Judgement::Accused(Charge { hint, ..Charge::new((term, 0), acknowledgements(leader), said) })
}

/// That majority has an entry of the leader's own term.
pub(super) fn own_term(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::Commits { term, voters, commit, start, reached } = act else {
        return Judgement::NotApplicable;
    };
    let Some(leader) = facts.cluster.leader(term) else { return Judgement::NotApplicable };
    // No later leader can be without an entry that all nodes have.
    if (commit..=start).contains(&reached) && leader.copied_by(voters.count() - 1) < commit {
        let said = format!(
            "{}, before a majority had an entry of that term: copies of an earlier term's entry \
             must not be counted",
            commit_text(facts, term, commit),
        );
        let said = Sentence::new(said, &[facts.now()]);
        Judgement::Accused(Charge::new((term, 0), acknowledgements(leader), said))
    } else {
        Judgement::NotApplicable
    }
}

/// A leader changes the members only when its last change is committed.
pub(super) fn one_change(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::ChangesMembers { entry, before: (last, seen), commit } = act else {
        return Judgement::NotApplicable;
    };
    if commit < *last {
        let said = format!(
            "{}, leader of term {}, changed the members at index {} at {AT}, while its change at \
             index {last} was not committed",
            facts.sender(),
            entry.term,
            entry.index,
        );
        let said = Sentence::new(said, &[facts.now()]);
        Judgement::Accused(Charge::new((entry.term, 0), [seen], said))
    } else {
        Judgement::Passed
    }
}

/// After a refusal a leader goes back in its log, and after one in a later term it steps down.
pub(super) fn reacts(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::Retries { term, refusal, first, times } = act else { return Judgement::NotApplicable };
    let Some(previous) = first.message.previous.filter(|_| times == REPEATS_MAX) else {
        return Judgement::passed_if(times == 1);
    };
    let (leader, follower) = (facts.sender(), facts.receiver());
    let what = match refusal.message.term.filter(|later| *later > term) {
        Some(later) => format!("appends, although {follower} refused each in term {later}"),
        None => format!("appends behind index {}, which {follower} refused", previous.index),
    };
    let said = format!("{leader}, leader of term {term}, sent from {AT} to {AT} {times} {what}");
    let said = Sentence::new(said, &[first.at, facts.now()]);
    Judgement::Accused(Charge::new((term, facts.sent.to.0.into()), [first, refusal], said))
}
