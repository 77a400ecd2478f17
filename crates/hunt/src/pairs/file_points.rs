//! The file operations that a system's runs have shown, and the situations that lead to each.

use super::situation::Situation;
use raftq_common::file_operations::FileOperation;
use raftq_common::host_fault::Operation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most operations that are kept. Only names that vary in an unknown way lead to so many.
const OPERATIONS_MAX: usize = 500;

/// After so many misses in one situation, another one is tried.
const MISSES_MAX: u32 = 3;

/// The moment before or after a file operation.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Point {
    pub(super) file: FileOperation,
    pub(super) is_after: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct FilePoints(Vec<(FileOperation, BTreeMap<String, Sightings>)>);

/// One operation in one situation.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Sightings {
    /// Its place among the operations of the last trace.
    place: usize,
    missed: u32,
}

impl Point {
    pub(super) fn name(&self, situation: Situation) -> String {
        let side = if self.is_after { "after" } else { "before" };
        let FileOperation { operation, files } = &self.file;
        format!("{side} {} of '{files}' at {}", operation.word(), situation.name())
    }
}

impl FilePoints {
    pub(super) fn add_trace(&mut self, situation: &str, traced: Vec<FileOperation>) {
        for (place, file) in traced.into_iter().enumerate() {
            if self.0.len() < OPERATIONS_MAX && self.0.iter().all(|it| it.0 != file) {
                self.0.push((file.clone(), BTreeMap::new()));
            }
            if let Some(own) = self.sightings(&file, situation) {
                own.place = place;
            }
        }
    }

    /// Notes that an operation was awaited in vain.
    pub(super) fn miss(&mut self, file: &FileOperation, situation: &str) {
        if let Some(own) = self.sightings(file, situation) {
            own.missed = own.missed.saturating_add(1);
        }
    }

    fn sightings(&mut self, file: &FileOperation, situation: &str) -> Option<&mut Sightings> {
        Some(self.0.iter_mut().find(|it| it.0 == *file)?.1.entry(situation.into()).or_default())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Point> {
        let sides = |file: &FileOperation| {
            [false, true].map(|is_after| Point { file: file.clone(), is_after })
        };
        self.0.iter().flat_map(move |(file, _)| sides(file))
    }

    /// The situations in which an operation is aimed at, and its place in each.
    ///
    /// What a follower does anyway is a single point. Any other rename is one in each procedure
    /// that has it: a recovery and a compaction may replace the same file.
    pub(super) fn ways_to(&self, file: &FileOperation) -> Vec<(Situation, usize)> {
        let Some((_, seen)) = self.0.iter().find(|it| it.0 == *file) else { return Vec::new() };
        let mut ways: Vec<_> =
            Situation::all().filter_map(|it| Some((it, seen.get(it.name())?))).collect();
        ways.sort_by_key(|(it, own)| (own.missed / MISSES_MAX, !it.resumes()));
        let procedures = ways.iter().take_while(|(it, own)| {
            file.operation == Operation::Rename
                && *it != Situation::Follower
                && it.resumes()
                && own.missed < MISSES_MAX
        });
        ways.truncate(procedures.count().max(1));
        ways.into_iter().map(|(it, own)| (it, own.place)).collect()
    }
}
