//! What raftq asks of a node's helper process (`raftq-host`), one JSON line each.

use super::{Context, HostFault, Remark};
use raftq_common::host_fault::DiskPlan;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// One activation of a fault on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activation {
    /// The name of its rule.
    pub rule: String,
    /// The fault.
    pub fault: HostFault,
    /// The seed of its random decisions.
    pub seed: u64,
    /// Whether it is fine if it affects nothing.
    pub optional: bool,
}

impl Activation {
    /// What the fault gets to know about it.
    #[must_use]
    pub fn context(&self) -> Context<'_> {
        Context { rule: &self.rule, seed: self.seed, optional: self.optional }
    }
}

/// Where a node is expected to keep its data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Watch {
    /// Its data directory.
    pub data: PathBuf,
    /// The patterns of other files, which have no data.
    pub not_data: Vec<String>,
    /// Whether it is known to keep all data there, so that a mount may stay without a full watch.
    pub is_known_inside: bool,
    /// Whether its disk is synced after its first start.
    pub is_start_synced: bool,
}

/// What a helper is asked to do. It answers with a [`Response`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Mount an empty disk at this directory, in place of a former one.
    Format(PathBuf, DiskPlan),
    /// Write these files to the disk, before the node starts.
    Write(Vec<(PathBuf, String)>),
    /// These are the node's processes now. Active faults apply to them and their descendants.
    Adopt(Vec<u32>),
    /// These processes belong to other nodes, even if they are descendants of this one.
    Spare(Vec<u32>),
    /// The node was sent SIGKILL, or has exited: nothing may wait for its disk any more. The remark
    /// is about the OOM killer.
    Release,
    /// Inject a fault.
    Inject(Activation),
    /// End the fault of this rule. The response says whether it has reached the node.
    /// For a rule that has ended, it fails if a wait was left uncorrected since then: the monotonic
    /// clock stays wrong.
    End(String),
    /// Pause the node with the cgroup freezer.
    Freeze,
    /// The response says whether that pause has lasted so far.
    CheckFrozen,
    /// End that pause. The response says whether it has lasted.
    Thaw,
    /// Write all that is on the disk through, as `sync` does.
    Sync,
    /// Look for data outside the data directory, from the node's next start on. Unless the response
    /// is a miss, the node has to run among the helper's mounts. It has a remark if the node has no
    /// disk, and one of the mounts cannot be watched.
    WatchOutside(Watch),
    /// Find the files that the node writes by its system calls instead. Unless the response is a
    /// miss, each start needs `--trace`.
    TraceFiles(Watch),
    /// Whether raftq is about to stop or kill a node that is traced, or has resumed it.
    SetStopped(bool),
    /// The node has ended, and its data directory is emptied.
    Wipe,
    /// The response is a miss if data outside may have outlasted a wipe. It has a remark if the
    /// node could not be watched. Either text continues "the wipe".
    ReportWipes,
    /// The response lists the files outside that the node has written, and closed.
    ReportFiles,
    /// The node has started.
    BeginLoad,
    /// Count the node's changes of its disk from now on. If the disk has lost its power since the
    /// last such request, the response has the count until the first time, or names data that was
    /// found outside.
    ReportDiskUse,
}

/// What a helper reports without being asked.
#[derive(Debug, Serialize, Deserialize)]
pub enum Notice {
    /// This rule holds a file operation, until it ends or the node is released.
    Held(String),
}

/// What was done, or why it was not.
pub type Response<T = Remark> = Result<T, String>;
