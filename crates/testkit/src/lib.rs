//! What the tests share. Unless a module says otherwise, it needs root.
//!
//! ```text
//! network      nodes in every shape of network, and a raftq attached to them
//! sockets      ordinary sockets on nodes; probe: a program that reports what its sockets see
//! measure      what a network does to traffic; bulk: large transfers
//! sites        namespaces for tests of the firewall; firewall: its rules, to compare them
//! queue        a loopback whose packets are queued
//! shutdown     how a raftq ends; switching: its control socket
//! experiment   `raftq run` as a child process; summary: checks its `summary.json`
//! etcd         a real etcd cluster; etcd_wire: the same with its messages read
//! containers   a cluster in podman; fleet: several hosts on one machine
//! go           a shared build cache
//! ```
//!
//! Without root:
//!
//! ```text
//! cli          runs a command of raftq; terminal: a terminal without a display
//! api          calls that are checked against `docs/openapi.yaml`; metrics: parses them
//! ```

#![allow(
    missing_docs,
    clippy::must_use_candidate,
    clippy::return_self_not_must_use,
    clippy::new_without_default,
    reason = "only tests use it"
)]

pub mod api;
pub mod bulk;
pub mod cli;
pub mod containers;
pub mod etcd;
pub mod etcd_wire;
pub mod experiment;
pub mod firewall;
pub mod fleet;
pub mod go;
pub mod lost;
pub mod measure;
pub mod metrics;
pub mod network;
pub mod probe;
pub mod queue;
pub mod shutdown;
pub mod sites;
pub mod sockets;
pub mod summary;
pub mod switching;
pub mod terminal;

/// The binary under test.
pub const RAFTQ: &str = env!("RAFTQ_BINARY");
