//! The command line of raftq, which controls the network of a real Raft cluster.
//!
//! The packages in `crates/` do the work; `ARCHITECTURE.md` has their order.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod cli;

/// The example in the guide is compiled and run with the other examples.
#[cfg(doctest)]
#[doc = include_str!("../docs/adding-a-protocol.md")]
struct Guide;
