//! Clients: each is a thread that makes the operations of a workload and records their results.
//!
//! The timestamps of an operation are taken here, just before and just after the session's own
//! operation. If the result of an operation is unknown, the client continues as a new process with
//! a new connection, because the old call may still be pending. Resources are limited: each
//! operation by its time limit, and the history by a queue that makes clients wait instead of
//! losing a line.
//!
//! ```text
//! load      starts and stops the threads
//! client    one client: its rate, its operations, its process numbers
//! counts    counts the results of operations
//! gate      pauses the clients and the probe
//! layer     sessions that change or observe calls; large values
//! replicas  compares the data of all nodes at the end
//! writer    streams history.jsonl
//! readback  reads everything at the end
//! barrier   does that again through nodes that have caught up, if reads may be stale
//! probe     checks continuously whether writes succeed, independently of the load
//! baseline  how often the undisturbed system accepts a write, and the resulting limit
//! window    periods in which no write succeeded
//! ```

mod barrier;
mod baseline;
mod client;
mod counts;
mod gate;
mod layer;
mod load;
mod plan;
mod probe;
mod readback;
pub mod replicas;
pub(crate) mod slow_watches;
#[cfg(test)]
pub(crate) mod store;
mod window;
mod writer;

pub use barrier::Barrier;
pub use baseline::{Baseline, FLOOR, Limit, LimitFrom};
pub use counts::Counts;
pub use gate::{Changed, Gate, Pauses};
pub use layer::{layered, padded};
pub use load::{Load, Plan, Sessions, Sticky, Stopped};
pub use probe::{Availability, Probe, Successes};
pub use readback::{From, read_back};
pub use slow_watches::SlowWatches;
pub use window::{Sample, Window, windows};
pub use writer::{HistoryWriter, Recorder};
