//! What clients do: the words of scenarios, and of the lines of a history.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the clients do. Each workload has its own checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Workload {
    /// Read, write and compare-and-set per key.
    Register,
    /// Append to and read a list per key.
    Append,
    /// Add elements to a set, and read all of them at the end.
    Set,
    /// Add to and read a counter.
    Counter,
    /// Read, write, list and remove files in a tree.
    Files,
    /// Append to and read several lists in one transaction.
    Txn,
    /// Change keys, watch their changes, and read them at a revision.
    Watch,
    /// Acquire, renew and release locks that have a lease.
    Lock,
    /// Add elements to queues, and take them out.
    Queue,
}

impl Workload {
    /// The functions that its history may contain.
    #[must_use]
    pub fn functions(self) -> &'static [Function] {
        use Function as F;
        match self {
            Self::Register => &[F::Read, F::Write, F::Cas, F::Remove],
            Self::Append => &[F::Append, F::Read],
            Self::Set | Self::Counter => &[F::Add, F::Read],
            Self::Files => &[F::Make, F::Write, F::Read, F::List, F::Remove],
            Self::Txn => &[F::Txn],
            Self::Watch => &[F::Write, F::Remove, F::Read, F::Compact, F::Watch],
            Self::Lock => &[F::Acquire, F::Renew, F::Release],
            Self::Queue => &[F::Enqueue, F::Dequeue, F::Read],
        }
    }

    /// Whether the answer to a function has a value of its own.
    #[must_use]
    pub fn has_result(self, f: Function) -> bool {
        matches!(self, Self::Txn | Self::Watch)
            || matches!(f, Function::Read | Function::List | Function::Dequeue)
    }

    /// The functions that a `mix` may give a weight.
    #[must_use]
    pub fn mixed(self) -> &'static [Function] {
        use Function as F;
        match self {
            Self::Txn => &[F::Append, F::Read],
            Self::Watch => &[F::Write, F::Remove, F::Read, F::Compact],
            Self::Lock => &[F::Renew, F::Release],
            Self::Queue => &[F::Enqueue, F::Dequeue],
            _ => self.functions(),
        }
    }
}

/// The called function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Function {
    /// Reads a register, list, set, counter or file.
    Read,
    /// Writes a register or file.
    Write,
    /// Compares and sets a register.
    Cas,
    /// Appends to a list.
    Append,
    /// Adds to a set or counter.
    Add,
    /// Creates a directory.
    Make,
    /// Lists a directory.
    List,
    /// Removes the value of a register, or a file.
    Remove,
    /// Reads and changes several keys at once.
    Txn,
    /// Receives the changes from a revision on.
    Watch,
    /// Discards the revisions before one.
    Compact,
    /// Takes a lock, with a new lease.
    Acquire,
    /// Extends a lease.
    Renew,
    /// Ends a lease, and so frees its lock.
    Release,
    /// Adds an element at the end of a queue.
    Enqueue,
    /// Takes the first element out of a queue.
    Dequeue,
}

impl Function {
    /// The word of the function in the lines of a history.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Cas => "cas",
            Self::Append => "append",
            Self::Add => "add",
            Self::Make => "make",
            Self::List => "list",
            Self::Remove => "remove",
            Self::Txn => "txn",
            Self::Watch => "watch",
            Self::Compact => "compact",
            Self::Acquire => "acquire",
            Self::Renew => "renew",
            Self::Release => "release",
            Self::Enqueue => "enqueue",
            Self::Dequeue => "dequeue",
        }
    }
}
