//! Calls of clients to a system under test, and the meaning of its answers.
//!
//! Adapters, clusters and clients share these types. Clients call a system through [`Session`]s,
//! and adapters implement the protocol. If an adapter cannot be certain of a result, it returns
//! [`Failure::Unknown`]: a write that timed out is never "not done".

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// One call of a client. Keys and values are text. A key is absent if it was never written, or was
/// removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Reads the value of a key.
    Read {
        /// The key.
        key: String,
    },
    /// Sets a key, whatever its value is.
    Write {
        /// The key.
        key: String,
        /// Its new value.
        value: String,
    },
    /// Sets a key to `to` if its value is `from`, atomically.
    Cas {
        /// The key.
        key: String,
        /// The required value.
        from: String,
        /// The new value.
        to: String,
    },
    /// Sets a key if it is absent, atomically.
    Create {
        /// The key.
        key: String,
        /// Its value.
        value: String,
    },
    /// Makes a key absent.
    Remove {
        /// The key.
        key: String,
    },
    /// Lists every key with this prefix, with its value.
    List {
        /// The prefix of the keys.
        prefix: String,
    },
}

/// A [`Request`] without its arguments. Adapters define calls and promises for each.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    /// [`Request::Read`].
    Read,
    /// [`Request::Write`].
    Write,
    /// [`Request::Cas`].
    Cas,
    /// [`Request::Create`].
    Create,
    /// [`Request::Remove`].
    Remove,
    /// [`Request::List`].
    List,
}

impl Operation {
    /// The word of the operation in adapter files and for drivers.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Cas => "cas",
            Self::Create => "create",
            Self::Remove => "remove",
            Self::List => "list",
        }
    }
}

impl Request {
    /// The operation of this request.
    #[must_use]
    pub fn operation(&self) -> Operation {
        match self {
            Self::Read { .. } => Operation::Read,
            Self::Write { .. } => Operation::Write,
            Self::Cas { .. } => Operation::Cas,
            Self::Create { .. } => Operation::Create,
            Self::Remove { .. } => Operation::Remove,
            Self::List { .. } => Operation::List,
        }
    }
}

/// The response to a call that took effect, or whose condition was not met.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// To a read: the value, or `None` if the key is absent.
    Value(Option<String>),
    /// To a list: full keys with their values, sorted by key.
    Listing(Vec<(String, String)>),
    /// To a write, cas, create or remove: the call took effect.
    Done,
    /// The condition was not met, and nothing was changed: a cas whose key had another value, a
    /// create of an existing key, a remove of an absent key (if the system reports that).
    Refused,
}

/// A call without a usable response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failure {
    /// The call had no effect and never will: it was refused before it was sent, or the system
    /// reported so.
    NotDone(String),
    /// The result is unknown. The call may still take effect later.
    Unknown(String),
}

/// What a system promises for an operation. The checks test these promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Promise {
    /// The operation takes effect at one moment between call and response.
    Linearizable,
    /// A read may return an outdated value, but never a value that the key never had.
    Stale,
    /// Nothing is promised, and nothing is checked.
    Nothing,
}

/// One client's connection to one node. It is used on one thread, which has entered the namespace
/// of the clients. Connections are kept between calls, and calls are never repeated.
pub trait Session: Send {
    /// Makes a call, and returns after `limit` at the latest.
    fn call(&mut self, request: &Request, limit: Duration) -> Result<Answer, Failure>;

    /// What the system promises for its last response, if that differs from the promise for the
    /// operation.
    fn promise(&self) -> Option<Promise> {
        None
    }
}

/// The state that a node reports. Values that an adapter cannot read are absent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// Whether the node considers itself the leader.
    pub leads: bool,
    /// The leader that the node follows, which can be the node itself, by the system's own ID of
    /// members.
    pub leader: Option<String>,
    /// The node's own ID as a member.
    pub member: Option<String>,
    /// The node's term.
    pub term: Option<u64>,
}
