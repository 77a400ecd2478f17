//! When a cluster has last committed, by the best evidence that raftq has. Pure.
//!
//! - A commit index that has risen always counts.
//! - A quorum that has confirmed the leader, on the wire or for a request, counts unless it needs a
//!   member that is behind.
//! - A quorum that says it follows a leader counts only if there was never any other evidence.
//!
//! Besides, a group does not commit while no node says that it leads it.

use raftq_common::time::Nanos;
use raftq_datapath::monitor::commits::GroupCommits;
use raftq_nemesis::steady::ReportedCommits;

/// The last commit of a cluster, or of the group that has waited longest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LastCommit {
    pub(super) at: Nanos,
    /// The group, if there are several.
    pub(super) group: Option<String>,
}

/// Follows the evidence.
#[derive(Debug, Default)]
pub(super) struct Progress {
    last: Nanos,
}

impl Progress {
    /// `None` if raftq cannot tell whether the cluster commits.
    pub(super) fn see(
        &mut self,
        now: Nanos,
        wire: &[GroupCommits],
        reported: &ReportedCommits,
    ) -> Option<LastCommit> {
        let last = self.of_cluster(now, wire, reported)?;
        let leaderless = reported.leaderless.clone().filter(|(at, _)| *at < last.at);
        Some(leaderless.map_or(last, |(at, name)| LastCommit { at, group: Some(name) }))
    }

    fn of_cluster(
        &mut self,
        now: Nanos,
        wire: &[GroupCommits],
        reported: &ReportedCommits,
    ) -> Option<LastCommit> {
        let last_of = |it: &GroupCommits| it.advanced.max(it.confirmed);
        let is_readable = wire.iter().any(|it| last_of(it).is_some());
        if wire.len() > 1 && is_readable {
            let all = wire.iter().map(|it| (last_of(it).unwrap_or(it.first_seen), it.group));
            return all.min().map(|(at, group)| LastCommit { at, group: Some(group.name()) });
        }
        let advanced = wire.iter().map(|it| it.advanced).fold(reported.advanced, Ord::max);
        let confirmed = wire.iter().map(|it| it.confirmed).fold(reported.confirmed, Ord::max);
        let is_blocked = reported.is_blocked || wire.iter().any(|it| it.is_blocked);
        // A member that is cut off may go on naming its leader.
        let is_believed = !is_readable && reported.confirmed.is_none();
        let claimed = (is_believed && reported.is_led == Some(true)).then_some(now);
        let signs = advanced.max(confirmed.max(claimed).filter(|_| !is_blocked));
        self.last = self.last.max(signs.unwrap_or_default());
        let has_election = wire.iter().any(|it| it.had_candidate);
        (is_readable || has_election || reported.is_led.is_some())
            .then_some(LastCommit { at: self.last, group: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::wire::Group;

    fn group(name: &str, confirmed: Option<u64>) -> GroupCommits {
        GroupCommits {
            group: Group::named(name.as_bytes()),
            first_seen: Nanos(2),
            advanced: None,
            confirmed: confirmed.map(Nanos),
            is_blocked: false,
            had_candidate: false,
        }
    }

    #[test]
    fn weak_evidence_never_overrules_strong_evidence() {
        let none = ReportedCommits::default;
        let led = || ReportedCommits { is_led: Some(true), ..none() };
        let confirmed = || ReportedCommits { confirmed: Some(Nanos(7)), ..led() };
        let blocked = GroupCommits { is_blocked: true, ..group("", Some(5)) };
        for (wire, reported, last) in [
            (vec![], none(), None),
            (vec![group("", None)], none(), None),
            // The only node that is asked may be the one that is cut off.
            (vec![], ReportedCommits { is_led: None, ..confirmed() }, None),
            (vec![], led(), Some(9)),
            (
                vec![],
                ReportedCommits { leaderless: Some((Nanos(4), "a".into())), ..led() },
                Some(4),
            ),
            (vec![], confirmed(), Some(7)),
            (vec![group("", Some(5))], led(), Some(5)),
            (vec![group("", Some(5))], confirmed(), Some(7)),
            (vec![blocked], confirmed(), Some(0)),
            (vec![blocked], ReportedCommits { advanced: Some(Nanos(6)), ..confirmed() }, Some(6)),
            (
                vec![group("", Some(5))],
                ReportedCommits { is_blocked: true, ..confirmed() },
                Some(0),
            ),
            (vec![group("a", Some(8)), group("b", Some(3))], confirmed(), Some(3)),
            (vec![group("a", Some(8)), group("b", None)], led(), Some(2)),
        ] {
            let seen = Progress::default().see(Nanos(9), &wire, &reported);
            assert_eq!(seen.map(|it| it.at.0), last, "{wire:?} {reported:?}");
        }
    }
}
