//! The ID of a member.
//!
//! A wiped node must not return under its old ID: see "Node IDs Must Not Be Reused" in openraft's
//! `docs::cluster_control::dynamic_membership`. So a node gets a new generation when it is added.

use std::fmt;

use openraft::type_config::alias::StoredMembershipOf;
use serde::{Deserialize, Serialize};

use crate::Types;

/// Written as the string `"[NODE,GENERATION]"`, because IDs are also keys of JSON maps.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Id {
    /// The value of `--id`. The terms in `adapter.yaml` need IDs to be ordered by it.
    pub(crate) node: u64,
    generation: u64,
}

impl Id {
    /// The ID of a node in a new cluster.
    pub(crate) fn first(node: u64) -> Self {
        Self { node, generation: 0 }
    }

    /// An unused ID, for the change that directly follows these members.
    pub(crate) fn after(members: &StoredMembershipOf<Types>, node: u64) -> Self {
        Self { node, generation: members.log_id().map_or(0, |id| id.index) + 1 }
    }

    pub(crate) fn find(members: &StoredMembershipOf<Types>, node: u64) -> Option<Self> {
        members.nodes().map(|(id, _)| *id).find(|id| id.node == node)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{},{}]", self.node, self.generation)
    }
}

impl From<Id> for String {
    fn from(id: Id) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for Id {
    type Error = serde_json::Error;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        serde_json::from_str(&text).map(|(node, generation)| Self { node, generation })
    }
}
