//! The nodes to which no request is sent, because raftq's process of that node does not run.
//!
//! On the host of an agent, any program may take the ports of such a node. Nodes on this host have
//! raftq's own namespaces, and are never listed here.

use super::Adapter;
use crate::system::Failure;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The names of these nodes.
#[derive(Debug, Default)]
pub(super) struct DownNodes(Mutex<BTreeSet<String>>);

impl DownNodes {
    pub(super) fn check(&self, node: &str) -> Result<(), Failure> {
        if self.names().contains(node) {
            return Err(Failure::NotDone(format!("{node} is down")));
        }
        Ok(())
    }

    fn names(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Adapter {
    /// While a node is down, no session of this adapter or its clones sends it a request.
    pub fn set_down(&self, node: &str, is_down: bool) {
        let mut names = self.inner.down.names();
        if is_down {
            names.insert(node.to_owned());
        } else {
            names.remove(node);
        }
    }

    /// Fails as a request does while the node is down.
    pub fn check_up(&self, node: &str) -> Result<(), Failure> {
        self.inner.down.check(node)
    }
}
