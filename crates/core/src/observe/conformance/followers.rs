//! What the responses of a follower mean for the model: what it has promised, and what its leader
//! may count.

use super::bounds::{Cluster, Credit, Promise};
use super::checks::Act;
use super::repair_state::Repair;
use super::repairs;
use super::{Judge, Sent};
use crate::observe::Seen;
use crate::observe::last_indexes::Sending;
use crate::observe::model::{Request, adopted_term};
use crate::wire::{Invariant, Kind, Position};
use std::sync::Arc;

/// A response to an append, a heartbeat or a snapshot.
pub(super) fn response(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Credit {
    let (message, quirks, requests) = (&sent.seen.message, judge.context.quirks, judge.requests);
    let guarantees = quirks.guarantees;
    let is_last = match message.granted {
        Some(true) => guarantees.index_is_last,
        Some(false) => guarantees.refusal_has_last_index,
        None => guarantees.index_is_last && guarantees.refusal_has_last_index,
    };
    if let Some(last) = message.index.filter(|_| is_last) {
        let may_be_misread = quirks.is_described
            && message.granted == Some(true)
            && !believes_last_index(cluster, last, judge);
        judge.check(cluster, Act::ShowsEnd { last, may_be_misread });
    } else if is_last && message.kind == Kind::AppendResponse {
        judge.require(Invariant::KeepsEntries);
    }
    let Some(term) = term_answered(cluster, sent, judge) else {
        judge.require(Invariant::AcceptsLeader);
        return Credit::None;
    };
    if message.granted == Some(false) {
        refuse(cluster, sent, term, judge);
        repairs::refuse(cluster, sent, judge);
        let is_of_append = message.kind == Kind::AppendResponse;
        return if is_of_append { Credit::Refusal(term) } else { Credit::None };
    }
    let Some(delivered) = cluster.progress(term, sent.from).map(|it| it.end) else {
        return Credit::None;
    };
    let matched = message.index.filter(|_| guarantees.index_is_match);
    // Some respond to an append that is behind their commit index with that index.
    let is_beyond = matched.is_some_and(|index| index > delivered);
    let is_trusted = !quirks.is_described || {
        let commit = cluster.leaders().map(|(_, leader)| leader.commit).max();
        let is_new = matched > commit;
        if matched > Some(0) && Some(delivered) > commit {
            judge.accusations.note_progress(is_new);
        }
        cluster.has_other_indexes |= is_beyond && is_new;
        judge
            .accusations
            .note_index(message.kind, matched.filter(|index| is_new && *index == delivered))
            && !cluster.has_other_indexes
    };
    let has_no_entries =
        message.kind == Kind::HeartbeatResponse && guarantees.heartbeats_acknowledge_nothing;
    if message.granted == Some(true) && matched != Some(0) {
        judge.check(cluster, Act::Accepts { term, matched: matched.filter(|_| is_trusted) });
        let [least, most] = match matched {
            Some(_) if is_beyond || cluster.has_other_indexes => [None; 2],
            Some(_) => [matched.filter(|_| is_trusted), matched],
            // Where other responses have an index, this one answers a heartbeat.
            None if requests.len() != 1 && judge.accusations.has_indexes() => [None; 2],
            None if requests.is_empty() && message.kind == Kind::HeartbeatResponse => [None; 2],
            None => requested(cluster, term, judge),
        };
        if let Some(index) = least.filter(|index| *index > 0 && sent.term == Some(term)) {
            acknowledge(cluster, sent, Position { index, term }, judge);
            judge.accusations.unsure -= 1;
        }
        if let Some(progress) = cluster.progress(term, sent.from) {
            progress.shown = progress.shown.max(least.or(matched).unwrap_or(0));
        }
        let likely = if is_last { most.min(moved_end(cluster, sent, term)) } else { most };
        let is_of_heartbeat = most.is_none()
            && (has_no_entries || (requests.len() == 1 && !has_content(&requests[0])));
        if !is_of_heartbeat && (least.is_none() || most > least || sent.term != Some(term)) {
            may_acknowledge(cluster, sent, term, likely, delivered);
            judge.accusations.unsure += i64::from(least.is_none());
            judge.require(Invariant::KeepsEntries);
        }
    } else if message.granted.is_none() && !has_no_entries {
        judge.require(Invariant::AcceptsLeader);
        judge.require(Invariant::KeepsEntries);
    } else if message.granted == Some(true) && !is_trusted {
        // The index 0 may be another field.
        judge.require(Invariant::AcceptsLeader);
    }
    if has_no_entries {
        return Credit::None;
    }
    if cluster.progress(term, sent.from).is_some_and(|progress| progress.has_unchecked_base()) {
        judge.require(Invariant::AcceptsMatch);
    }
    let most = requests.iter().map(|it| it.end.unwrap_or(u64::MAX)).max();
    let matched = matched.filter(|_| is_trusted);
    Credit::Copy { term, index: [matched, most].into_iter().flatten().fold(delivered, u64::min) }
}

/// Takes the described `last_index` of an acknowledgement. Returns whether it is the end of a log.
fn believes_last_index(cluster: &Cluster, index: u64, judge: &mut Judge<'_, '_>) -> bool {
    let (sent, requests) = (judge.sent, judge.requests.iter());
    let shown = &mut judge.context.alarms.last_indexes[sent.seen.message.kind as usize];
    let leader = sent.term.and_then(|term| cluster.leader(term));
    if let Some(progress) = leader.and_then(|leader| leader.followers.get(&sent.from)) {
        // A log may end before the snapshot that it is about to get.
        let previous = |it: &Request| {
            it.seen.message.previous.filter(|_| it.seen.message.kind == Kind::Append)
        };
        let sending = Sending {
            previous: progress.previous,
            end: progress.end,
            commit: cluster.leaders().map(|(_, leader)| leader.commit).max().unwrap_or(0),
            least_previous: requests.clone().map(|it| Some(previous(it)?.index)).min().flatten(),
            least_end: requests.map(|it| it.end.filter(|_| has_content(it))).min().flatten(),
        };
        shown.read(index, sending);
    }
    shown.is_believed()
}

/// The end of its sender's log that an acknowledgement shows, once the leader of a term has moved
/// that end. Until then, the log may end with entries of an earlier leader.
fn moved_end(cluster: &mut Cluster, sent: &Sent, term: u64) -> Option<u64> {
    let (message, progress) = (&sent.seen.message, cluster.progress(term, sent.from)?);
    let end = message.index?;
    // A response on another connection may be older than all that were seen.
    let flow = sent.seen.flow;
    let first = progress.first_ends.iter().flatten().find(|(own, _)| *own == flow).copied();
    // The response to a heartbeat may overtake that to an earlier append.
    if first.is_none() && message.kind == Kind::AppendResponse {
        progress.first_ends.rotate_right(1);
        progress.first_ends[0] = Some((flow, end));
    }
    (first?.1 != end).then_some(end)
}

/// The lowest and the highest index that a response without a match index may acknowledge.
fn requested(cluster: &mut Cluster, term: u64, judge: &Judge<'_, '_>) -> [Option<u64>; 2] {
    if judge.requests.is_empty() {
        return [
            None,
            cluster.progress(term, judge.sent.from).and_then(|progress| progress.latest_end),
        ];
    }
    let compares_all = judge.context.quirks.guarantees.compares_empty_appends;
    let ends = judge
        .requests
        .iter()
        .map(|request| request.end.filter(|_| compares_all || has_content(request)));
    [ends.clone().min().flatten(), ends.max().flatten()]
}

/// A follower has confirmed some part of what a term's leader has `delivered` to it.
fn may_acknowledge(
    cluster: &mut Cluster,
    sent: &Sent,
    term: u64,
    likely: Option<u64>,
    delivered: u64,
) {
    let previous = cluster.progress(term, sent.from).map_or(0, |progress| progress.previous);
    let up_to = |index: u64| Promise {
        entry: cluster.entry(term, index.min(delivered)),
        term,
        seen: Arc::clone(&sent.seen),
    };
    let possible = likely.filter(|_| sent.term.is_none_or(|own| own == term)).map(up_to);
    let probable = possible.as_ref().map(|possible| up_to(possible.entry.index.min(previous)));
    let utmost = up_to(delivered);
    let node = cluster.nodes.entry(sent.from).or_default();
    let is_newer = |new: &Promise| {
        node.stored.as_ref().is_none_or(|stored| stored.entry.index < new.entry.index)
    };
    if probable.as_ref().is_some_and(is_newer) {
        (node.probable, node.repair) = (probable, Repair::default());
    }
    node.possible = possible.or(node.possible.take());
    node.utmost = node.utmost.take().filter(|known| known.term > term).or(Some(utmost));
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
    if !judge.context.quirks.guarantees.only_leaders_send_snapshots
        && sent.term.is_some_and(|term| cluster.delegate(term, sent.from) == Some(sent.to))
    {
        return sent.term;
    }
    let last = cluster.last_led(sent.to)?;
    let has_led = |term: &u64| cluster.leader(*term).is_some_and(|it| it.node == sent.to);
    let has_heard = cluster.leader(last)?.followers.get(&sent.from).is_some_and(|it| it.end > 0);
    let may_be_old = !judge.context.quirks.guarantees.response_has_new_term && has_heard;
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
    (progress.shown, progress.previous_at_promise) = (progress.shown.max(index), progress.previous);
    progress.snapshot = is_snapshot.then(|| promise.clone());
    let base = progress.base.clone().filter(|it| it.0.index <= index && !progress.has_unlisted);
    if let Some(base) = base.filter(|_| !std::mem::replace(&mut progress.has_accepted, true)) {
        judge.check(cluster, Act::AcceptsBehind { term, base: &base });
    }
    let node = cluster.nodes.entry(sent.from).or_default();
    node.probable = None;
    for unsure in [&mut node.possible, &mut node.utmost] {
        unsure.take_if(|known| (known.term, known.entry.index) <= (term, index));
    }
    let life = |seen: &Seen| judge.context.lives.place(seen).life;
    let is_older = |known: &Promise| {
        (known.term, known.entry.index) < (term, index) || life(&known.seen) < life(&sent.seen)
    };
    if node.stored.as_ref().is_none_or(is_older) {
        node.stored = Some(promise);
    }
    if node.stored.as_ref().is_some_and(|known| known.entry.index <= index) {
        node.repair = Repair::default();
    }
}

/// A follower refuses a request. Only some protocols show that its log is the reason, and not a
/// full disk, for example.
fn refuse(cluster: &mut Cluster, sent: &Sent, term: u64, judge: &mut Judge<'_, '_>) -> Option<()> {
    let quirks = judge.context.quirks;
    // This may be the response to the request that an earlier one was taken to accept.
    cluster.nodes.entry(sent.from).or_default().possible.take_if(|possible| possible.term == term);
    cluster.progress(term, sent.from)?.latest_end = None;
    if quirks.guarantees.refusal_names_previous && sent.seen.message.index.is_none() {
        judge.require(Invariant::KeepsEntries);
    }
    let index = sent.seen.message.index.filter(|it| *it > 0 && sent.term == Some(term))?;
    if quirks.guarantees.refusal_names_previous {
        judge.check(cluster, Act::RefusesBehind { term, index });
    } else if let [request] = judge.requests
        && quirks.guarantees.index_is_last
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
