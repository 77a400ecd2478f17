//! How a leader repairs the log of a restarted follower.
//!
//! Many protocols do not show why a follower refuses, or where its log ends. The leader knows, and
//! shows it by where it continues.

use super::bounds::Cluster;
use super::checks::Act;
use super::{Judge, Sent};
use crate::observe::Seen;
use crate::wire::Kind;
use std::collections::VecDeque;
use std::sync::Arc;

/// Limit of the requests that are kept for a node. The oldest is forgotten first.
const REQUESTS_MAX: usize = 256;

/// What has happened since the last acknowledgement of a node.
#[derive(Debug, Default)]
pub(super) struct Repair {
    /// The requests of leaders that were delivered to it.
    pub(super) requests: VecDeque<Arc<Seen>>,
    pub(super) forgotten: usize,
    /// Its last refusal after a restart, and their number.
    pub(super) refusal: Option<Arc<Seen>>,
    pub(super) refusals: usize,
    /// Whether a leader has gone back in its log after such a refusal.
    pub(super) has_gone_back: bool,
}

impl Repair {
    pub(super) fn deliver(&mut self, request: &Arc<Seen>) {
        if self.requests.len() == REQUESTS_MAX {
            self.requests.pop_front();
            self.forgotten += 1;
        }
        self.requests.push_back(Arc::clone(request));
    }
}

/// Notes a refusal, if its sender has restarted since its last promise.
pub(super) fn refuse(cluster: &mut Cluster, sent: &Sent, judge: &Judge<'_, '_>) -> Option<()> {
    let node = cluster.nodes.get_mut(&sent.from)?;
    let incarnation = |seen| judge.context.lives.place(seen).incarnation;
    if incarnation(&node.stored.as_ref()?.seen)? < incarnation(&sent.seen)? {
        node.repair.refusal = Some(Arc::clone(&sent.seen));
        node.repair.refusals += 1;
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
