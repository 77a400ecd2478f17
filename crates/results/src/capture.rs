//! The results of recording packets, and which packets are recorded.

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The result of writing packets to a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Captured {
    /// Packets in the file.
    pub packets: u64,
    /// Bytes of the file.
    pub bytes: u64,
    /// Packets that are missing because the writer could not keep up.
    pub lost: u64,
    /// Packets that are missing because the file had reached its size limit.
    pub left_out: u64,
    /// Packets whose comment does not contain what happened to them, because too many were held or
    /// the verdict was lost.
    pub untold: u64,
    /// Why the file is incomplete, if it could not be written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unwritten: Option<String>,
}

/// The result of writing a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Traced {
    /// Packets with a line in the trace. Held packets have another line for their verdict.
    pub packets: u64,
    /// Packets without a line because the ring buffer was full.
    pub lost: u64,
    /// Verdicts on held packets without a line because the ring buffer was full.
    pub answers_lost: u64,
}

/// Which packets are captured: the words of the command line and of a run's recipe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CaptureWord {
    /// Packets that a rule or raftq disturbed
    #[default]
    Disturbed,
    /// All packets
    All,
    /// No packets
    None,
}
