//! The rules for what a follower may accept.

use super::super::bounds::Cluster;
use super::logs::entry_text;
use super::{Act, Facts, Findings};
use crate::observe::Seen;
use crate::observe::variations::{Variation, may_precede_storage};
use crate::packet::NodeId;
use crate::wire::Position;
use std::sync::Arc;

/// A follower accepts nothing from a leader whose term it has left.
pub(super) fn present_leader(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    let Facts { cluster, sent, .. } = facts;
    let term = match act {
        Act::Accepts { term } => Some(term),
        Act::Fetches(last) => late_source(cluster, sent.from, last),
        _ => return,
    };
    found.tests += 1;
    let Some((term, leader)) = term.and_then(|it| Some((it, cluster.leader(it)?))) else { return };
    let progress = leader.followers.get(&sent.from);
    let Some([left, request]) = progress.and_then(|it| it.outdated.as_ref()) else { return };
    let is_certain = match facts.requests.first() {
        Some(first) => left.at < first.seen.at,
        // In a term that was not watched, the receiver may lead, too.
        None => sent.term > Some(term.max(cluster.unwatched)) && sent.seen.message.index.is_some(),
    };
    let [then, now] = [left, &sent.seen].map(|seen| facts.lives.place(seen).life);
    let may_be_lost =
        may_precede_storage(left.message.kind) && !facts.lives.is_same_process(left, &sent.seen);
    if may_be_lost && facts.quirks.has_async_storage {
        return;
    }
    if is_certain && then.is_some() && then == now && !facts.is_damaged() {
        let said = format!(
            "{} was in term {} at {}, and accepted at {} what {} sent as the leader of term {term}",
            facts.sender(),
            left.message.term.unwrap_or_default(),
            facts.names.time(left.at),
            facts.time(),
            facts.names.node(leader.node),
        );
        found.accuse(facts.key(term), [left, request], said).hint =
            Variation::AsyncStorage.hint(may_be_lost, facts.quirks);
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
pub(super) fn matching(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    match act {
        Act::AcceptsBehind { term, base } => has_base(facts, term, base, found),
        Act::AcceptsFetch { term, last } => has_last(facts, term, last, found),
        _ => {}
    }
}

/// Where followers fetch, the leader compares the logs.
fn has_last(facts: &Facts<'_>, term: u64, last: Position, found: &mut Findings) {
    let own = facts.cluster.entry(term, last.index);
    found.tests += u32::from(own.term > 0);
    if own.term > 0 && own != last {
        let said = format!(
            "{}, leader of term {term}, accepted at {} a fetch of {} behind index {}, although its \
             own entry there is of term {}",
            facts.sender(),
            facts.time(),
            facts.receiver(),
            entry_text(last),
            own.term,
        );
        let election = facts.cluster.candidate(term, facts.sent.from);
        found.accuse(facts.key(term), election.map(|it| &it.request), said);
    }
}

/// A follower that accepts anything has the entry before all that its leader has sent it. It can
/// have that only from an earlier leader.
fn has_base(
    facts: &Facts<'_>,
    term: u64,
    (base, request): &(Position, Arc<Seen>),
    found: &mut Findings,
) {
    let Facts { cluster, sent, .. } = facts;
    let has_own_log = facts.lives.place(&sent.seen).life == Some(0)
        && !facts.is_damaged()
        && !facts.quirks.has_other_connections;
    let is_watched = base.term > cluster.unwatched && cluster.leader(base.term).is_some();
    if base.index == 0 || !is_watched || !has_own_log {
        return;
    }
    found.tests += 1;
    if !may_have(cluster, sent.from, *base, term) {
        let said = format!(
            "{} accepted at {} what {} sent behind index {}, although no leader had sent it that \
             entry",
            facts.sender(),
            facts.time(),
            facts.receiver(),
            entry_text(*base),
        );
        let has_snapshot = cluster
            .leaders()
            .any(|(led, _)| led >= base.term && cluster.delegate(led, sent.from).is_some());
        found.accuse(facts.key(term), [request], said).hint =
            Variation::FollowerSnapshots.hint(has_snapshot, facts.quirks);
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
