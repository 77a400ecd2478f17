//! The state of the nodes, as their messages and their own reports have shown it. The checks, the
//! live view, the report, `cause.txt` and the hunt all read it from here.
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
