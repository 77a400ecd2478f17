//! What the tests of the engine and the decoders share. It needs nothing above `raftq-core`.
//!
//! ```text
//! engine       scripts for the engine, and its naive twin
//! captures     recorded traffic of real clusters
//! raft         a simulated Raft cluster, as an observer sees it
//! allocator    counts allocations
//! ```

#![allow(
    missing_docs,
    clippy::must_use_candidate,
    clippy::return_self_not_must_use,
    clippy::new_without_default,
    reason = "only tests use it"
)]

pub mod allocator;
pub mod captures;
pub mod engine;
pub mod raft;
