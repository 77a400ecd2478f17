//! One node of a small, correct Raft key-value cluster, built on tikv's `raft` crate.
//!
//! It is the system that raftq can always start: pre-vote, check-quorum, linearizable reads, a
//! write-ahead log with fsync, snapshots, and an HTTP API. It connects to its peers from its own
//! address, so that the sender of a packet is known even on 127.0.0.x. It is not a database: all
//! data is in memory, and only the size of a JSON body limits a value.
//!
//! ```text
//! config     the command line of a node
//! server     the threads: opens everything, and ends on a signal or when the disk fails
//! http       turns requests into tasks, and outcomes into JSON
//! requests   tasks, outcomes, and all other inputs of the core
//! core       the one thread that owns the Raft state: inputs, ready loop, pending requests
//! core/kept  what is written to disk, and when; own snapshots and those of the leader
//! core/admin adding and removing members, transferring leadership, compacting the log
//! peers      connections to and from the other nodes; the framing on the wire
//! join       how a joining node gets its id
//! dial       connections from the node's own address
//! storage    the log as the crate reads it
//! wal disk   the log on disk; the snapshot on disk
//! machine    the map of keys and values, and the members (pure)
//! members    the members of the cluster; ids are never reused (pure)
//! command    the commands that are proposed, and their results (pure)
//! bugs       deliberate bugs, at the border of the crate; a healthy node runs none of this code
//! clock      the only place where the time is read
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod bugs;
mod clock;
mod command;
mod config;
mod core;
mod dial;
mod disk;
mod http;
mod join;
mod machine;
mod members;
mod peers;
mod pending;
mod requests;
mod server;
mod storage;
mod wal;

pub use config::NodeArgs;
pub use server::{BAD_INPUT, ENVIRONMENT, StartError, run};
