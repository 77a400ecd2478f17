//! When each Raft group of a cluster last had a leader, as its nodes report that. Pure.

use raftq_harness::adapter::HealthReport;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The last response of one node.
pub(super) struct Response {
    pub(super) at: Duration,
    /// Whether the node follows the cluster's leader. Otherwise it may list a deleted group.
    pub(super) is_current: bool,
    pub(super) report: Arc<HealthReport>,
}

/// The groups that exist.
#[derive(Debug, Default)]
pub(super) struct Groups {
    led: BTreeMap<String, Duration>,
    /// The times of the responses that were taken in.
    read: Vec<Duration>,
    /// The group that has been without a leader for longest, and since when.
    oldest: Option<(Duration, String)>,
}

impl Groups {
    /// The group that has had no leader for longest, and since when. `None` if all have one.
    pub(super) fn see(&mut self, responses: &[Response]) -> Option<(Duration, String)> {
        let times: Vec<Duration> = responses.iter().map(|it| it.at).collect();
        if times != self.read {
            self.read = times;
            self.oldest = self.take_in(responses);
        }
        self.oldest.clone()
    }

    fn take_in(&mut self, responses: &[Response]) -> Option<(Duration, String)> {
        let mut led = BTreeMap::new();
        for Response { at, report, .. } in responses.iter().filter(|it| it.is_current) {
            for name in &report.groups {
                led.entry(name.clone()).or_insert_with(|| *self.led.get(name).unwrap_or(at));
            }
        }
        let mut have_leader = BTreeSet::new();
        for Response { at, report, .. } in responses {
            for name in &report.led_groups {
                led.entry(name.clone()).and_modify(|last| *last = (*last).max(*at)).or_insert(*at);
                have_leader.insert(name);
            }
        }
        self.led = led;
        let without = self.led.iter().filter(|(name, _)| !have_leader.contains(name));
        without.map(|(name, at)| (*at, name.clone())).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a group.
    fn response(at: u64, is_current: bool, groups: &str, led: &str) -> Response {
        let [groups, led_groups] = [groups, led].map(|it| it.chars().map(Into::into).collect());
        let report = Arc::new(HealthReport { groups, led_groups, problems: Vec::new() });
        Response { at: Duration::from_secs(at), is_current, report }
    }

    #[test]
    fn a_group_waits_from_its_last_leader_on_unless_only_an_isolated_node_lists_it() {
        let mut groups = Groups::default();
        assert_eq!(groups.see(&[response(1, true, "ab", "ab"), response(1, true, "ab", "")]), None);
        let later = [response(9, false, "ab", ""), response(9, true, "b", "")];
        assert_eq!(groups.see(&later), Some((Duration::from_secs(1), "b".into())));
        assert_eq!(
            groups.see(&[response(10, false, "ab", ""), response(10, true, "b", "b")]),
            None
        );
    }
}
