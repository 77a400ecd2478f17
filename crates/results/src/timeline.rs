//! The phases of a run on one clock, with which the other files of its directory can be aligned.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The clocks and phases of a run, or of an attached session. Times are nanoseconds since its
/// start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Timeline {
    /// The time of the start in UTC, in the format of RFC 3339.
    pub started: String,
    /// The version of raftq.
    pub raftq: String,
    /// The time from the start until everything was stopped.
    pub length_ns: u64,
    /// When the rules' clock started. Times in `wire.jsonl` and the trace, and `t_ns` of events,
    /// count from then. None if it never started.
    pub rules_start_ns: Option<u64>,
    /// The names of the nodes, in the order of the rule table.
    pub nodes: Vec<String>,
    /// The phases, in order.
    pub phases: Vec<PhaseTime>,
}

/// One phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PhaseTime {
    /// The name of the phase.
    pub name: String,
    /// When the phase started.
    pub from_ns: u64,
    /// When the phase ended.
    pub to_ns: u64,
}
