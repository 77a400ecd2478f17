//! The rules for what a follower may accept.

use super::super::bounds::Cluster;
use super::logs::entry_text;
use super::{Act, Charge, Facts, Judgement};
use crate::observe::Seen;
use crate::observe::alarm_text::{AT, Sentence};
use crate::observe::variations::{Variation, may_precede_storage};
use crate::packet::NodeId;
use crate::wire::Position;
use std::sync::Arc;

const LATE: &str = "violated, unless the node had those entries before; see the warning";

/// A follower accepts nothing from a leader whose term it has left.
pub(super) fn present_leader(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    match act {
        Act::Accepts { term, matched } => accepts(facts, term, matched),
        Act::Fetches(last) => match late_source(facts.cluster, facts.sent.from, last) {
            Some(term) => accepts(facts, term, Some(last.index)),
            None => Judgement::passed_if(facts.sent.term == Some(last.term)),
        },
        _ => Judgement::NotApplicable,
    }
}

/// A node has accepted a request of a term's leader.
fn accepts(facts: &Facts<'_>, term: u64, matched: Option<u64>) -> Judgement {
    let Facts { cluster, sent, .. } = facts;
    let Some(leader) = cluster.leader(term) else { return Judgement::Unknown };
    let Some(progress) = leader.followers.get(&sent.from) else { return Judgement::Unknown };
    let Some([left, request]) = &progress.outdated else {
        // It may respond to an earlier term of its receiver.
        let is_paired = facts.requests.len() == 1;
        let has_led_before =
            || cluster.leaders().any(|(led, old)| led < term && old.node == sent.to);
        let has_new_entry = matched.is_some_and(|index| cluster.entry(term, index).term == term);
        let is_of_term = leader.node == sent.to && (has_new_entry || !has_led_before());
        return Judgement::passed_if(
            sent.term.is_some_and(|own| is_of_term && own == term || is_paired && own <= term),
        );
    };
    // No request that came in time had this entry.
    let is_late = term > cluster.unwatched
        && sent.term >= Some(term)
        && !progress.has_unlisted
        && matched.is_some_and(|index| {
            index > progress.timely_end && cluster.entry(term, index).term == term
        });
    let guarantees = facts.quirks.guarantees;
    let is_certain = match facts.requests.first() {
        Some(first) => left.at < first.seen.at,
        // In a term that was not watched, the receiver may lead, too.
        None => {
            sent.term > Some(term.max(cluster.unwatched))
                && sent.seen.message.index.is_some()
                && (guarantees.index_is_match || guarantees.index_is_last)
        }
    };
    // What rests on `timely_end` needs the node to have stayed out of the term since then.
    let first_left =
        progress.first_left.as_ref().filter(|_| !is_certain || facts.quirks.followers_pull);
    let left = first_left.unwrap_or(left);
    let [then, now] = [left, &sent.seen].map(|seen| facts.lives.place(seen).life);
    let may_be_lost =
        may_precede_storage(left.message.kind) && !facts.lives.is_same_process(left, &sent.seen);
    if (may_be_lost && !guarantees.stores_term_first) || facts.is_damaged() {
        return Judgement::Excused;
    }
    if (is_certain || is_late) && then.is_some() && then == now {
        let said = format!(
            "{} was in term {} at {AT}, and accepted at {AT} what {} sent as the leader of term \
             {term}",
            facts.sender(),
            left.message.term.unwrap_or_default(),
            facts.names.node(leader.node),
        );
        let said = Sentence::new(said, &[left.at, facts.now()]);
        let hint = Variation::AsyncStorage.hint(may_be_lost, facts.quirks);
        let doubt = (!is_certain).then_some(LATE);
        Judgement::Accused(Charge {
            hint,
            doubt,
            ..Charge::new(facts.key(term), [left, request], said)
        })
    } else {
        Judgement::Unknown
    }
}

/// The term of a leader that has sent a node an entry, if each one did so only after the node had
/// left its term.
fn late_source(cluster: &Cluster, node: NodeId, entry: Position) -> Option<u64> {
    cluster.leader(entry.term).filter(|it| it.node != node && entry.term > cluster.unwatched)?;
    let mut source = None;
    for (term, leader) in cluster.leaders().rev().take_while(|it| it.0 >= entry.term) {
        match leader.followers.get(&node) {
            Some(it) if it.timely_end >= entry.index => return None,
            Some(it) if it.end >= entry.index => source = Some(term),
            _ => {}
        }
    }
    source
}

/// Entries are appended only to a log that matches the leader's.
pub(super) fn matching(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    match act {
        Act::AcceptsBehind { term, base } => has_base(facts, term, base),
        Act::AcceptsFetch { term, last } => has_last(facts, term, last),
        _ => Judgement::NotApplicable,
    }
}

/// Where followers fetch, the leader compares the logs.
fn has_last(facts: &Facts<'_>, term: u64, last: Position) -> Judgement {
    let own = facts.cluster.entry(term, last.index);
    if own.term > 0 && own != last {
        let said = format!(
            "{}, leader of term {term}, accepted at {AT} a fetch of {} behind index {}, although \
             its own entry there is of term {}",
            facts.sender(),
            facts.receiver(),
            entry_text(last),
            own.term,
        );
        let said = Sentence::new(said, &[facts.now()]);
        let election = facts.cluster.candidate(term, facts.sent.from);
        Judgement::Accused(Charge::new(facts.key(term), election.map(|it| &it.request), said))
    } else {
        Judgement::passed_if(own.term > 0)
    }
}

/// A follower that accepts anything has the entry before all that its leader has sent it. It can
/// have that only from an earlier leader.
fn has_base(facts: &Facts<'_>, term: u64, (base, request): &(Position, Arc<Seen>)) -> Judgement {
    let Facts { cluster, sent, .. } = facts;
    let has_own_log = facts.lives.place(&sent.seen).life == Some(0)
        && !facts.is_damaged()
        && !facts.quirks.has_other_connections;
    let is_watched = base.term > cluster.unwatched && cluster.leader(base.term).is_some();
    if base.index == 0 {
        Judgement::NotApplicable
    } else if !is_watched || !has_own_log {
        Judgement::Unknown
    } else if may_have(cluster, sent.from, *base, term) {
        Judgement::Passed
    } else {
        let said = format!(
            "{} accepted at {AT} what {} sent behind index {}, although no leader had sent it \
             that entry",
            facts.sender(),
            facts.receiver(),
            entry_text(*base),
        );
        let said = Sentence::new(said, &[facts.now()]);
        let has_snapshot = cluster
            .leaders()
            .any(|(led, _)| led >= base.term && cluster.delegate(led, sent.from).is_some());
        let hint = Variation::FollowerSnapshots.hint(has_snapshot, facts.quirks);
        Judgement::Accused(Charge { hint, ..Charge::new(facts.key(term), [request], said) })
    }
}

/// Whether a node may have got an entry before a term.
fn may_have(cluster: &Cluster, node: NodeId, entry: Position, before: u64) -> bool {
    let mut since = cluster.leaders().filter(|(term, _)| (entry.term..before).contains(term));
    since.any(|(term, leader)| {
        let was_sent = leader.followers.get(&node).is_some_and(|it| {
            let is_behind = it.base.as_ref().is_some_and(|(base, _)| base.index < entry.index);
            it.has_unlisted || (is_behind && entry.index <= it.end)
        });
        was_sent || (leader.node == node && term == entry.term)
    })
}
