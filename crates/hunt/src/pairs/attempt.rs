//! The pairs that a run was meant to reach, and those that it has begun.

use super::evidence::Evidence;
use super::file_points::row_of;
use super::situation::Situation;
use raftq_common::file_operations::FilePoint;
use raftq_results::stored_run::TimedFact;
use serde::{Deserialize, Serialize};

/// One pair in the plan of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) situation: String,
    /// The file point within that situation, if it aims at one.
    pub(crate) point: Option<String>,
    pub(crate) fault: String,
    pub(crate) episode: usize,
    pub(crate) situation_shown_by: Evidence,
    pub(crate) fault_shown_by: Evidence,
}

impl Attempt {
    /// The same for each point at which its sweep has ended the node, in their order.
    fn at_ended_points(&self, facts: &[TimedFact]) -> Vec<Self> {
        let Evidence::EndedAt(step, _) = &self.fault_shown_by else { return Vec::new() };
        let at = |point: FilePoint| {
            let row = row_of(&point, &self.situation);
            let fault_shown_by = Evidence::EndedAt(step.clone(), point);
            let situation_shown_by = fault_shown_by.clone();
            Self { point: Some(row), situation_shown_by, fault_shown_by, ..self.clone() }
        };
        self.fault_shown_by
            .events(facts)
            .filter_map(|event| event.fact.disk())
            .flat_map(|disk| disk.ended().to_vec())
            .map(at)
            .collect()
    }

    /// A fault at a leader is also one at the leases that it keeps.
    pub(crate) fn needs_locks(&self) -> bool {
        [Situation::Lease, Situation::Leader].iter().any(|it| self.row() == it.name())
    }

    /// Its row in the coverage.
    pub(crate) fn row(&self) -> &str {
        self.point.as_ref().unwrap_or(&self.situation)
    }

    pub(crate) fn name(&self) -> String {
        match &self.point {
            Some(point) => format!("{} {point}", self.fault),
            None => format!("{} at {}", self.fault, self.situation),
        }
    }
}

/// The planned pairs, and those at further points that sweeps have come upon.
pub(crate) fn with_unplanned(planned: &[Attempt], facts: &[TimedFact]) -> Vec<Attempt> {
    let episodes = planned.chunk_by(|a, b| a.episode == b.episode);
    let made = episodes.flat_map(|pairs| pairs[0].at_ended_points(facts));
    planned.iter().cloned().chain(made.filter(|it| !planned.contains(it))).collect()
}

/// The names of the pairs that these events have begun before a time. Of a sweep, that is the last.
pub(crate) fn begun_pairs(planned: &[Attempt], facts: &[TimedFact], before_ns: u64) -> Vec<String> {
    let has_begun = |it: &&Attempt| it.fault_shown_by.begun(facts).is_some_and(|at| at < before_ns);
    let begun: Vec<_> = planned.iter().filter(has_begun).collect();
    match begun.first().filter(|it| matches!(it.fault_shown_by, Evidence::EndedAt(..))) {
        Some(sweep) => Vec::from_iter(sweep.at_ended_points(facts).last().map(Attempt::name)),
        None => begun.into_iter().map(Attempt::name).collect(),
    }
}
