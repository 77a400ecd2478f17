//! One action of a rule on one node, and its result.

use crate::rules::host_faults::{Activation, HostAction};
use crate::rules::table::ProcessAction;

/// Why a job has not done what its rule says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// Nothing went wrong, but the fault had no effect, or ended early.
    Missed(String),
    /// The job failed.
    Failed(String),
    /// A fault could not be undone, so no further one may begin.
    Left(String),
}

/// A remark on a job that was done, or its failure.
pub(super) type JobResult = Result<Option<String>, Failure>;

/// The result of an action: done, maybe with a remark, or why it was not done.
pub(super) type Done = Result<Option<String>, String>;

/// An action on a node, or its undoing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Job {
    /// The fault it belongs to, by its index in the table.
    pub(super) fault: usize,
    /// The action.
    pub(super) action: ProcessAction,
    /// Its settings, if it is a fault of the host.
    pub(super) host: Option<Activation>,
    /// The index of the node.
    pub(super) node: usize,
    /// Whether the action is to be undone.
    pub(super) undo: bool,
    /// The node that is only asked for it, once.
    pub(super) via: Option<usize>,
    /// Whether it ends or starts a container that raftq did not start.
    pub(super) by_runtime: bool,
    /// Whether that container has to stay down until the action is undone.
    pub(super) keeps_down: bool,
}

impl Job {
    /// Whether it brings back a node that was down, other than by undoing.
    #[must_use]
    pub(super) fn revives(&self) -> bool {
        use ProcessAction::{Add, AddLearner, Replace, Start};
        !self.undo && matches!(self.action, Start | Add | AddLearner | Replace)
    }

    /// Whether it waits for the cluster, or for a node that may be slow.
    pub(super) fn is_slow(&self) -> bool {
        use ProcessAction::{Crash, Kill, Pause, Restart, Resume, Start, Wipe};
        if self.host.is_some() {
            return self.action == ProcessAction::Host(HostAction::Command);
        }
        self.by_runtime
            || !matches!(self.action, Kill | Crash | Pause | Resume | Restart | Start | Wipe)
    }

    /// Whether it only ends a fault.
    pub(super) fn heals(&self) -> bool {
        self.undo || matches!(self.action, ProcessAction::Start | ProcessAction::Resume)
    }

    /// Whether its node is meant to be back afterwards.
    pub(super) fn restores(&self) -> bool {
        self.heals() || self.action == ProcessAction::Restart
    }
}

/// Whether this ends the processes of a node that raftq did not start.
pub(super) fn ends_node(action: ProcessAction) -> bool {
    use ProcessAction::{Crash, Kill, Restart, Stop};
    matches!(action, Kill | Crash | Stop | Restart)
}
