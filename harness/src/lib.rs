//! Runs clusters of real processes and their clients, and removes everything that they leave.
//!
//! This package cannot see packets: its checkers know only what clients sent and received. The
//! modules, from the top layer down:
//!
//! ```text
//! clients       client threads, the history they write, and whether writes succeed
//! workloads     what clients do, and how their history is judged
//! check         what the checkers of workloads share
//! cluster       real processes in their network: start, kill, pause, leader, members
//! adapter       how one Raft implementation is started, called and interpreted
//! history       the calls of clients and their responses
//! system        types that adapters, clusters and clients share
//! process       processes that end with their owner
//! process_tree  a node's process and all its descendants, handled as one
//! netns         a bridge with a namespace per node, or one namespace with loopback
//! starvation    how long threads waited for a CPU
//! owner         names that identify their owner process
//! removal       removes a directory, but not what is mounted in it
//! ```
//!
//! The package `raftq-common` has what this one shares with the others.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod adapter;
pub mod check;
pub mod clients;
pub mod cluster;
pub mod helper;
pub mod history;
pub mod netns;
pub mod owner;
mod parallel;
pub mod process;
pub mod process_tree;
mod removal;
pub mod starvation;
pub mod system;
pub mod workloads;

pub use raftq_common::{Error, Result, clock, error, input, number, schema, text};

/// Removes what killed owners left on this host: node processes, namespaces with the processes in
/// them, and directories. Returns a description of each removed object. Objects of living processes
/// are kept.
pub fn clean() -> Result<Vec<String>> {
    let mut removed = process_tree::clean_processes()?;
    removed.extend(netns::clean_host()?);
    removed.extend(owner::clean_scratch());
    Ok(removed)
}
