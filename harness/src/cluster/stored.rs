//! Where the nodes of a cluster have kept their data.

use super::{Cluster, DiskUse};
use crate::Result;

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

    /// A file in the `private_tmp` or `image` of node `i` that a restart has lost, and that may
    /// have had data.
    pub fn lost_file(&self, i: usize) -> Result<Option<String>> {
        self.node(i).lost_file()
    }
}
