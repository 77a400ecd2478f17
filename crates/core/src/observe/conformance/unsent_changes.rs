//! Commits that are one copy short, unless their leader has removed a member.
//!
//! A leader may use a change of members before it sends that entry. Until it does, its commit is a
//! suspect.

use super::Sent;
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::Group;
use rustc_hash::FxHashMap;

/// A leader that has removed a member sends that entry within this time, or so many entries.
const REMOVAL_SHOWS: (Nanos, u64) = (Nanos::from_secs(1), 16);

/// So many entries may wait for a slow follower, with a change behind them.
const BACKLOG_MAX: u64 = 256;

const UNSENT: &str = "a leader has committed with one copy too few, unless it had removed a member \
                      and could not send that change; repeat the run with a longer fault";

/// A time, and the highest index that a leader had sent then.
type Moment = (Nanos, u64);

/// Whether a leader may not have sent a change yet that it has used since a moment.
pub(super) fn may_be_unsent(since: Moment, now: Moment) -> bool {
    now.0.saturating_sub(since.0) < REMOVAL_SHOWS.0 || now.1 - since.1 < REMOVAL_SHOWS.1
}

/// As [`may_be_unsent`], if the change may also wait behind the entries for a slow follower.
pub(super) fn may_be_in_backlog(since: Moment, now: Moment) -> bool {
    may_be_unsent(since, now) || now.1 - since.1 < BACKLOG_MAX
}

/// For each node, its first commit that no change has explained yet.
#[derive(Debug, Default)]
pub(super) struct UnsentChanges(FxHashMap<(Group, NodeId), Moment>);

impl UnsentChanges {
    /// Notes a commit that needs a change after the index `end`.
    pub(super) fn expect(&mut self, sent: &Sent, end: u64) {
        self.0.entry((sent.seen.message.group, sent.from)).or_insert((sent.seen.at, end));
    }

    /// Looks for that change in a request of a leader.
    pub(super) fn read(&mut self, sent: &Sent) {
        let (message, now) = (&sent.seen.message, sent.seen.at);
        let leader = (message.group, sent.from);
        let Some(&since) = self.0.get(&leader) else { return };
        let mut changes = message.member_changes.indexes();
        if changes.any(|index| index > since.1 && may_be_in_backlog(since, (now, index))) {
            self.0.remove(&leader);
        }
    }

    /// After a gap, the change or the missing copy may have been in a message that was not read.
    pub(super) fn forget(&mut self) {
        self.0.clear();
    }

    /// Why `majority_commits` is undecided, if a change is still missing.
    pub(super) fn doubt(&self) -> Option<&'static str> {
        (!self.0.is_empty()).then_some(UNSENT)
    }
}
