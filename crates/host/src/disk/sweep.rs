//! The state of `hold: each`: at which file points a node has been ended, and where it waits now.

use raftq_common::file_operations::{FileOperation, FilePoint};

/// The most points of one activation. Only names that vary in an unknown way lead to so many.
const POINTS_MAX: usize = 1000;

#[derive(Default)]
pub(super) struct Sweep {
    /// The points at which the present process will wait, and at which it does.
    chosen: Vec<FilePoint>,
    waiting: Vec<FilePoint>,
    ended: Vec<FilePoint>,
}

impl Sweep {
    /// The point at which this operation has to wait, if any.
    pub(super) fn choose(&mut self, file: &FileOperation, except: &[String]) -> Option<FilePoint> {
        let is_new = |it: &FilePoint| {
            !self.chosen.contains(it)
                && !self.ended.contains(it)
                && !except.contains(&it.to_string())
        };
        let point = file.points().into_iter().find(is_new);
        let point = point.filter(|_| self.chosen.len() + self.ended.len() < POINTS_MAX)?;
        self.chosen.push(point.clone());
        Some(point)
    }

    pub(super) fn wait_at(&mut self, point: FilePoint) {
        self.waiting.push(point);
    }

    /// The points that the process has not reached are left for the next one.
    pub(super) fn end_process(&mut self) {
        self.ended.append(&mut self.waiting);
        self.chosen.clear();
    }

    /// The points at which processes were ended.
    pub(super) fn ended(&self) -> Vec<FilePoint> {
        self.ended.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::host_fault::Operation;

    #[test]
    fn a_point_is_held_until_a_process_has_ended_there() {
        let (mut sweep, except) = (Sweep::default(), ["before sync *.wal".to_owned()]);
        let file = FileOperation::new(Operation::Sync, "1.wal");
        let point = sweep.choose(&file, &except).expect("one side is left");
        assert_eq!(sweep.choose(&file, &except), None);
        sweep.end_process();
        assert_eq!(
            (sweep.ended(), sweep.choose(&file, &except)),
            (Vec::new(), Some(point.clone()))
        );
        sweep.wait_at(point);
        sweep.end_process();
        assert_eq!(sweep.ended(), FilePoint::parse("after sync *.wal").as_slice());
        assert_eq!(sweep.choose(&file, &except), None);
    }
}
