//! The file operations that have led to one that is held.

use raftq_common::host_fault::Operation;
use raftq_common::text::shown;
use std::collections::VecDeque;
use std::fmt;
use std::path::{Path, PathBuf};

const KEPT_MAX: usize = 8;

/// Each with how often it has occurred in a row.
#[derive(Default)]
pub(super) struct LastOperations(VecDeque<(Operation, PathBuf, u64)>);

impl LastOperations {
    pub(super) fn add(&mut self, operation: Operation, path: &Path) {
        match self.0.back_mut().filter(|last| last.0 == operation && last.1 == path) {
            Some(last) => last.2 += 1,
            None => self.0.push_back((operation, path.into(), 1)),
        }
        self.0.drain(..self.0.len().saturating_sub(KEPT_MAX));
    }
}

impl fmt::Display for LastOperations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one = |(operation, path, times): &(Operation, PathBuf, u64)| {
            let times = if *times > 1 { format!(" ({times}x)") } else { String::new() };
            format!("{} {}{times}", operation.word(), shown(&path.to_string_lossy()))
        };
        f.write_str(&self.0.iter().map(one).collect::<Vec<_>>().join(", "))
    }
}
