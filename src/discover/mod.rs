//! Finds running clusters and their nodes by name.
//!
//! ```text
//! names.rs          containers, Compose services, pods and host names, for the compiler of rules
//! units.rs          services of systemd
//! offline.rs        the same without a cluster
//! kubernetes.rs     the API of Kubernetes, by kubectl or from inside a pod
//! forward.rs        a port of a pod, on the loopback address of a laptop
//! survey.rs         the clusters that seem to run on this host
//! pinned.rs         the project, context and members that raftq works on
//! member_states.rs  how the members are when raftq ends
//! ```

pub mod forward;
pub mod kubernetes;
pub mod member_states;
pub mod names;
pub mod offline;
pub mod pinned;
pub mod survey;
mod units;
