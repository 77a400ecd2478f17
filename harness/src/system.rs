//! Operations of clients to a system under test, and the meaning of its responses.
//!
//! Adapters, clusters and clients share these types. Clients call a system through [`Session`]s,
//! and adapters implement the protocol. If an adapter cannot be certain of a result, it returns
//! [`Failure::Unknown`]: a write that timed out is never "not done".

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// One operation of a client. Keys and values are text. A key is absent if it was never written, or
/// was removed.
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
    /// An operation that only some systems have, with a map of its arguments.
    Extra(Extra, Value),
}

/// The operations in `extras` of an adapter.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Extra {
    /// Performs the `steps` of a transaction.
    Txn,
    /// Reads a `key` from the data of the called node.
    LocalRead,
    /// Lists a `prefix` from the data of the called node.
    LocalList,
    /// Summarizes the data of the called node.
    Digest,
    /// Sets a `key` to a `value`, or removes it, and returns the revision.
    Change,
    /// Reads a `key` at a `revision`.
    ReadAt,
    /// Discards what is older than a `revision`.
    CompactAt,
    /// Returns the changes of a `prefix`, `from` a revision on.
    Watch,
    /// Creates a `lease` for `ttl_ms`.
    Grant,
    /// Takes the lock `key` for a `lease`, if it is free.
    Lock,
    /// Extends a `lease`.
    Renew,
    /// Ends a `lease`.
    Revoke,
    /// Adds a `value` at the end of the queue.
    Enqueue,
    /// Takes the first value out of the queue.
    Dequeue,
    /// Returns a new id.
    NextId,
}

impl Extra {
    /// Its word in adapter files.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Txn => "txn",
            Self::LocalRead => "local_read",
            Self::LocalList => "local_list",
            Self::Digest => "digest",
            Self::Change => "change",
            Self::ReadAt => "read_at",
            Self::CompactAt => "compact_at",
            Self::Watch => "watch",
            Self::Grant => "grant",
            Self::Lock => "lock",
            Self::Renew => "renew",
            Self::Revoke => "revoke",
            Self::Enqueue => "enqueue",
            Self::Dequeue => "dequeue",
            Self::NextId => "next_id",
        }
    }
}

/// What a system promises for transactions, from the weakest promise to the strongest.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    JsonSchema,
    clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// No G0
    ReadUncommitted,
    /// Nor G1a, G1b or G1c
    ReadCommitted,
    /// Nor lost updates, G-single or G-nonadjacent
    SnapshotIsolation,
    /// Nor G2-item
    RepeatableRead,
    /// The same, since transactions have no predicates
    Serializable,
    /// Serializable in the order of each client
    StrongSessionSerializable,
    /// Serializable in the order of real time
    StrictSerializable,
}

/// A [`Request`] without its arguments. Adapters define calls and promises for each.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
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
    /// Its word in adapter files.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Self::Extra(extra, _) => extra.word(),
            _ => self.operation().map_or("", Operation::word),
        }
    }

    /// Whether the request changes nothing.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        match self {
            Self::Read { .. }
            | Self::List { .. }
            | Self::Extra(Extra::ReadAt | Extra::Watch, _) => true,
            Self::Extra(Extra::Txn, asked) => {
                asked["steps"].as_array().into_iter().flatten().all(|step| step["f"] == "read")
            }
            _ => false,
        }
    }

    /// The operation of this request, unless it is an extra.
    #[must_use]
    pub fn operation(&self) -> Option<Operation> {
        Some(match self {
            Self::Read { .. } => Operation::Read,
            Self::Write { .. } => Operation::Write,
            Self::Cas { .. } => Operation::Cas,
            Self::Create { .. } => Operation::Create,
            Self::Remove { .. } => Operation::Remove,
            Self::List { .. } => Operation::List,
            Self::Extra(..) => return None,
        })
    }
}

/// The response to an operation that took effect, or whose condition was not met.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// To a read: the value, or `None` if the key is absent.
    Value(Option<String>),
    /// To a list: full keys with their values, sorted by key.
    Listing(Vec<(String, String)>),
    /// To a transaction, a change or a watch.
    Data(Value),
    /// To a write, cas, create or remove: the operation took effect.
    Done,
    /// The condition was not met, and nothing was changed: a cas whose key had another value, a
    /// create of an existing key, a remove of an absent key (if the system reports that).
    Refused,
}

/// An operation without a usable response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failure {
    /// The operation had no effect and never will: it was refused before it was sent, or the system
    /// reported so.
    NotDone(String),
    /// The result is unknown. The operation may still take effect later.
    Unknown(String),
}

/// What a system promises for an operation. The checks test these promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Promise {
    /// The operation takes effect at one moment between operation and response.
    Linearizable,
    /// A read may return an outdated value, but never a value that the key never had.
    Stale,
    /// Nothing is promised, and nothing is checked.
    Nothing,
}

impl Promise {
    /// Whether changes take effect in the order of real time. By default they do.
    #[must_use]
    pub fn orders_changes(promises: &BTreeMap<Operation, Self>) -> bool {
        let is_ordered = |change| promises.get(&change).is_none_or(|it| *it == Self::Linearizable);
        is_ordered(Operation::Write) && is_ordered(Operation::Cas)
    }
}

/// One client's connection to one node. It is used on one thread, which has entered the namespace
/// of the clients. Connections are kept between operations, and calls are never repeated.
///
/// This session keeps its keys in memory, and supports only two requests:
///
/// ```
/// use raftq_harness::system::{Failure, Request, Response, Session};
/// use std::collections::HashMap;
/// use std::time::Duration;
///
/// struct InMemory(HashMap<String, String>);
///
/// impl Session for InMemory {
///     fn call(&mut self, request: &Request, _: Duration) -> Result<Response, Failure> {
///         match request {
///             Request::Read { key } => Ok(Response::Value(self.0.get(key).cloned())),
///             Request::Write { key, value } => {
///                 self.0.insert(key.clone(), value.clone());
///                 Ok(Response::Done)
///             }
///             // Nothing was sent. After a timeout, the failure would be `Unknown`.
///             other => Err(Failure::NotDone(format!("{} is not supported", other.word()))),
///         }
///     }
/// }
///
/// let (mut session, limit) = (InMemory(HashMap::new()), Duration::from_secs(1));
/// let write = Request::Write { key: "k".into(), value: "1".into() };
/// assert_eq!(session.call(&write, limit), Ok(Response::Done));
/// let read = Request::Read { key: "k".into() };
/// assert_eq!(session.call(&read, limit), Ok(Response::Value(Some("1".into()))));
/// ```
pub trait Session: Send {
    /// Makes an operation, and returns after `limit` at the latest.
    fn call(&mut self, request: &Request, limit: Duration) -> Result<Response, Failure>;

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
    /// The last index that it knows to be committed.
    pub index: Option<u64>,
    /// The beginning of its response, for errors.
    pub response: String,
}
