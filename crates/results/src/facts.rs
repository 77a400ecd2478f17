//! The machine-readable part of `events.jsonl`: a line that needs it has a `fact` in addition to
//! its words. `recorder.rs` writes them, and the report reads them.

use raftq_common::disk_report::DiskReport;
pub use raftq_core::observe::ReportedRole;
use serde::{Deserialize, Serialize};

/// The version of the facts. For records with an earlier one, `old_events.rs` adds what is missing.
pub const FORMAT: u32 = 2;

/// A count that an old record does not have.
pub const UNKNOWN_COUNT: u64 = u64::MAX;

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
        /// The [`FORMAT`] of the facts that follow.
        #[serde(default)]
        format: u32,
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
    /// A phase of the rule file begins or ends. The line's `rule` is its name.
    RulePhase {
        /// Whether it begins.
        begins: bool,
    },
    /// A client of the API has switched a rule, or replaced all.
    Switched,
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
        /// The kind of its first action, if that keeps packets from their receiver.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        effect: Option<Effect>,
        /// Which links `sides` means, if those are between the leader and all others.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        leader: Option<LeaderLinks>,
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
        /// Whether the fault has not had its effect. That may show only when it is undone.
        #[serde(default, skip_serializing_if = "is_false")]
        missed: bool,
        /// What a fault of a disk has met, when it is undone.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        disk: Option<DiskReport>,
    },
    /// The packets of a node pass again, which were dropped for a fault of its process.
    IsolationEnded,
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
    /// A message has shown that a node stands for election.
    ElectionStarted {
        /// The term.
        term: u64,
    },
    /// A message has shown that a node leads.
    LeaderElected {
        /// The term.
        term: u64,
    },
    /// A node's process has exited, and raftq did not end it.
    Exited {
        /// Whether a fault may be the cause.
        #[serde(default, skip_serializing_if = "is_false")]
        excused: bool,
    },
    /// The state of a node's process has changed.
    State {
        /// The new state.
        state: NodeState,
        /// How, in words, such as `killed`.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        how: String,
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

impl Fact {
    /// What a fault of a disk has met, if this is its end.
    #[must_use]
    pub const fn disk(&self) -> Option<&DiskReport> {
        if let Self::Done { disk, .. } = self { disk.as_ref() } else { None }
    }

    /// A rule became active, of which only these links are known.
    #[must_use]
    pub const fn active(links: Vec<(String, String)>) -> Self {
        let does = Vec::new();
        Self::Active { does, links, sides: None, links_more: 0, effect: None, leader: None }
    }
}

/// How a rule keeps packets from their receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// It drops all packets of its links.
    Cut,
    /// It drops those that meet its conditions, or only their data.
    Drop,
    /// The action `hold`.
    Hold,
    /// The action `late`.
    Late,
}

impl Effect {
    /// The word of its action in a rule file.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Cut | Self::Drop => "drop",
            Self::Hold => "hold",
            Self::Late => "late",
        }
    }

    /// Whether the packets arrive later.
    #[must_use]
    pub const fn holds(self) -> bool {
        matches!(self, Self::Hold | Self::Late)
    }
}

/// Links between the leader and all other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaderLinks {
    /// Those from the leader.
    From,
    /// Those to the leader.
    To,
    /// Both directions.
    Both,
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
