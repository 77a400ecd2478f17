//! Whether a member that is behind makes progress.
//!
//! A leader may step back one entry with each heartbeat until the logs match, and then send few
//! entries at a time. The wire shows both. The member's own data shows how it applies them, since
//! the values that the probe writes only rise.

use raftq_common::clock::{now, since};
use raftq_datapath::monitor::counts::Lagging;
use raftq_harness::clients::{Probe, Sessions};
use raftq_harness::cluster::Cluster;
use raftq_harness::system::{Request, Response};
use std::collections::BTreeMap;
use std::time::Duration;

/// How much longer than its limit raftq waits for a member that makes progress.
pub(super) const EXTENSION: Duration = Duration::from_secs(60);

/// A member has stopped if it made no progress for this long.
const STALLED: Duration = Duration::from_secs(5);

/// A leader passes an index backwards and forwards, and so may the next one. More is a loop.
const VISITS_MAX: u32 = 4;

/// The interval between two reads of a member's data, and their timeout.
const READ_EVERY: Duration = Duration::from_millis(500);

/// The progress of members since raftq began to wait for them.
#[derive(Clone, Default)]
pub(super) struct CatchUp {
    pub(super) wire: Lagging,
    members: BTreeMap<usize, Member>,
}

#[derive(Clone, Default)]
struct Member {
    log: Positions,
    data: Positions,
    read_at: Option<Duration>,
    advanced_at: Option<Duration>,
}

/// The last position, and how often each was reached.
#[derive(Clone, Default)]
struct Positions {
    last: Option<u64>,
    visits: BTreeMap<u64, u32>,
}

impl Positions {
    /// Whether this position is progress.
    fn advance(&mut self, at: u64) -> bool {
        if self.last.replace(at).is_none_or(|last| last == at) {
            return false;
        }
        let visits = self.visits.entry(at).or_default();
        *visits += 1;
        *visits <= VISITS_MAX
    }
}

impl CatchUp {
    /// Forgets the progress so far, when all members have caught up.
    pub(super) fn reset(&mut self) {
        self.members.clear();
    }

    /// Looks at a member again, and returns whether it has made progress lately. `sessions` read
    /// locally.
    pub(super) fn advances(&mut self, cluster: &Cluster, sessions: &Sessions, node: usize) -> bool {
        let member = self.members.entry(node).or_default();
        let mut has_advanced = self.wire.position(node).is_some_and(|at| member.log.advance(at));
        let is_due = since(*member.read_at.get_or_insert_with(now)) >= READ_EVERY;
        if is_due && cluster.adapter().reads_locally() {
            let applied = last_applied(sessions, node, cluster.size());
            has_advanced |= applied.is_some_and(|at| member.data.advance(at));
            member.read_at = Some(now());
        }
        if has_advanced {
            member.advanced_at = Some(now());
        }
        member.advanced_at.is_some_and(|at| since(at) < STALLED)
    }
}

/// The number of the latest write of the probe that a node has.
fn last_applied(sessions: &Sessions, node: usize, nodes: usize) -> Option<u64> {
    let mut session = sessions(node).ok()?;
    (0..nodes).try_fold(0_u64, |latest, via| {
        match session.call(&Request::Read { key: Probe::key(via) }, READ_EVERY).ok()? {
            Response::Value(Some(value)) => Some(latest.max(value.parse().ok()?)),
            _ => Some(latest),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stepping_back_and_then_forward_is_progress_but_a_loop_is_none() {
        let mut positions = Positions::default();
        let mut round = || [9, 8, 7, 7, 8, 9].map(|at| positions.advance(at));
        assert_eq!(round(), [false, true, true, false, true, true]);
        assert_eq!(round(), [false, true, true, false, true, true], "with the next leader");
        assert_eq!([round(), round(), round()][2], [false; 6]);
    }
}
