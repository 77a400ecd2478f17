//! The rules for leaders: what they may commit, how they change the members, and that they react to
//! refusals.

use super::bounds::{Cluster, Credit, Leader, Progress, Promise};
use super::{Judge, Sent, elections};
use crate::observe::Invariant;
use crate::time::Nanos;
use crate::wire::{Entry, Kind, Position};
use std::sync::Arc;

/// So often a leader may respond to a refusal with the same append. Fewer may have been waiting in
/// its queues since before the first refusal.
const REPEATS_MAX: u32 = 300;

/// A leader that has removed a member sends that entry within this time, or so many entries.
const REMOVAL_SHOWS: (Nanos, u64) = (Nanos::from_secs(1), 16);

/// A message of a leader, with the last index that it covers, and its entries.
pub(super) fn request(
    cluster: &mut Cluster,
    sent: &Sent,
    (end, entries): (Option<u64>, &[Entry]),
    judge: &mut Judge<'_, '_>,
) -> Credit {
    let (message, Some(term)) = (&sent.seen.message, sent.term) else { return Credit::None };
    if cluster.leader(term).is_none() {
        elections::lead(cluster, sent, term, judge);
    }
    // A deposed leader may send what it has learnt from its successor (`deposed.rs`).
    let is_latest = cluster.leaders().next_back().is_some_and(|(latest, _)| latest == term);
    let Some(leader) = cluster.leader_mut(term).filter(|leader| leader.node == sent.from) else {
        return Credit::None;
    };
    check_reaction(leader.followers.entry(sent.to).or_default(), sent, term, judge);
    let mut shown = message.previous.into_iter().chain(entries.iter().map(|entry| entry.at));
    if is_latest {
        let own = shown.filter(|at| at.term == term).map(|at| at.index);
        leader.own_from = own.chain(leader.own_from).min();
        if let Some(index) = end.filter(|end| *end > leader.end) {
            leader.end = index;
            let (entry, seen) = (cluster.entry(term, index), Arc::clone(&sent.seen));
            cluster.nodes.entry(sent.from).or_default().shown = Some(Promise { entry, term, seen });
        }
        for index in message.member_changes.indexes() {
            let listed = entries.iter().map(|entry| entry.at).find(|at| at.index == index);
            change_members(cluster, sent, listed.unwrap_or(Position { index, term }), judge);
        }
        if let Some(commit) = message.commit {
            check_commit(cluster, sent, term, commit, judge);
        }
    } else if shown.any(|at| at.term > term) {
        cluster.pass_on_later_entries(term, sent.to);
    }
    let is_unknown = end.is_none() && message.entries > 0;
    Credit::Request { term, end: if is_unknown { Some(u64::MAX) } else { end } }
}

impl Leader {
    /// The highest index that so many followers may have acknowledged.
    fn copied_by(&self, count: usize) -> u64 {
        let mut copies: Vec<u64> = self.followers.values().map(Progress::copy).collect();
        copies.sort_unstable_by(|a, b| b.cmp(a));
        count.checked_sub(1).map_or(u64::MAX, |i| copies.get(i).copied().unwrap_or(0))
    }
}

/// The highest index that the leaders before a term may have committed.
fn committed_before(cluster: &Cluster, term: u64) -> u64 {
    let mut bound = 0;
    for (_, leader) in cluster.leaders().rev().filter(|(earlier, _)| *earlier < term) {
        let Some((voters, start)) = leader.voters.zip(leader.elected_with) else { break };
        let reached = leader.copied_by(voters.least_majority() - 1);
        bound = bound.max(leader.commit);
        if reached > start.index {
            return bound.max(reached);
        }
    }
    u64::MAX
}

/// A leader commits what an earlier one has, or an entry of its own term that a majority has.
fn check_commit(
    cluster: &mut Cluster,
    sent: &Sent,
    term: u64,
    commit: u64,
    judge: &mut Judge<'_, '_>,
) {
    let Some(leader) = cluster.leader_mut(term) else { return };
    let (is_new, end) = (commit > leader.commit, Position { index: leader.end, term });
    leader.commit = leader.commit.max(commit);
    let is_half = leader.voters.is_some_and(|voters| {
        let with = |count: usize| leader.copied_by(count - 1) >= commit;
        is_new && with(voters.least_majority()) && !with(voters.majority())
    });
    let since = is_half.then(|| *leader.half_since.get_or_insert((sent.seen.at, end.index)));
    let may_have_removed = judge.context.quirks.shows_member_changes
        && since.is_some_and(|(at, index)| {
            sent.seen.at.saturating_sub(at) < REMOVAL_SHOWS.0 || end.index - index < REMOVAL_SHOWS.1
        });
    cluster.voters.commit(end, commit);
    let Some(leader) = cluster.leader(term).filter(|_| is_new && !may_have_removed) else { return };
    let Some((voters, start)) = leader.voters.zip(leader.elected_with) else { return };
    if commit <= start.index && commit <= committed_before(cluster, term) {
        return;
    }
    judge.test(Invariant::MajorityCommits);
    let reached = leader.copied_by(voters.majority() - 1);
    let acknowledgements = leader.followers.values().filter_map(|it| it.acknowledged.as_ref());
    let evidence = || acknowledgements.clone().map(|it| &it.1).chain([&sent.seen]).collect();
    let (evidence, at): (&dyn Fn() -> Vec<_>, _) = (&evidence, sent.seen.at);
    if reached < commit {
        return judge.accuse(Invariant::MajorityCommits, (term, 0), &evidence(), |names| {
            let others = voters.iter().filter(|node| *node != sent.from).map(|node| {
                match leader.followers.get(&node).map_or(0, Progress::copy) {
                    0 => format!("{} nothing", names.node(node)),
                    index => format!("{} up to {index}", names.node(node)),
                }
            });
            format!(
                "{}, leader of term {term}, declared index {commit} committed at {}, although no \
                 majority had acknowledged it in that term; of those that were asked for votes, {}",
                names.node(sent.from),
                names.time(at),
                others.collect::<Vec<_>>().join(", "),
            )
        });
    }
    if reached <= start.index {
        // No later leader can be without an entry that all nodes have.
        if leader.copied_by(voters.count() - 1) < commit {
            judge.accuse(Invariant::CommitsOwnTerm, (term, 0), &evidence(), |names| {
                format!(
                    "{}, leader of term {term}, declared index {commit} committed at {}, before a \
                     majority had an entry of that term: copies of an earlier term's entry must \
                     not be counted",
                    names.node(sent.from),
                    names.time(at),
                )
            });
        }
        return;
    }
    let has_counted_itself =
        leader.copied_by(voters.least_majority()) < commit && voters.count() > 1;
    cluster.voters.known = cluster.voters.known.and(voters);
    if has_counted_itself && !judge.accusations.has_unknown_members {
        let (entry, seen) = (cluster.entry(term, commit), Arc::clone(&sent.seen));
        cluster.nodes.entry(sent.from).or_default().stored = Some(Promise { entry, term, seen });
    }
}

/// A leader changes the members only when its last change is committed.
fn change_members(cluster: &mut Cluster, sent: &Sent, entry: Position, judge: &mut Judge<'_, '_>) {
    cluster.change_members(entry);
    let leader = cluster.leader_mut(entry.term).filter(|_| Some(entry.term) == sent.term);
    let Some(leader) = leader.filter(|it| it.change.as_ref().is_none_or(|it| it.0 < entry.index))
    else {
        return;
    };
    let last = leader.change.replace((entry.index, Arc::clone(&sent.seen)));
    let Some(((last, before), commit)) = last.zip(sent.seen.message.commit) else { return };
    judge.test(Invariant::OneChange);
    if commit.max(leader.commit) < last {
        judge.accuse(Invariant::OneChange, (entry.term, 0), &[&before, &sent.seen], |names| {
            format!(
                "{}, leader of term {}, changed the members at index {} at {}, while its change \
                 at index {last} was not committed",
                names.node(sent.from),
                entry.term,
                entry.index,
                names.time(sent.seen.at),
            )
        });
    }
}

/// After a refusal a leader goes back in its log, and after one in a later term it steps down.
fn check_reaction(progress: &mut Progress, sent: &Sent, term: u64, judge: &mut Judge<'_, '_>) {
    let message = &sent.seen.message;
    let Some(previous) = message.previous.filter(|_| message.kind == Kind::Append) else { return };
    let Some(refusal) = progress.refusal.take() else { return };
    let later = refusal.message.term.filter(|later| *later > term);
    // It cannot go back behind what was acknowledged. Then the refusal has another reason.
    if later.is_none() && previous.index <= progress.copy() {
        return;
    }
    judge.test(Invariant::LeaderReacts);
    progress.repeated.take_if(|it| later.is_none() && it.0.message.previous != Some(previous));
    let (first, count) = progress.repeated.get_or_insert_with(|| (Arc::clone(&sent.seen), 0));
    *count += 1;
    if *count != REPEATS_MAX {
        return;
    }
    let (key, evidence) = ((term, sent.to.0.into()), [&*first, &refusal, &sent.seen]);
    judge.accuse(Invariant::LeaderReacts, key, &evidence, |names| {
        let (leader, follower) = (names.node(sent.from), names.node(sent.to));
        let (from, to) = (names.time(first.at), names.time(sent.seen.at));
        let what = match later {
            Some(later) => format!("appends, although {follower} refused each in term {later}"),
            None => format!("appends behind index {}, which {follower} refused", previous.index),
        };
        format!("{leader}, leader of term {term}, sent from {from} to {to} {REPEATS_MAX} {what}")
    });
}
