//! What all episodes of a run share: the cluster, its disks and its clients.

use crate::fault::Fault;
use crate::loads::Traffic;
use raftq_harness::cluster::MemberState;
use std::collections::BTreeSet;

/// The sizes of clusters in turn, and whether they have frequent snapshots. These have bugs of
/// their own, but they also repair what others have done.
pub(crate) const CLUSTERS: [(u8, bool); 12] = [
    (3, true),
    (3, false),
    (5, false),
    (3, false),
    (4, true),
    (3, true),
    (3, true),
    (3, false),
    (5, true),
    (5, false),
    (2, false),
    (3, true),
];

/// The cluster of [`Members::Alone`], and that of three voters and one other node.
pub(crate) const ALONE: (u8, bool) = (1, true);
pub(crate) const WITH_OTHER: (u8, bool) = (4, true);

/// The node of [`Members::WithOther`].
pub(crate) const OTHER: &str = "n4";

/// Disks of their own make nodes slower, so only some runs have them.
const DISKS: [Disks; 5] =
    [Disks::Strict, Disks::Shared, Disks::Shared, Disks::Default, Disks::Shared];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setup {
    pub(crate) nodes: u8,
    pub(crate) has_snapshots: bool,
    pub(crate) disks: Disks,
    pub(crate) clients: Clients,
    pub(crate) members: Members,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Members {
    /// Several nodes, which all vote.
    Voters,
    Alone,
    /// The last node is in this state.
    WithOther(MemberState),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disks {
    /// The run has no faults of hosts.
    Shared,
    /// The power fails on a default ext4.
    Default,
    Strict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clients {
    /// Moves need these.
    Shared(Traffic),
    /// Pairs need these: any node may be the one in the situation.
    PerNode,
}

impl Setup {
    /// That of the n-th run with drawn moves.
    pub(super) fn for_moves(number: usize) -> Self {
        let (nodes, has_snapshots) = CLUSTERS[number % CLUSTERS.len()];
        let traffic = match number % CLUSTERS.len() {
            1 => Traffic::Busy,
            turn if turn % 3 == 0 => Traffic::Usual,
            _ => Traffic::Light,
        };
        let (disks, clients) = (DISKS[number % DISKS.len()], Clients::Shared(traffic));
        Self { nodes, has_snapshots, disks, clients, members: Members::Voters }
    }

    /// That of a run in which nodes are often in the middle of a write.
    pub(super) const BUSY: Self = Self {
        nodes: 3,
        has_snapshots: false,
        disks: Disks::Shared,
        clients: Clients::Shared(Traffic::Busy),
        members: Members::Voters,
    };

    /// That of the n-th run with pairs. Only changes of members need a fourth node.
    pub(crate) const fn for_pairs(number: usize, is_strict: bool) -> Self {
        let disks = if is_strict { Disks::Strict } else { Disks::Default };
        let (clients, members) = (Clients::PerNode, Members::Voters);
        Self { nodes: [3, 4, 3][number % 3], has_snapshots: true, disks, clients, members }
    }

    pub(super) const fn with_members(self, members: Members) -> Self {
        let (nodes, has_snapshots) = match members {
            Members::Voters => return self,
            Members::Alone => ALONE,
            Members::WithOther(_) => WITH_OTHER,
        };
        Self { nodes, has_snapshots, members, ..self }
    }

    /// The same with faults of hosts.
    pub(super) fn with_disks(self) -> Self {
        Self {
            disks: if self.disks == Disks::Shared { Disks::Default } else { self.disks },
            ..self
        }
    }
}

/// Leaves out what a run cannot have with a node in this state.
pub(crate) fn restrict(faults: &mut BTreeSet<Fault>, state: MemberState) {
    // A learner may refuse all requests.
    let is_refused =
        |fault| state != MemberState::Removed && matches!(fault, Fault::Defragment | Fault::Call);
    faults.retain(|fault| !fault.wipes() && !is_refused(*fault));
}
