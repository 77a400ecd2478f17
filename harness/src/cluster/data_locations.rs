//! Where the nodes of a cluster have kept their data.

use super::{Cluster, DiskUse, NodeAction};
use crate::Result;
use raftq_common::text::quoted_paths;
use raftq_core::rules::host_faults::Observed;

impl Cluster {
    /// What the nodes have written outside their disks so far is no data of the load.
    pub fn begin_load(&self) -> Result<()> {
        (0..self.size()).try_for_each(|i| self.node(i).begin_load())
    }

    /// How node `i` has used its disk from the last call until a power failure, if one came.
    /// Fails if the helper that serves the disk has ended.
    pub fn disk_use(&self, i: usize) -> Result<Option<DiskUse>> {
        self.node(i).disk_use()
    }

    /// Says which two nodes write to the same files, if any do. On real hosts each has its own.
    pub fn shared_files(&self) -> Result<Option<String>> {
        let files = (0..self.size()).map(|i| self.node(i).written_files());
        let files = files.collect::<Result<Vec<_>>>()?;
        let mut pairs = (0..self.size()).flat_map(|second| (0..second).map(move |i| (i, second)));
        Ok(pairs.find_map(|(first, second)| {
            let (one, other) = (&files[first], &files[second]);
            let paths = quoted_paths(&(&(&one.data & &other.all) | &(&one.all & &other.data)))?;
            Some(format!("{} and {} both write to {paths}", self.name(first), self.name(second)))
        }))
    }

    /// See [`NodeAction::ReportOtherFiles`].
    pub fn other_files(&self, i: usize) -> Result<Observed> {
        self.node(i).ask_about_files(&NodeAction::ReportOtherFiles)
    }
}
