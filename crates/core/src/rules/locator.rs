//! Nodes that a file gives by name, and what finds their addresses.

use super::table::Place;
use raftq_common::Error;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

/// A running cluster, by what its orchestrator calls it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Deployment {
    /// The containers of a Compose project.
    Compose(String),
    /// The pods of a `StatefulSet`.
    StatefulSet {
        /// Its name.
        name: String,
        /// By default that of kubectl's context.
        namespace: Option<String>,
    },
    /// The pods with some labels.
    Selector {
        /// As kubectl takes them.
        labels: String,
        /// By default that of kubectl's context.
        namespace: Option<String>,
    },
}

impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Compose(project) => write!(f, "the Compose project {project}"),
            Self::StatefulSet { name, .. } => write!(f, "the StatefulSet {name}"),
            Self::Selector { labels, .. } => write!(f, "the pods with {labels}"),
        }
    }
}

/// What is looked for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Wanted {
    /// One container, Compose service or pod.
    Container(String),
    /// One service of systemd, with this peer port.
    Unit(String, u16),
    /// The node that its peers reach by this host name and port.
    Host(String, u16),
    /// All nodes of a cluster, with this peer port.
    All(Deployment, u16),
}

/// A node that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Located {
    /// The name of its service, container or pod.
    pub name: String,
    /// Its present addresses; at least one.
    pub addresses: Vec<IpAddr>,
    /// What identifies it when these change.
    pub place: Place,
}

/// Finds nodes by name. Rules that are read again have to be for the same nodes, so it gives the
/// same result for the same question.
pub trait Locator: fmt::Debug + Send + Sync {
    /// The nodes; at least one.
    fn locate(&self, wanted: &Wanted) -> Result<Vec<Located>, Error>;
}
