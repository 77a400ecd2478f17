//! What a fault of a disk has met, as the fact of its end has it.

use raftq_common::file_operations::{AFFECTED, FileOperation, FilePoint, HELD, TRACED};
use serde::{Deserialize, Serialize};

/// The file operations of one node during one fault. A fault that has met none has no report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskReport {
    /// Operations have failed, or were delayed.
    Affected,
    /// These occurred, in the order of their first occurrence.
    Traced(Vec<FileOperation>),
    /// The node was held.
    Held {
        /// The last operation that was held, unless it was a read.
        at: Option<FileOperation>,
        /// The operations up to that one with their real paths, for people.
        last: String,
        /// The points at which the node of a `hold: each` was ended.
        ended: Vec<FilePoint>,
    },
}

impl DiskReport {
    /// Decodes the response of a node's helper, which [`raftq_common::file_operations`] defines.
    #[must_use]
    pub fn decode(response: &str) -> Option<Self> {
        if let Some((_, last)) = response.split_once(HELD) {
            let at = FileOperation::listed(response, HELD).last();
            Some(Self::Held { at, last: last.into(), ended: FilePoint::ended(response).collect() })
        } else if response.contains(TRACED) {
            Some(Self::Traced(FileOperation::listed(response, TRACED).collect()))
        } else {
            response.contains(AFFECTED).then_some(Self::Affected)
        }
    }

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
