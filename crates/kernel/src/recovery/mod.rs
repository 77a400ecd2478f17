//! Each change to the host is recorded before it is made, so that it can be undone after a crash.
//!
//! ```text
//! record   the firewall rules of each raftq; orphans: chains without a record
//! paused   signals to processes that raftq did not start, and which it has stopped
//! undo     the changes of faults of hosts
//! clean    removes what dead raftqs have left
//! ```

pub mod clean;
pub mod orphans;
pub mod paused;
pub mod record;
pub mod undo;
