//! What raftq decides, without I/O and without a clock.
//!
//! The directories, from the top. Each imports only from those below it.
//!
//! ```text
//! engine       what happens to a packet
//! observe      leaders, votes and Raft's invariants
//! rules        YAML to a table
//! wire         bytes to Raft messages
//! yaml         parses and validates YAML, with positions
//! membership   who votes, and what a quorum is
//! packet time  parsed packet headers, ids, nanoseconds
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod engine;
pub mod membership;
pub mod observe;
pub mod packet;
pub mod rules;
pub mod wire;
pub mod yaml;

pub use raftq_common::time;
