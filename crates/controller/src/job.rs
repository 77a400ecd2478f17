//! One action of a rule on one node, and its result.

use raftq_common::disk_report::DiskReport;
use raftq_core::rules::host_faults::{Activation, HostAction, HostFault};
use raftq_core::rules::table::{Fault, ProcessAction};

/// Why a job has not done what its rule says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Nothing went wrong, but the fault had no effect, or ended early.
    Missed(String),
    /// The job failed.
    Failed(String),
    /// A fault could not be undone, so no further one may begin.
    Left(String),
}

/// What was observed of a job that was done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Success {
    /// For people.
    pub remark: Option<String>,
    /// What the fault of a disk has met.
    pub disk: Option<Box<DiskReport>>,
    /// With [`Overlap::EndsPause`]: why that pause had not lasted until then.
    pub lapsed_pause: Option<String>,
}

/// The result of a job.
pub type JobResult = Result<Success, Failure>;

/// The result of an action: done, maybe with a remark, or why it was not done.
pub type Done = Result<Option<String>, String>;

/// An action on a node, or its undoing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The fault it belongs to, by its index in the table.
    pub fault: usize,
    /// The serial number of its activation.
    pub activation: u32,
    /// The action.
    pub action: ProcessAction,
    /// Its settings, if it is a fault of the host.
    pub host: Option<Activation>,
    /// The index of the node.
    pub node: usize,
    /// Whether the action is to be undone.
    pub undo: bool,
    /// The node that is only asked for it, once.
    pub via: Option<usize>,
    /// Whether it ends or starts a container that raftq did not start.
    pub by_runtime: bool,
    /// Whether that container has to stay down until the action is undone.
    pub keeps_down: bool,
    /// How other faults of the node change it.
    pub overlap: Overlap,
}

/// How the other faults of a node change a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overlap {
    /// It is done as it is.
    #[default]
    None,
    /// Another fault keeps the node down, so there is nothing to do.
    StaysDown,
    /// Another fault keeps the node paused, so there is nothing to do.
    StaysPaused,
    /// It starts a node whose pause is not over, so the new process is paused.
    ThenPause,
    /// It ends a paused process, which is the last chance to check that pause.
    EndsPause,
}

impl Job {
    /// Does the job, by calling `perform` for each action that its node needs.
    pub fn carry_out(&self, mut perform: impl FnMut(&Self) -> JobResult) -> JobResult {
        match self.overlap {
            Overlap::None | Overlap::EndsPause => perform(self),
            Overlap::StaysDown | Overlap::StaysPaused => Ok(Success::default()),
            Overlap::ThenPause => {
                let (started, action) = (perform(self)?, ProcessAction::Pause);
                perform(&Self { action, host: None, undo: false, ..self.clone() }).map(|_| started)
            }
        }
    }

    /// Jobs of the same lane are done in order.
    #[must_use]
    pub fn lane(&self) -> usize {
        let is_of_node = self.by_runtime || self.action == ProcessAction::Stop || !self.is_slow();
        match self {
            Self { via: Some(_), .. } => 0,
            _ if is_of_node => 2 + 2 * self.node,
            Self { host: Some(_), .. } => 3 + 2 * self.node,
            _ => 1,
        }
    }

    /// Whether it brings back a node that was down, other than by undoing.
    #[must_use]
    pub(crate) fn revives(&self) -> bool {
        use ProcessAction::{Add, AddLearner, Replace, Start};
        !self.undo && matches!(self.action, Start | Add | AddLearner | Replace)
    }

    /// Whether it adds a node that was removed, other than by undoing.
    pub(crate) fn adds_member(&self) -> bool {
        !self.undo && matches!(self.action, ProcessAction::Add | ProcessAction::AddLearner)
    }

    /// Whether it waits for the cluster, or for a node that may be slow.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        use ProcessAction::{Crash, Kill, Pause, Restart, Resume, Start, Wipe};
        if self.host.is_some() {
            return self.action == ProcessAction::Host(HostAction::Command);
        }
        self.by_runtime
            || !matches!(self.action, Kill | Crash | Pause | Resume | Restart | Start | Wipe)
    }

    /// Whether it only ends a fault.
    #[must_use]
    pub fn heals(&self) -> bool {
        self.undo || matches!(self.action, ProcessAction::Start | ProcessAction::Resume)
    }

    /// Whether its node is meant to be back afterwards.
    #[must_use]
    pub fn restores(&self) -> bool {
        self.heals() || self.action == ProcessAction::Restart
    }
}

/// Whether this ends the processes of a node that raftq did not start.
pub(crate) fn ends_node(action: ProcessAction) -> bool {
    use ProcessAction::{Crash, Kill, Restart, Stop};
    matches!(action, Kill | Crash | Stop | Restart)
}

/// Whether a fault ends a node, or may make it exit. What a command does is up to its author.
#[must_use]
pub fn may_end_node(fault: &Fault) -> bool {
    let of_host = fault.host.as_ref().filter(|it| !matches!(it, HostFault::Command(_)));
    ends_node(fault.action) || of_host.is_some_and(|it| it.get().properties().may_be_fatal)
}
