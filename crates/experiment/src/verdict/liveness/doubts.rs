//! Why a time without writes may not be the fault of the system, by the run's events and messages.

use crate::node_states;
use raftq_common::check::CheckName;
use raftq_core::observe::adopted_term;
use raftq_harness::clients::Sample;
use raftq_harness::starvation::Starved;
use raftq_results::facts::{Fact, NodeState};
use raftq_results::stored_run::{StoredRun, TimedFact};
use raftq_scenario::Scenario;
use std::collections::BTreeMap;

/// So long without a write before the first fault, in ns, the cluster did not work.
const BASELINE_GAP: u64 = 3_000_000_000;

/// A leader that commits so many entries makes progress. It writes one or two by itself.
const COMMITS_MIN: u64 = 5;

/// If no write was faster than this, in ns, raftq may send more than the server can handle.
const SLOW_WRITE: u64 = 60_000_000;

/// A write that failed after this long, in ns, was given up. The server may still work on it.
const TIMED_OUT: u64 = 900_000_000;

const NO_BASELINE: &str =
    "none had succeeded before either, and the CPUs were full; use an idle host, or more `warm_up`";

/// A commit index that a leader has sent.
#[derive(Clone, Copy)]
pub(super) struct Commit {
    pub(super) at: u64,
    pub(super) term: u64,
    pub(super) index: u64,
}

/// What a run has recorded. Times are on its clock.
#[derive(Default)]
pub(in crate::verdict) struct Recorded {
    pub(super) facts: Vec<TimedFact>,
    pub(super) commits: Vec<Commit>,
    pub(super) nodes: usize,
    /// Whether the user has written `recovers_within`, which includes the start of nodes.
    pub(super) has_own_limit: bool,
}

impl Recorded {
    /// Reads the files of a run whose rules began at this time.
    pub(in crate::verdict) fn read(
        run: StoredRun<'_>,
        scenario: &Scenario,
        rules_start: u64,
    ) -> Self {
        let mut commits = Vec::new();
        if let Ok(file) = run.messages() {
            let start = rules_start.saturating_sub(file.header().lead_ns);
            let mut cluster = file.header().cluster();
            commits.extend(file.valid_events().filter_map(|event| {
                let seen = cluster.see(&event).filter(|it| it.message.kind.is_leaders())?;
                let (term, index) = adopted_term(&seen.message).zip(seen.message.commit)?;
                Some(Commit { at: start.saturating_add(seen.at.0), term, index })
            }));
        }
        let has_own_limit = scenario.limits().any(|(_, check)| check == CheckName::Recovers);
        Self {
            facts: run.facts().collect(),
            commits,
            nodes: scenario.nodes as usize,
            has_own_limit,
        }
    }

    /// The doubt about a time in which a write had to succeed.
    pub(in crate::verdict) fn doubt(
        &self,
        window: (u64, u64),
        samples: &[Sample],
        host: &Starved,
    ) -> Option<String> {
        self.failed_baseline(window.0, samples)
            .or_else(|| self.progress(window))
            .or_else(|| self.backlog(window, samples))
            .or_else(|| self.starting(window, host))
            .or_else(|| {
                let has_worked = samples.iter().any(|it| it.ok && it.known < window.0);
                (!has_worked && host.is_full()).then(|| NO_BASELINE.into())
            })
    }

    fn failed_baseline(&self, until: u64, samples: &[Sample]) -> Option<String> {
        let is_fault =
            |it: &&TimedFact| matches!(it.fact, Fact::Active { .. } | Fact::Ordered { .. });
        let first_fault = self.facts.iter().find(is_fault)?.run_ns;
        let successes = samples.iter().filter(|it| it.ok && it.known < until);
        let last = successes.map(|it| it.known).max().unwrap_or(0);
        let failures = samples.iter().filter(|it| !it.ok && it.sent >= last);
        let gap = first_fault.checked_sub(failures.map(|it| it.sent).min()?)?;
        (gap >= BASELINE_GAP).then(|| {
            let gap = super::seconds(gap);
            format!("none had succeeded in the {gap:.1} s before the first fault; lighten the load")
        })
    }

    fn progress(&self, window: (u64, u64)) -> Option<String> {
        let (first, last) = self.committed(window, COMMITS_MIN)?;
        Some(format!(
            "the leader raised its commit index from {first} to {last} meanwhile; lower the `rate` \
             of the load"
        ))
    }

    /// Whether the writes that raftq has given up could keep a slow server busy all that time.
    fn backlog(&self, window: (u64, u64), samples: &[Sample]) -> Option<String> {
        let (from, to) = window;
        let took = |write: &Sample| write.known.saturating_sub(write.sent);
        let successes = || samples.iter().filter(|write| write.ok && write.known < from);
        let fastest = successes().map(took).min().filter(|took| *took >= SLOW_WRITE)?;
        let since = successes().map(|write| write.sent).max()?;
        let failures =
            samples.iter().filter(|write| !write.ok && (since..to).contains(&write.sent));
        let given_up = failures.filter(|write| took(write) >= TIMED_OUT).count() as u64;
        let may_commit = self.commits.is_empty() || self.committed(window, 1).is_some();
        (may_commit && given_up.saturating_mul(fastest) >= to - from).then(|| {
            format!(
                "a write takes {:.2} s, so the nodes may still have worked on {given_up} of \
                 raftq's own that had timed out; with a `protocol`, raftq sees whether they commit",
                super::seconds(fastest)
            )
        })
    }

    /// The commit indexes of a leader that has committed at least so many entries. Only the second
    /// half of the time counts: in the first, it may commit what had been waiting.
    fn committed(&self, (from, to): (u64, u64), entries: u64) -> Option<(u64, u64)> {
        let (mut highest, mut terms) = (0, BTreeMap::<u64, (u64, u64)>::new());
        for commit in self.commits.iter().filter(|it| it.at <= to) {
            // A follower that is behind gets a lower index.
            highest = commit.index.max(highest);
            if commit.at >= from.midpoint(to) {
                terms.entry(commit.term).or_insert((highest, highest)).1 = highest;
            }
        }
        terms.into_values().find(|(first, last)| last - first >= entries)
    }

    /// A node that never comes up is to blame, unless the CPUs were full.
    fn starting(&self, (from, to): (u64, u64), host: &Starved) -> Option<String> {
        let [then, last] = [from.midpoint(to), u64::MAX].map(|it| node_states::at(&self.facts, it));
        let is_slow = |node: &&&String| {
            let is_in_time = last[*node] == NodeState::Up && !self.has_own_limit;
            then[*node] == NodeState::Starting && (is_in_time || host.is_full())
        };
        let slow: Vec<&str> = then.keys().filter(is_slow).map(|it| it.as_str()).collect();
        (!slow.is_empty() && 2 * slow.len() >= self.nodes).then(|| {
            format!("{} had not finished starting; raise `recovers_within`", slow.join(" and "))
        })
    }
}
