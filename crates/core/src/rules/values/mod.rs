//! Single values of rule files, with their places.

pub(crate) mod address;
mod readers;
pub mod scalar;
pub(crate) mod schema_forms;
pub(crate) mod shared_data;

pub use crate::yaml::reader::At;

use crate::packet::Proto;
use crate::time::Nanos;
use crate::wire::Kind;
use crate::yaml::diagnostic::Span;
use crate::yaml::word::words;

/// The entries of a map whose keys are names, in the order of the file.
pub(crate) type Named<T> = Vec<(At<String>, T)>;

/// A duration, or the two bounds of a range from which one is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) low: Nanos,
    pub(crate) high: Nanos,
}

impl Range {
    /// The difference between the bounds.
    pub(crate) fn width(self) -> Nanos {
        self.high.saturating_sub(self.low)
    }

    pub(crate) fn is_drawn(self) -> bool {
        self.high > self.low
    }
}

/// Names of nodes and groups, `any`, or `rest`.
#[derive(Clone, Debug)]
pub(crate) struct NodeSet {
    pub(crate) names: Vec<At<String>>,
    pub(crate) span: Span,
}

/// The number of activations of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Times {
    Number(u32),
    Unlimited,
}

/// A probability, as a fraction of 2^32.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Chance(pub(super) u64);

/// Bits per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bits(pub(super) u64);

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Size(pub(super) u64);

words!(Proto: "tcp" => Tcp, "udp" => Udp);
words!(Kind: "vote_request" => VoteRequest, "vote_answer" => VoteResponse,
    "pre_vote_request" => PreVoteRequest, "pre_vote_answer" => PreVoteResponse,
    "append_entries" => Append, "append_answer" => AppendResponse, "heartbeat" => Heartbeat,
    "heartbeat_answer" => HeartbeatResponse, "snapshot" => Snapshot,
    "snapshot_answer" => SnapshotResponse, "timeout_now" => TimeoutNow, "other" => Other);
