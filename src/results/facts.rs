//! The machine-readable part of `events.jsonl`: a line that needs it has a `fact` in addition to
//! its words. `recorder.rs` writes them, and the report reads them.

pub use crate::observe::ReportedRole;
use serde::{Deserialize, Serialize};

/// One fact. Its time is that of its line. Values that are not known are left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "snake_case")]
pub enum Fact {
    /// A run, or an attached session, has begun.
    Run {
        /// The time of day, UTC, in the format of RFC 3339.
        started: String,
        /// The version of raftq.
        raftq: String,
    },
    /// A phase of the run begins; the former one is over.
    Phase {
        /// Its name.
        phase: String,
    },
    /// The rules' clock starts: times of the wire and of the trace count from here.
    Clock {
        /// Names of the nodes, in the order in which other files count them.
        nodes: Vec<String>,
    },
    /// Rules were bound to roles.
    Bound {
        /// The leader, and how it is known, for people.
        by: String,
    },
    /// A rule became active.
    Active {
        /// What it does, in words.
        does: Vec<String>,
        /// The links that it applies to, as sender and receiver.
        links: Vec<(String, String)>,
        /// Its sides in words, if an event or the current leader decides its links. Then `links` is
        /// empty.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sides: Option<String>,
        /// How many more links there are.
        #[serde(default, skip_serializing_if = "super::is_zero")]
        links_more: usize,
    },
    /// A rule ended, or the run did.
    Ended {
        /// Segments that it matched in this activation; messages, if it is about messages.
        matched: u64,
        /// Of those, what it acted on.
        acted: u64,
        /// Segments of unknown senders that passed.
        leaked: u64,
        /// Whether it was still active at the end of the run.
        #[serde(default, skip_serializing_if = "is_false")]
        cut_short: bool,
    },
    /// An action on nodes, or its undoing, was ordered.
    Ordered {
        /// The action, such as `kill`.
        action: String,
        /// Whether the action is undone.
        #[serde(default, skip_serializing_if = "is_false")]
        undo: bool,
    },
    /// An action on a node has finished.
    Done {
        /// The action, such as `kill`.
        action: String,
        /// Whether the action was undone.
        #[serde(default, skip_serializing_if = "is_false")]
        undo: bool,
        /// Whether it failed.
        #[serde(default, skip_serializing_if = "is_false")]
        failed: bool,
    },
    /// A step has ended its wait.
    Waited {
        /// For what: an event, `message`, `commit`, `time` or `heal`.
        what: String,
        /// For how long.
        took_ns: u64,
        /// Whether it has come within the time limit.
        came: bool,
        /// Whether it had to.
        #[serde(default, skip_serializing_if = "is_false")]
        expected: bool,
    },
    /// Messages have shown that an invariant is violated.
    Violated {
        /// Its name.
        invariant: String,
    },
    /// The state of a node's process has changed.
    State {
        /// The new state.
        state: NodeState,
    },
    /// A node reports another role or term than before.
    Role {
        /// The new role.
        role: ReportedRole,
        /// Its term, if it reports one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        term: Option<u64>,
    },
}

/// The state of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// It runs.
    Up,
    /// It was started, and has not responded yet.
    Starting,
    /// It is stopped by SIGSTOP.
    Paused,
    /// There is no process.
    Down,
    /// The node is not a member of the cluster any more.
    Removed,
}

impl NodeState {
    /// The word for it in messages.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Starting => "starting",
            Self::Paused => "paused",
            Self::Down => "down",
            Self::Removed => "removed",
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_false(flag: &bool) -> bool {
    !*flag
}
