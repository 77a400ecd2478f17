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
    /// The `rule` of [`Activation::pause`]. No rule has an empty name.
    pub const PAUSE: &str = "";

    /// A pause by the freezer, which lasts until it is ended.
    #[must_use]
    pub fn pause() -> Self {
        let year = std::time::Duration::from_secs(365 * 86_400);
        let fault = HostFault::Cpu(super::cpu::Cpu::Pauses(year, 2 * year));
        Self { rule: Self::PAUSE.into(), fault, seed: 0, optional: false }
    }

    /// What the fault gets to know about it.
    #[must_use]
    pub fn context(&self) -> Context<'_> {
        Context { rule: &self.rule, seed: self.seed, optional: self.optional }
    }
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
    /// Write all that is on the disk through, as `sync` does.
    Sync,
}

/// What a helper reports without being asked.
#[derive(Debug, Serialize, Deserialize)]
pub enum Notice {
    /// This rule holds a file operation, until it ends or the node is released.
    Held(String),
}

/// What was done, or why it was not.
pub type Response<T = Remark> = Result<T, String>;
