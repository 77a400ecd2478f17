//! The lines of `history.jsonl`: first a [`Header`], then [`Event`]s in order of time.
//!
//! An invocation and its completion are two lines, paired by process: a process has at most one
//! pending call. If an operation of a process ends unknown, the process never calls again, and its
//! client continues as a new process. An operation without a completion (because raftq died) counts
//! as unknown.
//!
//! Values are JSON; `null` is an absent key. `docs/histories.md` lists what they mean for each
//! function.
//!
//! Paths of `files` are relative, with `/` between names. `""` is the root, which always exists.
//! Directories are created only by `make`. If the system has no tree, an adapter represents
//! directories by keys: `write` does not check whether its directory exists, and a listing contains
//! the first name of every path below it, whether or not that directory was created.
//!
//! The lines of one process are in order of time. Those of several processes may be interleaved in
//! any way.

use super::Function;
use crate::system::{Isolation, Operation, Promise};
use raftq_common::keyword::Keyword;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The version of the format that this raftq writes.
pub const VERSION: u32 = 1;

/// The first line, which describes the history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// [`VERSION`], which also distinguishes such a file from others.
    pub raftq_history: u32,
    /// The workload.
    pub workload: Keyword,
    /// What the system promises for each operation. Default: linearizable.
    #[serde(default)]
    pub promises: BTreeMap<Operation, Promise>,
    /// What the system promises for transactions. Default: strict serializability.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Isolation>,
    /// The seed of the clients' random choices.
    #[serde(default)]
    pub seed: u64,
    /// By check, what the run knew that makes its result undecided, such as a clock fault.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub doubts: BTreeMap<String, String>,
}

/// One line: an operation begins or ends.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Nanoseconds since the start of the run, by a monotonic clock, read just before the operation
    /// and just after its response.
    pub t: u64,
    /// The calling process: one logical thread of operations.
    pub process: u64,
    /// The number of the client, if it differs from `process` because the client continues as a new
    /// process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<u64>,
    /// What this line records about the operation.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The called function.
    pub f: Function,
    /// The object of the operation. Absent if the workload has only one object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The value, as described in the table above.
    #[serde(default)]
    pub value: serde_json::Value,
    /// At `ok`: false if the condition was not met (a cas that found another value, a make of an
    /// existing directory, a remove of an absent key).
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub done: bool,
    /// Whether this is one of the reads at the end, after all faults have ended.
    #[serde(default, rename = "final", skip_serializing_if = "is_no")]
    pub is_final: bool,
    /// The node that was called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Why the operation is not `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// At `ok`: what the system promises for this response, if that differs from the promise for
    /// the operation in the header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<Promise>,
}

/// What a line records about an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation starts.
    Invoke,
    /// The operation was answered.
    Ok,
    /// The operation had no effect and never will. It gives no information about the state.
    Fail,
    /// The result is unknown.
    Info,
}

pub(super) fn yes() -> bool {
    true
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
fn is_yes(flag: &bool) -> bool {
    *flag
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
fn is_no(flag: &bool) -> bool {
    !*flag
}
