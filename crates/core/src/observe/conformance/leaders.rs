//! What the requests of a leader mean for the model: its log, its commits, and its members.

use super::bounds::{Cluster, Credit, Promise};
use super::checks::Act;
use super::repair_state::Repair;
use super::unsent_changes::may_be_unsent;
use super::{Judge, Sent, directory_ids, elections, quorums, repairs};
use crate::observe::Seen;
use crate::wire::change::Form;
use crate::wire::{Entry, Invariant, Kind, Position, Quirks};
use std::sync::Arc;

/// A message of a leader, with the last index that it covers, and its entries.
pub(super) fn request(
    cluster: &mut Cluster,
    sent: &Sent,
    (end, entries): (Option<u64>, &[Entry]),
    judge: &mut Judge<'_, '_>,
) -> Credit {
    let (message, Some(term)) = (&sent.seen.message, sent.term) else { return Credit::None };
    if message.kind == Kind::Snapshot && cluster.leader(term).is_none_or(|it| it.node != sent.from)
    {
        let credit = delegate(cluster, sent, term, end);
        if !judge.context.quirks.guarantees.only_leaders_send_snapshots {
            return credit.unwrap_or(Credit::None);
        }
    }
    if cluster.leader(term).is_none() {
        elections::lead(cluster, sent, term, judge);
    }
    // A deposed leader may send what it has learnt from its successor (`deposed.rs`).
    let is_latest = cluster.leaders().next_back().is_some_and(|(latest, _)| latest == term);
    if cluster.leader(term).is_none_or(|leader| leader.node != sent.from) {
        return Credit::None;
    }
    retry(cluster, sent, term, judge);
    repairs::request(cluster, sent, judge);
    if let (Kind::Append, Some(last)) = (message.kind, message.previous)
        && judge.context.quirks.followers_pull
    {
        judge.check(cluster, Act::AcceptsFetch { term, last });
    }
    let Some(leader) = cluster.leader_mut(term) else { return Credit::None };
    let mut shown = message.previous.into_iter().chain(entries.iter().map(|entry| entry.at));
    let committed = leader.commit;
    if is_latest {
        let own = shown.filter(|at| at.term == term).map(|at| at.index);
        leader.own_from = own.chain(leader.own_from).min();
        if let Some(end) = end {
            leader.send(message.previous.map_or(end, |at| at.index), end);
        }
        if let Some(index) = end.filter(|end| *end > leader.end) {
            leader.end = index;
            let (entry, seen) = (cluster.entry(term, index), Arc::clone(&sent.seen));
            let node = cluster.nodes.entry(sent.from).or_default();
            node.shown = Some(Promise { entry, term, seen });
            if message.kind == Kind::Append && message.commit.is_none() {
                node.utmost.clone_from(&node.shown);
            }
        }
        for index in message.member_changes.indexes() {
            let listed = entries.iter().map(|entry| entry.at).find(|at| at.index == index);
            change_members(cluster, sent, listed.unwrap_or(Position { index, term }), judge);
        }
        quorums::append(cluster, sent, (end, entries));
        if let Some(commit) = message.commit {
            raise_commit(cluster, sent, term, commit, judge);
            if commit > committed {
                quorums::commit(cluster, term, commit, judge);
                judge.require(Invariant::MajorityCommits);
                // It may have learnt that from an earlier leader, or have counted copies.
                if cluster.entry(term, commit).term != term {
                    judge.require(Invariant::CommitsOwnTerm);
                }
            }
        }
    } else if shown.any(|at| at.term > term) {
        cluster.pass_on_later_entries(term, sent.to);
    } else if judge.context.quirks.configurations.is_some() {
        // Its entries may still reach a later leader.
        let is_change = |at: &Position| message.member_changes.indexes().any(|it| it == at.index);
        for at in entries.iter().map(|entry| entry.at).filter(is_change) {
            cluster.change_members(at, is_joint(sent));
        }
        quorums::append(cluster, sent, (end, entries));
    }
    if judge.context.quirks.followers_pull && message.granted == Some(false) {
        return Credit::Truncation(term);
    }
    let is_unknown = end.is_none() && message.entries > 0;
    Credit::Request { term, end: if is_unknown { Some(u64::MAX) } else { end } }
}

/// Notes a snapshot of a node that does not lead. Returns its effect as one of the last leader.
fn delegate(cluster: &mut Cluster, sent: &Sent, term: u64, end: Option<u64>) -> Option<Credit> {
    let (term, _) = cluster.leaders().rfind(|(led, _)| *led <= term)?;
    cluster.progress(term, sent.to)?.delegate = Some(sent.from);
    Some(Credit::Request { term, end })
}

/// The highest index that the leaders before a term may have committed.
fn committed_before(cluster: &Cluster, term: u64, quirks: Quirks) -> u64 {
    let mut bound = 0;
    for (_, leader) in cluster.leaders().rev().filter(|(earlier, _)| *earlier < term) {
        let Some((voters, start)) = leader.voters.zip(leader.elected_with) else { break };
        let reached = leader.copied_by(voters.fewest_copies(quirks) - 1);
        bound = bound.max(leader.commit);
        if reached > start.index {
            return bound.max(reached);
        }
    }
    u64::MAX
}

/// A leader declares an index committed.
fn raise_commit(
    cluster: &mut Cluster,
    sent: &Sent,
    term: u64,
    commit: u64,
    judge: &mut Judge<'_, '_>,
) {
    let Some(leader) = cluster.leader_mut(term) else { return };
    let quirks = judge.context.quirks;
    let (is_new, end) = (commit > leader.commit, Position { index: leader.end, term });
    leader.commit = leader.commit.max(commit);
    let is_half = leader.voters.is_some_and(|voters| {
        let with = |count: usize| leader.copied_by(count - 1) >= commit;
        is_new && with(voters.fewest_copies(quirks)) && !with(voters.copies_needed(quirks))
    });
    let since = is_half.then(|| *leader.half_since.get_or_insert((sent.seen.at, end.index)));
    let may_have_removed = quirks.shows_member_changes
        && since.is_some_and(|since| may_be_unsent(since, (sent.seen.at, end.index)));
    cluster.voters.commit(end, commit);
    let Some(leader) = cluster.leader(term).filter(|_| is_new) else { return };
    let Some((voters, start)) = leader.voters.zip(leader.elected_with) else { return };
    if may_have_removed {
        if commit > start.index {
            judge.expect_change(end.index);
        }
        return;
    }
    if commit <= start.index && commit <= committed_before(cluster, term, quirks) {
        return;
    }
    let (start, reached) = (start.index, leader.copied_by(voters.copies_needed(quirks) - 1));
    judge.check(cluster, Act::Commits { term, voters, commit, start, reached });
    if reached < commit || reached <= start {
        return;
    }
    let has_counted_itself =
        leader.copied_by(voters.fewest_copies(quirks)) < commit && voters.count() > 1;
    cluster.voters.known = cluster.voters.known.and(voters);
    if has_counted_itself && !judge.accusations.has_unknown_members {
        let (entry, seen) = (cluster.entry(term, commit), Arc::clone(&sent.seen));
        let node = cluster.nodes.entry(sent.from).or_default();
        (node.stored, node.repair) = (Some(Promise { entry, term, seen }), Repair::default());
    }
}

/// Whether the last change in a message begins a joint consensus.
fn is_joint(sent: &Sent) -> bool {
    sent.seen.message.member_changes.last().is_some_and(|it| it.form == Form::EnterJoint)
}

/// A leader sends an entry that changes the members.
fn change_members(cluster: &mut Cluster, sent: &Sent, entry: Position, judge: &mut Judge<'_, '_>) {
    cluster.change_members(entry, is_joint(sent));
    let leader = cluster.leader_mut(entry.term).filter(|_| Some(entry.term) == sent.term);
    let Some(leader) = leader.filter(|it| it.change.as_ref().is_none_or(|it| it.0 < entry.index))
    else {
        return;
    };
    let before = leader.change.replace((entry.index, Arc::clone(&sent.seen)));
    let is_second = before.is_some();
    let before = before.filter(|(index, earlier)| {
        judge.context.quirks.guarantees.configurations_differ
            || has_other_voters(earlier, *index, &sent.seen)
    });
    let commit = sent.seen.message.commit.map(|commit| commit.max(leader.commit));
    if let Some((before, commit)) = before.as_ref().zip(commit) {
        judge.check(cluster, Act::ChangesMembers { entry, before, commit });
    } else if is_second {
        judge.require(Invariant::OneChange);
    }
    let changes = sent.seen.message.member_changes;
    let content = changes.last().filter(|_| changes.indexes().last() == Some(entry.index));
    directory_ids::change(cluster, sent, content);
}

/// Whether a message shows other voters than an earlier one has at an index. KRaft repeats them to
/// update their endpoints, and may not wait for a commit.
fn has_other_voters(earlier: &Seen, index: u64, later: &Seen) -> bool {
    let [then, now] = [earlier, later].map(|seen| seen.message.member_changes);
    then.indexes().last() == Some(index)
        && then.last().zip(now.last()).is_some_and(|(then, now)| then != now)
}

/// Counts the appends with which a leader responds to refusals.
fn retry(cluster: &mut Cluster, sent: &Sent, term: u64, judge: &mut Judge<'_, '_>) -> Option<()> {
    let (message, progress) = (&sent.seen.message, cluster.progress(term, sent.to)?);
    let previous = message.previous.filter(|_| message.kind == Kind::Append)?;
    let refusal = progress.refusal.take()?;
    let is_deposed = refusal.message.term > Some(term);
    // It cannot go back behind what was acknowledged. Then the refusal has another reason.
    if is_deposed || previous.index > progress.copy() {
        progress.repeated.take_if(|it| !is_deposed && it.0.message.previous != Some(previous));
        let repeated = progress.repeated.get_or_insert_with(|| (Arc::clone(&sent.seen), 0));
        repeated.1 += 1;
        let (first, times) = repeated.clone();
        judge.check(cluster, Act::Retries { term, refusal: &refusal, first: &first, times });
    }
    Some(())
}
