//! The lines that raftq and a driver exchange.

use crate::access::Credentials;
use serde::Deserialize;
use serde_json::{Value, json};

/// The first line from raftq.
#[derive(Debug, Deserialize)]
pub(crate) struct Hello {
    pub(crate) node: Node,
    pub(crate) nodes: Vec<Node>,
    pub(crate) options: Options,
    #[serde(default)]
    pub(crate) connect: Credentials,
}

/// The part of a node's description that is needed here.
#[derive(Debug, Deserialize)]
pub(crate) struct Node {
    pub(crate) address: String,
    pub(crate) ports: Ports,
}

/// Its ports.
#[derive(Debug, Deserialize)]
pub(crate) struct Ports {
    pub(crate) client: u16,
}

/// The options in the adapter's file.
#[derive(Debug, Deserialize)]
pub(crate) struct Options {
    /// The name of the bucket.
    pub(crate) bucket: String,
}

/// Every other line from raftq.
#[derive(Debug, Deserialize)]
pub(crate) struct Call {
    pub(crate) id: u64,
    pub(crate) limit_ms: u64,
    #[serde(flatten)]
    pub(crate) request: Request,
}

/// The requests of raftq.
#[derive(Debug, Deserialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub(crate) enum Request {
    Prepare,
    Setup,
    Status,
    Cleanup,
    Space,
    Read { key: String },
    Write { key: String, value: String },
    Cas { key: String, from: String, to: String },
    Create { key: String, value: String },
    Remove { key: String },
    List { prefix: String },
    Change { key: String, value: Option<String> },
    Watch { prefix: String, from: u64, until: Option<u64> },
}

/// The outcome of a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    Refused,
    Value(Option<String>),
    Listing(Vec<(String, String)>),
    Data(Value),
    NotDone(String),
    Unknown(String),
}

impl Outcome {
    pub(crate) fn not_done(why: impl Into<String>) -> Self {
        Self::NotDone(why.into())
    }

    pub(crate) fn unknown(why: impl Into<String>) -> Self {
        Self::Unknown(why.into())
    }

    /// The response line for call `id`.
    pub(crate) fn line(&self, id: u64) -> Value {
        match self {
            Self::Done => json!({ "id": id, "is": "done" }),
            Self::Refused => json!({ "id": id, "is": "refused" }),
            Self::Value(value) => json!({ "id": id, "value": value }),
            Self::Listing(pairs) => {
                let pairs = pairs.iter().map(|(key, value)| json!({ "key": key, "value": value }));
                json!({ "id": id, "listing": pairs.collect::<Vec<_>>() })
            }
            Self::Data(data) => json!({ "id": id, "data": data }),
            Self::NotDone(why) => json!({ "id": id, "is": "not done", "why": why }),
            Self::Unknown(why) => json!({ "id": id, "is": "unknown", "why": why }),
        }
    }
}
