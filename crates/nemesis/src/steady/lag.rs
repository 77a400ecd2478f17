//! Finds the nodes that are behind, by their commit indexes. Pure.
//!
//! No number of entries would fit all clusters. So a node is behind if it takes long to reach an
//! index that another node had.

use raftq_core::membership::NodeBits;
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest that a node may take. Some leaders pass a commit on only with a heartbeat.
const LAG_MAX: Duration = Duration::from_secs(2);

/// The progress of all nodes.
#[derive(Debug, Default)]
pub(super) struct Lag {
    highest: Option<u64>,
    /// When that has last risen.
    pub(super) advanced: Option<Duration>,
    nodes: BTreeMap<usize, Chase>,
}

/// The index that a node has to reach next.
#[derive(Debug)]
struct Chase {
    target: u64,
    since: Duration,
    /// A node is behind until it has shown otherwise.
    is_behind: bool,
}

impl Lag {
    /// Takes in the index of each node that reports one, and returns those that are behind.
    pub(super) fn see(&mut self, now: Duration, indexes: &[Option<u64>]) -> NodeBits {
        let Some(highest) = indexes.iter().copied().max().flatten() else { return 0 };
        self.advanced = self.highest.filter(|it| highest > *it).map(|_| now).or(self.advanced);
        self.highest = self.highest.max(Some(highest));
        let mut behind = 0;
        for (node, index) in indexes.iter().enumerate().filter_map(|(i, it)| Some((i, (*it)?))) {
            let first = Chase { target: highest, since: now, is_behind: true };
            let chase = self.nodes.entry(node).or_insert(first);
            let is_late = now > chase.since + LAG_MAX;
            if index >= chase.target.min(highest) {
                let is_behind = chase.is_behind && is_late && index < highest;
                *chase = Chase { target: highest, since: now, is_behind };
            } else {
                chase.is_behind |= is_late;
            }
            behind |= NodeBits::from(chase.is_behind) << node;
        }
        behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the second node is behind in each second, while the first commits 100 entries.
    fn behind(index: impl Fn(u64) -> u64) -> String {
        let mut lag = Lag::default();
        let look = |t| lag.see(Duration::from_secs(t), &[Some(100 * t), Some(index(t)), None]);
        (10..20).map(look).map(|nodes| if nodes == 0b10 { 'b' } else { '.' }).collect()
    }

    #[test]
    fn a_node_is_behind_as_long_as_it_takes_long_to_reach_an_index() {
        assert_eq!(behind(|t| 100 * t - 50), "b.........");
        assert_eq!(behind(|t| 100 * t - 400), "bbbbbbbbbb");
        assert_eq!(behind(|t| if (12..18).contains(&t) { 1_100 } else { 100 * t }), ".....bbb..");
    }
}
