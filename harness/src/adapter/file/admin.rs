//! The names of the requests in the sections `admin` and `calls`.

use raftq_common::keyword::Keyword;
use schemars::JsonSchema;
use serde::Deserialize;
use std::fmt;

/// The requests about the cluster itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Admin {
    /// Adds a node to the cluster.
    Add,
    /// Removes a node from the cluster.
    Remove,
    /// Makes a node the leader.
    Transfer,
    /// Makes a node take a snapshot and drop its log.
    Compact,
    /// Makes a node rewrite its database.
    Defragment,
    /// Adds a node that does not vote.
    AddLearner,
    /// Gives such a node its vote.
    Promote,
    /// Takes the vote of a node, which keeps its data.
    Demote,
    /// One of the adapter's `calls`.
    #[serde(skip)]
    Call(Keyword),
}

impl Admin {
    /// Its word in adapter files.
    #[must_use]
    pub fn word(&self) -> &str {
        match self {
            Self::Add => "add",
            Self::Remove => "remove",
            Self::Transfer => "transfer",
            Self::Compact => "compact",
            Self::Defragment => "defragment",
            Self::AddLearner => "add_learner",
            Self::Promote => "promote",
            Self::Demote => "demote",
            Self::Call(name) => name.as_str(),
        }
    }

    /// Its section of an adapter, and its key.
    pub(in crate::adapter) fn place(&self) -> [&str; 2] {
        [if matches!(self, Self::Call(_)) { "calls" } else { "admin" }, self.word()]
    }
}

impl fmt::Display for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}
