//! The file operations that a system's runs have shown, and the situations that lead to each.

use super::disturbance::Disturbance;
use super::situation::Situation;
use raftq_common::file_operations::{FileOperation, FilePoint};
use raftq_common::host_fault::Operation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most operations that are kept. Only names that vary in an unknown way lead to so many.
const OPERATIONS_MAX: usize = 500;

/// After so many misses in one situation, another one is tried.
const MISSES_MAX: u32 = 2;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct FilePoints(Vec<(FileOperation, BTreeMap<String, Sightings>)>);

/// One operation in one situation.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Sightings {
    missed: u32,
}

/// The row of a point in the coverage.
pub(crate) fn row_of(point: &FilePoint, situation: &str) -> String {
    let FileOperation { operation, files } = &point.file;
    format!("{} {} of '{files}' at {situation}", point.side(), operation.word())
}

impl FilePoints {
    pub(crate) fn add(&mut self, file: &FileOperation, situation: &str) {
        if self.0.len() < OPERATIONS_MAX && self.0.iter().all(|it| it.0 != *file) {
            self.0.push((file.clone(), BTreeMap::new()));
        }
        self.sightings(file, situation);
    }

    /// Notes that an operation was awaited in vain.
    pub(crate) fn miss(&mut self, file: &FileOperation, situation: &str) {
        if let Some(own) = self.sightings(file, situation) {
            own.missed = own.missed.saturating_add(1);
        }
    }

    pub(crate) fn was_missed(&self, file: &FileOperation) -> bool {
        self.0.iter().any(|it| it.0 == *file && it.1.values().any(|own| own.missed > 0))
    }

    fn sightings(&mut self, file: &FileOperation, situation: &str) -> Option<&mut Sightings> {
        Some(self.0.iter_mut().find(|it| it.0 == *file)?.1.entry(situation.into()).or_default())
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = FilePoint> {
        self.0.iter().flat_map(|(file, _)| file.points())
    }

    /// The situations in which an operation was seen.
    pub(crate) fn seen_in(&self, file: &FileOperation) -> Vec<Situation> {
        let seen = self.0.iter().find(|it| it.0 == *file).map(|it| &it.1);
        Situation::named(seen.into_iter().flat_map(BTreeMap::keys).map(String::as_str))
    }

    /// The situations in which an operation gets a fault. What matters for a second procedure is
    /// the first one, whatever else has the same operation.
    pub(crate) fn ways_for(&self, file: &FileOperation, fault: Disturbance) -> Vec<Situation> {
        let usual = self.ways_to(file);
        let is_way = |at: &Situation| usual.contains(at) || (fault.is_procedure() && at.rewrites());
        self.seen_in(file).into_iter().filter(is_way).collect()
    }

    /// The situations in which an operation gets any fault.
    ///
    /// What a follower does anyway is a single point. Any other rename is one in each procedure
    /// that has it: a recovery and a compaction may replace the same file.
    fn ways_to(&self, file: &FileOperation) -> Vec<Situation> {
        let Some((_, seen)) = self.0.iter().find(|it| it.0 == *file) else { return Vec::new() };
        let mut ways: Vec<_> = self
            .seen_in(file)
            .into_iter()
            .filter_map(|it| Some((it, seen.get(it.name())?)))
            .collect();
        ways.sort_by_key(|(it, own)| (own.missed / MISSES_MAX, !it.resumes()));
        let procedures = ways.iter().take_while(|(it, own)| {
            file.operation == Operation::Rename
                && *it != Situation::Follower
                && it.resumes()
                && own.missed < MISSES_MAX
        });
        let count = procedures.count().max(1);
        let ways = ways.into_iter().enumerate().filter(|(place, (it, own))| {
            *place < count || (it.stores_vote() && own.missed < MISSES_MAX)
        });
        ways.map(|(_, (it, _))| it).collect()
    }
}
