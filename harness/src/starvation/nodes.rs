//! How long the threads of a node have waited for a CPU: the second number of
//! `/proc/PID/task/TID/schedstat` (Documentation/scheduler/sched-stats.rst).

use crate::clock::now;
use raftq_common::process::Stat;
use std::collections::HashMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// The shortest time between two searches for the processes of a node, which read much of `/proc`.
const SEARCH_EVERY: Duration = Duration::from_secs(1);

/// The processes of one node.
#[derive(Debug, Default)]
pub(super) struct NodeWaits {
    pids: Vec<u32>,
    next_search: Duration,
    /// The total of each thread at the last reading, in nanoseconds.
    totals: HashMap<PathBuf, u64>,
}

impl NodeWaits {
    /// The longest that one thread has waited since the last reading. `None` if no process is
    /// visible; `search` then looks for new ones.
    pub(super) fn read(&mut self, search: impl FnOnce() -> Vec<u32>) -> Option<Duration> {
        self.pids.retain(|pid| Stat::of(*pid).is_some_and(Stat::lives));
        if self.pids.is_empty() && now() >= self.next_search {
            (self.pids, self.next_search) = (search(), now() + SEARCH_EVERY);
        }
        let tasks = self.pids.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/task")));
        let totals = tasks.flatten().flatten().filter_map(|task| {
            let text = fs::read_to_string(task.path().join("schedstat")).ok()?;
            Some((task.path(), text.split(' ').nth(1)?.parse::<u64>().ok()?))
        });
        let before = std::mem::replace(&mut self.totals, totals.collect());
        let grown = |(task, total): (&PathBuf, &u64)| {
            total.saturating_sub(*before.get(task).unwrap_or(total))
        };
        self.totals.iter().map(grown).max().map(Duration::from_nanos)
    }
}
