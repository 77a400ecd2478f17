//! Legal variations of Raft whose messages look like a violation.
//!
//! A check names the variation that would explain its evidence. If the description declares that
//! variation, there is no alarm. Otherwise the alarm says how to declare it.

use crate::wire::{Kind, Quirks};

/// A variation that a description can declare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Variation {
    Witnesses,
    FollowerSnapshots,
    AsyncStorage,
    Quorums,
}

impl Variation {
    /// The end of an alarm's text. It is empty unless the variation `fits` the evidence, and the
    /// user can still declare it.
    pub(super) const fn hint(self, fits: bool, quirks: Quirks) -> &'static str {
        match self {
            _ if !fits || !quirks.is_described => "",
            Self::Witnesses if quirks.guarantees.all_get_content => {
                "; raftq assumes that all nodes get the content of entries, unless the description \
                 has `quirks: [witnesses]`"
            }
            Self::FollowerSnapshots if quirks.guarantees.only_leaders_send_snapshots => {
                "; raftq assumes that only leaders send snapshots, unless the description has \
                 `quirks: [follower_snapshots]`"
            }
            Self::AsyncStorage if quirks.guarantees.stores_term_first => {
                "; raftq assumes that a node stores its term before it sends in it, unless the \
                 description has `quirks: [async_storage]`"
            }
            Self::Quorums if quirks.quorums.is_none() => {
                "; raftq assumes that a quorum is a majority, unless the description has \
                 `quorums: { elect: N, commit: N }`"
            }
            _ => "",
        }
    }
}

/// Whether a node with asynchronous storage may send such a message before it has stored the term.
pub(super) const fn may_precede_storage(kind: Kind) -> bool {
    matches!(kind, Kind::VoteRequest | Kind::HeartbeatResponse)
}
