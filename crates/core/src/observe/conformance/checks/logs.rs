//! The rule that a log keeps what its node has promised, and the ways in which a node shows it.

use super::super::bounds::{Cluster, Leader, Promise};
use super::super::repair_state::Repair;
use super::{Act, Charge, Facts, Judgement};
use crate::observe::Seen;
use crate::observe::alarm_text::{AT, Names, Sentence};
use crate::packet::NodeId;
use crate::wire::{Guarantees, Kind, Message, Position};
use std::sync::Arc;

/// So often a follower may refuse what follows a snapshot that it has just accepted.
const SNAPSHOTS_MAX: u32 = 3;

const UNPAIRED: &str = "violated, unless a response acknowledged less than it seems to; see the \
                        warning, and check that the description has `id` or `match_index`";
const MISREAD: &str = "violated, unless `last_index` is not the end of the log; see the warning, \
                       and write `match_index` if it says how far the log matches";
const UNORDERED: &str = "violated, unless the node refused an older append; see the warning";
const REPAIRED: &str = "violated, unless the leader sent those entries again for another reason; \
                        see the warning, and what the node logged at its restart";

/// A promise that binds a node.
pub(super) struct Binding<'f> {
    pub(super) promise: &'f Promise,
    /// What is left of it.
    pub(super) kept: Position,
    /// Why the node may not have made it.
    pub(super) doubt: Option<&'static str>,
}

/// The promises that bind the sender or the receiver of a message.
pub(super) fn promises<'f>(facts: &Facts<'f>, node: NodeId) -> impl Iterator<Item = Binding<'f>> {
    let Facts { cluster, sent, lives, .. } = facts;
    let now = lives.place_at(Some(node), &sent.seen);
    let is_running =
        move |promise: &&Promise| now.incarnation.is_some() && lives.place(&promise.seen) == now;
    let all = cluster.nodes.get(&node).into_iter().flat_map(move |known| {
        [
            (known.stored.as_ref(), None),
            (known.shown.as_ref().filter(is_running), None),
            (known.possible.as_ref(), Some(UNPAIRED)),
        ]
    });
    all.filter_map(move |(promise, doubt)| binding(facts, node, promise?, doubt))
}

/// What is left of a promise, if its node still has its data.
fn binding<'f>(
    facts: &Facts<'f>,
    node: NodeId,
    promise: &'f Promise,
    doubt: Option<&'static str>,
) -> Option<Binding<'f>> {
    let Facts { cluster, sent, lives, damaged, .. } = facts;
    let life = lives.place_at(Some(node), &sent.seen).life?;
    let has_data = lives.place(&promise.seen).life == Some(life) && !damaged.contains(&node);
    let kept = cluster.kept(node, promise, lives.any_wiped() || !damaged.is_empty());
    (has_data && kept.index > 0).then_some(Binding { promise, kept, doubt })
}

/// What a node has promised, as the beginning of a template with the time of the promise.
pub(super) fn promise_text(names: &Names, promise: &Promise, kept: Position) -> String {
    let node = names.sender(&promise.seen);
    let verb = if promise.seen.message.kind.is_response() { "acknowledged" } else { "had" };
    format!("{node} {verb} index {} at {AT}", entry_text(kept))
}

pub(super) fn entry_text(Position { index, term }: Position) -> String {
    if term == 0 { index.to_string() } else { format!("{index} (term {term})") }
}

/// What a node has acknowledged stays in its log.
pub(super) fn keeps_entries(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    match act {
        Act::Stands => match facts.sent.seen.message.previous {
            Some(last) => shows_last(facts, "stood for election", last),
            None => Judgement::Unknown,
        },
        Act::GoesBack { term, index, refusal, repair } => {
            goes_back(facts, term, index, refusal, repair)
        }
        Act::Fetches(last) => shows_last(facts, "fetched", last),
        Act::ShowsEnd { last, may_be_misread } => {
            let what = || format!("responded with a log that ends at {last}");
            match compare(facts, |kept, _| last < kept.index, what, false) {
                Judgement::Accused(charge) if may_be_misread => {
                    Judgement::Accused(Charge { doubt: Some(MISREAD), ..charge })
                }
                other => other,
            }
        }
        Act::RefusesBehind { term, index } => refuses(facts, term, index),
        Act::RefusesAfterSnapshot { term, snapshot, times: SNAPSHOTS_MAX } => {
            let said = format!(
                "{} accepted a snapshot up to index {} {SNAPSHOTS_MAX} times, and each time \
                 refused the append behind it, last at {AT}",
                facts.sender(),
                snapshot.entry.index,
            );
            let said = Sentence::new(said, &[facts.now()]);
            let requests = facts.requests.iter().map(|request| &request.seen);
            Judgement::Accused(Charge::new(
                facts.key(term),
                [&snapshot.seen].into_iter().chain(requests),
                said,
            ))
        }
        _ => Judgement::NotApplicable,
    }
}

/// A node shows the last entry of its log.
fn shows_last(facts: &Facts<'_>, verb: &str, last: Position) -> Judgement {
    // An entry of a later term shows a leader that may have removed others.
    let is_shorter = |kept: Position, promise: &Promise| {
        last.term < kept.term || (last.index < kept.index && last.term <= promise.term)
    };
    let what = || format!("{verb} with a log that ends at {}", entry_text(last));
    let compared = compare(facts, is_shorter, what, false);
    let elected = facts.cluster.leader(last.term).and_then(|leader| {
        Some((leader.elected_with?, facts.cluster.candidate(last.term, leader.node)?))
    });
    if let Some((start, leader)) = elected.filter(|it| it.0.term > 0 && last.index <= it.0.index) {
        let said = format!(
            "{} {} at {AT}, although the entries of that term begin after index {}",
            facts.sender(),
            what(),
            start.index,
        );
        let said = Sentence::new(said, &[facts.now()]);
        let charge = Charge::new(facts.key(last.term), [&leader.request], said);
        return Judgement::worst([compared, Judgement::Accused(charge)].into_iter());
    }
    compared
}

/// A follower does not refuse an append behind an entry that it has acknowledged.
fn refuses(facts: &Facts<'_>, term: u64, index: u64) -> Judgement {
    let Facts { cluster, sent, .. } = facts;
    let is_outdated = |leader: &Leader| {
        let progress = leader.followers.get(&sent.from).filter(|_| leader.node == sent.to);
        progress.is_some_and(|it| it.outdated.is_some())
    };
    // It may refuse an append from an earlier term of the same node.
    if term <= cluster.unwatched || cluster.leaders().any(|(_, leader)| is_outdated(leader)) {
        return Judgement::Unknown;
    }
    let what = || format!("refused an append of the same leader behind index {index}");
    let is_lost = |kept: Position, promise: &Promise| {
        promise.term == term && promise.seen.message.kind.is_response() && index <= kept.index
    };
    let progress = cluster.leader(term).and_then(|leader| leader.followers.get(&sent.from));
    let is_of_later_append = progress.is_some_and(|progress| {
        (progress.previous_at_promise.saturating_add(1)..=progress.previous).contains(&index)
    });
    compare(facts, is_lost, what, is_of_later_append)
}

/// A leader has no reason to send a restarted follower what that has acknowledged.
fn goes_back(
    facts: &Facts<'_>,
    term: u64,
    index: u64,
    refusal: &Arc<Seen>,
    repair: &Repair,
) -> Judgement {
    let Facts { cluster, sent, lives, .. } = facts;
    let probable = cluster.nodes.get(&sent.to).and_then(|node| node.probable.as_ref());
    let probable = probable.and_then(|promise| binding(facts, sent.to, promise, None));
    let stored = || promises(facts, sent.to).find(|bound| bound.doubt.is_none());
    let Some(Binding { promise, kept, .. }) =
        probable.or_else(stored).filter(|bound| index < bound.kept.index)
    else {
        return Judgement::NotApplicable;
    };
    let promised_by = lives.place(&promise.seen).incarnation;
    let is_call = repair.requests.iter().any(|request| request.flow == refusal.flow);
    let may_be_refused = |request: &&Arc<Seen>| {
        let receiver = lives.place_at(request.to, request).incarnation;
        let Message { kind, previous, .. } = request.message;
        let is_beyond = previous.map_or(kind != Kind::Heartbeat, |at| at.index > kept.index);
        (receiver > promised_by || (receiver.is_none() && !is_call))
            && (is_beyond || request.message.term != Some(term))
    };
    let has_refused_own =
        repair.refusals > repair.forgotten + repair.requests.iter().filter(may_be_refused).count();
    // Within one term there is no conflict, so the first step back goes to the end of the log.
    // Later ones may go too far, if each refusal of a pipeline causes one.
    let Guarantees { refusal_has_last_index, refusal_names_previous, .. } = facts.quirks.guarantees;
    let progress = cluster.leader(term).and_then(|leader| leader.followers.get(&sent.to));
    let is_too_far = if promise.term == term {
        progress.is_some_and(|progress| index < progress.copy())
    } else {
        index == 0 && !may_conflict_from_start(cluster, sent.to, promise, term)
    };
    let follows_hint =
        is_too_far && !(repair.has_gone_back || refusal_has_last_index || refusal_names_previous);
    if refusal.message.term > Some(term) || !(has_refused_own || follows_hint) {
        return Judgement::Unknown;
    }
    let said = format!(
        "{}, and at {AT}, after a restart, refused an append; {} then went back to index {index}",
        promise_text(facts.names, promise, kept),
        facts.sender(),
    );
    let said = Sentence::new(said, &[promise.seen.at, refusal.at]);
    let charge = Charge::new((sent.to.0.into(), promise.term), [&promise.seen, refusal], said);
    Judgement::Accused(Charge { doubt: Some(REPAIRED), ..charge })
}

/// Whether the leader of a term may find a conflict in the first term of a node's log. Many leaders
/// then send that whole term again.
fn may_conflict_from_start(cluster: &Cluster, node: NodeId, promise: &Promise, term: u64) -> bool {
    let Some(old) = cluster.leader(promise.entry.term) else { return true };
    let has_earlier_term = old.elected_with.is_some_and(|start| start.index > 0) && old.commit > 0;
    let got = old.followers.get(&node).map(|progress| cluster.entry(term, progress.end));
    !has_earlier_term && got.is_none_or(|last| last.term != promise.entry.term)
}

/// Compares a message with the promises of its sender. `what` has the message in words. One that
/// `seems_later` than the promises is a suspect even if nothing proves that order.
fn compare(
    facts: &Facts<'_>,
    is_lost: impl Fn(Position, &Promise) -> bool,
    what: impl Fn() -> String,
    seems_later: bool,
) -> Judgement {
    let utmost = facts.cluster.nodes.get(&facts.sent.from).and_then(|node| node.utmost.as_ref());
    let has_all = utmost.is_none_or(|utmost| !is_lost(utmost.entry, utmost));
    // Nothing shows that a later leader has shortened the log of a request or an older response.
    let latest = facts.cluster.leaders().next_back().map(|(term, _)| term);
    let own = facts.sent.seen.message.term;
    let is_overtaken = latest > own || !facts.sent.seen.message.kind.is_response();
    Judgement::worst(promises(facts, facts.sent.from).map(|Binding { promise, kept, doubt }| {
        let has_all = has_all && !(is_overtaken && is_lost(promise.entry, promise));
        let doubt = match (is_lost(kept, promise), is_before(promise, facts)) {
            (false, true) => return Judgement::passed_if(has_all),
            (false, false) => return Judgement::NotApplicable,
            (true, true) => doubt,
            (true, false) if seems_later && doubt.is_none() => Some(UNORDERED),
            (true, false) => return Judgement::Unknown,
        };
        let is_same = promise.seen.flow == facts.sent.seen.flow
            || facts.lives.is_same_process(&promise.seen, &facts.sent.seen);
        let restart = if is_same { "" } else { ", after a restart," };
        let promised = promise_text(facts.names, promise, kept);
        let said = format!("{promised}, and at {AT}{restart} {}", what());
        let said = Sentence::new(said, &[promise.seen.at, facts.now()]);
        Judgement::Accused(Charge {
            doubt,
            ..Charge::new(facts.key(promise.term), [&promise.seen], said)
        })
    }))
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
    // An earlier process may have been in a later term, without storing it.
    let may_be_older = !now.message.kind.is_response()
        && before.zip(after).is_none_or(|(before, after)| before > after);
    term.is_some_and(|term| term > promise.term && !may_be_older)
        || answered.is_some_and(|since| then.at < *since)
        || before.zip(after).is_some_and(|(before, after)| before < after)
        || facts.requests.first().is_some_and(|request| then.at < request.seen.at)
        || ([then, now].iter().all(|seen| keeps_order(&seen.message, facts.quirks.guarantees))
            && (then.flow, then.way) == (now.flow, now.way))
}

/// Whether the order on its connection shows when a message was created.
fn keeps_order(message: &Message, guarantees: Guarantees) -> bool {
    let Guarantees { requests_keep_order, responses_keep_order, calls_keep_order, .. } = guarantees;
    let of_kind =
        if message.kind.is_response() { responses_keep_order } else { requests_keep_order };
    of_kind && (calls_keep_order || message.exchange.is_none())
}
