//! The lines that raftq and a driver exchange.

use serde::Deserialize;
use serde_json::{Value, json};
use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

/// The first line from raftq.
#[derive(Debug, Deserialize)]
pub(crate) struct Hello {
    pub(crate) node: Node,
    nodes: Vec<Node>,
}

impl Hello {
    pub(crate) fn find(&self, is_it: impl Fn(&&Node) -> bool) -> Result<&Node, Failure> {
        self.nodes.iter().find(is_it).ok_or_else(|| Failure::not_done("there is no such node"))
    }
}

/// The part of a node's description that is needed here.
#[derive(Debug, Deserialize)]
pub(crate) struct Node {
    pub(crate) name: String,
    /// Its `node.id`, if raftq has started it.
    pub(crate) index: i32,
    pub(crate) address: String,
    pub(crate) ports: Ports,
    data: PathBuf,
}

impl Node {
    /// Whether raftq has started it.
    pub(crate) fn is_ours(&self) -> bool {
        !self.data.as_os_str().is_empty()
    }

    /// Where it takes the driver's requests. A user's controller has only the listener for its
    /// peers: a port for clients belongs to a broker.
    pub(crate) fn listener(&self) -> String {
        let port = if self.is_ours() { self.ports.client } else { self.ports.peer };
        format!("{}:{port}", self.address)
    }
}

/// Its ports.
#[derive(Debug, Deserialize)]
pub(crate) struct Ports {
    pub(crate) peer: u16,
    pub(crate) client: u16,
}

/// Every other line from raftq.
#[derive(Debug, Deserialize)]
pub(crate) struct Call {
    pub(crate) id: u64,
    limit_ms: u64,
    #[serde(flatten)]
    pub(crate) request: Request,
}

impl Call {
    /// Its time limit. Sockets do not take zero.
    pub(crate) fn limit(&self) -> Duration {
        Duration::from_millis(self.limit_ms.max(1))
    }
}

/// The requests of raftq.
#[derive(Debug, Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
pub(crate) enum Request {
    Read { key: String },
    Write { key: String, value: String },
    List { prefix: String },
    NextId,
    Status,
    Voters,
    Join,
    RemoveVoter { target: String },
}

/// The response to a request that took effect.
pub(crate) fn done((): ()) -> Value {
    json!({ "is": "done" })
}

/// Why a request has no result.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// It was never sent.
    NotDone(String),
    Unknown(String),
}

impl Failure {
    pub(crate) fn not_done(why: impl Display) -> Self {
        Self::NotDone(format!("{why}"))
    }

    pub(crate) fn unknown(why: impl Display) -> Self {
        Self::Unknown(format!("{why}"))
    }

    /// For a failure while the actual request is being prepared.
    pub(crate) fn before_sending(self) -> Self {
        let (Self::NotDone(why) | Self::Unknown(why)) = self;
        Self::NotDone(why)
    }

    pub(crate) fn into_line(self) -> Value {
        match self {
            Self::NotDone(why) => json!({ "is": "not done", "why": why }),
            Self::Unknown(why) => json!({ "is": "unknown", "why": why }),
        }
    }
}
