//! raftq controls the network of a real Raft cluster.
//!
//! `ARCHITECTURE.md` has the layers and their reasons; `core/engine/mod.rs` describes what happens
//! to a packet.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod attach;
pub mod scenario;

pub mod cli;
pub mod control;
pub mod controller;
pub mod datapath;
pub mod describe;
pub mod discover;
pub mod exec;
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
