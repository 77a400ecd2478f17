//! What elections and commits mean where the messages show the content of configurations.
//!
//! A leader inherits the history of the leader that wrote its last entry. Without that, its history
//! begins with the members that it asks for votes. Its appends continue the history.

use super::bounds::{Cluster, Leader};
use super::checks::{Act, Tally};
use super::history::{History, Span};
use super::unsent_changes::may_be_in_backlog;
use super::voters::Nodes;
use super::{Judge, Sent};
use crate::membership::TakesEffect;
use crate::wire::{Entry, Kind};

/// The first message of a leader whose election was watched.
pub(super) fn lead(cluster: &mut Cluster, term: u64, judge: &mut Judge<'_, '_>) -> Option<()> {
    let effect = judge.context.quirks.configurations?;
    let leader = cluster.leader(term)?;
    let (last, candidate) = (leader.elected_with?, cluster.candidate(term, leader.node)?);
    let writer = cluster.leader(last.term).and_then(|it| it.history.as_ref());
    // Requests show no change that the candidate has yet to apply, and no joint consensus.
    let may_begin =
        effect == TakesEffect::Appended || (writer.is_none() && candidate.asked.is_some());
    let inherited = writer.and_then(|history| history.up_to(last.index));
    let mut history = inherited
        .filter(|history| history.read == last.index || !may_begin)
        .or_else(|| may_begin.then(|| History::new(effect, last.index)))?;
    history.ask(candidate.members, last.index);
    if history.read == last.index
        && let Some(tally) =
            tally(cluster, leader, &history, last.index.checked_add(1)?, leader.votes)
    {
        judge.check(cluster, Act::CountsVotes { term, tally });
    }
    cluster.leader_mut(term)?.history = Some(history);
    Some(())
}

/// Continues the history of a leader with one of its requests.
pub(super) fn append(
    cluster: &mut Cluster,
    sent: &Sent,
    (end, entries): (Option<u64>, &[Entry]),
) -> Option<()> {
    let message = Some(&sent.seen.message).filter(|it| it.kind == Kind::Append)?;
    let leader = cluster.terms.get_mut(&sent.term?)?.leader.as_mut()?;
    let (history, changes) = (leader.history.as_mut()?, message.member_changes);
    // Without a commit index, only the front of the message was read.
    let end = message.commit.and(end).or_else(|| Some(entries.last()?.at.index))?;
    let is_own = entries.last().is_some_and(|it| Some(it.at.term) == sent.term);
    if let Some(voters) = changes.unchanged().filter(|_| is_own) {
        history.list(voters, &mut cluster.roster);
    }
    let span = Span { previous: message.previous?.index, end, changes };
    let is_read = history.append(span, &mut cluster.roster).is_some();
    let was_pending = |index| {
        index <= history.read && message.commit < Some(index) && !history.has_change_from(index)
    };
    if !is_read || changes.indexes().any(was_pending) {
        leader.history = None;
    } else {
        history.reach(sent.members[1], message.commit?, leader.end);
    }
    Some(())
}

/// A leader raises its commit index.
pub(super) fn commit(
    cluster: &mut Cluster,
    term: u64,
    commit: u64,
    judge: &mut Judge<'_, '_>,
) -> Option<()> {
    let leader = cluster.leader(term)?;
    let (history, start) = (leader.history.as_ref()?, leader.elected_with?.index);
    if commit <= start || commit > history.read {
        return None;
    }
    let count = |index| tally(cluster, leader, history, index, leader.holders(index));
    let (tally, last) = (count(commit)?, history.last());
    // It may be using a further change that it has not sent, once the last one is committed.
    let is_committed = |it: Tally| it.missed.is_none() || it.needs_unseen;
    let seen = cluster.roster.behind(tally.nodes)?;
    let seen = if tally.needs_unseen { seen & !cluster.roster.unseen() } else { seen };
    if tally.missed.is_some()
        && history.effect == TakesEffect::Appended
        && last.configuration.is_one_short(seen)
        && (last.index <= start || is_committed(count(last.index)?))
    {
        let history = cluster.leader_mut(term)?.history.as_mut()?;
        let now = (judge.sent.seen.at, history.read);
        let since = *history.short_since.get_or_insert(now);
        if may_be_in_backlog(since, now) {
            judge.expect_change(now.1);
            return None;
        }
    }
    judge.check(cluster, Act::CountsCopies { term, commit, tally });
    Some(())
}

/// Counts nodes in each configuration that may be in use for an index. `None` if these are unknown,
/// or if no entry has named the members, so that `voters.rs` knows as much.
fn tally(
    cluster: &Cluster,
    leader: &Leader,
    history: &History,
    index: u64,
    nodes: Nodes,
) -> Option<Tally> {
    let is_counted = leader.voters.is_some();
    if is_counted && !history.has_change_from(1) && history.last().configuration.excluded() == 0 {
        return None;
    }
    let members = cluster.roster.behind(nodes)?;
    let latest = history.in_use(index).last()?.best_for(members);
    let is_quorum = |those| history.in_use(index).any(|it| it.best_for(those).is_quorum(those));
    let missed = (!is_quorum(members & !cluster.roster.unseen())).then_some(latest);
    Some(Tally { nodes, missed, needs_unseen: is_quorum(members | history.returning) })
}
