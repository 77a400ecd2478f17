//! The state of the nodes, as their messages and their own reports have shown it. The checks and
//! the live view use that of a node; the report, `cause.txt` and the hunt that of the cluster.
//!
//! ```text
//! node.rs      the role, term and vote of one node, and how a message or a report changes them
//! cluster.rs   all nodes of one group, with their logs and commit indexes
//! requests.rs  which request a response answers
//! ```

mod cluster;
mod node;
mod requests;

pub use cluster::{ClusterState, TermRange};
pub use node::{NodeState, ReportedRole, Role, adopted_term};
pub(super) use requests::{OpenRequests, Pairing, Request, end_of};
