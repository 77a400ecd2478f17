//! A simulated Raft cluster that knows what it really did, and the events that an observer gets.
//!
//! ```text
//! world.rs     the cluster and its steps; parts.rs: its nodes, bugs and packets
//! receive.rs   what a node does with a message; fetch.rs: if followers fetch
//! members.rs   quorums, and changes of the members
//! network.rs   connections, and what the observer sees on them
//! freedoms.rs  a random protocol, whose nodes do all that it does not rule out
//! ```

#![allow(clippy::cast_possible_truncation, reason = "logs and clusters are small")]

mod fetch;
mod freedoms;
mod members;
mod network;
mod parts;
mod receive;
mod world;

pub use parts::{Bug, Dice, Look, Truth};
use raftq_core::wire::Member;
pub use world::World;

/// Differs from the node's number, so that confusing the two fails a test.
const fn member(node: usize) -> Member {
    Member(node as u64 + 100)
}
