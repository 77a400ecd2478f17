//! Finds running clusters and their nodes by name.
//!
//! ```text
//! names.rs          containers, Compose services, pods and host names, for the compiler of rules
//! units.rs          services of systemd
//! offline.rs        the same without a cluster
//! kubernetes.rs     the API of Kubernetes, by kubectl or from inside a pod
//! forward.rs        a port of a pod, on the loopback address of a laptop
//! logs.rs           what a container, a pod or a systemd service has logged
//! survey.rs         the clusters that seem to run on this host
//! peer_ports.rs     their peer ports, by their connections
//! kafka.rs          the controllers of Kafka, by their configuration
//! listening.rs      which processes listen, and which members seem to be down
//! disks.rs          their free space
//! pinned.rs         the project, context and members that raftq works on
//! member_states.rs  how the members are when raftq ends
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod disks;
pub mod forward;
mod kafka;
pub mod kubernetes;
pub mod listening;
pub mod logs;
pub mod member_states;
pub mod names;
pub mod offline;
mod peer_ports;
pub mod pinned;
pub mod survey;
mod units;
