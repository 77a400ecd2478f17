//! raftq controls the network of a real Raft cluster.
//!
//! The directories, from the top. Each imports only from those below it; `tests/cli/tidy.rs` checks
//! it.
//!
//! ```text
//! cli         command-line arguments
//! hunt        `raftq hunt` and `raftq shrink`: many runs of changed scenarios
//! report      the directory of a run, as a page or a comparison
//! watch       the live view
//! simulate    rules applied to recorded packets
//! experiment  `raftq run`: phases, clients, verdict; repeated runs
//! fleet       clusters over several hosts: agents and their controller
//! control     the main thread of an attached raftq; its API, metrics and status
//! nemesis     faults of roles and processes, and who leads
//! attach      on and off a running cluster
//! datapath    the verdict loop, what it records, and the reading of Raft messages
//! results     the files of a run directory
//! api         the documents of the API, and its client
//! kernel      queues, iptables, namespaces, sockets, clock; all unsafe code
//! core        rules, what happens to a packet, decoders, invariants       (no I/O, no clock)
//! common      waiting, processes, text of files; shared with the harness
//! ```
//!
//! `ARCHITECTURE.md` has the reasons; `core/engine/mod.rs` describes what happens to a packet.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod attach;
pub mod scenario;

pub mod cli;
pub mod control;
pub mod datapath;
pub mod experiment;
pub mod fleet;
pub mod hunt;
pub mod nemesis;
pub mod report;
pub mod results;
pub mod simulate;

pub use raftq_core::{engine, observe, packet, rules, time, wire, yaml};
pub use raftq_kernel as kernel;
pub use raftq_watch as watch;

/// The example in the guide is compiled and run with the other examples.
#[cfg(doctest)]
#[doc = include_str!("../docs/adding-a-protocol.md")]
struct Guide;
