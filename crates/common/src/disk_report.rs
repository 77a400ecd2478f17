//! What a fault of a disk has met, as the fact of its end has it.

use crate::file_operations::{FileOperation, FilePoint};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The file operations of one node during one fault. A fault that has met none has no report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskReport {
    /// So many operations have failed, or were delayed.
    Affected(u64),
    /// These occurred, in the order of their first occurrence.
    Traced(Vec<FileOperation>),
    /// The node was held.
    Held {
        /// The last operation that was held, if that is known.
        at: Option<FileOperation>,
        /// The operations up to that one with their real paths, for people.
        last: String,
        /// The points at which the node of a `hold: each` was ended.
        ended: Vec<FilePoint>,
    },
}

impl DiskReport {
    /// The operations of a trace.
    #[must_use]
    pub fn traced(&self) -> &[FileOperation] {
        if let Self::Traced(all) = self { all } else { &[] }
    }

    /// The points at which the node was ended.
    #[must_use]
    pub fn ended(&self) -> &[FilePoint] {
        if let Self::Held { ended, .. } = self { ended } else { &[] }
    }
}

impl fmt::Display for DiskReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Affected(count) => write!(f, "operations affected: {count}"),
            Self::Traced(all) => write!(f, "file operations: {}", listed(all)),
            Self::Held { last, ended, .. } => {
                if !ended.is_empty() {
                    write!(f, "the node was ended {}; ", listed(ended))?;
                }
                write!(f, "it held the last of: {last}")
            }
        }
    }
}

fn listed(all: &[impl ToString]) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
