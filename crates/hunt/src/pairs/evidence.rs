//! What the events of a run have to show, so that a pair counts as reached.

use crate::trigger::missed_faults;
use raftq_common::disk_report::DiskReport;
use raftq_common::file_operations::{FileOperation, FilePoint};
use raftq_results::facts::Fact;
use raftq_results::stored_run::TimedFact;
use serde::{Deserialize, Serialize};

/// An event of the step with this name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Evidence {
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
    pub(crate) fn step(&self) -> &str {
        let (Self::Came(step)
        | Self::Acted(step)
        | Self::UnderWay(step)
        | Self::Affected(step)
        | Self::Traced(step)
        | Self::Held(step, _)
        | Self::EndedAt(step, _)) = self;
        step
    }

    pub(crate) fn events<'f>(&self, facts: &'f [TimedFact]) -> impl Iterator<Item = &'f TimedFact> {
        facts.iter().filter(move |it| it.rule == self.step())
    }

    /// When its step was taken, if at all.
    pub(crate) fn begun(&self, facts: &[TimedFact]) -> Option<u64> {
        self.events(facts).next().map(|it| match it.fact {
            Fact::Waited { took_ns, .. } => it.run_ns.saturating_sub(took_ns),
            _ => it.run_ns,
        })
    }

    pub(crate) fn is_in(&self, facts: &[TimedFact], fault_ns: u64) -> bool {
        self.events(facts).any(|TimedFact { fact, run_ns, .. }| {
            let is_done = matches!(fact, Fact::Done { undo: false, failed: false, .. });
            match self {
                Self::Came(_) => matches!(fact, Fact::Waited { came: true, .. }),
                Self::Acted(step) => {
                    (is_done && !missed_faults(facts).contains(step))
                        || matches!(fact, Fact::Ended { acted: 1.., .. })
                }
                Self::UnderWay(_) => is_done && *run_ns > fault_ns,
                Self::Traced(_) => matches!(fact.disk(), Some(DiskReport::Traced(_))),
                Self::Affected(_) => matches!(fact.disk(), Some(DiskReport::Affected(_))),
                Self::EndedAt(_, point) => {
                    fact.disk().is_some_and(|disk| disk.ended().contains(point))
                }
                Self::Held(_, file) => {
                    matches!(fact.disk(), Some(DiskReport::Held { at: Some(at), .. }) if at == file)
                }
            }
        })
    }

    /// The file operations that its step has traced, in the order of their first occurrence.
    pub(crate) fn traced(&self, facts: &[TimedFact]) -> Vec<FileOperation> {
        self.events(facts)
            .filter_map(|event| event.fact.disk())
            .flat_map(DiskReport::traced)
            .cloned()
            .collect()
    }
}

/// The operations before the last hold among these events, and what a power failure has lost there.
pub(crate) fn last_file_operations(facts: impl Iterator<Item = TimedFact>) -> Vec<String> {
    let (mut lines, mut lost) = (Vec::new(), None);
    for TimedFact { fact, what, nodes, .. } in facts {
        let Fact::Done { action, undo, disk, .. } = fact else { continue };
        if let Some(DiskReport::Held { last, ended, .. }) = disk {
            lines = vec![format!("{} was held at the last of: {last}", nodes.concat())];
            lines.extend(lost.take());
            let ended = ended.len();
            let doubt = format!("it was ended at {ended} points, and any of them may be the cause");
            lines.extend((ended > 1).then_some(doubt));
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

    fn held_at(last: &str, ended: &str) -> [TimedFact; 1] {
        let ended = ended.split(", ").filter_map(FilePoint::parse).collect();
        done(
            Some(DiskReport::Held { at: FileOperation::parse(last), last: last.into(), ended }),
            true,
        )
    }

    fn done(disk: Option<DiskReport>, undo: bool) -> [TimedFact; 1] {
        let fact = Fact::Done { action: "disk".into(), undo, failed: false, missed: false, disk };
        [TimedFact { run_ns: 5, rule: "a".into(), what: String::new(), nodes: Vec::new(), fact }]
    }

    #[test]
    fn a_hold_at_another_file_has_not_reached_the_point() {
        let held = Evidence::Held("a".into(), FileOperation::new(Operation::Sync, "snap/1"));
        let is_in = |last| held.is_in(&held_at(last, ""), 0);
        assert_eq!(["sync snap/7", "sync snap/7/meta"].map(is_in), [true, false]);
    }

    #[test]
    fn a_find_after_several_crashes_does_not_blame_only_the_last() {
        let lines = |points| last_file_operations(held_at("sync b", points).into_iter());
        assert_eq!(lines("after sync b").len(), 1);
        assert!(lines("after sync a, after sync b")[1].contains("at 2 points"));
    }

    #[test]
    fn a_fault_after_a_call_has_not_met_it() {
        let is_in = |fault_ns| Evidence::UnderWay("a".into()).is_in(&done(None, false), fault_ns);
        assert_eq!([4, 6].map(is_in), [true, false]);
    }

    #[test]
    fn a_disk_fault_that_has_met_no_operation_has_not_acted() {
        for evidence in [Evidence::Acted("a".into()), Evidence::Affected("a".into())] {
            let is_in = |end| evidence.is_in(&[done(None, false), done(end, true)].concat(), 0);
            assert!(is_in(Some(DiskReport::Affected(1))) && !is_in(None), "{evidence:?}");
        }
    }
}
