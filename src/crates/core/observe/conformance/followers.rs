//! The rules for followers: what they may accept, and what their logs have to keep.

use super::bounds::{Cluster, Credit, Leader, Promise};
use super::{Judge, Sent};
use crate::observe::alarm_text::Names;
use crate::observe::model::{Request, adopted_term};
use crate::observe::{Invariant, Seen};
use crate::packet::NodeId;
use crate::wire::{Kind, Position};
use std::sync::Arc;

/// So often a follower may refuse what follows a snapshot that it has just accepted.
const SNAPSHOTS_MAX: u32 = 3;

/// The promises that bind the sender of a message, each with what is left of it.
pub(super) fn promises(
    cluster: &Cluster,
    sent: &Sent,
    judge: &Judge<'_, '_>,
) -> impl Iterator<Item = (Promise, Position)> + use<> {
    let lives = judge.context.lives;
    let life = |seen: &Seen| lives.place(seen).life;
    let node = cluster.nodes.get(&sent.from).filter(|_| !judge.damaged.contains(&sent.from));
    let stored = node.and_then(|node| node.stored.as_ref());
    let stored = stored.filter(|it| life(&it.seen).is_some_and(|it| Some(it) == life(&sent.seen)));
    let shown = node.and_then(|node| node.shown.as_ref());
    let shown = shown.filter(|it| lives.is_same_process(&it.seen, &sent.seen));
    let has_loss = lives.any_wiped() || !judge.damaged.is_empty();
    let with_rest = |it: &Promise| (it.clone(), cluster.kept(sent.from, it, has_loss));
    [stored, shown].map(|it| it.map(with_rest)).into_iter().flatten().filter(|it| it.1.index > 0)
}

/// Whether a promise was made before a message was, and not only seen before it.
fn is_before(promise: &Promise, sent: &Sent, requests: &[Request], judge: &Judge<'_, '_>) -> bool {
    let (then, now) = (&promise.seen, &sent.seen);
    let [before, after] = [then, now].map(|seen| judge.context.lives.place(seen).incarnation);
    // A pre-vote asks about the term after its sender's.
    let term = sent.term.or_else(|| now.message.term?.checked_sub(1));
    // In an unknown system, threads may write their responses in another order.
    let is_in_order = !judge.context.quirks.is_described;
    term.is_some_and(|term| term > promise.term)
        || before.zip(after).is_some_and(|(before, after)| before < after)
        || requests.first().is_some_and(|request| then.at < request.seen.at)
        || (is_in_order && (then.flow, then.way) == (now.flow, now.way))
}

/// What a node has promised, as the beginning of a sentence.
pub(super) fn promise_text(names: &Names, promise: &Promise, kept: Position) -> String {
    let (node, at) = (names.sender(&promise.seen), names.time(promise.seen.at));
    let verb = if promise.seen.message.kind.is_response() { "acknowledged" } else { "had" };
    format!("{node} {verb} index {} at {at}", log_text(kept))
}

pub(super) fn log_text(Position { index, term }: Position) -> String {
    if term == 0 { index.to_string() } else { format!("{index} (term {term})") }
}

/// Checks the last entry of a candidate's log.
pub(super) fn check_last_entry(
    cluster: &Cluster,
    sent: &Sent,
    last: Position,
    judge: &mut Judge<'_, '_>,
) {
    // An entry of a later term shows a leader that may have removed others.
    let is_shorter = |kept: Position, promise: &Promise| {
        last.term < kept.term || (last.index < kept.index && last.term <= promise.term)
    };
    let what = || format!("stood for election with a log that ends at {}", log_text(last));
    check_kept(cluster, sent, &[], (&is_shorter, &what), judge);
    let leader = cluster.terms.get(&last.term).and_then(|term| {
        let leader = term.leader.as_ref()?;
        Some((leader.elected_with?, &term.candidates.get(&leader.node)?.request))
    });
    if let Some((start, request)) = leader.filter(|it| it.0.term > 0 && last.index <= it.0.index) {
        let key = (sent.from.0.into(), last.term);
        judge.accuse(Invariant::KeepsEntries, key, &[request, &sent.seen], |names| {
            format!(
                "{} {} at {}, although the entries of that term begin after index {}",
                names.node(sent.from),
                what(),
                names.time(sent.seen.at),
                start.index,
            )
        });
    }
}

/// Whether a message rules out that its sender has an entry of a promise, and what the sender did
/// in words.
type Showing<'s> = (&'s dyn Fn(Position, &Promise) -> bool, &'s dyn Fn() -> String);

/// A log keeps what its node has promised.
fn check_kept(
    cluster: &Cluster,
    sent: &Sent,
    requests: &[Request],
    (is_lost, what): Showing<'_>,
    judge: &mut Judge<'_, '_>,
) {
    for (promise, kept) in promises(cluster, sent, judge) {
        if !is_before(&promise, sent, requests, judge) {
            continue;
        }
        judge.test(Invariant::KeepsEntries);
        if is_lost(kept, &promise) {
            let (key, evidence) = ((sent.from.0.into(), promise.term), [&promise.seen, &sent.seen]);
            let lives = judge.context.lives;
            let is_same = lives.is_same_process(&promise.seen, &sent.seen);
            judge.accuse(Invariant::KeepsEntries, key, &evidence, |names| {
                let restart = if is_same { "" } else { ", after a restart," };
                let (promise, at) = (promise_text(names, &promise, kept), names.time(sent.seen.at));
                format!("{promise}, and at {at}{restart} {}", what())
            });
        }
    }
}

/// A response to an append, a heartbeat or a snapshot, which answers one of these requests.
pub(super) fn response(
    cluster: &mut Cluster,
    sent: &Sent,
    requests: &[Request],
    judge: &mut Judge<'_, '_>,
) -> Credit {
    let (message, quirks) = (&sent.seen.message, judge.context.quirks);
    // In an unknown system, the index of a refusal may be a hint, or missing.
    let may_be_hint = quirks.is_described && message.granted != Some(true);
    if let Some(last) = message.index.filter(|_| quirks.index_is_last() && !may_be_hint) {
        let what = || format!("responded with a log that ends at {last}");
        check_kept(cluster, sent, requests, (&|kept, _| last < kept.index, &what), judge);
    }
    let Some(term) = term_answered(cluster, sent, requests, judge) else { return Credit::None };
    if message.granted == Some(false) {
        check_refusal(cluster, sent, term, requests, judge);
        let is_of_append = message.kind == Kind::AppendResponse;
        return if is_of_append { Credit::Refusal(term) } else { Credit::None };
    }
    let Some(delivered) = cluster.progress(term, sent.from).map(|it| it.end) else {
        return Credit::None;
    };
    let matched = message.index.filter(|_| !quirks.index_is_last());
    // Some respond to an append that is behind their commit index with that index.
    let is_beyond = matched.is_some_and(|index| index > delivered);
    let is_trusted = !quirks.is_described || {
        let is_new = matched > cluster.leaders().map(|(_, leader)| leader.commit).max();
        cluster.has_other_indexes |= is_beyond && is_new;
        judge.accusations.note_index(is_new && matched == Some(delivered))
            && !cluster.has_other_indexes
    };
    if message.granted == Some(true) && matched != Some(0) {
        check_leader(cluster, sent, term, requests, judge);
        let least = match matched {
            Some(_) if is_beyond || !is_trusted => None,
            Some(index) => Some(index),
            // Many do not compare their log with an append that has no entries.
            None => (requests.iter())
                .map(|it| it.end.filter(|_| !quirks.is_described || has_content(it)))
                .min()
                .flatten(),
        };
        if let Some(index) = least.filter(|index| *index > 0 && sent.term == Some(term)) {
            acknowledge(cluster, sent, Position { index, term }, requests, judge);
        }
    }
    if message.kind == Kind::HeartbeatResponse && !quirks.is_described {
        return Credit::None;
    }
    let most = requests.iter().map(|it| it.end.unwrap_or(u64::MAX)).max();
    let matched = matched.filter(|_| is_trusted);
    Credit::Copy { term, index: [matched, most].into_iter().flatten().fold(delivered, u64::min) }
}

fn has_content(request: &Request) -> bool {
    let message = &request.seen.message;
    message.entries > 0 || message.kind == Kind::Snapshot
}

/// The term of the leader whose request a response answers.
fn term_answered(
    cluster: &Cluster,
    sent: &Sent,
    requests: &[Request],
    judge: &Judge<'_, '_>,
) -> Option<u64> {
    if let [only] = requests {
        return adopted_term(&only.seen.message);
    }
    let last = cluster.last_led(sent.to)?;
    let has_led = |term: &u64| cluster.leader(*term).is_some_and(|it| it.node == sent.to);
    let has_heard = cluster.leader(last)?.followers.get(&sent.from).is_some_and(|it| it.end > 0);
    // An unknown system may set the term of a response before it adopts that of the request.
    let may_be_old = judge.context.quirks.is_described && has_heard;
    Some(sent.term.filter(|term| has_led(term) && !may_be_old).unwrap_or(last))
}

/// A follower accepts nothing from a leader whose term it has left.
fn check_leader(
    cluster: &mut Cluster,
    sent: &Sent,
    term: u64,
    requests: &[Request],
    judge: &mut Judge<'_, '_>,
) {
    judge.test(Invariant::AcceptsLeader);
    // Otherwise the receiver may lead in the term of the response, too.
    let is_watched = sent.term > Some(term.max(cluster.unwatched));
    let outdated = cluster.progress(term, sent.from).and_then(|it| it.outdated.as_ref());
    let Some([left, request]) = outdated else { return };
    let is_certain = match requests.first() {
        Some(first) => left.at < first.seen.at,
        None => is_watched && sent.seen.message.index.is_some(),
    };
    let [then, now] = [left, &sent.seen].map(|seen| judge.context.lives.place(seen).life);
    if is_certain && then.is_some() && then == now && !judge.damaged.contains(&sent.from) {
        let (key, evidence) = ((sent.from.0.into(), term), [left, request, &sent.seen]);
        judge.accuse(Invariant::AcceptsLeader, key, &evidence, |names| {
            format!(
                "{} was in term {} at {}, and accepted at {} what {} sent as the leader of term \
                 {term}",
                names.node(sent.from),
                left.message.term.unwrap_or_default(),
                names.time(left.at),
                names.time(sent.seen.at),
                names.node(sent.to),
            )
        });
    }
}

/// A follower confirms that it has the log of a term's leader up to an index.
fn acknowledge(
    cluster: &mut Cluster,
    sent: &Sent,
    Position { index, term }: Position,
    requests: &[Request],
    judge: &mut Judge<'_, '_>,
) {
    let is_snapshot = requests.iter().any(|it| it.seen.message.kind == Kind::Snapshot);
    // A log may go on behind a snapshot with older entries, so its last term proves nothing.
    let entry = if is_snapshot { Position { index, term: 0 } } else { cluster.entry(term, index) };
    let promise = Promise { entry, term, seen: Arc::clone(&sent.seen) };
    let Some(progress) = cluster.progress(term, sent.from) else { return };
    progress.snapshot = is_snapshot.then(|| promise.clone());
    let base = progress.base.clone().filter(|it| it.0.index <= index && !progress.has_unlisted);
    if let Some(base) = base.filter(|_| !std::mem::replace(&mut progress.has_accepted, true)) {
        check_match(cluster, sent, term, &base, judge);
    }
    let stored = &mut cluster.nodes.entry(sent.from).or_default().stored;
    let life = |seen: &Seen| judge.context.lives.place(seen).life;
    let is_older = |known: &Promise| {
        (known.term, known.entry.index) < (term, index) || life(&known.seen) < life(&sent.seen)
    };
    if stored.as_ref().is_none_or(is_older) {
        *stored = Some(promise);
    }
}

/// A follower that accepts anything has the entry before all that its leader has sent it. It can
/// have that only from an earlier leader.
fn check_match(
    cluster: &Cluster,
    sent: &Sent,
    term: u64,
    (base, request): &(Position, Arc<Seen>),
    judge: &mut Judge<'_, '_>,
) {
    let has_own_log = judge.context.lives.place(&sent.seen).life == Some(0)
        && !judge.damaged.contains(&sent.from)
        && !judge.context.quirks.has_other_connections;
    let is_watched = base.term > cluster.unwatched && cluster.leader(base.term).is_some();
    if base.index == 0 || !is_watched || !has_own_log {
        return;
    }
    judge.test(Invariant::AcceptsMatch);
    if !may_have(cluster, sent.from, *base, term) {
        let (key, evidence) = ((sent.from.0.into(), term), [request, &sent.seen]);
        judge.accuse(Invariant::AcceptsMatch, key, &evidence, |names| {
            format!(
                "{} accepted at {} what {} sent behind index {}, although no leader had sent it \
                 that entry",
                names.node(sent.from),
                names.time(sent.seen.at),
                names.node(sent.to),
                log_text(*base),
            )
        });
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

/// A follower does not refuse an append behind an entry that it has acknowledged. Only some
/// protocols show that it did not refuse for another reason, such as a full disk.
fn check_refusal(
    cluster: &mut Cluster,
    sent: &Sent,
    term: u64,
    requests: &[Request],
    judge: &mut Judge<'_, '_>,
) {
    let (message, quirks) = (&sent.seen.message, judge.context.quirks);
    let Some(index) = message.index.filter(|it| *it > 0 && sent.term == Some(term)) else { return };
    if quirks.refusal_names_previous() {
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
        return check_kept(cluster, sent, requests, (&is_lost, &what), judge);
    }
    let [request] = requests else { return };
    let Some(progress) = cluster.progress(term, sent.from) else { return };
    let previous = request.seen.message.previous.map(|previous| previous.index);
    let is_refused = |it: &mut Promise| {
        it.seen.at < request.seen.at && it.entry.index == index && previous == Some(index)
    };
    let Some(accepted) = progress.snapshot.take_if(is_refused) else { return };
    let (end, before) = progress.snapshots_in_vain;
    progress.snapshots_in_vain = (index, if end == index { before + 1 } else { 1 });
    if progress.snapshots_in_vain.1 == SNAPSHOTS_MAX && quirks.index_is_last() {
        let key = (sent.from.0.into(), term);
        let evidence = [&accepted.seen, &request.seen, &sent.seen];
        judge.accuse(Invariant::KeepsEntries, key, &evidence, |names| {
            format!(
                "{} accepted a snapshot up to index {index} {SNAPSHOTS_MAX} times, and each time \
                 refused the append behind it, last at {}",
                names.node(sent.from),
                names.time(sent.seen.at),
            )
        });
    }
}
