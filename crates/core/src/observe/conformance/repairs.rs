//! How a leader repairs the log of a restarted follower.
//!
//! Many protocols do not show why a follower refuses, or where its log ends. The leader knows, and
//! shows it by where it continues.

use super::bounds::Cluster;
use super::checks::Act;
use super::{Judge, Sent};
use crate::wire::{Invariant, Kind};
use std::sync::Arc;

/// Notes a refusal, if its sender has restarted since its last promise. It may have lost entries.
pub(super) fn refuse(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Option<()> {
    let node = cluster.nodes.get_mut(&sent.from)?;
    let incarnation = |seen| judge.context.lives.place(seen).incarnation;
    if incarnation(&node.probable.as_ref().or(node.stored.as_ref())?.seen)?
        < incarnation(&sent.seen)?
    {
        node.repair.refusal = Some(Arc::clone(&sent.seen));
        node.repair.refusals += 1;
        judge.require(Invariant::KeepsEntries);
    } else {
        // Even before a restart it does not have what it seemed to have.
        node.probable = None;
    }
    Some(())
}

/// Checks a request of a leader, if it begins earlier than the last one after such a refusal.
pub(super) fn request(cluster: &mut Cluster, sent: &Sent, judge: &mut Judge<'_, '_>) -> Option<()> {
    let (term, message) = (sent.term?, &sent.seen.message);
    let repair = &cluster.nodes.get(&sent.to)?.repair;
    let refusal = repair.refusal.as_ref().filter(|refusal| refusal.to == Some(sent.from))?;
    // Some heartbeats are appends behind index 0, or behind the commit index.
    let has_content = message.entries > 0 || message.kind == Kind::Snapshot;
    let index = message.previous.filter(|_| has_content)?.index;
    let own = repair.requests.iter().rev().filter(|request| request.message.term == sent.term);
    if own.filter_map(|request| request.message.previous).any(|before| index < before.index) {
        judge.check(cluster, Act::GoesBack { term, index, refusal, repair });
        cluster.nodes.get_mut(&sent.to)?.repair.has_gone_back = true;
    }
    Some(())
}
