//! The rule that a log keeps what its node has promised, and the ways in which a node shows it.

use super::super::bounds::{Leader, Promise};
use super::{Act, Facts, Findings};
use crate::observe::Seen;
use crate::observe::alarm_text::Names;
use crate::wire::{Kind, Message, Position, Quirks};

/// So often a follower may refuse what follows a snapshot that it has just accepted.
const SNAPSHOTS_MAX: u32 = 3;

/// The promises that bind the sender of a message, each with what is left of it.
pub(super) fn promises<'f>(facts: &Facts<'f>) -> impl Iterator<Item = (&'f Promise, Position)> {
    let Facts { cluster, sent, lives, .. } = *facts;
    let life = |seen: &Seen| lives.place(seen).life;
    let node = cluster.nodes.get(&sent.from).filter(|_| !facts.is_damaged());
    let stored = node.and_then(|node| node.stored.as_ref());
    let stored = stored.filter(|it| life(&it.seen).is_some_and(|it| Some(it) == life(&sent.seen)));
    let shown = node.and_then(|node| node.shown.as_ref());
    let shown = shown.filter(|it| lives.is_same_process(&it.seen, &sent.seen));
    let has_loss = lives.any_wiped() || !facts.damaged.is_empty();
    let with_rest = move |it| (it, cluster.kept(sent.from, it, has_loss));
    stored.into_iter().chain(shown).map(with_rest).filter(|it| it.1.index > 0)
}

/// What a node has promised, as the beginning of a sentence.
pub(super) fn promise_text(names: &Names, promise: &Promise, kept: Position) -> String {
    let (node, at) = (names.sender(&promise.seen), names.time(promise.seen.at));
    let verb = if promise.seen.message.kind.is_response() { "acknowledged" } else { "had" };
    format!("{node} {verb} index {} at {at}", entry_text(kept))
}

pub(super) fn entry_text(Position { index, term }: Position) -> String {
    if term == 0 { index.to_string() } else { format!("{index} (term {term})") }
}

/// What a node has acknowledged stays in its log.
pub(super) fn keeps_entries(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    match act {
        Act::Stands => {
            if let Some(last) = facts.sent.seen.message.previous {
                shows_last(facts, "stood for election", last, found);
            }
        }
        Act::Fetches(last) => shows_last(facts, "fetched", last, found),
        Act::ShowsEnd(last) => {
            let what = || format!("responded with a log that ends at {last}");
            compare(facts, |kept, _| last < kept.index, what, found);
        }
        Act::RefusesBehind { term, index } => refuses(facts, term, index, found),
        Act::RefusesAfterSnapshot { term, snapshot, times: SNAPSHOTS_MAX } => {
            let said = format!(
                "{} accepted a snapshot up to index {} {SNAPSHOTS_MAX} times, and each time \
                 refused the append behind it, last at {}",
                facts.sender(),
                snapshot.entry.index,
                facts.time(),
            );
            let requests = facts.requests.iter().map(|request| &request.seen);
            found.accuse(facts.key(term), [&snapshot.seen].into_iter().chain(requests), said);
        }
        _ => {}
    }
}

/// A node shows the last entry of its log.
fn shows_last(facts: &Facts<'_>, verb: &str, last: Position, found: &mut Findings) {
    // An entry of a later term shows a leader that may have removed others.
    let is_shorter = |kept: Position, promise: &Promise| {
        last.term < kept.term || (last.index < kept.index && last.term <= promise.term)
    };
    let what = || format!("{verb} with a log that ends at {}", entry_text(last));
    compare(facts, is_shorter, what, found);
    let elected = facts.cluster.leader(last.term).and_then(|leader| {
        Some((leader.elected_with?, facts.cluster.candidate(last.term, leader.node)?))
    });
    if let Some((start, leader)) = elected.filter(|it| it.0.term > 0 && last.index <= it.0.index) {
        let said = format!(
            "{} {} at {}, although the entries of that term begin after index {}",
            facts.sender(),
            what(),
            facts.time(),
            start.index,
        );
        found.accuse(facts.key(last.term), [&leader.request], said);
    }
}

/// A follower does not refuse an append behind an entry that it has acknowledged.
fn refuses(facts: &Facts<'_>, term: u64, index: u64, found: &mut Findings) {
    let Facts { cluster, sent, .. } = facts;
    let is_outdated = |leader: &Leader| {
        let progress = leader.followers.get(&sent.from).filter(|_| leader.node == sent.to);
        progress.is_some_and(|it| it.outdated.is_some())
    };
    // It may refuse an append from an earlier term of the same node.
    if term <= cluster.unwatched || cluster.leaders().any(|(_, leader)| is_outdated(leader)) {
        return;
    }
    let what = || format!("refused an append of the same leader behind index {index}");
    let is_lost = |kept: Position, promise: &Promise| {
        promise.term == term && promise.seen.message.kind.is_response() && index <= kept.index
    };
    compare(facts, is_lost, what, found);
}

/// Compares a message with the earlier promises of its sender. `what` has the message in words.
fn compare(
    facts: &Facts<'_>,
    is_lost: impl Fn(Position, &Promise) -> bool,
    what: impl Fn() -> String,
    found: &mut Findings,
) {
    for (promise, kept) in promises(facts).filter(|(promise, _)| is_before(promise, facts)) {
        found.tests += 1;
        if is_lost(kept, promise) {
            let is_same = facts.lives.is_same_process(&promise.seen, &facts.sent.seen);
            let restart = if is_same { "" } else { ", after a restart," };
            let (promised, at) = (promise_text(facts.names, promise, kept), facts.time());
            let said = format!("{promised}, and at {at}{restart} {}", what());
            found.accuse(facts.key(promise.term), [&promise.seen], said);
        }
    }
}

/// Whether a promise was made before a message was, and not only seen before it.
fn is_before(promise: &Promise, facts: &Facts<'_>) -> bool {
    let (then, now) = (&promise.seen, &facts.sent.seen);
    let [before, after] = [then, now].map(|seen| facts.lives.place(seen).incarnation);
    // A pre-vote asks about the term after its sender's.
    let term = facts.sent.term.or_else(|| now.message.term?.checked_sub(1));
    let answered = facts
        .cluster
        .nodes
        .get(&facts.sent.from)
        .filter(|_| now.message.kind == Kind::PreVoteRequest);
    let answered = answered.and_then(|it| it.pre_votes.get(&facts.sent.to)?.last());
    term.is_some_and(|term| term > promise.term)
        || answered.is_some_and(|since| then.at < *since)
        || before.zip(after).is_some_and(|(before, after)| before < after)
        || facts.requests.first().is_some_and(|request| then.at < request.seen.at)
        || (keeps_order(&now.message, facts.quirks) && (then.flow, then.way) == (now.flow, now.way))
}

/// Whether the order on its connection shows when a message was created. It does not for etcd's
/// posts and hashicorp/raft's requests: several threads create them, and then race for pooled
/// connections. KRaft sends from one thread. A described system may use any number.
fn keeps_order(message: &Message, quirks: Quirks) -> bool {
    let is_call =
        message.exchange.is_some() || (quirks.responds_in_order() && !message.kind.is_response());
    !quirks.is_described && (quirks.followers_pull || !is_call)
}
