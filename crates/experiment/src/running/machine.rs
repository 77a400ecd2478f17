//! A node that raftq did not start, as the harness acts on it.

use raftq_common::Error;
use raftq_common::error::Result;
use raftq_core::rules::host_faults::Observed;
use raftq_harness::adapter::{Joining, Program};
use raftq_harness::cluster::{Machine, NodeAction};
use raftq_nemesis::foreign::{Foreign, NOT_ALLOWED};
use raftq_nemesis::permission::Permission;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

pub(super) struct ForeignNode {
    pub(super) all: Arc<Foreign>,
    pub(super) node: usize,
    pub(super) permission: Option<Permission>,
    /// What is shown in the place of its binary's path.
    pub(super) origin: String,
}

impl fmt::Debug for ForeignNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForeignNode").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Machine for ForeignNode {
    fn path(&self, _: &Joining) -> Result<PathBuf> {
        Ok(self.origin.clone().into())
    }

    fn program(&self) -> Result<Program> {
        Ok(Program { path: self.origin.clone(), ..Program::default() })
    }

    fn act(&mut self, action: &NodeAction) -> Result<Observed> {
        let permission = self.permission.ok_or_else(|| Error::new(NOT_ALLOWED))?;
        self.all.act(permission, self.node, action, true).map_err(Error::new)
    }

    fn pids(&self) -> Vec<u32> {
        self.all.pids(self.node)
    }

    /// Its runtime gets the exit status, and starts it again.
    fn ended(&mut self) -> Option<String> {
        None
    }
}
