//! Actions on nodes.

use super::host_faults::HostAction;
use raftq_common::keyword::Keyword;
use serde::{Deserialize, Serialize};

/// Actions on a node: on its process, and on its membership of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ProcessAction {
    /// SIGKILL; undone by starting it again with its data.
    Kill,
    /// The same, and no packet to or from it passes until it is started again.
    Crash,
    /// SIGSTOP; undone by SIGCONT.
    Pause,
    /// SIGKILL, and started again at once with its data.
    Restart,
    /// SIGKILL, and started again at once without its data.
    Wipe,
    /// Starts one that is down, with its data.
    Start,
    /// SIGTERM, then SIGKILL; undone by starting it again with its data.
    Stop,
    /// SIGCONT to one that was paused.
    Resume,
    /// Node by node: stopped, started, and waited for until all follow one leader.
    Roll,
    /// Added to the cluster that it was removed from, without its data.
    Add,
    /// Removed from the cluster, and stopped; undone by adding it.
    Remove,
    /// Removed and added again.
    Replace,
    /// Made the leader.
    Transfer,
    /// Made to take a snapshot and to drop its log.
    Compact,
    /// Made to rewrite its database.
    Defragment,
    /// Added without a vote.
    AddLearner,
    /// Given its vote.
    Promote,
    /// A rolling restart with the release of `upgrade_to`.
    Upgrade,
    /// A rolling restart with the first release.
    Downgrade,
    /// A request that its adapter lists under this name.
    Call(Keyword),
    /// A fault of its host.
    Host(HostAction),
}

impl ProcessAction {
    /// Whether it removes a node's data, or its end does.
    #[must_use]
    pub const fn wipes(self) -> bool {
        matches!(self, Self::Wipe | Self::Add | Self::AddLearner | Self::Remove | Self::Replace)
    }

    /// Those of processes and members, in the order in which they are listed in output.
    pub const ALL: [Self; 19] = [
        Self::Kill,
        Self::Crash,
        Self::Stop,
        Self::Start,
        Self::Pause,
        Self::Resume,
        Self::Restart,
        Self::Roll,
        Self::Wipe,
        Self::Replace,
        Self::Add,
        Self::Remove,
        Self::Transfer,
        Self::Compact,
        Self::Defragment,
        Self::AddLearner,
        Self::Promote,
        Self::Upgrade,
        Self::Downgrade,
    ];

    /// A crash after which the disk has only what was synced.
    pub const POWER_FAILURE: Self = Self::Host(HostAction::PowerFailure);

    /// One for each name.
    pub fn each() -> impl Iterator<Item = Self> {
        let of_hosts = HostAction::ALL.iter().copied().map(Self::Host);
        Self::ALL.into_iter().chain([Self::Call(Keyword::new(""))]).chain(of_hosts)
    }

    /// Whether it is a request that leaves the process and the members alone, and is repeated if a
    /// fault interrupts it.
    #[must_use]
    pub const fn is_maintenance(self) -> bool {
        matches!(self, Self::Compact | Self::Defragment | Self::Call(_))
    }

    /// Whether the node's host is gone, so that no packet passes until it is started again.
    #[must_use]
    pub fn takes_host_down(self) -> bool {
        matches!(self, Self::Crash | Self::POWER_FAILURE)
    }

    /// Whether it changes the members of the cluster, or their votes.
    #[must_use]
    pub fn changes_members(self) -> bool {
        matches!(self, Self::Add | Self::AddLearner | Self::Promote | Self::Remove | Self::Replace)
    }

    /// Whether it changes the host of a node that goes on running.
    #[must_use]
    pub fn impairs_host(self) -> bool {
        matches!(self, Self::Host(_)) && self != Self::POWER_FAILURE
    }

    /// Its word in rule files.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Crash => "crash",
            Self::Pause => "pause",
            Self::Restart => "restart",
            Self::Wipe => "wipe",
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Resume => "resume",
            Self::Roll => "rolling restart",
            Self::Add => "add",
            Self::Remove => "remove",
            Self::Replace => "replace",
            Self::Transfer => "transfer",
            Self::Compact => "compact",
            Self::Defragment => "defragment",
            Self::AddLearner => "add learner",
            Self::Promote => "promote",
            Self::Upgrade => "upgrade",
            Self::Downgrade => "downgrade",
            Self::Call(_) => "call",
            Self::Host(action) => action.name(),
        }
    }

    /// The words of all, for messages.
    #[must_use]
    pub fn words() -> String {
        Self::each()
            .filter(|it| *it != Self::Host(HostAction::Damage))
            .map(Self::name)
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Whether no packet to or from a node may pass while it is being done. The silence ends when
    /// it is done; for a crash, when the node has been started again.
    #[must_use]
    pub fn silences(self) -> bool {
        self.kills() || self == Self::Pause
    }

    /// Whether it ends the node's processes at once.
    #[must_use]
    pub fn kills(self) -> bool {
        self.takes_host_down() || matches!(self, Self::Kill | Self::Restart | Self::Wipe)
    }

    /// What undoes it, as text; `None` if it is over at once.
    #[must_use]
    pub fn undone_by(self) -> Option<&'static str> {
        match self {
            Self::Kill | Self::Crash | Self::Stop | Self::POWER_FAILURE => Some("started again"),
            Self::Host(action) => action.lasts().then_some("back to normal"),
            Self::Pause => Some("resumed"),
            Self::Remove => Some("added back"),
            _ => None,
        }
    }
}
