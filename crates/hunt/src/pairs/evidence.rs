//! What the events of a run have to show, so that a pair counts as reached.

use super::file_points::row_of;
use super::situation::Situation;
use raftq_common::file_operations::{AFFECTED, FileOperation, FilePoint, HELD, TRACED};
use raftq_results::facts::Fact;
use raftq_results::stored_run::TimedFact;
use serde::{Deserialize, Serialize};

/// One pair in the plan of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(super) situation: String,
    /// The file point within that situation, if it aims at one.
    pub(super) point: Option<String>,
    pub(super) fault: String,
    pub(super) episode: usize,
    pub(super) situation_shown_by: Evidence,
    pub(super) fault_shown_by: Evidence,
}

/// An event of the step with this name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Evidence {
    /// What it waits for has come.
    Came(String),
    /// It has acted on a packet or a node.
    Acted(String),
    /// Its call was still under way when the fault began.
    UnderWay(String),
    /// It has made a file operation fail.
    Affected(String),
    /// It has listed file operations.
    Traced(String),
    /// It has held this operation, and not another one that has the same pattern.
    Held(String, FileOperation),
    /// Its node was ended at this point, among others.
    EndedAt(String, FilePoint),
}

impl Evidence {
    fn events<'f>(&self, facts: &'f [TimedFact]) -> impl Iterator<Item = &'f TimedFact> {
        let (Self::Came(step)
        | Self::Acted(step)
        | Self::UnderWay(step)
        | Self::Affected(step)
        | Self::Traced(step)
        | Self::Held(step, _)
        | Self::EndedAt(step, _)) = self;
        facts.iter().filter(move |it| it.rule == *step)
    }

    /// When its step was taken, if at all.
    pub(super) fn begun(&self, facts: &[TimedFact]) -> Option<u64> {
        self.events(facts).next().map(|it| match it.fact {
            Fact::Waited { took_ns, .. } => it.run_ns.saturating_sub(took_ns),
            _ => it.run_ns,
        })
    }

    pub(super) fn is_in(&self, facts: &[TimedFact], fault_ns: u64) -> bool {
        self.events(facts).any(|TimedFact { fact, what, run_ns, .. }| {
            let is_done = matches!(fact, Fact::Done { undo: false, failed: false, .. });
            match self {
                Self::Came(_) => matches!(fact, Fact::Waited { came: true, .. }),
                Self::Acted(_) => is_done || matches!(fact, Fact::Ended { acted: 1.., .. }),
                Self::UnderWay(_) => is_done && *run_ns > fault_ns,
                Self::Traced(_) => what.contains(TRACED),
                Self::Affected(_) => what.contains(AFFECTED),
                Self::EndedAt(_, point) => FilePoint::ended(what).any(|it| it == *point),
                Self::Held(_, file) => {
                    FileOperation::listed(what, HELD).last().as_ref() == Some(file)
                }
            }
        })
    }

    /// The file operations that its step has traced, in the order of their first occurrence.
    pub(super) fn traced(&self, facts: &[TimedFact]) -> Vec<FileOperation> {
        self.events(facts).flat_map(|it| FileOperation::listed(&it.what, TRACED)).collect()
    }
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
            .flat_map(|it| FilePoint::ended(&it.what))
            .map(at)
            .collect()
    }

    pub(crate) fn needs_locks(&self) -> bool {
        self.situation == Situation::Lease.name()
    }

    /// Its row in the matrix.
    pub(super) fn row(&self) -> &str {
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
pub(super) fn with_unplanned(planned: &[Attempt], facts: &[TimedFact]) -> Vec<Attempt> {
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

/// The operations before the last hold among these events, and what a power failure has lost there.
pub(crate) fn last_file_operations(facts: impl Iterator<Item = TimedFact>) -> Vec<String> {
    let (mut lines, mut lost) = (Vec::new(), None);
    for TimedFact { fact, what, nodes, .. } in facts {
        let Fact::Done { action, undo, .. } = fact else { continue };
        if let Some((_, operations)) = what.split_once(HELD) {
            lines = vec![format!("{} was held at the last of: {operations}", nodes.concat())];
            lines.extend(lost.take());
        } else if action == "power_failure" && !undo {
            lost = Some(what);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::host_fault::Operation;

    fn done(what: &str, undo: bool) -> [TimedFact; 1] {
        let fact = Fact::Done { action: "disk".into(), undo, failed: false };
        [TimedFact { run_ns: 5, rule: "a".into(), what: what.into(), nodes: Vec::new(), fact }]
    }

    #[test]
    fn a_hold_at_another_file_has_not_reached_the_point() {
        let held = Evidence::Held("a".into(), FileOperation::new(Operation::Sync, "snap/1"));
        let is_in = |list| held.is_in(&done(&format!("{HELD}{list}"), true), 0);
        assert_eq!(
            ["write x, sync snap/7", "sync snap/7, sync snap/7/meta"].map(is_in),
            [true, false]
        );
    }

    #[test]
    fn a_fault_after_a_call_has_not_met_it() {
        let is_in = |fault_ns| Evidence::UnderWay("a".into()).is_in(&done("", false), fault_ns);
        assert_eq!([4, 6].map(is_in), [true, false]);
    }
}
