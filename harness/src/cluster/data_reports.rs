//! Where the nodes of a cluster have kept their data.

use super::{Cluster, DiskUse, NodeAction};
use crate::Result;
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

    /// See [`NodeAction::ReportOtherFiles`].
    pub fn other_files(&self, i: usize) -> Result<Observed> {
        self.node(i).ask_about_files(&NodeAction::ReportOtherFiles)
    }
}
