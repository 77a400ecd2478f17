//! What the responses of a follower mean for the model: what it has promised, and what its leader
//! may count.

use super::bounds::{Cluster, Credit, Promise};
use super::checks::Act;
use super::{Judge, Sent};
use crate::observe::Seen;
use crate::observe::model::{Request, adopted_term};
use crate::wire::{Kind, Position};
use std::sync::Arc;

/// A response to an append, a heartbeat or a snapshot.
pub(super) fn response(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Credit {
    let (message, quirks, requests) = (&sent.seen.message, judge.context.quirks, judge.requests);
    // In an unknown system, the index of a refusal may be a hint, or missing.
    let may_be_hint = quirks.is_described && message.granted != Some(true);
    if let Some(last) = message.index.filter(|_| quirks.index_is_last() && !may_be_hint) {
        judge.check(cluster, Act::ShowsEnd(last));
    }
    let Some(term) = term_answered(cluster, sent, judge) else { return Credit::None };
    if message.granted == Some(false) {
        refuse(cluster, sent, term, judge);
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
        judge.check(cluster, Act::Accepts { term });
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
            acknowledge(cluster, sent, Position { index, term }, judge);
        }
    }
    if message.kind == Kind::HeartbeatResponse && !quirks.is_described {
        return Credit::None;
    }
    let most = requests.iter().map(|it| it.end.unwrap_or(u64::MAX)).max();
    let matched = matched.filter(|_| is_trusted);
    Credit::Copy { term, index: [matched, most].into_iter().flatten().fold(delivered, u64::min) }
}

/// A fetch shows the last entry of its sender. It acknowledges that entry to the leader of its
/// term, unless the leader has another one there.
pub(super) fn fetch(
    cluster: &mut Cluster,
    sent: &Sent,
    judge: &mut Judge<'_, '_>,
) -> Option<Credit> {
    let last = sent.seen.message.previous?;
    judge.check(cluster, Act::Fetches(last));
    let (term, index) = (sent.term?, last.index);
    let leader = cluster.leader(term).filter(|leader| leader.node == sent.to && index > 0)?;
    let leaders = cluster.entry(term, index);
    // An observer need not sync its log.
    let observers = leader.history.as_ref().map_or(0, |it| it.last().configuration.excluded());
    if (last.term == term || last == leaders) && observers & sent.members[0] == 0 {
        acknowledge(cluster, sent, Position { index, term }, judge);
    }
    (last == leaders || leaders.term == 0).then_some(Credit::Copy { term, index })
}

fn has_content(request: &Request) -> bool {
    let message = &request.seen.message;
    message.entries > 0 || message.kind == Kind::Snapshot
}

/// The term of the leader whose request a response answers.
fn term_answered(cluster: &Cluster, sent: &Sent, judge: &Judge<'_, '_>) -> Option<u64> {
    if let [only] = judge.requests {
        return adopted_term(&only.seen.message);
    }
    if judge.context.quirks.has_follower_snapshots
        && sent.term.is_some_and(|term| cluster.delegate(term, sent.from) == Some(sent.to))
    {
        return sent.term;
    }
    let last = cluster.last_led(sent.to)?;
    let has_led = |term: &u64| cluster.leader(*term).is_some_and(|it| it.node == sent.to);
    let has_heard = cluster.leader(last)?.followers.get(&sent.from).is_some_and(|it| it.end > 0);
    // An unknown system may set the term of a response before it adopts that of the request.
    let may_be_old = judge.context.quirks.is_described && has_heard;
    Some(sent.term.filter(|term| has_led(term) && !may_be_old).unwrap_or(last))
}

/// A follower confirms that it has the log of a term's leader up to an index.
fn acknowledge(
    cluster: &mut Cluster,
    sent: &Sent,
    Position { index, term }: Position,
    judge: &mut Judge<'_, '_>,
) {
    let is_snapshot = judge.requests.iter().any(|it| it.seen.message.kind == Kind::Snapshot);
    // A log may go on behind a snapshot with older entries, so its last term proves nothing.
    let entry = if is_snapshot { Position { index, term: 0 } } else { cluster.entry(term, index) };
    let promise = Promise { entry, term, seen: Arc::clone(&sent.seen) };
    let Some(progress) = cluster.progress(term, sent.from) else { return };
    progress.snapshot = is_snapshot.then(|| promise.clone());
    let base = progress.base.clone().filter(|it| it.0.index <= index && !progress.has_unlisted);
    if let Some(base) = base.filter(|_| !std::mem::replace(&mut progress.has_accepted, true)) {
        judge.check(cluster, Act::AcceptsBehind { term, base: &base });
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

/// A follower refuses a request. Only some protocols show that its log is the reason, and not a
/// full disk, for example.
fn refuse(cluster: &mut Cluster, sent: &Sent, term: u64, judge: &mut Judge<'_, '_>) -> Option<()> {
    let quirks = judge.context.quirks;
    let index = sent.seen.message.index.filter(|it| *it > 0 && sent.term == Some(term))?;
    if quirks.refusal_names_previous() {
        judge.check(cluster, Act::RefusesBehind { term, index });
    } else if let [request] = judge.requests
        && quirks.index_is_last()
    {
        let progress = cluster.progress(term, sent.from)?;
        let previous = request.seen.message.previous.map(|previous| previous.index);
        let snapshot = progress.snapshot.take_if(|it| {
            it.seen.at < request.seen.at && it.entry.index == index && previous == Some(index)
        })?;
        let (end, before) = progress.snapshots_in_vain;
        let times = if end == index { before + 1 } else { 1 };
        progress.snapshots_in_vain = (index, times);
        judge.check(cluster, Act::RefusesAfterSnapshot { term, snapshot: &snapshot, times });
    }
    Some(())
}
