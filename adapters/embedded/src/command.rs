//! The commands that clients propose, and their results.
//!
//! A command is the data of a Raft entry, as one JSON object:
//! `{"id":[node,number],"op":"put","key":"k","value":"v"}`, also `cas` with `from` and `to`, and
//! `delete` with a key. `from: null` means that the key must be absent. The `claim` of a joining
//! node has its `name` and the number of its directory. The entry with which a new leader begins
//! its term has no data. Membership changes are in `members.rs`.

use serde::{Deserialize, Serialize};

/// Identifies a proposal: the node that received it from a client, and a number that this node
/// never uses again.
pub(crate) type CommandId = (u64, u64);

/// The data of one entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command {
    /// Identifies the proposal.
    pub(crate) id: CommandId,
    /// The change.
    #[serde(flatten)]
    pub(crate) op: Op,
}

/// A change of the map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub(crate) enum Op {
    /// Sets a key.
    Put {
        /// The key.
        key: String,
        /// The new value.
        value: String,
    },
    /// Sets a key if it has the expected value.
    Cas {
        /// The key.
        key: String,
        /// The expected value; `None` if the key must be absent.
        from: Option<String>,
        /// The new value.
        to: String,
    },
    /// Removes a key.
    Delete {
        /// The key.
        key: String,
    },
    /// Allows a directory to act as a member.
    Claim {
        /// The name of the member.
        name: String,
        /// The number of the directory.
        directory: u64,
    },
}

/// Whether the condition of a command held, so that it changed something.
pub(crate) type Changed = bool;

impl Command {
    /// Encodes the command as the data of an entry.
    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and numbers are always JSON")
    }

    /// Decodes the data of an entry; `None` if it has none.
    pub(crate) fn decode(data: &[u8]) -> Option<Self> {
        serde_json::from_slice(data).ok()
    }
}
